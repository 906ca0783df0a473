/**
 * Decides which keys of a source enter a cluster. Every route into kv comes through here: an import of any kind, a
 * restore, the first start beside Redis' files, following a Redis, and a bring-back. So a key that one route takes, all
 * take.
 */

import { type Entry, sizesOfPart, SkippedKeyFilter } from "./entry.ts";
import { type KeyList, keyName } from "./key_list.ts";
import { type Limits, limitViolation } from "./limits.ts";
import type { Scope } from "./listing.ts";
import type { SourceKey } from "./source.ts";
import { databasesOf, lacksDatabaseText } from "../ring/databases.ts";

/** The latest expiry time. Redis' commands refuse a later one, since it would not fit into 64 bits. */
const EXPIRY_MS_MAX = 2 ** 63;

/** The scope under which every key keeps its name and its database. */
export const AS_THEY_ARE: Scope = { prefix: new Uint8Array(), db: undefined };

type Groups<K> = AsyncIterable<readonly K[]> | Iterable<readonly K[]>;

/**
 * Converts an entry to a `SourceKey`, the form that is checked against a cluster's limits, by adding its value's size.
 */
export function sourceKeyOf<E extends Entry>(entry: E): E & SourceKey {
  return { ...entry, valueBytes: entry.value.length };
}

/** The name of a key in a message. */
export function placeOf({ place, key, space }: SourceKey): string {
  return place?.() ?? keyName(key, space);
}

/**
 * Decides which keys of an import or a restore the cluster can store, given its limits and the prefix and database that
 * the keys go to.
 */
export class Admission {
  constructor(private readonly limits: Limits, private readonly scope: Scope = AS_THEY_ARE) {}

  /** Why the key cannot be stored; undefined if it can. */
  obstacle({ space = 0, key, valueBytes, part, expiresMs = 0, obstacle }: SourceKey): string | undefined {
    if (obstacle !== undefined) return obstacle;
    const { limits, scope: { prefix, db = space } } = this;
    if (db >= databasesOf(limits)) return lacksDatabaseText(databasesOf(limits), db);
    if (expiresMs > EXPIRY_MS_MAX) return "the TTL ends after the last date that Redis can store";
    const keyBytes = prefix.length + key.length;
    return limitViolation(
      limits,
      part === undefined ? { keyBytes, valueBytes } : sizesOfPart(keyBytes, part),
    );
  }

  /**
   * Yields the keys that can be stored. `reject` hears of each other key once, and the rest of its parts is left out. If
   * `reject` throws, all earlier keys have been yielded.
   */
  async *admit<K extends SourceKey>(
    groups: Groups<K>,
    reject: (key: K, obstacle: string) => void,
  ): AsyncGenerator<K[]> {
    const keyFilter = new SkippedKeyFilter();
    for await (const keys of groups) {
      let admitted: K[] = [];
      for (const key of keys) {
        if (!keyFilter.isOpenFor(key)) continue;
        const obstacle = this.obstacle(key);
        if (obstacle === undefined) {
          admitted.push(key);
          continue;
        }
        yield admitted;
        admitted = [];
        keyFilter.drop();
        reject(key, obstacle);
      }
      yield admitted;
    }
  }

  /** Like {@link admit}, but adds the other keys to `rejected`, and also yields the number of all keys so far. */
  async *check<K extends SourceKey>(
    groups: Groups<K>,
    rejected: KeyList,
  ): AsyncGenerator<{ readonly admitted: readonly K[]; readonly total: number }> {
    let total = 0;
    const count = ({ part }: K) => {
      if (part?.isFirst ?? true) total++;
    };
    const reject = (key: K, obstacle: string) => {
      count(key);
      rejected.add(placeOf(key), obstacle);
    };
    for await (const admitted of this.admit(groups, reject)) {
      admitted.forEach(count);
      yield { admitted, total };
    }
  }

  /**
   * Checks all keys before anything is written. It adds those that cannot be stored to `rejected`, and resolves with
   * the number of all keys.
   *
   * @param pulse is awaited after each group, with the keys that it has admitted and the number so far
   */
  async inspect<K extends SourceKey>(
    groups: Groups<K>,
    rejected: KeyList,
    pulse: (admitted: readonly K[], total: number) => Promise<void> | void = () => {},
  ): Promise<number> {
    let keys = 0;
    for await (const { admitted, total } of this.check(groups, rejected)) {
      keys = total;
      await pulse(admitted, total);
    }
    return keys;
  }
}
