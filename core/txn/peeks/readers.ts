/** What the batches of a node share when they peek: their requests in flight, and what they have learned. */

import type { RowName } from "../../keyspace/rows.ts";
import type { Cancel, Clock, World } from "../../platform/ports.ts";
import type { Ownership } from "../../replication/ownership.ts";
import type { CommitLatency } from "../commit_latency.ts";
import { KeptRows } from "./kept_rows.ts";
import type { FetchReply, Mark, PeekedKey, PeekReply, SlotMessage } from "../../../proto/gen/kv/v1/txn.ts";

/** A node that leaves a request unanswered for this long is *silent*, until it answers a probe. */
export const PATIENCE_MS = 300;
const SWEEP_MS = 50;
const PROBE_MS = 100;
/**
 * How long a key or unit counts as contended after its peek has had a conflict. `CONTENDED_MAX` is the most keys and
 * units that are remembered.
 */
const CONTENDED_MS = 1000;
const CONTENDED_MAX = 4096;

/** The slot at which a batch runs. */
interface Asker {
  readonly slot: number;
  readonly epoch: number;
}

interface Request {
  readonly asker: Asker;
  readonly node: string;
  readonly done: (reply: PeekReply | undefined) => void;
  /**
   * How long the request has waited for its reply. It is counted in ticks of a timer, so that a pause of this node does
   * not make the other node seem silent.
   */
  waitedMs: number;
}

interface ReadersParts extends Pick<World, "memoryGuard"> {
  readonly clock: Clock;
  readonly latency: CommitLatency;
  readonly ownership: Pick<Ownership, "ring">;
  readonly send: (message: SlotMessage) => void;
}

/**
 * Sends the requests of a node's peeks to other nodes: for rows before a run, and for their validation after it. It
 * also remembers which nodes do not reply, and which keys have had conflicts. A reply counts only for the slot and
 * epoch that asked, since another process may have used the same request number.
 */
export class Readers {
  /** The bytes of fetched rows that the peeks of all batches currently hold. */
  fetchedBytes = 0;
  readonly kept: KeptRows;
  /** The handlers of replies to fetches, by the number of the attempt that has sent them. */
  readonly fetchers = new Map<number, (message: SlotMessage, reply: FetchReply) => void>();
  readonly #requests = new Map<number, Request>();
  /** The nodes that do not reply, by ID, each with the time of its last probe. */
  readonly #silent = new Map<string, number>();
  /**
   * The keys, and the ages of units, that have had conflicts, each with the time until which it counts as contended.
   */
  readonly #contended = new Map<RowName | number, number>();
  #lastNumber = 0;
  #cancelSweep: Cancel | undefined;

  constructor(private readonly parts: ReadersParts) {
    this.kept = new KeptRows(parts.memoryGuard);
  }

  newId({ epoch }: Asker): Mark {
    return { epoch, number: ++this.#lastNumber };
  }

  /** Returns the node ID of the slot's owner, or an empty string if it has none. */
  nodeOf(slot: number): string {
    return this.parts.ownership.ring?.slots[slot]?.owner?.id ?? "";
  }

  /**
   * Asks the owner of the slot `to` whether the peeked keys are unchanged. It calls `done` once, with undefined if
   * there is no reply.
   */
  validate(asker: Asker, to: number, keys: PeekedKey[], done: Request["done"]): void {
    this.#ask(asker, to, keys, false, done);
  }

  /** Asks the owner of the slot `to` for the keys' rows. It calls `done` once, with undefined if there is no reply. */
  preload(asker: Asker, to: number, keys: PeekedKey[], done: Request["done"]): void {
    this.#ask(asker, to, keys, true, done);
  }

  #ask(asker: Asker, to: number, keys: PeekedKey[], isPreload: boolean, done: Request["done"]): void {
    const id = this.newId(asker);
    this.#requests.set(id.number, { asker, node: this.nodeOf(to), done, waitedMs: 0 });
    this.parts.send({
      from: asker.slot,
      to,
      body: { $case: "peekRequest", peekRequest: { id, keys, isPreload } },
    });
    this.#cancelSweep ??= this.parts.clock.after(SWEEP_MS, () => this.#sweep());
  }

  replied(slot: number, reply: PeekReply): void {
    const { id } = reply;
    const request = id && this.#requests.get(id.number);
    if (request === undefined || request.asker.slot !== slot || request.asker.epoch !== id!.epoch) return;
    this.#requests.delete(id!.number);
    this.#silent.delete(request.node);
    request.done(reply);
  }

  /** Whether the slot's owner has stopped replying. If so, this also probes it periodically. */
  isSilent(asker: Asker, slot: number): boolean {
    const probedMs = this.#silent.size === 0 ? undefined : this.#silent.get(this.nodeOf(slot));
    if (probedMs === undefined) return false;
    const nowMs = this.parts.clock.monotonicMs();
    if (nowMs - probedMs < PROBE_MS) return true;
    this.#silent.set(this.nodeOf(slot), nowMs);
    this.validate(asker, slot, [], () => {});
    return true;
  }

  noteSilent(node: string): void {
    if (!this.#silent.has(node)) this.#silent.set(node, -Infinity);
  }

  isContended(keyOrAge: RowName | number): boolean {
    const untilMs = this.#contended.size === 0 ? undefined : this.#contended.get(keyOrAge);
    if (untilMs === undefined) return false;
    return this.parts.clock.monotonicMs() < untilMs || !this.#contended.delete(keyOrAge);
  }

  noteContended(keyOrAge: RowName | number): void {
    if (this.#contended.size >= CONTENDED_MAX) this.#contended.clear();
    this.#contended.set(keyOrAge, this.parts.clock.monotonicMs() + CONTENDED_MS);
  }

  stop(): void {
    this.#cancelSweep?.();
  }

  #sweep(): void {
    const { clock, latency } = this.parts;
    for (const [number, request] of [...this.#requests]) {
      if ((request.waitedMs += SWEEP_MS) <= latency.scale(PATIENCE_MS)) continue;
      this.#requests.delete(number);
      this.noteSilent(request.node);
      request.done(undefined);
    }
    this.#cancelSweep = this.#requests.size > 0 ? clock.after(SWEEP_MS, () => this.#sweep()) : undefined;
  }
}
