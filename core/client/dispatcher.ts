/**
 * Brings operations to the owners of their slots. An operation stays here until it has an answer or its time limit
 * passes. Until then it is sent again wherever that makes sense.
 */

import { closedError } from "./abort.ts";
import { Connection, type ConnectionListener, type ConnectionPorts } from "./connection.ts";
import { answerOf, changedNothing, type Operation, WriteIds } from "./operation.ts";
import type { RingListener, RingSource } from "./ring_source.ts";
import { KvError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { Cancel } from "../platform/ports.ts";
import { backoffMs, uuidV7 } from "../platform/system.ts";
import { keyOf, membersOf, type Ring } from "../ring/ring.ts";
import type { Reply } from "../../proto/gen/kv/v1/kv.ts";

/** While there are operations, their time limits and those that wait are looked at so often. */
const SWEEP_PERIOD_MS = 20;
/** With so many operations, or bytes of them, no more are taken: they would only wait for each other. */
const OPERATIONS_MAX = 10_000;
const BYTES_MAX = 64 * 1024 * 1024;
/** An operation that waits for a ring is sent again after this time even without. */
const RING_WAIT_MS = 250;

/** The operations of a client, from their start to their end. */
export class Dispatcher implements ConnectionListener, RingListener {
  /** All that are not done, by their numbers. */
  readonly #operations = new NumberMap<Operation>();
  /** Sum over them. */
  #bytes = 0;
  #started = 0;
  /** The operations in state "waiting". */
  readonly #waiting = new Set<Operation>();
  /** No operation's deadline lies before; so most sweeps need not look at each of them. */
  #nextDeadlineMs = Infinity;
  #sweeper: Cancel | undefined = undefined;
  /** By slot the way to its owner; undefined where the ring names none. Empty before the first ring. */
  #owners: readonly (Connection | undefined)[] = [];
  /** Every process of the ring has one. So do standbys: any of them may become an owner. */
  #connections = new Map<string, Connection>();
  #ids: WriteIds;

  constructor(private readonly ports: ConnectionPorts, private readonly source: RingSource) {
    this.#ids = this.#newIds();
  }

  /** For new writes. */
  get ids(): WriteIds {
    return this.#ids;
  }

  get isFull(): boolean {
    return this.#operations.size >= OPERATIONS_MAX || this.#bytes >= BYTES_MAX;
  }

  start(operation: Operation): void {
    operation.number = ++this.#started;
    this.#operations.set(operation.number, operation);
    this.#bytes += operation.bytes;
    if (operation.deadlineMs < this.#nextDeadlineMs) this.#nextDeadlineMs = operation.deadlineMs;
    this.#sweeper ??= this.ports.clock.every(SWEEP_PERIOD_MS, () => this.#sweep());
    this.#route(operation);
  }

  /** An operation cannot be done with the present ring, as it seems. */
  get needsRing(): boolean {
    return this.#waiting.size > 0 ||
      this.#operations.values().some((operation) => this.#ownerOf(operation)?.lastError !== undefined);
  }

  /** Operations on their way to a node that is no longer the owner go to the new owner at once. */
  ringChanged(ring: Ring): void {
    const before = this.#connections;
    this.#connections = new Map(
      membersOf(ring).map((node) => {
        const key = keyOf(node.ref);
        const known = before.get(key);
        return [key, known?.node.address === node.address ? known : new Connection(node, this.ports, this)];
      }),
    );
    this.#owners = ring.slots.map(({ owner }) => owner && this.#connections.get(keyOf(owner)));
    for (const operation of this.#operations.values()) {
      const moved = operation.state === "waiting"
        ? operation.ringVersionMin <= ring.version
        : operation.carrier !== this.#ownerOf(operation);
      if (moved) this.#route(operation);
    }
    for (const [key, connection] of before) {
      if (this.#connections.get(key) !== connection) connection.close();
    }
  }

  /** There never was a ring, so nothing has been sent. */
  noServer(error: KvError): void {
    for (const operation of this.#operations.values()) this.#fail(operation, error);
  }

  replied(operation: Operation, reply: Reply, latest: boolean): void {
    if (operation.state === "done") return;
    const answer = answerOf(operation, reply);
    if (!(answer instanceof KvError)) {
      if (!latest && changedNothing(answer)) return operation.settle();
      this.#end(operation);
      operation.resolve(answer);
      return;
    }
    const next = operation.refused(answer);
    // An earlier sending's error changes what is known of the outcome; the latest one decides how to go on.
    if (!latest) return;
    switch (next) {
      case "fail":
        return this.#fail(operation, answer);
      case "ring":
        return this.#awaitRing(operation, answer.fields.ringVersion);
      case "new-id":
        this.#renewId(operation, answer.fields.clientIdAboveMs ?? 0);
        return operation.failures === 1 ? this.#route(operation) : this.#backOff(operation);
      case "backoff":
        return this.#backOff(operation);
    }
  }

  lost(operation: Operation, error: KvError): void {
    if (error.code === "forbidden") return this.#fail(operation, error);
    operation.lastError = error;
    this.#route(operation);
  }

  /** The operation is not sent again. An attempt that is in flight may still take effect. */
  abort(operation: Operation, reason: KvError): void {
    if (operation.state !== "done") this.#fail(operation, reason);
  }

  close(): void {
    const closed = closedError();
    for (const operation of this.#operations.values()) this.#fail(operation, closed);
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    this.#owners = [];
    this.#sweeper?.();
    this.#sweeper = undefined;
  }

  /** Opens the ways to the other copies of the slot. One of them takes over, unless the owner is back soon. */
  #openHeirs({ hash }: Operation): void {
    const slots = this.source.current?.slots ?? [];
    for (const ref of slots[hash % slots.length]?.isr ?? []) this.#connections.get(keyOf(ref))?.open();
  }

  /** Undefined before the first ring, and while the slot has no owner. */
  #ownerOf({ hash }: Operation): Connection | undefined {
    return this.#owners[hash % this.#owners.length];
  }

  #route(operation: Operation): void {
    const connection = this.#ownerOf(operation);
    if (connection === undefined) return this.#wait(operation, Infinity, 0);
    if (connection.lastError !== undefined) this.#openHeirs(operation);
    if (operation.state === "waiting") this.#waiting.delete(operation);
    connection.add(operation);
  }

  #wait(operation: Operation, delayMs: number, ringVersionMin: number): void {
    operation.wait(this.ports.clock.monotonicMs() + delayMs, ringVersionMin);
    this.#waiting.add(operation);
  }

  /** A new ring ends the wait too: the reason may be gone with it. */
  #backOff(operation: Operation): void {
    this.#wait(operation, backoffMs(operation.failures, this.ports.random), 0);
  }

  /** The node that refused knows of another owner. It has the ring that says so, or will get it in a moment. */
  #awaitRing(operation: Operation, needed = 0): void {
    if (needed <= (this.source.current?.version ?? 0)) return this.#backOff(operation);
    const refusedBy = operation.carrier?.node.address;
    this.#wait(operation, RING_WAIT_MS, needed);
    void this.source.ask();
    void this.source.ask(refusedBy);
  }

  /** Our clock may be behind those of the clients that were forgotten. */
  #renewId(operation: Operation, aboveMs: number): void {
    if (operation.ids === this.#ids) this.#ids = this.#newIds(aboveMs + 1);
    operation.renewId(this.#ids);
  }

  #newIds(leastMs = 0): WriteIds {
    return new WriteIds(uuidV7(this.ports.clock, this.ports.random, leastMs));
  }

  #end(operation: Operation): void {
    if (operation.state === "waiting") this.#waiting.delete(operation);
    this.#operations.take(operation.number);
    this.#bytes -= operation.bytes;
    operation.end();
  }

  #fail(operation: Operation, cause: KvError): void {
    this.#end(operation);
    operation.reject(operation.failure(cause));
  }

  #sweep(): void {
    if (this.#operations.size === 0) {
      this.#sweeper?.();
      this.#sweeper = undefined;
      return;
    }
    const nowMs = this.ports.clock.monotonicMs();
    if (nowMs >= this.#nextDeadlineMs) this.#expire(nowMs);
    for (const operation of this.#waiting) {
      if (operation.resendAtMs <= nowMs) this.#route(operation);
    }
  }

  #expire(nowMs: number): void {
    let next = Infinity;
    for (const operation of this.#operations.values()) {
      if (operation.deadlineMs <= nowMs) this.#fail(operation, this.#tooLate(operation));
      else if (operation.deadlineMs < next) next = operation.deadlineMs;
    }
    this.#nextDeadlineMs = next;
  }

  #tooLate(operation: Operation): KvError {
    const ring = this.source.current;
    if (ring === undefined) return new KvError("unavailable", this.source.trouble);
    const undone = operation.ids !== undefined && !operation.outcomeUnknown ? ". Nothing was written" : "";
    const slot = operation.hash % ring.settings.msn;
    const connection = this.#ownerOf(operation);
    const error = connection?.lastError ?? operation.lastError;
    const silence = connection === undefined
      ? "no data node has joined the cluster yet"
      : `${connection.node.address} does not answer`;
    const what = `gave up on slot ${slot} after ${operation.timeoutMs} ms: ${error?.message ?? silence}`;
    const code = error?.code === "damaged" ? "damaged" : "unavailable";
    const fields = { slot, ringVersion: ring.version };
    return new KvError(code, `${what}${this.source.stranger}${undone}`, fields);
  }
}
