/** Loads that speak Redis: by redis-benchmark, by resp.go, by BullMQ and by Sidekiq. */

import { Connection } from "../../differential/resp.ts";
import { childrenCpuUs } from "../meter/libc.ts";
import { Program } from "../program.ts";
import { denoArgsOf } from "../queues/programs.ts";
import { KEYS, type Load, loadBy, type Run, type RunningStore, VALUE } from "./store.ts";

export const CONNECTIONS = 50;
/** Both clients replace it with a random number of 12 digits. */
export const RANDOM = "__rand_int__";
/** One of KEYS, if the numbers are below their count. */
export const RANDOM_KEY = `key-${RANDOM}`;

const SENT_AT_ONCE = 100;
/** The operations of the first run of a load that must know their number beforehand. */
const FIRST_COUNT = 10_000;

/** As `settings` in resp.go. */
export interface Commands {
  readonly command: readonly string[];
  readonly reply: string;
  readonly range?: number;
  readonly pipeline?: number;
  readonly connections?: number;
}

export type Server = Pick<RunningStore, "redisHost" | "redisPort" | "password" | "waits" | "masters">;

export async function openConnection({ redisHost, redisPort, password }: Server): Promise<Connection> {
  const connection = await Connection.open(redisPort!, redisHost);
  if (password !== undefined) await connection.send([["AUTH", password]]);
  return connection;
}

/** Sends commands that prepare a load, and returns the text of each reply. Rejects at an error. */
export async function prepareWith(server: Server, commands: readonly string[][]): Promise<string[]> {
  using connection = await openConnection(server);
  const texts: string[] = [];
  for (let at = 0; at < commands.length; at += SENT_AT_ONCE) {
    for (const { mark, text } of await connection.send(commands.slice(at, at + SENT_AT_ONCE))) {
      if (mark === "-") throw new Error(`${commands[0]![0]} failed: ${text}`);
      texts.push(text ?? "");
    }
  }
  return texts;
}

/** Writes the keys and reads them back. It uses many connections, since one commits in one slot at a time. */
export async function fillStrings(server: Server, keys: readonly string[], value: string): Promise<void> {
  await Promise.all([...Map.groupBy(keys, (_, i) => i % CONNECTIONS).values()].map(async (some) => {
    await prepareWith(server, some.map((key) => ["SET", key, value]));
    const found = await prepareWith(server, some.map((key) => ["GET", key]));
    if (found.some((each) => each !== value)) throw new Error("GET does not return what SET wrote");
  }));
}

const filled = new WeakSet<Server>();

/** Gives the server all KEYS, once. */
export async function fillKeys(server: Server): Promise<void> {
  if (filled.has(server)) return;
  if (server.masters === undefined) await fillStrings(server, KEYS, VALUE);
  for (const { host, port, numbers } of server.masters ?? []) {
    await fillStrings(
      { ...server, redisHost: host, redisPort: port },
      numbers.map((number) => KEYS[number]!),
      VALUE,
    );
  }
  filled.add(server);
}

function startClient(
  client: string,
  { redisHost: host = "127.0.0.1", redisPort: port, password, waits, masters }: Server,
  commands: Commands,
): Program {
  const usual = { connections: CONNECTIONS, pipeline: 1, range: KEYS.length };
  const settings = { host, port, password, waits, masters, ...usual, ...commands };
  return new Program(client, [JSON.stringify(settings)]);
}

/** `client` is the built resp.go. */
export function commandLoad(client: string, server: Server, commands: Commands): Load {
  return loadBy(startClient(client, server, commands));
}

/** Measures one load while another runs. */
export function beside(measured: Load, background: Load): Load {
  return {
    hasBackground: true,
    run: async (seconds) => (await Promise.all([measured.run(seconds), background.run(seconds)]))[0],
    clientUs: () => measured.clientUs(),
    async [Symbol.asyncDispose]() {
      await Promise.all([measured, background].map((load) => load[Symbol.asyncDispose]()));
    },
  };
}

/** Pops from a list, which it fills before each run. A run ends early rather than find the list empty. */
export function popLoad(client: string, server: Server): Load {
  const program = startClient(client, server, { command: ["LPOP", "stock"], reply: `$${VALUE.length}\r\n` });
  const push = ["RPUSH", "stock", ...Array<string>(SENT_AT_ONCE).fill(VALUE)];
  let length = 0;
  let perSecond = FIRST_COUNT;
  return {
    ...loadBy(program),
    async prepare(seconds) {
      const pushes = Math.max(1, Math.ceil((1.2 * perSecond * seconds - length) / SENT_AT_ONCE));
      length = Number((await prepareWith(server, Array(pushes).fill(push))).at(-1));
    },
    async run(seconds) {
      const run = await program.ask<Run>({ seconds, limit: length });
      length = length - run.operations;
      perSecond = run.perSecond;
      return run;
    },
  };
}

/** GET by redis-benchmark. It exits at an error, but accepts a missing key, so the keys are written and read first. */
export async function getLoad(server: Server, pipeline: number): Promise<Load> {
  await fillKeys(server);
  let perSecond = FIRST_COUNT;
  return {
    async run(seconds) {
      const operations = Math.ceil(perSecond * seconds / CONNECTIONS / pipeline) * CONNECTIONS * pipeline;
      const flags = { p: server.redisPort, c: CONNECTIONS, P: pipeline, r: KEYS.length, n: operations };
      const args = Object.entries(flags).flatMap(([name, value]) => [`-${name}`, `${value}`]);
      const command = new Deno.Command("redis-benchmark", { args: [...args, "--csv", "GET", RANDOM_KEY] });
      const { success, stdout, stderr } = await command.output();
      if (!success) throw new Error(`redis-benchmark failed: ${new TextDecoder().decode(stderr)}`);
      const [names, cells] = new TextDecoder().decode(stdout).trim().split("\n").slice(-2)
        .map((line): string[] => JSON.parse(`[${line}]`));
      const figure = (name: string) => Number(cells![names!.indexOf(name)]);
      perSecond = figure("rps");
      return { operations, perSecond, p50Ms: figure("p50_latency_ms"), p99Ms: figure("p99_latency_ms") };
    },
    clientUs: childrenCpuUs,
    [Symbol.asyncDispose]: () => Promise.resolve(),
  };
}

/** A program of tests/bench/queues. BullMQ sends no WAIT. */
export function bullMqLoad(server: Server, file: string, options: object): Load {
  const { redisHost: host = "127.0.0.1", redisPort: port, password, masters } = server;
  const connection = { host, port, password };
  const isCluster = masters !== undefined;
  return loadBy(new Program(Deno.execPath(), denoArgsOf(file, { connection, isCluster, ...options })));
}

/** Nor does Sidekiq. */
export function sidekiqLoad({ redisPort }: Server, threads: number): Load {
  const args = ["--require", `${import.meta.dirname}/../queues/throughput.rb`, "--concurrency", `${threads}`];
  return loadBy(new Program("env", [`REDIS_URL=redis://127.0.0.1:${redisPort}`, "sidekiq", ...args]));
}
