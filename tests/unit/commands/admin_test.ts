import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { jsonLine } from "../../../commands/framework/io.ts";
import { program } from "../../../commands/program.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { placementOf, rebalanced } from "../../../core/ring/placement.ts";
import { ref, REPLY, Told } from "../client/insight_world.ts";
import { MemoryCluster, tempDirectory } from "../bulk/bulk_world.ts";
import { bytes, clientOf, COPY, FakeClient, FORCE, hasty, kv, lonely, recordingIo, run } from "./fake.ts";

Deno.test("plan: text and JSON", async () => {
  const client = clientOf(new Told());
  assertEquals(await run(client, "plan", "join"), [
    0,
    "data node b:1 -> data node (new): hands over slots 86..102; copies 17 slots: 170 keys, 17.0 KB\n" +
    "data node a:1 -> data node (new): hands over slots 103..119; copies 17 slots: 170 keys, 17.0 KB\n" +
    "with one more data node: 34 slots change the owner, 34.0 KB to copy, about 17 s\n",
    "",
  ]);
  const { stdout } = await kv(client, ["plan", "drain", "s", "--output", "json"]);
  const { what, moves, sizeUnknown } = JSON.parse(stdout);
  assertEquals(
    [what, moves.length, sizeUnknown],
    ["without s:1", 2, []],
    "a and b copy each other's slots then",
  );
});

Deno.test("plan: a meaningless request is a usage error, an impossible one is refused", async () => {
  const told = new Told();
  const client = clientOf(told);
  assertEquals((await kv(client, ["plan", "jion"])).code, 2);
  assertEquals((await kv(client, ["plan", "join", "a"])).code, 2);
  assertEquals((await kv(client, ["plan", "drain"])).code, 2);
  assertEquals((await kv(client, ["plan", "drain", "x"])).code, 2);
  client.ringChanges = { ...told.ring, nodes: told.ring.nodes.slice(0, 1) };
  const { code, stderr } = await kv(client, ["plan", "drain", "a"]);
  assertEquals([code, stderr.startsWith("kv: a:1 cannot leave: it is the last data node")], [6, true]);
});

Deno.test("can-stop: yes and no, with exit codes", async () => {
  const told = new Told();
  assertEquals(await run(clientOf(told), "admin", "can-stop", "a:1"), [0, "yes: a:1 may stop\n", ""]);
  told.kill("s");
  assertEquals(await run(clientOf(told), "admin", "can-stop", "a"), [
    1,
    "no: slots 0..34, 103..136: no other server with an in-sync replica answers\n",
    "",
  ]);
  assertEquals((await kv(clientOf(told), ["admin", "can-stop", ":1"])).code, 2);
  told.masters[0] = { ...told.masters[0]!, address: "127.0.0.1:9666" };
  const { stdout } = await kv(clientOf(told), ["admin", "can-stop", ":9666", "--output", "json"]);
  assertEquals(JSON.parse(stdout), { address: "127.0.0.1:9666", canStop: true, reasons: [] });
});

Deno.test("drain: asks the node and waits until it has gone", async () => {
  const told = new Told();
  const client = clientOf(told);
  client.onAsked = () => {
    setTimeout(() => {
      told.change((entry) => ({ ...entry, owner: ref("a"), isr: [ref("a"), ref("s")] }));
      client.ringChanges = { ...told.ring, nodes: told.ring.nodes.slice(0, 1) };
    }, 300);
  };
  const [code, stdout, stderr] = await run(client, "admin", "drain", "b:1");
  assertEquals([code, stdout, client.asked], [0, "drained b:1\n", ["drain b"]]);
  assertStringIncludes(String(stderr), "b:1: 68 slots to hand over, 0 replicas to replace\n");
  assertEquals(await run(clientOf(new Told()), "admin", "drain", "b", "--no-wait"), [
    0,
    "draining b:1\n",
    "",
  ]);
});

Deno.test("drain: bytes that are copied count as progress, until they stand still", async () => {
  const told = new Told();
  const client = clientOf(told);
  const [a, b] = told.ring.nodes;
  client.ringChanges = { ...told.ring, nodes: [a!, { ...b!, leaving: true }] };
  let bytesSent = 0;
  // A status is asked for every 2 s, so this transfer runs for over a minute.
  client.status = () => {
    bytesSent = Math.min(bytesSent + 100_000, 4_000_000);
    const transfer = { slots: 1, bytesSent, bytesLeft: 5_000_000 - bytesSent, bytesPerSecond: 50_000 };
    const follower = { node: a!.ref, address: a!.address, slots: 1, inSync: 0, lag: 0, transfer };
    const servers = [{ address: b!.address, node: b, reply: { ...REPLY, followers: [follower] } }];
    return Promise.resolve({ ring: told.ring, servers });
  };
  const { code, stderr } = await hasty(() => kv(client, ["admin", "drain", "b:1"]));
  assertEquals(bytesSent, 4_000_000);
  assertStringIncludes(stderr, "to replace; 2.5 MB in transfer\n");
  assertEquals(code, 4);
});

Deno.test("drain: finds a machine that was given up, unless it has come back at another address", async () => {
  const client = clientOf(new Told());
  const departed = [
    { id: "gone", address: "gone:1", isDrained: false },
    { id: "b", address: "former:1", isDrained: false },
  ];
  client.ringChanges = { ...client.ringChanges, departed };
  assertEquals((await run(client, "admin", "drain", "former:1", "--no-wait"))[0], 2);
  assertEquals(await run(client, "admin", "drain", "gone:1", "--no-wait"), [0, "draining gone:1\n", ""]);
  assertEquals(client.asked, ["drain gone"]);
});

Deno.test("drain --undo: names a member, or by its ID a node whose address another has taken", async () => {
  const client = clientOf(new Told());
  client.ringChanges = { ...client.ringChanges, departed: [{ id: "gone", address: "b:1", isDrained: true }] };
  assertEquals((await kv(client, ["admin", "drain", "b:1", "--undo"])).stdout, "b:1 stays in the cluster\n");
  const { stdout } = await kv(client, ["admin", "drain", "gone", "--undo"]);
  assertEquals(stdout, "b:1 joins again at its next start\n");
  assertEquals(client.asked, ["undo the drain of b", "undo the drain of gone"]);
});

Deno.test("drain: the node's refusal is reported", async () => {
  const client = clientOf(new Told());
  client.onAsked = () => {
    throw new KvError("refused", "it is the last data node");
  };
  assertEquals(await run(client, "admin", "drain", "b"), [6, "", "kv: it is the last data node\n"]);
});

Deno.test("accept-ring: only when a master has stopped writing, and then the verdict names it", async () => {
  const told = new Told();
  const client = clientOf(told);
  const refused = await kv(client, ["admin", "accept-ring", "--yes"]);
  assertEquals([refused.code, client.asked], [6, []]);
  const [first] = told.masters;
  told.masters[0] = { ...first!, reply: { ...first!.reply!, active: false, halted: "a:1 has taken ring 9" } };
  client.servers = told.servers;
  assertStringIncludes(
    (await kv(client, ["status"])).stdout,
    "master :1 has stopped its work, because ZooKeeper seems to have old data: a:1 has taken ring 9\n",
  );
  assertEquals((await kv(client, ["admin", "accept-ring"])).code, 2, "there is no terminal");
  const { code, stdout, stderr } = await kv(client, ["admin", "accept-ring", "--yes"]);
  assertEquals([code, stdout], [0, "accepted, as ring 1\n"]);
  assertStringIncludes(
    stderr,
    "Master :1 has stopped its work, because the stored ring seems to be an old one: a:1 has taken ring 9\n",
  );
  assertEquals((await kv(client, ["admin", "accept-ring", "b", "--yes"])).code, 0);
  const kept = await kv(client, ["admin", "accept-ring", "zookeeper", "--yes"]);
  assertStringIncludes(kept.stderr, "kv will store the state that ZooKeeper knows.\n");
  assertEquals(client.asked, ["accept the newest", "accept b", "accept "]);
});

Deno.test("rebalance: says what moves and asks; then it asks the master and waits until all has moved", async () => {
  const told = new Told();
  const toA = { owner: ref("a"), isr: [ref("a"), ref("s")] };
  told.change((entry, slot) => slot < 40 ? { ...entry, ...toA } : entry);
  const client = clientOf(told);
  const plan = "data node a:1 -> data node b:1: hands over slots 35..39; copies 5 slots: 50 keys, 5.0 KB\n" +
    "even shares: 5 slots change the owner, 5.0 KB to copy, about 5 s\n";
  assertEquals(await run(client, "plan", "rebalance"), [0, plan, ""]);
  assertEquals((await kv(client, ["admin", "rebalance"])).code, 2, "there is no terminal");
  const io = { ...recordingIo("no\n"), stdinIsTerminal: true };
  assertEquals(await program(["admin", "rebalance"], io, () => Promise.resolve(client)), 1);
  assertEquals([io.stdout(), io.stderr()], ["", `${plan}Type "yes" to go on:\nnothing was done\n`]);
  assertEquals(client.asked, []);
  client.onAsked = () => {
    const after = rebalanced(told.ring, false);
    assert(typeof after === "object");
    client.ringChanges = after;
    setTimeout(() => {
      const { wanted } = placementOf(after);
      const slots = after.slots.map((entry, slot) => ({ ...entry, owner: wanted[slot]!.ref }));
      client.ringChanges = { ...after, slots };
    }, 300);
  };
  assertEquals(await run(client, "admin", "rebalance", "--yes"), [
    0,
    "rebalanced\n",
    `${plan}5 slots to hand over\n`,
  ]);
  assertEquals(client.asked, ["rebalance"]);
  assertEquals((await run(client, "admin", "rebalance", "--undo", "--yes", "--no-wait"))[0], 0);
  assertEquals(client.asked, ["rebalance", "rebalance undo"]);
  const undone = await kv(client, ["plan", "rebalance", "--undo"]);
  assertStringIncludes(undone.stdout, "each slot with the nearest label: ");
  assertEquals((await kv(client, ["plan", "join", "--undo"])).code, 2);
});

Deno.test("admin: wrong arguments are usage errors", async () => {
  const client = new FakeClient();
  for (
    const words of [
      ["drian", "a"],
      ["drain"],
      ["drain", "a", "b"],
      ["can-stop", "a", "--no-wait"],
      ["rebalance", "a"],
      ["drain", "a", "--yes"],
    ]
  ) {
    assertEquals((await kv(client, ["admin", ...words])).code, 2, words.join(" "));
  }
});

Deno.test("force-owner: explains, asks the master for each slot as it stands, and reports the result", async () => {
  const [, client] = lonely();
  const { code, stdout, stderr } = await kv(client, [...FORCE, "--yes", "--owner-is-dead", "--by", "alice"]);
  assertEquals(code, 0);
  assertStringIncludes(stderr, "slots 35..102: s:1 will own them, with the data that it has:\n");
  assertStringIncludes(stderr, "  slot 35: 2 keys, 30 bytes; its log ends at 40 of epoch 3\n");
  assertStringIncludes(stderr, "only these servers have are lost for good: data node b:1.\n");
  assertStringIncludes(stderr, "can tear acknowledged transactions");
  assertStringIncludes(
    stdout,
    "slot 35: 2 keys kept, 1 key lost; its log ended at 40 of epoch 3\n  lost: a key\n",
  );
  assertEquals(stdout.endsWith("slots 35..102: served by s:1\n"), true);
  const request = JSON.parse(client.asked[0]!.slice("force ".length));
  assertEquals(request.slots.length, 68);
  assertEquals(request.slots[0], { slot: 35, epoch: 1, isrSeq: 1 });
  assertEquals(
    [request.node.id, request.by, request.ownerIsDead, request.acceptEmpty],
    ["s", "alice", true, false],
  );
});

Deno.test("status --output json reports who has forced an owner on slots", async () => {
  const [, client] = lonely();
  const verdictLine = async () =>
    JSON.parse((await kv(client, ["status", "--output", "json"])).stdout.split("\n")[0]!);
  assertEquals(Object.keys(await verdictLine()), ["verdict", "level"]);
  const forced = [{ slots: [35], from: ref("b"), to: ref("s"), by: "alice", atMs: 1000, ringVersion: 7 }];
  client.ringChanges = { ...client.ringChanges, forced };
  assertEquals((await verdictLine()).forced, forced);
});

Deno.test("force-owner: without --accept-data-loss or a confirmation nothing is done", async () => {
  const [, client] = lonely();
  const { code, stderr } = await kv(client, FORCE.slice(0, 4));
  assertEquals([code, /--accept-data-loss/.test(stderr)], [2, true]);
  assertEquals((await kv(client, FORCE)).code, 2, "there is no terminal");
  assertEquals((await kv(client, ["admin", "force-owner", "137", "s", ...FORCE.slice(4)])).code, 2);
  assertEquals((await kv(client, ["admin", "force-owner", "9..7", "s", ...FORCE.slice(4)])).code, 2);
  assertEquals((await kv(client, ["admin", "force-owner", "label:1", "s", ...FORCE.slice(4)])).code, 2);
  const served = await kv(client, ["admin", "force-owner", "label:0", "s", ...FORCE.slice(4)]);
  assertEquals([served.code, /all slots of data node a:1 are available/.test(served.stderr)], [6, true]);
  assertEquals(client.asked, []);
  for (const [answer, code] of [["no\n", 1], ["yes\n", 0]] as const) {
    const io = { ...recordingIo(answer), stdinIsTerminal: true };
    assertEquals(await program(FORCE, io, () => Promise.resolve(client)), code, answer);
  }
  assertEquals(client.asked.length, 1);
});

Deno.test("salvage: only corrupt replicas, by their owner; status names it", async () => {
  const [told, client] = lonely();
  told.tell(7, { serving: false, damaged: true, reason: "a checksum does not match" });
  client.servers = told.servers;
  assertEquals((await kv(client, ["admin", "salvage", "8", "--yes"])).code, 6);
  assertEquals((await kv(client, ["admin", "salvage", "40", "--yes"])).code, 6);
  assertStringIncludes(
    (await kv(client, ["status"])).stdout,
    "kv admin salvage 7 saves everything that can still be read\n",
  );
  client.copyOf = (slot) => ({ ...COPY, slot, unusable: "a checksum does not match (files/0.1, byte 77)" });
  client.onAsked = () => {
    client.ringChanges = {
      ...told.ring,
      slots: told.ring.slots.map((entry) => ({ ...entry, lineage: 2 })),
    };
    const report = { lineage: 2, lastEpoch: 3, lastLsn: 40, keysKept: 9, keysLost: 0, lost: [] };
    const salvaged = { ...report, unusable: "a checksum does not match (files/0.1, byte 77)" };
    client.copyOf = (slot) => ({ ...COPY, slot, serving: true, salvaged });
  };
  const { code, stdout, stderr } = await kv(client, ["admin", "salvage", "7", "--yes", "--output", "json"]);
  assertStringIncludes(stderr, "  slot 7: a checksum does not match (files/0.1, byte 77)\n");
  const slot = { slot: 7, keysKept: 9, keysLost: 0, lost: [], lastEpoch: 3, lastLsn: 40 };
  const unusable = "a checksum does not match (files/0.1, byte 77)";
  assertEquals([code, JSON.parse(stdout)], [0, { address: "a:1", slots: [{ ...slot, unusable }] }]);
  const request = JSON.parse(client.asked[0]!.slice("force ".length));
  assertEquals([request.slots, request.node.id], [[{ slot: 7, epoch: 1, isrSeq: 1 }], "a"]);
});

Deno.test("salvage: with several owners, a failure reports the slots that are done", async () => {
  const told = new Told();
  for (const slot of [7, 40]) {
    told.tell(slot, { serving: false, damaged: true, reason: "a checksum does not match" });
  }
  const client = clientOf(told);
  client.onAsked = (what) => {
    if (client.asked.length > 1) throw new KvError("unavailable", "the master has gone");
    assertStringIncludes(what, '"slot":7');
    client.ringChanges = { ...told.ring, slots: told.ring.slots.map((entry) => ({ ...entry, lineage: 2 })) };
    const report = {
      lineage: 2,
      lastEpoch: 3,
      lastLsn: 40,
      keysKept: 9,
      keysLost: 0,
      lost: [],
      unusable: "",
    };
    client.copyOf = (slot) => ({ ...COPY, slot, serving: true, salvaged: report });
  };
  const { code, stderr } = await kv(client, ["admin", "salvage", "7,40", "--yes"]);
  assertEquals(code, 4);
  assertStringIncludes(stderr, "slot 7: done. slot 40: the master has gone. Check kv status");
});

Deno.test("a change that has started but is not seen to finish has its own exit code", async () => {
  const slow = await hasty(() => kv(clientOf(new Told()), ["admin", "drain", "s"]));
  assertEquals([slow.code, slow.stdout], [6, ""], "a node that is not let go");
  const told = new Told();
  told.change((entry, slot) => slot < 40 ? { ...entry, owner: ref("a"), isr: [ref("a"), ref("s")] } : entry);
  const stalled = await hasty(() => kv(clientOf(told), ["admin", "rebalance", "--yes"]));
  assertEquals(stalled.code, 4);
  assertStringIncludes(
    stalled.stderr,
    "no progress for 30 s: 5 slots to hand over. The change goes on by itself",
  );
  const [, client] = lonely();
  const onAsked = client.onAsked;
  client.onAsked = (what) => {
    onAsked(what);
    client.copyOf = (slot) => ({ ...COPY, slot });
  };
  const unserved = await hasty(() => kv(client, [...FORCE, "--yes"]));
  assertEquals(unserved.code, 4);
  assertStringIncludes(
    unserved.stderr,
    "no progress for 30 s: s:1 owns the slots now, and does not serve slots 35..102 yet",
  );
});

Deno.test("force-owner: a node that stops replying after it became the owner gives the exit code for unfinished", async () => {
  const [, client] = lonely();
  client.onAsked = () => {
    client.copyOf = () => {
      throw new KvError("unreachable", "no answer");
    };
  };
  const { code, stderr } = await kv(client, [...FORCE, "--yes"]);
  assertEquals(code, 4);
  assertStringIncludes(stderr, "the change has begun; kv status shows whether it is done: no answer");
});

Deno.test("bring-back: a key that fails does not hold back the others, and is named", async () => {
  const client = new FakeClient();
  const keys = ["unread", "gone", "unwritten", "last"];
  const path = await Deno.makeTempFile();
  const bringBack = () => kv(client, ["admin", "bring-back", path, "--absent", "--yes"]);
  client.failing.set("unread", new KvError("damaged", "slot 7 is damaged"));
  const put = client.put.bind(client);
  client.put = (key, ...rest) =>
    new TextDecoder().decode(bytes(key)) === "unwritten"
      ? Promise.reject(new KvError("unavailable", "no owner"))
      : put(key, ...rest);
  try {
    await Deno.writeTextFile(path, keys.map((key) => jsonLine({ key, value: "v", version: 1 })).join(""));
    const { code, stdout, stderr } = await bringBack();
    assertEquals([code, stdout], [4, "2 keys brought back\n"]);
    assertStringIncludes(stderr, "\nunread: slot 7 is damaged\nunwritten: no owner\n2 keys failed. ");
    assertEquals((await bringBack()).code, 6, "nothing was done");
    client.put = () => Promise.reject(new KvError("outcome-unknown", "no answer"));
    assertEquals((await bringBack()).code, 5);
  } finally {
    await Deno.remove(path);
  }
});

Deno.test("bring-back: writes the keys that no client has changed since, lists the others, and refuses other files", async () => {
  const client = new FakeClient();
  // Versions 1 to 5. The owner went on alone after 3.
  for (const key of ["old", "same", "deleted", "newer", "newer too"]) await client.put(key, `${key} here`);
  const { slots } = await client.ring();
  const alone = [{ epoch: 1, lastEpoch: 0, lastLsn: 3 }];
  client.ringChanges = { slots: slots.map((entry) => ({ ...entry, alone })) };
  const lines = [
    { key: "old", value: "first", version: 6 },
    { key: "old", value: "there", version: 9, committed: false },
    { keyBase64: btoa("same"), value: "same here", version: 2 },
    { key: "deleted", deleted: true, version: 7, committed: false },
    { key: "newer", value: "there", version: 8 },
    { key: "absent", valueBase64: "/w==", version: 4 },
    { key: "lost", version: 5, unreadable: true },
  ];
  const path = await Deno.makeTempFile();
  try {
    await Deno.writeTextFile(path, lines.map((line) => JSON.stringify(line) + "\n").join(""));
    assertEquals((await kv(client, ["admin", "bring-back", path])).code, 2, "there is no terminal");
    assertEquals(
      (await kv(client, ["admin", "bring-back", path, "--yes"])).stdout,
      [
        "as it is: newer\n",
        "as it is: absent\n",
        "2 keys brought back\n",
      ].join(""),
    );
    const text = async (key: string) => {
      const found = await client.get(key);
      return found && new TextDecoder("latin1").decode(found.value);
    };
    assertEquals(await text("old"), "there");
    assertEquals(
      [await text("deleted"), await text("newer"), await text("absent")],
      [...[undefined, "newer here", undefined]],
    );
    assertEquals((await kv(client, ["admin", "bring-back", path, "--absent", "--yes"])).code, 0);
    assertEquals(await text("absent"), "\u00ff");
    await Deno.writeTextFile(path, "something else\n");
    const { code, stderr } = await kv(client, ["admin", "bring-back", path, "--yes"]);
    assertEquals(code, 2);
    assertStringIncludes(stderr, `${path}, line 1: not valid JSON`);
  } finally {
    await Deno.remove(path);
  }
});

Deno.test("bring-back: it keeps TTLs and large binary values, and counts every key that it leaves", async () => {
  await using directory = await tempDirectory();
  const cluster = new MemoryCluster();
  const nowMs = Date.now();
  const bringBack = async (lines: readonly object[]) => {
    await Deno.writeTextFile(`${directory.path}/slot.jsonl`, lines.map(jsonLine).join(""));
    return await cluster.kv(["admin", "bring-back", directory.path, "--absent", "--yes"]);
  };
  const { code, out, err } = await bringBack([
    { key: "lease", value: "mine", version: 2, expiresMs: nowMs + 600_000 },
    { key: "over", value: "", version: 3, expiresMs: nowMs - 1 },
    { key: "mask", value: "\0".repeat(2 ** 21), version: 4 },
    { key: "lost", version: 5, unreadable: true },
  ]);
  assertEquals([code, out], [0, "2 keys brought back\n"]);
  assertStringIncludes(err, "corrupt: lost");
  assertEquals(Math.ceil(cluster.stored.get("lease")!.ttlMs! / 60_000), 10);
  assertEquals(cluster.stored.get("mask")!.value.length, 2 ** 21);
  cluster.onPut = () => Promise.reject(new KvError("unavailable", "no owner"));
  const failed = await bringBack(
    Array.from({ length: 300 }, (_, i) => ({ key: `k${i}`, value: "", version: 2 })),
  );
  assertStringIncludes(failed.err, "300 keys failed");
});

Deno.test("bring-back: a key that the other history has written stays, whatever its version", async () => {
  const client = new FakeClient();
  // Versions 1 to 3. The histories fork after 1, and the ring does not know that.
  const keys = ["old", "lower", "equal"];
  for (const key of keys) await client.put(key, "here");
  const lines = [5, 4, 3].map((version, i) => jsonLine({ key: keys[i], value: "there", version }));
  const path = await Deno.makeTempFile({ suffix: "-shared-1.jsonl" });
  try {
    await Deno.writeTextFile(path, lines.join(""));
    const { stdout } = await kv(client, ["admin", "bring-back", path, "--yes"]);
    assertEquals(stdout, "as it is: lower\nas it is: equal\n1 key brought back\n");
  } finally {
    await Deno.remove(path);
  }
});
