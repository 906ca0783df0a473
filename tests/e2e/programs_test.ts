/** The programs in `programs/`, with the client as npm installs it, in Node and in Deno, while data nodes are killed. */

import { assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { Cluster } from "./harness/cluster.ts";
import { inSync } from "./harness/health.ts";
import { openClient, openObserver } from "./harness/load.ts";
import { builtPackage, NPM_INSTALL, output } from "./harness/package.ts";
import { eventually, pause, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const PROJECT = `${import.meta.dirname}/../../`;
const PROGRAMS = `${import.meta.dirname}/programs`;
const RUNTIMES = {
  node: ["node"],
  deno: [`${PROJECT}scripts/deno`, "run", "--quiet", "--allow-all", "--node-modules-dir=manual"],
} as const;
const KILL_EVERY_MS = 3000;
const CHANGES = 20;
const HOLDERS = 4;

/** Sets up an application directory with the programs and the installed client. */
async function install(directory: string): Promise<void> {
  cpSync(PROGRAMS, directory, { recursive: true });
  Deno.writeTextFileSync(`${directory}/package.json`, "{}");
  await output([...NPM_INSTALL, await builtPackage()], directory);
}

Deno.test("programs", needs("zookeeper", "node"), async (t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  await using cluster = await Cluster.start({
    zk: ensemble.addresses,
    directory: directory.path,
    standbys: 1,
  });
  using observer = openObserver(cluster.masterAddresses);
  const app = `${directory.path}/app`;
  await install(app);
  const env = { KV_ADDR: cluster.masterAddresses.join() };
  const run = (runtime: keyof typeof RUNTIMES, name: string) =>
    output([...RUNTIMES[runtime], `${name}.mjs`], app, env);

  let isOver = false;
  let kills = 0;
  const killing = (async () => {
    while (!isOver || kills < cluster.dataNodes.length) {
      await inSync(observer, cluster.nodes, 3);
      const victim = cluster.dataNodes[kills++ % cluster.dataNodes.length]!;
      await victim.process.kill();
      await pause(KILL_EVERY_MS);
      await cluster.restart(victim);
    }
  })();

  for (const runtime of ["node", "deno"] as const) {
    await t.step(`${runtime}: counts are exact`, async () => {
      const before = Number((await run(runtime, "counter")).split(" ")[0]);
      const after = await Promise.all(Array.from({ length: 5 }, () => run(runtime, "counter")));
      assertEquals(Math.max(...after.map((line) => Number(line.split(" ")[0]))), before + 5000);
    });

    await t.step(`${runtime}: a limiter lets exactly 100 calls in`, async () => {
      assertMatch(await run(runtime, "limiter"), /^100 of 200 calls allowed/);
      using client = openClient(cluster.masterAddresses);
      await client.deleteAll("calls:");
    });

    await t.step(`${runtime}: sessions keep what was written last`, async () => {
      assertEquals(await run(runtime, "sessions"), '{"user":"ada","visits":3}\n');
    });

    await t.step(`${runtime}: a job is done on one machine at a time`, async () => {
      const runs = await Promise.all(Array.from({ length: HOLDERS }, () => run(runtime, "job")));
      const tokens = runs.map((lines) => /^begins with token (\d+)\nends with token \1\n$/.exec(lines)?.[1]);
      assertEquals(new Set(tokens).size, HOLDERS, runs.join());
    });

    await t.step(`${runtime}: a watch sees every change`, async () => {
      using client = openClient(cluster.masterAddresses);
      const args = [...RUNTIMES[runtime].slice(1), "settings.mjs"];
      const program = new Deno.Command(RUNTIMES[runtime][0], { args, cwd: app, env, stdout: "piped" })
        .spawn();
      let seen = "";
      const reading = (async () => {
        for await (const text of program.stdout.pipeThrough(new TextDecoderStream())) seen += text;
      })();
      await eventually("the watch is ready", () => seen.includes("ready\n") || undefined);
      for (let i = 1; i <= CHANGES; i++) {
        await client.put("settings:color", String(i));
        await pause(KILL_EVERY_MS / CHANGES);
      }
      await client.put("settings:last", '"the end"');
      await Promise.all([reading, program.status]);
      const changes = seen.split("\n").filter((line) => line.startsWith("settings:color"));
      assertEquals(changes, Array.from({ length: CHANGES }, (_, i) => `settings:color is ${i + 1}`));
      await client.deleteAll("settings:");
    });
  }
  isOver = true;
  await killing;
});
