/** A connection that has begun in a batch goes on, up to a bound of fuel. */

import { assert, assertEquals } from "@std/assert";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { RouterConnection } from "../../../core/node/redis/router_connection.ts";
import { RunnableRedisUnit } from "../../../core/node/redis/runnable_unit.ts";
import { MEMBER, type Transport } from "../../../core/platform/ports.ts";
import { redis } from "../../../core/rpc/server_messages.ts";
import type { Machine } from "../../sim/machine.ts";
import type { SimTransport } from "../../sim/world/transport.ts";
import { intercept } from "../txn/spies.ts";
import { plain, world } from "./world.ts";

/** More than a batch spends before it takes no further connection. */
const COSTLY_FUEL = 12_000;

/** A router beside or in the owner of a single slot, where each SET is costly. */
async function scene(isDirect: boolean) {
  const base = await world({ msn: 1 });
  const ports = (base.stage.ownerOf("k") as Machine<DataNode>).world!;
  const own = ports.transport as SimTransport;
  const transport: Transport = {
    ...base.ports.transport,
    call: (...what) => own.call(...what),
    stream(to, method, replies) {
      const local = method.path === redis.run.path && own.localStream(to, method, replies, MEMBER);
      return local ? local.client : own.stream(to, method, replies);
    },
  };
  const router = isDirect ? base.newRouter({ ...ports, transport }) : base.router;
  /** Sends the commands on a new connection, in one turn. */
  const pipeline = (commands: string[], afterEach = () => {}) => {
    const { lane } = base.connect(router);
    return Promise.all(commands.map((text) =>
      new Promise<string>((resolve) => {
        const arrival = { nowMs: ports.clock.monotonicMs(), isFollowed: false };
        const unit = newUnit([text.split(" ")]);
        lane.run(
          unit,
          (result) => resolve("replies" in result ? plain(result.replies[0]!) : result.message),
          arrival,
        );
        afterEach();
      })
    ));
  };
  await base.run(pipeline(["get k"]));
  const costly = intercept(RunnableRedisUnit.prototype, "run", (proceed, self, [context]) => {
    if (self["unit"].calls[0]![0] === "set") context.spend(COSTLY_FUEL);
    return proceed();
  });
  return { ...base, pipeline, [Symbol.dispose]: costly[Symbol.dispose] };
}

const scratch = (value: string) => [`set scratch ${value}`, "get scratch", "del scratch"];

for (const [path, isDirect] of [["in a message", false], ["on the direct path", true]] as const) {
  Deno.test(`pipelines that share a scratch key each read their own value (${path})`, async () => {
    using cluster = await scene(isDirect);
    const values = ["a", "b", "c", "d"];
    const replies = await cluster.run(Promise.all(values.map((value) => cluster.pipeline(scratch(value)))));
    assertEquals(replies, values.map((value) => ["OK", value, "1"]));
  });

  Deno.test(`a costly pipeline lets another connection in before its end (${path})`, async () => {
    using cluster = await scene(isDirect);
    const long = cluster.pipeline(Array.from({ length: 20 }, (_, i) => `set k ${i + 1}`));
    const [seen] = await cluster.run(cluster.pipeline(["getdel k"]));
    assert(Number(seen) >= 5 && Number(seen) < 20, `the other connection has seen ${seen}`);
    assertEquals(await cluster.run(long), Array(20).fill("OK"));
  });
}

Deno.test("a pipeline stays in its open batch when the node has worked enough for this turn", async () => {
  using cluster = await scene(true);
  const { prototype } = RouterConnection;
  const isFree = Object.getOwnPropertyDescriptor(prototype, "isFree")!;
  const close = () => void Object.defineProperty(prototype, "isFree", { ...isFree, get: () => false });
  const first = cluster.pipeline(scratch("a"), close);
  Object.defineProperty(prototype, "isFree", isFree);
  const second = cluster.pipeline(scratch("b"));
  assertEquals(await cluster.run(Promise.all([first, second])), [["OK", "a", "1"], ["OK", "b", "1"]]);
});
