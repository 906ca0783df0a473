/** Finds the keys that account for much of a round, so that a move can say what holds it up. */

import type { RowName } from "../../keyspace/rows.ts";

/** A key is heavy if it has at least this many bytes of a round, and at least this share of them. */
const BYTES_MIN = 32 << 10;
const SHARE_MIN = 0.1;

export interface HeavyKey {
  readonly name: RowName;
  /** The bytes that were sent for the key, and those read back if its patch was in doubt. */
  readonly bytes: number;
  /** Whether all of the key was sent or read, and not only its changes. */
  readonly isWhole: boolean;
}

/** The traffic of one round. */
export class HeavyKeys {
  /** The keys that are heavy so far. There are at most `1 / SHARE_MIN`. */
  #keys: HeavyKey[] = [];
  #bytes = 0;

  add(name: RowName, bytes: number, isWhole: boolean): void {
    this.#bytes += bytes;
    if (bytes < BYTES_MIN) return;
    const former = this.#keys.find((key) => key.name === name);
    const others = this.all.filter((key) => key !== former);
    this.#keys = [...others, { name, bytes: bytes + (former?.bytes ?? 0), isWhole }];
  }

  /** The heaviest first. */
  get all(): HeavyKey[] {
    return this.#keys.filter(({ bytes }) => bytes >= SHARE_MIN * this.#bytes).sort((a, b) =>
      b.bytes - a.bytes
    );
  }
}
