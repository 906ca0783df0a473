/** When a source of input is paused and resumed. */

import { assertEquals } from "@std/assert";
import { PacedInput } from "../../../core/rpc/paced_input.ts";
import { TestClock } from "../fixtures/clock.ts";

const CHUNK_BYTES = 64 << 10;

function paced() {
  const clock = new TestClock();
  const source = {
    isPaused: false,
    pause: () => source.isPaused = true,
    resume: () => source.isPaused = false,
  };
  const input = new PacedInput(source, clock);
  /** Reads up to this many chunks, and returns how many the source has let through. */
  const read = (chunks: number, bytes = CHUNK_BYTES) => {
    let count = 0;
    for (; count < chunks && !source.isPaused; count++) input.count(bytes);
    return count;
  };
  const poll = () => {
    clock.advance(0);
    clock.advance(1);
  };
  return { input, read, poll };
}

Deno.test("paced input: a fast sender gets the same share of each turn, whatever the size of its chunks", () => {
  const { read, poll } = paced();
  assertEquals([read(100), read(100)], [8, 0]);
  poll();
  assertEquals(read(1e6, 512), 1024);
  poll();
  assertEquals(read(100), 8);
});

Deno.test("paced input: a sender that lets the event loop poll is never paused", () => {
  const { read, poll } = paced();
  for (let turn = 0; turn < 100; turn++) {
    assertEquals(read(5), 5);
    poll();
  }
});

Deno.test("paced input: neither the reader nor a new turn ends the other's pause", () => {
  const { input, read, poll } = paced();
  read(100);
  input.release();
  assertEquals(read(1), 0);
  input.hold();
  poll();
  assertEquals(read(1), 0);
  input.release();
  assertEquals(read(1), 1);
});
