/** What remains to be deleted when a collection with pages is deleted, replaced or expires. */

import type { Row } from "./rows.ts";

/** A row of the space `Garbage`, for the slot of the collection's key. */
export interface Garbage {
  readonly name: string;
  readonly value: Uint8Array;
}

/** The garbage row for all pages of a key's row; undefined if it has none. Strings have none, and commands make only strings. */
export function garbageOf(_row: Row): Garbage | undefined {
  return undefined;
}
