/** Clients and commands fall back to gRPC when a peer, such as a proxy, accepts no direct stream. */

import { assertEquals } from "@std/assert";
import { once } from "node:events";
import http2 from "node:http2";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { splitAddress } from "../../../core/platform/address.ts";
import type { Address, Transport } from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { deferClose } from "../../../core/rpc/defer_close.ts";
import { Frame, openBody } from "../../../core/rpc/frames.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { batch, key, newCliTransport, newTransport, withServer } from "./fixture.ts";

const REJECTIONS: Record<string, (socket: Socket) => void> = {
  "replies in HTTP/1": (socket) => socket.write("HTTP/1.1 400 Bad Request\r\n\r\n"),
  "replies in HTTP/2": (socket) => socket.write(Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 0, 0)),
  "closes the connection": (socket) => socket.destroy(),
  "stays silent": () => {},
};

/** Relays gRPC to `server`, and gives direct streams to `reject`. `directBytes` counts what arrives on those. */
async function startProxy(server: Address, reject: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const directBytes = new Map<Socket, number>();
  const listener = createServer((socket) => {
    sockets.push(socket.on("error", () => {}));
    socket.once("data", (first: Buffer) => {
      if (first[0] === Frame.Open) {
        directBytes.set(socket, first.length);
        socket.on(
          "data",
          (chunk: Buffer) => directBytes.set(socket, directBytes.get(socket)! + chunk.length),
        );
        return reject(socket);
      }
      const upstream = connect(splitAddress(server)).on("error", () => {});
      sockets.push(upstream);
      upstream.write(first);
      socket.pipe(upstream).pipe(socket);
    });
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  return {
    address: `127.0.0.1:${(listener.address() as AddressInfo).port}`,
    directBytes,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await once(listener.close(), "close");
    },
  };
}

/** Sends three batches, and returns all events of the stream. */
function operate(client: Transport, address: Address): Promise<unknown[]> {
  return new Promise((resolve) => {
    const events: unknown[] = [];
    const stream = client.stream(address, kv.operate, {
      message: ({ replies }) => void events.push(replies[0]?.id),
      closed: (error) => resolve([...events, error?.message ?? "closed"]),
    });
    for (const id of [1, 2, 3]) stream.send(batch(id));
    stream.end();
  });
}

for (const [kind, newClient] of [["client", newTransport], ["command", newCliTransport]] as const) {
  for (const [name, reject] of Object.entries(REJECTIONS)) {
    Deno.test(`fallback: a ${kind} sends each request once, by gRPC, if the peer ${name}`, () =>
      withServer(async ({ address, client }) => {
        await using proxy = await startProxy(address, reject);
        assertEquals(await operate(client, proxy.address), [1, 2, 3, "closed"]);
        assertEquals([...proxy.directBytes.values()], [5 + openBody(kv.operate.path).length]);
        const other = newClient();
        assertEquals((await other.call(proxy.address, kv.get, key("a"), 10_000)).found, true);
        other.close();
      }, newClient()));
  }
}

Deno.test("fallback: connections to a server that sends its settings first outlive the handshake timeout", async () => {
  const server = http2.createServer().on("session", deferClose).on("sessionError", () => {});
  server.on("stream", async (stream: http2.ServerHttp2Stream) => {
    stream.on("error", () => {}).resume();
    await systemClock.sleep(2200);
    if (stream.destroyed) return;
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" })).end(new Uint8Array(5));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const clients = Array.from({ length: 10 }, () => newCliTransport());
  const replies = await Promise.all(clients.map((client) => client.call(address, kv.get, key("a"), 30_000)));
  assertEquals(replies.map(({ found }) => found), clients.map(() => false));
  for (const client of clients) client.close();
  await new Promise((resolve) => server.close(resolve));
});
