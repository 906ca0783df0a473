/** The faults that strike a sound machine while another one is slow. */

import type { End } from "../faults/fault.ts";
import type { Host, Site } from "../partitions/site.ts";
import { clientOf, type Round, type Setting } from "../partitions/users.ts";

export interface SecondFault {
  /** How long it takes to tell this fault from a busy moment. Writes may pause for that much longer. */
  readonly noticedAfterMs: number;
  begin(site: Site, host: Host): End;
}

/** Longer than the fault lasts, so that no fsync ends meanwhile. */
const HANG_MS = 60_000;
/** Below the default reserve, so that the disk takes no new keys. */
const FREE_BYTES = 60 << 20;
const BYTES_PER_SECOND = 20_000;
/** The bulk writer sends three times as much as a throttled stream carries. */
const BULK = { everyMs: 100, value: new Uint8Array(6000) };
/** The default of `lagMsMax`. */
const LAG_MS_MAX = 5000;

/** By name. */
export const SECOND_FAULTS = {
  "a kill": { noticedAfterMs: 0, begin: (_, host) => kill(host, "process") },
  "a power loss": { noticedAfterMs: 0, begin: (_, host) => kill(host, "power") },
  "a hung disk": {
    noticedAfterMs: 3000,
    begin(_, { node: { disk } }) {
      disk!.delaySyncs(HANG_MS);
      return () => disk!.delaySyncs(0);
    },
  },
  "a full disk": {
    noticedAfterMs: 0,
    begin(_, { node: { disk } }) {
      disk!.full(FREE_BYTES);
      return () => disk!.full(undefined);
    },
  },
  "little bandwidth": { noticedAfterMs: LAG_MS_MAX, begin: throttle },
} as const satisfies Record<string, SecondFault>;

function kill({ master, node }: Host, how: "process" | "power"): End {
  for (const machine of [master, node]) machine.kill(how);
  return () => [master, node].forEach((machine) => machine.start());
}

/** Limits what the machine receives from the other nodes, and writes more than that. */
function throttle(site: Site, host: Host): End {
  const { network } = site.cluster;
  const limit = (bytesPerSecond: number) =>
    site.hosts.forEach(({ node }) =>
      node === host.node || network.throttle(node.name, host.node.name, bytesPerSecond)
    );
  limit(BYTES_PER_SECOND);
  const stopWriting = writeInBulk(site);
  return () => {
    stopWriting();
    limit(Infinity);
  };
}

/** Writes at a steady rate without waiting for the replies, as many clients together do. */
function writeInBulk(site: Site): End {
  const stopped = new Promise<undefined>(() => {});
  const idle = () => Promise.resolve();
  const { world } = site.launch("bulk writer", (world) => ({ world, stopped, start: idle, stop: idle }));
  const client = clientOf({ world, hosts: site.hosts });
  let count = 0;
  return world.clock.every(BULK.everyMs, () => {
    client.put(`bulk ${count++ % 50}`, BULK.value).catch(() => {});
  });
}

/** A user whose round is one read from each slot, side by side. Nobody writes its keys. */
export function reader(setting: Setting): Round {
  const client = clientOf(setting);
  return () => Promise.all(setting.keys.map((key) => client.get(key)));
}

/** A user whose round is one write to each slot, side by side. Each value is longer than the last, which needs space. */
export function grower(setting: Setting): Round {
  const client = clientOf(setting);
  let value = "";
  return () => {
    value += "1";
    return client.putMany(setting.keys.map((key) => [key, value]));
  };
}
