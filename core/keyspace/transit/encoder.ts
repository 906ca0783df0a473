/** What every type's encoder for RDB files offers. */

import type { Item } from "./parts.ts";

/** Encodes one collection for an RDB file. It takes the collection's items in order. */
export interface Encoder {
  /** The `ValueType` code of the encoded value. */
  readonly code: number;
  /**
   * The start of the RDB value, which must be written before all that `encode` has returned. It includes the count of
   * elements, so read it last.
   */
  readonly head: string;
  encode(items: readonly Item[]): string;
  /** Yields the end of the RDB value, which follows all that `encode` has returned. */
  tail?(): Iterable<string>;
}
