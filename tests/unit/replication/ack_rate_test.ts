import { assertEquals } from "@std/assert";
import { AckRate } from "../../../core/replication/ack_rate.ts";

Deno.test("ack rate: the estimate grows while an acknowledgement is due, also before the first", () => {
  const rate = new AckRate();
  assertEquals([rate.msFor(0, 500), rate.msFor(1000, 0), rate.msFor(1000, 20_000)], [0, undefined, 20_000]);
  rate.add(100, 50);
  assertEquals([rate.msFor(1000, 0), rate.msFor(1000, 50)], [500, 1000]);
});
