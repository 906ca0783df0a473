/** A front end of a simulated cluster, against the recorded replies of Redis. */

import { assertMatch } from "@std/assert";
import { wire } from "./front_world.ts";
import { cluster } from "../node/cluster.ts";
import { OF_CLUSTER } from "../../differential/dialogues/all.ts";
import { parseResp, show } from "../../differential/resp.ts";
import type { Target } from "../../differential/run.ts";
import { readTranscript, replay } from "../../differential/transcript.ts";
import { SimFrontEnd } from "../../sim/transactions/front_end.ts";
import { SimSockets } from "../../sim/world/sockets.ts";
import { ALL_COMMANDS } from "../../../core/frontend/catalog.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";

async function connect(config = {}): Promise<Target> {
  await resetScripting();
  const { stage, run } = await cluster(config);
  await stage.pass(2000);
  const machine = stage.cluster.clients[0]!;
  const { world, workload } = machine.program!;
  const address = `${machine.name}:6379`;
  await run(new SimFrontEnd(world, address, workload.masters).start());
  let input = "";
  const stream = new SimSockets(world).connect(address, {
    data: (bytes) => void (input += readBinary(bytes)),
    closed() {},
  });
  const ask = async (args: readonly string[]) => {
    stream.write(bytesFromBinary(wire(...args)));
    await stage.until(`${args[0]} has a reply`, () => parseResp(input) !== undefined);
    const [reply, end] = parseResp(input)!;
    input = input.slice(end);
    return reply;
  };
  return { send: (commands) => Array.fromAsync(commands, ask) };
}

for (const dialogue of OF_CLUSTER) {
  Deno.test(`transcript: ${dialogue.name}`, async () => {
    await replay(dialogue, readTranscript(dialogue), await connect());
    await replay(dialogue, readTranscript(dialogue), await connect({ msn: 1 }));
  });
}

Deno.test("the commands that need no transcript are refused with a reason", async () => {
  const kv = await connect();
  for (const [name, { command: { group, arity } }] of ALL_COMMANDS) {
    if (group !== "refused") continue;
    const [reply] = await kv.send([[name, ...Array(Math.abs(arity) - 1).fill("x")]]);
    assertMatch(show(reply!), /^-"ERR (?!unknown command|wrong number|syntax error)/, name);
  }
});
