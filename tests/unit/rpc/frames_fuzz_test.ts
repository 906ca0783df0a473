/** Fuzzes both ends of a direct stream with valid, corrupt and truncated frames, split at random places. */

import { assert, assertEquals } from "@std/assert";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { KvError } from "../../../core/platform/errors.ts";
import type { Clock } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { DirectClient } from "../../../core/rpc/direct_client.ts";
import { DirectServer } from "../../../core/rpc/direct_server.ts";
import { Frame } from "../../../core/rpc/frames.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { fuzz } from "../fuzz.ts";

function drawInput(random: SeededRandom): Buffer {
  const frames = Array.from({ length: 1 + random.below(12) }, (_, i) => {
    const usual = i === 0 ? Frame.Open : random.pick([Frame.Message, Frame.Message, Frame.Beat]);
    const kind = random.chance(0.05) ? random.pick([...Object.values(Frame), random.below(256)]) : usual;
    const body = random.bytes(random.pick([0, 0, 1, 5, 300]));
    const length = random.chance(0.03) ? random.pick([0, 7, 16_385, 2 ** 22 + 1, 2 ** 32 - 1]) : body.length;
    const frame = Buffer.concat([Uint8Array.of(kind, 0, 0, 0, 0), body]);
    frame.writeUInt32BE(length, 1);
    return frame;
  });
  const input = Buffer.concat(frames);
  return random.chance(0.2) ? input.subarray(0, random.below(input.length)) : input;
}

/** The messages that the specification lets through: those before the first End frame or violation. */
function messagesIn(input: Buffer): string[] {
  const messages: string[] = [];
  for (let at = 0, isOpen = false; at + 5 <= input.length;) {
    const kind = input[at];
    const length = input.readUInt32BE(at + 1);
    const body = input.subarray(at + 5, at += 5 + length);
    if (body.length < length) break;
    if (kind === Frame.Open && !isOpen) isOpen = true;
    else if (kind === Frame.Message && isOpen) messages.push(body.toString("hex"));
    else if (kind !== Frame.Beat) break;
  }
  return messages;
}

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

async function check(random: SeededRandom, end: "client" | "server"): Promise<void> {
  let nowMs = 0;
  let timers = 0;
  const clock: Clock = {
    ...systemClock,
    // Jumps now and then, so that the reader yields between frames.
    monotonicMs: () => nowMs += random.chance(0.1) ? 5 : 0,
    after: (_, fire) => {
      setImmediate(fire);
      return () => {};
    },
    every: () => {
      timers = 1;
      return () => void (timers = 0);
    },
  };
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() }) as Socket;
  const messages: string[] = [];
  const closes: unknown[] = [];
  let isOpen = end === "client";
  const listener = {
    message: (bytes: Uint8Array) =>
      void messages.push(closes.length > 0 ? "late" : Buffer.from(bytes).toString("hex")),
    closed: (error: unknown) => void closes.push(error),
    accepted() {},
    drained() {},
    ended() {},
  };
  const accept = () => {
    isOpen = true;
    (stream as DirectServer).accept(listener);
  };
  const target = { address: "a:1", path: "/p", token: undefined };
  const stream = end === "client"
    ? new DirectClient(socket, clock, target, listener)
    : new DirectServer(socket, clock, accept);
  const input = drawInput(random);
  for (let at = 0; at < input.length && !socket.destroyed;) {
    socket.push(input.subarray(at, at += random.pick([1, 2, 4, 9, 200, 5000])));
    if (random.chance(0.3)) await nextTurn();
  }
  for (let turns = 0; socket.readableLength > 0 && !socket.destroyed; turns++) {
    assert(turns < 1000, "the reader hangs");
    await nextTurn();
  }
  socket.destroy();
  await nextTurn();
  assertEquals(messages, messagesIn(input));
  assertEquals([closes.length, timers], [isOpen ? 1 : 0, 0]);
  assert(closes.every((error) => error === undefined || error instanceof KvError));
}

Deno.test("frames fuzz: both ends deliver exactly the valid messages, and close once", () =>
  fuzz(1500, (random) => check(random, random.pick(["client", "server"]))));
