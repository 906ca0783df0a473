import { assertEquals, assertStringIncludes } from "@std/assert";
import { program } from "../../../commands/program.ts";
import type { ServerStatus } from "../../../core/client/api.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import { fnv1a32 } from "../../../core/ring/keys.ts";
import { ref, REPLY, Told } from "../client/insight_world.ts";
import { bytes, FakeClient, kv, node, recordingIo } from "./fake.ts";

async function run(client: FakeClient, words: string[], input: string | Uint8Array = "") {
  const { code, stdout, stderr } = await kv(client, words, input);
  return [code, stdout, stderr];
}

Deno.test("put, get and del print their result", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, ["get", "a"]), [1, "", "not found\n"]);
  assertEquals(await run(client, ["put", "a", "1"]), [0, "created\n", ""]);
  assertEquals(await run(client, ["put", "a", "007"]), [0, "updated\n", ""]);
  assertEquals(await run(client, ["get", "a"]), [0, "007\n", ""]);
  assertEquals(await run(client, ["get", "a", "--raw"]), [0, "007", ""]);
  assertEquals(await run(client, ["del", "a"]), [0, "deleted\n", ""]);
  assertEquals(await run(client, ["del", "a"]), [1, "not found\n", ""]);
  assertEquals(await run(client, ["put", "", "x"]), [2, "", "kv: the key is empty\n"]);
});

Deno.test("put - reads standard input byte for byte, and get returns it unchanged", async () => {
  const client = new FakeClient();
  const value = new Uint8Array([0, 255, 10, 13, 10, 128]);
  assertEquals(await run(client, ["put", "b", "-"], value), [0, "created\n", ""]);
  assertEquals((await kv(client, ["get", "b", "--raw"])).stdoutBytes, value);
  assertEquals((await kv(client, ["get", "b"])).stdoutBytes, new Uint8Array([...value, 10]));
});

Deno.test("conditions", async () => {
  const client = new FakeClient();
  const failed = "not written: the value has version 1\n";
  assertEquals(await run(client, ["put", "a", "1", "--if-version", "1"]), [
    1,
    "not written: the key has no value\n",
    "",
  ]);
  assertEquals(await run(client, ["put", "a", "1", "--if-absent"]), [0, "created\n", ""]);
  assertEquals(await run(client, ["put", "a", "2", "--if-absent"]), [1, failed, ""]);
  assertEquals(await run(client, ["del", "a", "--if-version=7"]), [1, failed, ""]);
  assertEquals(await run(client, ["put", "a", "2", "--if-version=1"]), [0, "updated\n", ""]);
});

Deno.test("json: one document for each result", async () => {
  const client = new FakeClient();
  const json = async (...words: string[]) =>
    JSON.parse((await kv(client, [...words, "--output", "json"])).stdout);
  assertEquals(await json("put", "a", "1"), { key: "a", outcome: "created", version: 1 });
  assertEquals(await json("get", "a"), { key: "a", found: true, value: "1", version: 1 });
  assertEquals(await json("get", "b"), { key: "b", found: false });
  await client.put("c", new Uint8Array([255, 0]));
  assertEquals(await json("get", "c"), { key: "c", found: true, valueBase64: "/wA=", version: 2 });
  const { code, stdout } = await kv(client, ["dump", "--output=json"]);
  assertEquals(code, 0);
  assertEquals(stdout.trimEnd().split("\n").map((line) => JSON.parse(line)), [
    {
      address: "127.0.0.1:43309",
      label: 0,
      entries: [{ key: "c", valueBase64: "/wA=", version: 2, slot: 34 }],
    },
    { address: "127.0.0.1:39755", label: 68, entries: [{ key: "a", value: "1", version: 1, slot: 69 }] },
  ]);
});

Deno.test("dump prints what it has before the error of a node that does not answer", async () => {
  const client = new FakeClient();
  await client.put("c", "3");
  client.failing.set("list", new UnreachableError("127.0.0.1:1 does not answer"));
  const [code, stdout, stderr] = await run(client, ["dump"]);
  assertEquals([code, stderr], [3, "kv: 127.0.0.1:1 does not answer\n"]);
  assertStringIncludes(String(stdout), "    key: c value: 3 label: 34\n");
});

Deno.test("keys are the UTF-8 bytes of what was typed", async () => {
  const client = new FakeClient();
  await kv(client, ["put", "größe", "ö"]);
  assertEquals((await client.get(bytes("größe")))?.value, bytes("ö"));
});

Deno.test("put - reads no more than a value can have", async () => {
  let pieces = 0;
  const io = {
    ...recordingIo(),
    async *stdin() {
      for (; pieces < 20; pieces++) yield await Promise.resolve(new Uint8Array(1 << 20));
    },
  };
  assertEquals(await program(["put", "a", "-"], io, () => Promise.resolve(new FakeClient())), 2);
  assertStringIncludes(io.stderr(), "more than 2097152 bytes. Split it");
  assertEquals(pieces, 2);
});

/** The key c lies in slot 34: hash 3859557458, file 2/3. */
function client(): { client: FakeClient; told: Told } {
  const told = new Told(["s", "t"]);
  told.change((entry, slot) => slot === 34 ? { ...entry, epoch: 3, isr: [ref("a"), ref("s")] } : entry);
  const client = new FakeClient();
  client.ringChanges = told.ring;
  return { client, told };
}

Deno.test("explain: hash, slot, label, owner, replicas, epoch, file, version", async () => {
  const { client: fake } = client();
  await fake.put("c", "1");
  assertEquals(await kv(fake, ["explain", "c"]).then(({ code, stdout }) => [code, stdout]), [
    0,
    `key c
hash 3859557458
slot 34
owner a:1
label 0
epoch 3
file 2/3
version 1
ring 1
copies:
  data node a:1: in sync
  standby s:1: in sync
  standby t:1: not in sync
`,
  ]);
  const { stdout } = await kv(fake, ["explain", "c", "--output", "json"]);
  const { copies, ...rest } = JSON.parse(stdout);
  assertEquals(rest, {
    ...{ key: "c", hash: 3859557458, slot: 34, owner: "a:1", label: 0, epoch: 3, movesTo: null },
    ...{ file: "2/3", version: 1, ringVersion: 1 },
  });
  assertEquals(copies[2], { node: ref("t"), name: "standby t:1", inSync: false });
});

Deno.test("explain: a slot in transfer, a missing key, an owner that does not reply", async () => {
  const { client: fake, told } = client();
  told.change((entry, slot) => slot === 34 ? { ...entry, owner: ref("b"), isr: [ref("b")] } : entry);
  fake.ringChanges = told.ring;
  const { code, stdout } = await kv(fake, ["explain", "c"]);
  assertEquals(
    [code, stdout.includes("moves to a:1\n"), stdout.includes("version not found\n")],
    [0, true, true],
  );
  fake.failing.set("c", new UnreachableError("no answer"));
  const failed = await kv(fake, ["explain", "c"]);
  assertEquals(
    [failed.code, failed.stderr, failed.stdout.includes("version unknown\n")],
    [3, "kv: no answer\n", true],
  );
});

Deno.test("explain: a slot without an owner", async () => {
  const { client: fake, told } = client();
  told.change(() => ({ owner: undefined, epoch: 0, isr: [], isrSeq: 0 }));
  fake.ringChanges = told.ring;
  const { stdout } = await kv(fake, ["explain", "c"]);
  assertEquals(stdout.includes("owner none\n"), true);
});

async function runStatus(client: FakeClient, words: string[]) {
  const { code, stdout, stderr } = await kv(client, words);
  return [code, stdout, stderr];
}

Deno.test("status: a line for each server, exit code 3 when one does not answer", async () => {
  const client = new FakeClient();
  const slot = { slot: 0, epoch: 1, lastLsn: 9, committedLsn: 9, keys: 3, bytes: 70, damaged: false };
  const slots = [
    { ...slot, serving: true, reason: "" },
    { ...slot, slot: 1, serving: false, reason: "damaged" },
  ];
  const copies = { node: undefined, slots: 68, inSync: 0, lag: 0, transfer: undefined };
  const transfer = { slots: 68, bytesSent: 3e6, bytesLeft: 12e6, bytesPerSecond: 1.5e6 };
  const followers = [
    { ...copies, address: "127.0.0.1:9801", inSync: 60, lag: 1 },
    { ...copies, address: "127.0.0.1:9802", transfer },
  ];
  const servers: ServerStatus[] = [
    {
      address: "127.0.0.1:9666",
      node: undefined,
      reply: { ...REPLY, role: "master" },
    },
    {
      address: "127.0.0.1:43309",
      node: node("127.0.0.1:43309", 68),
      sync: { owned: 2, copiesLeast: 1, copiesMost: 3, followed: 0 },
      reply: { ...REPLY, role: "data", slots, followers },
    },
    {
      address: "127.0.0.1:9801",
      node: undefined,
      standby: true,
      sync: { owned: 0, copiesLeast: 0, copiesMost: 0, followed: 137 },
      reply: { ...REPLY, role: "standby", longestPauseMs: 1234 },
    },
  ];
  client.servers = servers;
  const [code, stdout] = await runStatus(client, ["status", "--verbose"]);
  assertEquals(code, 3);
  assertStringIncludes(
    String(stdout),
    "master 127.0.0.1:9666 active, up 1 min, ring 4, coordinator connected, kv 0.1.0\n" +
      "data 127.0.0.1:43309 label 68, 1 of 2 slots served (damaged), 6 keys, 140 bytes, LSN sum 18, " +
      "1 to 3 replicas in sync, up 1 min, ring 4, coordinator connected, kv 0.1.0\n" +
      "  replicated to 127.0.0.1:9801: 60 of 68 slots in sync, lag 1 record\n" +
      "  replicated to 127.0.0.1:9802: 0 of 68 slots in sync; " +
      "68 slots in transfer: 3.0 MB sent, 12.0 MB left, 1.5 MB/s, 8 s to go\n" +
      "standby 127.0.0.1:9801, in sync with 137 slots of others, longest recent pause 1 s, up 1 min, ring 4, " +
      "coordinator connected, kv 0.1.0\n",
  );
  const first =
    "verdict: unavailable\n  slots 0..34, 103..136: no server with an in-sync replica answers: data node ";
  assertEquals(String(stdout).slice(0, first.length), first);
  const error = new UnreachableError("127.0.0.1:1 does not answer", { absence: "connection refused" });
  client.servers = [...servers, { address: "127.0.0.1:1", node: node("127.0.0.1:1", 5), error }];
  const { stdout: more } = await kv(client, ["status", "--verbose"]);
  assertStringIncludes(more, "data 127.0.0.1:1 label 5 does not answer (connection refused)\n");
  const documents = (await kv(client, ["status", "--output", "json"])).stdout.trimEnd().split("\n");
  assertEquals(JSON.parse(documents[4]!), {
    address: "127.0.0.1:1",
    label: 5,
    node: { id: "node-5", incarnation: 1 },
    error: { code: "unreachable", message: "127.0.0.1:1 does not answer" },
  });
});

Deno.test("status: the verdict comes first, and unavailable slots make the exit code 3", async () => {
  const told = new Told();
  const client = new FakeClient();
  const status = async (...words: string[]) => {
    client.servers = told.servers;
    client.ringChanges = told.ring;
    const { code, stdout } = await kv(client, ["status", ...words]);
    return [code, stdout.slice(0, stdout.search(/\nROLE|\n\{"address/))];
  };
  assertEquals((await status())[0], 0);
  assertStringIncludes(String((await status())[1]), "verdict: healthy");
  told.replies.get("a")!.minInSync = 3;
  told.replies.get("s")!.coordinator = "suspended";
  assertEquals(await status(), [
    3,
    "verdict: unavailable\n" +
    "  slots 0..34, 103..136: no writes, only reads: 2 replicas are in sync, minInSync is 3\n" +
    "    to do: wait until more replicas have caught up, or start another one with kv standby --data DIR\n" +
    "  ZooKeeper does not answer to s:1. Until it does, failed servers are not replaced\n" +
    "    to do: check that a majority of ZooKeeper's servers run. For those of scripts/zk: scripts/zk status --dir DIR; DIR is zk-data, or kv-data/zookeeper after " +
    "kv up --zookeeper",
  ]);
  const [, json] = await status("--output", "json");
  const { verdict } = JSON.parse(String(json).split("\n")[0]!);
  assertEquals(
    [verdict.state, verdict.problems.length, verdict.problems[0].slots.length],
    ["unavailable", 2, 69],
  );
});

Deno.test("explain: a key that is not UTF-8 is hashed by its bytes", async () => {
  const { stdout } = await kv(new FakeClient(), ["shell"], 'put "\\xff" 1\nexplain "\\xff" --output json');
  const { keyBase64, hash, version } = JSON.parse(stdout.split("\n")[1]!);
  assertEquals([keyBase64, hash, version], ["/w==", fnv1a32(new Uint8Array([255])), 1]);
});
