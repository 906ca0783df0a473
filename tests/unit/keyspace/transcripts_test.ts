/** The commands, on a keyspace in memory, against the recorded replies of Redis. */

import { assertEquals, assertRejects } from "@std/assert";
import { MemoryTarget } from "./memory_target.ts";
import { DIALOGUES, OF_KEYSPACE } from "../../differential/dialogues/all.ts";
import { formatExchange, parseExchange } from "../../differential/notation.ts";
import { type Dialogue, readTranscript, replay, say } from "../../differential/transcript.ts";
import { ALL_COMMANDS } from "../../../core/frontend/catalog.ts";

for (const dialogue of OF_KEYSPACE) {
  Deno.test(`transcript: ${dialogue.name}`, async () => {
    const transcript = readTranscript(dialogue);
    await replay(dialogue, transcript, MemoryTarget.replaying(transcript.recordedMs));
  });
}

Deno.test("every command that kv runs succeeds in a transcript", () => {
  const covered = new Set(
    DIALOGUES.flatMap((dialogue) => readTranscript(dialogue).exchanges)
      // For a command that Redis 7.0 lacks, the rule of its `Case` says what kv must reply.
      .filter(({ reply: { mark, text } }) => mark !== "-" || text!.startsWith("ERR unknown command"))
      .map(({ args }) => args[0]!.toLowerCase()),
  );
  const missing = [...ALL_COMMANDS].flatMap(([name, { command }]) =>
    // A standalone Redis has no SENTINEL or CLUSTER, and gives no reply to SHUTDOWN, and many to MONITOR. RDB files need a real process.
    // FAILOVER succeeds only with replicas. The modules' commands have recorded replies of their own. Only kv has GETSLICE.
    covered.has(name) || /^(shutdown|monitor|save|bgsave|sync|replconf|failover|getslice)$/.test(name) ||
      ["refused", "sentinel", "cluster", "json", "bloom", "search"].includes(command.group)
      ? []
      : [name]
  );
  const advice = "add them in tests/differential, and run scripts/deno task transcripts";
  assertEquals(missing, [], `these commands have no transcript: ${advice}`);
});

Deno.test("a replay fails for another reply, notification or dialogue", async () => {
  const dialogue: Dialogue = { name: "example", play: (ask) => say(ask, "incr a") };
  const against = (...lines: string[]) =>
    replay(
      dialogue,
      { recordedMs: 0, exchanges: lines.map(parseExchange) },
      MemoryTarget.replaying(Date.now()),
    );
  const right = 'incr a => :1 # "incrby 0 a"';
  await against(right);
  for (const line of [right.replace(":1", "$1"), "incr a => :1"]) {
    await assertRejects(() => against(line), Error, "example.txt:2: kv differs");
  }
  for (const lines of [[], [right, right], ["incr b => :1"]]) {
    await assertRejects(() => against(...lines), Error, "the dialogue has changed");
  }
});

Deno.test("the notation of transcripts keeps every text", () => {
  const args = ["", "=>", "#", "(nil)", "[", "]", '" "', "a\\{3}", "\\x41", "\r\n\xff", "\0".repeat(99)];
  const items = [...args, null].map((text) => ({ mark: "$", text }));
  const exchange = { args, reply: { mark: "*", items: [{ mark: "%", items: [] }, ...items] }, events: args };
  assertEquals(parseExchange(formatExchange(exchange)), exchange);
});
