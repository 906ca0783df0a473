/** A client's connection to a node that answers operations in order, and more slowly than they are made. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Connection } from "../../../core/client/connection.ts";
import type { StreamPorts } from "../../../core/client/node_stream.ts";
import { Operation } from "../../../core/client/operation.ts";
import type { KvError } from "../../../core/platform/errors.ts";
import type { Incoming } from "../../../core/platform/ports.ts";
import { type OperationBatch, OperationKind, Reply, type ReplyBatch } from "../../../proto/gen/kv/v1/kv.ts";
import { TestClock } from "../fixtures/clock.ts";
import { messageWith } from "../rpc/messages.ts";
import { cluster, KEY_A } from "./world.ts";

const TICK_MS = 50;
const TIMEOUT_MS = 2000;

/** Returns the number of timely replies in each of 400 ticks. `capacity` and `offeredIn` count operations per tick. */
async function timelyReplies(capacity: number, offeredIn: (tick: number) => number): Promise<number[]> {
  const clock = new TestClock();
  const atNode: number[] = [];
  let replies!: Incoming<ReplyBatch>;
  const stream = (_address: string, _method: unknown, incoming: typeof replies) => {
    replies = incoming;
    return { send: ({ operations }: OperationBatch) => atNode.push(...operations.map(({ id }) => id)) > 0 };
  };
  const node = { ref: { id: "a", incarnation: 1 }, address: "a:1", leaving: false, label: 0 };
  let timely = 0;
  const connection = new Connection(node, { clock, transport: { stream } } as unknown as StreamPorts, {
    replied: ({ deadlineMs }) => void (timely += Number(clock.monotonicMs() < deadlineMs)),
    lost() {},
  });
  connection.open();
  replies.message({ nodeId: "a", replies: [] });
  const key = Uint8Array.of(1);
  const ignore = () => {};
  const counts: number[] = [];
  for (let tick = 0; tick < 400; tick++) {
    const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
    for (let i = 0; i < offeredIn(tick); i++) {
      connection.add(
        new Operation(
          OperationKind.GET,
          key,
          key,
          undefined,
          0,
          TIMEOUT_MS,
          deadlineMs,
          undefined,
          ignore,
          ignore,
        ),
      );
    }
    await Promise.resolve();
    clock.advance(TICK_MS);
    timely = 0;
    replies.message({
      nodeId: "",
      replies: atNode.splice(0, capacity).map((id) => messageWith(Reply, { id })),
    });
    counts.push(timely);
  }
  return counts;
}

const sum = (counts: number[]) => counts.reduce((a, b) => a + b);

Deno.test("at three times a node's capacity, nearly all of its replies come in time", async () => {
  // At the lower capacity, the largest window alone would take longer than the timeout.
  for (const capacity of [100, 10, 5]) {
    const counts = await timelyReplies(capacity, () => 3 * capacity);
    const share = sum(counts) / (counts.length * capacity);
    assert(share >= 0.9, `${share} of a capacity of ${capacity}`);
  }
});

Deno.test("a burst that only just fits into its timeout succeeds, although newer operations overtake it", async () => {
  const counts = await timelyReplies(100, (tick) => tick === 0 ? 3700 : 1);
  assertEquals(sum(counts), 3700 + 399);
});

Deno.test("operations that time out unsent share an error, and each ends at its own deadline", async () => {
  const { world, nodes, client } = await cluster();
  await world.run(client.put(KEY_A, "1"));
  nodes[0].script = () => "silence";
  const errors: KvError[] = [];
  const put = (timeoutMs: number) =>
    client.put(KEY_A, "1", { timeoutMs }).catch((error) => errors.push(error));
  const sent = Array.from({ length: 1024 }, () => put(450));
  await world.run(Promise.all(Array.from({ length: 1000 }, () => put(100))));
  assertEquals([errors.length, new Set(errors).size, errors[0]!.code], [1000, 1, "unavailable"]);
  await world.run(put(30));
  assertMatch(errors.at(-1)!.message, /after 30 ms: .* is busy with .* Nothing was written/);
  await world.run(Promise.all(sent));
  assertEquals(new Set(errors.slice(1001).map(({ code }) => code)), new Set(["outcome-unknown"]));
});
