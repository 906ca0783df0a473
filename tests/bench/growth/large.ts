/** Commands that touch all of many members or keys at once, and what each costs the owner. */

import type { Connection } from "../../differential/resp.ts";
import { usedUs } from "../cpu_time.ts";

const loop = (size: number, call: string) => ["eval", `for i = 1, ${size} do redis.call(${call}) end`, "0"];

/** In this order. Each can be repeated. */
export function largeCommandsAt(size: number): [name: string, command: string[]][] {
  return [
    ["script of ZINCRBYs", loop(size, "'zincrby', 'zset', i, 'member-' .. i")],
    ["ZUNIONSTORE", ["zunionstore", "union", "1", "zset", "weights", "2"]],
    ["COPY", ["copy", "zset", "copy", "replace"]],
    ["script of INCRs", loop(size, "'incr', 'key-' .. i")],
  ];
}

/** The owner's CPU time, until it has delivered the effects: DBSIZE waits for that. */
export async function cpuOfLarge(
  owner: { readonly pid: number },
  connection: Connection,
  command: string[],
): Promise<number> {
  const beforeUs = usedUs([owner])[0]!;
  let [reply] = await connection.send([command]);
  if (reply!.mark === "-") throw new Error(`${command[0]} failed: ${reply!.text}`);
  do [reply] = await connection.send([["dbsize"]]); while (reply!.text!.startsWith("TRYAGAIN"));
  return usedUs([owner])[0]! - beforeUs;
}
