/**
 * Bounds what XREADGROUP and XAUTOCLAIM deliver at once. A refusal for size
 * would stop a consumer with a long backlog for good. So they deliver less than was asked for, as callers expect anyway.
 */

/** The most bytes of stream entries that one XREADGROUP or XAUTOCLAIM delivers. */
const BYTES_MAX = 64 << 20;
/**
 * The bytes counted for each delivered stream entry besides its fields: its ID in the reply, and the two tree entries
 * that record it as pending, in half-full pages.
 */
const OVERHEAD_BYTES = 300;

/** Tracks how many bytes of stream entries one command may still deliver. */
export class Allowance {
  #used = 0;

  constructor(private readonly consumerName: string) {}

  /** Counts an entry with these stored fields, and returns whether there is room for it. The first one always fits. */
  take(fields = "", moreBytes = 0): boolean {
    const isFirst = this.#used === 0;
    this.#used += fields.length + moreBytes + 2 * this.consumerName.length + OVERHEAD_BYTES;
    return isFirst || this.#used <= BYTES_MAX;
  }
}
