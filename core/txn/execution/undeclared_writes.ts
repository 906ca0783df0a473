/** Keeps the scripts of closed connections from overwriting newer data in keys that they do not declare. */

import { TextSet } from "../../platform/text_map.ts";
import type { Claim } from "../access.ts";
import type { Batch, RunnableUnit } from "../batch.ts";

export const OVERTAKEN =
  "the client has closed, and the script writes a key that it does not declare, and that may be newer; nothing was done";

/** Judges the units of one run. A placeholder pins only declared keys, so the others are checked when they are written. */
export class UndeclaredWrites {
  /** The keys that the admitted units have written. */
  readonly #written = new TextSet();

  constructor(private readonly batch: Pick<Batch, "placeholderOf">) {}

  /** Whether a unit that has made these claims may take effect. If not, its connection loses its place. */
  admits(unit: RunnableUnit, claims: readonly Claim[]): boolean {
    const writes = claims.filter(({ writes }) => writes);
    const placeholder = this.batch.placeholderOf?.(unit.connection);
    if (unit.isLeftBehind || (placeholder !== undefined && unit.hasScript?.())) {
      const declared = new TextSet();
      for (const key of unit.keys) declared.add(key);
      const isSafe = (claim: Claim) =>
        declared.has(claim.rowName) ||
        placeholder?.extendTo(claim.rowName, claim.slot, this.#written.has(claim.rowName));
      if (!writes.every(isSafe)) {
        placeholder?.end("lost");
        return false;
      }
    }
    for (const { rowName } of writes) this.#written.add(rowName);
    return true;
  }
}
