/** Connections that have not logged in are bounded, and give way to newer ones. */

import { assertEquals } from "@std/assert";
import { once } from "node:events";
import { connect } from "node:net";
import { batch, key, newTransport, withServer } from "./fixture.ts";
import { splitAddress } from "../../../core/platform/address.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { Strangers, strangers } from "../../../core/rpc/strangers.ts";

/** The preface of HTTP/2, and empty settings. */
const HTTP2_START = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const TIMEOUT_MS = 60_000;

Deno.test("strangers: they get an eighth of the open files, within bounds", () => {
  assertEquals([64, 4096, Infinity].map((limit) => new Strangers(limit).max), [16, 512, 1024]);
});

Deno.test("strangers: the oldest is closed, and no caller that has logged in", () =>
  withServer(async ({ address, client, noticed }) => {
    using stack = new DisposableStack();
    const open = (directStreams: boolean) =>
      stack.adopt(newTransport({ directStreams }), (each) => each.close());
    for (const caller of [open(true), open(false)]) {
      const replied = Promise.withResolvers<void>();
      caller.stream(address, kv.operate, { message: () => replied.resolve(), closed() {} }).send(batch(1));
      await replied.promise;
    }
    const closed = Promise.withResolvers<number>();
    for (let index = 0; index <= strangers().max; index++) {
      const socket = stack.adopt(connect(splitAddress(address)), (each) => each.destroy());
      socket.on("error", () => {}).on("close", () => closed.resolve(index)).resume().write(HTTP2_START);
      await once(socket, "connect");
    }
    assertEquals(await closed.promise, 0);
    assertEquals((await client.call(address, kv.get, key("a"), TIMEOUT_MS)).found, true);
    assertEquals(noticed.closed, []);
  }));
