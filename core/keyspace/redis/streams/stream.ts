/** A stream: a collection whose tree maps IDs to fields, with counters in its header. Its index has the groups. */

import { Refusal } from "../../context.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import type { Entry } from "../../tree/page.ts";
import type { Tree } from "../../tree/tree.ts";
import { openCollection, type StoredCollection } from "../collection.ts";
import type { Session } from "../command.ts";
import type { Reply } from "../../protocol/reply.ts";
import { formatId, type Id, ID_MAX, ID_MIN } from "./ids.ts";
import { decodeWords, encodeWords, storedId, storedInteger, storedNumber } from "./words.ts";

type Counters = Pick<Stream, "lastId" | "maxDeletedId" | "added" | "lastNumber">;

/**
 * A cache of the stream header that was saved last, with its decoded counters. A busy stream is usually the next to be
 * opened, and decoding takes a fifth of an XADD's time.
 */
let recent: Counters & { readonly header: string } | undefined;

function decodeHeader(header: string): Counters {
  if (header === recent?.header) return recent;
  const [lastId, maxDeletedId, added, lastNumber] = decodeWords(header);
  return {
    lastId: storedId(lastId),
    maxDeletedId: storedId(maxDeletedId),
    added: storedInteger(added),
    lastNumber: storedNumber(lastNumber),
  };
}

/** The stream at a key. Nothing is written before {@link save}. A key must be open only once at a time. */
export class Stream {
  /** The stream's last ID. No entry has a higher one, and the next entry must. */
  lastId: Id = ID_MIN;
  /** The highest ID that XDEL has deleted. Trimming does not count. */
  maxDeletedId: Id = ID_MIN;
  /** The number of entries ever added. */
  added = 0n;
  /**
   * The last value of the counter that numbers the stream's groups, consumers and producers. It also gives the sequence
   * numbers that order entries of the second tree.
   */
  lastNumber = 0;
  readonly entries: Tree;
  readonly index: Tree;
  readonly #stored: StoredCollection;

  /** Opens the stream at a key. It is empty if the key does not exist. Throws WRONGTYPE. */
  constructor(readonly session: Session, readonly key: string) {
    const { tree, index, header, exists } = this.#stored = openCollection(session, key, RowType.Stream);
    this.entries = tree;
    this.index = index;
    if (!exists) return;
    const counters = decodeHeader(header);
    this.lastId = counters.lastId;
    this.maxDeletedId = counters.maxDeletedId;
    this.added = counters.added;
    this.lastNumber = counters.lastNumber;
  }

  get exists(): boolean {
    return this.#stored.exists;
  }

  get length(): number {
    return this.entries.count;
  }

  /** The ID of the first entry, or `0-0` if the stream is empty. */
  get firstId(): Id {
    return this.entries.at(0)?.key ?? ID_MIN;
  }

  /** Unix time in whole milliseconds. */
  get nowMs(): number {
    return Math.floor(this.session.nowMs);
  }

  /** The number of entries up to and including this ID. A reader that is up to date reads no page. */
  rankAfter(id: Id): number {
    return id >= this.lastId ? this.length : this.entries.rankOf(`${id}\0`);
  }

  /** Returns the ranks of up to `count` entries from `start` to `end`, both included. */
  ranksOf(start: Id, end: Id, count: number, isReverse: boolean): [from: number, to: number] {
    const from = start === ID_MIN ? 0 : this.entries.rankOf(start);
    const to = end === ID_MAX ? this.length : this.rankAfter(end);
    return isReverse ? [Math.max(from, to - count), to] : [from, Math.min(to, from + count)];
  }

  /** As `StoredCollection.checkRoomFor`, for a command that holds the entries with these ranks. */
  checkRoom(from: number, to: number): Steps<void> | undefined {
    return this.#stored.checkRoomFor(from, to);
  }

  /** Deletes an entry, and returns whether it existed. It may stay pending. */
  deleteEntry(id: Id): boolean {
    if (this.entries.delete(id) === undefined) return false;
    if (id > this.maxDeletedId) this.maxDeletedId = id;
    return true;
  }

  /**
   * Throws if a name, such as a consumer group's, is longer than a key may be. Such names become keys in the stream's
   * second tree, which repeats them for many entries.
   */
  checkName(what: string, { length }: string): void {
    const limit = this.session.limits.keyBytesMax;
    if (length > limit) {
      throw new Refusal("too-large", `${what} has ${length} bytes, over the limit of ${limit}`);
    }
  }

  /** Writes the changes, and sends these keyspace notifications. */
  save(...events: string[]): void {
    const { lastId, maxDeletedId, lastNumber } = this;
    const added = BigInt.asIntN(64, this.added);
    const header = this.#stored.header = encodeWords([lastId, maxDeletedId, added, lastNumber]);
    recent = { header, lastId, maxDeletedId, added, lastNumber };
    this.#stored.save(...events);
  }
}

/** The keys of the ranks from `from` to before `to`. No value is decoded. */
export function* keysIn(tree: Tree, from: number, to: number): Generator<string, void> {
  for (const leaf of tree.leafRanges(from, to)) {
    for (let index = leaf.from; index < leaf.to; index++) yield leaf.page.keyAt(index);
  }
}

/** Returns a stream entry as a reply: its ID and its fields. */
export function entryReply({ key, value }: Entry): Reply {
  return [formatId(storedId(key)), decodeWords(value)];
}

/** The entries as a reply, one per step. */
export function* entryReplies(entries: Iterable<Entry>): Steps<Reply[]> {
  const replies: Reply[] = [];
  for (const entry of entries) {
    replies.push(entryReply(entry));
    yield;
  }
  return replies;
}
