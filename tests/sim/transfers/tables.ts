/** The transfer tables: one for each kind of transfer, fault, and time until the participant returns. */

import type { Blow, Kind } from "./transfer.ts";

export interface Table {
  /** Such as "join-cut-off-300". */
  readonly name: string;
  readonly kind: Kind;
  readonly blow: Blow;
  readonly backAfterMs: number;
}

const KINDS: readonly Kind[] = ["join", "leave", "rebalance"];
const BLOWS: readonly Blow[] = ["killed", "stopped", "cut off"];
/** A participant returns while the others still handle its loss, or long after its session has expired. */
const RETURNS_MS = [300, 6000];

export const TABLES: readonly Table[] = KINDS.flatMap((kind) =>
  BLOWS.flatMap((blow) =>
    RETURNS_MS.map((backAfterMs) => {
      return { name: `${kind} ${blow} ${backAfterMs}`.replaceAll(" ", "-"), kind, blow, backAfterMs };
    })
  )
);
