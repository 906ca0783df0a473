/** The memory guard, and the reservations of workers. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Refusal } from "../../../core/keyspace/context.ts";
import { Allowance } from "../../../core/txn/worker/allowance.ts";
import type { Ask } from "../../../core/txn/worker/protocol.ts";
import { hasRoomForThread, Reservation } from "../../../core/txn/worker/reservation.ts";
import { guardedHeap, MIB, TestHeap } from "./heap.ts";

Deno.test("guard: garbage is collected before anything is refused, and only near the limit", () => {
  const { heap, guard, logged } = guardedHeap(1024 * MIB);
  heap.garbageBytes = 500 * MIB;
  guard.tidy();
  assertEquals([guard.hasRoom(100 * MIB), heap.fullCollections], [true, 0]);
  assertEquals([guard.hasRoom(600 * MIB), heap.fullCollections], [true, 1]);
  heap.garbageBytes = 1000 * MIB;
  guard.tidy();
  assertEquals([heap.garbageBytes, logged], [0, []]);
});

Deno.test("guard: the copies that pass to a thread are collected in steps, however much room there is", () => {
  const { heap, guard } = guardedHeap(4096 * MIB);
  for (let i = 0; i < 100; i++) guard.passed(MIB);
  assertEquals([heap.youngCollections, heap.fullCollections], [12, 0]);
});

Deno.test("guard: a real shortage is logged once, costs few collections, and ends by itself", () => {
  const { clock, heap, guard, logged } = guardedHeap();
  heap.liveBytes = guard.budgetBytes;
  for (let i = 0; i < 100; i++) assert(!guard.hasRoom(0));
  assertEquals([heap.fullCollections, logged.length], [1, 1]);
  heap.garbageBytes = heap.liveBytes;
  heap.liveBytes = 0;
  clock.advance(1000);
  assert(guard.hasRoom(MIB));
});

Deno.test("guard: the index takes room from commands, but a full one leaves enough to empty it", () => {
  const { heap, guard } = guardedHeap(1024 * MIB);
  guard.addIndex(() => heap.liveBytes);
  assert(guard.hasRoom(700 * MIB));
  heap.liveBytes = 1024 * MIB;
  assertEquals([guard.hasRoom(150 * MIB), guard.hasRoom(250 * MIB)], [true, false]);
});

Deno.test("workers: two runs share the budget, leave room for small commands, and return all", async () => {
  const { guard } = guardedHeap(1536 * MIB);
  const clock = { sleep: () => Promise.resolve() };
  const first = new Reservation(guard, clock);
  const second = new Reservation(guard, clock);
  const startBytes = second.grant.grantedBytes;
  // Garbage is no reason to take more than stays free.
  assertEquals(await first.grow(700 * MIB, 700 * MIB, false), startBytes);
  assertEquals(await first.grow(300 * MIB, 300 * MIB, false), 300 * MIB);
  assert(await first.grow(700 * MIB, 2000 * MIB, true) >= 700 * MIB);
  assertEquals(await second.grow(700 * MIB, 700 * MIB, true), startBytes);
  assertEquals([guard.hasRoom(32 * MIB), hasRoomForThread(guard)], [true, false]);
  first.release();
  assertEquals([await second.grow(700 * MIB, 700 * MIB, true), second.isWorthKeeping], [700 * MIB, false]);
  second.release();
  assert(guard.hasRoom(1100 * MIB));
});

Deno.test("workers: a run asks for more, collects its garbage if it gets none, and is refused if that does not help", () => {
  const heap = new TestHeap();
  const waits: boolean[] = [];
  const grant = (_: "memory", _needed: number, wanted: number, mayWait: boolean) => {
    waits.push(mayWait);
    return Math.min(wanted, 100 * MIB);
  };
  const allowance = new Allowance(heap, () => heap.usedBytes(), 10 * MIB, grant as unknown as Ask);
  heap.garbageBytes = 20 * MIB;
  allowance.check();
  assertEquals([waits, heap.garbageBytes], [[false], 20 * MIB]);
  heap.garbageBytes = 500 * MIB;
  allowance.check();
  assertEquals([waits, heap.garbageBytes], [[false, false], 0]);
  heap.liveBytes = 40 * MIB;
  allowance.check();
  assertThrows(() => allowance.check(30 * MIB), Refusal, "out of memory");
  assertThrows(() => allowance.checkResult(70 * MIB), Refusal, "out of memory");
  heap.liveBytes = 60 * MIB;
  assertThrows(() => allowance.check(), Refusal, "out of memory");
});

Deno.test("guard: a job that passes all data has its garbage collected early, unless there is ample room", () => {
  for (const [budgetMib, garbageMib] of [[192, 0], [1024, 10]] as const) {
    const { heap, guard } = guardedHeap(budgetMib * MIB);
    heap.liveBytes = 50 * MIB;
    heap.garbageBytes = 10 * MIB;
    guard.tidy();
    assertEquals(heap.fullCollections, 0);
    guard.tidyEarly();
    guard.tidyEarly();
    assertEquals(heap.garbageBytes, garbageMib * MIB);
    assert(heap.fullCollections <= 1);
  }
});

Deno.test("guard: the pages that the heap has left free go back before a thread comes on top of them", () => {
  const { heap, guard } = guardedHeap(384 * MIB);
  const clock = { sleep: () => Promise.resolve() };
  heap.liveBytes = 40 * MIB;
  new Reservation(guard, clock).release();
  assertEquals(heap.shrinks, 0);
  heap.garbageBytes = 220 * MIB;
  guard.tidy();
  assertEquals(heap.garbageBytes, 0);
  new Reservation(guard, clock).release();
  new Reservation(guard, clock).release();
  assertEquals(heap.shrinks, 1);
});

Deno.test("guard: what a command has added to the heap must fit twice, without garbage and without the index", () => {
  const { heap, guard, logged } = guardedHeap(1024 * MIB);
  let indexBytes = 0;
  guard.addIndex(() => indexBytes);
  const baseBytes = guard.workingBytes();
  indexBytes = 300 * MIB;
  Object.assign(heap, { liveBytes: indexBytes + 200 * MIB, garbageBytes: 200 * MIB });
  assert(guard.hasRoomToCopy(baseBytes));
  heap.liveBytes += 100 * MIB;
  assertEquals([guard.hasRoomToCopy(baseBytes), guard.hasRoom(200 * MIB), logged], [false, true, []]);
});
