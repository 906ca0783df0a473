/** Libraries that search, unchanged and with their default options, on three machines with a password. */

import { assertEquals, assertMatch } from "@std/assert";
import { NPM_INSTALL, output, PROJECT } from "../harness/package.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { eventually, KvProcess, TempDirectory } from "../harness/process.ts";
import { allProgress, assertSucceeds } from "../redis/failovers.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";

const PROGRAMS = `${import.meta.dirname}/../search`;
const ROUNDS = 10;
const VITEST =
  "NO_COLOR=1 node node_modules/.bin/vitest run --globals --testTimeout=60000 --hookTimeout=60000".split(" ");

/** Copies the programs, and the agent of the tutorial, into the directory, and installs their libraries. */
async function install(directory: string): Promise<void> {
  Deno.copyFileSync(`${PROGRAMS}/libraries.json`, `${directory}/package.json`);
  for (const name of ["validation.spec.mjs", "workloads.mjs"]) {
    Deno.copyFileSync(`${PROGRAMS}/${name}`, `${directory}/${name}`);
  }
  const tutorial = Deno.readTextFileSync(`${PROJECT}/commands/manual/tutorial-agent.md`);
  Deno.writeTextFileSync(`${directory}/agent.mjs`, /^```js\n(.*?)^```/ms.exec(tutorial)![1]!);
  await output(NPM_INSTALL, directory);
}

Deno.test(
  "search: LangGraph, LangChain and Redis OM outlive a killed primary",
  needs("zookeeper", "node"),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    const directory = stack.use(await TempDirectory.make()).path;
    await install(directory);
    const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory }));
    await peers.start();
    const proxy = await stack.use(peers.startProxy()).ready("redis");
    const env = { REDIS_URL: `redis://:${peers.password}@${proxy}` };
    const agent = (message: string) => output(["node", "agent.mjs", message], directory, env);

    await t.step("the checkpointer passes LangGraph's validation suite, through a kill", async () => {
      const primary = peers.owners(await peers.whole())[0]!;
      const suite = stack.use(
        new KvProcess([`REDIS_URL=${env.REDIS_URL}`, ...VITEST], { program: "env", cwd: directory }),
      );
      await eventually("the suite is under way", async () => {
        const indexes = await redisReplies(proxy, `AUTH ${peers.password}`, "FT._LIST");
        return indexes.includes("checkpoints") || suite.hasEnded || undefined;
      });
      assertEquals(suite.hasEnded, false, suite.out + suite.err);
      await primary.kill();
      primary.start();
      await suite.line(/^ +Duration/);
      assertEquals(await suite.ended(), 0, suite.out + suite.err);
      assertMatch(suite.out, /Tests +\d+ passed/);
    });

    const words = [`REDIS_URL=${env.REDIS_URL}`, "node", "workloads.mjs"];
    const program = stack.use(new KvProcess(words, { program: "env", cwd: directory }));
    const workloads = new Map(["redis-om", "LangChain", "LangGraph"].map((name) => [name, program]));
    await agent("I like tea");
    await allProgress(workloads, ROUNDS);
    await peers.owners(await peers.whole())[0]!.kill();
    await allProgress(workloads, ROUNDS);
    await t.step("the tutorial's agent remembers", async () => {
      assertEquals(await agent("I live in Oslo"), "Turn 2. I remember: I like tea; I live in Oslo\n");
    });
    program.signal("SIGTERM");
    for (const name of workloads.keys()) await t.step(name, () => assertSucceeds(name, program));
  },
);
