/**
 * The pure parts of replication: where logs diverge, the in-sync set, proposals to the master, and recent records.
 */

import { assert, assertEquals } from "@std/assert";
import { Uncommitted } from "../../../core/replication/pending.ts";
import { InSyncSet } from "../../../core/replication/in_sync_set.ts";
import { DueMarks, forkOf, type Owner, Progress } from "../../../core/replication/progress.ts";
import { nextChange, type OwnedChange } from "../../../core/replication/changes.ts";
import { Rounds } from "../../../core/replication/rounds.ts";
import { chooseForgotten, forgetRecord } from "../../../core/replication/retries.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import type { NodeRef, SlotEntry } from "../../../core/ring/ring.ts";
import { MESSAGE_BYTES_MAX } from "../../../core/rpc/messages.ts";
import { CLIENT_ID_BYTES, ClientSessions } from "../../../core/storage/entries/sessions.ts";
import { RecentRecords } from "../../../core/storage/log/recent.ts";
import { encoded, joined, type LogRecord, RecordKind, recordsOf } from "../../../core/storage/log/record.ts";
import { ProposalKind, type SlotPosition } from "../../../proto/gen/kv/v1/cluster.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { fieldsOf, nextGroup, openOn, put } from "../storage/world.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { NO_LEASES, unheard } from "./world.ts";

const SELF: NodeRef = { id: "self", incarnation: 1 };
const A: NodeRef = { id: "a", incarnation: 1 };
const B: NodeRef = { id: "b", incarnation: 1 };
const C: NodeRef = { id: "c", incarnation: 1 };
const LIMITS = { promiseMs: 600, lagMsMax: 5000 };

/** The history of a log that was stored before 0.5. */
function withoutTerms(lastLsn: number) {
  return () => ({ terms: [], lastLsn });
}

const OWNER: Owner = {
  isUnconfirmed: false,
  asks: 0,
  durableLsn: Infinity,
  members: [SELF],
  historyFrom: withoutTerms(0),
  outrun: () => false,
  readGrants: { replied: () => {}, grant: () => 0 },
  ...{ slot: 0, epoch: 3, lineage: 0, state: "serving", lastLsn: 0, committedLsn: 0, writtenLsn: 0 },
  ...{ epochAt: () => undefined, recordAt: () => undefined },
  ...{
    leaseRenewed: () => {},
    confirmedBy: () => {},
    released: () => {},
    answer: () => {},
    advance: () => {},
  },
};

function entry(isrSeq: number, ...isr: NodeRef[]): SlotEntry {
  return { owner: SELF, epoch: 3, isr: [SELF, ...isr], isrSeq };
}

function record(slot: number, epoch: number, lsn: number): LogRecord {
  const value = new Uint8Array(lsn % 7).fill(lsn);
  const id = { clientId: "0123456789abcdef", sequence: lsn, lowestUnfinished: 1, outcome: 1, requestHash: 3 };
  return { kind: RecordKind.Put, slot, epoch, lsn, key: `k${lsn}`, hash: 5, value, expiresAtMs: lsn, ...id };
}

/** A log as the epochs of its records, LSN 1 first, and where it is followed from. */
function position(epochs: readonly number[], committedLsn: number): SlotPosition {
  const runEpochs = [epochs[committedLsn - 1] ?? 0];
  const runLsns = [committedLsn];
  for (let lsn = committedLsn + 1; lsn <= epochs.length; lsn++) {
    const epoch = epochs[lsn - 1]!;
    if (epoch === runEpochs.at(-1)) runLsns[runLsns.length - 1] = lsn;
    else {
      runEpochs.push(epoch);
      runLsns.push(lsn);
    }
  }
  return { slot: 0, epoch: 9, committedLsn, damaged: false, runEpochs, runLsns };
}

Deno.test("fork: logs without terms diverge after the last record with the same epoch, as comparing all records says", () => {
  const random = new SeededRandom(3);
  for (let run = 0; run < 3000; run++) {
    // Two logs with a common prefix of rising epochs, and different epochs after it.
    const shared: number[] = [];
    for (let epoch = 1; shared.length < 4;) random.below(3) === 0 ? epoch++ : shared.push(epoch);
    const last = shared.at(-1)!;
    const tail = (epoch: number) => Array.from({ length: random.below(4) }, () => epoch);
    const ours = [...shared, ...tail(last + 1), ...tail(last + 3)];
    const theirs = [...shared, ...tail(last + 2), ...tail(last + 4)];
    const ourCommitted = random.below(shared.length + 1);
    const theirCommitted = random.below(shared.length + 1);
    const known = {
      lastLsn: ours.length,
      committedLsn: ourCommitted,
      historyFrom: withoutTerms(ours.length),
      epochAt: (lsn: number) => lsn >= ourCommitted ? (lsn === 0 ? 0 : ours[lsn - 1]) : undefined,
    };
    const fork = forkOf(known, position(theirs, theirCommitted));
    let naive = 0;
    while (naive < ours.length && naive < theirs.length && ours[naive] === theirs[naive]) naive++;
    assertEquals(fork, naive);
  }
});

Deno.test("fork: is found where both logs have skipped billions of LSNs after it", () => {
  // Both have LSNs 1 to 5 of epoch 1. Then their owner skipped in that epoch, and ours in epoch 2.
  let looks = 0;
  const epochAt = (lsn: number) => {
    assert(++looks < 100, "it looks at every LSN");
    return lsn > 5 ? 2 : 1;
  };
  const theirs = { ...position([], 0), committedLsn: 3, runEpochs: [1], runLsns: [4e9 + 9] };
  assertEquals(
    forkOf({ lastLsn: 4e9 + 7, committedLsn: 2, historyFrom: withoutTerms(4e9 + 7), epochAt }, theirs),
    5,
  );
});

Deno.test("fork: a follower that has committed records that the owner lacks has another history", () => {
  const epochAt = (lsn: number) => lsn === 5 ? 2 : undefined;
  const known = { lastLsn: 5, committedLsn: 5, historyFrom: withoutTerms(5), epochAt };
  assertEquals(forkOf(known, position([1, 1, 1, 1, 3, 3, 3], 7)), undefined);
});

Deno.test("in sync: a proposed follower counts until a ring above its isrSeq is seen", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5), [A], 0);
  assertEquals(set.ackedLsn(), Infinity);
  set.propose(set.followers[0]!);
  assertEquals(set.ackedLsn(), 0);
  set.adopt(entry(5), [A], 0);
  assertEquals(set.ackedLsn(), 0, "the same isrSeq decides nothing");
  set.adopt(entry(6), [A], 0);
  assertEquals(set.ackedLsn(), Infinity);
  set.adopt(entry(7, A), [A], 0);
  assertEquals(set.ackedLsn(), 0);
});

Deno.test("in sync: a proposed follower that the ring does not want any more counts as well", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5), [A], 0);
  set.propose(set.followers[0]!);
  set.adopt(entry(5), [], 0);
  assertEquals(set.effective.map(({ ref }) => ref.id), ["a"]);
  set.adopt(entry(6), [], 0);
  assertEquals(set.followers, []);
});

Deno.test("in sync: a restarted member has granted no lease and acknowledged nothing", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5, A), [A], 0);
  set.leaseRenewed(set.followers[0]!, 100, 100);
  set.followers[0]!.ackedLsn = 7;
  assertEquals([set.leaseUntilMs, set.ackedLsn()], [100, 7]);
  const again = { ...A, incarnation: 2 };
  set.adopt(entry(6, again), [again], 0);
  assertEquals([set.leaseUntilMs, set.ackedLsn()], [0, 0]);
});

Deno.test("progress: a more complete replica is queried again when its owner has started regardless", () => {
  const owner = { ...OWNER, isUnconfirmed: true };
  const progress = new Progress(owner, A, 0);
  progress.inRing = true;
  progress.ask(0);
  assertEquals(progress.catchUp(position([1], 0), 0), { kind: "ahead" });
  progress.recheck();
  assertEquals(progress.ask(0), false, "it is to take over");
  owner.isUnconfirmed = false;
  progress.recheck();
  assertEquals(progress.ask(0), true);
});

Deno.test("uncommitted: a slot with a small backlog is not blocked by those that fill the bound, up to twice the bound", () => {
  const held = new Uncommitted(64_000);
  const bytes = held.take(63_000);
  assertEquals([held.mayTake(63_000), held.mayTake(0)], [true, true]);
  const more = held.take(2000);
  assertEquals([held.mayTake(63_000), held.mayTake(1000), held.mayTake(999)], [false, false, true]);
  held.take(64_000);
  assertEquals(held.mayTake(0), false);
  held.giveBack(bytes + more);
  assertEquals(held.mayTake(64_000), false, "what is left is still above the bound");
  assertEquals(held.mayTake(0), true);
});

Deno.test("due: the marks give the log position of a given time ago; pauses of this process do not count", () => {
  const due = new DueMarks();
  assertEquals(due.through(5000, 1000), 0);
  for (const [lsn, atMs] of [[3, 0], [3, 150], [7, 300], [9, 450]] as const) due.note(lsn, atMs, 2000);
  const at = (nowMs: number) => due.through(nowMs, 1000);
  assertEquals([at(999), at(1000), at(1299), at(1300), at(1449)], [0, 3, 3, 7, 7]);
  assertEquals(due.through(2299, 2000), 3);
  due.forgive(500, 1449);
  assertEquals([at(1799), at(1949), at(1950)], [3, 7, 9]);
  due.note(9, 2900, 2000);
  assertEquals([due.through(2900, 2000), due.through(2900, 3000)], [7, 0], "older marks are gone");
});

/** A slot whose members must have come so far: without pause, and at all. */
function slotOf(inSync: InSyncSet, soonLsn: number, lateLsn: number, state: Owner["state"] = "serving") {
  const due = new DueMarks();
  due.through = (_, agoMs) => agoMs === LIMITS.lagMsMax ? lateLsn : soonLsn;
  const election = { waitsForCopies: false, isUnrecorded: false, outrunBy: undefined };
  return { inSync, due, neededLsn: 4, state, election };
}

Deno.test("changes: broken members leave first, followers that caught up enter, the successor takes over last", () => {
  const set = new InSyncSet(OWNER, SELF);
  const wanted = { owner: B, superfluous: [] };
  const change = (lateLsn: number, nowMs: number, soonLsn = lateLsn) =>
    nextChange(slotOf(set, soonLsn, lateLsn), wanted, LIMITS, nowMs);
  set.adopt(entry(5, A), [A, B], 0);
  const [a, b] = set.followers;
  assertEquals(change(0, 100), undefined, "there was no time to connect yet");
  assertEquals(change(0, 300), { kind: ProposalKind.REMOVE, follower: a!, reason: "it cannot be reached" });
  const alive = { downSinceMs: undefined, askedMs: undefined, leaseUntilMs: 900, phase: "streaming" };
  for (const follower of [a!, b!]) Object.assign(follower, alive);
  assertEquals(change(0, 400), undefined, "b has not caught up");
  b!.ackedLsn = 4;
  assertEquals(change(0, 400), { kind: ProposalKind.ADD, follower: b! });
  set.adopt(entry(6, A, B), [A, B], 400);
  assertEquals(change(0, 400), { kind: ProposalKind.HAND_OVER, follower: b! });
  assertEquals(change(0, 899), { kind: ProposalKind.HAND_OVER, follower: b! });
  const stalled = { kind: ProposalKind.REMOVE, follower: a!, reason: "it acknowledges nothing" };
  const slow = { kind: ProposalKind.REMOVE, follower: a!, reason: "it is too slow" };
  assertEquals([change(0, 899, 1)?.kind, change(1, 899)], [ProposalKind.HAND_OVER, slow]);
  a!.leaseUntilMs = b!.leaseUntilMs = 2000;
  assertEquals(change(0, 1000, 1), stalled);
  a!.ackedMs = 1;
  assertEquals(change(0, 1000, 1)?.kind, ProposalKind.HAND_OVER);
  a!.askedMs = 400;
  const silent = { kind: ProposalKind.REMOVE, follower: a!, reason: "it replies to no heartbeat" };
  assertEquals(change(0, 1000), silent);
});

Deno.test("changes: a member that minInSync needs leaves only after it has blocked reads for 3 s", () => {
  const set = new InSyncSet(OWNER, SELF);
  const change = (minInSync: number, nowMs: number) =>
    nextChange(slotOf(set, 1, 1), { owner: SELF, superfluous: [], minInSync }, LIMITS, nowMs)?.reason;
  set.adopt(entry(5, A), [A], 0);
  const a = set.followers[0]!;
  Object.assign(a, {
    downSinceMs: undefined,
    isAbsent: false,
    phase: "streaming",
    ackedLsn: 1,
    isStopping: true,
  });
  assertEquals([change(1, 100), change(2, 100)], ["its node stops", undefined]);
  Object.assign(a, { ackedLsn: 0, isStopping: false });
  assertEquals([change(1, 60_000), change(2, 60_000)], ["it acknowledges nothing", undefined]);
  Object.assign(a, { downSinceMs: 60_000, isAbsent: true });
  assertEquals([change(2, 62_999), change(2, 63_000)], [undefined, "it cannot be reached"]);
  Object.assign(a, { downSinceMs: undefined, phase: "unusable" });
  assertEquals(change(2, 63_000), "its replica is unusable");
});

Deno.test("changes: a node that receives snapshots enters when it has all, or if the owner is the only member", () => {
  const set = new InSyncSet(OWNER, SELF);
  const alive = { downSinceMs: undefined, leaseUntilMs: 900, phase: "streaming", ackedLsn: 4 };
  const change = (fetching: NodeRef[]) =>
    nextChange(slotOf(set, 4, 4), { owner: SELF, superfluous: [], fetching }, LIMITS, 100)?.follower.ref;
  set.adopt(entry(5, A), [A, B], 0);
  for (const follower of set.followers) Object.assign(follower, alive);
  assertEquals([change([B]), change([C]), change([])], [undefined, B, B]);
  set.adopt(entry(6), [B], 0);
  assertEquals(change([B]), B);
});

Deno.test("changes: the previous owner stays in sync until the new one serves", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5, A), [A], 0);
  const alive = { downSinceMs: undefined, leaseUntilMs: 900, phase: "streaming", ackedLsn: 4 };
  Object.assign(set.followers[0]!, alive);
  const change = (state: Owner["state"]) =>
    nextChange(slotOf(set, 4, 4, state), { owner: SELF, superfluous: [A] }, LIMITS, 100);
  assertEquals(change("starting"), undefined);
  assertEquals(change("serving")?.kind, ProposalKind.REMOVE);
});

Deno.test("changes: a node that leaves does not wait for a dead one, if a second replica stays", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5, A, B), [A, B, C], 0);
  const alive = { downSinceMs: undefined, leaseUntilMs: 9000, phase: "streaming", ackedLsn: 4 };
  const [a, b, c] = set.followers;
  for (const follower of [a!, b!]) Object.assign(follower, alive);
  const removed = (superfluous: NodeRef[], leaving: NodeRef[]) =>
    nextChange(slotOf(set, 4, 4), { owner: SELF, superfluous, leaving }, LIMITS, 1000)?.follower;
  assertEquals(c!.isDown(1000), true);
  assertEquals([removed([A], [A]), removed([A], []), removed([A, B], [A])], [a, undefined, undefined]);
  Object.assign(c!, { ...alive, ackedLsn: 1 });
  assertEquals(removed([A], [A]), undefined, "c is catching up");
});

Deno.test("changes: a replica that is refused or no longer wanted is removed, and blocks no other", () => {
  const set = new InSyncSet(OWNER, SELF);
  set.adopt(entry(5, A), [A, B, C], 0);
  const alive = { downSinceMs: undefined, leaseUntilMs: 9000, phase: "streaming", ackedLsn: 4 };
  for (const follower of set.followers) Object.assign(follower, alive);
  const [a, b, c] = set.followers;
  const change = (nowMs: number, superfluous: NodeRef[] = []) => {
    const found = nextChange(slotOf(set, 4, 4), { owner: A, superfluous }, LIMITS, nowMs);
    if (found?.kind === ProposalKind.ADD) set.propose(found.follower);
    return { kind: found?.kind, follower: found?.follower };
  };
  assertEquals(change(1000), { kind: ProposalKind.ADD, follower: b });
  assertEquals(change(1500), { kind: ProposalKind.ADD, follower: b }, "as long as the master says nothing");
  b!.refused(1500);
  assertEquals(change(1500), { kind: ProposalKind.REMOVE, follower: b });
  assertEquals(b!.counts, true, "the proposal may still be on its way");
  set.adopt(entry(6, A), [A, B, C], 1500);
  assertEquals([b!.counts, change(1600)], [false, { kind: ProposalKind.ADD, follower: c }]);
  assertEquals(change(1600, [C]), { kind: ProposalKind.REMOVE, follower: c });
  set.adopt(entry(7, A), [A, B], 1600);
  assertEquals(change(2499), { kind: ProposalKind.HAND_OVER, follower: a });
  a!.refused(2499);
  assertEquals(change(2499), { kind: undefined, follower: undefined });
  assertEquals(change(2500), { kind: ProposalKind.ADD, follower: b }, "a second later it is proposed anew");
});

Deno.test("batch: records survive a round trip", () => {
  const records = Array.from({ length: 50 }, (_, i) => record(i % 3, 2, i + 1));
  assertEquals([...recordsOf(joined(records.map(encoded)))].map(fieldsOf), records);
});

Deno.test("recent records: the newest of all slots stay, without gaps, within the bound", () => {
  const random = new SeededRandom(5);
  const recent = new RecentRecords(20_000);
  const last = [0, 0, 0];
  for (let i = 0; i < 20_000; i++) {
    const slot = random.below(3);
    if (random.below(500) === 0) last[slot]! += 10; // another owner had the slot in between
    recent.add(slot, [encoded(record(slot, 1, ++last[slot]!))]);
  }
  for (const slot of [0, 1, 2]) {
    assertEquals(fieldsOf(recent.at(slot, last[slot]!)!), record(slot, 1, last[slot]!));
    assertEquals(recent.at(slot, last[slot]! + 1), undefined);
    let kept = 0;
    while (recent.at(slot, last[slot]! - kept)?.lsn === last[slot]! - kept) kept++;
    assert(kept > 0 && kept < 200, `${kept} of slot ${slot}`);
  }
});

Deno.test("bookkeeping: a record that drops very many clients still fits into a message", () => {
  const sessions = new ClientSessions();
  const clients = Array.from(
    { length: 150_000 },
    (_, i) => [`${i}`.padStart(CLIENT_ID_BYTES), 1, []] as const,
  );
  sessions.replace({ forgotten: "", clients });
  const record = forgetRecord(1, 1, 1, chooseForgotten(sessions, 1000, () => false));
  assert(encoded(record).byteLength < MESSAGE_BYTES_MAX / 2);
  sessions.apply(record);
  assert(sessions.size < 150_000);
});

const OWNER_NODE = { id: "a", incarnation: 1 };
const OTHER = { id: "b", incarnation: 1 };
const SLOT = 1;

Deno.test("progress: a follower that lacks only recent records gets them from memory, even if its last one is not there", async () => {
  const clock = new TestClock();
  const engine = await openOn(new SimDisk(clock, seeded(7)));
  const recent = new RecentRecords(256);
  const parts = {
    self: OWNER_NODE,
    engine,
    clock,
    clientsMax: 1,
    minInSync: 1,
    waitForCopiesMs: 0,
    leases: NO_LEASES,
  };
  const owner = new SlotOwner(
    { ...parts, recent, uncommitted: new Uncommitted(1 << 20), ...unheard(clock) },
    SLOT,
    1,
  );
  const entry = {
    owner: OWNER_NODE,
    epoch: 1,
    isrSeq: 1,
    isr: [OWNER_NODE],
    lineage: 0,
  };
  owner.adopt(entry, []);
  await nextGroup(engine);
  owner.advance();
  const write = async (key: string) => {
    put(engine, SLOT, key, "value");
    await nextGroup(engine);
    owner.advance();
    return engine.slot(SLOT).lastLsn;
  };
  const old = await write("too old to be kept in memory");
  owner.adopt(entry, [OTHER]);
  const later = await write("while it was down");
  assertEquals([recent.at(SLOT, old), recent.at(SLOT, later)?.lsn], [undefined, later]);
  const progress = new Progress(owner, OTHER, 0);
  const history = { ...owner.historyFrom(0), lastLsn: old };
  const position = { slot: SLOT, epoch: 1, committedLsn: old - 1, damaged: false, history };
  const catchUp = (fields: object) => {
    progress.restart();
    progress.ask(clock.monotonicMs());
    return progress.catchUp({ ...position, runEpochs: [1], runLsns: [old], ...fields }, clock.monotonicMs());
  };
  // The same epoch and LSN without the owner's term is a record of another history.
  assertEquals(catchUp({ history: withoutTerms(old)() }), { kind: "snapshot", since: 0 });
  assertEquals(catchUp({}), { kind: "log", afterLsn: old, afterEpoch: 1 });

  // A replaced replica has acknowledged records that its replacement may lack.
  assertEquals([progress.next()?.lsn, progress.next()], [later, undefined]);
  progress.acked(later, clock.monotonicMs());
  assertEquals([catchUp({}).kind, progress.ackedLsn], ["log", old]);
  assertEquals([catchUp({ damaged: true }).kind, progress.ackedLsn], ["snapshot", 0]);
  await engine.close();
});

Deno.test("progress: records that a full disk rolls back from the owner's log are queried again, and not acknowledged", async () => {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(7));
  const engine = await openOn(disk, { syncNowBytesMax: 0 });
  const parts = {
    self: OWNER_NODE,
    engine,
    clock,
    clientsMax: 1,
    minInSync: 1,
    waitForCopiesMs: 0,
    leases: NO_LEASES,
  };
  const memory = {
    recent: new RecentRecords(1 << 20),
    uncommitted: new Uncommitted(1 << 20),
  };
  const owner = new SlotOwner({ ...parts, ...memory, ...unheard(clock) }, SLOT, 2);
  engine.onRejected((_, fromLsn, error) => owner.rejected(fromLsn, error));
  // As a follower it had just got a record that another follower has as well.
  put(engine, SLOT, "key", "v".repeat(200));
  const isr = [OWNER_NODE, OTHER];
  owner.adopt({ owner: OWNER_NODE, epoch: 2, isrSeq: 1, isr, lineage: 0 }, [OTHER]);
  disk.faults.capacityBytes = disk.usedBytes() + 100;
  const [progress] = owner.inSync.followers;
  const position = { slot: SLOT, epoch: 2, committedLsn: 0, damaged: false, incomplete: false };
  progress!.ask(0);
  progress!.catchUp({ ...position, runEpochs: [0, 1], runLsns: [0, 1] }, 0);
  assertEquals([progress!.phase, progress!.ackedLsn], ["streaming", 1]);
  while (engine.slot(SLOT).lastLsn > 0) await Promise.resolve();
  assertEquals([progress!.phase, progress!.ackedLsn], ["unknown", 0]);
  await engine.close();
});

async function world() {
  const clock = new TestClock();
  const engine = await openOn(new SimDisk(clock, seeded(5)));
  const self = { id: engine.nodeId, incarnation: engine.incarnation };
  const parts = {
    ...{ self, engine, clock, clientsMax: 10, minInSync: 1, waitForCopiesMs: 0, ...unheard(clock) },
    leases: NO_LEASES,
    recent: new RecentRecords(1000),
    uncommitted: new Uncommitted(1 << 20),
  };
  const change = (slot: number, kind: ProposalKind, reason?: string): OwnedChange => {
    const owner = new SlotOwner(parts, slot, 1);
    const follower = new Progress(owner, { id: "follower", incarnation: 1 }, clock.monotonicMs());
    return { owner, kind, follower, ...(reason === undefined ? {} : { reason }) };
  };
  return { clock, engine, change, rounds: new Rounds(clock) };
}

Deno.test("rounds: hand-overs that nothing waits for are batched, the others go at once", async () => {
  const { clock, engine, change, rounds } = await world();
  const superfluous = change(0, ProposalKind.REMOVE);
  const broken = change(1, ProposalKind.REMOVE, "it cannot be reached");
  const caughtUp = change(2, ProposalKind.ADD);
  clock.advance(1000);
  assertEquals(rounds.due([superfluous, caughtUp], true), [superfluous, caughtUp]);
  assertEquals(rounds.due([superfluous, broken, caughtUp], true), [broken]);
  assertEquals(rounds.due([superfluous, broken, caughtUp], false), [broken, caughtUp]);
  clock.advance(500);
  assertEquals(rounds.due([superfluous, caughtUp], true), [superfluous, caughtUp]);
  await engine.close();
});

Deno.test("rounds: a round waits for the slots that are held, as long as there are any", async () => {
  const { clock, engine, change, rounds } = await world();
  const handOver = change(0, ProposalKind.HAND_OVER);
  const superfluous = change(1, ProposalKind.REMOVE);
  // The successor has not acknowledged anything yet.
  handOver.follower.ackedLsn = -1;
  clock.advance(1000);
  assertEquals(rounds.due([handOver, superfluous], false), []);
  assertEquals([rounds.open, handOver.owner.held], [true, true]);
  handOver.follower.ackedLsn = 0;
  assertEquals(rounds.due([handOver, superfluous], false), [handOver, superfluous]);
  assertEquals(rounds.open, false);

  // The next one does not get ready; writes go on, and the others do not wait for it any more.
  handOver.follower.ackedLsn = -1;
  clock.advance(1000);
  assertEquals([rounds.due([handOver, superfluous], false), rounds.open], [[], true]);
  clock.advance(100);
  assertEquals([rounds.due([handOver, superfluous], false), rounds.open], [[superfluous], false]);

  // One that is complete goes without one that is not.
  const complete = change(2, ProposalKind.HAND_OVER);
  complete.follower.ackedLsn = 0;
  clock.advance(1000);
  assertEquals([rounds.due([handOver, complete], false), rounds.open], [[], true]);
  clock.advance(80);
  assertEquals([rounds.due([handOver, complete], false), rounds.open], [[complete], false]);

  // After those two attempts, it gets four times as long if it is alone.
  clock.advance(1000);
  rounds.due([handOver], false);
  clock.advance(319);
  assertEquals([rounds.due([handOver], false), rounds.open, handOver.owner.held], [[], true, true]);
  clock.advance(1);
  assertEquals([rounds.due([handOver], false), rounds.open, handOver.owner.held], [[], false, false]);

  // Or it goes out of sync meanwhile, and there is nothing to wait for.
  clock.advance(1000);
  assertEquals([rounds.due([handOver], false), rounds.open], [[], true]);
  assertEquals([rounds.due([], false), rounds.open, handOver.owner.held], [[], false, false]);
  await engine.close();
});
