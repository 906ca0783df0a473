/** Directories that release 0.1 has written are migrated on the simulated disk, with crashes and corruption. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { checkDiskSpace, Migration } from "../../../core/upgrade/directory.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { ringFromJson } from "../../../core/ring/document.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { Engine } from "../../../core/storage/engine.ts";
import { binary, type Fixture, loadFixture, unpack } from "../../releases/fixtures.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";

const NODE = "node";
const up = loadFixture("0.1-up");
const powerLosses = loadFixture("0.1-power-losses");

function diskWith(fixture: Fixture, part: string, seed = 1): SimDisk {
  const disk = new SimDisk(new TestClock(), seeded(seed));
  unpack(fixture, disk, NODE, part);
  return disk;
}

const portsOf = (disk: SimDisk) => ({ clock: disk.clock, random: disk.random, disk, log: () => {} });
const filesOn = (disk: SimDisk) => disk.paths().map((path) => [path, binary(disk.content(path))]);

/** Does what a node does at its start. */
async function start(disk: SimDisk): Promise<Engine> {
  {
    using migration = await Migration.prepare(portsOf(disk), NODE);
    await migration?.run();
  }
  const identity = `${NODE}/identity.json`;
  const settings = disk.exists(identity)
    ? JSON.parse(binary(disk.content(identity))).settings
    : { msn: 13, hash: "fnv1a32", levels: 1 };
  const limits = { reserveBytes: 0, scrubBytesPerSecond: 0, segmentBytes: 4096 };
  return await Engine.open({ ...portsOf(disk), directory: NODE, clusterId: undefined, settings, limits });
}

/** The state with all records committed, in the form in which the old engine's was recorded. */
function stateOf(engine: Engine): unknown[] {
  return Array.from({ length: 13 }, (_, slot): unknown[] => {
    const { lastLsn, lastEpoch, damage, keys } = engine.slot(slot);
    if (damage !== undefined) return [[slot, lastLsn, "incomplete"]];
    if (lastLsn === 0) return [];
    engine.commit(slot, lastLsn);
    const entries = ["k0", "k1", "k2", "k3", "k4"].flatMap((key) => {
      const entry = engine.read(slot, key);
      return entry === undefined ? [] : [[key, entry.version, binary(entry.value)]];
    });
    assert(keys <= 5 && engine.slot(slot).keys === entries.length, "there are no other keys");
    const sessions = engine.sessions(slot);
    const clients = sessions.saved().map(([id, lowest, results]) => [
      id,
      lowest,
      results.map(([sequence, { lsn, epoch, outcome }]) => [sequence, { lsn, epoch, outcome }]),
    ]);
    return [[slot, lastLsn, lastEpoch, entries, sessions.forgotten, [...clients]]];
  }).flat();
}

/** A standby of the fixture replicates every slot. */
function assertHasAllKeys(engine: Engine): void {
  let keys = 0;
  for (let slot = 0; slot < 137; slot++) {
    engine.commit(slot, engine.slot(slot).lastLsn);
    keys += engine.slot(slot).keys;
  }
  const found = up.entries.map(({ key }) => {
    const entry = engine.read(fnv1a32Binary(key) % 137, key);
    return entry && { key, value: binary(entry.value), version: entry.version };
  });
  assertEquals([found, keys], [[...up.entries], up.entries.length]);
}

Deno.test("migration: after a power loss, a directory has the state that the old release reads from it", async () => {
  for (const [seed, state] of Object.entries(powerLosses.notes)) {
    const engine = await start(diskWith(powerLosses, `${seed}/node/`));
    assertEquals(stateOf(engine), JSON.parse(state), `directory ${seed}`);
  }
});

Deno.test("migration: keys, versions, identity and saved ring stay, and the old files go", async () => {
  const disk = diskWith(up, "sb1/");
  const { nodeId, clusterId, incarnation } = JSON.parse(binary(disk.content(`${NODE}/identity.json`)));
  const old = disk.paths().filter((path) => /\/(files|log)\//.test(path));
  const engine = await start(disk);
  assertHasAllKeys(engine);
  assertEquals([engine.nodeId, engine.clusterId], [nodeId, clusterId]);
  assert(engine.incarnation > incarnation);
  assertEquals(ringFromJson(binary(disk.content(`${NODE}/ring.json`))).clusterId, clusterId);
  await engine.close();
  assertEquals(old.filter((path) => disk.exists(path)), []);
  assertEquals(await Migration.prepare(portsOf(disk), NODE), undefined);
});

Deno.test("migration: uncommitted records stay uncommitted", async () => {
  let uncommitted = 0;
  for (const seed of Object.keys(powerLosses.notes)) {
    const engine = await start(diskWith(powerLosses, `${seed}/node/`));
    for (let slot = 0; slot < 13; slot++) uncommitted += engine.slot(slot).tail.length;
  }
  assert(uncommitted > 0);
});

/** Cuts the power at each change of the disk during a start, and again during the next start. */
async function crashAtEveryWrite(
  fixture: Fixture,
  part: string,
  check: (engine: Engine) => void,
): Promise<void> {
  const startUntilCrash = (disk: SimDisk, changes: number) => {
    disk.faults.changesLeft = changes;
    return start(disk).catch((error) => assert(disk.dead, error));
  };
  for (let changes = 0;; changes++) {
    const disk = diskWith(fixture, part, changes);
    await startUntilCrash(disk, changes);
    if (!disk.dead) return assert(changes > 10, "the start has written something");
    check(await start(disk.afterPowerLoss(() => 0)));
    // The process is killed, so its writes stay in the page cache. The power then fails during the next start.
    const again = changes % 2 === 0 ? disk.kill() : disk.crash();
    await startUntilCrash(again, again.random.below(changes + 5));
    check(await start(again.crash()));
  }
}

Deno.test("migration: a crash at any write loses nothing", async () => {
  await crashAtEveryWrite(up, "sb1/", assertHasAllKeys);
  for (const seed of ["2", "3"]) {
    const state = JSON.parse(powerLosses.notes[seed]!);
    await crashAtEveryWrite(powerLosses, `${seed}/node/`, (engine) => assertEquals(stateOf(engine), state));
  }
});

Deno.test("migration: a flipped bit or a lost file does no harm, or the directory is refused unchanged", async () => {
  const original = diskWith(up, "sb1/");
  // A kill right after a write leaves no later mark that it was fsynced, so rot there looks like a torn tail.
  const lastGroup = (path: string) => binary(original.content(path)).lastIndexOf("KVGP");
  const random = seeded(7);
  const refused = new Set<string>();
  for (const path of original.paths().filter((path) => original.content(path).length > 0)) {
    const isLog = path.includes("/log/");
    const length = isLog ? lastGroup(path) - 200 : original.content(path).length;
    for (let round = 0; round < (isLog ? 12 : 3); round++) {
      const disk = original.copy();
      if (round === 0 && !path.endsWith("/checkpoint")) disk.remove(path);
      else disk.flip(path, random.below(length), random.below(8));
      const before = filesOn(disk);
      const outcome = await start(disk).catch((error: unknown) => error);
      if (outcome instanceof Engine) assertHasAllKeys(outcome);
      else if (outcome instanceof KvError) {
        assertEquals([outcome.code, filesOn(disk)], ["damaged", before]);
        assertStringIncludes(outcome.message, isLog ? `${NODE}/log` : path);
        refused.add(path.split("/")[1]!);
      } else throw outcome;
    }
  }
  assertEquals([...refused], ["files", "identity.json", "log"]);
});

Deno.test("migration: a full disk leaves the old directory, and the next start succeeds", async () => {
  const disk = diskWith(up, "sb1/");
  const before = filesOn(disk);
  disk.faults.capacityBytes = disk.usedBytes() + 20_000;
  {
    using migration = await Migration.prepare(portsOf(disk), NODE);
    await assertRejects(
      () => Promise.try(checkDiskSpace, disk, [migration!]),
      KvError,
      "MiB of free disk space",
    );
    assertEquals((await assertRejects(() => migration!.run(), KvError)).code, "disk-full");
  }
  assertEquals(filesOn(disk), before);
  disk.faults.capacityBytes = Infinity;
  assertHasAllKeys(await start(disk));
});

Deno.test("migration: a directory that the old release still uses is refused", async () => {
  const disk = diskWith(up, "sb1/");
  const unlock = disk.lock(`${NODE}/lock`);
  await assertRejects(
    () => start(disk),
    KvError,
    `a server of release 0.1 still uses the directory node`,
  );
  unlock();
  assertHasAllKeys(await start(disk));
});
