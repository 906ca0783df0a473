/** Prints a result that may be too long to wait for. */

import type { Io } from "./io.ts";
import { systemClock } from "../../core/platform/system.ts";

const STEP_LENGTH = 16_384;

/** Prints a long text. In the shell it pauses now and then, so that Ctrl-C gets through. */
export async function printInSteps(io: Io, text: string): Promise<void> {
  if (io.signal === undefined) return io.out(text);
  for (let from = 0; from < text.length;) {
    const until = text.indexOf("\n", from + STEP_LENGTH) + 1 || text.length;
    io.signal.throwIfAborted();
    io.out(text.slice(from, until));
    from = until;
    await systemClock.sleep(0);
  }
}
