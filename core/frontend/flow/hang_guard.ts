/** What a front end does with its connections after it has hung, so that no old command lands on newer data. */

import { known } from "../../platform/assert.ts";
import { ownerAddress } from "../../ring/ring.ts";
import type { Topology } from "../topology/discovery.ts";
import type { Sentinel } from "../topology/sentinel.ts";
import { type Hang, HangWatch, LONG_HANG_MS } from "../../overload/hang_watch.ts";
import type { World } from "../../platform/ports.ts";

/**
 * Where a front end runs, which decides what its clients could do while it hung.
 *
 * - `standalone`: in the process that has all nodes. Nobody could write meanwhile, so it runs all that has arrived, as Redis does.
 * - `proxy`: apart from the nodes. It keeps the clients that still wait, and drops the commands of those that have left.
 * - `node`: in one of several nodes. Its clients may have gone on at another without closing their connections here.
 */
export type Placement = "standalone" | "proxy" | "node";

/** After a hang, a former primary looks this many times for the present one before it takes itself for replaced. */
const LOOKUPS_MAX = 3;
/** After a hang, a former owner waits this long for the newest ring before it takes itself for replaced. */
const RING_WAIT_MS = 3000;
const RING_POLL_MS = 50;

/** A connection of the front end. */
interface Client {
  readonly id: number;
  readonly protocol: number;
  readonly subscriptionBytes: number;
  readonly link: {
    readonly requestBytes: number;
    readonly presence: { doubt(): void; judge(hungMs: number): void };
    /** Whether the connection is known to have reached this machine after that time. */
    isNewerThan(ms: number): boolean;
    abandon(): void;
  };
}

/**
 * Judges each connection that may have input from the time of a hang. Until it has been kept or closed, none of its
 * commands starts, and none of its units is sent. It does not wait for the verdicts on others.
 */
export class HangGuard {
  /** How many times the process has noticed a hang. */
  hangs = 0;
  #watch: HangWatch<Client> | undefined = undefined;
  /** The result of the latest lookup. It is taken only after a check for a hang, which needs the one from before. */
  #topology: Topology | undefined = undefined;
  /** The number of verdicts that wait for lookups. */
  #pendingVerdicts = 0;
  /** Whether this node was the primary before the latest hang, or before one that it had not fully judged by then. */
  #wasPrimary = false;
  /** The slots that this node owned at that time, if its clients can go to other machines. */
  #formerSlots: ReadonlySet<number> = new Set();
  /** Whether another node has become the primary, or owns one of those slots. That is looked up once for each hang, at the first verdict. */
  #isReplaced: Promise<boolean> | undefined = undefined;

  constructor(
    readonly placement: Placement,
    private readonly world: Pick<World, "clock" | "log">,
    private readonly sessions: ReadonlyMap<number, Client>,
    private readonly sentinel: Pick<Sentinel, "latest" | "lookUp" | "onLookup" | "options">,
  ) {}

  /**
   * Begins to watch for hangs. Call it after the load: a server that loads stalls often, and runs no command on keys.
   */
  start(): void {
    if (this.placement === "standalone") return;
    this.#watch = new HangWatch(this.world.clock, {
      woke: (hang, hadCaughtUp) => this.#woke(hang, hadCaughtUp),
      judge: (sessions, hang) => void this.#judge(sessions, hang),
    });
    this.#topology = this.sentinel.latest;
    this.sentinel.onLookup((topology) => {
      this.readClocks();
      this.#topology = topology;
    });
  }

  stop(): void {
    this.#watch?.stop();
  }

  /** Checks for a hang, which puts all connections in doubt. `nowMs` must have been read in this turn. */
  check(nowMs: number): void {
    this.#watch?.recentHang(nowMs);
  }

  /** Puts a new connection in doubt if it may have waited in the port's backlog during a hang. */
  accepted(session: Client): void {
    const hang = this.#watch?.recentHang(this.world.clock.monotonicMs());
    if (hang !== undefined && this.#doubt(session, hang)) this.arrived();
  }

  /** Notes that a connection from the time of a hang has turned up, so that the process is still catching up. */
  arrived(): void {
    this.#watch?.arrived();
  }

  /** Checks for a hang now. This also notices a suspended machine, whose monotonic clock has stood still. */
  readClocks(): void {
    this.#watch?.readClocks();
  }

  #woke(hang: Hang, hadCaughtUp: boolean): void {
    this.hangs++;
    const wasJudged = hadCaughtUp && this.#pendingVerdicts === 0;
    const isPrimary = this.#topology?.primary?.isSelf === true;
    this.#wasPrimary = isPrimary || (this.#wasPrimary && !wasJudged);
    const slots = ownSlotsIn(this.sentinel.options.hasOthers ? this.#topology : undefined);
    this.#formerSlots = wasJudged ? slots : slots.union(this.#formerSlots);
    this.#isReplaced = undefined;
    for (const session of this.sessions.values()) this.#doubt(session, hang);
  }

  /** Puts the connection in doubt. Returns false instead if it was opened after the hang. */
  #doubt(session: Client, { wokeMs }: Hang): boolean {
    if (session.link.isNewerThan(wokeMs)) return false;
    if (this.#watch?.suspect(session)) session.link.presence.doubt();
    return true;
  }

  async #judge(sessions: readonly Client[], { certainMs, possibleMs }: Hang): Promise<void> {
    if (this.placement === "node") {
      const hadRole = this.#wasPrimary || this.#formerSlots.size > 0;
      this.#pendingVerdicts++;
      const mayHaveLeft = certainMs >= LONG_HANG_MS ||
        (hadRole && await (this.#isReplaced ??= this.#findsSuccessor()));
      this.#pendingVerdicts--;
      if (mayHaveLeft) this.#close(sessions, possibleMs);
    }
    for (const { link } of sessions) link.presence.judge(possibleMs);
  }

  /**
   * Finds out whether this node was replaced. Sentinel clients and cluster clients have then gone to its successor,
   * however short the hang was.
   */
  async #findsSuccessor(): Promise<boolean> {
    // The first lookup may have begun before the hang.
    await this.sentinel.lookUp();
    if (this.#wasPrimary && await this.#findsOtherPrimary()) return true;
    return this.#formerSlots.size > 0 && await this.#findsOtherOwner();
  }

  /** Finds out whether this node has lost a slot. Its own ring may still be the one from before the hang. */
  async #findsOtherOwner(): Promise<boolean> {
    const { clock } = this.world;
    let topology = await this.sentinel.lookUp();
    const { newestRingVersion = 0 } = topology;
    const untilMs = clock.monotonicMs() + RING_WAIT_MS;
    while ((topology.ring?.version ?? -1) < newestRingVersion) {
      if (clock.monotonicMs() >= untilMs) return true;
      await clock.sleep(RING_POLL_MS);
      topology = await this.sentinel.lookUp();
    }
    return !this.#formerSlots.isSubsetOf(ownSlotsIn(topology));
  }

  /** Finds out whether this node is no longer the primary. A busy cluster may show none for a while. */
  async #findsOtherPrimary(): Promise<boolean> {
    for (let lookups = 0; lookups < LOOKUPS_MAX; lookups++) {
      const { primary, isCutOff } = await this.sentinel.lookUp();
      if (primary !== undefined) return !primary.isSelf;
      if (isCutOff) break;
    }
    return true;
  }

  #close(sessions: readonly Client[], hungMs: number): void {
    const closing = sessions.filter((session) => this.sessions.has(session.id) && !onlyListens(session));
    if (closing.length === 0) return;
    this.world.log("warn", "closing Redis connections: this node has hung, and clients may have moved on", {
      connections: closing.length,
      hungMs: Math.round(hungMs),
    });
    for (const { link } of closing) link.abandon();
  }
}

/** The slots that the ring of a lookup gives to this front end's node. */
function ownSlotsIn(topology: Topology | undefined): Set<number> {
  if (topology?.ring === undefined) return new Set();
  const { ring, frontEnds } = topology;
  const self = known(frontEnds.find(({ isSelf }) => isSelf), "the front end that has made the lookup");
  return new Set(ring.slots.keys().filter((slot) => ownerAddress(ring, slot) === self.node));
}

/**
 * Whether the client is a RESP2 subscriber without pending requests. It can send no command on keys, and would lose
 * messages if it were closed.
 */
function onlyListens({ protocol, subscriptionBytes, link }: Client): boolean {
  return subscriptionBytes > 0 && protocol === 2 && link.requestBytes === subscriptionBytes;
}
