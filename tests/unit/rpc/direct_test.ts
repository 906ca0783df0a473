/** Direct streams on real sockets, with peers that are slow, silent or faulty. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { once } from "node:events";
import http2 from "node:http2";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { splitAddress } from "../../../core/platform/address.ts";
import type { Address, Transport } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { Frame } from "../../../core/rpc/frames.ts";
import { kv, MESSAGE_BYTES_MAX } from "../../../core/rpc/messages.ts";
import { partialRequests } from "../../../core/rpc/buffers.ts";
import { batch, key, newTransport, patientClock, withServer } from "./fixture.ts";

function frame(kind: number, body: Uint8Array = new Uint8Array(), length = body.length): Buffer {
  const head = Buffer.from([kind, 0, 0, 0, 0]);
  head.writeUInt32BE(length, 1);
  return Buffer.concat([head, body]);
}

const OPEN = frame(Frame.Open, Buffer.from(kv.operate.path));

/** Sends the parts one by one, and returns all that came until the server hung up. */
async function exchange(address: Address, parts: readonly Uint8Array[]): Promise<Buffer> {
  const socket = connect(splitAddress(address)).setNoDelay();
  const came: Buffer[] = [];
  socket.on("data", (chunk: Buffer) => came.push(chunk)).on("error", () => {});
  const closed = new Promise((resolve) => socket.once("close", resolve));
  for (const part of parts) {
    socket.write(part);
    await systemClock.sleep(0);
  }
  await closed;
  return Buffer.concat(came);
}

function operate(client: Transport, address: Address) {
  const answered = Promise.withResolvers<unknown>();
  const closed = Promise.withResolvers<Error | undefined>();
  const stream = client.stream(address, kv.operate, {
    message: (reply) => answered.resolve(reply),
    closed: closed.resolve,
  });
  stream.send(batch(1));
  return { stream, answered: answered.promise, closed: closed.promise };
}

async function listening(server: Server): Promise<Address> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A transport whose seconds pass when the test says so. */
function ticking() {
  const fires = new Set<() => void>();
  const every = (_: number, fire: () => void) => {
    fires.add(fire);
    return () => void fires.delete(fire);
  };
  const tick = (times: number) => {
    for (let i = 0; i < times; i++) for (const fire of fires) fire();
  };
  return { transport: newTransport({ clock: { ...patientClock, every } }), tick };
}

Deno.test("direct: frames may be split anywhere", () =>
  withServer(async ({ address }) => {
    const messages = [1, 2, 3].map((id) => frame(Frame.Message, kv.operate.encodeRequest(batch(id))));
    const all = Buffer.concat([OPEN, ...messages, frame(Frame.End)]);
    for (const size of [1, 3, 8, all.length]) {
      const parts = Array.from(
        { length: Math.ceil(all.length / size) },
        (_, i) => all.subarray(i * size, (i + 1) * size),
      );
      const came = (await exchange(address, parts)).toString("hex").replaceAll("f300000000", "");
      assertEquals(came, `f100000000${[1, 2, 3].map((id) => `f2000000040a02080${id}`).join("")}f400000000`);
    }
  }));

Deno.test("direct: a frame that is too long or out of order is refused before its bytes come", () =>
  withServer(async ({ address }) => {
    const tooLong = frame(Frame.Message, undefined, MESSAGE_BYTES_MAX + 1);
    for (
      const parts of [
        [frame(Frame.Open, undefined, 1 << 20)],
        [OPEN, tooLong],
        [OPEN, OPEN],
        [OPEN, frame(7)],
      ]
    ) {
      assertMatch(String(await exchange(address, parts)), /unknown kind, out of order, or longer/);
    }
    const get = frame(Frame.Open, Buffer.from(kv.get.path));
    const never = frame(Frame.Message, kv.get.encodeRequest(key("never")));
    for (const parts of [[get, never, never], [get, frame(Frame.End)]]) {
      assertMatch(String(await exchange(address, parts)), /exactly one request/);
    }
    const other = frame(Frame.Open, Buffer.from(kv.put.path));
    assertMatch(String(await exchange(address, [other])), /does not know this request/);
    // The server also disconnects a client that never finishes the first frame.
    await exchange(address, [OPEN.subarray(0, 9)]);
  }));

Deno.test("direct: an idle client sends a heartbeat, and gives up on a server that does not reply", async () => {
  const server = createServer();
  const { transport, tick } = ticking();
  const { answered, closed } = operate(transport, await listening(server));
  const [socket] = await once(server, "connection") as [Socket];
  const asked = new Promise((resolve) =>
    socket.on("data", (chunk: Buffer) => chunk.includes(Frame.Beat) && resolve(true))
  );
  socket.on("error", () => {}).write(frame(Frame.Open));
  socket.on("data", (chunk: Buffer) => chunk.includes(Frame.Message) && socket.write(frame(Frame.Message)));
  await answered;
  tick(15);
  await asked;
  tick(3);
  assertMatch(String(await closed), /no reply to a heartbeat/);
  socket.destroy();
  server.close();
  transport.close();
});

Deno.test("direct: a server sends heartbeats while it is paused, and drops a silent client", async () => {
  const { transport, tick } = ticking();
  const gone = Promise.withResolvers<Error | undefined>();
  let resume = () => {};
  const server = await transport.listen(
    "127.0.0.1:0",
    (services) =>
      services.stream(kv.operate, (replies) => {
        replies.pause();
        resume = () => replies.resume();
        return { message() {}, closed: gone.resolve };
      }),
  );
  const socket = connect(splitAddress(server.address));
  socket.write(OPEN);
  await once(socket, "data");
  for (let second = 0; second < 100; second++) {
    tick(1);
    assertEquals((await once(socket, "data"))[0], frame(Frame.Beat));
  }
  resume();
  tick(45);
  assertMatch(String(await gone.promise), /the client has disconnected/);
  socket.destroy();
  await server.close();
});

const LONG = new Uint8Array(MESSAGE_BYTES_MAX - 1);
const PARTIAL_REQUESTS = {
  "incomplete direct messages": Buffer.concat([OPEN, frame(Frame.Message, LONG, MESSAGE_BYTES_MAX)]),
  "incomplete gRPC messages": frame(0, LONG, MESSAGE_BYTES_MAX),
  "unary calls without a half-close": frame(0, LONG),
};

for (const [name, bytes] of Object.entries(PARTIAL_REQUESTS)) {
  Deno.test(`buffers: ${name} are cut off before they fill the memory, and others go on`, () =>
    withServer(async ({ address, client }) => {
      const modest = operate(client, address);
      await modest.answered;
      const session = http2.connect(`http://${address}`, { maxSessionMemory: 1000 });
      const headers = { ":method": "POST", ":path": kv.get.path, "content-type": "application/grpc" };
      const cutOff = Promise.withResolvers<boolean>();
      const senders = Array.from({ length: partialRequests.bytesMax / MESSAGE_BYTES_MAX + 2 }, () => {
        const sender = bytes[0] === Frame.Open ? connect(splitAddress(address)) : session.request(headers);
        for (const event of ["error", "end", "close"]) {
          (sender as Socket).on(event, () => cutOff.resolve(true));
        }
        sender.resume().write(bytes);
        return sender;
      });
      // Silence alone would end a direct stream later.
      const cancel = systemClock.after(40_000, () => cutOff.resolve(false));
      const isCutOff = await cutOff.promise;
      cancel();
      for (const sender of senders) sender.destroy();
      session.destroy();
      assert(isCutOff);
      modest.stream.end();
      assertEquals(await modest.closed, undefined);
    }));
}

Deno.test("direct: a backlog on one stream does not starve another", async () => {
  const client = newTransport();
  const transport = newTransport();
  const heardAfter = Promise.withResolvers<number>();
  let taken = 0;
  const server = await transport.listen(
    "127.0.0.1:0",
    (services) =>
      services.stream(kv.operate, (replies) => ({
        message({ lowestUnfinished: id }) {
          if (id === 1) return void replies.send({ replies: [], nodeId: "" });
          if (id === 3) return heardAfter.resolve(taken);
          if (++taken === 1) modest.stream.send(batch(3));
          for (const untilMs = performance.now() + 3; performance.now() < untilMs;);
        },
        closed() {},
      })),
  );
  const greedy = operate(client, server.address);
  const modest = operate(client, server.address);
  await Promise.all([greedy.answered, modest.answered]);
  for (let i = 0; i < 100; i++) greedy.stream.send(batch(2));
  const messages = await heardAfter.promise;
  client.close();
  await server.close();
  assert(messages < 25, `${messages} messages went first`);
});

for (const streams of [1, 3]) {
  Deno.test(`direct: a new connection is heard during the backlogs of ${streams} streams whose work runs in microtasks`, async () => {
    const client = newTransport();
    const waits: number[] = [];
    let taken = 0;
    const work = () => {
      taken++;
      for (const untilMs = performance.now() + 3; performance.now() < untilMs;);
    };
    const server = await newTransport().listen(
      "127.0.0.1:0",
      (services) =>
        services.stream(kv.operate, (replies) => ({
          message({ lowestUnfinished: id }) {
            if (id === 1) return void replies.send({ replies: [], nodeId: "" });
            if (waits.length === 3) return;
            work();
            queueMicrotask(work);
          },
          closed() {},
        })),
    );
    const greedy = Array.from({ length: streams }, () => operate(client, server.address));
    await Promise.all(greedy.map(({ answered }) => answered));
    for (const { stream } of greedy) for (let i = 0; i < 1000; i++) stream.send(batch(2));
    while (waits.length < 3) {
      const before = taken;
      await operate(client, server.address).answered;
      waits.push((taken - before) / streams);
    }
    client.close();
    await server.close();
    assert(Math.max(...waits) < 50, `${waits} steps of each stream went first`);
  });
}
