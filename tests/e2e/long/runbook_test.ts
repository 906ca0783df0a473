/** An operator follows the runbook, with TLS, while BullMQ runs through `kv redis`. */

import { assert, assertEquals } from "@std/assert";
import { KvProcess, pause, TempDirectory } from "../harness/process.ts";
import { Application } from "../runbook/application.ts";
import { Site } from "../runbook/site.ts";
import * as tasks from "../runbook/tasks.ts";
import { type Layout, LAYOUTS } from "../../layouts.ts";
import { needs } from "../../runner/tools.ts";
import { SeededRandom } from "../../sim/world/random.ts";

/** Few slots, so that six machines with TLS fit on two cores. */
const MSN_OF: Readonly<Record<Layout, number>> = { "sharded": 13, "single-slot": 1 };
/** A failed run shows so many lines of each log. */
const LINES_SHOWN = 25;

type Step = readonly [name: string, work: () => Promise<void>];

/** All of them leave the cluster in service. */
function onlineSteps(site: Site, application: Application): Step[] {
  const oldest = () => site.members[0]!;
  return [
    ["replace the first founder", () => tasks.replaceMachine(site, oldest())],
    ["replace the second founder", () => tasks.replaceMachine(site, oldest())],
    ["replace the third founder, as the status advises", () => tasks.replaceAsAdvised(site, oldest())],
    ["change the password", () => tasks.changePassword(site, application)],
    ["switch the primary", () => tasks.switchPrimary(site)],
    ...[4, 5, 6].map((count): Step => [`grow to ${count} machines`, () => tasks.addMachine(site)]),
    ...[5, 4, 3].map((
      count,
    ): Step => [`shrink to ${count} machines`, () => tasks.removeMachine(site, oldest())]),
  ];
}

/** Soon after a step has begun, any machine that runs is killed, and returns a little later. */
async function killOne(site: Site, random: SeededRandom): Promise<void> {
  await pause(random.between(200, 5000));
  while (!site.all.some(({ isRunning }) => isRunning)) await pause(200);
  const victim = random.pick(site.all.filter(({ isRunning }) => isRunning));
  console.log(`${new Date().toISOString()} ${victim.host} is killed`);
  await victim.crash(random.between(500, 4000));
}

async function showState(site: Site, proxy: KvProcess): Promise<void> {
  const { out, err } = await site.attempt("kv status --verbose");
  console.log(`--- kv status\n${out}${err}`);
  for (const { host, log } of [...site.all, { host: "kv redis", log: proxy.err }]) {
    console.log(`--- ${host}\n${log.split("\n").slice(-LINES_SHOWN).join("\n")}`);
  }
}

async function followRunbook(t: Deno.TestContext, msn: number, hasKills: boolean): Promise<void> {
  const seed = Deno.env.get("KV_TEST_SEED") ?? crypto.randomUUID().slice(0, 8);
  const random = new SeededRandom(seed);
  if (hasKills) console.log(`seed ${seed}`);
  await using stack = new AsyncDisposableStack();
  const site = stack.use(new Site(stack.use(await TempDirectory.make()).path, msn, hasKills));
  await tasks.found(site);
  // The proxy knows only the founders, and is never restarted.
  const proxyArgs = [
    "redis",
    "--listen",
    "127.0.0.1:",
    "--plain",
    "--tls",
    "certs/node",
    "--addr",
    site.addresses,
  ];
  const proxy = stack.use(
    new KvProcess(proxyArgs, { cwd: site.directory, via: ["env", "-u", "KV_REDIS_PASSWORD"] }),
  );
  const application = stack.use(new Application(await proxy.ready("redis")));
  await application.deploy(site.password);

  const take = async ([name, work]: Step, mayInterrupt: boolean) => {
    const hasPassed = await t.step(name, async () => {
      await Promise.all([work(), hasKills && killOne(site, random)]);
      if (hasKills) await site.settle();
      await application.served();
      if (!mayInterrupt) assertEquals([application.failures, application.repeated], [[], []]);
    });
    if (!hasPassed) await showState(site, proxy);
    assert(hasPassed);
  };
  for (const step of onlineSteps(site, application)) await take(step, hasKills);
  await take(["stop and start the cluster", () => tasks.stopAndStart(site)], true);
  await application.checkJobs(site.password);
  console.log(`${application.acknowledged.length} jobs, ${application.failures.length} failed requests`);
}

for (const layout of LAYOUTS) {
  Deno.test(
    `runbook: no request to a ${layout} cluster fails, and no job is lost or doubled`,
    needs("zookeeper", "redis"),
    (t) => followRunbook(t, MSN_OF[layout], false),
  );
  Deno.test(
    `runbook: with a kill during each step, a ${layout} cluster loses and doubles no job`,
    needs("zookeeper", "redis"),
    (t) => followRunbook(t, MSN_OF[layout], true),
  );
}
