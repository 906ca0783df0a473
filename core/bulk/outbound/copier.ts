/** Applies rounds to a target. After each, the target has what the cluster had at the round's cut. */

import type { Pacer } from "../../platform/pacer.ts";
import { type HeavyKey, HeavyKeys } from "./heavy_keys.ts";
import { Layer, Layers, type Spilling, TOMBSTONE } from "./layers.ts";
import { PATCHES } from "./patch.ts";
import { type KeyChange, pageIn, type Round } from "./round.ts";
import { Verifier } from "./verifier.ts";
import type { Target, TargetReader } from "./target.ts";
import type { Versions } from "./tree_diff.ts";
import { firstDeadlineOf, savedLibraries, storedOf } from "../backup/saved_keys.ts";
import { decodeRow, encodeRowHead } from "../backup/spool.ts";
import { readStored, smallContentOf, type Stored } from "../collections/stored.ts";
import { savedIndexes } from "../indexes.ts";
import { keyName } from "../key_list.ts";
import type { SavedRow } from "../../client/api.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import {
  keyOfName,
  keyStartIn,
  LONG_STRING,
  type RowName,
  rowName,
  Space,
  spaceOfName,
} from "../../keyspace/rows.ts";
import { addingCalls, fieldTtlCalls } from "../../keyspace/serial/calls.ts";
import { decodeHead } from "../../keyspace/tree/collection.ts";
import { DamagedCollection } from "../../keyspace/tree/page.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { slotOfKey } from "../../ring/keys.ts";
import { type Probe, SliceEdits } from "../collections/slice_edits.ts";

/**
 * A collection counts as large from this many members, or from this many bytes of commands. A smaller one is copied whole,
 * because a patch must wait for a reply first.
 */
const PATCHED_MEMBERS_MIN = 200;
const PATCHED_BYTES_MIN = 32 << 10;
/** The clock is read for progress and pauses once in this many small keys. */
const KEYS_PER_STEP = 64;

export interface CopyParts {
  readonly target: Target;
  /** If this is given, each round is read back through it, and fails with `KeysDiffer` unless it has arrived. */
  readonly reader?: TargetReader | undefined;
  readonly pacer: Pacer;
  readonly spilling: Spilling;
  /** How the cluster that is being copied divides its keys into slots. */
  readonly layout: KeyLayout;
}

/** Receives the progress of a copy. Each pass counts keys from 0, and `total` is 0 if it is unknown. */
export type Progress = (
  pass: "found there" | "checked there" | "written" | "verified",
  done: number,
  total: number,
) => void;

export interface Applied {
  /** The number of keys that clients have written or deleted. */
  readonly keys: number;
  /** The number of keys that were deleted because only the target had them. */
  readonly swept: number;
  /** Whether a function library or a search index has changed. */
  readonly hasNewDefinitions: boolean;
  readonly heavyKeys: readonly HeavyKey[];
}

/** What the copier remembers of a key. */
interface Former {
  readonly row: SavedRow;
  readonly isLarge: boolean;
}

/** Writes the changed keys of each round to the target. After a failure it must not be used again. */
export class Copier implements Disposable {
  /**
   * A local copy of the pages of all collections in the cluster that is being copied. While the changes up to a cut are
   * applied, the changed pages form its newest layer.
   */
  readonly #pages: Layers;
  /**
   * The rows of the large keys and of the hashes with TTLs on fields, kept so that their next versions can be compared
   * with them. Each row follows a byte that says whether its key is large.
   */
  readonly #roots: Layers;
  readonly #functionRows = new Map<RowName, SavedRow>();
  /** The keys that this round has patched. */
  readonly #patched = new Set<RowName>();
  #heavyKeys = new HeavyKeys();
  /** The bytes of the commands for the key that is being copied. */
  #keyBytes = 0;
  #isFirstRound = true;
  /** Whether the target had no keys before this round, so that none has to be deleted before it is written. */
  #wasEmpty = false;

  constructor(private readonly parts: CopyParts) {
    this.#pages = new Layers(parts.spilling);
    this.#roots = new Layers(parts.spilling);
  }

  /**
   * Brings the target to the round's cut. The copier takes over the round's layers, and disposes of them.
   *
   * @param isUrgent leaves the merging of layers to a later round, since that may rewrite the pages of all collections
   */
  async apply(round: Round, progress: Progress, isUrgent = false): Promise<Applied> {
    const { target, pacer, spilling } = this.parts;
    const roots = this.#roots.push(new Layer(spilling));
    using changed = round.keys;
    await pacer.run(this.#pages.push(round.pages).seal());
    if (this.#isFirstRound) await target.check(round);
    this.#isFirstRound = false;
    this.#wasEmpty = false;
    this.#patched.clear();
    this.#heavyKeys = new HeavyKeys();
    const swept = await this.#sweep(round, progress);
    let keys = 0;
    let done = 0;
    for (const change of round.changes()) {
      const { name, row } = change;
      if (done++ % KEYS_PER_STEP === 0) {
        progress("written", done - 1, changed.size);
        if (pacer.isDue) await pacer.pause();
      }
      if (spaceOfName(name) === Space.System) {
        if (row === undefined) this.#functionRows.delete(name);
        else this.#functionRows.set(name, row);
        continue;
      }
      const old = this.#former(name);
      this.#keyBytes = 0;
      const calls = this.#smallCalls(change);
      if (calls === undefined) await this.#copyLarge(round, change, old);
      for (const args of calls ?? []) {
        const room = this.#sendNow(name, args);
        if (room !== undefined) await room;
      }
      if (row?.expiresMs !== undefined) {
        await target.send(name, ["PEXPIREAT", keyOfName(name), `${Math.ceil(row.expiresMs)}`]);
      }
      this.#heavyKeys.add(name, this.#keyBytes, !this.#patched.has(name));
      this.#remember(roots, change, old);
      if (!isExpiry(change, old?.row, pacer.clock)) keys++;
    }
    const systemRows = [...this.#functionRows.values()];
    const hasNewLibraries = await target.setLibraries(savedLibraries(systemRows));
    const hasNewIndexes = await target.setIndexes(savedIndexes(systemRows));
    await target.settle();
    await this.#verify(round, progress);
    await pacer.run(roots.seal());
    for (const layers of isUrgent ? [] : [this.#pages, this.#roots]) await pacer.run(layers.compact());
    return {
      keys,
      swept,
      hasNewDefinitions: hasNewLibraries || hasNewIndexes,
      heavyKeys: this.#heavyKeys.all,
    };
  }

  [Symbol.dispose](): void {
    this.#pages[Symbol.dispose]();
    this.#roots[Symbol.dispose]();
  }

  /**
   * Deletes the keys that only the target has, in the slots whose owners have sent all their rows anew. Resolves with
   * their number.
   */
  async #sweep({ listings, keys }: Round, progress: Progress): Promise<number> {
    if (listings.size === 0) return 0;
    const { target, layout, spilling, pacer } = this.parts;
    const isGone = (name: RowName) =>
      listings.has(slotOfKey(layout, name, keyStartIn(name))) && !keys.has(name);
    // This layer sorts the target's keys. Lookups in the order of SCAN would each read a block of the index.
    using there = new Layer(spilling);
    for await (const name of target.keys()) {
      progress("found there", there.size, 0);
      there.set(name, "");
    }
    await pacer.run(there.seal());
    this.#wasEmpty = there.size === 0;
    if (this.#wasEmpty && this.#functionRows.size === 0) return 0;
    await pacer.run(keys.seal());
    for (const name of this.#functionRows.keys()) if (isGone(name)) this.#functionRows.delete(name);
    let swept = 0;
    let done = 0;
    for (const [name] of there.entries()) {
      progress("checked there", done++, there.size);
      if (pacer.isDue) await pacer.pause();
      if (!isGone(name)) continue;
      await this.#send(name, ["DEL", keyOfName(name)]);
      swept++;
    }
    return swept;
  }

  /** Returns the commands for a change, without the key's TTL, or undefined unless they are few and need no pages. */
  #smallCalls(change: KeyChange): Args[] | undefined {
    const { name, row } = change;
    const key = keyOfName(name);
    if (row === undefined) return [["DEL", key]];
    if (row.type === undefined) return [["SET", key, readBinary(row.value)]];
    if (row.type === LONG_STRING) return undefined;
    try {
      const part = smallContentOf(this.#stored(change))?.part;
      if (part === undefined) return undefined;
      const calls = addingCalls(key, part.type, part.items, true);
      return this.#wasEmpty ? calls : [["DEL", key], ...calls];
    } catch (error) {
      throw namingDamage(row, error);
    }
  }

  /** Writes a key that has a type, and leaves it without a TTL. */
  async #copyLarge(round: Round, change: KeyChange, old: Former | undefined): Promise<void> {
    const { name } = change;
    const row = change.row!;
    try {
      if (
        old !== undefined && isPatchable(old, row) && await this.#patch(name, this.#versions(round, change))
      ) {
        return void this.#patched.add(name);
      }
      if (!this.#wasEmpty) await this.#send(name, ["DEL", keyOfName(name)]);
      for await (const args of wholeCalls(row, this.#stored(change), this.parts)) {
        await this.#send(name, args);
      }
    } catch (error) {
      throw namingDamage(row, error);
    }
  }

  async #verify(round: Round, progress: Progress): Promise<void> {
    const { reader } = this.parts;
    if (reader === undefined) return;
    await new Verifier(this.parts, reader).verify({
      changes: () => round.changes().filter(({ name }) => spaceOfName(name) !== Space.System),
      stored: (change) => this.#stored(change),
      versions: (change) => this.#patched.has(change.name) ? this.#versions(round, change) : undefined,
      reread: (name, bytes) => this.#heavyKeys.add(name, bytes, true),
    }, (done) => progress("verified", done, round.keys.size));
  }

  /** Keeps the row of the key that has just been copied, if a later round may need it. */
  #remember(roots: Layer, { name, row }: KeyChange, old: Former | undefined): void {
    const isLarge = row !== undefined && hasPatch(row) &&
      (this.#patched.has(name) || this.#keyBytes >= PATCHED_BYTES_MIN || hasManyMembers(row));
    if (row !== undefined && (isLarge || firstDeadlineOf(row) !== undefined)) {
      roots.set(name, String.fromCharCode(Number(isLarge)) + readBinary(encodeRowHead(row)), row.value);
    } else if (old !== undefined) roots.set(name, TOMBSTONE);
  }

  /** Returns what a key was before this round, if it is one of those that are kept. */
  #former(name: RowName): Former | undefined {
    const content = this.#roots.get(name, 1);
    return content && { row: decodeRow(name, content.subarray(1)), isLarge: content[0] === 1 };
  }

  /** Returns the content of a row with a type, by the pages as they were `roundsAgo`: 0 or 1. */
  #stored({ slot, row }: Pick<KeyChange, "slot" | "row">, roundsAgo = 0): Stored {
    return storedOf(row!, { page: (page) => this.#pages.get(pageIn(slot, page), roundsAgo) });
  }

  #versions({ pages }: Round, change: KeyChange): Versions {
    const { name, slot } = change;
    return {
      old: this.#stored({ slot, row: this.#former(name)?.row }, 1),
      now: this.#stored(change),
      isWritten: (page) => pages.has(pageIn(slot, page)),
    };
  }

  /**
   * Sends the changes between two versions of a key, and leaves it without a TTL. Resolves with false if the key must
   * be copied whole.
   */
  async #patch(name: RowName, versions: Versions): Promise<boolean> {
    // Its former TTL may have elapsed there, and must not do so halfway.
    await this.#send(name, ["PERSIST", keyOfName(name)]);
    if (!await this.parts.target.has(name)) return false;
    for (const patch = PATCHES[versions.now.type]!(keyOfName(name), versions);;) {
      const step = patch.next();
      if (step.done) return step.value;
      await this.#send(name, step.value);
    }
  }

  #send(name: RowName, args: Args): Promise<void> | void {
    const { pacer } = this.parts;
    return pacer.isDue ? pacer.pause().then(() => this.#sendNow(name, args)) : this.#sendNow(name, args);
  }

  #sendNow(name: RowName, args: Args): Promise<void> | void {
    for (const { length } of args) this.#keyBytes += length;
    return this.parts.target.send(name, args);
  }
}

/** Returns the error, or one that names the key if its pages are damaged. */
function namingDamage({ type, key, space }: SavedRow, cause: unknown): unknown {
  if (!(cause instanceof DamagedCollection)) return cause;
  return new KvError(
    "refused",
    `the ${type} ${keyName(key, space)} is damaged: delete or restore it`,
    {},
    { cause },
  );
}

const membersOf = ({ value }: SavedRow) => decodeHead(value).roots[0].count;

const hasPatch = ({ type }: SavedRow) => type !== undefined && type in PATCHES;
const hasManyMembers = (row: SavedRow) => row.type === LONG_STRING || membersOf(row) >= PATCHED_MEMBERS_MIN;

function isPatchable({ row: old, isLarge }: Former, row: SavedRow): boolean {
  const { id } = decodeHead(row.value);
  return isLarge && old.type === row.type && id !== "" && id === decodeHead(old.value).id;
}

/**
 * Whether a key has changed only because it, or some of its hash fields, have expired. Such changes happen even when no
 * client writes.
 */
function isExpiry({ row, hasExpired }: KeyChange, old: SavedRow | undefined, clock: Clock): boolean {
  if (hasExpired || old === undefined || (firstDeadlineOf(old) ?? Infinity) > clock.wallMs()) {
    return hasExpired;
  }
  return row === undefined || (row.type === old.type && membersOf(row) < membersOf(old));
}

/**
 * Yields the commands that write a whole key, which must be absent. It avoids RESTORE: servers differ in the payloads that they take, and
 * hosted ones may lack it.
 */
async function* wholeCalls(
  row: SavedRow,
  stored: Stored,
  { pacer, target }: CopyParts,
): AsyncGenerator<Args> {
  const key = readBinary(row.key);
  const edits = new SliceEdits(target.wholeDocumentBytesMax);
  const probe: Probe = async (command, ...words) =>
    await target.probe?.(rowName(row.space, key), [command, key, ...words]);
  const last: Args[] = [];
  for await (const { value, part } of readStored(stored, pacer.clock.wallMs())) {
    if (part === undefined) return yield ["SET", key, readBinary(value)];
    await edits.checkRights(part, probe);
    for (const { type, items, isFirst } of edits.take(row, part)) {
      yield* [...addingCalls(key, type, items, isFirst), ...fieldTtlCalls(key, items)];
    }
    // Redis 8 cuts a group's count to the entries that the stream has had so far.
    for (const { section, words: [group, id, read] } of part.items) {
      if (section === "groups" && read) last.push(["XGROUP", "SETID", key, group!, id!, "ENTRIESREAD", read]);
    }
  }
  yield* last;
}
