/**
 * Bounds what XREADGROUP and XAUTOCLAIM deliver at once. Their replies and pending entries must fit into one record, and a
 * refusal would stop a consumer with a long backlog for good. So they deliver less than was asked for, as callers expect anyway.
 */

const BYTES_MAX = 2 << 20;
/** For an entry's ID in the reply, and for its two entries in half-full pages of the index. */
const OVERHEAD_BYTES = 300;

/** What one command may still deliver. */
export class Allowance {
  #used = 0;

  constructor(private readonly consumerName: string) {}

  /** Returns whether there is room for an entry with these stored fields. The first one always fits. */
  take(fields = "", moreBytes = 0): boolean {
    const isFirst = this.#used === 0;
    this.#used += fields.length + moreBytes + 2 * this.consumerName.length + OVERHEAD_BYTES;
    return isFirst || this.#used <= BYTES_MAX;
  }
}
