/** Overloaded servers, which the master must not take for dead. */

import type { Client } from "../../../core/client/api.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync } from "../../e2e/harness/health.ts";
import { openObserver, SteadyLoad } from "../../e2e/harness/load.ts";
import { pause, TempDirectory } from "../../e2e/harness/process.ts";
import { Ensemble } from "../../e2e/harness/zookeepers.ts";
import { measure } from "../load.ts";

export interface BusyFigures {
  /** Ring versions. They rise when a slow follower leaves and re-enters the in-sync set. */
  readonly ringBefore: number;
  readonly ringAfter: number;
  /** Slots with a new owner: a live node was taken for dead. */
  readonly slotsReplaced: number;
  readonly askedPerSecond: number;
  readonly answeredPerSecond: number;
}

const COPIES = 3;
const KEYS = 10_000;
const VALUE = new Uint8Array(100);

/** Enough to keep all servers at work. */
const IN_FLIGHT = 4096;
const MEASURED_SECONDS = 3;
/** More would fill the memory of this process. */
const WAITING_MAX = 50_000;
const OTHER_PROCESSES = 30;
const FEW_PER_SECOND = 200;

/** Ways to overload the servers. Each returns the offered operations per second. */
export const BUSY = {
  "twice the load that fits": async (client: Client) => {
    const { perSecond } = await measure(IN_FLIGHT, MEASURED_SECONDS, (index) => put(client, index));
    return 2 * perSecond;
  },
  "other work on all cores": (_: Client, parts: AsyncDisposableStack) => {
    for (let i = 0; i < OTHER_PROCESSES; i++) {
      // It ends with this process, even if that crashes.
      const other = new Deno.Command("sh", { args: ["-c", "while kill -0 $PPID; do :; done"] }).spawn();
      parts.defer(async () => {
        other.kill("SIGKILL");
        await other.status;
      });
    }
    return Promise.resolve(FEW_PER_SECOND);
  },
} as const;

/** Keeps two data nodes, a standby and two masters busy for so long. */
export async function keepBusy(how: keyof typeof BUSY, seconds: number): Promise<BusyFigures> {
  await using parts = new AsyncDisposableStack();
  const directory = parts.use(await TempDirectory.make());
  const ensemble = parts.use(await Ensemble.start(directory.path, 1));
  const shape = { masters: 2, data: 2, standbys: 1 };
  const cluster = parts.use(
    await Cluster.start({ zk: ensemble.addresses, directory: directory.path, ...shape }),
  );
  const observer = parts.use(openObserver(cluster.masterAddresses));
  const { client } = observer;
  await inSync(observer, cluster.nodes, COPIES);

  const before = await client.ring();
  const askedPerSecond = await BUSY[how](client, parts);
  let answered = 0;
  let waiting = 0;
  const load = parts.use(
    new SteadyLoad(askedPerSecond, async (index) => {
      if (waiting >= WAITING_MAX) return;
      waiting++;
      if (await put(client, index)) answered++;
      waiting--;
    }),
  );
  await pause(seconds * 1000);
  const answeredPerSecond = answered / seconds;
  await load.stop();
  const after = await client.ring();
  return {
    ringBefore: before.version,
    ringAfter: after.version,
    slotsReplaced: after.slots.filter(({ epoch }, slot) => epoch > before.slots[slot]!.epoch).length,
    askedPerSecond,
    answeredPerSecond,
  };
}

/** False on a timeout. */
async function put(client: Client, index: number): Promise<boolean> {
  return await client.put(`key-${index % KEYS}`, VALUE).then(() => true, () => false);
}
