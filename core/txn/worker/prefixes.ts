/** Lock escalation: a run that touches many keys locks what they begin with. */

import { keyOfName, keyStartIn, type RowName } from "../../keyspace/rows.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import type { Caller } from "../../platform/ports.ts";
import { rangeOf } from "../../ring/keys.ts";

/**
 * A large unit that declares more keys than this takes one grant for all keys with a common prefix, instead of one for
 * each key. Undeclared keys get single grants, up to `UNDECLARED_MAX` before each new prefix.
 */
export const DECLARED_MAX = 1000;
const UNDECLARED_MAX = 32;
/**
 * Once a large unit has taken grants for this many key prefixes, each further prefix is as short, and so covers as many
 * keys, as the user's rights allow.
 */
const NARROW_MAX = 8;

/**
 * Chooses the key prefixes that a large unit locks instead of single keys. To lock a prefix is to take one grant for
 * all keys that begin with it. Each slot grants it when the unit first requests rows under it there.
 */
export class Prefixes {
  readonly #chosen: RowName[] = [];
  #undeclared: RowName[] = [];

  constructor(private readonly caller: Caller, private readonly declared: readonly RowName[]) {}

  /**
   * Returns the key prefix whose grant should cover this key, or undefined if the key should get a grant of its own.
   */
  lockFor(name: RowName, isDeclared: boolean): RowName | undefined {
    const known = this.#chosen.findLast((prefix) => name.startsWith(prefix));
    if (known !== undefined) return known;
    if (isDeclared) {
      return this.declared.length > DECLARED_MAX ? this.#choose(name, this.declared) : undefined;
    }
    return this.#undeclared.push(name) > UNDECLARED_MAX
      ? this.#choose(name, this.#undeclared.splice(0))
      : undefined;
  }

  /** Returns the key prefix whose grant should cover a scan of `prefix`: that prefix itself, or a shorter one. */
  lockForScan(prefix: RowName): RowName {
    const known = this.#chosen.findLast((other) => prefix.startsWith(other));
    if (known !== undefined) return known;
    return this.#choose(prefix, []) ?? this.#add(prefix);
  }

  #choose(name: RowName, others: readonly RowName[]): RowName | undefined {
    if (!mayLock(this.caller, name)) return undefined;
    const database = name.slice(0, keyStartIn(name));
    let prefix = this.#chosen.length < NARROW_MAX ? name : database;
    for (const other of prefix === database ? [] : others) {
      while (other.startsWith(database) && !other.startsWith(prefix)) prefix = prefix.slice(0, -1);
    }
    // Keys that are named after a counter soon differ in an earlier digit.
    while (others.length > 0 && prefix !== database && /\d/.test(prefix.at(-1)!)) {
      prefix = prefix.slice(0, -1);
    }
    while (!mayLock(this.caller, prefix)) prefix = name.slice(0, prefix.length + 1);
    return this.#add(prefix);
  }

  #add(prefix: RowName): RowName {
    this.#chosen.push(prefix);
    return prefix;
  }
}

/** Whether the caller may take a grant for all keys with the prefix. That needs the right to read all of them. */
export function mayLock(caller: Caller, prefix: RowName): boolean {
  const { from, until } = rangeOf(bytesFromBinary(keyOfName(prefix)));
  return caller.refusalOfAll(from, until) === undefined;
}
