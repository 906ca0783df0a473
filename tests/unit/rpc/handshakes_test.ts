/** Many TLS handshakes of one host at once. */

import { assertEquals } from "@std/assert";
import { TestAuthority } from "./certificates.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";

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
