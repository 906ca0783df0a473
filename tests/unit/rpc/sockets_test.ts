/** Real sockets under a fast sender, and with a backlog of connections. */

import { assert, assertEquals } from "@std/assert";
import { once } from "node:events";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { splitAddress } from "../../../core/platform/address.ts";
import type { ByteStream } from "../../../core/platform/sockets.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";
import { TestAuthority } from "./certificates.ts";

Deno.test("other sockets are read while one never runs empty", async () => {
  const sockets = tcpSockets({ clock: systemClock, log() {} });
  const sent = 16 << 20;
  const closed = Promise.withResolvers<unknown>();
  let total = 0;
  let beforeOther = Infinity;
  const data = (bytes: Uint8Array) => {
    if (bytes[0] === 1) return void (beforeOther = total);
    if (total < 1 << 20 && total + bytes.length >= 1 << 20) other.write(Uint8Array.of(1));
    total += bytes.length;
    // It is slower than the sender.
    for (const untilMs = performance.now() + 1; performance.now() < untilMs;);
  };
  const listener = await sockets.listen("127.0.0.1:0", () => ({ data, closed: closed.resolve }));
  const other = sockets.connect(listener.address, { data() {}, closed() {} });
  const send = `head -c ${sent} /dev/zero >/dev/tcp/${listener.address.replace(":", "/")}`;
  await Promise.all([new Deno.Command("bash", { args: ["-c", send] }).output(), closed.promise]);
  other.destroy();
  await listener.close();
  assertEquals(total, sent);
  assert(beforeOther <= 3 << 20, `${beforeOther} bytes were read first`);
});

Deno.test("a listener tells new connections from those that have waited in its backlog", async () => {
  const sockets = tcpSockets({ clock: systemClock, log() {} });
  const waited = 300;
  const isNew: boolean[] = [];
  let wokeMs = 0;
  const listener = await sockets.listen("127.0.0.1:0", (stream) => {
    isNew.push(stream.isNewerThan!(wokeMs));
    return { data() {}, closed() {} };
  });
  const connectWhileBlocked = (count: number) => {
    const script = `for ((i = 0; i < ${count}; i++)); do : >/dev/tcp/${
      listener.address.replace(":", "/")
    }; done`;
    new Deno.Command("bash", { args: ["-c", script] }).outputSync();
  };
  connectWhileBlocked(waited);
  wokeMs = systemClock.monotonicMs();
  for (let tries = 0; tries < 500 && !isNew.includes(true); tries++) {
    await systemClock.sleep(10);
    connectWhileBlocked(1);
  }
  await listener.close();
  assert(isNew.indexOf(true) >= waited, `connection ${isNew.indexOf(true)} is the first new one`);
});

Deno.test("a reply tells a half-closed connection from a closed one, also with TLS", async () => {
  using authority = await TestAuthority.make();
  for (const certificates of [undefined, authority.open("node")]) {
    const ended = Promise.withResolvers<ByteStream>();
    const sockets = tcpSockets({ clock: systemClock, log() {}, certificates });
    const listener = await sockets.listen(
      "127.0.0.1:0",
      (stream) => ({
        data: (bytes) => void stream.write(bytes),
        ended: () => ended.resolve(stream),
        closed() {},
      }),
    );
    const target = { ...splitAddress(listener.address), allowHalfOpen: true, rejectUnauthorized: false };
    const client = certificates === undefined ? connect(target) : connectTls(target);
    client.write("request");
    await once(client, "data");
    client.end();
    const stream = await ended.promise;
    assert(!stream.isHalfClosed!(), "an earlier reply shows nothing");
    stream.write(Uint8Array.of(1));
    await once(client, "data");
    assert(stream.isHalfClosed!());
    await once(client.destroy(), "close");
    await systemClock.sleep(50);
    stream.write(Uint8Array.of(2));
    for (let tries = 0; tries < 1000 && stream.isHalfClosed!(); tries++) await systemClock.sleep(10);
    assert(!stream.isHalfClosed!(), "the reset shows without a further write");
    stream.destroy();
    await listener.close();
  }
});
