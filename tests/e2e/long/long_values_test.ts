/** Long strings and elements, through Redis commands, `kv get`, the console, and a crash. */

import { assert, assertEquals } from "@std/assert";
import { LAYOUTS, MSN_OF, NODES_OF } from "../../layouts.ts";
import { needs } from "../../runner/tools.ts";
import { KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { portOf, redisCli } from "../redis/programs.ts";

const MIB = 1 << 20;
/** Its period is no power of two, so pieces in a wrong order show. */
const textOf = (bytes: number) => "".padEnd(bytes, "abcdefghijklmnopqrstuvw");

/** By key: the command that stores the value, and the one that returns it last. */
const USES = {
  string: ["SET string", "GETDEL string"],
  list: ["LPUSH list", "RPOP list"],
  hash: ["HSET hash field", "HGET hash field"],
  set: ["SADD set", "SPOP set"],
  zset: ["ZADD zset 1", "ZRANGE zset 0 0"],
  stream: ["XADD stream * field", "XRANGE stream - +"],
} as const;

for (const layout of LAYOUTS) {
  for (const bytes of [5 * MIB, 64 * MIB]) {
    Deno.test(
      `values of ${bytes / MIB} MiB survive the crash of a ${layout} cluster`,
      needs("redis"),
      async () => {
        await using directory = await TempDirectory.make();
        const addresses = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
        const shape = ["--msn", `${MSN_OF[layout]}`, "--data", `${NODES_OF[layout].data}`];
        const start = () => new KvProcess(["up", "--dir", directory.path, ...addresses, ...shape]);
        const call = async (up: KvProcess, words: string, stdin?: string) => {
          await up.errorLine(/^kv is ready/);
          return await redisCli(["-p", portOf(await up.ready("redis")), ...words.split(" ")], stdin);
        };
        const value = textOf(bytes);
        await using first = start();
        for (const [store] of Object.values(USES)) {
          const reply = await call(first, `-x ${store}`, value);
          assert(/^(OK|[\d-]+)$/.test(reply), `${store}: ${reply}`);
        }
        assertEquals(await call(first, `SETBIT bitmap ${2 ** 32 - 1} 1`), "0");
        await first.kill();

        await using up = start();
        assertEquals(await call(up, "BITPOS bitmap 1"), `${2 ** 32 - 1}`);
        const { out, err } = await runKv(["get", "string", "--raw", "--addr", await up.ready("master")]);
        assert(out === value, err);
        const [page] = await up.errorLine(/http:\S+/);
        const { found, content } = await (await fetch(`${page}console/key.json?key=string`)).json();
        assertEquals(
          [found.type, content.value.bytes, atob(content.value.data)],
          ["string", bytes, textOf(64 << 10)],
        );
        for (const [, read] of Object.values(USES)) {
          const reply = await call(up, read);
          assert(reply.split("\n").at(-1) === value, `${read}: ${reply.slice(0, 200)}`);
        }
      },
    );
  }
}
