/** Makes some of the simulated clients' MULTIs long, so that they queue, pause and meet pins under faults. */

import type { Redis } from "../../../core/workload/redis.ts";
import type { SeededRandom } from "../world/random.ts";

/**
 * The reads that are added to a MULTI: how many, and how often each names its key. The first kind uses up a batch's
 * fuel, and becomes long if it meets a pin. The second is long from the start, and takes three slices.
 */
const PADDINGS = [{ commands: 1300, words: 28 }, { commands: 1600, words: 24 }];
/** The commands of the workloads' MULTIs whose first argument is a key. */
const KEY_COMMANDS = /^(MGET|APPEND|SET|DEL)$/;

/** Returns a `send` that pads this share of the MULTIs with reads of their last key, and hides those reads' replies. */
export function withLongMultis(send: Redis["send"], share: number, random: SeededRandom): Redis["send"] {
  let lastKey: string | undefined;
  return (command, ...words) => {
    if (command === "MULTI") lastKey = undefined;
    else if (KEY_COMMANDS.test(command)) lastKey = words[0];
    if (command !== "EXEC" || lastKey === undefined || !random.chance(share)) return send(command, ...words);
    const padding = random.pick(PADDINGS);
    const keys = Array<string>(padding.words).fill(lastKey);
    // A read that is refused fails the EXEC too.
    for (let i = 0; i < padding.commands; i++) send("EXISTS", ...keys).catch(() => {});
    return send("EXEC").then((replies) =>
      Array.isArray(replies) ? replies.slice(0, -padding.commands) : replies
    );
  };
}
