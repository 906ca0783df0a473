/** Finds the glob patterns that match a channel, without trying all. */

import { GlobMatch } from "../../keyspace/protocol/glob.ts";

/** The longest literal prefix or suffix of a pattern that is indexed. */
const AFFIX_BYTES_MAX = 128;
/** The fuel of trying a pattern, besides that for its bytes. */
const PATTERN_FUEL = 0.05;
const SPECIAL = /[*?[\]\\]/;

/** Values by a prefix or suffix. A lookup tries each length that is in use. */
class Affixes<V> {
  /** The values, by the length of their affix and then by the affix. No inner map is empty. */
  readonly byLength = new Map<number, Map<string, V>>();

  obtain(affix: string, create: () => V): V {
    const values = this.byLength.get(affix.length) ?? new Map<string, V>();
    const value = values.get(affix) ?? create();
    this.byLength.set(affix.length, values.set(affix, value));
    return value;
  }

  delete(affix: string): void {
    const values = this.byLength.get(affix.length);
    if (values?.delete(affix) && values.size === 0) this.byLength.delete(affix.length);
  }
}

/** A set of patterns, by their literal prefixes, and then suffixes. */
export class PatternIndex {
  readonly #prefixes = new Affixes<Affixes<Set<string>>>();

  set(pattern: string, isMember: boolean): void {
    const literals = pattern.split(SPECIAL);
    const prefix = literals[0]!.slice(0, AFFIX_BYTES_MAX);
    // A class may lack its end, and then takes the rest of the pattern.
    const suffix = pattern.includes("[") ? "" : literals.at(-1)!.slice(-AFFIX_BYTES_MAX);
    const suffixes = this.#prefixes.obtain(prefix, () => new Affixes());
    const patterns = suffixes.obtain(suffix, () => new Set());
    if (isMember) return void patterns.add(pattern);
    patterns.delete(pattern);
    if (patterns.size === 0) suffixes.delete(suffix);
    if (suffixes.byLength.size === 0) this.#prefixes.delete(prefix);
  }

  /** Begins to look for the patterns that match the channel. Returns undefined if none could. */
  search(channel: string): PatternSearch | undefined {
    let candidates: Set<string>[] | undefined;
    for (const [prefixBytes, byPrefix] of this.#prefixes.byLength) {
      for (const [suffixBytes, bySuffix] of byPrefix.get(channel.slice(0, prefixBytes))?.byLength ?? []) {
        const patterns = bySuffix.get(channel.slice(channel.length - suffixBytes));
        if (patterns !== undefined) (candidates ??= []).push(patterns);
      }
    }
    return candidates && new PatternSearch(candidates.values().flatMap((patterns) => patterns), channel);
  }
}

/** Tries patterns against one channel, and can pause. A pattern that is added or removed meanwhile may be tried or not. */
export class PatternSearch {
  /** The patterns that have matched so far. One that was removed and added again may be tried twice. */
  readonly found = new Set<string>();
  /** The patterns that were given up as too costly. */
  skipped: string[] | undefined = undefined;
  isDone = false;
  /** The fuel that the search has used so far. */
  fuel = 0;
  #match: GlobMatch | undefined;
  /** The fuel that `#match` has used so far. */
  #matchFuel = 0;

  constructor(private readonly candidates: Iterator<string, undefined>, private readonly channel: string) {}

  /**
   * Goes on until all are tried, or about `fuelMax` is used. Returns the fuel that it has used.
   *
   * @param patternFuelMax a pattern that is undecided after this much fuel is skipped
   */
  advance(fuelMax: number, patternFuelMax = Infinity): number {
    let fuel = 0;
    while (fuel < fuelMax) {
      const match = this.#match ?? this.#nextMatch();
      this.isDone = match === undefined;
      if (match === undefined) break;
      const used = PATTERN_FUEL + match.advance(Math.min(fuelMax - fuel, patternFuelMax));
      fuel += used;
      this.#matchFuel = used + (match === this.#match ? this.#matchFuel : 0);
      if (match.result) this.found.add(match.pattern);
      const isSkipped = match.result === undefined && this.#matchFuel >= patternFuelMax;
      if (isSkipped) (this.skipped ??= []).push(match.pattern);
      this.#match = match.result === undefined && !isSkipped ? match : undefined;
    }
    this.fuel += fuel;
    return fuel;
  }

  #nextMatch(): GlobMatch | undefined {
    const { value } = this.candidates.next();
    return value === undefined ? undefined : new GlobMatch(value, this.channel);
  }
}
