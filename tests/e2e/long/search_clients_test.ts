/** Cursors, the default dialect and Valkey GLIDE, on three machines with shards and a password, and through `kv redis`. */

import { assertEquals, assertMatch } from "@std/assert";
import { NPM_INSTALL, output } from "../harness/package.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { eventually, TempDirectory } from "../harness/process.ts";
import { redisReplies } from "../redis/inline.ts";
import { GLIDE } from "../redis/programs.ts";
import { needs } from "../../runner/tools.ts";

const OPEN = "FT.AGGREGATE idx * SORTBY 1 @n WITHCURSOR COUNT 1";

Deno.test("search: clients at any machine", needs("zookeeper", "node"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await TempDirectory.make()).path;
  Deno.writeTextFileSync(`${directory}/package.json`, "{}");
  Deno.copyFileSync(`${import.meta.dirname}/../search/glide.mjs`, `${directory}/glide.mjs`);
  await output([...NPM_INSTALL, GLIDE], directory);
  const flags = ["--cluster-enabled", "yes"];
  const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory, shards: 3, flags }));
  await peers.start();
  const proxy = await stack.use(peers.startProxy()).ready("redis");
  const ports = [proxy, ...await Promise.all(peers.machines.map(({ process }) => process.ready("redis")))];
  const ask = async (user: string, port: string, ...commands: string[]) =>
    (await redisReplies(port, `AUTH ${user} ${peers.password}`, ...commands)).replace(/^\+OK ?/, "");
  const everywhere = async (user: string, command: string, reply: RegExp) => {
    for (const port of ports) {
      await eventually(
        `${port} answers ${command}`,
        async () => reply.test(await ask(user, port, command)) || undefined,
      );
    }
  };
  const open = async (user: string, port: string) => /:(\d+)$/.exec(await ask(user, port, OPEN))![1];
  await ask(
    "default",
    ports[1]!,
    "FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC SORTABLE",
    ...Array.from({ length: 9 }, (_, i) => `HSET doc:${i} n ${i}`),
    `ACL SETUSER ann on >${peers.password} ~doc:[02468] +@search +@connection`,
    `ACL SETUSER root on >${peers.password} ~* &* +@all`,
  );
  await everywhere("root", "PING", /^\+PONG/);

  await t.step("each page of a cursor comes through another port, and only to its user", async () => {
    for (
      const [user, other, step] of [
        ["default", "root", 1],
        ["root", "default", 1],
        ["ann", "root", 2],
      ] as const
    ) {
      const read = `FT.CURSOR READ idx ${await open(user, ports[2]!)}`;
      for (const [i, port] of ports.entries()) {
        assertMatch(await ask(other, port, read), /^-Cursor not found/);
        assertMatch(await ask(user, port, read), new RegExp(` n \\$1 ${step * (i + 1)} :`));
      }
    }
  });

  await t.step("a cursor ends when its user loses keys", async () => {
    const id = await open("ann", proxy);
    await ask("default", ports[1]!, "ACL SETUSER ann resetkeys ~doc:0");
    await everywhere("ann", "FT.SEARCH idx * LIMIT 0 0", /^\*1 :1$/);
    assertMatch(await ask("ann", proxy, `FT.CURSOR READ idx ${id}`), /^-Cursor not found/);
  });

  await t.step("GLIDE searches with its default options", async () => {
    for (const [port, mode] of [[proxy, "standalone"], [ports[1]!, "cluster"]] as const) {
      await output(["node", "glide.mjs", ...port.split(":"), peers.password, mode], directory);
    }
  });

  await t.step("FT.CONFIG SET reaches all front ends", async () => {
    const set = "FT.CONFIG SET DEFAULT_DIALECT 2";
    assertMatch(await ask("ann", proxy, set), /^-NOPERM/);
    // A front end that stalls may miss one change.
    await eventually("all front ends read dialect 2", async () => {
      assertEquals(await ask("default", ports[1]!, set), "+OK");
      const replies = await Promise.all(
        ports.map((port) => ask("default", port, "FT.SEARCH idx @n>6 LIMIT 0 0")),
      );
      return replies.every((reply) => reply === "*1 :2") || undefined;
    });
  });
});
