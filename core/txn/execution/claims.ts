/** The keys that the running unit has touched. */

import type { ClockReading } from "../../keyspace/context.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import type { Claim } from "../access.ts";
import type { ForeignRows, HeldRow, Need } from "../delegation/foreign_rows.ts";

/** Up to so many claims are searched one by one, which is faster than building a Map. */
const UNINDEXED_MAX = 32;

/** A claim of the running unit. */
export interface KeyClaim extends Claim {
  readonly space: number;
  /** The key without its space, and its hash. */
  readonly bareKey: string;
  readonly hash: number;
  writes: boolean;
  holds: boolean;
  readonly peek: Peek | undefined;
}

/** A read of a key's committed state, without a grant. See core/txn/peeks/README.md. */
export interface Peek {
  /** The position in the log of the key's slot that its rows are of. */
  readonly epoch: number;
  readonly lsn: number;
  /** It is known to hold in the turn of its run. */
  readonly isCurrent: boolean;
  /** The rows of its position can no longer be read. */
  readonly isLost: boolean;
  /** Defined if its rows come from another node. */
  readonly fetched: ForeignRows | undefined;
  /** Some of those take a fetch of their own. */
  readonly isFetching: boolean;
  /** The slot's clock less Unix time. */
  readonly offsetMs: number;
  /** The key's owner is yet to count it, for eviction. */
  isUse: boolean;
  /** The key's row, or one of its pages. Undefined, here and for the clock: it is a miss. */
  read(claim: KeyClaim, space: number, key: string, need: Need): HeldRow | undefined;
  clock(): ClockReading | undefined;
}

/** Claims are found by the bare key, so that an access builds and hashes no name. */
export class Claims {
  /** In the order of their first accesses. */
  all: KeyClaim[] = [];
  /** By space and bare key: the place in `all`. Undefined while there are few. */
  #places: Map<string, number>[] | undefined;

  clear(): void {
    if (this.all.length > 0) this.all = [];
    this.#places = undefined;
  }

  find(space: number, key: string, hash: number = fnv1a32Binary(key)): KeyClaim | undefined {
    const place = this.#placeOf(space, key, hash);
    return place < 0 ? undefined : this.all[place];
  }

  /** Adds the first claim on its key. */
  add(claim: KeyClaim): void {
    if (this.all.length === 0) this.all = [claim];
    else this.all.push(claim);
    if (this.all.length <= UNINDEXED_MAX) return;
    const from = this.#places === undefined ? 0 : this.all.length - 1;
    const places = this.#places ??= [];
    for (let place = from; place < this.all.length; place++) {
      const { space, bareKey } = this.all[place]!;
      (places[space] ??= new Map()).set(bareKey, place);
    }
  }

  /** Replaces the claim on its key. */
  replace(claim: KeyClaim): void {
    this.all[this.#placeOf(claim.space, claim.bareKey, claim.hash)] = claim;
  }

  /** -1: there is none. */
  #placeOf(space: number, key: string, hash: number): number {
    if (this.#places !== undefined) return this.#places[space]?.get(key) ?? -1;
    return this.all.findIndex((claim) =>
      claim.hash === hash && claim.bareKey === key && claim.space === space
    );
  }
}
