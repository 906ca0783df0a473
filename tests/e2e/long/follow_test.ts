/** Many random commands go to each kind of source while kv follows; and a replica of three machines fails over. */

import { assertEquals, assertMatch } from "@std/assert";
import { followRandomCommands, startSource } from "../redis/following.ts";
import { TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "../harness/servers.ts";
import { needs, REFERENCE_REDIS, VALKEY } from "../../runner/tools.ts";

const ROUNDS = 48;

for (const msn of [1, 13]) {
  const run = (program: string) => () => followRandomCommands(program, msn, ROUNDS);
  Deno.test(`follow: Redis 7.0, ${msn} slots`, needs("redis-7.0"), run("redis-server"));
  Deno.test(`follow: Redis 8, ${msn} slots`, needs("redis-8"), run(REFERENCE_REDIS));
  Deno.test(`follow: Valkey, ${msn} slots`, needs("valkey"), run(VALKEY));
}

Deno.test("follow: the next owner resumes the stream", needs("redis", "zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const source = await startSource(stack, "redis-server");
  const { path } = stack.use(await TempDirectory.make());
  const hosts = [1, 2, 3].map(ownHost);
  const flags = ["--peers", hosts.join(), "--replicaof", "127.0.0.1", `${source.port}`];
  const machines = hosts.map((host) =>
    stack.use(new ServerMachine(["--dir", `${path}/${host}`, "--bind", host, ...flags]))
  );
  for (const { process } of machines) await process.ready("redis");
  const [owner] = machines.splice(hosts.indexOf(await settledOwner(hosts)), 1);
  const other = machines[0]!;
  await source.caughtUp(other.process);
  await source.ask("CONFIG RESETSTAT");
  for (let round = 0; round < 20; round++) {
    await source.send(Array(1000).fill(["INCR", "count"]));
    if (round === 10) await owner!.process.kill();
  }
  await source.caughtUp(other.process);
  assertMatch(await source.ask("INFO stats"), /sync_full:0/);
  assertEquals(await other.ask("REPLICAOF NO ONE", "INCR count"), "+OK :20001");
});
