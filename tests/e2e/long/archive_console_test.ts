/** The console's timeline in a browser: somebody flushes, and the command of the chosen point undoes it. */

import { assert, assertEquals } from "@std/assert";
import { Browser } from "../harness/browser.ts";
import { freePort } from "../harness/ports.ts";
import { eventually, kvProgram, runKv, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { needs } from "../../runner/tools.ts";

Deno.test(
  "console: a point of the timeline gives the command that undoes a flush",
  needs("chromium"),
  async () => {
    await using directory = await TempDirectory.make();
    const archive = `${directory.path}/it's <b>an archive`;
    const keys = `${directory.path}/keys`;
    Deno.mkdirSync(archive);
    Deno.writeTextFileSync(keys, "a".repeat(64));
    const host = ownHost(1);
    const http = `127.0.0.1:${freePort()}`;
    const flags = [
      "--bind",
      host,
      "--addr",
      `${host}:9666`,
      "--http",
      http,
      "--archive",
      archive,
      "--archive-key",
      keys,
    ];
    await using server = new ServerMachine(flags, { cwd: directory.path });
    const mark = async (name: string) =>
      assertEquals((await runKv(["archive", "mark", name, "--addr", host])).code, 0);
    await server.replies("MSET a 1 b 2 c 3", /^\+OK$/);
    await mark("filled");
    assertEquals(await server.ask("FLUSHALL"), "+OK");
    await mark("flushed");

    await using browser = await Browser.start();
    await browser.open(`http://${http}/#/archive`);
    await browser.sees("#archive-reach", /it's <b>an archive reaches from/);
    await browser.sees("#moments", /mark flushed.* 0 .*mark filled/);
    assert(await browser.evaluate('document.querySelector("#timeline rect.deletes") !== null'));
    await browser.click("#moments tr:has(.soft) a", "");
    await browser.sees("#archive-chosen", /0 keys/);
    await browser.evaluate(`{
      const rows = [...document.querySelectorAll("#moments tbody tr")];
      rows.find((row) => row.querySelector("[data-label^=Deletes]").textContent === "3").querySelector("a").click();
    }`);
    await browser.sees("#archive-chosen", /3 keys/);
    await browser.evaluate(`{
    const marks = [...document.querySelectorAll("#timeline .mark")];
    marks.find(({ textContent }) => textContent.includes("filled")).dispatchEvent(new MouseEvent("click"));
  }`);
    await browser.sees("#archive-chosen", /3 keys.* deletes every write that came after/);
    const command = await browser.sees("#archive-chosen pre", /^kv restore /);
    const shell = ["-c", `"$0" ${command.slice("kv ".length)} --timeout-ms 1m`, kvProgram];
    const { code, err } = await runKv(shell, { program: "sh" });
    assertEquals([code, await server.ask("GET b")], [0, "$1 2"], err);

    await browser.click("#archive-chosen a", "Zoom in");
    await browser.resize(390, 800);
    await eventually(
      "it fits a phone",
      () => browser.evaluate("document.documentElement.scrollWidth <= 390"),
    );
    assertEquals(browser.errors, []);
  },
);
