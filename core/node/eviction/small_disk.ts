/** Tells the operator of a disk that cannot hold `maxmemory`. A Redis cache needs no disk, so its volume is often small. */

import { size } from "../../platform/quantities.ts";
import { Trouble } from "../../platform/troubles.ts";
import type { Ring } from "../../ring/ring.ts";
import type { Engine } from "../../storage/engine.ts";

/** The disk's capacity wavers. So the trouble ends only with this much to spare, and its figure is renewed in steps. */
const SPARE_SHARE = 0.05;
const RENEWAL_SHARE = 0.25;

/** Compares what a node's disk holds with the node's part of `maxmemory`. */
export class SmallDisk {
  readonly #trouble: Trouble;
  /** The capacity that the trouble names. It is defined while the trouble lasts. */
  #reportedBytes: number | undefined;

  constructor(private readonly engine: Pick<Engine, "diskBudget" | "options">) {
    this.#trouble = new Trouble(engine.options, "small-disk");
  }

  /**
   * Compares the disk's last measurement with the limit.
   *
   * @param mayEvict whether the policy evicts keys
   */
  check(ring: Ring, maxmemoryBytes: number, mayEvict: boolean): void {
    const { diskBudget: { liveBytesMax }, options: { directory } } = this.engine;
    const neededBytes = maxmemoryBytes *
      Math.min(1, ring.copies / (ring.nodes.length + ring.standbys.length));
    const reportedBytes = this.#reportedBytes;
    if (liveBytesMax >= (1 + SPARE_SHARE) * neededBytes) {
      this.#trouble.resolve();
      this.#reportedBytes = undefined;
    }
    if (liveBytesMax >= neededBytes) return;
    if (
      reportedBytes !== undefined && Math.abs(liveBytesMax - reportedBytes) <= RENEWAL_SHARE * reportedBytes
    ) return;
    this.#reportedBytes = liveBytesMax;
    const effect = mayEvict && liveBytesMax > 0 ? "keys are evicted" : "writes may be refused";
    this.#trouble.report(`${directory} holds about ${size(liveBytesMax)} of data, beyond which ${effect}`);
  }

  /** Withdraws the trouble, because the limit has changed. */
  reset(): void {
    this.#trouble.clear();
    this.#reportedBytes = undefined;
  }
}
