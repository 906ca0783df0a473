/** One machine is away while impatient clients go on without it. When it returns, none of their old writes may land. */

import type { Address, World } from "../../../core/platform/ports.ts";
import type { End } from "../faults/fault.ts";
import { both, cutAll } from "../faults/network.ts";
import type { Machine, Program } from "../machine.ts";
import { addressOf, type Host, Site } from "../partitions/site.ts";
import { SimFrontEnd } from "../transactions/front_end.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { SeededRandom } from "../world/random.ts";
import { BYTES, SimSockets } from "../world/sockets.ts";
import { AppendLedger } from "./ledger.ts";
import { type Habits, ImpatientWriter } from "./writer.ts";

export const VICTIMS = ["owner", "follower", "proxy"] as const;
/** A suspended machine's monotonic clock stands still. One that is cut off keeps its clients, and loses all servers. */
export const ABSENCES = ["paused", "suspended", "cut off"] as const;

/** Which machine is away, and how. */
export interface Scenario {
  readonly victim: typeof VICTIMS[number];
  readonly absence: typeof ABSENCES[number];
  readonly msn: number;
}

export interface Report {
  readonly violations: readonly string[];
  readonly abandoned: number;
}

const PROXY_NAME = "kv redis";
const PROXY_ADDRESS = "10.0.5.1:6379";
/** As the manual advises for slow failovers. So the proxy's own timeout ends no write. */
const PROXY_TIMEOUT_MS = 60_000;
const CLIENT_TIMEOUTS_MS = [200, 1000, 2000];
const AWAY_MS = { min: 7000, max: 12_000 };
const WARM_UP_MS = 2000;
const RECOVERY_MS_MAX = 60_000;

export function nameOf({ victim, absence, msn }: Scenario): string {
  return `${victim} ${absence}, ${msn === 1 ? "one slot" : `${msn} slots`}`;
}

/** The seed decides the timing. */
export async function runScenario(
  scenario: Scenario,
  seed: number,
  onTrace?: (line: string) => void,
): Promise<Report> {
  const random = new SeededRandom(seed);
  const site = new Site(3, { msn: scenario.msn }, random, onTrace);
  site.cluster.network.outlastPauses.add(BYTES.path);
  await site.start();
  const masters = site.hosts.map(addressOf);
  site.launch(
    PROXY_NAME,
    (world) => new SimFrontEnd(world, PROXY_ADDRESS, masters, { timeoutMs: PROXY_TIMEOUT_MS }),
  );
  await site.pass(WARM_UP_MS);

  const owner = site.ownerOf(0);
  const follower = site.hosts.find((host) => host !== owner);
  const host = { owner, follower, proxy: undefined }[scenario.victim];
  const ledger = new AppendLedger(["a", "b", "c"], () => site.nowMs);
  let goesOn = true;
  const world = launchApplication(site);
  for (const habits of habitsFor(site, scenario, host?.redisAddress ?? PROXY_ADDRESS)) {
    void new ImpatientWriter(ledger, { ...world, sockets: new SimSockets(world) }, habits).run(() => goesOn);
  }
  await site.pass(WARM_UP_MS + random.below(1000));

  const end = takeAway(site, scenario, host);
  await site.pass(random.between(AWAY_MS.min, AWAY_MS.max));
  end();
  await site.pass(WARM_UP_MS);
  goesOn = false;
  if (!await site.until(() => site.isWhole, RECOVERY_MS_MAX)) {
    site.cluster.violated("the cluster is not whole");
  }
  await site.pass(WARM_UP_MS);
  const violations = await check(site, world, ledger);
  return { violations: [...violations, ...site.cluster.violations], abandoned: ledger.abandoned };
}

function launchApplication(site: Site): World {
  const stopped = new Promise<undefined>(() => {});
  const idle = () => Promise.resolve();
  return site.launch("application", (world) => ({ world, stopped, start: idle, stop: idle })).world;
}

/** All kinds of writers begin at the victim. One more at each other address makes sure that there is newer data. */
function habitsFor(site: Site, { victim, absence }: Scenario, first: Address): Habits[] {
  const others = [...site.hosts.map(({ redisAddress }) => redisAddress), PROXY_ADDRESS]
    .filter((address) => address !== first);
  const addresses = [first, ...others];
  // Only a node closes the connections that were left open, and it must know how long it was away.
  const mayLeaveOpen = victim !== "proxy" && absence !== "suspended";
  const atVictim = (address: Address) => address === first;
  return [
    ...CLIENT_TIMEOUTS_MS.flatMap((timeoutMs) => [
      { addresses, timeoutMs, thinkMs: 5 * timeoutMs / 100 },
      { addresses, timeoutMs, thinkMs: 100, connectsAnew: true },
      { addresses, timeoutMs, thinkMs: 100, leavesOpen: mayLeaveOpen, isBounded: atVictim },
    ]),
    ...others.map((address) => ({ addresses: [address], timeoutMs: 1000, thinkMs: 100 })),
  ];
}

/** @param host undefined: the proxy */
function takeAway(site: Site, { absence }: Scenario, host: Host | undefined): End {
  const { cluster } = site;
  const names = host?.names ?? [PROXY_NAME];
  if (absence !== "cut off") {
    const machines: Machine<Program>[] = names.map((name) => site.machine(name));
    for (const machine of machines) machine.pause(absence);
    return () => machines.forEach((machine) => machine.resume());
  }
  const servers = site.hosts.filter((each) => each !== host).flatMap((each) => each.names);
  const heal = cutAll(cluster, names.flatMap((name) => servers.flatMap((other) => both([name, other]))));
  for (const name of names) cluster.ensemble.cut(name, true);
  return () => {
    heal();
    for (const name of names) cluster.ensemble.cut(name, false);
  };
}

async function check(site: Site, world: World, ledger: AppendLedger): Promise<string[]> {
  const redis = new RedisClient(new SimSockets(world), PROXY_ADDRESS);
  let violations: string[] | undefined;
  const reads = ledger.lists.map(async (list) =>
    ledger.violations(list, await redis.send("LRANGE", list, "0", "-1") as string[])
  );
  void Promise.all(reads).then((found) => violations = found.flat());
  await site.until(() => violations !== undefined, RECOVERY_MS_MAX);
  if (ledger.abandoned === 0) return ["no client has given up, so the run proves nothing"];
  return violations ?? ["the lists could not be read"];
}
