/**
 * Bounds what XREADGROUP and XAUTOCLAIM deliver at once. A refusal for size
 * would stop a consumer with a long backlog for good. So they deliver less than was asked for, as callers expect anyway.
 */

import type { Context } from "../../context.ts";

/** While the cluster has nodes without large units, all must fit into one record. */
const BYTES_MAX = { large: 64 << 20, record: 2 << 20 };
/** For an entry's ID in the reply, and for its two entries in half-full pages of the index. */
const OVERHEAD_BYTES = 300;

/** What one command may still deliver. */
export class Allowance {
  #used = 0;
  readonly #bytesMax: number;

  constructor({ limits }: Context, private readonly consumerName: string) {
    this.#bytesMax = limits.pieceBytes === undefined ? BYTES_MAX.record : BYTES_MAX.large;
  }

  /** Returns whether there is room for an entry with these stored fields. The first one always fits. */
  take(fields = "", moreBytes = 0): boolean {
    const isFirst = this.#used === 0;
    this.#used += fields.length + moreBytes + 2 * this.consumerName.length + OVERHEAD_BYTES;
    return isFirst || this.#used <= this.#bytesMax;
  }
}
