/**
 * Blocking commands. A blocking pop is a wait, which changes nothing, and then an ordinary pop. A pop that was parked at the
 * owner would serve clients that have gone.
 */

import type { Args } from "../keyspace/redis/command.ts";
import { CommandError } from "../keyspace/redis/reply.ts";
import { commandNamed } from "../keyspace/redis/table.ts";
import { decodeCompletion } from "../keyspace/redis/unit.ts";
import { type RowName, rowName } from "../keyspace/rows.ts";
import { copyOf, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import type { Done, Unit } from "./backend.ts";
import type { Dispatcher, Line } from "./dispatcher.ts";
import { isUnknown, refusal } from "./errors.ts";
import { Job } from "./job.ts";
import { KeyWait } from "./key_wait.ts";
import type { Links } from "./links.ts";
import { PushBacks } from "./push_back.ts";
import type { Routes } from "./routes.ts";
import { TriesFirst } from "./tries_first.ts";
import type { BlockedOn, Completion } from "../../proto/gen/kv/v1/redis.ts";

/** The longest delay that a timer takes. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A blocking command, from its first try to its reply. */
export class Blocker {
  /** For each awaited key, a position at which it had nothing for this client. Empty until the first try has found nothing. */
  readonly seen = new Map<Waitlist, number>();
  /** A client has at most one try at a time. */
  attempt: Job | undefined;
  /** Clients of one kind find the same keys empty. */
  kind = "";
  /** It takes what it finds. */
  pops = false;
  awaited: BlockedOn | undefined;
  onTimeout: Completion | undefined;
  /** It has timed out or been unblocked during a try. This is its reply, unless that try succeeds. */
  ending: Completion | CommandError | undefined;
  cancelTimer: Cancel | undefined;

  /** @param done undefined once it has been called, or the client has gone */
  constructor(readonly line: Line, public unit: Unit, public done: Done<Completion> | undefined) {}

  get isBlocked(): boolean {
    return this.seen.size > 0 && this.done !== undefined;
  }
}

/** The clients that are blocked on one key, in the order of their arrival. */
interface Waitlist {
  readonly key: RowName;
  readonly poppers: Set<Blocker>;
  readonly readers: Set<Blocker>;
  readonly wait: KeyWait;
  /** The highest position that the wait has reported. A client that has seen less is due for a try. */
  changedAt: number;
  /** This router has written the key, so its clients are due for a try before the wait has reported that. */
  isDue: boolean;
}

/** The blocked clients of one user. */
export class Blocking {
  readonly #lists = new Map<RowName, Waitlist>();
  /** Tries that other jobs let go first. */
  readonly #precedence: TriesFirst;
  readonly #pushBacks: PushBacks;

  constructor(
    private readonly dispatcher: Dispatcher,
    private readonly links: Links,
    routes: Routes,
    private readonly ports: Pick<World, "clock" | "random" | "log">,
  ) {
    this.#precedence = new TriesFirst(routes, ports.clock);
    this.#pushBacks = new PushBacks(dispatcher, ports);
  }

  start(line: Line, unit: Unit, done: Done<Completion>): Blocker {
    const blocker = new Blocker(line, unit, done);
    const job = blocker.attempt = new Job(unit, (result) => this.#tried(blocker, result, new Map()));
    job.patience = "unless-in-flight";
    blocker.pops = job.writes;
    this.#precedence.holdBack(line, job, true);
    if (blocker.pops) this.#precedence.began(job);
    this.dispatcher.add(line, job);
    return blocker;
  }

  /** Queues a job that does not block. */
  add(line: Line, job: Job): void {
    this.#precedence.holdBack(line, job, !job.writes);
    this.dispatcher.add(line, job);
  }

  /** The job has written its keys. If another slot holds one, its wait fires only with the write-back. */
  wrote(job: Job): void {
    if (this.#lists.size > 0) this.#serveAll(this.#madeDue(job.keys));
  }

  #madeDue(keys: readonly RowName[]): Waitlist[] {
    const lists = keys.flatMap((key) => this.#lists.get(key) ?? []);
    for (const list of lists) list.isDue = true;
    return lists;
  }

  /** Ends the command with this reply, or as timed out. A pop in flight decides first. */
  end(blocker: Blocker, reply: Completion | CommandError | undefined = blocker.onTimeout): void {
    blocker.ending ??= reply;
    const { attempt } = blocker;
    if (attempt?.withdraw() === false) return;
    blocker.attempt = undefined;
    blocker.line.wake();
    if (attempt !== undefined) this.#precedence.ended(attempt);
    this.#finish(blocker, blocker.ending);
  }

  /** The client has gone. */
  abandon(blocker: Blocker): void {
    blocker.done = undefined;
    this.end(blocker);
  }

  close(): void {
    const lists = [...this.#lists.values()];
    this.#lists.clear();
    const error = refusal(new KvError("unavailable", "the front end is stopping"));
    for (const { wait, poppers, readers } of lists) {
      wait.disarm();
      for (const blocker of [...poppers, ...readers]) this.end(blocker, error);
    }
  }

  #retry(blocker: Blocker): void {
    // The try sees all changes that have been reported by now, even if a slot that holds the key returns an older position.
    const known = new Map(blocker.seen.keys().map((list) => [list, list.changedAt]));
    const job = blocker.attempt = new Job(blocker.unit, (result) => this.#tried(blocker, result, known));
    job.patience = "unlimited";
    job.awaited = blocker.awaited;
    this.#precedence.began(job);
    this.dispatcher.add(blocker.line, job);
  }

  #tried(blocker: Blocker, result: Uint8Array | CommandError, known: ReadonlyMap<Waitlist, number>): void {
    const attempt = blocker.attempt!;
    this.#precedence.ended(attempt);
    blocker.attempt = undefined;
    if (result instanceof CommandError) {
      if (blocker.done === undefined && isUnknown(result)) this.#pushBacks.unknown(attempt, result);
      return this.#finish(blocker, isUnknown(result) ? result : blocker.ending ?? result);
    }
    const completion = decodeCompletion(result, false);
    const { blocked } = completion;
    if (blocked === undefined) {
      if (blocker.done === undefined) this.#pushBacks.add(blocker.unit, completion.replies[0]!);
      // More may be left for the next client, and BLMOVE has pushed to its destination.
      return this.#finish(blocker, completion, blocker.pops ? this.#madeDue(attempt.keys) : []);
    }
    if (blocker.done === undefined || blocker.ending !== undefined) {
      return this.#finish(blocker, blocker.ending);
    }
    if (blocker.onTimeout === undefined) this.#block(blocker, completion, blocked);
    for (const { db, key, position } of blocked.keys) {
      const list = this.#listOf(db, readBinary(key));
      const seen = Math.max(position, known.get(list) ?? 0, blocker.seen.get(list) ?? 0);
      blocker.seen.set(list, seen);
      (blocker.pops ? list.poppers : list.readers).add(blocker);
      if (!blocker.pops || !known.has(list)) continue;
      for (const other of list.poppers) {
        if (other.kind === blocker.kind && other.seen.get(list)! < seen) other.seen.set(list, seen);
      }
    }
    this.#serveAll([...blocker.seen.keys()]);
  }

  /** The first try has found nothing. Views of its message are copied, because the client may stay for long. */
  #block(blocker: Blocker, { replies }: Completion, { keys, retry, timeoutMs }: BlockedOn): void {
    const args: Args = retry.length > 0 ? retry.map((arg) => readBinary(arg)) : blocker.unit.calls[0]!;
    blocker.unit = { ...blocker.unit, calls: [args] };
    blocker.kind = commandNamed(args[0])!.blocking!.kind(args);
    blocker.awaited = {
      keys: keys.map((each) => ({ ...each, key: copyOf(each.key) })),
      timeoutMs,
      retry: [],
    };
    blocker.onTimeout = { replies: replies.map(copyOf), aborted: false, blocked: undefined };
    if (timeoutMs > 0) this.#endAfter(blocker, timeoutMs);
  }

  #endAfter(blocker: Blocker, ms: number): void {
    const fire = () => ms > TIMER_MS_MAX ? this.#endAfter(blocker, ms - TIMER_MS_MAX) : this.end(blocker);
    blocker.cancelTimer = this.ports.clock.after(Math.min(ms, TIMER_MS_MAX), fire);
  }

  #finish(blocker: Blocker, reply: Completion | CommandError | undefined, due: Waitlist[] = []): void {
    const [lists, { done }] = [[...blocker.seen.keys()], blocker];
    blocker.done = undefined;
    blocker.cancelTimer?.();
    blocker.seen.clear();
    for (const { poppers, readers } of lists) (blocker.pops ? poppers : readers).delete(blocker);
    this.#serveAll([...lists, ...due]);
    if (reply !== undefined) done?.(reply);
  }

  #listOf(db: number, key: string): Waitlist {
    const known = this.#lists.get(rowName(db, key));
    if (known !== undefined) return known;
    const wait = new KeyWait(this.links, this.ports, db, key, (result) => {
      if (result instanceof KvError) {
        // Not at once: a refusal can come while the list is being served.
        const blockers = [...list.poppers, ...list.readers];
        return queueMicrotask(() => blockers.forEach((blocker) => this.end(blocker, refusal(result))));
      }
      list.changedAt = Math.max(list.changedAt, result);
      this.#serveAll([list]);
    });
    const list: Waitlist = {
      key: rowName(db, key),
      poppers: new Set(),
      readers: new Set(),
      wait,
      changedAt: 0,
      isDue: false,
    };
    this.#lists.set(list.key, list);
    return list;
  }

  #serveAll(lists: readonly Waitlist[]): void {
    for (const list of lists) if (this.#lists.get(list.key) === list) this.#serve(list);
    this.#precedence.release();
  }

  /** Tries for all readers that are due, and for one popper at a time. Waits for the next change on behalf of the others. */
  #serve(list: Waitlist): void {
    const { isDue } = list;
    let oldest = Infinity;
    list.isDue = false;
    for (const blockers of [list.readers, list.poppers]) {
      for (const blocker of blockers) {
        const seen = blocker.seen.get(list)!;
        if (blocker.attempt === undefined && (isDue || seen < list.changedAt)) this.#retry(blocker);
        if (blocker.attempt === undefined) oldest = Math.min(oldest, seen);
        else if (blocker.pops) break;
      }
    }
    if (list.readers.size + list.poppers.size > 0) return list.wait.arm(oldest);
    list.wait.disarm();
    this.#lists.delete(list.key);
  }
}
