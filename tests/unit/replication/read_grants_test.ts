/** The owner's rules of read leases, staged among three nodes. C is the reader. */

import { assert, assertEquals } from "@std/assert";
import { WANTED_MS } from "../../../core/replication/read_lease.ts";
import { ProposalKind, type ReplicateBatch } from "../../../proto/gen/kv/v1/cluster.ts";
import { cluster } from "../node/cluster.ts";
import { PROMISE_MS, type Setup, type Shape, SLOT, Trio } from "./read_lease_world.ts";

const SETTINGS = ["leased", "confirmed", "followers"] as const;
/** A few messages and fsyncs. */
const MOMENT_MS = 30;
const STRAGGLER = { unfit: "slow-disk" } as const;

/** Stops right after a grant has arrived, when C's lease has the most time left. */
async function reading(setup?: Setup): Promise<Trio> {
  const trio = await Trio.start(setup);
  const grants = grantsOf(trio);
  await trio.msUntil(() => grants.length > 0);
  await trio.world.runMs(5);
  assert(trio.holds);
  return trio;
}

/** Collects the heartbeats that grant leases from now on. */
function grantsOf({ world }: Trio): unknown[] {
  const grants: unknown[] = [];
  world.network.onMessage = ({ message }) => {
    const granted = (message as ReplicateBatch | undefined)?.heartbeat?.grantedReads;
    if (granted !== undefined) grants.push(granted);
  };
  return grants;
}

/** Asserts that `hasGoneOn` becomes true only after C's lease has ended, and within a promise. */
async function assertWaitsForReader(trio: Trio, hasGoneOn: () => boolean): Promise<void> {
  assert(trio.holds);
  await trio.msUntil(hasGoneOn, PROMISE_MS + MOMENT_MS);
  assertEquals(trio.whyNot, "lease-expired");
}

Deno.test("rule 1: a lease is renewed without a gap under writes, and given back when the readers have gone", async () => {
  const trio = await reading();
  const isWritten = trio.write("A");
  await trio.never(() => !trio.holds, 3000);
  assertEquals([isWritten(), trio.listedAt("A")], [true, ["C"]]);
  trio.hasReaders = false;
  await trio.msUntil(() => !trio.holds, WANTED_MS + 500);
  await trio.msUntil(() => trio.listedAt("A").length === 0, MOMENT_MS);
});

Deno.test("rule 1: a reply on a new stream does not give back the lease of the old one", async () => {
  const trio = await reading();
  const { slots } = trio.nodes.A;
  const { readGrants, inSync } = slots.ownership.ownerAt(SLOT);
  const follower = inSync.followers.find(({ ref }) => ref.id === "C")!;
  // Only the owner's end has broken. The first heartbeat of its next stream precedes the query.
  follower.interrupt();
  readGrants.replied(follower, 99, false, trio.nowMs);
  assertEquals([trio.holds, trio.listedAt("A")], [true, ["C"]]);
});

Deno.test("rule 2: a follower outside the in-sync set gets no lease", async () => {
  const trio = await Trio.start({ isr: ["A", "B"] });
  await trio.never(() => trio.holds);
  trio.offer({});
  await trio.msUntil(() => trio.holds);
});

Deno.test("rule 2: a read lease ends no later than the owner's own", async () => {
  const trio = await reading();
  trio.isolate("B");
  await trio.never(() => trio.holds && !trio.serves("A"), PROMISE_MS);
  assert(!trio.serves("A"));
});

Deno.test("rule 2: an owner whose clocks have jumped apart grants nothing", async () => {
  const trio = await reading();
  const grants = grantsOf(trio);
  trio.nodes.A.clock.wallJumps(5000);
  // A new ring makes it send a heartbeat at once.
  trio.offer({});
  assertEquals(grants, []);
  await trio.msUntil(() => grants.length > 0);
});

Deno.test("rule 2: a new owner grants nothing until it serves", async () => {
  const trio = await reading();
  trio.isolate("A");
  trio.offer({ owner: "B", epoch: 2, isr: ["B", "C"] }, ["B", "C"]);
  await trio.msUntil(() => trio.holds);
  assert(trio.serves("B"));
});

Deno.test("rule 3: a lease ends at a later epoch, and with its stream", async () => {
  const deposed = await reading();
  deposed.nodes.C.slots.ownership.heard(SLOT, 2);
  assertEquals(deposed.whyNot, "not-following");
  const trio = await reading();
  trio.nodes.A.slots.replicator.stop();
  await trio.msUntil(() => trio.whyNot === "not-following", MOMENT_MS);
});

Deno.test("rule 4: a follower that lacks the owner's ring loses its lease, until it has that ring", async () => {
  const trio = await reading();
  const ring = trio.offer({}, ["A", "B"]);
  await trio.msUntil(() => !trio.holds, PROMISE_MS);
  await trio.never(() => trio.holds, 500);
  trio.nodes.C.rings.offer(ring);
  await trio.msUntil(() => trio.holds);
});

Deno.test("rules 5 and 6: no write commits without a reader until its lease has ended, even if the owner's clock is fast", async () => {
  for (const rate of [1, 1.1]) {
    const trio = await reading({ rate });
    trio.isolate("C");
    trio.offer({ isr: ["A", "B"], marks: { C: STRAGGLER } }, ["A", "B"]);
    await assertWaitsForReader(trio, trio.write("A"));
  }
});

Deno.test("rule 6: commits go on as soon as a removed reader gives its lease back", async () => {
  const trio = await reading();
  trio.offer({ isr: ["A", "B"], marks: { C: STRAGGLER } });
  const isWritten = trio.write("A");
  await trio.never(isWritten, MOMENT_MS);
  trio.nodes.C.slots.replica.isStopping = true;
  await trio.msUntil(() => trio.whyNot === "no-lease");
  await trio.msUntil(isWritten, MOMENT_MS);
});

Deno.test("rules 5 and 6: an owner that gets a new epoch waits for its own readers before it starts", async () => {
  const trio = await reading();
  trio.isolate("C");
  trio.offer({ epoch: 2, isr: ["A", "B"] }, ["A", "B"]);
  await assertWaitsForReader(trio, () => trio.serves("A"));
});

Deno.test("rule 7: a successor waits for the former owner's readers, whatever its own setting", async () => {
  for (const B of SETTINGS) {
    const trio = await reading({ reads: { B } });
    trio.isolate("C");
    trio.offer({ owner: "B", epoch: 2, isr: ["A", "B"] }, ["A", "B"]);
    await assertWaitsForReader(trio, () => trio.serves("B"));
  }
});

Deno.test("rule 7: a reader that becomes the successor does not list itself", async () => {
  const trio = await reading();
  trio.offer({ owner: "C", epoch: 2 });
  await trio.msUntil(() => trio.serves("C"), MOMENT_MS);
  assertEquals(trio.listedAt("C"), []);
});

Deno.test("rule 7: a successor starts at once if the readers stay in sync", async () => {
  const trio = await reading();
  trio.offer({ owner: "B", epoch: 2 });
  await trio.msUntil(() => trio.serves("B"), MOMENT_MS);
  await trio.msUntil(trio.write("B"), MOMENT_MS);
  await trio.msUntil(() => trio.holds, PROMISE_MS);
});

Deno.test("rule 8: a follower does not join while a read lease outlasts its promise", async () => {
  const isr = ["A", "C"] as const;
  const trio = await reading({ isr, marks: { B: STRAGGLER } });
  let isAdded = false;
  trio.onProposal = ({ kind }) => isAdded ||= kind === ProposalKind.ADD;
  trio.isolate("B");
  // The owner's lease from B still holds, but C's has been renewed twice since.
  await trio.world.runMs(320);
  trio.offer({ isr });
  await trio.never(() => isAdded, PROMISE_MS);
  trio.world.network.healAll();
  await trio.msUntil(() => isAdded);
});

Deno.test("rule 8: grants pause for a follower whose promises always arrive later than the reader's", async () => {
  const isr = ["A", "C"] as const;
  const trio = await reading({ isr, marks: { B: STRAGGLER } });
  let isAdded = false;
  trio.onProposal = ({ kind }) => isAdded ||= kind === ProposalKind.ADD;
  trio.world.network.slow("B", "A", 200);
  await trio.world.runMs(1000);
  trio.offer({ isr });
  await trio.msUntil(() => isAdded, PROMISE_MS);
  trio.offer({});
  await trio.world.runMs(PROMISE_MS);
  await trio.msUntil(() => trio.holds);
});

for (const delayMs of [350, 500, 650, 800]) {
  Deno.test(`a distant follower joins beside a reader, the first time that commits wait (${delayMs} ms)`, async () => {
    const isr = ["A", "C"] as const;
    const trio = await Trio.start({ isr, marks: { B: STRAGGLER }, stragglers: "stay" });
    const { slots, clock } = trio.nodes.A;
    const owner = slots.ownership.ownerAt(SLOT);
    trio.world.network.slow("B", "A", delayMs);
    await trio.world.runMs(3000);
    clock.every(40, () => trio.write("A"));
    await trio.world.runMs(1000);
    let isAdded = false;
    trio.onProposal = ({ kind }) => isAdded ||= kind === ProposalKind.ADD;
    trio.offer({ isr });
    await trio.msUntil(() => owner.joinerWait.follower !== undefined, 10_000);
    const withheld: unknown[] = [];
    await trio.msUntil(() => {
      if (isAdded || owner.joinerWait.follower === undefined) return true;
      withheld.push(owner.readGrants.withheld);
      return false;
    });
    assert(isAdded);
    assertEquals(new Set(withheld), new Set(["all"]), "no grant resumes while commits wait");
    await trio.world.runMs(PROMISE_MS / 2);
    assertEquals(owner.readGrants.withheld, undefined);
  });
}

Deno.test("a forced owner waits for the leases that it has promised nothing about", async () => {
  const trio = await reading({ isr: ["A", "C"], marks: { B: STRAGGLER } });
  trio.isolate("B");
  await trio.world.runMs(2 * PROMISE_MS);
  trio.isolate("A");
  trio.offer({ owner: "B", epoch: 2, lineage: 2, isr: ["B"] }, ["B"]);
  assert(trio.holds);
  await trio.msUntil(() => trio.serves("B"));
  assert(!trio.holds);
});

for (const [what, C] of [["a straggler", STRAGGLER], ["a drained node", { leaving: true }]] as const) {
  Deno.test(`unhurried removal: the lease of ${what} ends first, and no write waits`, async () => {
    const trio = await reading();
    const shape: Shape = { marks: { C } };
    let isRemoved = false;
    trio.onProposal = ({ kind }) => isRemoved ||= kind === ProposalKind.REMOVE;
    trio.offer(shape);
    await trio.msUntil(() => isRemoved);
    assertEquals([trio.holds, trio.listedAt("A")], [false, []]);
    trio.offer({ ...shape, isr: ["A", "B"] });
    await trio.msUntil(trio.write("A"), MOMENT_MS);
  });
}

Deno.test("an owner with reads: confirmed grants leases too", async () => {
  const trio = await Trio.start({ reads: { A: "confirmed" } });
  await trio.msUntil(() => trio.holds);
});

Deno.test("the owner hears of the rows that a follower has read", async () => {
  const trio = await reading();
  const heard: unknown[] = [];
  trio.nodes.A.slots.replicator.onKeysRead((...row) => heard.push(row));
  trio.nodes.C.slots.replica.readLeases.noteRead(SLOT, "caf\xe9");
  await trio.world.runMs(PROMISE_MS);
  assertEquals(heard, [[SLOT, "caf\xe9"]]);
});

/** The pause of a write, in simulated time, when a standby is killed `afterMs` into a period of heartbeats. */
async function pauseMs(hasReaders: boolean, afterMs: number): Promise<number> {
  const { stage } = await cluster({ msn: 1, reads: "followers" });
  const { scheduler, standbys: [victim] } = stage.cluster;
  const { readLeases } = victim!.program!.replica(SLOT)!;
  await stage.put("k", "before");
  if (hasReaders) readLeases.want();
  await stage.pass(2000 + afterMs);
  const whyNot = readLeases.whyNot(SLOT, victim!.clock!.monotonicMs(), victim!.clock!.wallMs());
  assertEquals(whyNot, hasReaders ? undefined : "no-lease");
  victim!.kill("process");
  const killedMs = scheduler.nowMs;
  assertEquals((await stage.put("k", "after")).kind, "written");
  return scheduler.nowMs - killedMs;
}

Deno.test("writes pause at most 0.3 s longer when a reader is killed", async () => {
  for (let afterMs = 0; afterMs < 150; afterMs += 30) {
    const longerMs = await pauseMs(true, afterMs) - await pauseMs(false, afterMs);
    assert(longerMs <= 300, `${longerMs} ms longer`);
  }
});
