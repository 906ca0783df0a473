/** The follower's side of read leases, under which it answers reads from its own replicas. */

import { bytesFromBinary } from "../platform/bytes.ts";
import type { Config } from "../platform/config.ts";
import type { Clock } from "../platform/ports.ts";
import { isWithinLease } from "./owner_lease.ts";
import type { Ownership } from "./ownership.ts";
import type { Engine } from "../storage/engine.ts";
import type { Heartbeat, ReadRequest } from "../../proto/gen/kv/v1/cluster.ts";

/** A node asks for leases for this long after its last reader. Without readers, its death then delays no write. */
export const WANTED_MS = 10_000;
/** The most names of rows that one reply to a heartbeat carries, and their total length. */
export const SAMPLE_NAMES_MAX = 512;
export const SAMPLE_BYTES_MAX = 32 << 10;

/**
 * Why a follower may not answer a read of a slot.
 *
 * - `not-following`: no owner streams the slot's log to this node.
 * - `no-lease`: the owner has granted none, or it was given back.
 * - `lease-expired`: it was not renewed in time, or the clocks have jumped apart.
 */
export type NoLease = "not-following" | "no-lease" | "lease-expired";

/** A time by both clocks. */
interface Instant {
  readonly ms: number;
  readonly wallMs: number;
}

/** One slot's lease, from the first request until it is given back. */
export interface ReadLease {
  /** The number of the heartbeat whose reply first asked for it. Grants of earlier requests are void. */
  readonly firstRequest: number;
  /** When it ends; undefined until it is granted. */
  end: Instant | undefined;
}

/** The follower's session with a slot's owner, as far as leases need it. A lease ends with its session. */
export interface ReadSession {
  readonly stream: { readonly reads: StreamReads };
  readonly epoch: number;
  readonly begun: boolean;
  readLease?: ReadLease | undefined;
}

/** What the leases of all slots that arrive by one stream share. */
export class StreamReads {
  /** When the recent requests were sent, by the numbers of the heartbeats that they replied to, oldest first. */
  readonly #requests = new Map<number, Instant>();
  /** The rows that were read since the last request: the slot of each name. */
  readonly #sample = new Map<string, number>();
  #sampleBytes = 0;

  requestedAt(number: number): Instant | undefined {
    return this.#requests.get(number);
  }

  noteRead(slot: number, name: string): void {
    const isFull = this.#sample.size >= SAMPLE_NAMES_MAX ||
      this.#sampleBytes + name.length > SAMPLE_BYTES_MAX;
    if (isFull || this.#sample.has(name)) return;
    this.#sample.set(name, slot);
    this.#sampleBytes += name.length;
  }

  /** Makes the request for the reply to the heartbeat `number`, and forgets those that are older than `keptMs`. */
  request(number: number, slots: number[], now: Instant, keptMs: number): ReadRequest {
    for (const [earlier, { ms }] of this.#requests) {
      if (now.ms - ms < keptMs) break;
      this.#requests.delete(earlier);
    }
    this.#requests.set(number, now);
    const readSlots = [...this.#sample.values()];
    const readNames = [...this.#sample.keys()].map((name) => bytesFromBinary(name));
    this.#sample.clear();
    this.#sampleBytes = 0;
    return { slots, readSlots, readNames };
  }
}

interface ReadLeasesParts {
  readonly clock: Clock;
  readonly engine: Pick<Engine, "slot" | "failure">;
  readonly ownership: Pick<Ownership, "ring" | "promiseMs" | "highest">;
  readonly reads?: Config["reads"];
}

/**
 * The read leases of the slots that a node follows. While a slot's lease holds, every write that any client may know of
 * is in this node's log of the slot, though perhaps not applied yet. The numbers of rules are those of "Read leases" in
 * the README.
 */
export class ReadLeases {
  /** Whether this node reads at its own replicas. */
  readonly isEnabled: boolean;
  /** Whether a reader has come since the last heartbeat. */
  #hadReader = false;
  #wantedUntilMs = -Infinity;

  constructor(
    private readonly parts: ReadLeasesParts,
    private readonly sessions: ReadonlyMap<number, ReadSession>,
  ) {
    this.isEnabled = parts.reads === "followers";
  }

  /** How far the owner's clock of a slot may be ahead of this node's, while the lease holds. */
  get clockLeadMs(): number {
    return this.parts.ownership.promiseMs;
  }

  /** Notes that a local reader could use a lease. The node then asks for one in every slot that it follows. */
  want(): void {
    this.#hadReader = true;
  }

  /**
   * Returns why the slot's lease does not hold at these readings of the monotonic and the wall clock, or undefined if
   * it does (rule 3). They must have been taken in this turn, after the read arrived.
   */
  whyNot(slot: number, nowMs: number, wallMs: number): NoLease | undefined {
    const session = this.#following(slot);
    if (session === undefined) return "not-following";
    const end = session.readLease?.end;
    if (end === undefined) return "no-lease";
    return isWithinLease(end.ms, end.wallMs, nowMs, wallMs) ? undefined : "lease-expired";
  }

  /** Adds a row to the sample of reads that the slot's owner gets for its eviction policy, if there is room. */
  noteRead(slot: number, name: string): void {
    this.sessions.get(slot)?.stream.reads.noteRead(slot, name);
  }

  /**
   * Takes the grants of a heartbeat, after its commit positions were applied. Returns the request for its reply, and
   * gives back the leases that this leaves out (rule 1).
   */
  heard(stream: StreamReads, heartbeat: Heartbeat, isStopping: boolean): ReadRequest | undefined {
    if (!this.isEnabled) return undefined;
    const { clock, ownership: { promiseMs } } = this.parts;
    const now = { ms: clock.monotonicMs(), wallMs: clock.wallMs() };
    if (this.#hadReader) this.#wantedUntilMs = now.ms + WANTED_MS;
    this.#hadReader = false;
    const asks = now.ms < this.#wantedUntilMs && !isStopping;
    const grants = new Map(heartbeat.grantedReads?.slots.map((slot, grant) => [slot, grant]));
    const asked: number[] = [];
    for (const [i, slot] of heartbeat.slots.entries()) {
      const session = this.#following(slot);
      if (session?.stream.reads !== stream) continue;
      if (!asks || session.epoch !== heartbeat.epochs[i]) {
        session.readLease = undefined;
        continue;
      }
      const lease = session.readLease ??= { firstRequest: heartbeat.number, end: undefined };
      lease.end = this.#endOfGrant(stream, lease, heartbeat, i, grants.get(slot)) ?? lease.end;
      asked.push(slot);
    }
    return asked.length === 0 ? undefined : stream.request(heartbeat.number, asked, now, promiseMs);
  }

  /**
   * Returns when the lease ends that the heartbeat grants for its `i`th slot, or undefined if this node may not take it
   * (rules 3 and 4). `grant` is its index among the heartbeat's grants.
   */
  #endOfGrant(
    stream: StreamReads,
    lease: ReadLease,
    { slots, committedLsns, grantedReads }: Heartbeat,
    i: number,
    grant: number | undefined,
  ): Instant | undefined {
    if (grantedReads === undefined || grant === undefined) return undefined;
    const { engine, ownership: { ring } } = this.parts;
    const request = grantedReads.requests[grant]!;
    const requested = stream.requestedAt(request);
    if (requested === undefined || request < lease.firstRequest) return undefined;
    // The ring keeps a restarted follower in the in-sync set, even if it has come back with an old disk.
    if (engine.slot(slots[i]!).committedLsn < committedLsns[i]!) return undefined;
    // The ring has the users' rights.
    if ((ring?.version ?? 0) < grantedReads.ringVersion) return undefined;
    const durationMs = grantedReads.durationsMs[grant]!;
    return { ms: requested.ms + durationMs, wallMs: requested.wallMs + durationMs };
  }

  /** The slot's session, if this node's log is a prefix of that of the latest known owner. */
  #following(slot: number): ReadSession | undefined {
    const { engine, ownership } = this.parts;
    const session = this.sessions.get(slot);
    if (session === undefined || !session.begun || engine.failure !== undefined) return undefined;
    return session.epoch === ownership.highest(slot) ? session : undefined;
  }
}
