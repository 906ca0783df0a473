import { assertEquals } from "@std/assert";
import { program } from "../../../commands/program.ts";
import { FakeClient, recordingIo, run } from "./fake.ts";

/** Starts a command that runs until `stop`. `printed` resolves at its first output. */
function start(client: FakeClient, ...words: string[]) {
  const recorded = recordingIo();
  const stopped = Promise.withResolvers<void>();
  const printed = Promise.withResolvers<void>();
  const out = (text: string | Uint8Array) => {
    recorded.out(text);
    printed.resolve();
  };
  const io = { ...recorded, out, interrupted: () => stopped.promise };
  const code = program(words, io, () => Promise.resolve(client));
  return { code, stop: stopped.resolve, printed: printed.promise, stdout: recorded.stdout };
}

Deno.test("elect: a candidate leads until it is stopped, and others see that", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, "elect", "e"), [1, "no leader\n", ""]);
  const follower = start(client, "elect", "e", "--follow");
  await follower.printed;
  const candidate = start(client, "elect", "e", "host a");
  await candidate.printed;
  const line = 'leader 1 "host a"\n';
  assertEquals([candidate.stdout(), await run(client, "elect", "e")], [line, [0, line, ""]]);
  candidate.stop();
  assertEquals([await candidate.code, await run(client, "elect", "e")], [0, [1, "no leader\n", ""]]);
  follower.stop();
  assertEquals([await follower.code, follower.stdout()], [0, `no leader\n${line}no leader\n`]);
});

Deno.test("elect: a lost lead is an error, and so is a flag of the other role", async () => {
  const client = new FakeClient();
  const candidate = start(client, "elect", "e", "a", "--ttl", "60ms");
  await candidate.printed;
  await client.delete("e");
  assertEquals(await candidate.code, 6);
  assertEquals((await run(client, "elect", "e", "a", "--follow"))[0], 2);
  assertEquals((await run(client, "elect", "e", "--ttl", "1s"))[0], 2);
});
