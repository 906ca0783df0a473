/** Lets an index change while queries read it. A change adds a version of a document, and a query reads a snapshot. */

import { assert } from "../../../platform/assert.ts";
import { LargeMap } from "../../../platform/large_map.ts";
import type { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import type { Fuel } from "../words.ts";
import { Column } from "./arena.ts";
import type { Postings } from "./postings.ts";
import type { IndexStatistics } from "./statistics.ts";
import type { Tables } from "./tables.ts";

/** A put leaves at most this many old versions: the former one, and its own if it fails. */
const SWEPT_VERSIONS = 2;
/** The fuel of testing whether a snapshot has a document, and of looking a term up in a document. */
const TEST_FUEL = 0.01;
const LOOKUP_FUEL = 0.1;

/** A set of IDs, with a bit for each. */
class IdSet {
  readonly #words: Column;

  constructor(owner = { bytes: 0 }) {
    this.#words = new Column(owner);
  }

  has(id: number): boolean {
    return (this.#words.get(id >>> 5) >>> (id & 31) & 1) === 1;
  }

  toggle(id: number): void {
    this.#words.set(id >>> 5, this.#words.get(id >>> 5) ^ 1 << (id & 31));
  }
}

/**
 * Knows which versions in the tables are current. A version never changes once it is published, and stays in the tables
 * for as long as a snapshot has it.
 */
export class Versions {
  /** The current versions. A key has at most one. */
  readonly current: IdSet;
  /** All other versions in the tables: the old ones, and the one that is being added. */
  readonly outdated = new LargeMap<number, null>();
  /** The number of current versions, and the sum of their lengths in weighted words. */
  size = 0;
  totalLength = 0;
  /** The open snapshots. Each has the old versions that wait for it to close. */
  readonly #snapshots = new Map<IndexSnapshot, number[]>();
  /** The old versions that wait for no snapshot, although one may still have them. No list is empty. */
  readonly #garbage: number[][] = [];

  constructor(readonly tables: Tables) {
    this.current = new IdSet(tables.arena);
  }

  get hasGarbage(): boolean {
    return this.#garbage.length > 0;
  }

  /** Returns the key's current version, or 0. */
  find(key: string): number {
    return this.tables.keys.find(key, this.current);
  }

  /** Returns the ID for a new version, which nobody sees before {@link publish}. */
  begin(key: string): number {
    const id = this.tables.keys.add(key);
    this.outdated.set(id, null);
    return id;
  }

  publish(id: number): void {
    assert(this.outdated.has(id), "a version is published once");
    this.outdated.delete(id);
    this.#toggle(id, 1);
  }

  /** Gives up a version that has not been published. */
  abandon(id: number): void {
    this.#garbage.push([id]);
  }

  /** Leaves the key without a current version. */
  retire(key: string): void {
    const id = this.find(key);
    if (id === 0) return;
    this.outdated.set(id, null);
    this.#toggle(id, -1);
    this.#garbage.push([id]);
  }

  #toggle(id: number, sign: 1 | -1): void {
    this.current.toggle(id);
    this.size += sign;
    this.totalLength += sign * this.tables.lengths.get(id);
    for (const snapshot of this.#snapshots.keys()) snapshot.toggle(id);
  }

  /** Removes the latest few old versions from the tables, or leaves them to a snapshot that has them. */
  *sweep(pace: Pace): Steps<void> {
    for (let left = SWEPT_VERSIONS; left > 0 && this.hasGarbage; left--) {
      const ids = this.#garbage.at(-1)!;
      const id = ids.pop()!;
      if (ids.length === 0) this.#garbage.pop();
      const reader = this.#snapshots.keys().find((snapshot) => snapshot.has(id));
      if (reader !== undefined) this.#snapshots.get(reader)!.push(id);
      else {
        yield* this.tables.remove(pace, id);
        this.outdated.delete(id);
      }
    }
  }

  snapshot(index: { statistics(): IndexStatistics }): IndexSnapshot {
    const snapshot = new IndexSnapshot(this, index);
    this.#snapshots.set(snapshot, []);
    return snapshot;
  }

  close(snapshot: IndexSnapshot): void {
    const ids = this.#snapshots.get(snapshot) ?? [];
    if (ids.length > 0) this.#garbage.push(ids);
    this.#snapshots.delete(snapshot);
  }
}

/** The documents of an index at one point in time. Taking one costs the same for any size of index. */
export class IndexSnapshot implements Disposable {
  readonly tables: Tables;
  /** An exclusive upper bound on the IDs of its documents. */
  readonly end: number;
  /** The number of its documents, and the sum of their lengths in weighted words. */
  size: number;
  totalLength: number;
  /** The versions that are either current or in the snapshot, but not both. Undefined while there has been none. */
  #differences: IdSet | undefined;
  /** The current versions that the snapshot lacks. */
  readonly #lacking = new LargeMap<number, null>();

  constructor(
    private readonly versions: Versions,
    private readonly index: { statistics(): IndexStatistics },
  ) {
    this.tables = versions.tables;
    this.end = this.tables.keys.end;
    this.size = versions.size;
    this.totalLength = versions.totalLength;
  }

  has(id: number): boolean {
    return this.versions.current.has(id) !== (this.#differences?.has(id) ?? false);
  }

  /** Returns the ID of the key's document, or 0. */
  find(key: string): number {
    return this.tables.keys.find(key, this);
  }

  /** The current figures of the index, with the snapshot's number of documents. */
  statistics(): IndexStatistics {
    return { ...this.index.statistics(), documents: this.size };
  }

  *keys(): Iterable<string> {
    for (let id = 1; id < this.end; id++) if (this.has(id)) yield this.tables.keys.texts.get(id);
  }

  /** Takes the key's document out of this snapshot, and out of all its counts. No query may have begun. */
  hide(key: string): void {
    const id = this.find(key);
    if (id === 0) return;
    this.toggle(id);
    this.size--;
    this.totalLength -= this.tables.lengths.get(id);
  }

  /** Notes that the snapshot and the index have begun, or ceased, to differ in this version. */
  toggle(id: number): void {
    (this.#differences ??= new IdSet()).toggle(id);
    if (this.versions.current.has(id) && !this.has(id)) this.#lacking.set(id, null);
    else this.#lacking.delete(id);
  }

  /** Counts its documents that have the term. It goes by the postings, or by the versions that it lacks if those are few. */
  countOf(fuel: Fuel, postings: Postings, term: number): number {
    let count = postings.countOf(term);
    if (this.size === this.tables.keys.size) return count;
    const { outdated } = this.versions;
    const lookupsFuel = (outdated.size + this.#lacking.size) * LOOKUP_FUEL;
    fuel.spend(Math.min(lookupsFuel, count * TEST_FUEL));
    if (count * TEST_FUEL < lookupsFuel) {
      for (const id of postings.documentsOf(term)) if (!this.has(id)) count--;
      return count;
    }
    for (const ids of [outdated, this.#lacking]) {
      for (const id of ids.keys()) if (!this.has(id) && postings.isPosted(id, term)) count--;
    }
    return count;
  }

  [Symbol.dispose](): void {
    this.versions.close(this);
  }
}
