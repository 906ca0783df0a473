/**
 * The deadlines of write batches, by the clock of the node that gets them. A batch can be held up on its way: the router
 * may hang just before it sends, the network may be down, or the node may hang. Its clients may have given up meanwhile.
 * So the node refuses a batch that comes late, and the router sends again what is still wanted.
 */

/** The least time that a write batch gets to reach its node. A node that replies slowly gets more. */
const ALLOWED_MS_MIN = 1000;

/** Estimates one node's clock, to give write batches a deadline by that clock. */
export class Deadlines {
  /** The node's clock minus the router's. The reading took time to come, so it is too low, and deadlines err early. */
  #offsetMs: number | undefined = undefined;
  #allowedMs = ALLOWED_MS_MIN;

  /** Takes the clock reading from a message of the node. A node of this process sends none. */
  heard(nodeMs: number | undefined, nowMs: number): void {
    this.#offsetMs = nodeMs === undefined ? undefined : nodeMs - nowMs;
  }

  /**
   * Returns the time, by the node's clock, after which the node must refuse a write batch as late. `nowMs` is the
   * router's time at which the batch's clients were still waiting. The result is undefined if the node's clock is
   * unknown.
   */
  after(nowMs: number): number | undefined {
    return this.#offsetMs === undefined ? undefined : nowMs + this.#offsetMs + this.#allowedMs;
  }

  /**
   * Adapts the allowed time to a write batch that took `tookMs` to settle. A slow link or a busy node must not make
   * every attempt late.
   */
  settled(tookMs: number): void {
    if (tookMs < ALLOWED_MS_MIN / 2) this.#allowedMs = ALLOWED_MS_MIN;
    else this.#allowedMs = Math.max(ALLOWED_MS_MIN, Math.min(2 * this.#allowedMs, 2 * tookMs));
  }
}
