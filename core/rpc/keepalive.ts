/** TCP keepalive that finds a vanished peer after twice the idle time, as Redis does. */

import type { Socket } from "node:net";
import type { Cancel, Clock } from "../platform/ports.ts";

/** The number of unanswered probes after which Linux gives up, by default. */
const KERNEL_PROBES = 9;

/**
 * Turns keepalive on until the socket closes, unless `idleMs` is 0.
 *
 * The runtime sets only the idle time, and the kernel's probes are then 75 s apart. But Linux probes an idle socket at
 * once whenever its idle time is set. So setting it again and again shortens that interval. A peer that answers is left
 * alone for another idle time.
 */
export function keepAlive(socket: Socket, idleMs: number, clock: Clock): Cancel {
  socket.setKeepAlive(idleMs > 0, idleMs);
  if (idleMs === 0) return () => {};
  let bytesRead = 0;
  return clock.every(idleMs / KERNEL_PROBES, () => {
    const isSilent = socket.bytesRead === bytesRead;
    bytesRead = socket.bytesRead;
    // The runtime skips a call that changes nothing.
    if (isSilent) socket.setKeepAlive(false, idleMs).setKeepAlive(true, idleMs);
  });
}
