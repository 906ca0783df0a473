/** The console of a standalone server in a browser: unusual keys, the browser's history, and a server that stops answering. */

import { assert, assertEquals } from "@std/assert";
import { Connection } from "../differential/resp.ts";
import { needs } from "../runner/tools.ts";
import { Browser } from "./harness/browser.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";

Deno.test("console of a standalone server", needs("chromium"), async (t) => {
  await using directory = await TempDirectory.make();
  const port = freePort();
  const http = `127.0.0.1:${freePort()}`;
  const flags = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory.path, "--http", http];
  await using server = new ServerMachine(flags);
  await server.process.ready("redis");
  using redis = await Connection.open(port);
  const send = async (...commands: string[][]) =>
    assertEquals((await redis.send(commands)).filter(({ mark }) => mark === "-"), []);
  const long = "0123456789\xc3\xa9".repeat(400_000);
  await send(
    ["mset", "", "unnamed", "zone:1", "1", ...Array.from({ length: 300 }, (_, i) => [`k${i}`, "v"]).flat()],
    ["json.set", "doc", "$", '{"a":1}'],
    ["hsetex", "hash", "ex", "86400", "fields", "1", "f", "v"],
    ["set", "long", long],
  );
  await using browser = await Browser.start();
  await browser.resize(1280, 900);
  const go = (hash: string) => browser.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  const reload = () => browser.call("Page.reload");

  await t.step("lists folders first, the empty name, a document's size and a field's TTL", async () => {
    await browser.open(`http://${http}/#/keys`);
    await browser.sees(".entries", /^zone: 1 key string empty 7 B json doc \d+ B hash hash/);
    await browser.click(".entries a", "empty");
    await browser.sees("#key pre", /^unnamed$/);
    await browser.click(".entries a", "hash");
    await browser.sees("#key table", /^Field Value TTL f v \d+ [dh]/);
  });

  await t.step("a search is a step of the history, and a reload keeps the way back", async () => {
    await browser.evaluate(`{
      document.querySelector("#prefix").value = "k*";
      document.querySelector("#search").requestSubmit();
    }`);
    await browser.sees("#keys", /It is not a pattern.* Choose a key/);
    await browser.evaluate("history.back()");
    await browser.sees("#keys", /zone: 1 key.* Field Value TTL/);
    await go("#/keys?prefix=k");
    await browser.sees(".entries", /^string k0 /);
    await browser.click("#list a[href]", "Next");
    await browser.sees(".entries", /^string k189 /);
    await browser.click("#list a[href]", "Next");
    await browser.sees(".entries", /^string k279 /);
    await reload();
    await browser.click("#list a[href]", "Previous");
    await browser.sees(".entries", /^string k189 /);
  });

  await t.step("downloads a long value whole", async () => {
    const downloadPath = `${directory.path}/downloads`;
    await browser.call("Browser.setDownloadBehavior", { behavior: "allow", downloadPath });
    await go("#/keys?key=long");
    await browser.click("#key button", "Download");
    const saved = await eventually("the file is saved", () => Deno.readTextFile(`${downloadPath}/value.bin`));
    assert(saved === "0123456789é".repeat(400_000), `${saved.length} characters`);
  });

  await t.step("claims no health while its server is frozen", async () => {
    await go("#/");
    await browser.sees("#state", /^Healthy$/);
    server.process.signal("SIGSTOP");
    await browser.sees("body", /No answer .*does not answer\. The data shown is/);
    assertEquals(await browser.evaluate("document.title"), "! kv: No answer");
    server.process.signal("SIGCONT");
    await browser.sees("#state", /^Healthy$/);
  });

  await t.step("its lines ask for a password that was set since the start", async () => {
    await send(["config", "set", "requirepass", "secret"]);
    const headers = { authorization: `Basic ${btoa(":secret")}` };
    await browser.call("Network.setExtraHTTPHeaders", { headers });
    await reload();
    await browser.sees("#connect", /--askpass.* KV_REDIS_PASSWORD=/);
    assertEquals(browser.errors, []);
  });
});
