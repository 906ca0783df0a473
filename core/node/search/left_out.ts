/** Tells operators of the documents that indexes leave out because they have failed. */

import type { LeftOut } from "../../keyspace/search/engine.ts";
import type { Cancel, World } from "../../platform/ports.ts";
import { excerpt } from "../../platform/text.ts";
import type { SlotIndex } from "./slot_index.ts";

/** An index gets at most one warning in this time. */
export const WARNING_GAP_MS = 60_000;

/** Sums up what some slots of one index leave out. Returns undefined if that is nothing. */
export function leftOutOf(slots: readonly SlotIndex[]): LeftOut | undefined {
  const parts = slots.flatMap(({ leftOut }) => leftOut ?? []);
  const documents = parts.reduce((sum, part) => sum + part.documents, 0);
  return parts[0] && { documents, cause: parts[0].cause };
}

/** Logs a warning when an index leaves out further documents. Those that follow soon share one later warning. */
export class LeftOutLog {
  /** The indexes that have had a warning within `WARNING_GAP_MS`, by name. */
  readonly #recent = new Map<string, { hasMore: boolean; readonly cancel: Cancel }>();

  /** @param slotsOf gives all slots of the index with a name, or none if it has been dropped */
  constructor(
    private readonly ports: Pick<World, "clock" | "log">,
    private readonly slotsOf: (name: string) => readonly SlotIndex[],
  ) {}

  /** Notes that the index with this name leaves out more documents than before. */
  grown(name: string): void {
    const recent = this.#recent.get(name);
    if (recent === undefined) this.#warn(name);
    else recent.hasMore = true;
  }

  #warn(name: string): void {
    const { clock, log } = this.ports;
    const leftOut = leftOutOf(this.slotsOf(name));
    if (leftOut === undefined) return;
    log("warn", "a search index leaves out documents, so no search finds them; FT.INFO names the last one", {
      name: excerpt(name),
      ...leftOut,
    });
    const cancel = clock.after(WARNING_GAP_MS, () => {
      const { hasMore } = this.#recent.get(name)!;
      this.#recent.delete(name);
      if (hasMore) this.#warn(name);
    });
    this.#recent.set(name, { hasMore: false, cancel });
  }

  stop(): void {
    for (const { cancel } of this.#recent.values()) cancel();
  }
}
