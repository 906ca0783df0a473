/** Reading replies, and finding all keys and nodes of another server. The servers here reply by a table. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type AddressInfo, createServer } from "node:net";
import { FlagValues } from "../../../commands/framework/command.ts";
import { endpointOf } from "../../../commands/import/endpoint_flags.ts";
import { encodeReply, OK, type Reply } from "../../../core/keyspace/protocol/reply.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import {
  BadReply,
  type BulkForm,
  ErrorReply,
  type RemoteReply,
  ReplyDecoder,
} from "../../../core/remote/redis/replies.ts";
import { openRedis } from "../../../core/remote/redis/source.ts";
import { TargetNodes } from "../../../core/remote/redis/target_nodes.ts";

const TIMEOUT_MS = 60_000;
const KV = "redis_version:8.8.0\nkv_version:0.7.0\n";
const error = (text: string): Reply => ({ type: "error", text });

function decoded(form: BulkForm, ...chunks: string[]): RemoteReply[] {
  const replies: RemoteReply[] = [];
  const decoder = new ReplyDecoder({ bulkForm: () => form, reply: (reply) => replies.push(reply) });
  for (const chunk of chunks) decoder.feed(bytesFromBinary(chunk));
  return replies;
}

Deno.test("replies do not depend on where chunks end", () => {
  const text = "+OK\r\n-ERR no\r\n*3\r\n*0\r\n*2\r\n:-12\r\n$-1\r\n$4\r\n\xff\r\n$\r\n$0\r\n\r\n*-1\r\n";
  for (const [form, bulk] of [["text", String], ["bytes", bytesFromBinary]] as const) {
    const replies = ["OK", new ErrorReply("ERR no"), [[], [-12, null], bulk("\xff\r\n$")], bulk(""), null];
    assertEquals(decoded(form, ...text), replies);
    for (let at = 0; at < text.length; at++) {
      assertEquals(decoded(form, text.slice(0, at), text.slice(at)), replies);
    }
  }
  for (
    const bad of ["HTTP/1.1 400\r\n", "$x\r\n", "$9999999999\r\n", "*1\r\n".repeat(99), "+".repeat(99_999)]
  ) {
    assertThrows(() => decoded("bytes", bad), BadReply);
  }
});

/** Starts a server that has these strings in its databases. The test may change its `replies`, by command. */
async function serve(stack: AsyncDisposableStack, info: string, ...databases: string[][]) {
  const replies: Record<string, Reply> = { INFO: info, TYPE: "string", STRLEN: 1, PTTL: -1, GETRANGE: "v" };
  const state = { isHung: false };
  const server = createServer((socket) => {
    if (state.isHung) return void socket.on("error", () => {}).resume();
    let keys = databases[0]!;
    const answer = ([name, word]: string[]): Reply => {
      if (name === "SCAN") return ["0", keys];
      if (name === "DBSIZE") return keys.length;
      if (name !== "SELECT" || Number(word) >= databases.length) return replies[name!] ?? error("ERR no");
      keys = databases[Number(word)]!;
      return OK;
    };
    const reply = (request: RemoteReply) => socket.write(encodeReply(answer(request as string[]), 2));
    const decoder = new ReplyDecoder({ bulkForm: () => "text", reply });
    socket.setNoDelay().on("data", (chunk: Uint8Array) => decoder.feed(chunk)).on("error", () => {});
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const stop = () => new Promise<void>((resolve) => server.close(() => resolve()));
  stack.defer(stop);
  const { port } = server.address() as AddressInfo;
  return { port, replies, state, endpoint: endpointOf(`redis://127.0.0.1:${port}`, new FlagValues([], {})) };
}

type Server = Awaited<ReturnType<typeof serve>>;

/** Makes the servers a cluster, in which each has its range of hash slots, if any. */
function join(servers: readonly Server[], ranges: readonly string[], name = "node"): void {
  for (const own of servers) {
    own.replies["CLUSTER"] = servers.map(({ port }, i) =>
      `${name}${i} 127.0.0.1:${port} ${port === own.port ? "myself," : ""}master - 0 0 1 connected ${
        ranges[i]
      }`
    ).join("\n");
  }
}

async function read({ endpoint }: Server) {
  const doubts: string[] = [];
  using source = await openRedis(endpoint, {
    timeoutMs: TIMEOUT_MS,
    warn() {},
    warnOfMissedKeys: (text) => doubts.push(text),
  });
  const found = (await Array.fromAsync(source.read(() => true))).flat();
  return {
    keys: found.map(({ space, key }) => `${space}${readBinary(key)}`),
    doubts,
    limits: source.masterLimits,
  };
}

Deno.test("a shard port of kv leads to all shards, and only Redis has a maxmemory for each", async () => {
  await using stack = new AsyncDisposableStack();
  for (
    const [about, limits] of [
      [`${KV}kv_slots:2\nkv_shards:2`, undefined],
      ["redis_version:8", [
        9,
        9,
      ]],
    ] as const
  ) {
    const info = `${about}\ncluster_enabled:1\nmaxmemory:9`;
    const servers = [await serve(stack, info, ["a"]), await serve(stack, info, ["b"])];
    join(servers, ["0-99", "100-16383"]);
    assertEquals(await read(servers[1]!), { keys: ["0a", "0b"], doubts: [], limits });
  }
});

Deno.test("a vacant port of kv redis leads to the port with the keys, in every layout", async () => {
  await using stack = new AsyncDisposableStack();
  for (const layout of ["kv_slots:1", "kv_slots:137", "kv_slots:2\nkv_shards:2"]) {
    const info = `${KV}${layout}\ncluster_enabled:1`;
    const first = await serve(stack, info, ["a"]);
    const vacant = await serve(stack, info, []);
    join([first, vacant], ["0-16383", ""]);
    vacant.replies["TYPE"] = error(`MOVED 12539 127.0.0.1:${first.port}`);
    for (const server of [first, vacant]) assertEquals((await read(server)).keys, ["0a"], layout);
  }
});

Deno.test("the strings of a kv are read without a TYPE for each", async () => {
  await using stack = new AsyncDisposableStack();
  const server = await serve(stack, KV, ["a", "b"]);
  delete server.replies["TYPE"];
  assertEquals((await read(server)).keys, ["0a", "0b"]);
});

Deno.test("a kv whose INFO lists no database is probed, and one that hides keys is doubted", async () => {
  await using stack = new AsyncDisposableStack();
  const server = await serve(stack, KV, ["a"], ...Array(1100).fill([]), ["b"]);
  assertEquals(await read(server), { keys: ["0a", "1101b"], doubts: [], limits: undefined });
  server.replies["STRLEN"] = error("NOPERM No permissions to access a key");
  assertEquals((await read(server)).doubts.length, 1);
});

Deno.test("a target is found again by another of its nodes, but not by a stranger at that address", async () => {
  await using stack = new AsyncDisposableStack();
  const first = await serve(stack, "cluster_enabled:1", []);
  const second = await serve(stack, "cluster_enabled:1", []);
  const nodes = new TargetNodes(first.endpoint, TIMEOUT_MS);
  const masters = async () => (await nodes.shards())!.map(({ port }) => port);
  join([first, second], ["0-16383", ""]);
  assertEquals(await masters(), [first.port]);
  first.replies["INFO"] = error("LOADING");
  join([first, second], ["", "0-16383"]);
  assertEquals(await masters(), [second.port]);
  join([second], ["0-16383"], "stranger");
  await assertRejects(masters, KvError, "LOADING");
});

Deno.test("a target is found again while the node in its URL hangs, and a signal ends the search", async () => {
  await using stack = new AsyncDisposableStack();
  const first = await serve(stack, "cluster_enabled:1", []);
  const second = await serve(stack, "cluster_enabled:1", []);
  const nodes = new TargetNodes(first.endpoint, 10 * TIMEOUT_MS);
  const stop = new AbortController();
  // A search that waits for the hung node's timeout is ended before that, and fails.
  stack.adopt(setTimeout(() => stop.abort(), TIMEOUT_MS), clearTimeout);
  join([first, second], ["", "0-16383"]);
  await nodes.shards();
  first.state.isHung = true;
  assertEquals((await nodes.shards(stop.signal))!.map(({ port }) => port), [second.port]);
  second.state.isHung = true;
  const searching = nodes.shards(stop.signal);
  stop.abort();
  await assertRejects(() => searching, KvError, "the connection was closed");
});
