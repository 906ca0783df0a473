/** The follower's rules of read leases, with heartbeats that the tests write by hand. */

import { assertEquals } from "@std/assert";
import {
  ReadLeases,
  SAMPLE_BYTES_MAX,
  SAMPLE_NAMES_MAX,
  StreamReads,
  WANTED_MS,
} from "../../../core/replication/read_lease.ts";

const SLOT = 3;

/** A follower in epoch 1 that has committed through LSN 10, knows ring 5, and has a reader. */
function follower(reads = "followers") {
  const time = { ms: 0, wallMs: 1e12 };
  const clock = { monotonicMs: () => time.ms, wallMs: () => time.wallMs };
  const engine = { slot: () => ({ committedLsn: 10 }), failure: undefined as Error | undefined };
  const ring = { version: 5 };
  const stream = new StreamReads();
  const session = { stream: { reads: stream }, epoch: 1, begun: true };
  const parts = { clock, engine, reads, ownership: { ring, promiseMs: 600, highest: () => 1 } };
  const leases = new ReadLeases(parts as never, new Map([[SLOT, session]]));
  leases.want();
  let number = 0;
  /** Delivers the next heartbeat, which grants 400 ms if it names a request. Returns the reply's request. */
  const beat = ({ request = 0, lsn = 10, ringVersion = 5, isStopping = false, by = stream } = {}) => {
    const grant = { ringVersion, slots: [SLOT], requests: [request], durationsMs: [400] };
    const heartbeat = { number: ++number, slots: [SLOT], epochs: [1], committedLsns: [lsn] };
    return leases.heard(by, { ...heartbeat, grantedReads: request ? grant : undefined } as never, isStopping);
  };
  const pass = (ms: number) => Object.assign(time, { ms: time.ms + ms, wallMs: time.wallMs + ms });
  const whyNot = () => leases.whyNot(SLOT, time.ms, time.wallMs);
  return { leases, time, engine, ring, session, beat, pass, whyNot };
}

/** The same with a lease until 400 ms. */
function reader() {
  const all = follower();
  all.beat();
  all.beat({ request: 1 });
  assertEquals(all.whyNot(), undefined);
  return all;
}

Deno.test("rule 1: a follower asks only while it has readers, and a reply without the request ends its lease", () => {
  const { leases, beat, pass, whyNot } = follower();
  assertEquals([beat()?.slots, whyNot()], [[SLOT], "no-lease"]);
  pass(WANTED_MS - 1);
  beat();
  assertEquals([beat({ request: 2 })?.slots, whyNot()], [[SLOT], undefined]);
  pass(1);
  assertEquals([beat({ request: 3 }), whyNot()], [undefined, "no-lease"]);
  leases.want();
  assertEquals(beat()?.slots, [SLOT]);
});

Deno.test("rule 1: a grant that was on its way when the lease was given back is void", () => {
  const { beat, whyNot } = reader();
  assertEquals([beat({ isStopping: true }), whyNot()], [undefined, "no-lease"]);
  beat({ request: 2 });
  assertEquals(whyNot(), "no-lease");
  beat({ request: 4 });
  assertEquals(whyNot(), undefined);
});

Deno.test("rule 1: a heartbeat of another stream, such as the bypass, neither asks nor gives back", () => {
  const { beat, whyNot } = reader();
  const by = new StreamReads();
  assertEquals([beat({ by }), beat({ by, isStopping: true }), whyNot()], [undefined, undefined, undefined]);
});

Deno.test("rule 3: a lease counts from its request, however late the grant comes", () => {
  const { beat, pass, whyNot } = follower();
  beat();
  pass(300);
  beat({ request: 1 });
  pass(99);
  assertEquals(whyNot(), undefined);
  pass(1);
  assertEquals(whyNot(), "lease-expired");
});

Deno.test("rule 3: a suspend or a step of the wall clock ends a lease, also before the grant arrives", () => {
  for (const byMs of [5000, 100, -100]) {
    const { time, beat, whyNot } = reader();
    time.wallMs += byMs;
    assertEquals(whyNot(), "lease-expired");
    beat({ request: 2 });
    assertEquals(whyNot(), "lease-expired");
    beat({ request: 3 });
    assertEquals(whyNot(), undefined);
  }
});

Deno.test("rule 3: there is no lease before the log is known to be the owner's, or once the storage has failed", () => {
  const early = follower();
  early.session.begun = false;
  assertEquals([early.beat(), early.whyNot()], [undefined, "not-following"]);
  const { engine, whyNot } = reader();
  engine.failure = new Error("an fsync has failed");
  assertEquals(whyNot(), "not-following");
});

Deno.test("rule 4: a follower takes a grant only with the owner's commit position and ring", () => {
  const { beat, whyNot } = follower();
  beat();
  beat({ request: 1, lsn: 11 });
  assertEquals(whyNot(), "no-lease");
  beat({ request: 2, ringVersion: 6 });
  assertEquals(whyNot(), "no-lease");
  beat({ request: 3 });
  assertEquals(whyNot(), undefined);
});

Deno.test("only a node with reads: followers asks", () => {
  assertEquals([follower("leased").beat(), follower("confirmed").beat()], [undefined, undefined]);
});

Deno.test("the sample of reads is bounded, and names each row once", () => {
  const { leases, beat } = reader();
  for (let i = 0; i < 4 * SAMPLE_NAMES_MAX; i++) leases.noteRead(SLOT, `row ${i >> 1}`);
  const { readNames, readSlots } = beat()!;
  assertEquals([new Set(readNames.map(String)).size, readSlots.length], [SAMPLE_NAMES_MAX, SAMPLE_NAMES_MAX]);
  for (const letter of "abc") leases.noteRead(SLOT, letter.repeat(SAMPLE_BYTES_MAX / 2));
  assertEquals([beat()!.readNames.length, beat()!.readNames.length], [2, 0]);
});
