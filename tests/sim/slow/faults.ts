/** The ways in which machines stay slow. The seed picks how slow. */

import type { Straggling } from "../../../core/ring/ring.ts";
import type { End } from "../faults/fault.ts";
import { both } from "../faults/network.ts";
import type { Host, Site } from "../partitions/site.ts";
import type { SimProcess } from "../world/scheduler.ts";

export interface Slowness {
  /** Why the machine must step aside. Without a cause, the ring must not change at all. */
  readonly cause?: Straggling;
  /** The degrees to pick from: the milliseconds by which a round trip, an fsync or a turn is late. */
  readonly delaysMs: readonly number[];
  begin(site: Site, host: Host, delayMs: number): End;
}

type Way = readonly [from: string, to: string];

/** The period of a container's CPU quota. */
const QUOTA_PERIOD_MS = 100;

/** By name. */
export const SLOWNESSES = {
  "late packets to it": {
    cause: "slow-link",
    delaysMs: [200, 500, 900],
    begin: (site, host, delayMs) => behind(site, host, delayMs, 0),
  },
  "late packets from it": {
    cause: "slow-link",
    delaysMs: [200, 500, 900],
    begin: (site, host, delayMs) => behind(site, host, 0, delayMs),
  },
  "a slow disk": {
    cause: "slow-disk",
    delaysMs: [30, 60, 400],
    begin: (_, host, delayMs) => delaySyncs([host], delayMs),
  },
  "a starved process": {
    cause: "slow-cpu",
    delaysMs: [90, 190, 350],
    begin: (site, host, delayMs) =>
      together(limitCores(site, [host], 10 / (delayMs + 10)), holdUp(site, host, delayMs, 10)),
  },
  "far away": {
    delaysMs: [100],
    begin: (site, host, delayMs) => behind(site, host, delayMs / 2, delayMs / 2),
  },
  "overloaded": {
    delaysMs: [15, 40, 160],
    begin: (site, host, delayMs) => holdUp(site, host, delayMs, delayMs / 100),
  },
  "overloaded under equal quotas": {
    delaysMs: [75, 90],
    begin(site, host, delayMs) {
      const runMs = QUOTA_PERIOD_MS - delayMs;
      return together(
        limitCores(site, site.hosts, runMs / QUOTA_PERIOD_MS),
        holdUp(site, host, delayMs, runMs),
      );
    },
  },
  "all disks slow": {
    delaysMs: [60, 300],
    begin: (site, _, delayMs) => delaySyncs(site.hosts, delayMs),
  },
  "all links slow": {
    delaysMs: [200, 300],
    begin: (site, _, delayMs) =>
      delay(site, site.hosts.flatMap((host) => waysFrom(site, host, [])), delayMs / 2),
  },
} as const satisfies Record<string, Slowness>;

function together(...ends: readonly End[]): End {
  return () => ends.forEach((end) => end());
}

/** Puts the machine behind a slow link, towards the other machines, ZooKeeper and the application. */
function behind(site: Site, host: Host, inMs: number, outMs: number): End {
  const outward = waysFrom(site, host, site.application);
  const inward = outward.map((way) => both(way)[1]!);
  const delayCoordinator = (ms: number) => host.names.forEach((name) => site.cluster.ensemble.slow(name, ms));
  delayCoordinator((inMs + outMs) / 2);
  return together(delay(site, outward, outMs), delay(site, inward, inMs), () => delayCoordinator(0));
}

/** The ways from the machine to the other machines, and to the processes of `further`. */
function waysFrom({ hosts }: Site, host: Host, further: readonly string[]): Way[] {
  const others = [...hosts.flatMap((other) => other === host ? [] : other.names), ...further];
  return host.names.flatMap((name) => others.map((other): Way => [name, other]));
}

function delay({ cluster: { network } }: Site, ways: readonly Way[], delayMs: number): End {
  for (const [from, to] of ways) network.slow(from, to, delayMs);
  return () => ways.forEach(([from, to]) => network.slow(from, to, 0));
}

function delaySyncs(hosts: readonly Host[], delayMs: number): End {
  for (const { node } of hosts) node.disk!.delaySyncs(delayMs);
  return () => hosts.forEach(({ node }) => node.disk!.delaySyncs(0));
}

/** Sets how much CPU time the machines can get. That holds up none of them by itself. */
function limitCores(site: Site, hosts: readonly Host[], cores: number): End {
  const processes = hosts.flatMap((host) => processesOf(site, host));
  for (const process of processes) process.cores = cores;
  return () => processes.forEach((process) => process.cores = 1);
}

/** Makes the machine handle no event for `heldMs`, then run for `runMs`, and so on. */
function holdUp(site: Site, host: Host, heldMs: number, runMs: number): End {
  const { scheduler } = site.cluster;
  let cancel = () => {};
  const hold = () => {
    for (const process of processesOf(site, host)) process.heldUntilMs = scheduler.nowMs + heldMs;
    cancel = scheduler.after(heldMs + runMs, hold);
  };
  hold();
  return () => cancel();
}

function processesOf(site: Site, { names }: Host): SimProcess[] {
  return names.flatMap((name) => site.machine(name).process ?? []);
}
