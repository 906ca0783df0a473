/** Search indexes through the tools that copy them, with users' rights, and in the console. */

import { assertEquals, assertMatch, assertNotEquals, assertStringIncludes } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { BINARY_ENV, kvProgram, patient, settles, TempDirectory } from "./harness/process.ts";
import { startTarget } from "./redis/following.ts";
import { stagedPrimary } from "./redis/staged_primary.ts";
import { snapshotWithIndex } from "./search/snapshot.ts";

const BOOK = "HSET book:1 genre travel year 2004";
const OPTIONS = "FILTER !exists(@draft) LANGUAGE german LANGUAGE_FIELD __language NOFREQS NOFIELDS NOOFFSETS";
const OPTIONS_IN_INFO = /NOFREQS .NOFIELDS .NOOFFSETS .NOHL .*filter .!exists.@draft. .*german .*__language /;
const SEARCH = "FT.SEARCH books @genre:{travel} NOCONTENT";
const BY_ALIAS = SEARCH.replace("books", "shelf");
const FOUND = "*2 :1 $6 book:1";

Deno.test("search indexes in a server and its tools", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const http = `127.0.0.1:${freePort()}`;
  await Deno.mkdir(`${path}/archive`);
  const flags = ["--archive", `${path}/archive`, "--http", http, "--loadmodule", "redisearch.so"];
  const source = await startTarget(stack, ...flags);
  const target = await startTarget(stack);
  await source.server.ask(
    `FT.CREATE books PREFIX 1 book: ${OPTIONS} SCHEMA genre TAG year NUMERIC`,
    "FT.ALIASADD shelf books",
    BOOK,
  );
  const succeeds = async (where: typeof source, ...words: string[]) => {
    const { code, err } = await where.kv(...words);
    assertEquals(code, 0, err);
  };
  const copies = (name: string, search: string, copy: () => Promise<unknown>) =>
    t.step(name, async () => {
      assertEquals(await target.server.ask("FLUSHALL", "FT._LIST"), "+OK *0");
      await copy();
      assertEquals(await target.server.ask(search), FOUND);
      assertMatch(await target.server.ask("FT.INFO books"), OPTIONS_IN_INFO);
    });

  await copies("backup and restore", BY_ALIAS, async () => {
    await succeeds(source, "backup", `${path}/all.kvb`);
    await succeeds(target, "restore", `${path}/all.kvb`);
  });
  await copies("the archive", BY_ALIAS, async () => {
    await succeeds(source, "archive", "mark", "full");
    await succeeds(target, "restore", `${path}/archive`, "--at", "full");
  });
  for (const from of [[`${path}/all.kvb`], [`${path}/archive`, "--at", "full"]]) {
    await copies(
      `a restore of database 0 from ${from.length > 1 ? "the archive" : "a backup"}`,
      BY_ALIAS,
      async () => {
        const some = await target.kv("restore", ...from, "--only", "none:");
        assertMatch(some.err, /the search index "?books"? is left out/);
        const dry = await target.kv("restore", ...from, "--db", "0", "--dry-run");
        assertStringIncludes(dry.out, "create the search index books\n");
        await succeeds(target, "restore", ...from, "--db", "0", "--replace");
      },
    );
  }
  await copies("import from a server", BY_ALIAS, async () => {
    await succeeds(target, "import", `redis://${await source.server.process.ready("redis")}`);
  });
  await copies("export to a server", BY_ALIAS, async () => {
    await succeeds(source, "export", `redis://${await target.server.process.ready("redis")}`);
  });
  await copies("export and import of an RDB file", BY_ALIAS, async () => {
    const { args } = source.server;
    const { stdout, stderr } = await new Deno.Command(kvProgram, {
      args: [...patient(["export", "--format", "rdb", "--addr", args[args.indexOf("--addr") + 1]!])],
      env: BINARY_ENV,
    }).output();
    assertMatch(new TextDecoder().decode(stderr), /only kv reads the file's search indexes/);
    await Deno.writeFile(`${path}/own.rdb`, stdout);
    await succeeds(target, "import", `${path}/own.rdb`);
  });
  await t.step(
    "a dry run names the indexes, and an export with --replace drops the target's own",
    async () => {
      await target.server.ask("FLUSHALL", "FT.CREATE old SCHEMA a TAG");
      const { out } = await target.kv("restore", `${path}/all.kvb`, "--replace", "--dry-run");
      assertStringIncludes(out, "create the search index books\ndelete the search index old\n");
      await succeeds(source, "export", `redis://${await target.server.process.ready("redis")}`, "--replace");
      assertEquals(await target.server.ask("FT._LIST"), "*1 +books");
    },
  );
  await t.step("an export fails if a kv refuses an index", async () => {
    await target.server.ask("FLUSHALL", "ACL SETUSER bob on >pw ~* +@all -ft.create");
    const { code, err } = await source.kv(
      "export",
      `redis://bob:pw@${await target.server.process.ready("redis")}`,
    );
    assertMatch(err, /the copy is incomplete: the search index "?books"?: .*NOPERM/);
    assertNotEquals(code, 0);
  });
  await copies("import of RediSearch's RDB file", BY_ALIAS, async () => {
    await Deno.writeFile(`${path}/index.rdb`, snapshotWithIndex());
    await succeeds(target, "import", `${path}/index.rdb`);
    await target.server.ask(BOOK);
  });
  await copies("following a primary", BY_ALIAS, async () => {
    const commands = [
      "FT._CREATEIFNX first SCHEMA a TAG",
      "FT._DROPINDEXIFX first _FORCEKEEPDOCS",
      "FT._DROPINDEXIFX unknown",
      BOOK,
      `FT._CREATEIFNX second ${OPTIONS} SCHEMA a TAG`,
    ];
    const primary = stack.use(stagedPrimary(snapshotWithIndex(), commands.map((text) => text.split(" "))));
    await target.server.ask(`REPLICAOF 127.0.0.1 ${primary.port}`);
    await target.server.replies("FT._LIST", /^\*2 \+books \+second$/);
    assertEquals(await target.server.ask(SEARCH), FOUND);
    await target.server.ask("REPLICAOF NO ONE");
  });

  await t.step("the console lists the indexes, and runs a query", async () => {
    await source.server.ask("HSET book:bad year soon");
    // The list does not wait for keys to be indexed, and the console gives a slow server only a few seconds.
    await settles("the console has the failure and the document", async () => {
      const { indexes: [index] } = await (await fetch(`http://${http}/console/indexes.json`)).json();
      assertEquals(index.documents, 1);
      assertEquals(index.lastFailure.key, "book:bad");
      const results = await (await fetch(`http://${http}/console/search.json?index=books&query=*`)).json();
      assertEquals(results.documents, [{ key: "book:1", fields: [["genre", "travel"], ["year", "2004"]] }]);
      const refused = await fetch(`http://${http}/console/search.json?index=none`);
      assertStringIncludes(await refused.text(), "no such index");
      assertEquals(refused.status, 400);
    });
  });

  await t.step("a user finds only its own keys, and cannot drop the index of others", async () => {
    await source.server.ask(
      "HSET book:2 genre travel",
      "ACL SETUSER ann on >pw ~book:1* +@search +@transaction +@connection",
    );
    const asAnn = (...commands: string[]) => source.server.ask("AUTH ann pw", ...commands);
    assertEquals(await asAnn(SEARCH), `+OK ${FOUND}`);
    assertEquals(await asAnn("MULTI", SEARCH, "EXEC"), `+OK +OK +QUEUED *1 ${FOUND}`);
    assertEquals((await asAnn("FT.INFO books")).includes("book:bad"), false);
    assertMatch(await asAnn("FT.DROPINDEX books"), /NOPERM/);
    assertEquals(await asAnn("FT.CREATE own PREFIX 1 book:1 SCHEMA a TAG"), "+OK +OK");
    // A search that is too long for a direct read goes to the owners.
    const padding = "string.rep('x', 3000)";
    await source.server.ask(
      `EVAL "for i = 1, 3000 do redis.call('HSET', 'book:9' .. i, 'genre', 'travel', 'x', ${padding}) end" 0`,
    );
    assertEquals(await asAnn(SEARCH), `+OK ${FOUND}`);
  });

  await t.step(
    "a search shows no key that its user may only write, or may read only by other commands",
    async () => {
      const script = `EVAL "return redis.call(unpack(ARGV))" 0 ${SEARCH}`;
      for (const rules of ["%R~book:1* %W~* +@search +eval", "~book:1* +@search +eval (~* +hset)"]) {
        await source.server.ask(`ACL SETUSER eve reset on >pw ${rules}`);
        // The first search is too long for a direct read, and so goes to the owners.
        assertEquals(await source.server.ask("AUTH eve pw", SEARCH, script), `+OK ${FOUND} ${FOUND}`, rules);
        const query = "FT.SEARCH books @genre:{travel} INKEYS 1 book:2";
        assertEquals(await source.server.ask("AUTH eve pw", query), "+OK *1 :0", rules);
      }
    },
  );

  await t.step("a result that exceeds a message comes whole", async () => {
    const reply = await source.server.ask("FT.SEARCH books @genre:{travel} LIMIT 0 10000");
    assertEquals(reply.split(" book:").length - 1, 3002);
  });
});
