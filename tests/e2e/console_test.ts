/** The console in a browser, on one cluster with TLS, a user, and a data node that dies before the page opens. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { healthOf } from "../../core/health/health.ts";
import type { Client } from "../../core/client/api.ts";
import { connect } from "../../core/client/connect.ts";
import { bytesFromText } from "../../core/platform/bytes.ts";
import { hashOfToken } from "../../core/tls/certificates.ts";
import { KeyAccess } from "../../proto/gen/kv/v1/ring.ts";
import { Connection } from "../differential/resp.ts";
import { Browser } from "./harness/browser.ts";
import { eventually, KvProcess, runKv, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>";
const MANY = Array.from({ length: 230 }, (_, i) => String(i).padStart(3, "0"));

/** Returns the user's token. */
async function addUser({ admin }: Client, name: string, rules: Record<string, KeyAccess>): Promise<string> {
  const token = crypto.randomUUID();
  await admin.changeUser({ name, change: { $case: "add", add: hashOfToken(token) } });
  for (const [prefix, access] of Object.entries(rules)) {
    await admin.changeUser({
      name,
      change: { $case: "allow", allow: { prefix: bytesFromText(prefix), access } },
    });
  }
  return token;
}

/** Two data nodes, of which the first has been killed, and a master with the console, which has started since. */
async function clusterWithPast(stack: AsyncDisposableStack) {
  const { path } = stack.use(await TempDirectory.make());
  const certs = `${path}/certs`;
  const tls = ["--tls", `${certs}/node`];
  for (const kind of ["ca", "node"]) assertEquals((await runKv(["cert", kind, "--dir", certs])).code, 0);
  const ensemble = stack.use(await Ensemble.start(path, 1, `${certs}/node`));
  const common = ["--addr", "127.0.0.1:", "--zk", ensemble.addresses, "--msn", "13", ...tls];
  const start = (...args: string[]) =>
    stack.adopt(new KvProcess([...args, ...common]), (each) => each.kill());
  // The dead node stays in the ring, however slow the test is.
  const master = ["master", "--copies", "2", "--heal-after-ms", "3600000"];
  const first = start(...master);
  const addr = await first.ready("master");
  const doomed = start("data", "--data", `${path}/doomed`);
  const doomedAddress = await doomed.ready("data");
  await start("data", "--data", `${path}/survivor`, "--zone", "west").ready("data");
  const client = stack.adopt(
    connect(addr, { tls: `${certs}/node`, timeoutMs: 60_000, logLevel: "error" }),
    (client) => client.close(),
  );
  const tokens = {
    writer: await addUser(client, "writer", { "": KeyAccess.WRITE }),
    ann: await addUser(client, "ann", { "shop:": KeyAccess.READ, "shop:secret:": KeyAccess.NONE }),
  };
  const frontEnd = stack.use(
    new KvProcess(["redis", "--addr", addr, "--listen", "127.0.0.1:", "--plain", ...tls]),
  );
  const verdict = () => client.status().then(({ ring, servers }) => healthOf(ring, servers).state);
  await eventually("both nodes own slots, and are in sync", async () => {
    const owners = new Set((await client.ring()).slots.map(({ owner }) => owner?.id));
    return owners.size === 2 && await verdict() === "healthy";
  });
  await doomed.kill();
  await eventually("the survivor serves all slots", async () => await verdict() === "degraded");
  const redis = stack.use(await Connection.open(Number((await frontEnd.ready("redis")).split(":")[1])));
  const send = async (...commands: string[][]) => {
    assertEquals((await redis.send(commands)).filter(({ mark }) => mark === "-"), []);
  };
  await eventually("the front end serves", () => send(["auth", tokens.writer], ["dbsize"]).then(() => true));
  await first[Symbol.asyncDispose]();
  const second = start(...master, "--http", "127.0.0.1:");
  await second.ready("master");
  const [url] = await second.errorLine(/https:\S+/);
  return { url, doomedAddress, send, token: tokens.ann, startMaster: () => start(...master) };
}

Deno.test("console", needs("chromium", "zookeeper"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const { url, doomedAddress, send, token, startMaster } = await clusterWithPast(stack);
  await send(
    ["select", "3"],
    ["hset", "shop:user/7", "name", "Zo\xc3\xab", "plan", "free"],
    ["set", "shop:config", '{"id":12345678901234567890,"tags":[]}', "ex", "86400"],
    ["set", "shop:logo", "\x89PNG\0"],
    ["set", "shop:secret:pin", "1234"],
    ["set", "payroll:ann", "100"],
    ["set", `shop:odd:${MARKUP.replaceAll("/", "")}`, MARKUP],
    ["hset", "shop:odd:a\n\xff\xe2\x80\xae&#% ", MARKUP, MARKUP],
    ["mset", ...MANY.flatMap((n) => [`shop:item:${n}`, n])],
    ["rpush", "shop:all:list", ...MANY],
    ["sadd", "shop:all:set", ...MANY.map((n) => `m${n}`)],
    ["hset", "shop:all:hash", ...MANY.flatMap((n) => [n, "v".repeat(100)])],
    ["zadd", "shop:all:zset", ...MANY.flatMap((n) => [n, `m${n}`])],
    ...MANY.map((n) => ["xadd", "shop:all:stream", `${n}-1`, "n", n]),
  );
  const browser = stack.use(await Browser.start());
  await browser.resize(1280, 900);
  await browser.call("Network.setExtraHTTPHeaders", {
    headers: { authorization: `Basic ${btoa(`ann:${token}`)}` },
  });
  const go = (query: string) => browser.evaluate(`location.hash = ${JSON.stringify(`#/keys?db=3&${query}`)}`);

  await t.step("shows a failover from before its master started, and what a newcomer looks for", async () => {
    await browser.open(url);
    await browser.sees("#verdict h1", /^Degraded$/);
    const failover = `\\d\\d:\\d\\d:\\d\\d Failover. ${doomedAddress} failed: survivor took over \\d+ slots`;
    await browser.sees(
      "#events",
      new RegExp(`Failover. Master \\S+ took over.* ${failover}`),
    );
    await browser.sees(
      "#servers",
      /no answer.* survivor serving \S+ data west 13 slots .* [\d.]+ [kMGT]B \d+ (s|min) \d+\.\d+\.\d+/,
    );
    await browser.sees("#connect", /KV_ADDR=127\.0\.0\.1:\d+.* connect\("127/);
    await browser.sees("#legend", /survivor/);
    await eventually(
      "six charts",
      () => browser.evaluate('document.querySelectorAll("#charts canvas").length === 6'),
    );
    await eventually("the pointer finds the failover on a chart", async () => {
      const { right, top } = await browser.evaluate<{ right: number; top: number }>(
        'document.querySelector(".u-over").getBoundingClientRect().toJSON()',
      );
      for (let x = right - 2; x > right - 280; x -= 12) {
        await browser.call("Input.dispatchMouseEvent", { type: "mouseMoved", x, y: top + 40 });
        const shown = await browser.evaluate<string>('document.querySelector(".tooltip").innerText');
        if (/survivor[^]*failed: survivor took over/.test(shown)) return true;
      }
    });
  });

  await t.step("browses to a hash, and follows it until it is deleted", async () => {
    await browser.click("header a", "Keys");
    await browser.sees("#list", /Database 0 has no keys that you may read/);
    await browser.evaluate('db.value = "3"; db.dispatchEvent(new Event("change"))');
    await browser.click(".entries a", "shop:");
    await browser.click(".entries a", "user/");
    await browser.click(".entries a", "hash7");
    await browser.sees(
      "#key",
      /hash shop:user\/7 live Size 2 fields TTL none Version \d+ Slot \d+ Owner survivor Replicas none Field Value name Zoë plan free$/,
    );
    await send(["hset", "shop:user/7", "plan", "pro"], ["hset", "shop:user/8", "name", "Al"]);
    await browser.sees("#key", /changed at .* plan pro$/);
    await browser.sees(".entries", /^hash 7 2 fields hash 8 1 field$/);
    await send(["del", "shop:user/7"]);
    await browser.sees("#key", /has been deleted/);
  });

  await t.step("shows only what the user may read, and counts only that", async () => {
    await go("");
    await browser.sees("#list", /^All keys shop: 240 keys Signed in as ann$/);
    assertEquals(await browser.evaluate("db.selectedOptions[0].text"), "db 3");
    await go("prefix=shop:");
    await browser.sees(
      ".entries",
      /^all: 5 keys item: 230 keys odd: 2 keys user\/ 1 key string config TTL .* string logo 5 B$/,
    );
    for (const [prefix, key] of [["payroll:", "payroll:ann"], ["shop:secret:", "shop:secret:pin"]]) {
      await go(`prefix=${prefix}&key=${key}`);
      await browser.sees("#key", new RegExp(`^${key} Refused: the user ann may not read this key[^\\d]*$`));
      await browser.sees("#list", /Access denied the user ann may not read/);
    }
  });

  await t.step("shows hostile keys and values as text", async () => {
    await go("prefix=shop:odd:");
    await browser.click(".entries a", "<img src=x onerror=alert(1)>");
    assertEquals(await browser.sees("#key .value", /script/), MARKUP);
    await browser.click(".entries a", "a\\n\\xff\\u{202e}&#%␣");
    assertEquals(await browser.sees("#key tbody", /script/), `${MARKUP} ${MARKUP}`);
    assertEquals(await browser.evaluate('document.querySelectorAll("main img, main script").length'), 0);
  });

  await t.step("shows strings as JSON, text or hex", async () => {
    await go("key=shop:config");
    await browser.sees("#key", /TTL (1 d|23 h \d+ min).* \{ "id": 12345678901234567890, "tags": \[\] \}$/);
    await browser.click("#key button", "Text");
    await browser.sees("#key .value", /^\{"id":1/);
    await go("key=shop:logo");
    await browser.sees("#key .value", /^00000 89 50 4e 47 00 ·PNG·$/);
  });

  await t.step("pages through keys, and through the members of every type", async () => {
    await go("prefix=shop:item:");
    await browser.sees(".entries", /^string 000 .* 099 3 B$/);
    await browser.click("#list a[href]", "Next");
    await browser.sees(".entries", /^string 100 .* 199 3 B$/);
    await browser.click("#list a[href]", "Previous");
    await browser.sees(".entries", /^string 000 /);
    for (const type of ["list", "set", "hash", "zset", "stream"]) {
      await go(`prefix=shop:all:&key=shop:all:${type}`);
      await browser.sees("#key", new RegExp(`shop:all:${type} live Size 230 `));
      assertEquals((await allRows(browser)).map((row) => /(\d{3})(v*)$/.exec(row)?.[1]).sort(), MANY, type);
    }
    // A hash of this size has pages of its own, and this write changes neither its length nor its first page.
    await go("key=shop:all:hash");
    const [field] = (await browser.sees("#key tbody", /^\d{3} v/)).split(" ");
    await send(["hset", "shop:all:hash", field!, "w".repeat(100)]);
    await browser.sees("#key tbody", /^\d{3} w/);
  });

  await t.step("lists the search indexes, and finds only what the user may read", async () => {
    await send(
      ["select", "0"],
      ["ft.create", "books", "prefix", "1", "shop:", "schema", "title", "text", "year", "numeric"],
      ["hset", "shop:book:1", "title", `Rivers ${MARKUP}`, "year", "2004"],
      ["hset", "shop:book:2", "title", "Rivers", "year", "unknown"],
      ["hset", "shop:secret:book", "title", "Rivers", "year", "2005"],
    );
    await browser.click("header a", "Search");
    await browser.sees("#index-list", /books title TEXT, year NUMERIC HASH shop:\* .* shop:book:2 Invalid/);
    const search = (query: string) =>
      browser.evaluate(`document.querySelector("#index-query").value = ${JSON.stringify(query)}`)
        .then(() => browser.click("#index-form button", "Search"));
    await search("river");
    const shown = await browser.sees("#index-results", /shop:book:1/);
    assertEquals(shown, `Document shop:book:1 title: Rivers ${MARKUP} year: 2004`);
    await browser.sees("#index-total", /^1 match$/);
    await search("@year:[");
    await browser.sees("#index-results", /Syntax error/);
    await send(["hset", "shop:secret:book", "year", "hidden"], ["del", "shop:book:2"]);
    await search("*");
    await browser.sees("#index-results", /shop:book:1/);
    await browser.open(`${url}#/indexes`);
    assert(!/secret|hidden/.test(await browser.sees("#index-list", /books/)));
    await send(["select", "3"]);
  });

  await t.step("finds what is slow, hot and large, as far as the user may see", async () => {
    await send(["set", "payroll:all", "x".repeat(99_000)], ["auth", token], ["client", "setname", "till"]);
    await send(["eval_ro", "for i = 1, 2e7 do end", "0", MARKUP]);
    // Hot keys come from a sample, which may miss a single command.
    for (let i = 0; i < 50; i++) await send(["get", "shop:logo"]);
    await browser.click("header a", "Diagnosis");
    await browser.sees("#slow", /EVAL_RO for i = 1, 2e7 do end 0 <img.* till ann/);
    await browser.sees("#hot", /^Key \S+ \S+ shop:logo db.3 [<\d. ]+ –$/);
    await browser.sees("#clients", /till \S+ .* GET/);
    await browser.sees("#front-ends", /serving 1 /);
    await browser.sees("#scan-state", /^As of/);
    await browser.sees("#large", /^Key Type Length Size shop:all:hash db.3 hash 230 fields 2[\d.]+ kB/);
    assertEquals((await browser.sees("#diagnosis", /clients of ann/)).match(/payroll|secret|writer/g), null);
  });

  await t.step("keeps a dead master among the servers and the problems", async () => {
    const master = startMaster();
    const [, address] = await master.line(/^waiting master (\S+)$/);
    await browser.click("header a", "Overview");
    await browser.sees("#servers", new RegExp(`waiting ${address}`));
    await master[Symbol.asyncDispose]();
    await browser.sees("#servers", new RegExp(`no answer ${address}`));
    const problem = `master ${address} has stopped answering`;
    await eventually(
      problem,
      async () => (await browser.evaluate<string>("problems.textContent")).includes(problem),
    );
  });

  await t.step("fits a phone, raises no error, and cannot parse markup", async () => {
    await browser.resize(360, 700);
    const views = {
      "#/indexes": "#index-list",
      "#/": "#servers",
      "#/keys?db=3&key=shop:all:hash": "#key tbody",
      "#/diagnosis": "#slow",
    };
    for (const [hash, selector] of Object.entries(views)) {
      await browser.open(url + hash);
      await browser.sees(selector, /\d/);
      assert(await browser.evaluate("document.documentElement.scrollWidth <= innerWidth"), hash);
    }
    assertEquals(browser.errors, []);
    assertMatch(
      await browser.evaluate('try { document.body.innerHTML = "<b>" } catch (error) { error.message }'),
      /TrustedHTML/,
    );
  });
});

/** Follows the links to the last page of members, and returns the text of every row. */
async function allRows(browser: Browser): Promise<string[]> {
  const rows: string[] = [];
  for (let hasMore = true; hasMore;) {
    const page = await eventually("a new page of members", async () => {
      const found = await browser.evaluate<string[]>(
        '[...document.querySelectorAll("#key tbody tr")].map((row) => row.textContent)',
      );
      return found.length > 0 && !rows.includes(found[0]!) ? found : undefined;
    });
    rows.push(...page);
    hasMore = await browser.evaluate('document.querySelector("#key [rel=next][href]") !== null');
    if (hasMore) await browser.click("#key a[href]", "Next");
  }
  return rows;
}
