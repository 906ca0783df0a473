/** The call `Dump`: consistency of each slot, flow control, rights and refusals. */

import { assert, assertEquals } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { DumpStream } from "../../../core/node/dump.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import type { DumpPage, DumpRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { settled, TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { openOn, put, remove, written } from "../storage/world.ts";

/** Three entries fill a page. */
const VALUE = "v".repeat(100_000);
const KEYS = ["secret/a", "secret/b", "secret/c", "team/a", "team/b", "team/c", "team/d"];

/** A node that owns slot 1, with KEYS in versions 1 to 7, and slot 2, which is empty. */
async function node() {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(3)), { segmentBytes: 1 << 22 });
  await written(engine, () => KEYS.forEach((key) => put(engine, 1, key, VALUE)));
  const lease = { holds: true };
  const checkServing = () => {
    if (!lease.holds) throw new KvError("unavailable", "the lease has lapsed");
  };
  const owner = { checkServing, confirm: (_: unknown, answer: () => void) => answer() };
  const ownerAt = (slot: number) => {
    if (!slots.owned.includes(slot)) throw new KvError("wrong-owner", "another node owns it");
    return owner;
  };
  const slots = { owned: [1, 2], ownerAt };
  const dump = async (request: Partial<DumpRequest> = {}, caller = MEMBER, reads = true) => {
    const seen = { pages: [] as DumpPage[], end: "" };
    const stream = new DumpStream(
      engine,
      slots,
      {
        send: (page) => seen.pages.push(page) > 0 && reads,
        end: () => void (seen.end = "ok"),
        cancel: (error) => void (seen.end = (error as KvError).code),
      },
      caller,
      () => undefined,
    );
    stream.message({ slots: [], keysOnly: false, ...request });
    await settled();
    const entries = () =>
      seen.pages.flatMap(({ entries }) => entries).sort((a, b) => a.version - b.version)
        .map(({ key, value, version, slot }) => [textOf(key), value.length, version, slot]);
    const readOn = async () => {
      for (let i = 0; i < KEYS.length; i++, await settled()) stream.drained();
    };
    return { seen, stream, entries, readOn };
  };
  return { engine, lease, dump };
}

const all = (valueBytes: number) => KEYS.map((key, i) => [key, valueBytes, i + 1, 1]);

Deno.test("dump: all entries of the owned slots, in bounded pages", async () => {
  const { dump } = await node();
  const { seen, entries } = await dump();
  assertEquals([entries(), seen.pages.length, seen.end], [all(VALUE.length), 3, "ok"]);
  assertEquals((await dump({ keysOnly: true })).entries(), all(0));
  assertEquals((await dump({ slots: [2] })).seen, { pages: [], end: "ok" });
});

Deno.test("dump: a slow client gets the slot as it was when the dump reached it", async () => {
  const { engine, dump } = await node();
  const { seen, entries, readOn } = await dump({}, MEMBER, false);
  assertEquals([seen.pages.length, seen.end], [1, ""]);
  await written(engine, () => {
    KEYS.forEach((key, i) => i % 2 === 0 ? remove(engine, 1, key) : put(engine, 1, key, "newer"));
    put(engine, 1, "added", "later");
  });
  await readOn();
  assertEquals([entries(), seen.end], [all(VALUE.length), "ok"]);
});

Deno.test("dump: it fails if compaction has removed an old value that it still needs", async () => {
  const { engine, dump } = await node();
  const { seen, readOn } = await dump({}, MEMBER, false);
  await written(engine, () => KEYS.forEach((key) => remove(engine, 1, key)));
  await engine.checkpoint();
  await engine.compacted();
  await readOn();
  assertEquals(seen.end, "unavailable");
});

Deno.test("dump: nothing more is read after the client has gone", async () => {
  const { seen, stream, readOn } = await (await node()).dump({}, MEMBER, false);
  stream.closed();
  await readOn();
  assertEquals([seen.pages.length, seen.end], [1, ""]);
});

Deno.test("dump: a user gets only the keys that it may read", async () => {
  const { dump } = await node();
  const rules = [{ prefix: bytesOf("team/"), access: KeyAccess.READ }];
  const user = { name: "alice", admin: false, tokenHash: "", rules };
  assertEquals((await dump({}, new UserRights(user))).entries(), all(VALUE.length).slice(3));
  const { seen } = await dump({ keysOnly: true }, new UserRights({ ...user, rules: [] }));
  assertEquals(seen, { pages: [], end: "ok" });
});

Deno.test("dump: wrong slots and a lapsed lease are refused", async () => {
  const { dump, lease } = await node();
  for (const [slots, end] of [[[13], "invalid"], [[1, 1], "invalid"], [[3], "wrong-owner"]] as const) {
    assertEquals((await dump({ slots: [...slots] })).seen, { pages: [], end });
  }
  lease.holds = false;
  const { seen } = await dump();
  assert(seen.pages.length === 0 && seen.end === "unavailable");
});
