/** Glob patterns that take long to match. Other clients must get their turns, and no message may go astray. */

import { assert, assertEquals } from "@std/assert";
import { matchingOf } from "../../../core/keyspace/protocol/glob.ts";
import { isSteps, type Steps } from "../../../core/keyspace/steps.ts";
import { Audience, Channels } from "../../../core/node/redis/channels.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { Topic } from "../../../proto/gen/kv/v1/redis.ts";
import { settled, TestClock } from "../fixtures/clock.ts";

/** It is compared with {@link LONG} from each of that text's positions, and fails only at its end. */
const COSTLY = `*${"a".repeat(1000)}b*`;
const LONG = "a".repeat(4000);

/** A clock on which each reading takes a millisecond, and which counts the pauses. */
class BusyClock extends TestClock {
  pauses = 0;

  override monotonicMs(): number {
    void this.sleep(1);
    return super.monotonicMs();
  }

  override nextSlice(): Promise<void> {
    this.pauses++;
    return super.nextSlice();
  }
}

function subscribed() {
  const clock = new BusyClock();
  const channels = new Channels(clock);
  const got: string[] = [];
  const audience = new Audience(
    MEMBER,
    ({ name, payload }) =>
      got.push(`${readBinary(name) === COSTLY ? "costly" : "plain"} ${readBinary(payload)}`),
    () => got.push("gap"),
  );
  channels.set(audience, Topic.PATTERN, COSTLY, 1);
  channels.set(audience, Topic.CHANNEL, "news", 1);
  return { clock, channels, audience, got };
}

function countingPauses<T>(steps: Steps<T>): { result: T; pauses: number } {
  for (let pauses = 0;; pauses++) {
    const step = steps.next();
    if (step.done) return { result: step.value, pauses };
  }
}

Deno.test("costly patterns: ordinary messages are sent at once", () => {
  const { channels, got } = subscribed();
  for (let i = 0; i < 10_000; i++) channels.publish("news", "1");
  assertEquals([got.length, channels.isBehind], [10_000, false]);
});

Deno.test("costly patterns: a message is matched in slices, and later ones keep their order", async () => {
  const { clock, channels, got } = subscribed();
  channels.publish(`${LONG}b`, "1");
  channels.publish("news", "2");
  channels.afterDeliveries(() => got.push("reply"));
  channels.publish(LONG, "3");
  channels.publish("news", "4");
  assertEquals([got, channels.isBehind], [[], true]);
  await settled();
  assertEquals([got, channels.isBehind], [["costly 1", "plain 2", "reply", "plain 4"], false]);
  assert(clock.pauses > 10);
});

Deno.test("costly patterns: the notifications of one turn share their fuel", async () => {
  const { channels, audience, got } = subscribed();
  channels.setKeyspaceEvents(audience, "K$");
  for (let i = 0; i < 20; i++) channels.notify("$", "set", 0, `${"a".repeat(1100)}b`);
  assert(got.length > 0 && got.length < 20, `${got.length} in one turn`);
  await settled();
  assertEquals(got.length, 20);
});

Deno.test("costly patterns: if too many messages wait, only the subscribers of the costly pattern get a gap", async () => {
  const { channels, got } = subscribed();
  const plain: string[] = [];
  const audience = new Audience(
    MEMBER,
    ({ payload }) => plain.push(`${payload.length}`),
    () => plain.push("gap"),
  );
  channels.set(audience, Topic.PATTERN, "o*", 1);
  channels.publish(LONG, "first");
  channels.afterDeliveries(() => got.push("reply"));
  for (let i = 0; i < 17; i++) channels.publish("other", "x".repeat(1 << 20));
  channels.publish("news", "last");
  await settled();
  assertEquals([got, plain], [["gap", "reply", "plain last"], Array(17).fill(`${1 << 20}`)]);
});

Deno.test("costly patterns: a burst beside many ordinary patterns loses nothing", async () => {
  const channels = new Channels(new TestClock());
  const got: string[] = [];
  const audience = new Audience(
    MEMBER,
    ({ payload }) => got.push(readBinary(payload)),
    () => got.push("gap"),
  );
  for (let i = 0; i < 30; i++) channels.set(audience, Topic.PATTERN, `*:tenant${i}:*`, 1);
  const sent = Array.from({ length: 40_000 }, (_, i) => `${i}`);
  for (const payload of sent) channels.publish(`${"events".repeat(7)}:tenant7:all`, payload);
  assert(channels.isBehind);
  await settled();
  assert(got.length === sent.length && got.every((payload, i) => payload === sent[i]));
});

Deno.test("costly patterns: a burst beside thousands of cheap patterns slows the writes, and loses nothing", async () => {
  const channels = new Channels(new TestClock());
  const got: number[] = [];
  const audience = new Audience(MEMBER, ({ payload }) => got.push(payload.length), () => got.push(-1));
  for (let i = 0; i < 20_000; i++) channels.set(audience, Topic.PATTERN, `events:*:user:${i}:*`, 1);
  channels.set(audience, Topic.PATTERN, "events:*", 1);
  for (let i = 0; i < 24; i++) channels.publish("events:shop:order:1234567:created", "x".repeat(1 << 20));
  assert(channels.isCrowded);
  await settled();
  assertEquals([got, channels.isCrowded], [Array(24).fill(1 << 20), false]);
});

Deno.test("costly patterns: many patterns that are each a little costly are given up too", async () => {
  const channels = new Channels(new TestClock());
  const got: string[] = [];
  const audienceOf = (name: string) =>
    new Audience(MEMBER, () => got.push(name), () => got.push(`${name}: gap`));
  const greedy = audienceOf("greedy");
  for (let i = 0; i < 2000; i++) channels.set(greedy, Topic.PATTERN, `*${"a".repeat(20)}?${i}*`, 1);
  channels.set(audienceOf("modest"), Topic.PATTERN, "a*", 1);
  for (let i = 0; i < 8; i++) channels.publish("a".repeat(600), "x".repeat(1 << 20));
  await settled();
  assertEquals(
    [new Set(got), got.filter((each) => each === "modest").length],
    [new Set(["greedy: gap", "modest"]), 8],
  );
});

Deno.test("costly patterns: PUBLISH counts its subscribers in steps, and spends fuel", () => {
  const { channels } = subscribed();
  let fuel = 0;
  const count = channels.count(`${LONG}b`, false, (used) => fuel += used);
  assert(isSteps(count));
  const { result, pauses } = countingPauses(count);
  assert(result === 1 && pauses > 10 && fuel / pauses < 1000);
});

Deno.test("costly patterns: names are matched in steps, for SCAN and PUBSUB CHANNELS", () => {
  const { result, pauses } = countingPauses(matchingOf(COSTLY, [LONG, `${LONG}b`, "b"]));
  assertEquals(result, [`${LONG}b`]);
  assert(pauses > 50);
  const { channels, audience } = subscribed();
  channels.set(audience, Topic.CHANNEL, LONG, 1);
  assert(countingPauses(channels.census(MEMBER, Topic.CHANNEL, [], COSTLY)).pauses > 10);
});
