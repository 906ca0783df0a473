/** One user's upstreams to all nodes of the newest ring, and which of them leads to each slot's owner. */

import type { ClientOptions } from "../client/api.ts";
import { type RingListener, RingSource } from "../client/ring_source.ts";
import { UPLOAD_BYTES_MAX } from "../keyspace/redis/unit.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import type { KeyLayout } from "../platform/limits.ts";
import { Listeners } from "../platform/listeners.ts";
import { hasPlaceholders } from "../ring/features.ts";
import { slotOfKey } from "../ring/keys.ts";
import { keyOf, membersOf, type Ring } from "../ring/ring.ts";
import { Upstream, type UpstreamListener } from "./upstream.ts";
import type { Invalidation, Published } from "../../proto/gen/kv/v1/redis.ts";

/** The default time after which a request without progress fails. A failover takes less. */
const TIMEOUT_MS = 5000;
/**
 * How long after an owner's refusal the router keeps looking for a newer ring. A refused request is retried within this
 * time, so the refusals of a lasting outage are no further apart.
 */
const REFUSALS_APART_MS = 1000;

/**
 * One user's connections to all nodes, which open on demand. Nothing here fails a request for being late: callers have
 * their own deadlines.
 */
export class Upstreams implements RingListener, UpstreamListener {
  readonly #opened = new Listeners<[Upstream]>();
  readonly onOpened = this.#opened.add;
  readonly #broke = new Listeners<[Upstream, KvError]>();
  readonly onBroke = this.#broke.add;
  readonly #published = new Listeners<[Upstream, Published]>();
  readonly onPublished = this.#published.add;
  readonly #dropped = new Listeners<[costlyPattern: Uint8Array | undefined]>();
  readonly onDropped = this.#dropped.add;
  readonly #invalidations = new Listeners<[Upstream, Invalidation]>();
  readonly onInvalidation = this.#invalidations.add;
  readonly #rings = new Listeners<[Ring]>();
  readonly onRing = this.#rings.add;
  readonly #source: RingSource;
  #byNode = new Map<string, Upstream>();
  /** The upstream to each slot's owner. The list is empty before the first ring. */
  #owners: readonly (Upstream | undefined)[] = [];
  /** The upstreams to each slot's in-sync replicas, the owner first. A slot's list is made at its first use under a ring. */
  #replicas: (readonly Upstream[] | undefined)[] = [];
  /** The value of {@link hasShards}. It is kept here because every command asks for it. */
  #hasShards = false;
  readonly #waiting = new Set<() => void>();
  /** The error with which the servers refuse this user, while there is no ring. */
  #denial: KvError | undefined;
  /** When an owner last replied that it cannot serve. It may have been replaced, and not know it. */
  #unservedMs = -Infinity;

  constructor(private readonly options: ClientOptions) {
    this.#source = new RingSource(options);
    this.#source.start(this);
  }

  /** A request that makes no progress for this long fails. */
  get timeoutMs(): number {
    return this.options.timeoutMs ?? TIMEOUT_MS;
  }

  get needsRing(): boolean {
    const isClosed = this.#waiting.size > 0 && this.#owners.some((upstream) => upstream?.isOpen !== true);
    const isRefused = this.options.clock.monotonicMs() - this.#unservedMs < REFUSALS_APART_MS;
    return isClosed || isRefused || this.#byNode.values().some((upstream) => upstream.isSilent);
  }

  /** The upstreams to all data nodes and standbys, any of which may become an owner. */
  get all(): Iterable<Upstream> {
    return this.#byNode.values();
  }

  /** The nodes that own slots. */
  get owners(): Set<Upstream> {
    return new Set(this.#owners.filter((upstream) => upstream !== undefined));
  }

  /** A number that changes whenever a slot may have lost the end of its log, which changes keys without a record. */
  get losses(): number {
    const slots = this.#source.current?.slots ?? [];
    return slots.reduce(
      (sum, { lineage = 0, alone }) => sum + Math.max(lineage, alone?.at(-1)?.epoch ?? 0),
      0,
    );
  }

  /** Whether the cluster follows a Redis. */
  get isFollowing(): boolean {
    return this.#source.current?.following !== undefined;
  }

  /** Whether the ring's level lets owners keep the place of a closed connection's writes. */
  get hasPlaceholders(): boolean {
    const ring = this.#source.current;
    return ring !== undefined && hasPlaceholders(ring);
  }

  /** How keys map to slots, or undefined before the first ring. */
  get layout(): KeyLayout | undefined {
    return this.#source.current?.settings;
  }

  /** The number of slots, or 0 before the first ring. */
  get slotCount(): number {
    return this.#owners.length;
  }

  /** Returns the key's slot, or undefined before the first ring. */
  slotOf(key: string): number | undefined {
    const { layout } = this;
    return layout && slotOfKey(layout, key);
  }

  ownerOf(slot: number): Upstream | undefined {
    return this.#owners[slot];
  }

  /**
   * Returns the upstream to a node of this process that has an in-sync replica of the slot, preferably its owner. Only
   * an open stream shows where its node runs, so this opens those to all replicas while it knows of none.
   */
  localReplicaOf(slot: number): Upstream | undefined {
    const replicas = this.#replicas[slot] ??= this.#replicasOf(slot);
    for (const upstream of replicas) if (upstream.isLocal) return upstream;
    for (const upstream of replicas) upstream.open();
    return undefined;
  }

  #replicasOf(slot: number): Upstream[] {
    const inSync = this.#source.current?.slots[slot]?.isr.map((ref) => this.#byNode.get(keyOf(ref))) ?? [];
    return [...new Set([this.#owners[slot], ...inSync])].filter((upstream) => upstream !== undefined);
  }

  /** The upstream to the slot's owner, if it takes requests now. Otherwise it is opened, and `retry` is called once, later. */
  ready(slot: number | undefined, retry: () => void): Upstream | undefined {
    const upstream = slot === undefined ? undefined : this.#owners[slot];
    if (upstream?.isReady) return upstream;
    upstream?.open();
    // One of the other in-sync replicas takes over, unless the owner is back soon.
    if (upstream?.lastError !== undefined) {
      for (const ref of this.#source.current!.slots[slot!]!.isr) this.#byNode.get(keyOf(ref))?.open();
    }
    this.afterChange(retry);
    return undefined;
  }

  /** Whether the connection to the slot's owner has failed, and is not merely being opened for its first use. */
  hasFailed(slot: number): boolean {
    return this.#owners[slot]?.lastError !== undefined;
  }

  /** Calls back once, when an upstream or the ring has changed. */
  afterChange(retry: () => void): void {
    this.#waiting.add(retry);
  }

  /**
   * Returns the error that makes waiting for the slot pointless, if there is one. Without a slot, it returns only
   * errors that concern all slots.
   */
  refusal(slot?: number): KvError | undefined {
    if (this.#source.current === undefined) return this.#denial;
    const upstream = slot === undefined ? undefined : this.#owners[slot];
    if (upstream?.lastError?.code !== "forbidden") return upstream?.loadingRefusal;
    // The user may have been added again.
    upstream.open();
    return upstream.lastError;
  }

  /** Whether the cluster has several slots, each of which is a range of hash slots. */
  get hasShards(): boolean {
    return this.#hasShards;
  }

  /** Whether all the keys are in this slot. */
  areAllIn(slot: number, keys: readonly string[]): boolean {
    for (let i = 0; i < keys.length; i++) if (this.slotOf(keys[i]!) !== slot) return false;
    return true;
  }

  /**
   * Whether short commands of a pipeline may run as one unit, a bundle. That needs a single slot or shards. With slots
   * chosen by the FNV hash, a pipeline's keys are in many slots, and a bundle would have to borrow them.
   */
  get takesBundles(): boolean {
    return this.slotCount === 1 || this.hasShards;
  }

  /** Returns the error for a unit that is too large for the nodes, or undefined if its size is allowed. */
  sizeFault(bytes: number): KvError | undefined {
    if (bytes <= UPLOAD_BYTES_MAX) return undefined;
    return new KvError(
      "too-large",
      `the request has ${bytes} bytes, over the limit of ${UPLOAD_BYTES_MAX}; nothing was done`,
    );
  }

  /** Returns a text for error messages that says why the slot does not reply. */
  trouble(slot: number | undefined, lastReason?: string): string {
    if (this.#source.current === undefined || slot === undefined) return this.#source.trouble;
    const upstream = this.#owners[slot];
    if (upstream === undefined) return "no data node has joined the cluster yet";
    // A stream breaks if its node answers no ping, so the node of an open one is running.
    const delay = upstream.isOpen
      ? "runs, but has not finished the command in time; it may wait for a follower, see kv status"
      : "does not answer";
    const reason = upstream.lastError?.message ?? lastReason ?? `${upstream.node.address} ${delay}`;
    return `slot ${slot}: ${reason}${this.#source.otherCluster}`;
  }

  /** Handles a node's refusal of a request. If the node knows of another owner, this asks for its newer ring. */
  refused(upstream: Upstream, { code, fields }: KvError): void {
    if (code === "unavailable" || code === "wrong-owner") this.#unservedMs = this.options.clock.monotonicMs();
    if (code !== "wrong-owner" || (fields.ringVersion ?? 0) <= (this.#source.current?.version ?? 0)) return;
    void this.#source.ask();
    void this.#source.ask(upstream.node.address);
  }

  ringChanged(ring: Ring): void {
    this.#hasShards = ring.settings.hash === "crc16";
    const before = this.#byNode;
    this.#byNode = new Map(
      membersOf(ring).map((node) => {
        const known = before.get(keyOf(node.ref));
        return [
          keyOf(node.ref),
          known?.node.address === node.address ? known : new Upstream(node, this.options, this),
        ];
      }),
    );
    this.#owners = ring.slots.map(({ owner }) => owner && this.#byNode.get(keyOf(owner)));
    this.#replicas = [];
    for (const [key, upstream] of before) {
      if (this.#byNode.get(key) === upstream) upstream.abandon((slot) => this.#owners[slot] !== upstream);
      else upstream.close(new UnreachableError(`${upstream.node.address} is no longer in the cluster`));
    }
    this.#rings.emit(ring);
    this.changed();
  }

  noServer(error: KvError): void {
    this.#denial = error.code === "forbidden" ? error : undefined;
    this.changed();
  }

  opened(upstream: Upstream): void {
    this.#opened.emit(upstream);
  }

  invalidated(upstream: Upstream, invalidation: Invalidation): void {
    this.#invalidations.emit(upstream, invalidation);
  }

  broke(upstream: Upstream, error: KvError): void {
    this.#broke.emit(upstream, error);
  }

  published(upstream: Upstream, message: Published): void {
    this.#published.emit(upstream, message);
  }

  dropped(costlyPattern: Uint8Array | undefined): void {
    this.#dropped.emit(costlyPattern);
  }

  changed(): void {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const retry of waiting) retry();
  }

  close(): void {
    const upstreams = [...this.all];
    this.#source.close();
    this.#byNode.clear();
    this.#owners = [];
    this.#replicas = [];
    for (const upstream of upstreams) upstream.close(new UnreachableError("the front end is stopping"));
    this.#waiting.clear();
  }
}
