/** Real processes are stopped while commands reach their sockets. `sim hangs` has the same faults on whole clusters. */

import net from "node:net";
import { assertEquals, assertRejects } from "@std/assert";
import { splitAddress } from "../../core/platform/address.ts";
import { bytesFromText } from "../../core/platform/bytes.ts";
import { HANG_MS, LONG_HANG_MS } from "../../core/overload/hang_watch.ts";
import { systemClock } from "../../core/platform/system.ts";
import { clientTransport } from "../../core/rpc/client.ts";
import { redisBacklog } from "../../core/rpc/listening.ts";
import { kv } from "../../core/rpc/messages.ts";
import { Connection } from "../differential/resp.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, PATIENCE_MS, pause, settles, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine } from "./harness/servers.ts";
import { redisReplies as ask } from "./redis/inline.ts";
import { portOf } from "./redis/programs.ts";

/** The runtime accepts these in many batches, between which the process must not take itself for caught up. */
const UNACCEPTED = redisBacklog() - 10;

/** Connects, sends the text, and closes. Resolves when the kernel has taken it all. */
function sendAndLeave(address: string, text: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = net.connect(splitAddress(address)).on("error", reject);
    socket.end(text, () => resolve(void socket.destroy()));
  });
}

async function whileStopped(process: KvProcess, act: () => Promise<unknown>): Promise<void> {
  process.signal("SIGSTOP");
  try {
    await act();
    await pause(2 * HANG_MS);
  } finally {
    process.signal("SIGCONT");
  }
}

Deno.test("commands that arrive while a process is stopped", async (t) => {
  await using directory = await TempDirectory.make();
  const own = `${ownHost(1)}:${freePort()}`;
  await using server = new ServerMachine([
    ...["--dir", directory.path, "--bind", ownHost(1)],
    ...["--port", `${freePort()}`, "--addr", own],
  ]);
  const direct = await server.process.ready("redis");
  await using proxy = new KvProcess(["redis", "--addr", own, "--listen", "127.0.0.1:"]);
  const proxied = await proxy.ready("redis");

  await t.step("a proxy runs only those of clients that still wait", async () => {
    using waiting = await Connection.open(Number(portOf(proxied)));
    await waiting.send([["SET", "warm", "1"]]);
    let replied!: ReturnType<Connection["send"]>;
    await whileStopped(proxy, async () => {
      replied = waiting.send([["RPUSH", "q", "waiting"]]);
      await sendAndLeave(proxied, "RPUSH q pipelined\r\n".repeat(5000));
      for (let i = 0; i < UNACCEPTED; i++) await sendAndLeave(proxied, "RPUSH q unaccepted\r\n");
    });
    await replied;
    await settles("the proxy has closed the others", async () => {
      assertEquals((await ask(proxied, "INFO clients")).match(/connected_clients:(\d+)/)?.[1], "2");
    });
    assertEquals(await ask(direct, "LRANGE q 0 3"), "*1 $7 waiting");
  });

  await t.step("a proxy finds the close behind a pipeline that fills its socket", async () => {
    let closed: Promise<unknown> | undefined;
    await whileStopped(proxy, async () => {
      const socket = net.connect(splitAddress(proxied)).on("error", () => {});
      socket.end(`RPUSH long ${"x".repeat(20_000)}\r\n`.repeat(300));
      await new Promise((resolve) => socket.once("connect", resolve));
      closed = new Promise((resolve) => socket.resume().once("close", resolve));
    });
    await closed;
    assertEquals(await ask(direct, "LLEN long"), ":0");
  });

  await t.step("a standalone server runs them all, as Redis does", async () => {
    await whileStopped(server.process, () => sendAndLeave(direct, "INCR n\r\n".repeat(3000)));
    await server.replies("GET n", /^\$4 3000$/);
  });
});

Deno.test("gRPC calls that have waited through a long hang never run, cancelled or not", async () => {
  await using directory = await TempDirectory.make();
  const free = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
  await using up = new KvProcess(["up", ...free, "--msn", "1", "--dir", `${directory.path}/cluster`]);
  const redis = await up.ready("redis");
  const master = await up.ready("master");
  const transport = clientTransport({ clock: systemClock, log: () => {} });
  const put = (key: string, timeoutMs: number) => {
    const write = { key: bytesFromText(key), value: bytesFromText("1"), ttlMs: 0, atMostOnce: false };
    return transport.call(master, kv.put, { ...write, condition: undefined, writeId: undefined }, timeoutMs);
  };
  try {
    await eventually("a put succeeds", () => put("before", PATIENCE_MS));
    let refused: Promise<unknown> | undefined;
    await whileStopped(up, async () => {
      refused = assertRejects(() => put("uncancelled", PATIENCE_MS), Error, "has hung");
      await assertRejects(() => put("cancelled", LONG_HANG_MS));
    });
    await refused;
    await eventually("a put succeeds again", () => put("after", PATIENCE_MS));
    assertEquals(await ask(redis, "EXISTS cancelled uncancelled"), ":0");
  } finally {
    transport.close();
  }
});
