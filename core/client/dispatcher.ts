/** Routes operations to the owners of their slots, and retries them until they have a result, time out or are aborted. */

import { closedError } from "./abort.ts";
import { Connection, type ConnectionListener } from "./connection.ts";
import { databaseObstacle } from "./level.ts";
import type { StreamPorts } from "./node_stream.ts";
import { answerOf, changedNothing, type Operation, WriteIds } from "./operation.ts";
import type { RingListener, RingSource } from "./ring_source.ts";
import { KvError } from "../platform/errors.ts";
import { NumberMap } from "../platform/number_map.ts";
import type { Cancel } from "../platform/ports.ts";
import { backoffMs, uuidV7 } from "../platform/system.ts";
import { keyOf, membersOf, type Ring } from "../ring/ring.ts";
import type { Reply } from "../../proto/gen/kv/v1/kv.ts";

/** While there are operations, the dispatcher checks their deadlines and backoffs this often. */
const SWEEP_PERIOD_MS = 20;
/** All operations are scanned this often, for those that will time out before the next scan. */
const HORIZON_MS = 200;
/** At this many operations or bytes in flight, new calls are refused: they would only wait for each other. */
const OPERATIONS_MAX = 10_000;
const BYTES_MAX = 64 * 1024 * 1024;
/**
 * An operation that waits for a newer ring, to learn its slot's owner, is retried after this time even if none has
 * come.
 */
const RING_WAIT_MS = 250;

/** Sends each operation of a client to its slot's owner, and retries it until it succeeds, fails or times out. */
export class Dispatcher implements ConnectionListener, RingListener {
  /** All operations that are not done, by number. */
  readonly #operations = new NumberMap<Operation>();
  /** The total size of the operations that are not done. */
  #bytes = 0;
  #started = 0;
  /** The operations in state "waiting". */
  readonly #waiting = new Set<Operation>();
  /** All operations whose deadline is at or before `#horizonMs`, in the order of their start. Some may be done. */
  #expiring: Operation[] = [];
  #horizonMs = -Infinity;
  /** The latest result of `#unsentError` for each slot. It is shared, since an error costs more than an operation. */
  readonly #unsentErrors = new Map<number, { readonly timeoutMs: number; readonly error: KvError }>();
  #sweeper: Cancel | undefined = undefined;
  /** The connection to each slot's owner; undefined where the ring names none. Empty before the first ring. */
  #owners: readonly (Connection | undefined)[] = [];
  /** A connection to each data node and standby of the ring, since any of them may become an owner. */
  #connections = new Map<string, Connection>();
  #ids: WriteIds;

  constructor(private readonly ports: StreamPorts, private readonly source: RingSource) {
    this.#ids = this.#newIds();
  }

  /** The client ID and sequence numbers that new writes use. */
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
    if (operation.deadlineMs <= this.#horizonMs) this.#expiring.push(operation);
    this.#sweeper ??= this.ports.clock.every(SWEEP_PERIOD_MS, () => this.#sweep());
    this.#route(operation);
  }

  /** Whether a newer ring might help: some operation waits for a retry, or its slot's owner cannot be reached. */
  get needsRing(): boolean {
    return this.#waiting.size > 0 ||
      this.#operations.filter((operation) => this.#ownerOf(operation)?.lastError !== undefined).length > 0;
  }

  /** Updates the connections for a new ring. Operations in flight to a former owner go to the new owner at once. */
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

  /**
   * Fails all operations because no server has accepted the client's request for a first ring. Without a ring, none of
   * them has been sent.
   */
  noServer(error: KvError): void {
    for (const operation of this.#operations.values()) this.#fail(operation, error);
  }

  replied(operation: Operation, reply: Reply, latest: boolean): void {
    if (operation.state === "done") return;
    const answer = answerOf(operation, reply);
    if (!(answer instanceof KvError)) {
      if (!latest && changedNothing(operation, reply)) return operation.settle();
      this.#end(operation);
      operation.resolve(answer);
      return;
    }
    const next = operation.refused(answer);
    // An earlier attempt's error changes what is known of the outcome. Only the latest one decides the next step.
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

  /** Fails the operation, which is then not sent again. An attempt that is in flight may still take effect. */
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

  /** Connects to the slot's other in-sync replicas. One of them takes over, unless the owner is back soon. */
  #openSuccessors(operation: Operation): void {
    const ring = this.source.current;
    for (const ref of ring?.slots[operation.slotIn(ring.settings)]?.isr ?? []) {
      this.#connections.get(keyOf(ref))?.open();
    }
  }

  /** Returns the connection to the owner of the operation's slot, or undefined if there is no ring or no owner yet. */
  #ownerOf(operation: Operation): Connection | undefined {
    const ring = this.source.current;
    return ring && this.#owners[operation.slotIn(ring.settings)];
  }

  #route(operation: Operation): void {
    const connection = this.#ownerOf(operation);
    if (connection === undefined) return this.#wait(operation, Infinity, 0);
    const obstacle = databaseObstacle(this.source.current!, operation.db);
    if (obstacle !== undefined) return this.#fail(operation, obstacle);
    if (connection.lastError !== undefined) this.#openSuccessors(operation);
    if (operation.state === "waiting") this.#waiting.delete(operation);
    connection.add(operation);
  }

  #wait(operation: Operation, delayMs: number, ringVersionMin: number): void {
    operation.wait(this.ports.clock.monotonicMs() + delayMs, ringVersionMin);
    this.#waiting.add(operation);
  }

  /**
   * Retries the operation after a backoff, or as soon as a new ring arrives, which may remove the cause of the failure.
   */
  #backOff(operation: Operation): void {
    this.#wait(operation, backoffMs(operation.failures, this.ports.random), 0);
  }

  /**
   * Makes an operation that went to the wrong owner wait for the ring of version `needed`. The node that refused it has
   * that ring, or will get it in a moment.
   */
  #awaitRing(operation: Operation, needed = 0): void {
    if (needed <= (this.source.current?.version ?? 0)) return this.#backOff(operation);
    const refusedBy = operation.carrier?.node.address;
    this.#wait(operation, RING_WAIT_MS, needed);
    void this.source.ask();
    void this.source.ask(refusedBy);
  }

  /**
   * Moves a write to a new client ID, after a server has refused the old one as too old to deduplicate. The new ID's
   * timestamp is above `aboveMs`, since this client's clock may be behind those of the clients that the server has
   * forgotten.
   */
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
      this.#expiring = [];
      return;
    }
    const nowMs = this.ports.clock.monotonicMs();
    this.#expire(nowMs);
    for (const operation of this.#waiting) {
      if (operation.resendAtMs <= nowMs) this.#route(operation);
    }
  }

  /** Fails the operations that have timed out. Under overload most do, so that must cost less than sending them. */
  #expire(nowMs: number): void {
    if (nowMs >= this.#horizonMs) {
      this.#horizonMs = nowMs + HORIZON_MS;
      this.#expiring = this.#operations.filter(({ deadlineMs }) => deadlineMs <= this.#horizonMs);
      this.#unsentErrors.clear();
    }
    const expiring = this.#expiring;
    this.#expiring = [];
    for (const operation of expiring) {
      if (operation.state === "done") continue;
      if (operation.deadlineMs > nowMs) this.#expiring.push(operation);
      else this.#fail(operation, this.#unsentError(operation) ?? this.#timeoutError(operation));
    }
  }

  /** Returns the error of an operation that has spent all its time in the queue of a node that answers others. */
  #unsentError(operation: Operation): KvError | undefined {
    const ring = this.source.current;
    const connection = this.#ownerOf(operation);
    if (operation.attemptId !== 0 || ring === undefined || !connection?.isAnswering) return undefined;
    const { timeoutMs } = operation;
    const slot = operation.slotIn(ring.settings);
    const known = this.#unsentErrors.get(slot);
    if (known?.timeoutMs === timeoutMs) return known.error;
    const why = `${connection.node.address} is busy with this client's other operations`;
    const text = `gave up on slot ${slot} after ${timeoutMs} ms: ${why}. Nothing was written`;
    const error = new KvError("unavailable", text, { slot, ringVersion: ring.version });
    this.#unsentErrors.set(slot, { timeoutMs, error });
    return error;
  }

  #timeoutError(operation: Operation): KvError {
    const ring = this.source.current;
    if (ring === undefined) return new KvError("unavailable", this.source.trouble);
    const undone = operation.ids !== undefined && !operation.outcomeUnknown ? ". Nothing was written" : "";
    const slot = operation.slotIn(ring.settings);
    const connection = this.#ownerOf(operation);
    const error = connection?.lastError ?? operation.lastError;
    const silence = connection === undefined
      ? "no data node has joined the cluster yet"
      : `${connection.node.address} does not answer`;
    const what = `gave up on slot ${slot} after ${operation.timeoutMs} ms: ${error?.message ?? silence}`;
    const code = error?.code === "damaged" ? "damaged" : "unavailable";
    const fields = { slot, ringVersion: ring.version, ...error?.reason && { reason: error.reason } };
    return new KvError(code, `${what}${this.source.otherCluster}${undone}`, fields);
  }
}
