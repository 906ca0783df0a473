/** `kv backup` and `kv restore` against an in-memory cluster. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import { drawCluster, MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { bytes, hasty } from "../commands/fake.ts";
import { fuzz } from "../fuzz.ts";
import { UserRights } from "../../../core/acl/rights.ts";
import { parseBackup, type SavedKey } from "../../../core/bulk/backup/reader.ts";
import { versionFloor } from "../../../core/bulk/backup/versions.ts";
import { HIGHEST_LIMITS, limitViolation } from "../../../core/bulk/limits.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../core/platform/limits.ts";
import { historyOf } from "../../../core/ring/login_history.ts";
import { KeyAccess, type User } from "../../../proto/gen/kv/v1/ring.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { PartialFile } from "../../../core/bulk/backup/partial_file.ts";
import { BackupWriter } from "../../../core/bulk/backup/writer.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { openNameless } from "../../../core/platform/disk.ts";

const APP: User = {
  name: "app",
  tokenHash: "ab".repeat(32),
  admin: false,
  rules: [
    { prefix: bytes("team/"), access: KeyAccess.WRITE },
    { prefix: new Uint8Array([255]), access: KeyAccess.READ },
    { prefix: bytes("team/secret/"), access: KeyAccess.NONE },
  ],
};
const BOSS: User = { name: "boss", tokenHash: "", admin: true, rules: [] };

async function backupOf(cluster: MemoryCluster) {
  const directory = await tempDirectory();
  const file = `${directory.path}/all.kv`;
  const { code, err } = await hasty(() => cluster.kv(["backup", file]));
  assertEquals(code, 0, err);
  const restore = (into: MemoryCluster, ...flags: string[]) =>
    hasty(() => into.kv(["restore", file, ...flags]));
  return { ...directory, file, err, restore };
}

function newCluster(): MemoryCluster {
  const cluster = new MemoryCluster();
  cluster.ringChanges = { clusterId: "another" };
  return cluster;
}

Deno.test("backup then restore gives back any keys, values and TTLs", () =>
  fuzz(8, async (random) => {
    const source = drawCluster(random, random.below(300));
    const target = newCluster();
    const startMs = Date.now();
    await using backup = await backupOf(source);
    assertEquals((await backup.restore(target)).err, `${source.stored.size} keys were restored\n`);
    assertEquals(target.stored.size, source.stored.size);
    for (const [name, { value, ttlMs }] of source.stored) {
      const restored = target.stored.get(name)!;
      assertEquals([Buffer.compare(restored.value, value), "ttlMs" in restored], [0, ttlMs !== undefined]);
      const lostMs = (ttlMs ?? 0) - (restored.ttlMs ?? 0);
      assert(lostMs >= 0 && lostMs <= Date.now() - startMs, `the TTL lost ${lostMs} ms`);
    }
  }));

Deno.test("backup - and restore - stream, and nothing of a stream that is cut off is written", async () => {
  const source = new MemoryCluster().store("a", "1").store("noise", new SeededRandom(1).bytes(200_000));
  const saved = await hasty(() => source.kv(["backup", "-"], "", readBinary));
  const stream = bytesFromBinary(saved.out);
  assertEquals([saved.code, saved.err], [0, "2 keys were saved on standard output\n"]);
  assertMatch((await source.kv(["backup", "-", "--verify"], stream)).out, /^complete: 2 keys/);
  const target = newCluster();
  for (const length of [0, stream.length - 9]) {
    const { code, err } = await target.kv(["restore", "-"], stream.subarray(0, length));
    assertEquals([code, target.stored.size], [2, 0]);
    assertStringIncludes(err, "standard input is no complete backup");
  }
  assertEquals((await hasty(() => target.kv(["restore", "-"], stream))).code, 0);
  assertEquals(Buffer.compare(target.stored.get("noise")!.value, source.stored.get("noise")!.value), 0);
});

Deno.test("restore: 2 MiB of control bytes come back, a distant date is kept, an ended one is counted", async () => {
  const mask = new Uint8Array(VALUE_BYTES_MAX).fill(1);
  const source = new MemoryCluster().store("mask", mask).store("long", "", 10 * TTL_MS_MAX).store(
    "over",
    "",
    -1,
  );
  await using backup = await backupOf(source);
  const target = newCluster();
  const { code, err } = await backup.restore(target);
  assertEquals(code, 0);
  assertMatch(err, /^2 keys were restored; 1 have expired\n/);
  assertEquals(Buffer.compare(target.stored.get("mask")!.value, mask), 0);
  assert(Number(target.redis(0, "PTTL", "long")) > 9.999 * TTL_MS_MAX);
});

Deno.test("restore: smaller limits are named before the first write", async () => {
  const source = new MemoryCluster().store("big", "x".repeat(2000)).store("k".repeat(99), "");
  await using backup = await backupOf(source);
  const target = Object.assign(newCluster(), { limits: { keyBytesMax: 64, valueBytesMax: 1024 } });
  const { code, err } = await backup.restore(target);
  assertEquals([code, target.stored.size, target.asked], [2, 0, []]);
  assertStringIncludes(err, "the key has 99 bytes, over the limit of 64");
  assertMatch(err, /cannot store 1 of 2 keys.* --key-bytes-max 99$/m);
  assertMatch((await backup.restore(target, "--skip")).err, /^1 keys were restored; 1 were skipped$/m);
  assertEquals(target.redis(0, "STRLEN", "big"), 2000, "valueBytesMax binds only native puts");
});

Deno.test("restore: a failure after the first write has a count and exit code 5", async () => {
  await using backup = await backupOf(new MemoryCluster().store("a", "1").store("b", "2").store("c", "3"));
  const target = newCluster();
  target.onPut = () => Promise.reject(new KvError("unavailable", "no owner"));
  assertEquals((await backup.restore(target)).code, 3, "nothing was written");
  target.onPut = (key) => key === "b" && Promise.reject(new KvError("unavailable", "no owner"));
  const { code, err } = await backup.restore(target);
  assertEquals(code, 5);
  assertMatch(err, /2 keys were written\. b: no owner\. .*--into-existing/);
  target.onPut = () => {};
  assertEquals((await backup.restore(target, "--into-existing")).code, 0);
  assertEquals(target.texts(), { a: "1", b: "2", c: "3" });
});

Deno.test("restore: users come back, and never have more rights on the way", async () => {
  const source = new MemoryCluster();
  source.ringChanges = { users: [APP, BOSS] };
  await using backup = await backupOf(source);
  const target = newCluster();
  const { changeUser } = target.admin;
  target.admin.changeUser = async (request) => {
    const ring = await changeUser(request);
    assert(new UserRights(ring.users![0]!).refusal("read", bytes("team/secret/a")) !== undefined);
    return ring;
  };
  assertStringIncludes((await backup.restore(target)).err, "2 users (app, boss)");
  assertEquals((await target.ring()).users, [APP, BOSS]);

  // In the cluster of the backup, an admin has since replaced one user's token and removed the other user.
  const changed = { ...APP, tokenHash: "cd".repeat(32) };
  source.ringChanges = { users: [changed] };
  assertMatch(
    (await backup.restore(source)).err,
    /user app exists with another token.*\nnot restored: 1 user \(boss\)/,
  );
  assertEquals((await source.ring()).users, [changed]);
  await backup.restore(source, "--users", "yes");
  assertEquals((await source.ring()).users, [changed, BOSS]);
});

Deno.test("restore: a backup of another cluster does not bring back a removed user", async () => {
  const source = new MemoryCluster();
  source.ringChanges = { users: [APP, BOSS] };
  await using backup = await backupOf(source);
  const target = newCluster();
  const loginHistory = { ...historyOf(await target.ring()), users: [{ name: BOSS.name }] };
  target.ringChanges = { ...target.ringChanges, loginHistory };
  assertStringIncludes((await backup.restore(target)).err, "not restored: 1 user (boss)");
  assertEquals((await target.ring()).users, [APP]);
  await backup.restore(target, "--users", "yes");
  assertEquals((await target.ring()).users, [APP, BOSS]);
});

Deno.test("restore: a backup of another cluster does not bring back a revoked password", async () => {
  const hash = "ef".repeat(32);
  const source = new MemoryCluster();
  const acl = { rules: ["on", `#${hash}`, "~*", "+get"] };
  source.ringChanges = { users: [{ name: "default", tokenHash: "", admin: false, rules: [], acl }] };
  await using backup = await backupOf(source);
  const target = newCluster();
  const loginHistory = { ...historyOf(await target.ring()), revoked: [{ hash, isByCommand: false }] };
  target.ringChanges = { ...target.ringChanges, loginHistory };
  assertStringIncludes((await backup.restore(target)).err, "not restored: 1 user (default)");
  assertEquals((await target.ring()).users ?? [], []);
});

Deno.test("backup: a non-admin is warned that the users are missing", async () => {
  const source = new MemoryCluster();
  source.admin.copies = () => Promise.reject(new KvError("forbidden", "for admins"));
  await using backup = await backupOf(source);
  assertStringIncludes(backup.err, "the users were not saved");
  assertStringIncludes((await backup.restore(newCluster(), "--tls", "certs")).err, "the backup has no users");
});

Deno.test("restore: the version floor rises with the time of the restore, whichever backup it reads", () => {
  const atMs = Date.UTC(2030, 0);
  const hourMs = 3_600_000;
  const first = { atMs, versions: 500 };
  const firstFloor = versionFloor(first, atMs + hourMs);
  const second = { atMs: atMs + hourMs + 1000, versions: firstFloor + 500 };
  const secondFloor = versionFloor(second, second.atMs + 1000);
  assert(firstFloor > first.versions + 1e9 && secondFloor > second.versions + 1e6);
  assert(versionFloor(first, second.atMs + 2000) > secondFloor, "the older backup again");
  const ahead = { atMs, versions: 4e15 };
  assert(
    versionFloor(ahead, atMs) >= 4e15 + 1e9 && versionFloor(ahead, atMs + 1000) > versionFloor(ahead, atMs),
  );
  assert(versionFloor(second, 0) >= second.versions + 1e9, "a clock that was reset");
});

Deno.test("backup: it replaces only a backup or an empty file, and a failure leaves nothing behind", async () => {
  const cluster = new MemoryCluster().store("a", "1");
  await using backup = await backupOf(cluster);
  const { path, file } = backup;
  const codeOf = async (...words: string[]) => (await hasty(() => cluster.kv(["backup", ...words]))).code;
  await Deno.writeTextFile(`${path}/notes.txt`, "mine");
  await Deno.writeTextFile(`${path}/empty`, "");
  await Deno.symlink(file, `${path}/link`);
  for (const refused of [`${path}/notes.txt`, path, `${path}/.`, `${path}/missing/a.kv`, "/dev/null"]) {
    assertEquals(await codeOf(refused), 2, refused);
  }
  assertEquals(await Deno.readTextFile(`${path}/notes.txt`), "mine");
  for (const words of [[file], [`${path}/empty`], [`${path}/link`], [`${path}/notes.txt`, "--force"]]) {
    assertEquals([await codeOf(...words), await codeOf(words[0]!, "--verify")], [0, 0], words[0]);
  }
  assert((await Deno.lstat(`${path}/link`)).isSymlink);
  assertEquals((await Deno.stat(file)).mode! & 0o777, 0o600);
  const before = await Deno.readFile(file);
  cluster.failing.set("list", new KvError("unavailable", "no owner"));
  assertEquals(await codeOf(file), 3);
  assertEquals(await Deno.readFile(file), before);
  assertEquals([...Deno.readDirSync(path)].map(({ name }) => name).sort(), [
    "all.kv",
    "empty",
    "link",
    "notes.txt",
  ]);
});

const HEADER = { kvBackup: 1, clusterId: "c", slots: 1, atMs: 1 };

/** A backup of one slot, with a correct checksum. */
function backupText(entries: readonly object[], header: object = HEADER, versions: unknown = 1): string {
  const lines = (all: readonly object[]) => all.map((each) => `${JSON.stringify(each)}\n`).join("");
  const keys = entries.length;
  const sha256 = createHash("sha256").update(lines(entries)).digest("hex");
  return lines([header, ...entries, { slot: 0, keys, sha256 }, { end: true, keys, versions }]);
}

/** The keys of a file, or the reason why it is refused. */
async function parsed(file: Uint8Array): Promise<SavedKey[] | string> {
  try {
    return (await Array.fromAsync(parseBackup([new Uint8Array(file)], "file", openNameless))).flat();
  } catch (error) {
    if (!(error instanceof KvError) || error.code !== "invalid") throw error;
    assertMatch(error.message, /^file is no complete backup: /);
    return error.message;
  }
}

Deno.test("backup reader: it refuses what a restore could not write, and names the cause", async () => {
  const entry = { key: "a", value: "1", version: 1 };
  const whole = gzipSync(backupText([{ ...entry, key: "b" }, entry]));
  assertEquals((await parsed(whole)).length, 2);
  const cases: [Uint8Array | string, RegExp][] = [
    [new Uint8Array(), /it is empty/],
    [bytes(backupText([])), /uncompressed/],
    [whole.subarray(0, -1), /cut off or corrupt/],
    [whole.map((byte, i) => i === whole.length - 6 ? byte ^ 1 : byte), /cut off or corrupt/],
    ["null\n", /line 1: the line is not a JSON object/],
    [backupText([], { ...HEADER, slots: 2e9 }), /"slots" is not an integer from 1 to 1021/],
    [backupText([], { ...HEADER, slots: 2 }), /ends after 1 of 2 slots/],
    [backupText([], { ...HEADER, kvBackup: 5 }), /use a newer kv/],
    [backupText([], { ...HEADER, users: [{ ...BOSS, name: "No Name" }] }), /invalid name/],
    [backupText([], HEADER, 2 ** 53), /"versions"/],
    [backupText([{ key: "a", valueBase64: "%" }]), /base64/],
    [backupText([{ ...entry, expiresMs: "soon" }]), /"expiresMs"/],
    [backupText([entry, entry]), /line 3: the key occurs twice/],
    [backupText([entry, { ...entry, key: "b" }, entry, entry]), /line 5: the key occurs twice/],
    [backupText([entry]).replace('"1"', '"2"'), /checksum/],
    [backupText([entry]).repeat(2), /after the end/],
    [`{"a":[${"[],".repeat(400_000)}[]]}`, /outside of JSON strings/],
  ];
  for (const [file, cause] of cases) {
    assertMatch(String(await parsed(typeof file === "string" ? gzipSync(file) : file)), cause);
  }
});

Deno.test("backup: a power loss leaves the old file or the new one, and after success the new one", async () => {
  const clock = systemClock;
  const random = new SeededRandom(1);
  const path = "backups/all.kv";
  const save = async (disk: SimDisk, keys: number) => {
    using file = new PartialFile({ disk, random }, path);
    await using writer = new BackupWriter(clock, file);
    await writer.header({ ...HEADER, users: [] });
    const row = { space: 0, version: 1, type: undefined, expiresMs: undefined };
    const rows = Array.from(
      { length: keys },
      (_, i) => ({ ...row, key: bytes(`${i}`), value: random.bytes(900) }),
    );
    await writer.slot(0, rows, () => {
      throw new Error("no row has pages");
    });
    await writer.end(1);
  };
  const old = new SimDisk(clock, random);
  old.makeDirectory("backups");
  await save(old, 1);
  for (let changes = 0, isDone = false; !isDone; changes++) {
    const disk = old.copy();
    disk.faults.changesLeft = changes;
    await save(disk, 2).catch((error) => assert(disk.dead, error));
    isDone = !disk.dead;
    for (let loss = 0; loss < 20; loss++) {
      const found = await parsed(disk.crash().content(path));
      assert(typeof found !== "string", `after ${changes} changes: ${found}`);
      assert(found.length === 2 || !isDone, "the old backup is back");
    }
  }
});

const TOKENS = [
  "null",
  "-1",
  "1e400",
  "[]",
  "{}",
  '""',
  '"\\ud800"',
  "\n",
  "\r",
  ",",
  '"end":1,',
  '"key":"a",',
  "9999",
];

Deno.test("backup reader: a mutated file is refused, or has exactly the original keys", async () => {
  const source = drawCluster(new SeededRandom(1), 12);
  source.ringChanges = { users: [APP, BOSS] };
  await using backup = await backupOf(source);
  const original = await Deno.readFile(backup.file);
  const text = gunzipSync(original).toString();
  const expected = await parsed(original);
  assertEquals(expected.length, source.stored.size);
  await fuzz(300, async (random) => {
    const mutate = (before: string) => {
      const at = random.below(before.length);
      const token = random.pick(TOKENS);
      const rest = before.slice(at);
      return before.slice(0, at) + random.pick([
        token + rest,
        rest.slice(random.below(200)),
        rest.slice(0, random.below(200)) + rest,
        rest.replace(/:[^,}]+/, () => `:${token}`),
      ]);
    };
    const flipped = random.below(original.length);
    const file = random.pick([
      () => original.map((byte, i) => i === flipped ? random.below(256) : byte),
      () => original.subarray(0, flipped),
      () => gzipSync(mutate(text)),
      () => gzipSync(mutate(mutate(text))),
    ])();
    const result = await parsed(file);
    if (typeof result !== "string") assertEquals(result, expected);

    // With a correct checksum, only the checks of the fields stand between a line and a restore.
    const name = random.pick(["key", "value", "keyBase64", "version", "expiresMs"]);
    const token = random.pick(TOKENS.slice(0, 7));
    const accepted = await parsed(gzipSync(backupText([{ key: "a", value: "", [name]: JSON.parse(token) }])));
    for (const { key, value, expiresMs = 0 } of typeof accepted === "string" ? [] : accepted) {
      assertEquals(
        limitViolation(HIGHEST_LIMITS, { keyBytes: key.length, valueBytes: value.length }),
        undefined,
      );
      assertEquals(typeof expiresMs, "number");
    }
  });
});
