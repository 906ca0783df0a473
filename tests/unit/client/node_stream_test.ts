/** The stream that clients and routers keep to a node. */

import { assertEquals } from "@std/assert";
import { NodeStream } from "../../../core/client/node_stream.ts";
import type { Incoming, Transport } from "../../../core/platform/ports.ts";
import type { RingNode } from "../../../core/ring/ring.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { TestClock } from "../fixtures/clock.ts";

/** What the listener hears if the stream begins with one ID and falls silent, and a ping returns another. */
async function eventsOf(firstId: string, pingId: string): Promise<string[]> {
  const clock = new TestClock();
  const events: string[] = [];
  let replies!: Incoming<{ nodeId: string }>;
  const transport = {
    call: () => Promise.resolve({ node: { id: pingId } }),
    stream: (_to: string, _method: unknown, given: typeof replies) => {
      replies = given;
      return { cancel() {} };
    },
  } as unknown as Transport;
  const node = { address: "host:1", ref: { id: "meant" } } as RingNode;
  const stream = new NodeStream(
    node,
    kv.operate,
    { clock, transport, random: new SeededRandom(1) },
    {
      opened: () => events.push("opened"),
      failed: ({ message }) => events.push(message),
      awaitsReply: () => true,
      received() {},
      drained() {},
      mayOpen() {},
    },
  );
  stream.open();
  replies.message({ nodeId: firstId });
  stream.probe();
  clock.advance(500);
  await new Promise((resolve) => setImmediate(resolve));
  return events;
}

Deno.test("a stream fails if its first message, or the reply to a ping, is another node's", async () => {
  const error = "host:1 does not answer (another node has its address now)";
  assertEquals(await eventsOf("meant", "meant"), ["opened"]);
  assertEquals(await eventsOf("other", "meant"), [error]);
  assertEquals(await eventsOf("meant", "other"), ["opened", error]);
});
