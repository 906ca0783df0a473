/** What lifts the seal of a final export. A relay in front of the target stalls the move while the source is sealed. */

import { assertEquals, assertMatch } from "@std/assert";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { eventually, KvProcess } from "../harness/process.ts";
import { type Standalone, startStandalone } from "../harness/servers.ts";

/** Starts an export, and resolves when its last checks wait for the target, under the seal. */
async function stalledMove(
  stack: AsyncDisposableStack,
  from: Standalone,
  to: Standalone,
  ...flags: string[]
) {
  const sockets: Socket[] = [];
  const resumed = Promise.withResolvers<void>();
  let isStalled = false;
  async function forward(near: Socket, far: Socket): Promise<void> {
    for await (const chunk of near) {
      if (chunk.includes("DBSIZE") && /^-READONLY/.test(await from.server.ask("SET probe 1"))) {
        isStalled = true;
      }
      if (isStalled) await resumed.promise;
      far.write(chunk);
    }
  }
  const relay = createServer((near) => {
    const far = connect(Number(to.port), "127.0.0.1");
    for (const socket of [near, far]) sockets.push(socket.setNoDelay().on("error", () => {}));
    far.pipe(near);
    forward(near, far).catch(() => {});
  });
  await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
  function killTarget(): void {
    relay.close();
    for (const socket of sockets) socket.destroy();
  }
  stack.defer(killTarget);
  const url = `redis://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  const move = stack.use(
    new KvProcess(["export", url, "--follow", "--final", "--replace", "--addr", from.addr, ...flags]),
  );
  await eventually("the move stalls under the seal", () => isStalled || move.hasEnded);
  assertEquals(move.hasEnded, false, move.err);
  return { move, killTarget, resume: resumed.resolve };
}

Deno.test("a move that cannot end lifts its seal", async (t) => {
  await using servers = new AsyncDisposableStack();
  const from = await startStandalone(servers);
  const to = await startStandalone(servers, "--shards", "3");
  const takesWrites = () => from.server.replies("SET probe 2", /OK/);
  /** With these flags, no timeout can lift the seal in the place of what a step tests. */
  const patient = ["--timeout-ms", "3600000"];
  await takesWrites();

  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    await t.step(`after ${signal}`, async () => {
      await using stack = new AsyncDisposableStack();
      const { move } = await stalledMove(stack, from, to, ...patient);
      move.signal(signal);
      assertEquals(await move.ended(), 4, move.err);
      assertMatch(move.err, /^sealed: [^]*^unsealed: [^]*it was interrupted/m);
      await takesWrites();
    });
  }

  await t.step("when the target dies", async () => {
    await using stack = new AsyncDisposableStack();
    const { killTarget } = await stalledMove(stack, from, to, ...patient);
    killTarget();
    await takesWrites();
  });

  await t.step("when the target is silent", async () => {
    await using stack = new AsyncDisposableStack();
    const { move } = await stalledMove(stack, from, to, "--timeout-ms", "10000");
    await move.errorLine(/no reply for 10000 ms.*The copy starts over/);
    await takesWrites();
  });

  await t.step("when the last checks overrun --pause-max, and ends later", async () => {
    await using stack = new AsyncDisposableStack();
    const { move, resume } = await stalledMove(stack, from, to, ...patient, "--pause-max", "3s");
    await from.server.replies("SET late 1", /OK/);
    resume();
    assertEquals(await move.ended(), 0, move.err);
    assertEquals(await to.server.ask("EXISTS late"), ":1");
  });
});
