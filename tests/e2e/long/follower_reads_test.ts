/** `reads: followers` on three real machines: in each layout, and with TLS. */

import { assertEquals, assertGreater, assertMatch, assertNotMatch } from "@std/assert";
import { needs } from "../../runner/tools.ts";
import { localReads, ReadCheck } from "../harness/local_reads.ts";
import { loopbackPlaces, type Peer, Peers, PEERS_LAYOUTS } from "../harness/peers.ts";
import { eventually, pause, TempDirectory } from "../harness/process.ts";

const FOLLOWERS = ["--reads", "followers"];
/** Enough keys that every machine follows some of their slots. */
const SINGLE_KEYS = Array.from({ length: 20 }, (_, i) => `key${i}`);
/** A pipeline of writes borrows its keys, and keeps them while it is repeated. No follower serves them meanwhile. */
const PIPELINED_KEYS = Array.from({ length: 10 }, (_, i) => `pipelined${i}`);
const KEYS = [...SINGLE_KEYS, ...PIPELINED_KEYS];

/** Sets all keys at one machine. Another one must then show the new value, and its own write behind a read. */
async function writeAndRead(peers: Peers, writer: Peer, reader: Peer): Promise<void> {
  const value = crypto.randomUUID();
  const set = (key: string) => `SET ${key} ${value}`;
  for (const key of SINGLE_KEYS) await peers.ask(writer, set(key));
  await peers.ask(writer, ...PIPELINED_KEYS.map(set));
  const expected = KEYS.map(() => `$36 ${value}`).join(" ");
  const gets = KEYS.map((key) => `GET ${key}`);
  assertEquals(await peers.ask(reader, ...gets), expected);
  // By now the follower has probably heard of the commit, and may serve the keys by itself.
  await pause(200);
  for (const get of gets) assertEquals(await peers.ask(reader, get), `$36 ${value}`);
  assertEquals(await peers.ask(reader, "GET key0", "SET key0 own", "GET key0"), `$36 ${value} +OK $3 own`);
}

async function untilLocal(peers: Peers, reader: Peer): Promise<void> {
  const writer = peers.machines.find((machine) => machine !== reader)!;
  const before = await localReads(peers, reader);
  await eventually(`${reader.place.name} serves reads as a follower`, async () => {
    await writeAndRead(peers, writer, reader);
    return await localReads(peers, reader) > before || undefined;
  });
}

/** The machines that follow at least one slot. */
async function followersOf(peers: Peers): Promise<Peer[]> {
  const owners = peers.owners(await peers.whole());
  return peers.machines.filter((machine) => owners.some((owner) => owner !== machine));
}

for (const [name, layout] of Object.entries(PEERS_LAYOUTS)) {
  const tls = layout.shards !== undefined;
  Deno.test(`followers serve reads: ${name}${tls ? ", with TLS" : ""}`, needs("zookeeper"), async (t) => {
    await using directory = await TempDirectory.make();
    const options = { directory: directory.path, ...layout, tls, flags: FOLLOWERS };
    await using peers = await Peers.prepare(loopbackPlaces(), options);
    await peers.start();

    await t.step("each follower serves reads, and shows every acknowledged write", async () => {
      for (const follower of await followersOf(peers)) await untilLocal(peers, follower);
    });

    await t.step(
      "both checks pass while an owner is killed, and its machine serves reads again",
      async () => {
        await using reads = await ReadCheck.start(peers);
        await using transactions = await ReadCheck.start(peers, "--transactions", "--rate", "10");
        const owner = peers.owners(await peers.whole())[0]!;
        await owner.kill();
        await eventually("another machine owns its slots", async () => {
          const owners = peers.owners(await peers.status());
          return (owners.length > 0 && !owners.includes(owner)) || undefined;
        });
        owner.start();
        await peers.whole();
        for (const follower of await followersOf(peers)) await untilLocal(peers, follower);
        assertGreater(await reads.finish(), 0);
        await transactions.finish();
      },
    );
  });
}

Deno.test(
  "only the machines that have the setting serve reads as followers",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using peers = await Peers.prepare(loopbackPlaces(), { directory: directory.path });
    const [first, second, last] = peers.machines as [Peer, Peer, Peer];
    for (const machine of [first, second]) machine.moreFlags = FOLLOWERS;
    await peers.start();
    await untilLocal(peers, (await followersOf(peers)).find((machine) => machine !== last)!);
    await writeAndRead(peers, first, last);
    assertEquals(await localReads(peers, last), 0);
    const { out } = await peers.kv("config", "reads");
    assertMatch(out, new RegExp(`^reads +confirmed +${last.place.address}:\\d+$`, "m"));
    assertNotMatch(out + (await peers.kv("status")).out, /must match|differs/);
  },
);
