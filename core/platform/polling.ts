/** Lets a busy connection give way to the other sockets. Long work uses `Clock.inSlice` instead. */

import type { Clock } from "./ports.ts";

/** The shortest timer that lets the event loop poll. */
export const POLL_MS = 1;

/**
 * Calls `fire` when the event loop has polled its sockets, which takes a millisecond or two. `afterTurn` alone does not
 * ensure that: while further turns are due at once, Deno polls only in every 61st.
 */
export function afterPolling(clock: Pick<Clock, "afterTurn" | "after">, fire: () => void): void {
  // A timer that is set now would be due before the loop has polled.
  clock.afterTurn(() => clock.after(POLL_MS, fire));
}
