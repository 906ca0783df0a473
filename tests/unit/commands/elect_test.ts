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

Deno.test("elect: a candidate leads while its command runs, and a follower sees that", async () => {
  const client = new FakeClient();
  const follower = start(client, "elect", "e", "--follow");
  await follower.printed;
  const command = ["sh", "-c", 'exit "4$KV_LOCK_TOKEN"'];
  assertEquals(await run(client, "elect", "e", "host a", "--", ...command), [41, "", ""]);
  assertEquals(await run(client, "elect", "e"), [1, "no leader\n", ""]);
  follower.stop();
  assertEquals([await follower.code, follower.stdout()], [0, 'no leader\nleader 1 "host a"\nno leader\n']);
});

Deno.test("elect: a candidate without a command leads until it loses the lead", async () => {
  const client = new FakeClient();
  const loss = new AbortController();
  const lock = client.lock.bind(client);
  client.lock = async (name, options) => {
    const held = await lock(name, options);
    const release = () => held.release();
    return { token: held.token, lost: loss.signal, release, [Symbol.asyncDispose]: release };
  };
  const candidate = start(client, "elect", "e", "a");
  await candidate.printed;
  const line = "leader 1 a\n";
  assertEquals([candidate.stdout(), await run(client, "elect", "e")], [line, [0, line, ""]]);
  assertEquals((await run(client, "elect", "e", "b", "--wait", "0s"))[0], 3);
  loss.abort(new Error("the lock is lost"));
  assertEquals(await candidate.code, 4);
});

Deno.test("elect refuses a flag of the other role", async () => {
  assertEquals((await run(new FakeClient(), "elect", "e", "a", "--follow"))[0], 2);
  assertEquals((await run(new FakeClient(), "elect", "e", "--ttl", "1s"))[0], 2);
});
