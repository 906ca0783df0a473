/** A real Redis and a kv that follows it, and seeded commands for the first. */

import { assertEquals, assertMatch } from "@std/assert";
import { redisReplies } from "./inline.ts";
import { freePort } from "../harness/ports.ts";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ServerMachine } from "../harness/servers.ts";
import { Dice, type Words } from "../../differential/dice.ts";
import { Connection } from "../../differential/resp.ts";
import { caseOf, loadFamilies } from "../../differential/run.ts";
import { commandNamed } from "../../../core/keyspace/redis/table.ts";

const ROUND_COMMANDS = 400;

export async function startSource(
  stack: AsyncDisposableStack,
  program: string,
  flags = "",
  port = freePort(),
) {
  const { path } = stack.use(await TempDirectory.make());
  const words =
    `--bind 127.0.0.1 --port ${port} --repl-diskless-sync-delay 0 --repl-backlog-size 64mb ${flags}`;
  const via = ["sh", "-c", 'ulimit -d 6000000; LC_ALL=C exec "$0" "$@"'];
  const process = stack.use(
    new KvProcess([...words.trim().split(" "), "--save", ""], { program, cwd: path, via }),
  );
  const connection = stack.use(await eventually("Redis listens", () => Connection.open(port), 10));
  const send = (commands: readonly Words[]) => connection.send(commands.map((words) => words.map(String)));
  // Before its first replica, Redis counts no offsets. Then any replica satisfies a WAIT, and only the next one tells.
  const wait = async (ms: number, replicas = 1) => {
    const commands = [["PUBLISH", "switch", ""], ["WAIT", replicas, ms]];
    return (await send(commands))[1]!.text === `${replicas}` &&
      (await send(commands))[1]!.text === `${replicas}`;
  };
  return {
    ...{ path, port, process, send, wait },
    url: `redis://127.0.0.1:${port}`,
    ask: (...commands: string[]) => redisReplies(`127.0.0.1:${port}`, ...commands),
    /** Until so many replicas have all writes. Fails if the process that follows has ended. */
    async caughtUp(follower: KvProcess, replicas = 1) {
      await eventually(
        "WAIT counts kv",
        async () => follower.hasEnded || await wait(1000, replicas) || undefined,
        1,
      );
      assertEquals(follower.hasEnded, false, follower.err);
    },
  };
}

export async function startTarget(stack: AsyncDisposableStack, ...flags: string[]) {
  const { path } = stack.use(await TempDirectory.make());
  const addr = ["--addr", `127.0.0.1:${freePort()}`];
  const server = stack.use(
    new ServerMachine(["--dir", path, "--bind", "127.0.0.1", "--port", `${freePort()}`, ...addr, ...flags]),
  );
  await server.process.ready("redis");
  const kv = (...words: string[]) => runKv([...words, ...addr]);
  return {
    server,
    kv,
    follow: (url: string, ...more: string[]) =>
      stack.use(new KvProcess(["import", url, "--follow", "--timeout-ms", "60000", ...more, ...addr])),
    async assertEqualTo(url: string, what = "") {
      const { code, out, err } = await kv("compare", url);
      assertEquals([code, err.includes("entries-read")], [0, false], `${what}\n${out}${err}`);
    },
  };
}

export type Source = Awaited<ReturnType<typeof startSource>>;

/** Those whose effects are random or depend on the time, which the differential test cannot use. */
function unrepeatable(dice: Dice): Words[] {
  const n = dice.int(1, 50);
  return dice.pick<Words[]>([
    [["SADD", "drawn", n, n + 1, n + 2], ["SPOP", "drawn", 2]],
    [["XADD", "capped", "MAXLEN", "~", 3, "LIMIT", 200, "*", "n", n]],
    [["SET", `renewed${n}`, n, "PX", 2], ["INCR", `renewed${n}`], ["PERSIST", `renewed${n}`]],
    [["EVAL", "redis.call('RPUSH', 'times', redis.call('TIME')[2]) redis.call('INCR', 'count')", 0]],
    [["PEXPIRE", dice.anyKey(), 1]],
    n < 4 ? [["SWAPDB", 0, 1], ["SELECT", 1], ["FLUSHDB"], ["SELECT", 0]] : [["INCR", "count"]],
  ]);
}

/** Sends commands of all families, some in transactions. */
export async function sendRandomCommands({ send }: Source, seed: number): Promise<void> {
  const families = await loadFamilies();
  const dice = new Dice(seed);
  const draw = (): Words[] => {
    if (dice.chance(0.1)) return unrepeatable(dice);
    const family = dice.chance(0.4) ? families[seed % families.length]! : dice.pick(families);
    const made = dice.pick(family.generators)(dice);
    return ("steps" in made ? made.steps : [made]).map((each) => caseOf(each).words);
  };
  for (let sent = 0; sent < ROUND_COMMANDS;) {
    const commands = Array.from({ length: dice.int(1, 8) }, draw).flat();
    sent += commands.length;
    if (dice.chance(0.2)) await send([["MULTI"], ...commands, ["EXEC"]]);
    else if (!commands.some(([name]) => commandNamed(`${name}`)?.blocking)) await send(commands);
    // Valkey 9.1 can leave the rest of a pipeline unanswered behind a command that has blocked.
    else for (const command of commands) await send([command]);
  }
}

/** The import is killed, the link cut and the server killed, in turns. None of that may take another snapshot. */
export async function followRandomCommands(program: string, msn: number, rounds: number): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const source = await startSource(stack, program);
  const target = await startTarget(stack, "--msn", `${msn}`);
  const first = Number(Deno.env.get("KV_DIFF_SEED") ?? 0);
  await sendRandomCommands(source, first);
  // Redis does not replicate all: not a group's count of read entries, nor each idle consumer.
  const reference = await startSource(stack, program, `--replicaof 127.0.0.1 ${source.port}`);
  await source.caughtUp(reference.process);
  let follower = target.follow(source.url);
  await follower.errorLine(/^waiting for a snapshot/);
  const faults = [
    async () => {
      await follower.kill();
      follower = target.follow(source.url);
    },
    () => source.ask("CLIENT KILL TYPE replica"),
    async () => {
      await target.server.process.kill();
      target.server.start();
    },
  ];
  for (let round = 1; round <= rounds; round++) {
    await sendRandomCommands(source, first + round);
    if (round % 4 === 2) await faults[(round >> 2) % faults.length]!();
    await source.caughtUp(follower, 2);
    if (round % 4 === 0) await target.assertEqualTo(reference.url, `round ${round} of KV_DIFF_SEED=${first}`);
  }
  assertMatch(await source.ask("INFO stats"), /sync_full:2\b/);
  assertEquals(await target.server.ask("REPLICAOF NO ONE", "SET ours 1"), "+OK +OK");
  assertEquals(await follower.ended(), 0, follower.err);
  await settles(
    "the link is closed",
    async () => assertMatch(await source.ask("INFO"), /connected_slaves:1/),
  );
}
