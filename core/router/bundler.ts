/** Joins the short writes of a pipeline into one unit, which costs less than a unit for each. See README.md. */

import type { Args, CommandSpec } from "../keyspace/redis/command.ts";
import { CommandError } from "../keyspace/redis/reply.ts";
import type { Arrival, Done, Unit } from "./backend.ts";
import type { Completion } from "../../proto/gen/kv/v1/redis.ts";

/** Within these limits a bundle is seldom long, and always fits into a record. */
const MEMBERS_MAX = 64;
const MEMBER_BYTES_MAX = 1024;
const MEMBER_WORDS_MAX = 32;

/** A unit, and who gets its result. */
export interface Submission {
  readonly content: Unit;
  readonly done: Done<Completion>;
  /** Of a bundle: its commands as they were submitted. */
  readonly members?: readonly Submission[];
}

/** For one lane, which must flush it before it starts or reads anything else. */
export class Bundler {
  /** Not empty => a microtask will flush them. */
  #members: Submission[] = [];
  /** That of the last member. */
  #arrivedMs = 0;

  constructor(private readonly enqueue: (submission: Submission, arrival: Arrival) => void) {}

  get isEmpty(): boolean {
    return this.#members.length === 0;
  }

  /** Returns whether it has taken the unit, which is this one command. */
  take(command: CommandSpec, content: Unit, done: Done<Completion>, arrival: Arrival): boolean {
    if (this.isEmpty && !arrival.isFollowed) return false;
    // A client that is blocked on a key must be served between two commands, so those that can wake one stay out.
    if (!command.onlyStores || !isPlain(content) || !isShort(content.calls[0]!)) return false;
    if (!this.isEmpty && !haveSameSettings(this.#members[0]!.content, content)) this.flush();
    // What follows may be only the start of a command.
    if (this.isEmpty) queueMicrotask(this.flush);
    this.#members.push({ content, done });
    this.#arrivedMs = arrival.nowMs;
    if (!arrival.isFollowed || this.#members.length === MEMBERS_MAX) this.flush();
    return true;
  }

  readonly flush = (): void => {
    if (this.isEmpty) return;
    const members = this.#members;
    this.#members = [];
    const submission = members.length === 1 ? members[0]! : bundleOf(members);
    this.enqueue(submission, { nowMs: this.#arrivedMs, isFollowed: false });
  };
}

function isPlain({ tracking, replay, watched, isFlush, isMonitored }: Unit): boolean {
  return !tracking && !replay && !watched && !isFlush && !isMonitored;
}

function isShort(args: Args): boolean {
  return args.length <= MEMBER_WORDS_MAX &&
    args.reduce((sum, { length }) => sum + length, 0) <= MEMBER_BYTES_MAX;
}

function haveSameSettings(a: Unit, b: Unit): boolean {
  return a.db === b.db && a.protocol === b.protocol && a.isNoTouch === b.isNoTouch &&
    a.stringBytesMax === b.stringBytesMax;
}

function bundleOf(members: readonly Submission[]): Submission {
  const calls = members.map(({ content }) => content.calls[0]!);
  return {
    content: { ...members[0]!.content, calls, multi: true },
    done: (result) => members.forEach(({ done }, index) => done(shareOf(result, index))),
    members,
  };
}

/** The first member reports the hits and misses of all. */
function shareOf(result: Completion | CommandError, index: number): Completion | CommandError {
  if (result instanceof CommandError) return result;
  const replies = [result.replies[index]!];
  return index === 0 ? { ...result, replies } : { replies, aborted: false, blocked: undefined };
}
