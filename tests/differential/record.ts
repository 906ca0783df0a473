/** `deno task transcripts [NAME]...`: records these transcripts, or all, from the installed Redis 8.8 and Valkey 9.1. */

import { DIALOGUES } from "./dialogues/all.ts";
import { RECORDED_EVENT_KINDS, startReferenceRedis } from "./redis.ts";
import { record } from "./transcript.ts";
import { isAvailable, lackOf, VALKEY } from "../runner/tools.ts";

function fail(problem: string): never {
  console.error(`transcripts: ${problem}`);
  Deno.exit(2);
}

const names = DIALOGUES.map(({ name }) => name);
const chosen = Deno.args.map((name) =>
  DIALOGUES[names.indexOf(name)] ?? fail(`there is no dialogue "${name}"; choose from ${names.join(", ")}`)
);
for (const dialogue of chosen.length > 0 ? chosen : DIALOGUES) {
  const tool = dialogue.isOfValkey ? "valkey" : "redis-8";
  if (!isAvailable(tool)) fail(lackOf(tool));
  await using stack = new AsyncDisposableStack();
  await record(
    dialogue,
    await startReferenceRedis(stack, dialogue.isOfValkey && VALKEY, RECORDED_EVENT_KINDS),
  );
  console.log(`recorded ${dialogue.name}`);
}
