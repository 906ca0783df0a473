/** `kv admin bring-back` with the writes of transactions that had not reached their slots. A simulated cluster writes the files. */

import { assert, assertAlmostEquals, assertEquals, assertStringIncludes } from "@std/assert";
import { basename } from "node:path";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { hasty } from "../commands/fake.ts";
import { spaceNumber } from "../../../core/platform/spaces.ts";
import { world } from "../router/world.ts";
import { intercept } from "../txn/spies.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Grantor } from "../../../core/txn/delegation/grantor.ts";
import { Staged } from "../../../core/txn/staged/parts.ts";

const KEYS = Array.from({ length: 60 }, (_, i) => `key${i}`);
const MEMBERS = Array.from({ length: 400 }, (_, i) => `member${i}`);
const DB = 2;
const KINDS = { small: {}, large: { largeRows: 8 } };

/** A MULTI with one command for each key. */
const forAll = (name: string, rest: string) => KEYS.map((key) => `${name} ${key} ${rest}`).join("; ");

async function scene(config = {}) {
  const { stage, run, connect } = await world(config);
  const { cluster } = stage;
  const slots = [...cluster.rings.ring!.slots.keys()];
  const node = cluster.nodes[0]!;
  const send = (text: string) => connect().send(text, { db: DB });
  const rows = (space: number) =>
    slots.reduce((sum, slot) => sum + node.program!.storage.rowCount(slot, space), 0);
  /** The content of the quarantine files of all nodes, by name. */
  const files = () =>
    new Map(cluster.nodes.flatMap(({ disk }) => {
      const copy = disk!.copy();
      const paths = copy.paths().filter((path) => /\/aside\/.*\.jsonl$/.test(path));
      return paths.map((path) => [basename(path), copy.content(path)] as const);
    }));
  return {
    stage,
    files,
    rows,
    send,
    call: (text: string) => run(send(text)),
    async delivered() {
      await stage.pass(1000);
      await stage.until("nothing is left to write back", () => rows(Space.Outbox) + rows(Space.Staged) === 0);
    },
    /** The other nodes lose power, and this one quarantines all its replicas. */
    async quarantine() {
      for (const other of [...cluster.masters, ...cluster.nodes.slice(1)]) other.kill("power");
      await run(Promise.all(slots.map((slot) => node.program!.storage.rescue.quarantine(slot))));
      return files();
    },
  };
}

/** Exchanges that carry rows are lost, if their grantor is among these. */
function loseWriteBacks(isLost = (_grantor: number) => true) {
  return intercept(Grantor.prototype, "exchange", (proceed, _, [, { records }]) => {
    if (!records.some(({ rows }) => rows.some(({ slot }) => isLost(slot)))) proceed();
  });
}

/** Each grantor finds that it lacks an exchange which its holder has seen committed. */
function refuseWriteBacks() {
  return intercept(Grantor.prototype, "exchange", (proceed, _, [, exchange]) => {
    if (exchange.records.length > 0) exchange.base = exchange.id;
    proceed();
  });
}

async function bringBack(files: Iterable<readonly [string, Uint8Array]>, target = new MemoryCluster()) {
  await using directory = await tempDirectory();
  for (const [name, content] of files) Deno.writeFileSync(`${directory.path}/${name}`, content);
  const { code, out, err } = await hasty(() =>
    target.kv(["admin", "bring-back", directory.path, "--absent", "--yes"])
  );
  assertEquals(code, 0, err);
  return { out, err, redis: (...words: string[]) => target.redis(DB, ...words) };
}

function withCorrupt(files: readonly (readonly [string, Uint8Array])[], space: number) {
  return files.map(([name, content]) => {
    const text = new TextDecoder().decode(content).replaceAll(
      `{"space":${spaceNumber(space)},`,
      '$&"unreadable":true,',
    );
    return [name, new TextEncoder().encode(text)] as const;
  });
}

const hasWriteBacks = ([, content]: readonly [string, Uint8Array]) =>
  new TextDecoder().decode(content).includes(`{"space":${spaceNumber(Space.Outbox)},`);

for (const [kind, config] of Object.entries(KINDS)) {
  Deno.test(`bring-back: a ${kind} transaction comes back whole, with the pages that it did not change`, async () => {
    const { call, delivered, quarantine } = await scene(config);
    const sets = KEYS.slice(0, 4).map((key) => `set-${key}`);
    for (const key of sets) await call(`SADD ${key} ${MEMBERS.join(" ")}`);
    await call(forAll("SET", "old"));
    await delivered();
    using _ = loseWriteBacks();
    const deleted = KEYS.slice(0, 4);
    await call(
      [forAll("SET", "new"), `DEL ${deleted.join(" ")}`, ...sets.map((key) => `SADD ${key} new`)].join("; "),
    );

    const { redis } = await bringBack(await quarantine());
    assertEquals(redis("MGET", ...KEYS), KEYS.map((key) => deleted.includes(key) ? null : "new"));
    for (const key of sets) {
      assertEquals(new Set(redis("SMEMBERS", key) as string[]), new Set([...MEMBERS, "new"]));
    }
  });

  Deno.test(`bring-back: a ${kind} transaction does not undo later writes in the slots that it has reached`, async () => {
    const { stage, call, quarantine } = await scene(config);
    const isLost = (slot: number) => slot < 2;
    const isReached = (key: string) => !isLost(stage.cluster.slotOf(key));
    using _ = loseWriteBacks(isLost);
    await call(forAll("SET", "first"));
    await stage.pass(3000);
    for (const key of KEYS.filter(isReached)) await call(`SET ${key} second`);

    const { redis } = await bringBack(await quarantine());
    assertEquals(redis("MGET", ...KEYS), KEYS.map((key) => isReached(key) ? "second" : "first"));
  });

  Deno.test(`bring-back: the writes of a ${kind} transaction that slots refuse are quarantined`, async () => {
    const { call, delivered, files } = await scene(config);
    using _ = refuseWriteBacks();
    // Long enough for a file to take several steps.
    const value = "v".repeat(kind === "large" ? 150_000 : 1);
    const expiresMs = Date.now() + 10 ** 12;
    await call(forAll("SET", `${value} PXAT ${expiresMs}`));
    await delivered();

    const { redis } = await bringBack(files());
    const lengths = (await call(KEYS.map((key) => `STRLEN ${key}`).join("; "))).split("; ");
    const refused = KEYS.filter((_, i) => lengths[i] === "0");
    assert(refused.length > KEYS.length / 2);
    assertEquals(KEYS.filter((key) => redis("GET", key) === value), refused);
    for (const key of refused) assertAlmostEquals(Number(redis("PEXPIRETIME", key)), expiresMs, 600_000);
  });
}

Deno.test("refused writes that cannot be read are reported as dropped", async () => {
  const { stage, call, delivered, files } = await scene(KINDS.large);
  using _refused = refuseWriteBacks();
  using _corrupt = intercept(Staged.prototype, "readAll", function* (proceed) {
    yield* proceed().map(() => {
      throw new KvError("damaged", "a value is corrupt");
    });
  });
  const errors: string[] = [];
  stage.cluster.listeners.said = (_, level, text) => void (level === "error" && errors.push(text));
  await call(forAll("SET", "new"));
  await delivered();
  assertEquals(files().size, 0);
  assert(errors.some((text) => /are dropped.*a value is corrupt/.test(text)), errors.join("\n"));
});

Deno.test("bring-back: a large transaction's new collection comes back, also if the grants are corrupt", async () => {
  const { call, quarantine } = await scene({ ...KINDS.large, msn: 1 });
  using _ = loseWriteBacks();
  await call(`${forAll("SET", "new")}; SADD set ${MEMBERS.join(" ")}`);
  const files = [...await quarantine()];
  for (const each of [files, withCorrupt(files, Space.Grants)]) {
    const { redis } = await bringBack(each);
    assertEquals(new Set(redis("SMEMBERS", "set") as string[]), new Set(MEMBERS));
  }
});

Deno.test("bring-back: a large transaction that had not committed stays undone", async () => {
  const { stage, send, rows, quarantine } = await scene(KINDS.large);
  // Its parts never count as committed.
  using _ = intercept(Staged.prototype, "track", (_, staged) => void staged.pendingRecords++);
  void send(forAll("SET", "new"));
  await stage.until("a part is staged", () => rows(Space.Staged) > 0);
  assertEquals((await bringBack(await quarantine())).out, "0 keys brought back\n");
});

Deno.test("bring-back: without the replica of a key's slot, no value is replaced and no collection is torn", async () => {
  const { stage, call, quarantine } = await scene();
  const sets = KEYS.slice(0, 4).map((key) => `set-${key}`);
  for (const key of sets) await call(`SADD ${key} ${MEMBERS.join(" ")}`);
  using _ = loseWriteBacks();
  await call([forAll("SET", "new"), ...sets.map((key) => `SADD ${key} new`)].join("; "));
  const holder = [...await quarantine()].find(hasWriteBacks)!;
  const isForeign = (key: string) => !holder[0].startsWith(`slot-${stage.cluster.slotOf(key)}-`);
  const present = KEYS.find(isForeign)!;
  const set = sets.find(isForeign)!;
  const target = new MemoryCluster();
  target.redis(DB, "SET", present, "here");

  const { redis, out } = await bringBack([holder], target);
  assertEquals(redis("MGET", ...KEYS), KEYS.map((key) => key === present ? "here" : "new"));
  assertStringIncludes(out, `as it is: ${present} `);
  assertEquals(redis("EXISTS", set), 0);
  assertStringIncludes(out, `check: ${set} `);
});

Deno.test("bring-back: corrupt grants and outboxes are reported, and no older value wins", async () => {
  const { stage, call, quarantine } = await scene();
  using _ = loseWriteBacks((slot) => slot < 2);
  const reached = KEYS.filter((key) => stage.cluster.slotOf(key) >= 2);
  await call(forAll("SET", "first"));
  await stage.pass(3000);
  for (const key of reached) await call(`SET ${key} second`);
  const files = [...await quarantine()];

  const { redis, out } = await bringBack(withCorrupt(files, Space.Grants));
  assertEquals(redis("MGET", ...reached), reached.map(() => "second"));
  assertStringIncludes(out, "check: key");
  assertStringIncludes((await bringBack(withCorrupt(files, Space.Outbox))).err, "transactions were corrupt");
});
