/** Runs trials on a real kv and on a real Redis, and compares their replies. */

import { assert, assertEquals } from "@std/assert";
import { freePort } from "../../e2e/harness/ports.ts";
import { KvProcess, TempDirectory } from "../../e2e/harness/process.ts";
import { startSource, startTarget } from "../../e2e/redis/following.ts";
import { REFERENCE_REDIS } from "../../runner/tools.ts";
import { Connection, type Resp, show } from "../resp.ts";
import type { Commands, Trial } from "./families.ts";
import { LOWERED } from "./list.ts";
import { effectsAfterSnapshots } from "./snapshots.ts";

/** The command and flags with which kv runs as each kind of cluster. */
const CLUSTERS = {
  "a single slot": "server --msn 1",
  "13 slots": "server --msn 13",
  "a follower of Redis": "server --msn 1",
  "a follower that takes Redis' snapshot": "server --msn 1",
  "a single slot with lower thresholds": `server --msn 1 --large-rows ${LOWERED.largeRows}`,
  "two nodes": "up --masters 1 --data 2 --standbys 0 --replicas 1 --msn 13",
  "two replicas": "up --masters 1 --data 1 --standbys 1 --replicas 2 --msn 1",
} as const;
const BUDGET = ["--memory-bytes-max", "6GiB"];
/** The most commands in one pipeline that makes a trial's input. */
const PIPELINE = 500;
const SHOWN_CHARACTERS = 200;
const LAST_MESSAGE = "the last message";

export type ClusterKind = keyof typeof CLUSTERS | "replicas that have got snapshots";
/** Runs a trial on kv and on Redis, and throws unless they agree. */
export type Comparison = (trial: Trial) => Promise<void>;

/** Starts a kv and a Redis, which live as long as the stack. */
export async function startComparison(
  stack: AsyncDisposableStack,
  cluster: ClusterKind,
): Promise<Comparison> {
  const unlimited = ["replica", "pubsub"].map((kind) => `--client-output-buffer-limit ${kind} 0 0 0`);
  const source = await startSource(stack, REFERENCE_REDIS, unlimited.join(" "));
  const theirs = stack.use(await Connection.open(source.port));
  if (cluster === "replicas that have got snapshots") {
    return async (trial) => {
      const reference = trial.inRedis ?? trial;
      await play(theirs, reference);
      assertSame(
        await effectsAfterSnapshots(trial),
        await theirs.sendForLargeReplies(reference.after ?? []),
        trial,
      );
    };
  }
  const [command, ...flags] = CLUSTERS[cluster].split(" ");
  const { process, port } = await (command === "up" ? startUp : startServer)(stack, [...flags, ...BUDGET]);
  const ours = stack.use(await Connection.open(port));
  const follow = async () => {
    await prepare(ours, [["replicaof", "127.0.0.1", `${source.port}`]]);
    await source.caughtUp(process);
  };
  const takesSnapshot = cluster === "a follower that takes Redis' snapshot";
  const follows = takesSnapshot || cluster === "a follower of Redis";
  if (follows) await follow();
  return async (trial) => {
    const reference = trial.inRedis ?? trial;
    if (takesSnapshot) await prepare(ours, [["replicaof", "no", "one"], ["flushall"]]);
    const expected = await playAndListen(theirs, source.port, reference);
    if (takesSnapshot) await follow();
    else if (follows) await source.caughtUp(process);
    else assertSame(await playAndListen(ours, port, trial), expected, trial);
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
  await prepare(server, left!.text === "0" ? before : [["flushall"], ...before]);
  return await server.sendForLargeReplies(commands);
}

/** Like {@link play}. The replies are followed by what a subscriber of the trial's channel has got. */
async function playAndListen(server: Connection, port: number, trial: Trial): Promise<Resp[]> {
  const { channel } = trial;
  if (channel === undefined) return await play(server, trial);
  using subscriber = await Connection.open(port);
  await subscriber.send([["subscribe", channel]]);
  const publish = async () => {
    const replies = await play(server, trial);
    await prepare(server, [["publish", channel, LAST_MESSAGE]]);
    return replies;
  };
  const [replies, messages] = await Promise.all([publish(), subscriber.allUntil(LAST_MESSAGE)]);
  // The next trial must not count this subscriber.
  await subscriber.send([["unsubscribe", channel]]);
  return [...replies, ...messages];
}

/** Sends commands that must succeed. */
async function prepare(server: Connection, commands: Commands): Promise<void> {
  for (let at = 0; at < commands.length; at += PIPELINE) {
    const error = (await server.send(commands.slice(at, at + PIPELINE))).find(({ mark }) => mark === "-");
    assert(error === undefined, `${commands[at]![0]} or a later command was refused: ${error?.text}`);
  }
}

function assertSame(ours: readonly Resp[], theirs: readonly Resp[], { isUnordered = false }: Trial): void {
  assertEquals(ours.length, theirs.length, "the number of replies and messages");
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
