/** Runs an application on several stores. They start on the same dump, and take turns with the same operations. */

import { SeededRandom } from "../../sim/world/random.ts";
import { cpuMsWhenIdle } from "../idle.ts";
import { cpuUs } from "../meter/libc.ts";
import { StandaloneServer, type Store } from "../sweep/standalone_server.ts";
import { encode, type Encoded, Pipeline } from "../sweep/pipeline.ts";
import type { Application, Call, Task, Timeout } from "./application.ts";

/** What one task costs a store. */
export interface Cost {
  /** The CPU time of an operation in the first round after a start, and in the last rounds. */
  readonly coldMs: number;
  readonly warmMs: number | undefined;
  /**
   * The longest wait for the replies to a pipeline, in any round. It counts as at most the server's CPU time meanwhile,
   * so that other work on the machine does not lengthen it.
   */
  readonly waitMs: number;
}

export interface Result {
  readonly title: string;
  readonly timeout?: Timeout | undefined;
  /** In the order of the stores. */
  readonly costs: readonly Cost[];
}

interface Round {
  readonly cpuMs: number;
  readonly waitMs: number;
}

/** kv's own timeout, which must not end a run on a busy machine. */
const KV_FLAGS = ["--timeout-ms", "1m"];
const CALLS_OF_PIPELINE = 500;

function encoded(calls: readonly Call[]): Encoded {
  return encode(calls.map((call) => call.map(String)));
}

/** Has a Redis run the commands, and returns its dump. */
async function dumpOf(redis: Store, calls: Iterable<Call>): Promise<Uint8Array> {
  await using server = new StandaloneServer(redis, ["--appendonly", "no"]);
  await server.start();
  using client = new Pipeline(server.port);
  const held: Call[] = [];
  for (const call of calls) {
    if (held.push(call) === CALLS_OF_PIPELINE) await client.send(encoded(held.splice(0)));
  }
  await client.send(encoded([...held, ["SAVE"]]));
  return Deno.readFileSync(`${server.directory}/dump.rdb`);
}

/** Returns a server whose first start loads the dump. Redis takes it as the base of its log. */
function serverOn(store: Store, dump: Uint8Array): StandaloneServer {
  const server = new StandaloneServer(store, store.isKv ? KV_FLAGS : []);
  Deno.writeFileSync(`${server.directory}/${store.isKv ? "dump.rdb" : "appendonly.aof"}`, dump);
  return server;
}

/** Starts a kv once, so that no measured start has to unpack it or to translate its source. */
export async function prime(kv: Store, redis: Store): Promise<void> {
  await using server = serverOn(kv, await dumpOf(redis, [["SET", "a", 1]]));
  await server.start();
  using client = new Pipeline(server.port);
  // This is a large command, which loads the modules of a worker.
  await client.call(["EVAL", "for n = 1, 17000 do redis.call('SET', 'a' .. n, n) end", "0"]);
}

function cpuMsOf({ pid }: StandaloneServer): number {
  return cpuUs(pid) / 1000;
}

async function runRound(
  server: StandaloneServer,
  operations: readonly Encoded[][],
  clients: number,
): Promise<Round> {
  const beforeMs = cpuMsOf(server);
  const waiting = operations.values();
  let waitMs = 0;
  await Promise.all(Array.from({ length: clients }, async () => {
    using client = new Pipeline(server.port);
    for (const pipelines of waiting) {
      for (const pipeline of pipelines) {
        const sentMs = performance.now();
        const sentCpuMs = cpuMsOf(server);
        await client.send(pipeline);
        waitMs = Math.max(waitMs, Math.min(performance.now() - sentMs, cpuMsOf(server) - sentCpuMs));
      }
    }
  }));
  return { cpuMs: (await cpuMsWhenIdle([server]) - beforeMs) / operations.length, waitMs };
}

function costOf(rounds: readonly Round[]): Cost {
  const warm = rounds.slice(-Math.ceil(rounds.length / 3));
  return {
    coldMs: rounds[0]!.cpuMs,
    warmMs: warm.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / warm.length,
    waitMs: Math.max(...rounds.map(({ waitMs }) => waitMs)),
  };
}

async function runTask(servers: readonly StandaloneServer[], task: Task, rounds: number): Promise<Result> {
  const { title, operations, clients = 1, timeout } = task;
  // Only kv compiles while it runs, so only kv can be cold.
  for (const server of servers.filter(({ store }) => store.isKv)) {
    await server.start();
    await cpuMsWhenIdle([server]);
  }
  const random = new SeededRandom(title);
  const measured = servers.map((): Round[] => []);
  for (let round = 0; round < rounds; round++) {
    const sent = Array.from(
      { length: operations },
      (_, n) => task.operation(random, round * operations + n).map(encoded),
    );
    for (const [i, server] of servers.entries()) measured[i]!.push(await runRound(server, sent, clients));
  }
  return { title, timeout, costs: measured.map(costOf) };
}

/**
 * Yields the results of the application's tasks whose titles match. Rejects at an error reply.
 *
 * @param redis the store that makes the dump
 * @param running gets the servers too, so that an interruption can stop them
 */
export async function* measure(
  application: Application,
  stores: readonly Store[],
  redis: Store,
  only: RegExp,
  running: AsyncDisposableStack,
): AsyncGenerator<Result> {
  const { dump: startTitle, rounds } = application;
  const tasks = application.tasks.filter(({ title }) => only.test(title));
  const showsStart = startTitle !== undefined && only.test(startTitle);
  if (tasks.length === 0 && !showsStart) return;
  const dump = await dumpOf(redis, application.data(new SeededRandom("data")));
  await using stack = running.use(new AsyncDisposableStack());
  const servers = stores.map((store) => stack.use(serverOn(store, dump)));
  const costs: Cost[] = [];
  for (const server of servers) {
    const waitMs = 1000 * await server.start();
    costs.push({ coldMs: await cpuMsWhenIdle([server]), warmMs: undefined, waitMs });
  }
  if (showsStart) yield { title: startTitle, costs };
  for (const task of tasks) yield await runTask(servers, task, task.rounds ?? rounds);
}
