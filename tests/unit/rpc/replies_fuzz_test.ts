/** kv's clients call a server that answers anything. Each call ends, and nothing is thrown where nobody catches it. */

import { logVerbosity, setLogVerbosity } from "@grpc/grpc-js";
import { assertEquals } from "@std/assert";
import { createServer, type Socket } from "node:net";
import { KvError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { listenAt } from "../../../core/rpc/connections.ts";
import { kv, routing } from "../../../core/rpc/messages.ts";
import { bytesOf, damaged } from "../../e2e/strays/bytes.ts";
import { FRAME, frame, randomHttp2 } from "../../e2e/strays/http2.ts";
import { GREETINGS, RANDOM_INPUT } from "../../e2e/strays/protocols.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { fuzz } from "../fuzz.ts";
import { key, newCliTransport, newTransport } from "./fixture.ts";

const CLIENTS = 10;
const CALL_MS = 100;

// The library would print each illegal header.
setLogVerbosity(logVerbosity.NONE);

async function answer(socket: Socket, random: SeededRandom): Promise<void> {
  const isHttp2 = random.chance(0.7);
  if (isHttp2) socket.write(frame(FRAME.settings, 0, 0));
  // The client opens its streams once it has the settings.
  await systemClock.sleep(random.pick([0, 15, 15]));
  const others = [
    () => random.pick(Object.values(GREETINGS)),
    () => RANDOM_INPUT.direct(random),
    () => bytesOf("-ERR unknown command\r\n"),
    () => bytesOf(random.bytes(random.below(100))),
  ];
  const bytes = isHttp2 ? randomHttp2(random, "server") : random.pick(others)();
  socket.write(random.chance(0.2) ? damaged(bytes, random) : bytes);
  await systemClock.sleep(random.pick([0, 5, 50]));
  socket.destroy();
}

/** Makes a call and opens two streams. Returns whether each has ended without an error, or with one of kv. */
async function use(client: Transport, address: string): Promise<boolean[]> {
  const streams = [
    new Promise((closed) => client.stream(address, kv.operate, { message() {}, closed })),
    new Promise((closed) => client.stream(address, routing.watchRing, { message() {}, closed })),
  ];
  const call = await client.call(address, kv.get, key("a"), CALL_MS).then(() => undefined, (error) => error);
  client.close();
  return [call, ...await Promise.all(streams)].map((error) =>
    error === undefined || error instanceof KvError
  );
}

Deno.test("replies fuzz: no reply of a server harms a client", () =>
  fuzz(10, async (random) => {
    const answers: Promise<void>[] = [];
    const server = createServer((socket) => {
      socket.on("error", () => {}).resume();
      answers.push(answer(socket, random.fork(`${answers.length}`)));
    });
    const address = await listenAt(server, "127.0.0.1:0");
    const clients = Array.from(
      { length: CLIENTS },
      (_, i) => i % 3 === 0 ? newCliTransport() : newTransport(),
    );
    const outcomes = await Promise.all(clients.map((client) => use(client, address)));
    await new Promise((resolve) => server.close(resolve));
    await Promise.all(answers);
    assertEquals(new Set(outcomes.flat()), new Set([true]));
  }));
