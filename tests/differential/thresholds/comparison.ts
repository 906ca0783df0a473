/** Runs trials on a real kv and on a real Redis, and compares their replies. */

import { assert } from "@std/assert";
import { freePort } from "../../e2e/harness/ports.ts";
import { KvProcess, TempDirectory } from "../../e2e/harness/process.ts";
import { startSource, startTarget } from "../../e2e/redis/following.ts";
import { REFERENCE_REDIS } from "../../runner/tools.ts";
import { Connection, type Resp, show } from "../resp.ts";
import type { Commands, Trial } from "./families.ts";
import { LOWERED } from "./list.ts";

/** The command and flags with which kv runs as each kind of cluster. */
const CLUSTERS = {
  "a single slot": "server --msn 1",
  "13 slots": "server --msn 13",
  "a follower of Redis": "server --msn 1",
  "a single slot with lower thresholds": `server --msn 1 --large-rows ${LOWERED.largeRows}`,
  "two nodes": "up --masters 1 --data 2 --standbys 0 --replicas 1 --msn 13",
  "two replicas": "up --masters 1 --data 1 --standbys 1 --replicas 2 --msn 1",
} as const;
const BUDGET = ["--memory-bytes-max", "6GiB"];
/** The most commands in one pipeline that makes a trial's input. */
const PIPELINE = 500;
const SHOWN_CHARACTERS = 200;

export type ClusterKind = keyof typeof CLUSTERS;
/** Runs a trial on kv and on Redis, and throws unless they agree. */
export type Comparison = (trial: Trial) => Promise<void>;

/** Starts a kv and a Redis, which live as long as the stack. */
export async function startComparison(
  stack: AsyncDisposableStack,
  cluster: ClusterKind,
): Promise<Comparison> {
  const source = await startSource(stack, REFERENCE_REDIS, "--client-output-buffer-limit replica 0 0 0");
  const [command, ...flags] = CLUSTERS[cluster].split(" ");
  const { process, port } = await (command === "up" ? startUp : startServer)(stack, [...flags, ...BUDGET]);
  const ours = stack.use(await Connection.open(port));
  const theirs = stack.use(await Connection.open(source.port));
  const follows = cluster === "a follower of Redis";
  if (follows) {
    await ours.send([["replicaof", "127.0.0.1", `${source.port}`]]);
    await source.caughtUp(process);
  }
  return async (trial) => {
    const reference = trial.inRedis ?? trial;
    const expected = await play(theirs, reference);
    if (follows) await source.caughtUp(process);
    else assertSame(await play(ours, trial), expected, trial);
    const { after = [] } = follows ? reference : trial;
    const effects = await theirs.sendForLargeReplies(reference.after ?? []);
    assertSame(await ours.sendForLargeReplies(after), effects, trial);
  };
}

async function startServer(stack: AsyncDisposableStack, flags: string[]) {
  const { server: { process } } = await startTarget(stack, ...flags);
  return { process, port: Number((await process.ready("redis")).split(":")[1]) };
}

async function startUp(stack: AsyncDisposableStack, flags: string[]) {
  const { path } = stack.use(await TempDirectory.make());
  const port = freePort();
  const ports = { "--addr": freePort(), "--http": freePort(), "--redis": port };
  const addresses = Object.entries(ports).flatMap(([flag, port]) => [flag, `127.0.0.1:${port}`]);
  const process = stack.use(new KvProcess(["up", "--dir", path, ...addresses, ...flags]));
  await process.ready("redis");
  return { process, port };
}

/** Empties the server, makes the trial's input, and returns the replies to its commands. */
async function play(server: Connection, { before = [], commands }: Trial): Promise<Resp[]> {
  // Most trials leave only these keys, and a flush of many slots costs more than a small trial.
  const [, left] = await server.send([["del", "from", "to"], ["dbsize"]]);
  const setup: Commands = left!.text === "0" ? before : [["flushall"], ...before];
  for (let at = 0; at < setup.length; at += PIPELINE) {
    const error = (await server.send(setup.slice(at, at + PIPELINE))).find(({ mark }) => mark === "-");
    assert(error === undefined, `the input was refused: ${error?.text}`);
  }
  return await server.sendForLargeReplies(commands);
}

function assertSame(ours: readonly Resp[], theirs: readonly Resp[], { isUnordered = false }: Trial): void {
  for (const [index, reply] of theirs.entries()) {
    assert(reply.mark !== "-", `Redis has refused the trial: ${reply.text}`);
    if (isSame(ours[index]!, reply, isUnordered)) continue;
    const [our, their] = [ours[index]!, reply].map((each) => show(each).slice(0, SHOWN_CHARACTERS));
    throw new Error(`reply ${index} is ${our}, and in Redis ${their}`);
  }
}

/** Compares two replies without copying their texts, which may have 100 MiB. */
function isSame(a: Resp, b: Resp, isUnordered: boolean): boolean {
  if (a.mark !== b.mark || a.text !== b.text || a.items?.length !== b.items?.length) return false;
  if (a.items === undefined) return true;
  const [ours, theirs] = [a.items, b.items!].map((items) => isUnordered ? items.toSorted(byText) : items);
  return ours!.every((item, i) => isSame(item, theirs![i]!, false));
}

function byText(a: Resp, b: Resp): number {
  return a.text === b.text ? 0 : a.text! < b.text! ? -1 : 1;
}
