/**
 * The Unix socket at which a server says whether it is ready, for the health check of the container image. It answers in
 * Redis' protocol, so that `redis-cli` can ask: a second kv would take 40 MiB of the container's memory limit. Unlike the
 * ports, it is the same whatever the server's addresses, TLS and passwords are.
 */

import { createServer, type Socket } from "node:net";
import { NOT_READY } from "./sources.ts";
import { messageOf } from "../../platform/errors.ts";
import { stderrLog, systemClock } from "../../platform/system.ts";
import { isAdmitted, keepAccepting, removeStaleSocket } from "../../rpc/listening.ts";
import type { Messages } from "../messages.ts";

/** How long a connection may stay open. */
const OPEN_MS_MAX = 10_000;

type IsReady = () => Promise<boolean>;

/** What the socket reports. It is undefined until the socket has been opened. */
let reported: IsReady | undefined;

/**
 * Reports `isReady` until the process ends, or until the next call. The socket is at the first of the paths that can be
 * opened, since a container's root file system may be read-only. If none can, the server warns, and runs without it.
 */
export async function reportHealthAt(
  paths: readonly string[],
  isReady: IsReady,
  io: Messages,
): Promise<void> {
  const isOpen = reported !== undefined;
  reported = isReady;
  if (isOpen) return;
  const problems: string[] = [];
  for (const path of paths) {
    try {
      return await listenAt(path);
    } catch (error) {
      problems.push(`${path}: ${messageOf(error)}`);
    }
  }
  io.err(
    `warning: the container's health check cannot reach this server (${problems.join("; ")}). ` +
      "Name a writable path in KV_HEALTH_SOCKET",
  );
}

async function listenAt(path: string): Promise<void> {
  await removeStaleSocket(path);
  const server = createServer(answer).unref();
  await new Promise<void>((resolve, reject) => server.on("error", reject).listen(path, resolve));
  // The check may run as another user.
  Deno.chmodSync(path, 0o666);
  keepAccepting(server, stderrLog("warn", "health"));
}

/** Answers the first request, whatever it is, and closes the connection. */
function answer(socket: Socket): void {
  if (!isAdmitted(socket, "other")) return;
  socket.unref().once("close", systemClock.after(OPEN_MS_MAX, () => socket.destroy()));
  socket.once("data", async () => {
    const isReady = await reported?.().catch(() => false);
    socket.end(isReady ? "+ready\r\n" : `-${NOT_READY}\r\n`, () => socket.destroy());
  });
}
