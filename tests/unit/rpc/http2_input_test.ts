/** Input on which Deno's HTTP/2 server would throw, or take memory without a bound. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Services } from "../../../core/platform/ports.ts";
import { Health } from "../../../core/rpc/health.ts";
import { CONCURRENT_CALLS } from "../../../core/rpc/session_guard.ts";
import { eventually } from "../../e2e/harness/process.ts";
import { bytesOf, repeated, uint } from "../../e2e/strays/bytes.ts";
import { RawConnection, sendUntilBlocked } from "../../e2e/strays/connection.ts";
import {
  callWithTrailers,
  FRAME,
  frame,
  grpcCall,
  HEALTH_CHECK,
  inflatedCall,
  INFLATING_START,
  openCall,
  PREFACE,
} from "../../e2e/strays/http2.ts";
import { GREETINGS } from "../../e2e/strays/protocols.ts";
import { TlsConnection } from "../../e2e/strays/tls.ts";
import { TestAuthority } from "./certificates.ts";
import { forbidUncaught, newTransport, patientClock } from "./fixture.ts";

const PING = frame(FRAME.ping, 0, 0, "12345678");
const ENHANCE_YOUR_CALM = 11;
const WAIT_MS = 30_000;

/** A server with the health service. Its clock stands still, so that it takes no stall for a hang. */
async function listen(stack: AsyncDisposableStack, hasTls = false) {
  forbidUncaught(stack);
  const certificates = hasTls ? stack.use(await TestAuthority.make()).open("node") : undefined;
  const logged: string[] = [];
  const clock = { ...patientClock, monotonicMs: () => 0, wallMs: () => 0 };
  const transport = newTransport({ clock, certificates, log: (_, message) => void logged.push(message) });
  const listener = await transport.listen("127.0.0.1:0", (services: Services) => new Health().bind(services));
  stack.defer(() => listener.close());
  const open = async () => stack.adopt(await RawConnection.open(listener.address), (tcp) => tcp.end("reset"));
  return { logged, open };
}

/** Reads frames up to the first of this type for this stream, and returns its payload; undefined after a close. */
async function nextFrame(tcp: RawConnection, type: number, streamId: number): Promise<Buffer | undefined> {
  for (let header; (header = await tcp.read(9)) !== undefined;) {
    const payload = await tcp.read(header.readUIntBE(0, 3));
    if (header[3] === type && header.readUInt32BE(5) === streamId) return payload;
  }
  return undefined;
}

function closes(tcp: RawConnection): Promise<boolean> {
  return eventually("the connection is closed", () => tcp.isClosed, 5, WAIT_MS);
}

Deno.test("HTTP/2 input: an odd TLS server name is served, and a malformed one fails only its handshake", async () => {
  await using stack = new AsyncDisposableStack();
  const { logged, open } = await listen(stack, true);
  assertEquals(
    await TlsConnection.start(await open(), { serverName: "a.0x1", protocols: ["h2"] }),
    undefined,
  );
  for (const serverName of ["xn--a", "127.0.0.1"]) {
    const tls = (await TlsConnection.start(await open(), { serverName, protocols: ["h2"] }))!;
    await tls.send(GREETINGS.gRPC);
    let input = bytesOf();
    const hasReply = () =>
      input.includes(bytesOf(FRAME.headers, 4, uint(4, 1))) ||
      input.includes(bytesOf(FRAME.headers, 5, uint(4, 1)));
    const timer = setTimeout(() => void stack.disposeAsync(), WAIT_MS);
    for (let more; !hasReply() && (more = await tls.read()) !== undefined;) input = bytesOf(input, more);
    clearTimeout(timer);
    assert(hasReply());
  }
  assertEquals(logged, ["TLS handshake failed; suppressing this message for 60 s"]);
});

Deno.test("HTTP/2 input: a TLS client that asks for no protocol is told so, also as the first one", async () => {
  await using stack = new AsyncDisposableStack();
  const { open } = await listen(stack, true);
  const tls = (await TlsConnection.start(await open(), {}))!;
  await tls.send(GREETINGS.Redis);
  assertMatch(String(await tls.read()), /^HTTP\/1.0 403/);
});

Deno.test("HTTP/2 input: one call with too many headers is refused, and a second closes the connection", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  await tcp.send(bytesOf(INFLATING_START, inflatedCall(3, 200), grpcCall(5, HEALTH_CHECK)));
  assert(await nextFrame(tcp, FRAME.data, 5));
  await tcp.send(inflatedCall(7, 200));
  await closes(tcp);
});

Deno.test("HTTP/2 input: trailers in a request close the connection", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  await tcp.send(bytesOf(INFLATING_START, callWithTrailers(3, 200)));
  await closes(tcp);
});

Deno.test("HTTP/2 input: headers are limited also for a client that acknowledges no settings", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  await tcp.send(bytesOf(INFLATING_START, inflatedCall(3, 15), grpcCall(5, HEALTH_CHECK)));
  assert(await nextFrame(tcp, FRAME.data, 5));
  await tcp.send(inflatedCall(7, 17));
  await closes(tcp);
});

Deno.test("HTTP/2 input: calls beyond the limit, from a client that does not know it yet, are only refused", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  const ids = Array.from({ length: CONCURRENT_CALLS.authenticated + 20 }, (_, i) => 2 * i + 1);
  await tcp.send(bytesOf(PREFACE, ...ids.map((id) => openCall(id, HEALTH_CHECK))));
  assert(await nextFrame(tcp, FRAME.reset, ids.at(-1)!));
  await tcp.send(PING);
  assert(await nextFrame(tcp, FRAME.ping, 0));
});

Deno.test("HTTP/2 input: a health check, which needs no login, cannot make the server hold a large request", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  const start = frame(FRAME.data, 0, 1, 0, uint(4, 4e6));
  await tcp.send(
    bytesOf(PREFACE, openCall(1, HEALTH_CHECK), start, repeated(frame(FRAME.data, 0, 1, 0), 1000)),
  );
  const timer = setTimeout(() => void tcp.end("close"), WAIT_MS);
  assertEquals((await nextFrame(tcp, FRAME.reset, 1))?.readUInt32BE(), ENHANCE_YOUR_CALM);
  clearTimeout(timer);
});

Deno.test("HTTP/2 input: a client that never reads the replies to its pings is not read either", async () => {
  await using stack = new AsyncDisposableStack();
  const tcp = await (await listen(stack)).open();
  tcp.stopReading();
  await tcp.send(PREFACE);
  // nghttp2 itself ends a connection that sends a thousand at once, so other frames keep them apart.
  const chunk = bytesOf(repeated(PING, 200), repeated(frame(FRAME.windowUpdate, 0, 0, uint(4, 1)), 1200));
  const bytesMax = 256 << 20;
  const { bytes, isOpen } = await sendUntilBlocked(tcp, repeated(chunk, 16), bytesMax);
  assert(isOpen && bytes < bytesMax, `${bytes} bytes were taken`);
});
