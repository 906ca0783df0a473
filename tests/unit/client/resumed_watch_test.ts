/** A program that keeps a copy of some keys by a watch, and is restarted. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { kv as methods } from "../../../core/rpc/messages.ts";
import type { WatchReply } from "../../../proto/gen/kv/v1/kv.ts";
import { Application } from "../../sim/application.ts";
import { world as routedWorld } from "../router/world.ts";
import { PackageWorld } from "./package_world.ts";

/** What the program has stored. It follows the package's README. */
class Copy {
  cursor = "";
  readonly values = new Map<string, string>();

  constructor(private readonly prefix = "s/") {}

  /** Runs a new process until its first cursor, and returns its events. With `limit`, it crashes after that many. */
  run(world: PackageWorld, limit = Infinity): Promise<string[]> {
    const follow = async () => {
      await using kv = world.application().kv;
      const events: string[] = [];
      for await (const event of kv.resumeWatch({ prefix: this.prefix }, this.cursor)) {
        if (event.type === "reset") {
          this.cursor = "";
          this.values.clear();
        }
        if (event.type === "put") this.values.set(event.entry.key, event.entry.text());
        if (event.type === "delete") this.values.delete(event.key);
        if (event.type === "cursor") this.cursor = event.cursor;
        events.push(event.type === "reset" ? event.reason : event.type);
        if (event.type === "cursor" || events.length === limit) break;
      }
      return events;
    };
    return world.run(follow());
  }

  async checkAgainst(world: PackageWorld): Promise<void> {
    const entries = await world.all(world.application().kv.list(this.prefix));
    assertEquals(this.values, new Map(entries.map((entry) => [entry.key, entry.text()])));
  }
}

Deno.test("a resumed watch delivers only what has changed, deletes included, however often it crashes", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const copy = new Copy();
  await world.run(Promise.all(["s/a", "s/b", "s/c"].map((key) => kv.put(key, "1"))));
  assertEquals(await copy.run(world), ["no-cursor", "put", "put", "put", "ready", "cursor"]);
  assertEquals(await copy.run(world), ["ready", "cursor"]);
  await world.run(Promise.all([kv.delete("s/a"), kv.put("s/b", "2"), kv.put("s/d", "2"), kv.put("t", "2")]));
  for (const limit of [1, 2]) await copy.run(world, limit);
  const events = await copy.run(world);
  assertEquals([events.slice(0, 3).sort(), events.slice(3)], [["delete", "put", "put"], ["ready", "cursor"]]);
  await copy.checkAgainst(world);
});

Deno.test("a cursor never passes a change that its program has yet to take", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const events = kv.resumeWatch({ prefix: "s/" }, "");
  const next = async () => (await world.run(events.next())).value!;
  while ((await next()).type !== "cursor");
  await world.run(Promise.all(["s/a", "s/b", "s/c"].map((key) => kv.put(key, "1"))));
  await world.pass(100);
  const types: string[] = [];
  for (let i = 0; i < 4; i++) types.push((await next()).type);
  assertEquals(types, ["put", "put", "put", "cursor"]);
  await world.run(events.return());
});

Deno.test("a cursor that is too old, or of another history or cluster, brings the whole state", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const copy = new Copy("");
  const edits = [
    ["other-cluster", (text: string) => text.replace('"clusterId":"', "$&other")],
    ["other-history", (text: string) => text.replace(/(\[\d+,\d+,)"[^"]+"/, '$1"another term"')],
  ] as const;
  await world.run(kv.put("kept", "1"));
  for (const [reason, edit] of edits) {
    await world.run(kv.put("gone", "1"));
    await copy.run(world);
    await world.run(kv.delete("gone"));
    const edited = edit(Buffer.from(copy.cursor.slice(4), "base64url").toString());
    copy.cursor = `kv1.${Buffer.from(edited).toString("base64url")}`;
    const events = await copy.run(world);
    assertEquals(events.slice(events.indexOf(reason)), [reason, "put", "ready", "cursor"]);
    await copy.checkAgainst(world);
  }
  await world.run(kv.delete("kept"));
  for (let i = 0; i < 24; i++) await world.run(kv.put("large", String(i).repeat(60_000)));
  await world.pass(1000);
  assert((await copy.run(world)).includes("too-old"));
  await copy.checkAgainst(world);
});

Deno.test("a watch resumes after a restart of the owner", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const copy = new Copy();
  await world.run(Promise.all([kv.put("s/a", "1"), kv.put("s/b", "1")]));
  await copy.run(world);
  await world.run(kv.delete("s/a"));
  const owner = world.stage.ownerOf("s/a");
  owner.kill("process");
  owner.start();
  await world.run(kv.put("s/b", "2", { timeoutMs: 15_000 }));
  await copy.run(world);
  await copy.checkAgainst(world);
});

Deno.test("a damaged cursor, or one of other keys, is refused", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const copy = new Copy();
  await copy.run(world);
  const failure = async (prefix: string, cursor: unknown) =>
    (await world.failure(kv.resumeWatch({ prefix }, cursor).next())).message;
  assertStringIncludes(await failure("t/", copy.cursor), "other keys");
  for (const wrong of ["7", copy.cursor.slice(0, -9)]) {
    assertStringIncludes(await failure("s/", wrong), "damaged");
  }
  assertStringIncludes(await failure("s/", 7), "must be a string");
});

Deno.test("a watch resumes at the next owner, with the deletes and expiries that it has missed", async () => {
  const world = await PackageWorld.start({ standbys: 2 });
  const { kv } = world.application();
  const copy = new Copy();
  await world.run(Promise.all([kv.put("s/a", "1"), kv.put("s/b", "1"), kv.put("s/c", "1", { ttlMs: 500 })]));
  await copy.run(world);
  await world.run(kv.delete("s/a"));
  world.stage.ownerOf("s/a").kill("process");
  await world.run(kv.put("s/b", "2", { timeoutMs: 15_000 }));
  await world.pass(1000);
  assertEquals((await copy.run(world)).sort(), ["cursor", "delete", "delete", "put", "ready"]);
  await copy.checkAgainst(world);
});

Deno.test("a watch that runs into another history starts over, since versions may repeat there", async () => {
  const world = await PackageWorld.start();
  const { kv, transport, process } = world.application();
  const stream = transport.stream.bind(transport);
  let isLostHistory = true;
  transport.stream = (to, method, replies) =>
    stream(to, method, {
      ...replies,
      message: (reply) => {
        const news = method.path === methods.watch.path && isLostHistory ? (reply as WatchReply).news : [];
        for (const { place } of news) place!.term = "a lost term";
        replies.message(reply);
      },
    });
  await world.run(kv.put("a", "1"));
  const events = kv.resumeWatch("a", "");
  const untilCursor = async () => {
    const types: string[] = [];
    while (types.at(-1) !== "cursor") {
      const event = (await world.run(events.next())).value!;
      types.push(event.type === "reset" ? event.reason : event.type);
    }
    return types;
  };
  await untilCursor();
  isLostHistory = false;
  world.stage.cluster.network.reset(process);
  assertEquals(await untilCursor(), ["other-history", "put", "ready", "cursor"]);
  await world.run(events.return());
});

Deno.test("a resumed watch is ready only after the deletes of a flush", async () => {
  const { stage, call, run } = await routedWorld({ sweepDelayMs: 2000 });
  const { clients: [client], workload: { masters } } = stage.cluster;
  const { kv } = new Application(client!.program!.world, masters);
  const until = async (type: string, cursor: string) => {
    const events = [];
    for await (const event of kv.resumeWatch({ prefix: "" }, cursor)) {
      if (events.push(event) && event.type === type) break;
    }
    return events;
  };
  await call("mset a 1 b 1");
  const last = (await run(until("cursor", ""))).at(-1);
  assert(last?.type === "cursor");
  await call("flushdb async");
  assertEquals((await run(until("ready", last.cursor))).map(({ type }) => type), [
    "delete",
    "delete",
    "ready",
  ]);
});

Deno.test("while only other keys change, a watch moves its cursor on, also after the last of them", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const copy = new Copy();
  const stop = new AbortController();
  const following = (async () => {
    for await (const event of kv.resumeWatch({ prefix: "s/" }, "", { signal: stop.signal })) {
      if (event.type === "cursor") copy.cursor = event.cursor;
    }
  })();
  await world.pass(100);
  for (let i = 0; i < 24; i++) await world.run(kv.put("large", String(i).repeat(60_000)));
  await world.pass(6000);
  stop.abort();
  await world.run(following);
  assertEquals(await copy.run(world), ["ready", "cursor"]);
});
