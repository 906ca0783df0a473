/** Real sockets under a fast sender. */

import { assert, assertEquals } from "@std/assert";
import { systemClock } from "../../../core/platform/system.ts";
import { tcpSockets } from "../../../core/rpc/sockets.ts";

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
