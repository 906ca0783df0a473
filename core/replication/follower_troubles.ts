/** Tells the operator why a follower does not catch up. */

import { type Progress, STUCK_REFUSALS } from "./progress.ts";
import type { Address, World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";

/** A trouble that lasts for as long as any slot has it. */
class SlotsTrouble {
  readonly #slots = new Set<Progress>();

  constructor(private readonly trouble: Trouble, private readonly isOver: (progress: Progress) => boolean) {}

  report(progress: Progress, cause: string): void {
    this.#slots.add(progress);
    this.trouble.report(cause);
  }

  review(): void {
    for (const progress of this.#slots) {
      if (!this.isOver(progress)) continue;
      this.#slots.delete(progress);
      if (this.#slots.size === 0) this.trouble.resolve();
    }
  }

  forget(progress: Progress): void {
    if (this.#slots.delete(progress) && this.#slots.size === 0) this.trouble.clear();
  }
}

/** The troubles of one link. A cause names the follower and no slot, since it usually affects many. */
export class FollowerTroubles {
  readonly #refusals: SlotsTrouble;
  readonly #overruns: SlotsTrouble;

  /** @param isAside whether the follower has stepped aside, so that the verdict names the cause of its refusals already */
  constructor(
    world: Pick<World, "clock" | "log">,
    private readonly address: Address,
    private readonly isAside: () => boolean,
  ) {
    this.#refusals = new SlotsTrouble(
      new Trouble(world, "refused-slot"),
      (progress) => acceptsAgain(progress) || isAside(),
    );
    this.#overruns = new SlotsTrouble(new Trouble(world, "spool-overrun"), needsNoSnapshot);
  }

  /** Notes a refusal that `progress` has counted already. */
  refused(progress: Progress, reason: string): void {
    if (progress.refusals >= STUCK_REFUSALS && !this.isAside()) {
      this.#refusals.report(progress, `${this.address} says: ${reason}`);
    }
  }

  /** Notes that a snapshot was installed, and that the records behind it are gone. */
  overrun(progress: Progress): void {
    this.#overruns.report(progress, `${this.address} has not caught up`);
  }

  /** Ends the troubles whose slots have recovered. */
  review(): void {
    this.#refusals.review();
    this.#overruns.review();
  }

  /** Notes that the link no longer replicates the slot. */
  forget(progress: Progress): void {
    this.#refusals.forget(progress);
    this.#overruns.forget(progress);
  }
}

/** Whether the follower has acknowledged records since its refusals, or has none to acknowledge. */
function acceptsAgain({ refusals, phase, ackedLsn, owner }: Progress): boolean {
  return refusals === 0 || (phase === "streaming" && ackedLsn >= owner.writtenLsn);
}

function needsNoSnapshot({ phase, isSnapshotting }: Progress): boolean {
  return phase === "streaming" && !isSnapshotting;
}
