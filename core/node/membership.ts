/** A node's membership: its registration in the coordinator, and its calls to the master. */

import {
  ensurePresence,
  type NodeRole,
  type Paths,
  pathsBelow,
  readRing,
  removePresence,
  UnreadableRing,
} from "../cluster/registry.ts";
import type { RingKeeper } from "../cluster/rings.ts";
import { type ServerOptions, SessionLoop, type SessionUser } from "../cluster/session.ts";
import type { Session, SessionState } from "../coordination/coordinator.ts";
import { LockRequest } from "../coordination/lock.ts";
import { isAbsence, KvError, UnreachableError } from "../platform/errors.ts";
import type { Address, World } from "../platform/ports.ts";
import { namedZone } from "../platform/config.ts";
import { LOW_DATABASES } from "../platform/spaces.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { hasLeft } from "../ring/departures.ts";
import { ringFromMessage } from "../ring/document.ts";
import { LEVEL } from "../ring/features.ts";
import { awaitingRing, seemsLost } from "../ring/other_cluster.ts";
import { takesOnlyStandbys } from "../ring/placement.ts";
import { type NodeRef, type Ring } from "../ring/ring.ts";
import { admin } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Proposal, ProposeReply, RefusedProposal } from "../../proto/gen/kv/v1/cluster.ts";
import type { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

/** How often a node polls its registration and the ring. The coordinator's watches are only hints. */
const POLL_PERIOD_MS = 2000;

/** The timeout of a proposal is this multiple of the time that the master's last reply took, within these limits. */
const PROPOSAL_TIMEOUT = { times: 4, minMs: RPC_TIMEOUT_MS, maxMs: 10_000 };

interface MembershipOptions extends ServerOptions {
  readonly self: NodeRef;
  /** The role that the node asks for while the ring gives it no label. */
  readonly role: NodeRole;
  readonly rings: RingKeeper;
  /** Called with each ring that the coordinator has, before the node registers. */
  readonly read?: (ring: Ring) => void;
  /** Called, perhaps repeatedly, once the coordinator's ring says that the node was drained, and is not needed. */
  readonly left?: () => void;
  /**
   * Whether the node waits for an operator if the coordinator seems to have lost its cluster. Otherwise it is refused.
   */
  readonly mayAwaitRing?: boolean;
  /** Called if the master refuses the node, or this version cannot read the ring. */
  readonly failed: (error: KvError) => void;
}

/**
 * A node's presence in the coordinator: its ephemeral node, and the ring that it reads there. A data node without a
 * label takes the lock `register`, and holds it until the master has labelled or refused it. A standby that gets a
 * label registers as a data node from then on.
 */
export class Membership implements SessionUser {
  readonly #paths: Paths;
  readonly #loop: SessionLoop;
  #registerLock: LockRequest | undefined;
  /** The label that the node had last, as far as it knows. */
  #formerLabel: number | undefined;
  /** The addresses of the masters, as last read. */
  masters: readonly Address[] = [];
  /** Whether the node waits for `kv admin accept-ring`. */
  #awaitsRing = false;

  constructor(private readonly options: MembershipOptions) {
    this.#paths = pathsBelow(options.config.root);
    this.#loop = new SessionLoop(options, POLL_PERIOD_MS, this);
    // The former label comes from the ring that was saved in the node's directory.
    this.#noteLabel();
  }

  get sessionState(): SessionState {
    return this.#loop.state;
  }

  start(): void {
    this.#loop.wake();
  }

  /** Whether this node's coordinator lists a master at this address. If not, the node polls it again soon. */
  knowsMaster(address: Address): boolean {
    const isKnown = this.masters.includes(address);
    if (!isKnown) this.#loop.wake();
    return isKnown;
  }

  isCalm(): boolean {
    return this.#registerLock === undefined;
  }

  ended(): void {
    this.#registerLock = undefined;
  }

  stop(): Promise<void> {
    return this.#loop.stop();
  }

  async pass(session: Session): Promise<void> {
    const [masters, stored] = await Promise.all([
      session.children(this.#paths.masters, this.#loop.wake),
      this.#readRing(session),
    ]);
    this.masters = masters;
    if (stored !== undefined) this.#noteCluster(stored);
    const { rings: { ring }, self } = this.options;
    const isOut = ring !== undefined && hasLeft(ring, self.id);
    if (!isOut) return await this.#register(session);
    await this.#removeAll(session);
    this.options.left?.();
  }

  /**
   * Makes the node wait for `kv admin accept-ring` if the coordinator's ring `stored` suggests that the coordinator has
   * lost this node's cluster. Ends that wait once the ring is of the node's cluster again.
   */
  #noteCluster(stored: Ring): void {
    const { rings: { ring }, self, address, mayAwaitRing, world: { log } } = this.options;
    if (ring === undefined || !mayAwaitRing) return;
    if (ring.clusterId === stored.clusterId) this.#awaitsRing = false;
    if (this.#awaitsRing || !seemsLost(self.id, ring, stored, this.masters)) return;
    this.#awaitsRing = true;
    log("error", awaitingRing(ring, stored, address));
  }

  async #register(session: Session): Promise<void> {
    const { rings, role, address, self, failed, config } = this.options;
    this.#noteLabel();
    const labelled = rings.ring?.nodes.some((node) => node.ref.id === self.id) ?? false;
    const asData = labelled || (role === "data" && !(rings.ring && takesOnlyStandbys(rings.ring)));
    if (asData && !labelled && !this.#mayRegister(session)) return;
    const { dataNodes, standbys } = this.#paths;
    const [directory, other] = asData ? [dataNodes, standbys] : [standbys, dataNodes];
    const zone = namedZone(config);
    const wish = {
      ref: self,
      formerLabel: this.#formerLabel,
      standby: role === "standby",
      zone,
      level: this.options.level ?? LEVEL,
      databases: config.databases > LOW_DATABASES ? config.databases : undefined,
      awaitsRing: this.#awaitsRing || undefined,
    };
    const own = await ensurePresence(session, directory, address, wish, this.#loop.wake);
    await removePresence(session, other, address, self.id);
    if (own.refused !== undefined) {
      failed(new KvError("refused", `the master does not add this node: ${own.refused}`));
    }
    if (!asData || own.label !== undefined || own.refused !== undefined) this.#releaseLock();
  }

  #noteLabel(): void {
    const { rings, self } = this.options;
    const listed = rings.ring?.nodes.find(({ ref }) => ref.id === self.id);
    if (listed !== undefined) this.#formerLabel = listed.label;
  }

  async #removeAll(session: Session): Promise<void> {
    const { address, self } = this.options;
    for (const directory of [this.#paths.dataNodes, this.#paths.standbys]) {
      await removePresence(session, directory, address, self.id);
    }
    this.#releaseLock();
  }

  /** Releases the lock `register` without waiting, since a coordinator outage would delay the end of the process. */
  #releaseLock(): void {
    void this.#registerLock?.release();
    this.#registerLock = undefined;
  }

  /** Resolves with the coordinator's ring, if it has one that can be read. */
  async #readRing(session: Session): Promise<Ring | undefined> {
    const { rings, read, failed } = this.options;
    try {
      const stored = await readRing(session, this.#paths.ring, this.#loop.wake);
      if (stored === undefined) return undefined;
      read?.(stored.ring);
      rings.offer(stored.ring);
      return stored.ring;
    } catch (error) {
      // A node can go on with the ring that it has.
      if (error instanceof UnreadableRing && rings.ring !== undefined) return undefined;
      if (error instanceof KvError) failed(error);
      throw error;
    }
  }

  /**
   * Requests the lock `register`, and returns whether the node may register now. It may if it holds the lock, or has
   * held it and lost it because the master took too long.
   */
  #mayRegister(session: Session): boolean {
    const { world, address } = this.options;
    if (this.#registerLock === undefined) {
      this.#registerLock = new LockRequest(session, world, this.#paths.registerLock, address);
      this.#registerLock.acquired.then(this.#loop.wake, this.#loop.wake);
    }
    return this.#registerLock.state === "held" || this.#registerLock.state === "lost";
  }
}

/** The calls of a node to the active master, which is the one that wrote the newest ring known. */
export class MasterCalls {
  /** The master that has last replied to proposals, and how long that took. */
  #lastReply: { readonly master: Address; readonly tookMs: number } | undefined;
  /** The masters whose delay is being measured. */
  readonly #measured = new Set<Address>();

  constructor(
    private readonly world: Pick<World, "clock" | "transport">,
    private readonly rings: RingKeeper,
    private readonly self: NodeRef,
    /** Says whether this node's coordinator lists a master at the address. */
    private readonly knowsMaster: (address: Address) => boolean,
  ) {}

  /**
   * Adopts a ring that a master has sent, but only if this node's coordinator lists that master. Another cluster may
   * use this port by mistake, or run on a copy of this one.
   */
  offer(message: RingMessage): void {
    const ring = ringFromMessage(message);
    if (this.knowsMaster(ring.writer) && ring.clusterId === this.rings.ring?.clusterId) {
      this.rings.offer(ring);
    }
  }

  /**
   * Proposes changes of slots to the master. Resolves with the refused proposals once the resulting ring is known here.
   * Rejects if the master does not reply, or as soon as another has taken over: writes wait for the proposals to reach
   * that one.
   */
  async propose(proposals: Proposal[]): Promise<readonly RefusedProposal[]> {
    const master = this.#master;
    const replaced = Promise.withResolvers<never>();
    const stopWatching = this.rings.onRing(({ writer }) => {
      if (writer !== master) {
        replaced.reject(new KvError("unavailable", `${writer} is the active master now`));
      }
    });
    const call = this.#send(master, proposals, this.#timeoutMsFor(master));
    call.catch((error) => {
      if (error instanceof UnreachableError && !isAbsence(error)) void this.#measure(master);
    });
    const reply = await Promise.race([call, replaced.promise]).finally(stopWatching);
    if (reply.ring !== undefined) this.offer(reply.ring);
    return reply.refused;
  }

  async #send(master: Address, proposals: Proposal[], timeoutMs: number): Promise<ProposeReply> {
    const { clock, transport } = this.world;
    const sentMs = clock.monotonicMs();
    const reply = await transport.call(master, cluster.propose, { owner: this.self, proposals }, timeoutMs);
    this.#lastReply = { master, tookMs: clock.monotonicMs() - sentMs };
    return reply;
  }

  #timeoutMsFor(master: Address): number {
    const { times, minMs, maxMs } = PROPOSAL_TIMEOUT;
    const tookMs = this.#lastReply?.master === master ? this.#lastReply.tookMs : 0;
    return Math.min(Math.max(minMs, times * tookMs), maxMs);
  }

  /** Finds out by an empty request whether a silent master is only late. No proposal waits for that. */
  async #measure(master: Address): Promise<void> {
    if (this.#measured.has(master)) return;
    this.#measured.add(master);
    await this.#send(master, [], PROPOSAL_TIMEOUT.maxMs).catch(() => {});
    this.#measured.delete(master);
  }

  /** Reports a silent node. It is only a hint, and never throws. */
  suspect(suspect: NodeRef): void {
    this.world.transport.call(this.#master, cluster.suspect, { suspect }, RPC_TIMEOUT_MS).catch(() => {});
  }

  /** Passes on an operator's request to drain this node. Rejects with `unavailable` if the master does not reply. */
  async drain(): Promise<void> {
    try {
      await this.world.transport.call(this.#master, admin.drain, { node: this.self }, RPC_TIMEOUT_MS);
    } catch (error) {
      if (!(error instanceof UnreachableError)) throw error;
      throw new KvError("unavailable", `the active master does not answer: ${error.message}`);
    }
  }

  get #master(): Address {
    const { ring } = this.rings;
    if (ring === undefined) throw new KvError("unavailable", "no ring is known yet, so no master either");
    return ring.writer;
  }
}
