/** Gathers the jobs of all connections into batches by slot, and sends each job again until it has run or is out of time. */

import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { REQUEST_BYTES_MAX, UNITS_MAX } from "../keyspace/redis/unit.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { isTransient, refusal, tryAgain, unknown } from "./errors.ts";
import { type Gathering, gatheringOf } from "./gathering.ts";
import type { Job } from "./job.ts";
import { Line } from "./line.ts";
import type { Upstream } from "./upstream.ts";
import type { Upstreams } from "./upstreams.ts";
import { HELD, type Order, type Place, Precedence } from "./order.ts";
import { KEYLESS_SLOT, type Routes } from "./routes.ts";
import type { Settled, SlotWriter } from "./writer.ts";
import { type Traffic, Writers } from "./writers.ts";
import { BatchKind } from "../../proto/gen/kv/v1/redis.ts";
import type { NotDone } from "../../proto/gen/kv/v1/txn.ts";

/** A batch grows up to this size. A larger job goes alone. */
const BATCH_BYTES = 1 << 20;
/** Only a gathered batch has more, since its cost for each slot is shared by the keys there. */
const SHORT_BATCH_UNITS = 256;
/** A pass over a connection looks at this many jobs, so that a long pipeline costs linear time. */
const WINDOW = 512;
/** So many new jobs are sent without waiting for the end of the turn, while they are still in the CPU's cache. */
const EARLY_FLUSH_JOBS = 128;
/** A job that was not done waits at most this long. Its pins at the owner last longer. */
const NOT_DONE_BACKOFF_MS_MAX = 20;
/** A gathered batch that takes this long has probably had to wait for keys. */
const CONTENDED_MS = 500;
const SWEEP_PERIOD_MS = 100;
const NO_CLIENT_ID = new Uint8Array(0);

/** Jobs for one slot. */
class Batch {
  readonly entries: { readonly job: Job; readonly line: Line }[] = [];
  bytes = 0;
  sentMs = 0;

  /** @param writer undefined for a read batch */
  constructor(
    readonly upstream: Upstream,
    readonly slot: number,
    readonly traffic: Traffic,
    readonly writer: SlotWriter | undefined,
  ) {}

  get writes(): boolean {
    return this.writer !== undefined;
  }

  add(line: Line, job: Job): void {
    assert(job.state === "queued", "a job is in one batch at a time");
    assert(
      line.order !== "strict" || line.jobs[0] === job || this.entries.at(-1)?.line === line,
      "in strict order a connection has one batch in flight",
    );
    this.entries.push({ job, line });
    this.bytes += job.bytes;
    job.state = "sent";
  }

  hasSpaceForAll({ jobs, bytes }: Gathering): boolean {
    return this.entries.length + jobs.length <= UNITS_MAX && this.bytes + bytes <= BATCH_BYTES;
  }

  hasSpaceFor(job: Job): boolean {
    const first = this.entries[0]?.job;
    return first === undefined ||
      this.entries.length < SHORT_BATCH_UNITS && this.bytes + job.bytes <= BATCH_BYTES && !job.goesAlone &&
        !first.goesAlone;
  }
}

/** The batches of one turn. */
class Round {
  readonly batches: Batch[] = [];
  /** Those that take further jobs, by slot. */
  readonly reads = new Map<number, Batch>();
  readonly writes = new Map<number, Batch>();
  readonly gathered = new Map<number, Batch>();

  constructor(readonly nowMs: number) {}
}

/** While a slot has all its write batches in flight, what comes forms the next one. Read batches are not limited. */
export class Dispatcher {
  readonly #writers: Writers;
  /** By slot: the lines that wait for a writer, in the order of their arrival. */
  readonly #stalled: (Set<Line> | undefined)[] = [];
  /** The lines that have jobs, or have had some since the last sweep. */
  readonly #active = new Set<Line>();
  #awake: Line[] = [];
  /** Jobs that were added since the last flush. */
  #added = 0;
  #lines = 0;
  #cancelSweep: Cancel | undefined;
  #isClosed = false;

  constructor(
    private readonly upstreams: Upstreams,
    private readonly routes: Routes,
    private readonly ports: Pick<World, "clock" | "random">,
  ) {
    this.#writers = new Writers(upstreams, ports);
    upstreams.onRing(() => this.#ringChanged());
  }

  /** The jobs of all lines that are not over. */
  get unfinished(): IteratorObject<Job> {
    return this.#active.values().flatMap(({ jobs }) => jobs).filter(({ state }) => state !== "over");
  }

  newLine(order: Order, failing?: () => void): Line {
    const line: Line = new Line(
      this.#lines = this.#lines % 0xffff_ffff + 1,
      order,
      () => this.#wake(line),
      failing,
    );
    return line;
  }

  add(line: Line, job: Job): void {
    if (this.#isClosed) return job.finish(tryAgain("the front end is stopping"));
    job.queuedMs = this.ports.clock.monotonicMs();
    if (line.order === "strict" && job.writes && job.bareKeys.length === 0) job.home = KEYLESS_SLOT;
    line.jobs.push(job);
    this.#active.add(line);
    this.#cancelSweep ??= this.ports.clock.every(SWEEP_PERIOD_MS, () => this.#sweep());
    this.#wake(line);
    if (++this.#added === EARLY_FLUSH_JOBS) queueMicrotask(this.#flush);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelSweep?.();
    for (const writer of this.#writers.all) writer.close();
    for (const line of this.#active) {
      line.timer?.cancel();
      for (const job of line.jobs) {
        job.finish((job.isWriteInFlight ? unknown : tryAgain)("the front end is stopping"));
      }
    }
    this.#active.clear();
  }

  #wake(line: Line): void {
    if (line.isAwake) return;
    line.isAwake = true;
    if (this.#awake.push(line) === 1) this.ports.clock.afterTurn(this.#flush);
  }

  /** The commands of all connections that were read in this turn share messages and commits. */
  readonly #flush = (): void => {
    const lines = this.#awake;
    this.#awake = [];
    this.#added = 0;
    for (const line of lines) line.isAwake = false;
    // Writers are scarce, so the lines that have waited longest get them.
    lines.sort((a, b) => a.waitingSinceMs - b.waitingSinceMs);
    const round = new Round(this.ports.clock.monotonicMs());
    for (const line of lines) if (!this.#isClosed) this.#pass(line, round);
    for (const batch of round.batches) if (!this.#isClosed) this.#send(batch, round.nowMs);
  };

  /** Puts the line's jobs that may go now into batches. */
  #pass(line: Line, round: Round): void {
    const jobs = line.jobs = line.jobs.filter(({ state }) => state !== "over");
    const gathering = line.order === "strict" && gatheringOf(jobs, this.routes, BATCH_BYTES, round.nowMs);
    if (gathering && this.#gather(line, gathering, round)) return;
    let count = Math.min(jobs.length, WINDOW);
    // Jobs in flight matter only to those behind them.
    while (count > 0 && jobs[count - 1]!.state !== "queued") count--;
    const earlier = count > 1 ? new Precedence<Batch>(line.order) : undefined;
    for (let i = 0; i < count && !earlier?.holdsAll; i++) {
      const job = jobs[i]!;
      const batch = job.state === "queued" ? this.#batchFor(line, job, earlier?.of(job), round) : undefined;
      if (job.state === "over") return this.#wake(line);
      if (batch !== undefined) {
        job.gatheredAt = undefined;
        batch.add(line, job);
      }
      earlier?.add(job, batch ?? HELD);
    }
  }

  /** Puts the jobs into one batch, or has the line wait for a writer. False if the slot cannot be reached. */
  #gather(line: Line, gathering: Gathering, round: Round): boolean {
    const { slot, jobs } = gathering;
    const upstream = this.upstreams.refusal(slot) === undefined
      ? this.upstreams.ready(slot, line.wake)
      : undefined;
    if (upstream === undefined) {
      if (this.upstreams.hasFailed(slot)) this.routes.avoid(slot);
      return false;
    }
    let batch = round.gathered.get(slot);
    if (!batch?.hasSpaceForAll(gathering)) {
      const writer = this.#writerFor(line, slot, "gathered");
      if (writer === undefined) return true;
      round.gathered.set(slot, batch = new Batch(upstream, slot, "gathered", writer));
      round.batches.push(batch);
    }
    for (const job of jobs) {
      job.gatheredAt = this.routes.anchorOf(job) === undefined ? slot : undefined;
      batch.add(line, job);
    }
    return true;
  }

  /** Undefined if the slot has none left. The line is then woken when it has. */
  #writerFor(line: Line, slot: number, traffic: Traffic): SlotWriter | undefined {
    const writer = this.#writers.take(slot, traffic);
    if (writer === undefined) (this.#stalled[slot] ??= new Set()).add(line);
    return writer;
  }

  /** Undefined if the job must wait, and then the line is woken later; or if it has been refused. */
  #batchFor(line: Line, job: Job, earlier: Place<Batch>, round: Round): Batch | undefined {
    if (earlier === HELD) return undefined;
    if (job.notBeforeMs > round.nowMs) return void this.#wakeAt(line, job.notBeforeMs);
    const slot = this.routes.slotFor(job);
    const error = this.upstreams.refusal(slot) ?? sizeFault(job);
    if (error !== undefined) return void job.finish(refusal(error));
    // A read joins a write batch only here, because its reply is then logged.
    if (earlier !== undefined) {
      const mayJoin = earlier.slot === slot && (earlier.writes || !job.writes) && earlier.hasSpaceFor(job);
      return mayJoin ? earlier : undefined;
    }
    const upstream = this.upstreams.ready(slot, line.wake);
    if (upstream === undefined || slot === undefined) return undefined;
    const traffic = job.isLong ? "long" : "short";
    const open = job.isLong ? undefined : job.writes ? round.writes : round.reads;
    const known = open?.get(slot);
    if (known?.hasSpaceFor(job)) return known;
    const writer = job.writes ? this.#writerFor(line, slot, traffic) : undefined;
    if (job.writes && writer === undefined) return undefined;
    const batch = new Batch(upstream, slot, traffic, writer);
    open?.set(slot, batch);
    round.batches.push(batch);
    return batch;
  }

  #wakeAt(line: Line, atMs: number): void {
    if (line.timer !== undefined && line.timer.atMs <= atMs) return;
    const { clock } = this.ports;
    line.timer?.cancel();
    const cancel = clock.after(atMs - clock.monotonicMs(), () => {
      line.timer = undefined;
      this.#wake(line);
    });
    line.timer = { atMs, cancel };
  }

  #send(batch: Batch, nowMs: number): void {
    batch.sentMs = nowMs;
    const { upstream, slot, entries, bytes, writer } = batch;
    const units = entries.map(({ job, line }) => job.attempt(line.id));
    if (writer !== undefined) {
      return writer.send(upstream, units, bytes, (settled) => this.#settled(batch, settled));
    }
    const read = {
      slot,
      kind: BatchKind.READ_BATCH,
      units,
      clientId: NO_CLIENT_ID,
      sequence: 0,
      requestHash: 0,
    };
    upstream.request({ $case: "batch", batch: read }, bytes, slot, (response) => {
      if (response instanceof KvError) {
        this.upstreams.refused(upstream, response);
        return this.#settled(batch, response);
      }
      const results = response.$case === "results" ? response.results.results : [];
      const error = "this version does not know the node's reply";
      this.#settled(batch, results.length === units.length ? results : new KvError("internal", error));
    });
  }

  #settled(batch: Batch, settled: Settled): void {
    const nowMs = this.ports.clock.monotonicMs();
    if (batch.traffic === "gathered" && nowMs - batch.sentMs >= CONTENDED_MS) this.routes.meet(nowMs);
    if (settled instanceof KvError) this.#failed(batch, settled, nowMs);
    else {
      /** The owner holds back a connection's jobs behind one that is not done. */
      let heldBack: Set<Line> | undefined;
      for (let i = 0; i < settled.length; i++) {
        const { result } = settled[i]!, { job, line } = batch.entries[i]!;
        if (result?.$case !== "notDone") continue;
        this.#notDone(line, job, result.notDone, heldBack?.has(line) === true, nowMs);
        (heldBack ??= new Set()).add(line);
        this.#wake(line);
      }
    }
    if (batch.writer !== undefined) {
      this.#writers.release(batch.writer, batch.traffic);
      const hasWorked = !(settled instanceof KvError) &&
        settled.some(({ result }) => result?.$case === "done");
      for (const line of this.#stalled[batch.slot] ?? []) {
        if (hasWorked) line.movedUp(nowMs);
        this.#wake(line);
      }
      this.#stalled[batch.slot] = undefined;
    }
    for (let i = 0; i < batch.entries.length; i++) {
      const { job, line } = batch.entries[i]!;
      this.#wake(line);
      if (settled instanceof KvError || job.state !== "sent") continue;
      const { result } = settled[i]!;
      if (line.jobs[0] === job) line.progressMs = nowMs;
      if (job.isScripted) this.routes.ran(job);
      if (result?.$case === "done") job.finish(result.done);
      else if (result?.$case === "refused") job.finish(refusal(errorFromDetail(result.refused)));
      else line.fail(job, unknown("this version does not know the node's reply"));
    }
  }

  #notDone(
    line: Line,
    job: Job,
    { age, slot, needsScript, isLong, isBehindLong }: NotDone,
    isHeldBack: boolean,
    nowMs: number,
  ): void {
    job.age = age;
    job.isBehindLong ||= isBehindLong === true;
    if (slot !== undefined) this.routes.redirect(job, slot);
    else if (isLong) this.routes.lengthen(job);
    else if (needsScript) {
      if (job.sendsScripts) {
        return job.finish(refusal(new KvError("invalid", "the script's text is not known")));
      }
      job.sendsScripts = true;
    } else if (!isHeldBack && ++job.failures > 1) {
      job.notBeforeMs = nowMs + Math.min(2 ** (job.failures - 2), NOT_DONE_BACKOFF_MS_MAX);
    }
    line.requeue(job, "a key is in use by older commands, or is at a slot that does not reply");
  }

  #failed({ entries, writes, slot }: Batch, error: KvError, nowMs: number): void {
    /** Drawn once, so that the jobs stay together. */
    let delayMs: number | undefined;
    for (const { job, line } of entries) {
      if (job.gatheredAt !== undefined && line.jobs[0] === job) {
        job.failedGatherings++;
        if (!job.mayBeGathered) this.routes.avoid(slot);
      }
      job.gatheredAt = undefined;
      // A read that ran again might see the writes behind it.
      if (writes && error.code === "outcome-unknown") {
        line.fail(job, (job.writes ? unknown : tryAgain)(error.message));
      } else if (isTransient(error)) {
        job.failures++;
        // The upstream has a backoff of its own.
        delayMs ??= error.code === "unreachable" || job.failures === 1
          ? 0
          : backoffMs(job.failures - 1, this.ports.random);
        job.notBeforeMs = nowMs + delayMs;
        line.requeue(job, error.message);
      } else if (entries.length === 1) job.finish(refusal(error));
      else {
        // A full disk still takes deletes, but not in one record with other writes.
        job.goesAlone = true;
        line.requeue(job, error.message);
      }
    }
  }

  /** The reason for a backoff may be gone with the old ring. */
  #ringChanged(): void {
    for (const writer of this.#writers.all) writer.hurry();
    for (const line of this.#active) {
      for (const job of line.jobs) if (job.failures > 0) [job.notBeforeMs, job.failures] = [0, 0];
      this.#wake(line);
    }
  }

  /** Fails the jobs that have made no progress for too long. */
  #sweep(): void {
    for (const line of this.#active) if (line.jobs.length === 0) this.#active.delete(line);
    if (this.#active.size === 0) {
      this.#cancelSweep?.();
      this.#cancelSweep = undefined;
    }
    const nowMs = this.ports.clock.monotonicMs();
    const troubleOf = (job: Job) =>
      this.upstreams.trouble(job.gatheredAt ?? this.routes.slotFor(job), job.lastReason);
    for (const line of this.#active) line.timeOut(nowMs, this.upstreams.timeoutMs, troubleOf);
  }
}

function sizeFault({ bytes }: Job): KvError | undefined {
  if (bytes <= REQUEST_BYTES_MAX) return undefined;
  const message = `the request has ${bytes} bytes, over the limit of ${REQUEST_BYTES_MAX}; nothing was done`;
  return new KvError("too-large", message);
}
