/** One lasting partition under all kinds of users. It checks liveness while the partition lasts. */

import { known } from "../../../core/platform/assert.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { SeededRandom } from "../world/random.ts";
import { checkStatus, startOperator, startUsers } from "./application.ts";
import { cut, isOfOneLink, type Kind, machinesFor, type Partition, rolesOf } from "./partition.ts";
import { addressOf, type Host, Site } from "./site.ts";
import { SOCKET_TIMEOUT_MS } from "./users.ts";

/** No round may take longer, in simulated time. */
const PAUSE_MS_MAX = 2500;
/** The same if the master and its successor are cut off together. Nobody deposes the second, so its session has to expire. */
const SESSION_PAUSE_MS_MAX = 5000;
/** The same if both ends of a link own slots, and one has just restarted. The link takes 4 s to prove broken. */
const RESTART_PAUSE_MS_MAX = 5000;
const WARM_UP_MS = 2000;
/** From then on no slot changes its owner, although the partition lasts. */
const SETTLED_MS = 10_000;
/** A link to a process that has just started takes longer to prove broken. */
const SETTLED_MS_AFTER_RESTART = 25_000;
/** The partition goes on for this long after it has settled. */
const QUIET_MS = 20_000;
const RECOVERY_MS_MAX = 60_000;

export interface Report {
  readonly violations: readonly string[];
  /** The longest round of each user. */
  readonly pausesMs: ReadonlyMap<string, number>;
}

/** The seed decides the timing, and which machine has which role. */
export async function runPartition(
  partition: Partition,
  seed: number,
  onTrace?: (line: string) => void,
): Promise<Report> {
  const { kind, msn } = partition;
  const random = new SeededRandom(seed);
  const site = new Site(machinesFor(kind), { msn }, random, onTrace);
  const { cluster } = site;
  await site.start();
  await site.pass(WARM_UP_MS);
  const roles = rolesOf(site);
  const first = roles[partition.first];
  const second = roles[partition.second];
  // A real machine that restarts takes no clients until it has rejoined, but the simulated port would.
  const open = site.hosts.filter((host) => host !== first || kind !== "broken link and a restart");
  const users = startUsers(site, first, second, open);
  const operator = startOperator(site, kind === "silent" ? second : first);
  await site.pass(WARM_UP_MS + random.below(1000));

  cluster.trace("the partition begins");
  const heal = cut(site, kind, first, second);
  const settlingMs = kind === "broken link and a restart" ? SETTLED_MS_AFTER_RESTART : SETTLED_MS;
  await site.pass(settlingMs);
  const settled = known(cluster.rings.ring, "the ring");
  const settledMs = site.nowMs;
  await checkStatus(site, operator, faultOf(kind, first, second));
  await site.pass(settledMs + QUIET_MS - site.nowMs);
  const ring = known(cluster.rings.ring, "the ring");
  if (ring.slots.some(({ epoch }, slot) => epoch !== settled.slots[slot]!.epoch)) {
    cluster.violated(`slots still changed owners after ${settlingMs} ms`);
  }
  if (isOfOneLink(kind) && ring.version !== settled.version) {
    cluster.violated(`the ring still changed after ${settlingMs} ms`);
  }
  if (isOfOneLink(kind) && ring.slots.some(({ isr }) => isr.length < site.hosts.length)) {
    cluster.violated("a replica is not in sync, although its node reaches another one");
  }

  cluster.trace("the partition ends");
  heal();
  const isFit = () => membersOf(cluster.rings.ring!).every(({ unfit }) => unfit === undefined);
  await site.until(isFit, RECOVERY_MS_MAX);
  await site.pass(WARM_UP_MS);
  for (const user of users.values()) void user.stop();
  const isWhole = await site.until(() => isFit() && site.isWhole, RECOVERY_MS_MAX);
  if (!isWhole && cluster.violations.length === 0) cluster.violated("the cluster did not become whole again");

  const pausesMs = new Map(users.entries().map(([name, user]) => [name, user.longestMs]));
  return { violations: [...longPauses(partition, pausesMs), ...cluster.violations], pausesMs };
}

function faultOf(kind: Kind, first: Host, second: Host): string {
  if (isOfOneLink(kind)) {
    return `the link between ${[first, second].map(addressOf).sort().join(" and ")} is broken`;
  }
  return `${addressOf(first)} ${kind === "silent" ? "does not answer" : "is cut off"}`;
}

function pauseLimitMs({ kind, first, second, msn }: Partition): number {
  if (kind === "minority" && [first, second].includes("master")) return SESSION_PAUSE_MS_MAX;
  return kind === "broken link and a restart" && msn > 1 ? RESTART_PAUSE_MS_MAX : PAUSE_MS_MAX;
}

function longPauses(partition: Partition, pausesMs: ReadonlyMap<string, number>): string[] {
  const { kind } = partition;
  const limitMs = pauseLimitMs(partition);
  return [...pausesMs].flatMap(([name, pauseMs]) => {
    // A machine that the application does not reach cannot close its connections.
    const timeoutMs = kind === "silent" && name.includes("Sentinel") ? SOCKET_TIMEOUT_MS : 0;
    return pauseMs > limitMs + timeoutMs ? [`${name} was not served for ${pauseMs.toFixed()} ms`] : [];
  });
}
