/** TLS handshakes: many of one host at once, clients that hang up, and a server that is slow. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { TestAuthority } from "./certificates.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";
import { listenAt } from "../../../core/rpc/connections.ts";
import { kv, OPEN_TIMEOUT_MS, TLS_HANDSHAKE_TIMEOUT_MS } from "../../../core/rpc/messages.ts";
import { settles } from "../../e2e/harness/process.ts";
import { key, newTransport, patientClock } from "./fixture.ts";

const POOL = 1000;

Deno.test("a pool opens a thousand TLS connections at once", async () => {
  using authority = await TestAuthority.make();
  const sockets = tcpSockets({ clock: systemClock, log() {}, certificates: authority.open("node") });
  const listener = await sockets.listen("127.0.0.1:0", (stream) => {
    stream.write(Uint8Array.of(1));
    stream.end();
    return { data() {}, closed() {} };
  });
  let greeted = 0;
  const visit = () =>
    new Promise((closed) => sockets.connect(listener.address, { data: () => void greeted++, closed }));
  await Promise.all(Array.from({ length: POOL }, visit));
  await listener.close();
  assertEquals(greeted, POOL);
});

Deno.test("a probe of the port is not logged as a failed handshake", async () => {
  using authority = await TestAuthority.make();
  const logged = Promise.withResolvers<unknown>();
  const sockets = tcpSockets({
    clock: systemClock,
    log: (_, __, fields) => logged.resolve(fields?.reason),
    certificates: authority.open("node"),
  });
  const listener = await sockets.listen("127.0.0.1:0", () => ({ data() {}, closed() {} }));
  const send = (text: string) =>
    new Promise((closed) =>
      connect(splitAddress(listener.address)).on("error", () => {}).on("close", closed).resume().end(text)
    );
  await send("");
  await send("this is not TLS\r\n");
  assertMatch(String(await logged.promise), /corrupt message/);
  await listener.close();
});

Deno.test("a client that ends its side after the handshake still gets its reply", async () => {
  using authority = await TestAuthority.make();
  const sockets = tcpSockets({ clock: systemClock, log() {}, certificates: authority.open("node") });
  const listener = await sockets.listen("127.0.0.1:0", (stream) => ({
    data() {},
    ended: () =>
      void systemClock.after(50, () => {
        stream.write(Uint8Array.of(7));
        stream.end();
      }),
    closed() {},
  }));
  const received: number[] = [];
  const client = connectTls({ ...splitAddress(listener.address), rejectUnauthorized: false });
  client.once("secureConnect", () => client.end("request"));
  client.on("data", (bytes: Uint8Array) => received.push(...bytes));
  await new Promise((closed) => client.on("close", closed));
  await listener.close();
  assertEquals(received, [7]);
});

Deno.test("one host may have more pending handshakes than a pool, and silent ones delay no other", async () => {
  using authority = await TestAuthority.make();
  const burst = 2100;
  const refusal = Promise.withResolvers<unknown>();
  let handshakesMax = burst + 1;
  const sockets = tcpSockets({
    clock: systemClock,
    log: (_, __, fields) => refusal.resolve(fields?.reason),
    certificates: authority.open("node"),
    handshakesMax: () => handshakesMax,
  });
  const listener = await sockets.listen("127.0.0.1:0", (stream) => {
    stream.write(Uint8Array.of(1));
    stream.end();
    return { data() {}, closed() {} };
  });
  const open = () => connect(splitAddress(listener.address)).on("error", () => {}).resume();
  const silent = Array.from({ length: burst }, open);
  await Promise.all(silent.map((socket) => once(socket, "connect")));
  let isGreeted = false;
  await new Promise((closed) =>
    sockets.connect(listener.address, { data: () => void (isGreeted = true), closed })
  );
  assert(isGreeted);
  assertEquals(silent.filter((socket) => socket.readableEnded || socket.destroyed).length, 0);

  handshakesMax = 1;
  await once(open(), "close");
  assertMatch(String(await refusal.promise), /too many pending handshakes \(limit: 1\)/);
  for (const socket of silent) socket.destroy();
  await listener.close();
});

Deno.test("calls that time out during a slow server's handshake begin no further one", async () => {
  using authority = await TestAuthority.make();
  const accepted: Socket[] = [];
  const server = createServer((socket) => accepted.push(socket.on("error", () => {}).resume()));
  const address = await listenAt(server, "127.0.0.1:0");
  let nowMs = 0;
  const clock = { ...patientClock, monotonicMs: () => nowMs };
  const client = newTransport({ clock, certificates: authority.open("node") });
  const timeOut = () => client.call(address, kv.get, key("a"), 100).catch(() => {});
  try {
    await timeOut();
    await settles("the handshake has begun", () => assert(accepted[0]?.bytesRead));
    nowMs += 2 * OPEN_TIMEOUT_MS;
    for (let i = 0; i < 3; i++) await timeOut();
    assertEquals(accepted.length, 1);
    nowMs += TLS_HANDSHAKE_TIMEOUT_MS;
    for (let i = 0; i < 2; i++) await timeOut();
    await settles("the connection is replaced", () => assertEquals(accepted.length, 2));
  } finally {
    client.close();
    for (const socket of accepted) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  }
});
