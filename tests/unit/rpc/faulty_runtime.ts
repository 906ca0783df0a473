/** A program in which something throws for a connection, in the way that its argument names. It prints what then happens. */

import fs from "node:fs";
import { type AddressInfo, createServer, Socket } from "node:net";
import process from "node:process";
import tls from "node:tls";
import { systemIo } from "../../../commands/framework/io.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { contained } from "../../../core/rpc/containment.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";
import { endAtBugs } from "../../../main.ts";
import { TestAuthority } from "./certificates.ts";

endAtBugs(systemIo());
const world = { clock: systemClock, log: (level: string) => console.log(level) };
const socket = new Socket();
const other = new Socket();
/** A function of the runtime's TLS code that throws, with a message that looks like part of a stack. */
const throwInTls = tls.createSecureContext.bind(tls, {
  minVersion: "\n    at kv (file:///kv.ts:1:1)" as "TLSv1",
});
const throughKv = () => void throwInTls();

const FAULTS: Record<string, () => unknown> = {
  "at once": () => contained(socket, world, throwInTls)(),
  "in a tick": () => contained(socket, world, process.nextTick)(throwInTls),
  "in an immediate": () => contained(socket, world, setImmediate)(throwInTls),
  "in a timer": () => contained(socket, world, setTimeout)(throwInTls, 1),
  "through kv's code": () => contained(socket, world, throughKv)(),
  "through kv's code in a tick": () => contained(socket, world, process.nextTick)(throughKv),
  "in other code of the runtime": () => contained(socket, world, process.nextTick)(fs.statSync, "/none/none"),
  "of an outgoing connection without a listener": () =>
    new Promise((closed) => {
      const server = createServer((accepted) => accepted.resume().end("this is not TLS\r\n"));
      server.listen(0, "127.0.0.1", () => {
        tls.connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port }).on("close", closed);
        server.unref();
      });
    }),
  async "in the receiver of a TLS connection"() {
    const authority = await TestAuthority.make();
    const sockets = tcpSockets({ ...world, certificates: authority.open("node") });
    Deno.removeSync(authority.directory, { recursive: true });
    const data = () => void JSON.parse("{");
    const { address } = await sockets.listen("127.0.0.1:0", () => ({ data, closed() {} }));
    await new Promise((closed) => sockets.connect(address, { data() {}, closed }).write(Uint8Array.of(1)));
  },
};

contained(other, world, () => {})();
await FAULTS[Deno.args[0]!]!();
await systemClock.sleep(20);
console.log(`closed: ${socket.destroyed}, the other: ${other.destroyed}`);
