/** When a node is ready: for the line that its start prints, for health checks, and for the next step of a rollout. */

import type { NodeRole } from "../cluster/registry.ts";
import type { RingKeeper } from "../cluster/rings.ts";
import { awaitedByFirstWrites } from "./first_writes.ts";
import { hasRejoined } from "./rejoining.ts";
import type { ReportedOptions } from "./reports.ts";
import type { NodeSlots } from "./slots.ts";
import { known } from "../platform/assert.ts";
import { SINGLE_SLOT } from "../platform/limits.ts";
import { Listeners } from "../platform/listeners.ts";
import type { Cancel } from "../platform/ports.ts";
import { hasLeft } from "../ring/departures.ts";
import { placementOf, takesOnlyStandbys } from "../ring/placement.ts";
import { type NodeRef, type Ring, sameRef } from "../ring/ring.ts";
import { Health } from "../rpc/health.ts";

/** A new data node reports ready when it has its share of the slots, or after this time. */
const SHARE_WAIT_MS = 5000;

type ReadinessOptions = Pick<ReportedOptions, "world" | "launch"> & { readonly role: NodeRole };

/** Follows the role that the ring gives to a node, and whether the node can fill it. */
export class Readiness {
  /** Says whether the node should get clients. */
  readonly health = new Health();
  readonly #ready = Promise.withResolvers<void>();
  /** Resolves when the node is first ready, and rejects if it stops before that. */
  readonly ready = this.#ready.promise;
  readonly #readyListeners = new Listeners<[NodeRole]>();
  /** Fires when the node is ready in its first role, and again whenever it is in another one. */
  readonly onReady = this.#readyListeners.add;
  #opened: NodeSlots | undefined;
  /** Whether the node's directory had not been part of a cluster before this start. */
  #isNew = false;
  /** The role that the ring gives to this process, and since when. */
  #listed: { readonly role: NodeRole; readonly sinceMs: number } | undefined;
  #readyAs: NodeRole | undefined;
  /** Whether the node has been ready, is not cut off from the other nodes, and is not stopping. */
  #isInTouch = false;
  /**
   * Whether the node's replicas, links and ZooKeeper vote have been in working order at any time since its start. See
   * `rejoining.ts`.
   */
  #hasRejoined = false;
  #cancelShareWait: Cancel = () => {};
  #isStopped = false;

  constructor(
    private readonly options: ReadinessOptions,
    private readonly rings: RingKeeper,
    private readonly canVote: () => boolean,
  ) {
    this.ready.catch(() => {});
  }

  /** The role that the ring gives to this process, or undefined if the ring does not list it. */
  get listedRole(): NodeRole | undefined {
    return this.#listed?.role;
  }

  get isInTouch(): boolean {
    return this.#isInTouch;
  }

  get hasRejoined(): boolean {
    this.noteRejoined();
    return this.#hasRejoined;
  }

  get #slots(): NodeSlots {
    return known(this.#opened, "the node's slots");
  }

  /** Takes the node's slots. It is called before the node has a ring. */
  opened(slots: NodeSlots): void {
    this.#opened = slots;
    this.#isNew = slots.engine.clusterId === undefined;
  }

  /** Makes the node unready for good. Whoever still waits for it gets the error. */
  stop(error: Error): void {
    this.#isStopped = true;
    this.#setInTouch(false);
    this.#cancelShareWait();
    this.#ready.reject(error);
  }

  /** Looks whether the node has rejoined by now. */
  noteRejoined(): void {
    const { ring } = this.rings;
    if (this.#hasRejoined || ring === undefined || this.#readyAs === undefined) return;
    const canVote = this.canVote();
    const { self, peers, builds } = this.#slots;
    this.#hasRejoined = hasRejoined({ self, ring, peers, builds, canVote });
  }

  /**
   * Updates whether the node reports itself as ready. A standby is ready once the ring lists it. A data node is ready
   * when it serves the slots that the placement gives it, or after `SHARE_WAIT_MS`. In a new cluster, both also wait
   * until a write can succeed.
   */
  check(): void {
    const { ring } = this.rings;
    if (ring === undefined || this.#isStopped) return;
    this.#noteRole(ring);
    // A load balancer must not send clients to a node that is cut off.
    const { isCutOff } = this.#slots.peers;
    if (this.#readyAs !== undefined) this.#setInTouch(!isCutOff && !hasLeft(ring, this.#slots.self.id));
    if (this.#listed === undefined || this.#listed.role === this.#readyAs) return;
    const { role, sinceMs } = this.#listed;
    const waitedMs = this.options.world.clock.monotonicMs() - sinceMs;
    if (this.#awaitsFirstWrites(ring, waitedMs)) return;
    if (role === "standby" && this.options.role !== "standby") {
      // A data node among the standbys waits for its label.
      if (!takesOnlyStandbys(ring)) return;
      const why = ring.slots.length === SINGLE_SLOT
        ? "a single-slot cluster has one data node"
        : "each shard has a data node";
      this.options.world.log("info", `this node is a standby: ${why}`);
    }
    if (role === "data" && waitedMs < SHARE_WAIT_MS && !this.#servesShare(ring)) return;
    this.#readyAs = role;
    this.#setInTouch(!isCutOff);
    this.#readyListeners.emit(role);
    this.#ready.resolve();
  }

  /**
   * Whether a new node waits for its cluster to take writes. Machines with peers know that those are coming. A separate
   * process waits for further nodes only for a while, because a script may start the next one when this one is ready.
   */
  #awaitsFirstWrites(ring: Ring, waitedMs: number): boolean {
    if (!this.#isNew || this.#readyAs !== undefined) return false;
    const awaited = awaitedByFirstWrites(ring, this.#slots);
    if (awaited !== "nodes") return awaited !== undefined;
    return waitedMs < SHARE_WAIT_MS || this.options.launch?.()?.kind === "peers";
  }

  #setInTouch(isInTouch: boolean): void {
    this.#isInTouch = isInTouch;
    this.health.set(isInTouch && !this.#slots.isBlocked);
  }

  #noteRole({ nodes, standbys }: Ring): void {
    const isListed = ({ ref }: { readonly ref: NodeRef }) => sameRef(ref, this.#slots.self);
    const role = nodes.some(isListed) ? "data" : standbys.some(isListed) ? "standby" : undefined;
    if (role === this.#listed?.role) return;
    const { clock } = this.options.world;
    this.#listed = role && { role, sinceMs: clock.monotonicMs() };
    this.#cancelShareWait();
    this.#checkLater();
  }

  /** Checks again when the wait for a share is over, and then until the node is ready, since an owner may fall silent. */
  #checkLater(isFirst = true): void {
    const { clock, log } = this.options.world;
    this.#cancelShareWait = clock.after(SHARE_WAIT_MS, () => {
      this.check();
      if (this.#readyAs !== undefined || this.#isStopped || this.#listed === undefined) return;
      const { ring } = this.rings;
      if (isFirst && this.#isNew && ring && awaitedByFirstWrites(ring, this.#slots) === "nodes") {
        const { minInSync } = this.#slots.ownership;
        log("info", "this node is not ready until a write can succeed: start the other nodes", { minInSync });
      }
      this.#checkLater(false);
    });
  }

  /** Whether the node owns and serves all slots that the placement gives to it, except those that wait for its indexes. */
  #servesShare(ring: Ring): boolean {
    const { self, builds, ownership: { owners } } = this.#slots;
    const { wanted } = placementOf(ring);
    return ring.slots.every(({ owner }, slot) =>
      !sameRef(wanted[slot]?.ref, self) || sameRef(owner, self) || builds.isBuilding(slot)
    ) &&
      !owners.values().some(({ state }) => state === "starting");
  }
}
