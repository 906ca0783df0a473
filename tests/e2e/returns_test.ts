/** A node restarts with less data than it had. Another one has everything, so nothing may be lost. */

import { assertEquals } from "@std/assert";
import { cpSync, rmSync } from "node:fs";
import { membersOf } from "../../core/ring/ring.ts";
import { Cluster } from "./harness/cluster.ts";
import { inSync, refKey } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { eventually, PATIENCE_MS, runKv, type Server, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const KEYS = Array.from({ length: 4000 }, (_, i) => `key-${i}`);
/** Less than what that many keys take. */
const LOG_BYTES_LEFT = 100_000;

/** A data node and its standby, with a client. */
async function startPair(waitForCopiesMs = PATIENCE_MS) {
  await using started = new AsyncDisposableStack();
  const directory = started.use(await TempDirectory.make());
  const ensemble = started.use(await Ensemble.start(directory.path, 1));
  const options = {
    zk: ensemble.addresses,
    directory: directory.path,
    masters: 1,
    data: 1,
    standbys: 1,
    nodeFlags: ["--wait-for-copies-ms", `${waitForCopiesMs}`],
  };
  const cluster = started.use(await Cluster.start(options));
  const observer = started.use(openObserver(cluster.masterAddresses));
  const { client } = observer;
  const owner = cluster.dataNodes[0]!;
  const standby = cluster.nodes.find((node) => node !== owner)!;
  const untilInSync = () => inSync(observer, cluster.nodes, 2);
  const all = started.move();
  return {
    ...{ directory, cluster, client, owner, standby, untilInSync },
    [Symbol.asyncDispose]: () => all.disposeAsync(),
  };
}

/** Power fails after all keys got the value "after". The directory of `node` is restored to an earlier state. */
async function loseNewest(
  { directory, cluster, client, owner, standby, untilInSync }: Awaited<ReturnType<typeof startPair>>,
  node: Server,
): Promise<void> {
  const putEverywhere = async (value: string) => {
    await client.putMany(KEYS.map((key) => [key, value]));
    // On a busy machine a replica may have been dropped meanwhile.
    await untilInSync();
  };
  await untilInSync();
  await putEverywhere("before");
  await node.stop();
  const copy = `${directory.path}/copy`;
  cpSync(node.directory!, copy, { recursive: true });
  await cluster.restart(node);
  await untilInSync();
  await putEverywhere("after");
  await Promise.all([owner, standby].map(({ process }) => process.kill()));
  rmSync(node.directory!, { recursive: true });
  cpSync(copy, node.directory!, { recursive: true });
}

Deno.test(
  "power fails, and the log of the data node has lost its end: its standby has the keys, and leads",
  needs("zookeeper"),
  async () => {
    await using pair = await startPair();
    const { client, owner, standby, untilInSync } = pair;
    await untilInSync();
    await client.putMany(KEYS.map((key) => [key, "value"]));
    await untilInSync();

    await Promise.all([owner, standby].map(({ process }) => process.kill()));
    const [log] = [...Deno.readDirSync(`${owner.directory}/log`)];
    Deno.truncateSync(`${owner.directory}/log/${log!.name}`, LOG_BYTES_LEFT);
    const processes = async () => (await client.ring()).nodes.map(({ ref }) => refKey(ref)).join();
    const before = await processes();
    owner.startAgain();
    await eventually("the owner is listed again", async () => await processes() !== before || undefined);
    standby.startAgain();

    const found = await eventually("every key is answered", () => client.getMany(KEYS));
    assertEquals(KEYS.filter((_, i) => found[i] === undefined), []);
  },
);

Deno.test(
  "power fails, and the standby comes back first, on an older directory: it waits for the data node",
  needs("zookeeper"),
  async () => {
    await using pair = await startPair();
    const { client, owner, standby } = pair;
    // The label does not tell which one is the data node: after a stall, the standby has it for a while.
    const former = membersOf(await pair.untilInSync()).find(({ address }) => address === owner.address);
    await loseNewest(pair, standby);
    standby.startAgain();
    await eventually("the slots are the standby's", async () => {
      const { slots } = await client.ring();
      return slots.every((slot) => slot.owner?.id !== former!.ref.id) || undefined;
    });
    owner.startAgain();

    const found = await eventually("every key is answered", () => client.getMany(KEYS));
    const text = new TextDecoder();
    assertEquals(KEYS.filter((_, i) => text.decode(found[i]?.value) !== "after"), []);
  },
);

Deno.test(
  "the only replica that returns in time is stale: the other's writes are quarantined, and brought back",
  needs("zookeeper"),
  async () => {
    await using pair = await startPair(1000);
    const { cluster, client, owner, standby, untilInSync } = pair;
    await loseNewest(pair, owner);
    owner.startAgain();
    const text = new TextDecoder();
    const valueOf = async (key: string) => text.decode((await client.get(key))?.value);
    assertEquals(await eventually("it serves alone", () => valueOf(KEYS[0]!)), "before");
    await client.put(KEYS[0]!, "since");
    standby.startAgain();
    await untilInSync();

    const flags = ["--yes", "--addr", cluster.masterAddresses.join()];
    const { code, err } = await runKv(["admin", "bring-back", `${standby.directory}/aside`, ...flags]);
    assertEquals(code, 0, err);
    const found = await client.getMany(KEYS);
    const values = found.map((each) => text.decode(each?.value));
    assertEquals(values, ["since", ...KEYS.slice(1).map(() => "after")]);
  },
);
