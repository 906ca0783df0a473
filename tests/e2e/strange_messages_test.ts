/** Third-party clients send unexpected messages. Each gets a decodable reply, and no server exits. */

import { assertEquals } from "@std/assert";
import { eventually, KvProcess, TempDirectory } from "./harness/process.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Address, Method, Transport } from "../../core/platform/ports.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { kv, routing } from "../../core/rpc/messages.ts";
import { SLOW_KEEPALIVE } from "../../core/rpc/options.ts";
import { grpcTransport } from "../../core/rpc/transport.ts";
import { OperationKind } from "../../proto/gen/kv/v1/kv.ts";
import { SeededRandom } from "../sim/world/random.ts";

const CALLS = 3000;
const STREAMS = 100;
const TIMEOUT_MS = 60_000;

const NUMBERS = [0, 1, 2, 5, 136, 137, 65_536, 2 ** 31, 2 ** 32 - 1, 2 ** 50, Number.MAX_SAFE_INTEGER];
/** The encoder refuses larger numbers in these fields. */
const UINT32_FIELDS = new Set(["id", "timeLeftMs", "slots", "slot", "limit", "asking"]);
const TEXTS = ["", "a", "b", "7", "-5", "1e9", `${Number.MAX_SAFE_INTEGER}`, "\u{10ffff}", "k".repeat(5000)];
const BYTES = TEXTS.map((text) => new TextEncoder().encode(text));

/** The message with other values in some places. */
function strange<T>(message: T, random: SeededRandom): T {
  const other = (value: unknown, field = ""): unknown => {
    if (Array.isArray(value)) {
      return Array.from({ length: random.pick([0, 1, 3, 50]) }, () => other(value[0], field));
    }
    const isLeaf = value instanceof Uint8Array || typeof value !== "object";
    if (!isLeaf && value !== null) {
      return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, other(part, name)]));
    }
    if (random.chance(0.5)) return value;
    if (value instanceof Uint8Array) return random.pick(BYTES);
    const max = field === "kind" ? 2 ** 31 - 1 : UINT32_FIELDS.has(field) ? 2 ** 32 - 1 : Infinity;
    if (typeof value === "number") return Math.min(random.pick(NUMBERS), max);
    return typeof value === "boolean" ? !value : value;
  };
  return other(message) as T;
}

/** The client-facing methods, each with a valid message. */
function requests() {
  const key = BYTES[1]!;
  const value = BYTES[3]!;
  const clientId = new Uint8Array(16);
  new DataView(clientId.buffer).setBigUint64(0, BigInt(Date.now()) << 16n | 0x7000n);
  clientId[8] = 0x80;
  const condition = { kind: { $case: "version" as const, version: 1 } };
  const writeId = { clientId, sequence: 1, lowestUnfinished: 1, retry: false };
  const write = { key, condition, writeId, atMostOnce: true, passedOn: false };
  const list = { slots: [3], from: key, until: BYTES[2]!, limit: 3, keysOnly: false };
  const operation = { id: 1, kind: OperationKind.PUT, key, value, condition, sequence: 1, retry: false };
  const operations = [{ ...operation, timeLeftMs: 1000, ttlMs: 1000 }];
  const places = [{ slot: 3, lsn: 1, below: key, asking: 1 }];
  type Asked = readonly [Method<unknown, unknown>, unknown];
  return {
    calls: [
      [kv.get, { key, passedOn: false }],
      [kv.put, { ...write, value, ttlMs: 1000 }],
      [kv.delete, write],
      [kv.add, { ...write, by: 1, ttlMs: 1000 }],
      [kv.list, list],
      [kv.count, list],
      [routing.getSlot, { key }],
    ] as readonly Asked[],
    streams: [
      [kv.operate, { operations, clientId, lowestUnfinished: 1 }],
      [kv.watch, { from: key, until: BYTES[2]!, places, taken: 1, anyOrder: false }],
      [kv.watch, { from: key, until: BYTES[2]!, places, taken: 1, anyOrder: true }],
      [routing.watchRing, { aboveVersion: 1 }],
    ] as readonly Asked[],
  };
}

/** Sends some strange messages on one stream; returns with what code it ended, if the server did that. */
function stream(
  transport: Transport,
  to: Address,
  [method, message]: readonly [Method<unknown, unknown>, unknown],
  random: SeededRandom,
): Promise<string> {
  return new Promise((resolve) => {
    const closed = (error?: Error) => resolve(error instanceof KvError ? error.code : "ended");
    const outgoing = transport.stream(to, method, { message: () => {}, closed });
    for (let i = 0; i < 5; i++) outgoing.send(strange(message, random));
    systemClock.after(50, () => {
      resolve("open");
      outgoing.cancel();
    });
  });
}

Deno.test("unexpected messages: each gets a decodable reply, and no server exits", async () => {
  const seed = Deno.env.get("KV_TEST_SEED") ?? systemRandom.uuid();
  const random = new SeededRandom(seed);
  await using directory = await TempDirectory.make();
  const free = "127.0.0.1:";
  await using up = new KvProcess([
    "up",
    "--addr",
    free,
    "--http",
    free,
    "--dir",
    `${directory.path}/cluster`,
  ]);
  const addresses = [
    await up.ready("master"),
    ...(await up.lines(/^ready data (\S+)$/, 2)).map(([, at]) => at!),
  ];
  await up.errorLine(/^kv is ready/);

  const transport = grpcTransport({ clock: systemClock, log: () => {}, keepalive: SLOW_KEEPALIVE });
  // A connection must open within two seconds, which a busy machine may miss.
  for (const to of addresses) {
    await eventually(`${to} replies`, () => transport.call(to, routing.ping, {}, TIMEOUT_MS));
  }
  const { calls, streams } = requests();
  const codes = new Set<string>();
  for (let i = 0; i < CALLS; i += 30) {
    await Promise.all(Array.from({ length: 30 }, async () => {
      const [method, message] = random.pick(calls);
      const request = strange(message, random);
      const answer = transport.call(random.pick(addresses), method, request, TIMEOUT_MS);
      codes.add(await answer.then(() => "done", (error) => error.code));
    }));
  }
  for (let i = 0; i < STREAMS; i += 10) {
    const some = Array.from(
      { length: 10 },
      () => stream(transport, random.pick(addresses), random.pick(streams), random),
    );
    for (const code of await Promise.all(some)) codes.add(code);
  }
  transport.close();

  const bad = ["internal", "unreachable"].filter((code) => codes.has(code));
  assertEquals([bad, up.hasEnded], [[], false], `seed ${seed}: ${[...codes]}\n${up.err}`);
  assertEquals(up.err.match(/unexpectedly.*/g), null, `seed ${seed}`);
});
