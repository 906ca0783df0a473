/**
 * Each family of commands just below, at and above each threshold, with small and with large elements. Every command
 * must end, with Redis' result. The seed chooses the family's command, the size of the elements, and the cluster.
 *
 *   KV_THRESHOLDS=RECORD_ROWS_MAX,fuel   only these thresholds, or those of these quantities
 *   KV_THRESHOLD_FAMILIES=lists,sets     only these families
 *   KV_THRESHOLD_SEED=7                  the seed that a failure has named
 */

import { assert } from "@std/assert";
import { Connection, type Resp, show } from "../../differential/resp.ts";
import { type Commands, FAMILIES, type Trial, type TrialOf } from "../../differential/thresholds/families.ts";
import { type Quantity, THRESHOLDS } from "../../differential/thresholds/list.ts";
import { elementsOf, type Input, inputsOfElementBytes, Sizes } from "../../differential/thresholds/sizes.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { startSource, startTarget } from "../redis/following.ts";

const SEED = Deno.env.get("KV_THRESHOLD_SEED") ?? "0";
/** The sizes of elements. A trial takes one with which it can reach the threshold. */
const ELEMENT_BYTES = { small: [16, 128, 700], large: [2000, 20_000, 200_000] };
/** The numbers of elements for a threshold of their size. */
const ELEMENT_COUNTS = { small: 2, large: 20 };
const CLUSTERS = ["a single slot", "13 slots", "a follower of Redis"] as const;
/** The most commands in one pipeline that makes a trial's input. */
const PIPELINE = 500;
const SHOWN_CHARACTERS = 200;

type Scale = keyof typeof ELEMENT_BYTES;
/** Runs a trial on kv and on Redis, and throws unless they agree. */
type Comparison = (trial: Trial) => Promise<void>;

/** Returns the names that the variable selects, or all. A name that it misspells is an error. */
function chosen(variable: string, all: readonly string[]): readonly string[] {
  const names = Deno.env.get(variable)?.split(",") ?? all;
  for (const name of names) {
    assert(all.includes(name), `${variable} has ${name}, and not one of ${all.join()}`);
  }
  return names;
}

function chosenThresholds(): { quantity: Quantity; name: string; value: number }[] {
  const all = Object.entries(THRESHOLDS).flatMap(([quantity, values]) =>
    Object.entries(values).map(([name, value]) => ({ quantity: quantity as Quantity, name, value }))
  );
  const names = chosen("KV_THRESHOLDS", [...Object.keys(THRESHOLDS), ...all.map(({ name }) => name)]);
  return all.filter(({ quantity, name }) => names.includes(name) || names.includes(quantity));
}

/** Empties the server, makes the trial's input, and returns the replies to its commands. */
async function play(server: Connection, { before = [], commands }: Trial): Promise<Resp[]> {
  const setup: Commands = [["flushall"], ...before];
  for (let at = 0; at < setup.length; at += PIPELINE) {
    const error = (await server.send(setup.slice(at, at + PIPELINE))).find(({ mark }) => mark === "-");
    assert(error === undefined, `the input was refused: ${error?.text}`);
  }
  return await server.sendForLargeReplies(commands);
}

function assertSame(ours: readonly Resp[], theirs: readonly Resp[], { isUnordered }: Trial): void {
  const textOf = (reply: Resp) =>
    isUnordered && reply.items ? reply.items.map(show).sort().join() : show(reply);
  for (const [index, reply] of theirs.entries()) {
    const actual = textOf(ours[index]!);
    const expected = textOf(reply);
    assert(reply.mark !== "-", `Redis has refused the trial: ${reply.text}`);
    const [our, their] = [actual, expected].map((text) => text.slice(0, SHOWN_CHARACTERS));
    assert(actual === expected, `reply ${index} is ${our}, and in Redis ${their}`);
  }
}

async function startComparison(
  stack: AsyncDisposableStack,
  cluster: typeof CLUSTERS[number],
): Promise<Comparison> {
  const source = await startSource(stack, REFERENCE_REDIS, "--client-output-buffer-limit replica 0 0 0");
  const msn = cluster === "13 slots" ? "13" : "1";
  const { server } = await startTarget(stack, "--msn", msn, "--memory-bytes-max", "6GiB");
  const ours = stack.use(await Connection.open(Number((await server.process.ready("redis")).split(":")[1])));
  const theirs = stack.use(await Connection.open(source.port));
  const follows = cluster === "a follower of Redis";
  if (follows) {
    await ours.send([["replicaof", "127.0.0.1", `${source.port}`]]);
    await source.caughtUp(server.process);
  }
  return async (trial) => {
    const reference = trial.inRedis ?? trial;
    const expected = await play(theirs, reference);
    if (follows) await source.caughtUp(server.process);
    else assertSame(await play(ours, trial), expected, trial);
    const { after = [] } = follows ? reference : trial;
    const effects = await theirs.sendForLargeReplies(reference.after ?? []);
    assertSame(await ours.sendForLargeReplies(after), effects, trial);
  };
}

/** Draws a command of the family that can reach the threshold, and its inputs. Returns undefined if none can. */
async function draw(
  random: SeededRandom,
  sizes: Sizes,
  family: Readonly<Record<string, TrialOf>>,
  scale: Scale,
  { quantity, value }: { quantity: Quantity; value: number },
): Promise<{ command: string; inputs: Input[] } | undefined> {
  if (quantity === "elementBytes") {
    return {
      command: random.pick(Object.keys(family)),
      inputs: inputsOfElementBytes(value, ELEMENT_COUNTS[scale]),
    };
  }
  const choices = Object.keys(family).flatMap((command) =>
    ELEMENT_BYTES[scale].map((bytes) => ({ command, bytes }))
  );
  while (choices.length > 0) {
    const { command, bytes } = choices.splice(random.below(choices.length), 1)[0]!;
    const inputs = await sizes.inputsAround(family[command]!, bytes, quantity, value);
    if (inputs !== undefined) return { command, inputs };
  }
  return undefined;
}

for (const name of chosen("KV_THRESHOLD_FAMILIES", Object.keys(FAMILIES))) {
  Deno.test(`thresholds: ${name}, with KV_THRESHOLD_SEED=${SEED}`, needs("redis-8"), async (test) => {
    await using stack = new AsyncDisposableStack();
    const family = FAMILIES[name]!;
    const sizes = await Sizes.start();
    const comparisons = new Map<string, Comparison>();
    for (const threshold of chosenThresholds()) {
      for (const scale of ["small", "large"] as const) {
        const random = new SeededRandom(`${SEED} ${name} ${threshold.name} ${scale}`);
        const drawn = await draw(random, sizes, family, scale, threshold);
        if (drawn === undefined) continue;
        const cluster = random.pick(CLUSTERS);
        if (!comparisons.has(cluster)) comparisons.set(cluster, await startComparison(stack, cluster));
        for (const input of drawn.inputs) {
          const what = `${drawn.command} of ${input.count} elements of ${input.elementBytes} bytes`;
          await test.step(
            `${threshold.name}: ${what}, in ${cluster}`,
            () => comparisons.get(cluster)!(family[drawn.command]!(elementsOf(input))),
          );
        }
      }
    }
  });
}
