/** The probes that find a vanished client. */

import { assertEquals } from "@std/assert";
import type { Socket } from "node:net";
import type { Clock } from "../../../core/platform/ports.ts";
import { keepAlive } from "../../../core/rpc/keepalive.ts";

Deno.test("keepalive: a silent socket is probed nine times in one idle time, and a busy one is left alone", () => {
  const calls: boolean[] = [];
  const socket = {
    bytesRead: 0,
    setKeepAlive(isOn: boolean) {
      calls.push(isOn);
      return this;
    },
  };
  const timers: [number, () => void][] = [];
  const clock = { every: (periodMs: number, tick: () => void) => timers.push([periodMs, tick]) };
  keepAlive(socket as unknown as Socket, 9000, clock as unknown as Clock);
  const [periodMs, tick] = timers[0]!;
  socket.bytesRead = 5;
  tick();
  assertEquals([periodMs, calls], [1000, [true]]);
  tick();
  assertEquals(calls, [true, false, true]);
});
