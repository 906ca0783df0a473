/** The transport on real sockets: calls, streams, errors, backpressure and shutdown, by each protocol. */

import { assert, assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { once } from "node:events";
import http2 from "node:http2";
import { createConnection, createServer, type Socket } from "node:net";
import { splitAddress } from "../../../core/platform/address.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import type { Address, Method, Outgoing, Transport } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { deferClose } from "../../../core/rpc/defer_close.ts";
import { kv, routing } from "../../../core/rpc/messages.ts";
import {
  batch,
  bindFixture,
  key,
  newCliTransport,
  newTransport,
  page,
  patientClock,
  withServer,
} from "./fixture.ts";

const TIMEOUT_MS = 60_000;
/** Its timers fire a hundred times sooner. */
const hasty = {
  ...systemClock,
  after: (delayMs: number, fire: () => void) => systemClock.after(delayMs / 100, fire),
};

/** Opens a stream and collects what comes, until it is closed. */
function open<Q, A>(
  client: Transport,
  to: Address,
  method: Method<Q, A>,
  onMessage = (_: Outgoing<Q>) => {},
) {
  const messages: A[] = [];
  const closed = Promise.withResolvers<Error | undefined>();
  const drained: Outgoing<Q>[] = [];
  const stream: Outgoing<Q> = client.stream(to, method, {
    message(message) {
      messages.push(message);
      onMessage(stream);
    },
    drained: () => void drained.push(stream),
    closed: closed.resolve,
  });
  return { stream, messages, drained, closed: closed.promise };
}

type Test = Parameters<typeof withServer>[0];

/** Runs the test with direct streams, and with gRPC alone. */
function withBothProtocols(name: string, test: Test): void {
  Deno.test(`transport: ${name}`, () => withServer(test));
  // Clients in other languages use no direct streams.
  Deno.test(`transport by gRPC alone: ${name}`, () =>
    withServer(test, newTransport({ directStreams: false })));
}

/** Also runs the test with the transport of short commands. */
function withAll(name: string, test: Test): void {
  withBothProtocols(name, test);
  Deno.test(`transport of commands: ${name}`, () => withServer(test, newCliTransport()));
}

withAll("a call and its reply", async ({ address, client }) => {
  const reply = await client.call(address, kv.get, key("a"), TIMEOUT_MS);
  assertEquals(reply, { found: true, value: key("a").key, version: 1, ttlMs: 0 });
});

withAll("an error keeps code, text and fields across the wire", async ({ address, client, logged }) => {
  const error = await assertRejects(() => client.call(address, kv.get, key("wrong"), TIMEOUT_MS), KvError);
  assertEquals([error.code, error.message], ["wrong-owner", "not here, söh"]);
  assertEquals(error.fields, { slot: 34, ringVersion: 2 ** 40, clientIdAboveMs: undefined });
  assertEquals(logged, []);
});

withAll(
  "a bug in a handler is internal, and is logged at the server",
  async ({ address, client, logged }) => {
    const error = await assertRejects(
      () => client.call(address, kv.get, key("bug"), TIMEOUT_MS),
      KvError,
      "a bug",
    );
    assertEquals(error.code, "internal");
    assertEquals(logged, ["error a request failed unexpectedly"]);
  },
);

withAll("a method that the server does not have", async ({ address, client }) => {
  const request = { ...key("a"), condition: undefined, writeId: undefined };
  const error = await assertRejects(() => client.call(address, kv.delete, request, TIMEOUT_MS), KvError);
  assertEquals(error.code, "refused");
  assertStringIncludes(error.message, `${address} does not know this request`);
});

withAll("a call times out", async ({ address, client }) => {
  const error = await assertRejects(() => client.call(address, kv.get, key("never"), 20), UnreachableError);
  assertEquals(error.message, `${address} does not answer (timed out)`);
});

withBothProtocols("a stream both ways, ended by the client", async ({ address, client, noticed }) => {
  const { stream, messages, closed } = open(client, address, kv.operate);
  for (let id = 1; id <= 5; id++) stream.send(batch(id));
  stream.end();
  assertEquals(await closed, undefined);
  assertEquals(messages.map(({ replies }) => replies[0]?.id), [1, 2, 3, 4, 5]);
  await noticed.ended.promise;
  assertEquals(noticed.closed, [undefined]);
  assertEquals(stream.send(batch(6)), false);
});

withBothProtocols("an error ends a stream at both ends", async ({ address, client, noticed }) => {
  const { stream, closed } = open(client, address, kv.operate);
  stream.send(batch(99));
  const error = await closed;
  assert(error instanceof KvError);
  assertEquals([error.code, error.message, error.fields.slot], ["refused", "no more", 1]);
  assertEquals(noticed.closed.map((error) => error?.message), ["no more"]);
});

withAll("a client that cancels a stream", async ({ address, client, server, noticed }) => {
  const { stream, closed } = open(
    client,
    address,
    kv.operate,
    (stream) => stream.cancel(new Error("enough")),
  );
  stream.send(batch(1));
  const error = await closed;
  assert(error instanceof UnreachableError);
  assertEquals(error.message, "enough");
  await server.close();
  assertEquals(noticed.closed.length, 1);
  assert(noticed.closed[0] instanceof UnreachableError);
});

withBothProtocols(
  "one request, many replies, and backpressure on the server",
  async ({ address, client, noticed }) => {
    const { stream, messages, closed } = open(client, address, routing.watchRing);
    stream.send({ aboveVersion: 200 });
    assertEquals(await closed, undefined);
    assertEquals(messages.length, 200);
    assert(noticed.drained > 0, "the sender was never told to wait");
  },
);

withBothProtocols("a client that sends too fast gets backpressure", async ({ address, client }) => {
  const { stream, drained, closed } = open(client, address, kv.operate, (stream) => {
    if (drained.length > 0) stream.end();
  });
  while (stream.send(batch(1)));
  assertEquals(await closed, undefined);
  assertEquals(drained[0], stream);
});

withBothProtocols("a message that is too large fails alone", async ({ address, client }) => {
  const large = { key: new Uint8Array(5 * 1024 * 1024) };
  const error = await assertRejects(() => client.call(address, kv.get, large, TIMEOUT_MS), KvError);
  assertEquals(error.code, "too-large");
  assertStringIncludes(error.message, "over the limit of 4194304");
  const { stream, messages, closed } = open(client, address, kv.operate);
  assertThrows(() => stream.send({ ...batch(1), clientId: large.key }), KvError, "over the limit");
  stream.send(batch(2));
  stream.end();
  assertEquals(await closed, undefined);
  assertEquals(messages.length, 1);
});

withBothProtocols(
  "a reply that is too large breaks its stream, whoever sends it, and nothing else",
  async ({ address, client, noticed }) => {
    noticed.whenDrained = (replies) => replies.send(page(5 * 1024 * 1024));
    const { stream, closed } = open(client, address, routing.watchRing);
    stream.send({ aboveVersion: 200 });
    const error = await closed;
    assert(error instanceof KvError);
    assertEquals(error.code, "too-large");
    assertEquals((await client.call(address, kv.get, key("a"), TIMEOUT_MS)).found, true);
  },
);

withBothProtocols(
  "an exception in `drained` breaks the stream, at either end",
  async ({ address, client, noticed }) => {
    noticed.whenDrained = () => {
      throw new KvError("refused", "no more");
    };
    const rings = open(client, address, routing.watchRing);
    rings.stream.send({ aboveVersion: 200 });
    assertEquals((await rings.closed)?.message, "no more");
    const closed = Promise.withResolvers<Error | undefined>();
    const stream = client.stream(address, kv.operate, {
      message() {},
      drained() {
        throw new Error("a bug");
      },
      closed: closed.resolve,
    });
    while (stream.send(batch(1)));
    assertStringIncludes((await closed.promise)?.message ?? "", "a bug");
  },
);

withBothProtocols(
  "a paused stream delivers nothing, and after resuming everything in order",
  async ({ address, client, noticed }) => {
    const { stream, messages, drained, closed } = open(client, address, kv.operate);
    stream.send(batch(98));
    const large = { ...batch(1), clientId: new Uint8Array(1024 * 1024) };
    let sent = 1;
    while (stream.send(large)) sent++;
    // More than the socket buffers hold.
    for (; sent < 64; sent++) stream.send(large);
    await noticed.paused.promise;
    // Calls are not held up by the paused stream.
    await client.call(address, kv.get, key("a"), TIMEOUT_MS);
    assertEquals([messages.length, drained.length], [1, 0]);
    noticed.resume();
    stream.end();
    assertEquals(await closed, undefined);
    assertEquals(messages.length, sent + 1);
  },
);

withAll("a value of the largest size goes through", async ({ address, client }) => {
  const large = { key: new Uint8Array(1024 * 1024 + 4096).fill(3) };
  assertEquals((await client.call(address, kv.get, large, TIMEOUT_MS)).value, large.key);
});

withBothProtocols("an address that is taken", async ({ address, client }) => {
  const error = await assertRejects(
    () => client.listen(address, () => {}),
    KvError,
    "another process uses it",
  );
  assertEquals(error.code, "refused");
  assertStringIncludes(error.message, address);
});

withBothProtocols(
  "a stopping server finishes its calls in flight",
  async ({ address, client, server, noticed }) => {
    let closing: Promise<void> | undefined;
    noticed.waiting = () => {
      closing = server.close();
      return systemClock.sleep(20);
    };
    assertEquals((await client.call(address, kv.get, key("wait"), TIMEOUT_MS)).found, true);
    await closing;
  },
);

withBothProtocols(
  "a stopping server cancels streams, and clients reconnect after its restart",
  async ({ address, client, server, noticed }) => {
    const first = Promise.withResolvers<void>();
    const { stream, closed } = open(client, address, kv.operate, () => first.resolve());
    stream.send(batch(1));
    await first.promise;
    await server.close();
    const error = await closed;
    assert(error instanceof UnreachableError);
    assertStringIncludes(error.message, "the server is stopping");
    assertEquals(noticed.closed.length, 1);
    await assertRejects(() => client.call(address, kv.get, key("a"), TIMEOUT_MS), UnreachableError);

    const again = await newTransport().listen(address, (services) => bindFixture(services, noticed));
    assertEquals(again.address, address);
    const call = () => client.call(address, kv.get, key("a"), TIMEOUT_MS).catch(() => undefined);
    while (await call() === undefined) await systemClock.sleep(10);
    await again.close();
  },
);

withAll("nobody listens", async ({ address, client, server }) => {
  await server.close();
  const message = `${address} does not answer (connection refused)`;
  await assertRejects(() => client.call(address, kv.get, key("a"), TIMEOUT_MS), UnreachableError, message);
  assertEquals((await open(client, address, kv.operate).closed)?.message, message);
});

Deno.test("transport: a peer that accepts the connection and says nothing", async () => {
  const silent = createServer((socket) => void socket.resume());
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const { port } = silent.address() as { port: number };
  const client = newTransport({ clock: hasty });
  const error = await open(client, `127.0.0.1:${port}`, kv.operate).closed;
  assert(error instanceof UnreachableError);
  assertStringIncludes(error.message, "did not answer within 2000 ms");
  await assertRejects(() => client.call(`127.0.0.1:${port}`, kv.get, key("a"), 20), UnreachableError);
  client.close();
  await new Promise((resolve) => silent.close(resolve));
});

Deno.test("transport: a connection that brings no more replies is replaced", () =>
  withServer(async ({ address }) => {
    const sockets: Socket[] = [];
    const between = createServer((socket) => {
      sockets.push(socket);
      socket.pipe(createConnection(splitAddress(address))).pipe(socket);
    });
    await new Promise<void>((resolve) => between.listen(0, "127.0.0.1", resolve));
    const { port } = between.address() as { port: number };
    let nowMs = 0;
    const clock = { ...patientClock, monotonicMs: () => nowMs };
    const client = newTransport({ clock, keepalive: { periodMs: 600_000, timeoutMs: 1000 } });
    const get = (timeoutMs: number) => client.call(`127.0.0.1:${port}`, kv.get, key("a"), timeoutMs);
    await get(TIMEOUT_MS);
    sockets[0]!.unpipe();
    await assertRejects(() => get(20), UnreachableError);
    nowMs = 2000;
    await assertRejects(() => get(20), UnreachableError);
    await get(TIMEOUT_MS);
    assertEquals(sockets.length, 2);
    client.close();
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => between.close(resolve));
  }));

withAll("a closed transport sends nothing", async ({ address, client }) => {
  const { stream, closed } = open(client, address, kv.operate);
  stream.send(batch(1));
  const call = client.call(address, kv.get, key("never"), TIMEOUT_MS);
  client.close();
  await assertRejects(() => call, UnreachableError);
  assert(await closed instanceof UnreachableError);
  await assertRejects(() => client.call(address, kv.get, key("a"), TIMEOUT_MS), UnreachableError, "closed");
  const late = open(client, address, kv.operate);
  assertEquals(late.stream.send(batch(1)), false);
  assert(await late.closed instanceof UnreachableError);
});

Deno.test("transport of commands: a stream delivers all messages, and ends cleanly", () =>
  withServer(async ({ address, client }) => {
    const { stream, messages, closed } = open(client, address, kv.operate);
    for (let id = 1; id <= 5; id++) stream.send(batch(id));
    stream.end();
    assertEquals(await closed, undefined);
    assertEquals(messages.map(({ replies }) => replies[0]?.id), [1, 2, 3, 4, 5]);
    const rings = open(client, address, routing.watchRing);
    rings.stream.send({ aboveVersion: 200 });
    await rings.closed;
    assertEquals(rings.messages.length, 200);
  }, newCliTransport()));

Deno.test("transport of commands: a sender that is too fast gets backpressure", () =>
  withServer(async ({ address, client }) => {
    const { stream, messages, drained, closed } = open(client, address, kv.operate, () => {
      if (drained.length > 0) stream.end();
    });
    let sent = 1;
    while (stream.send(batch(1))) sent++;
    await closed;
    assertEquals([messages.length, drained[0]], [sent, stream]);
  }, newCliTransport()));

Deno.test("transport: idle connections are closed, and those with an open stream stay", () =>
  withServer(
    async ({ address, client }) => {
      const { stream, messages, closed } = open(client, address, kv.operate, () => stream.end());
      const idle = deferClose(http2.connect(`http://${address}`));
      await once(idle, "close");
      stream.send(batch(7));
      assertEquals([await closed, messages.length], [undefined, 1]);
    },
    newTransport({ directStreams: false }),
    { idleConnectionMs: 1000 },
  ));

Deno.test("transport: a connection that never sends a byte is closed", () =>
  withServer(
    async ({ address }) => {
      await once(createConnection(splitAddress(address)).resume(), "close");
    },
    newTransport(),
    { clock: hasty },
  ));

Deno.test("transport: a call to a server that never starts HTTP/2 fails before its own deadline", async () => {
  const silent = createServer((socket) => void socket.resume());
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const client = newTransport();
  const address = `127.0.0.1:${(silent.address() as { port: number }).port}`;
  await assertRejects(
    () => client.call(address, kv.get, key("a"), 60_000),
    UnreachableError,
    "no reply within",
  );
  client.close();
  await new Promise((resolve) => silent.close(resolve));
});
