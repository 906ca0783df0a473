/** The invariant of ring levels: 23 in tests/sim/invariants.ts. */

import { LEVEL } from "../../../core/ring/features.ts";
import { membersOf, type Ring } from "../../../core/ring/ring.ts";
import type { LiveNode } from "./owners.ts";
import type { RingTruth } from "./ring.ts";

/** Checks, in a run that begins at a lower level, that the level rises only when all members can follow. */
export class Levels {
  /** The level of the committed ring. */
  #level = 0;
  /** The level that each process of an older release announces. */
  readonly #announced = new WeakMap<LiveNode["node"], number>();

  constructor(
    rings: RingTruth,
    private readonly liveNode: (id: string) => LiveNode["node"] | undefined,
    private readonly violated: (what: string) => void,
  ) {
    rings.onWrite((ring) => this.#checkRing(ring));
  }

  /** Notes the level that a new process announces. */
  started(node: LiveNode["node"], level = LEVEL): void {
    this.#announced.set(node, level);
  }

  #checkRing(ring: Ring): void {
    const { level, version } = ring;
    if (level < this.#level) this.violated(`ring ${version}: the level fell from ${this.#level} to ${level}`);
    for (const { ref } of level > this.#level ? membersOf(ring) : []) {
      const node = this.liveNode(ref.id);
      const announced = (node && this.#announced.get(node)) ?? LEVEL;
      if (announced < level) {
        this.violated(`ring ${version} has level ${level}, but ${ref.id} has ${announced}`);
      }
    }
    this.#level = level;
  }
}
