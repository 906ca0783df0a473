/** The latest slow commands of a front end. */

import { accountOf, type Call, shownWords } from "./call.ts";
import type { Settings } from "./settings.ts";
import { SLOW_ENTRIES_MAX } from "../limits.ts";
import { type Extent, shortened } from "../../keyspace/redis/trace.ts";
import type { Address } from "../../platform/ports.ts";

const IN_TRANSACTION: Extent = { words: 4, wordBytes: 64, bytes: 32 };
const WORST_MS = 3_600_000;

export interface SlowEntry {
  readonly id: number;
  /** The Unix time at which the command was logged. */
  readonly atMs: number;
  readonly tookMs: number;
  readonly words: readonly string[];
  readonly address: Address;
  readonly name: string;
  readonly user: string | undefined;
  /** The shard at whose port the command has arrived, if any. */
  readonly shard: number | undefined;
}

/**
 * Returns the words that the slow log keeps of a call. A transaction runs as a whole, so its commands appear as the
 * arguments of its EXEC.
 */
function wordsOf(call: Call, extent: Extent): readonly string[] {
  const { args, row, queued } = call;
  // Under overload every command is slow, and copying each would add to that.
  const isShort = args.length <= extent.words && args.every(({ length }) => length <= extent.wordBytes);
  if (isShort && queued === undefined && row.command.isSecret === undefined) return args;
  if (queued === undefined) return shownWords(call, extent);
  const commands = queued.map((each, i) =>
    i < extent.words ? shownWords(each, IN_TRANSACTION).join(" ") : ""
  );
  return shortened([args[0]!, ...commands], extent);
}

/** The entries of SLOWLOG. Their IDs continue after a reset, since monitoring tools recognize new entries by them. */
export class SlowLog {
  /** The latest slow commands, oldest first. */
  entries: SlowEntry[] = [];
  /** The number of entries that have ever been added, which is also the next ID. */
  count = 0;
  /**
   * The slowest recent entry, by user and command. It is kept apart because, under load, ordinary commands push the one
   * that has held them up out of `entries`.
   */
  readonly #worst = new Map<string | undefined, Map<string, SlowEntry>>();

  add(call: Call, tookMs: number, { slowEntries: length, slowExtent }: Settings): void {
    const { session, row: { command } } = call;
    const entry = {
      id: this.count++,
      atMs: session.world.clock.wallMs(),
      tookMs,
      words: wordsOf(call, slowExtent),
      address: session.link.remote,
      name: session.name,
      user: accountOf(session)?.name,
      shard: session.shard,
    };
    this.entries.push(entry);
    this.trim(length);
    if (length === 0) return;
    if (!this.#worst.has(entry.user)) this.#worst.set(entry.user, new Map());
    const ofUser = this.#worst.get(entry.user)!;
    const worst = ofUser.get(command.name);
    if (!worst || tookMs >= worst.tookMs || entry.atMs - worst.atMs > WORST_MS) {
      ofUser.set(command.name, entry);
    }
  }

  /**
   * Returns the user's slow log entries, slowest first. They include the slowest call of each command in the last hour,
   * even if the log has dropped it.
   */
  slowest(user: string, nowMs: number): SlowEntry[] {
    const worst = [...this.#worst.get(user)?.values() ?? []].filter(({ atMs }) => nowMs - atMs <= WORST_MS);
    return [...new Set([...worst, ...this.entries.filter((entry) => entry.user === user)])]
      .sort((a, b) => b.tookMs - a.tookMs);
  }

  reset(isDropped: (entry: SlowEntry) => boolean): void {
    this.entries = this.entries.filter((entry) => !isDropped(entry));
    for (const [user, ofUser] of this.#worst) {
      for (const [name, entry] of ofUser) if (isDropped(entry)) ofUser.delete(name);
      if (ofUser.size === 0) this.#worst.delete(user);
    }
  }

  trim(length: number): void {
    while (this.entries.length > Math.min(length, SLOW_ENTRIES_MAX)) this.entries.shift();
  }
}
