/** Lets servers on the same machine have the CPU before a backup or restore. */

import { constants, getPriority, setPriority } from "node:os";
import { quietly } from "../../core/platform/errors.ts";
import { askShell } from "../../core/platform/shell.ts";

const NICENESS = constants.priority.PRIORITY_BELOW_NORMAL;

/**
 * Lowers the CPU priority of every thread of this process. Later threads inherit it.
 *
 * Linux has a priority for each thread, and V8 has started its threads before kv runs. The start scripts lower the
 * priority before that, but a compiled kv has no start script.
 */
export function lowerPriority(): void {
  // A thread that has not been lowered yet may start another, which the list lacks.
  while (lowerListedThreads());
}

/** Returns whether it has changed a priority. */
function lowerListedThreads(): boolean {
  const threads = askShell("cd /proc/$PPID/task && echo *")?.match(/\d+/g)?.map(Number) ?? [];
  let hasChanged = false;
  for (const thread of [Deno.pid, ...threads]) {
    // The thread may have ended meanwhile.
    quietly(() => {
      if (getPriority(thread) >= NICENESS) return;
      setPriority(thread, NICENESS);
      hasChanged = true;
    });
  }
  return hasChanged;
}
