/** The workers of a node. Their threads start on demand, and end when they are idle, which frees their memory. */

import { UserRights } from "../../acl/rights.ts";
import { outOfMemory } from "../../keyspace/context.ts";
import { isSteps } from "../../keyspace/steps.ts";
import { assert, known } from "../../platform/assert.ts";
import { lengthOf } from "../../platform/bytes.ts";
import { type ErrorReason, KvError } from "../../platform/errors.ts";
import { commandBytesMax } from "../../platform/memory/sizes.ts";
import { Pacer, SLICE_MS } from "../../platform/pacer.ts";
import type { Cancel, Thread, World } from "../../platform/ports.ts";
import { errorToDetail } from "../../rpc/errors.ts";
import { InlineThread } from "./hosts.ts";
import type { Ending, LargeUnit, Output, RowSource, Worker, Workers } from "./port.ts";
import type { FromRun, Parse, Requests, Task, ToRun } from "./protocol.ts";
import { hasRoomForThread, Reservation } from "./reservation.ts";

const WORKERS = 2;
const IDLE_MS = 10_000;
/** The most fuel that a large unit may spend in a thread. `INLINE_FUEL_MAX` applies where it blocks the event loop. */
const FUEL_MAX = 120_000_000;
const INLINE_FUEL_MAX = 2_000_000;
/**
 * The limits within which a large unit may run on the event loop before it is moved to a thread. Its requests to the
 * node, as for rows, are limited because each makes the run start again.
 */
const BRIEF = { fuelMax: 10_000, memoryBytesMax: 4 << 20, requestsMax: 48 };
/** The size of the chunks in which a large unit's encoded command is copied to its thread, one per turn. */
export const UPLOAD_BYTES = 4 << 20;

interface PoolParts extends Pick<World, "clock" | "random" | "log" | "threads" | "memoryGuard"> {
  readonly parse: Parse;
  /** The URL of the module that calls `serve` in a thread. */
  readonly entry: () => Promise<string>;
}

export class WorkerPool implements Workers {
  readonly #all: PooledWorker[];

  constructor(private readonly parts: PoolParts) {
    this.#all = Array.from({ length: WORKERS }, () => new PooledWorker(parts));
  }

  get fuelMax(): number {
    return fuelMaxOf(this.parts);
  }

  take(): Worker | undefined {
    const { memoryGuard } = this.parts;
    const isAnyTaken = this.#all.some(({ isTaken }) => isTaken);
    if (isAnyTaken && memoryGuard !== undefined && !hasRoomForThread(memoryGuard)) return undefined;
    return this.#all.find(({ isTaken }) => !isTaken)?.take();
  }

  close(): void {
    for (const worker of this.#all) worker.endThread();
  }
}

interface Running {
  readonly id: number;
  readonly unit: LargeUnit;
  readonly source: RowSource;
  /**
   * The state of a large unit that runs on the event loop, or undefined in a real thread: the stand-in for the thread,
   * and how many more requests the unit may make of the node.
   */
  readonly brief: { readonly host: InlineThread; requestsLeft: number } | undefined;
  readonly upload: Iterator<Uint8Array, undefined>;
  readonly ending: PromiseWithResolvers<Ending>;
  output?: PromiseWithResolvers<Output | undefined>;
}

class PooledWorker {
  isTaken = false;
  #thread: Thread<ToRun> | undefined;
  /**
   * The memory that is reserved for the thread. It is undefined without a thread, or if the process has no memory
   * guard.
   */
  #reservation: Reservation | undefined;
  #running: Running | undefined;
  /** The error that has ended the last run, if that is no longer running. */
  #failure: KvError | undefined;
  #runs = 0;
  #cancelIdle: Cancel | undefined;

  constructor(private readonly parts: PoolParts) {}

  take(): Worker {
    let isOpen = this.isTaken = true;
    this.#cancelIdle?.();
    return {
      run: (unit, source) => {
        assert(isOpen, "a closed worker runs nothing");
        const ending = Promise.withResolvers<Ending>();
        this.#run({ unit, source, ending }, unit.mayBeBrief === true && this.#thread === undefined);
        return ending.promise;
      },
      next: () => {
        assert(isOpen, "a closed worker has no result");
        return this.#next();
      },
      close: () => {
        if (!isOpen) return;
        isOpen = this.isTaken = false;
        this.#drop();
        if (this.#reservation?.isWorthKeeping === false) this.endThread();
        if (this.#thread) this.#cancelIdle = this.parts.clock.after(IDLE_MS, () => this.endThread());
      },
    };
  }

  endThread(): void {
    this.#cancelIdle?.();
    const reservation = this.#reservation;
    void this.#thread?.close().then(() => reservation?.release());
    this.#thread = undefined;
    this.#reservation = undefined;
  }

  get #memoryBytesMax(): number {
    return commandBytesMax(this.parts.memoryGuard);
  }

  /**
   * Starts a run of the unit: on the event loop if `isBrief`, and otherwise in the thread. A unit may be large only
   * because it needs a grant for a whole database, and starting a thread would cost far more than such a run.
   */
  #run({ unit, source, ending }: Pick<Running, "unit" | "source" | "ending">, isBrief: boolean): void {
    const { request, caller, config, isReadOnly, following, ringLevel, partRows, partBytes } = unit;
    const { clock, random, parse } = this.parts;
    assert(caller.isAdmin || caller instanceof UserRights, "a caller is an admin or a user");
    this.#drop();
    if (!isBrief) this.#thread ??= this.#start();
    const task: Task = {
      ...{ isReadOnly, partRows, partBytes, config },
      following,
      ringLevel,
      requestBytes: request.reduce((sum, { length }) => sum + length, 0),
      rights: caller instanceof UserRights ? { user: caller.user, use: caller.use } : undefined,
      nowMs: Math.floor(clock.wallMs()),
      seed: random.bytes(16),
      fuelMax: isBrief ? BRIEF.fuelMax : fuelMaxOf(this.parts),
      memoryBytesMax: Math.min(this.#memoryBytesMax, isBrief ? BRIEF.memoryBytesMax : Infinity),
      memory: this.#reservation?.grant,
    };
    const id = ++this.#runs;
    const brief = isBrief
      ? {
        host: new InlineThread(clock, parse, (message) => this.#receive(message)),
        requestsLeft: BRIEF.requestsMax,
      }
      : undefined;
    this.#running = { id, unit, source, brief, upload: piecesOf(request), ending };
    this.#post({ kind: "run", id, task });
  }

  #next(): Promise<Output | undefined> {
    if (this.#running === undefined) return Promise.reject(known(this.#failure, "why the run has ended"));
    this.#post({ kind: "next" });
    return (this.#running.output = Promise.withResolvers()).promise;
  }

  #start(): Thread<ToRun> {
    const { threads, clock, parse, entry, log } = this.parts;
    const memoryBytesMax = this.#memoryBytesMax;
    const message = (message: FromRun) => this.#receive(message);
    this.#reservation = this.parts.memoryGuard && new Reservation(this.parts.memoryGuard, clock);
    return threads?.start<ToRun, FromRun>(entry, memoryBytesMax, {
      message,
      died: (error, isOutOfMemory) => {
        log("warn", "the thread of a large command has died, and will be replaced", { error });
        this.endThread();
        if (isOutOfMemory) this.#refuse("too-large", outOfMemory(memoryBytesMax).message, "out-of-memory");
        else if (error instanceof KvError) this.#refuse(error.code, error.message, error.reason);
        else this.#refuse("internal", `the thread of the command has died: ${error.message}`);
      },
    }) ?? new InlineThread(clock, parse, message);
  }

  #receive(message: FromRun): void {
    const running = this.#running;
    if (running?.id !== message.id) return;
    if (running.brief !== undefined && outgrows(running.brief, message)) return this.#run(running, false);
    if (message.kind === "loaded") return this.#run(running, false);
    // Each answer and each output leaves up to a few MiB of garbage here.
    this.parts.memoryGuard?.tidy();
    if (message.kind === "request") return void this.#respond(running, message);
    if (message.kind === "output" && message.output?.kind === "reply") {
      this.parts.memoryGuard?.passed(message.output.bytes.length);
    }
    if (message.kind === "output") return running.output?.resolve(message.output);
    const { conclusion } = message;
    if (conclusion.kind !== "refused") return running.ending.resolve(conclusion);
    if (conclusion.stack !== undefined) {
      this.parts.log("error", "a command has failed, which is a bug in kv", { error: conclusion.stack });
    }
    this.#refuse(conclusion.code, conclusion.message, conclusion.reason);
    // A blocked thread collects no garbage.
    if (conclusion.reason === "out-of-memory") this.endThread();
  }

  async #respond(running: Running, { name, args }: FromRun & { kind: "request" }): Promise<void> {
    const { source } = running;
    const { clock } = this.parts;
    const handlers: { [K in keyof Requests]: (...args: Parameters<Requests[K]>) => unknown } = {
      upload: () => running.upload.next().value,
      subscribers: (channel, isSharded) => {
        const count = source.subscribers.count(channel, isSharded, () => {});
        return isSteps(count) ? new Pacer(clock, SLICE_MS).run(count) : count;
      },
      wants: (kind) => source.subscribers.wants(kind),
      memory: (neededBytes, wantedBytes, mayWait) =>
        this.#reservation!.grow(neededBytes, wantedBytes, mayWait),
      query: async (queries) => {
        const sentMs = clock.wallMs();
        const answers = await Promise.all(queries.map((query) => source.query(query)));
        this.parts.memoryGuard?.passed(lengthOf(answers));
        // A view would take all of its buffer along.
        return { answers: answers.map((bytes) => new Uint8Array(bytes)), sentMs, atMs: clock.wallMs() };
      },
    };
    try {
      const value: unknown = await Reflect.apply(handlers[name], undefined, args);
      if (running === this.#running) this.#post({ kind: "response", value });
    } catch (error) {
      if (running !== this.#running) return;
      this.#drop();
      running.ending.reject(error);
    }
  }

  #refuse(code: KvError["code"], message: string, reason?: ErrorReason): void {
    const error = this.#failure = new KvError(code, `${message}; nothing was done`, reason && { reason });
    this.#running?.ending.resolve({ kind: "refused", error: errorToDetail(error) });
    this.#running?.output?.reject(error);
    this.#drop();
  }

  #drop(): void {
    if (this.#running !== undefined) this.#post({ kind: "drop" });
    this.#running = undefined;
  }

  #post(message: ToRun): void {
    (this.#running?.brief?.host ?? this.#thread)?.post(message);
  }
}

function fuelMaxOf({ threads }: PoolParts): number {
  return threads === undefined ? INLINE_FUEL_MAX : FUEL_MAX;
}

/** Counts a message from a run on the event loop, and returns whether that run needs a thread after all. */
function outgrows(brief: { requestsLeft: number }, message: FromRun): boolean {
  if (message.kind === "request") return brief.requestsLeft-- === 0;
  return message.kind === "concluded" && message.conclusion.kind === "refused" &&
    message.conclusion.code === "too-large";
}

function* piecesOf(request: readonly Uint8Array[]): Generator<Uint8Array, undefined> {
  for (const bytes of request) {
    for (let at = 0; at < bytes.length;) yield new Uint8Array(bytes.subarray(at, at += UPLOAD_BYTES));
  }
}
