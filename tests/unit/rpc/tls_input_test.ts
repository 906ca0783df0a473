/** What a TLS listener reads, and when it stops. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { ByteStream } from "../../../core/platform/sockets.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";
import { eventually } from "../../e2e/harness/process.ts";
import { bytesOf } from "../../e2e/strays/bytes.ts";
import { RawConnection, sendInParts, sendUntilBlocked } from "../../e2e/strays/connection.ts";
import { GREETINGS } from "../../e2e/strays/protocols.ts";
import { helloRecord, plainRecord, RECORD, TlsConnection } from "../../e2e/strays/tls.ts";
import { TestClock } from "../fixtures/clock.ts";
import { TestAuthority } from "./certificates.ts";
import { forbidUncaught, patientClock } from "./fixture.ts";

/** Far more than the kernel's buffers of a connection hold. */
const FLOOD_BYTES = 64 << 20;

/** A TLS listener that counts what it receives, and keeps a connection open after the end of its input. */
async function listen(stack: AsyncDisposableStack, clock = patientClock) {
  forbidUncaught(stack);
  const certificates = stack.use(await TestAuthority.make()).open("node");
  const logged: string[] = [];
  const log = (_: string, message: string, fields?: object) =>
    void logged.push(message + JSON.stringify(fields));
  const streams: ByteStream[] = [];
  const seen = { bytes: 0, hasEnded: false };
  const listener = await tcpSockets({ clock, log, certificates }).listen("127.0.0.1:0", (stream) => {
    streams.push(stream);
    return {
      data: ({ length }) => void (seen.bytes += length),
      ended: () => seen.hasEnded = true,
      closed() {},
    };
  });
  stack.defer(() => {
    for (const stream of streams) stream.destroy();
    return listener.close();
  });
  const open = async () => stack.adopt(await RawConnection.open(listener.address), (tcp) => tcp.end("reset"));
  const connect = async () => {
    const tcp = await open();
    const tls = (await TlsConnection.start(tcp, {}))!;
    await tls.send(bytesOf("x"));
    await eventually("the handshake has ended", () => seen.bytes === 1, 5);
    return { tcp, tls, stream: streams[0]! };
  };
  return { logged, seen, open, connect };
}

Deno.test("TLS input: plain text that has arrived in parts, while its handshake was queued, fails only that", async () => {
  await using stack = new AsyncDisposableStack();
  // Its timers never fire, so the stalled handshakes keep their turns until they are closed.
  const { logged, open } = await listen(stack, Object.assign(new TestClock(), { every: () => () => {} }));
  const stalled = await Promise.all(Array.from({ length: 32 }, open));
  for (const tcp of stalled) {
    await tcp.send(helloRecord());
    await tcp.read(1);
  }
  const stray = await open();
  await sendInParts(stray, GREETINGS.gRPC, [10, 20, 30], 30);
  assert(!stray.isClosed, "its handshake has not begun");
  await stalled[0]!.end("close");
  await stray.closed;
  assertEquals(logged.length, 1, logged.join("\n"));
  assertMatch(logged[0]!, /^TLS handshake failed.*corrupt message/);
});

Deno.test("TLS input: a paused stream stops its sender, and loses nothing", async () => {
  await using stack = new AsyncDisposableStack();
  const { seen, connect } = await listen(stack);
  const { tls, stream } = await connect();
  stream.pause();
  const { bytes, isOpen } = await sendUntilBlocked(tls, Buffer.alloc(1 << 20), FLOOD_BYTES);
  assert(isOpen && bytes < FLOOD_BYTES, `${bytes} bytes were taken`);
  stream.resume();
  await eventually("all has arrived", () => seen.bytes === 1 + bytes, 5);
});

Deno.test("TLS input: a connection that goes on after its close_notify is closed", async () => {
  await using stack = new AsyncDisposableStack();
  const { seen, connect } = await listen(stack);
  const { tcp, tls } = await connect();
  await tcp.send(tls.records(RECORD.alert, bytesOf(1, 0)));
  await eventually("the input has ended", () => seen.hasEnded, 5);
  assert(!tcp.isClosed, "it may still get replies");
  const { bytes } = await sendUntilBlocked(tcp, Buffer.alloc(2 << 20), FLOOD_BYTES);
  assert(bytes < FLOOD_BYTES, `${bytes} bytes were taken`);
  await tcp.closed;
});

Deno.test("TLS input: a corrupt record closes its connection", async () => {
  await using stack = new AsyncDisposableStack();
  const { tcp } = await (await listen(stack)).connect();
  await tcp.send(plainRecord(RECORD.data, "x".repeat(40)));
  await eventually("the connection is closed", () => tcp.isClosed, 5, 30_000);
});
