/**
 * `kv import` from servers that differ from Redis 7.0. A stand-in serves a keyspace in memory, and each test
 * adds replies in the form that Redis 8.8 or Valkey 9.1 gives them.
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { MemoryCluster } from "./bulk_world.ts";
import { LIMITS } from "../../../core/frontend/limits.ts";
import { RequestParser } from "../../../core/frontend/parser.ts";
import type { Args } from "../../../core/keyspace/protocol/args.ts";
import { encodeReply, type Reply } from "../../../core/keyspace/protocol/reply.ts";
import { keyOfName, spaceOfName } from "../../../core/keyspace/rows.ts";

class StandIn implements Disposable {
  readonly data = new MemoryCluster();
  /** By command. Undefined: the keyspace replies. */
  readonly replies: Record<string, (args: Args, db: number) => Reply | undefined> = {
    INFO: () => "redis_version:8.8.0",
    SELECT: () => "OK",
    FUNCTION: () => [],
    SCAN: (
      _,
      db,
    ) => [
      "0",
      [...this.data.keyspace.keys.keys()].flatMap((name) =>
        spaceOfName(name) === db ? [keyOfName(name)] : []
      ),
    ],
  };
  readonly #listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });

  constructor(...commands: string[]) {
    for (const command of commands) this.data.redis(0, command);
    void this.#accept();
  }

  importInto(target: MemoryCluster, path = "", ...flags: string[]) {
    const url = `valkey://127.0.0.1:${this.#listener.addr.port}${path}`;
    return target.kv(["import", url, "--timeout-ms", "60000", ...flags]);
  }

  [Symbol.dispose](): void {
    this.#listener.close();
  }

  async #accept(): Promise<void> {
    // The import may hang up at any time.
    for await (const connection of this.#listener) this.#serve(connection).catch(() => {});
  }

  async #serve({ readable, writable }: Deno.Conn): Promise<void> {
    const parser = new RequestParser({ ...LIMITS, requestBytes: 2 ** 20 });
    const writer = writable.getWriter();
    const { keyspace } = this.data;
    let db = 0;
    for await (const chunk of readable) {
      parser.feed(chunk);
      for (let args; (args = parser.next(true)?.args) !== undefined;) {
        keyspace.session.db = db = args[0] === "SELECT" ? Number(args[1]) : db;
        await writer.write(
          encodeReply(this.replies[args[0]!]?.(args, db) ?? keyspace.dispatch(args) as Reply, 2),
        );
      }
    }
  }
}

const refused = (): Reply => ({ type: "error", text: "NOPERM this user may not run the command" });

Deno.test("import: all databases of a Valkey cluster, or one; --replace keeps to that one", async () => {
  using source = new StandIn("SET a 0");
  source.data.redis(3, "SET b 3");
  source.replies["INFO"] = () => "redis_version:7.2.4\r\nserver_mode:cluster\r\ndb0:keys=1\r\ndb3:keys=1";
  source.replies["CLUSTER"] = () => "id :7000@17000 myself,master - 0 0 0 connected 0-16383";
  const target = new MemoryCluster();
  target.redis(5, "SET extra 5");
  assertMatch((await source.importInto(target, "", "--replace")).err, /1 keys were deleted\n2 keys were put/);
  assertEquals([target.texts(), target.redis(3, "GET b")], [{ a: "0" }, "3"]);
  await source.importInto(target, "/3", "--replace");
  assertEquals([target.texts(), target.redis(3, "GET b")], [{ b: "3" }, "3"]);
});

Deno.test("import --replace: nothing is deleted if keys of the source may be missed", async () => {
  using source = new StandIn("SET a 0");
  const target = new MemoryCluster().store("extra", "");
  target.onPut = () => source.replies["INFO"] = () => "redis_version:8.8.0\r\ndb4:keys=1";
  assertMatch((await source.importInto(target, "", "--replace")).err, /database 4 .* deletes nothing/);
  source.replies["INFO"] = refused;
  assertMatch((await source.importInto(target, "", "--replace")).err, /INFO .* deletes nothing/);
  assertEquals(target.texts(), { a: "0", extra: "" });
});

Deno.test("import: fields keep their TTLs, and one that has just expired is dropped", async () => {
  using source = new StandIn("HSET plain name Ada expired 1");
  for (let i = 0; i < 1500; i++) source.data.redis(0, `HSET logins f${i} 1`);
  source.replies["HPEXPIRETIME"] = (args) =>
    args.slice(4).map((field) => ({ f1499: 4102444800000, expired: -2 })[field] ?? -1);
  const target = new MemoryCluster();
  await source.importInto(target);
  assertEquals(target.redis(0, "HPEXPIRETIME logins FIELDS 2 f0 f1499"), [-1, 4102444800000]);
  assertEquals(target.redis(0, "HKEYS plain"), ["name"]);

  source.replies["HPEXPIRETIME"] = refused;
  for (
    const [counts, code] of [
      ["subexpiry=0", 0],
      ["subexpiry=1", 2],
      ["expires=0", 2],
      ["keys_with_volatile_items=1", 2],
    ]
  ) {
    source.replies["INFO"] = () => `redis_version:8.8.0\r\ndb0:keys=2,${counts}`;
    assertEquals((await source.importInto(target)).code, code, `${counts}`);
  }
});

Deno.test("import: an entry released by XNACK stays released, and a stream with producers is named", async () => {
  using source = new StandIn("XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g $");
  source.replies["XPENDING"] = () => [["1-1", "", -1, 2n ** 63n - 1n], ["2-1", "busy", 0, 1]];
  source.replies["XINFO"] = ([, what]) =>
    what === "STREAM"
      ? ["last-generated-id", "2-1", "idmp-duration", 7, "idmp-maxsize", 8, "pids-tracked", 1]
      : undefined;
  const target = new MemoryCluster();
  assertMatch(
    (await source.importInto(target)).err,
    /^s: .*IDMP.*\nwarning: 1 keys differ/,
  );
  assertEquals(String(target.redis(0, "XPENDING s g 1 1-1 1")), `1-1,,-1,${2n ** 63n - 1n}`);
  assertStringIncludes(String(target.redis(0, "XINFO STREAM s")), "idmp-duration,7,idmp-maxsize,8,");
  assertEquals(target.redis(0, "XAUTOCLAIM s g c 3600000 0 JUSTID"), ["0-0", ["1-1"], []]);
  // Like Redis 6, this source does not count them.
  assertStringIncludes(String(target.redis(0, "XINFO STREAM s")), "entries-added,2,");
});
