/** Lets servers on the same machine have the CPU before a backup or restore. */

import { constants, setPriority } from "node:os";

/** The start scripts do this too, but a compiled kv has none. */
export function lowerPriority(): void {
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // The process was started with a still lower priority.
  }
}
