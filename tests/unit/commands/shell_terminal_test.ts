/** The shell's line editor, completion and Ctrl-C, at a simulated terminal. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Commands } from "../../../commands/framework/command.ts";
import { COMMANDS, program } from "../../../commands/program.ts";
import { complete } from "../../../commands/shell/completion.ts";
import { readEntry } from "../../../commands/shell/editor.ts";
import { History } from "../../../commands/shell/history.ts";
import { Keyboard } from "../../../commands/shell/keyboard.ts";
import { Shell } from "../../../commands/shell/lines.ts";
import { converse, PROMPT } from "../../../commands/shell/terminal.ts";
import type { CallOptions } from "../../../core/client/api.ts";
import { PartialFailure } from "../../../core/client/bulk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { FakeClient, recordingIo } from "./fake.ts";

const pasted = (text: string) => `\x1b[200~${text}\x1b[201~`;

class FakeTerminal {
  readonly keyboard = new Keyboard();
  written = "";
  size = () => ({ columns: 40, rows: 10 });
  write = (text: string) => this.written += text;
  suspend = () => {};
}

function shellOn(client: FakeClient, run: Commands["run"] = () => Promise.resolve(0)): Shell {
  const load: Commands["load"] = (name) => COMMANDS.get(name)!();
  const commands = { names: [...COMMANDS.keys()], load, run, help: () => Promise.resolve("") };
  const session = { client, config: defaultConfig(), addresses: undefined };
  return new Shell(session, () => Promise.resolve(new FakeClient()), commands);
}

/** Types the input one character at a time, and returns what Enter has accepted. */
async function entered(input: string, history: string[] = []): Promise<string | undefined> {
  const terminal = new FakeTerminal();
  for (const character of input) terminal.keyboard.feed(character);
  terminal.keyboard.end();
  const aids = { history, complete: (line: string) => complete(shellOn(new FakeClient()), line) };
  const entry = await readEntry(terminal, PROMPT, aids);
  return typeof entry === "string" ? undefined : entry.text;
}

Deno.test("editor: keys move and delete by whole characters and words", async () => {
  assertEquals(await entered("et a\x01g\x05b\r"), "get ab");
  assertEquals(await entered("a👍🏽e\u0301z\x1b[D\x7f\x7f\r"), "az");
  assertEquals(await entered("put a b\x17\x1bb\x19 \r"), "put b a ");
  assertEquals(await entered("new\x1b[A\x1b[A\x1b[A\x1b[B\r", ["one", "two"]), "two");
  assertEquals(await entered("new\x1b[A\x1b[B\r", ["one"]), "new");
  assertEquals(await entered("cou\t--ou\t\r"), "count --output ");
});

Deno.test("editor: a paste is only text, until Enter", async () => {
  assertEquals(await entered(pasted("del a\rdel b\r")), undefined);
  assertEquals(await entered(`${pasted("a\tb\r\nc\x03")}\r`), "a\tb\nc\x03");
});

Deno.test("editor: of a paste of 1 MB, only a screenful is drawn", async () => {
  const terminal = new FakeTerminal();
  const text = "x".repeat(2 ** 20);
  const entry = readEntry(terminal, PROMPT);
  for (const chunk of `${pasted(text)}\r`.match(/[^]{1,4096}/g)!) terminal.keyboard.feed(chunk);
  assertEquals(await entry, { text });
  assert(terminal.written.length < 1000, `${terminal.written.length} characters were drawn`);
});

Deno.test("editor: a search runs only a line that it shows whole", async () => {
  const history = ["get a1", "get a2", "get a2", `put long ${"x".repeat(1000)}`];
  assertEquals(await entered("\x12get\r", history), "get a2");
  assertEquals(await entered("\x12get\x12\r", history), "get a1");
  assertEquals(await entered("\x12get\x05b\r", history), "get a2b");
  assertEquals(await entered("typed\x12get\x07\r", history), "typed");
  for (const input of ["\x12del origin\r", "del a\x12nothing\r", "\x12\r", "\x12long\r"]) {
    assertEquals(await entered(input, history), undefined, input);
  }
});

Deno.test("Tab adds only what all keys share, also those that it does not show", async () => {
  const client = new FakeClient();
  const orders = Array.from({ length: 120 }, (_, i) => `order:${1000 + i}`);
  for (const key of [...orders, "origin", "my key", "mystery", "xä", "xö"]) await client.put(key, "");
  const expected = {
    o: "or",
    or: undefined,
    ord: "order:1",
    ori: "origin",
    m: "my",
    x: undefined,
    z: undefined,
  };
  for (const [typed, word] of Object.entries(expected)) {
    assertEquals((await complete(shellOn(client), `get ${typed}`)).word, word, typed);
  }
});

Deno.test("Tab offers the keys of the line's database, and nothing for a flag's value or within quotes", async () => {
  const client = new FakeClient();
  await client.put("origin", "");
  const expected = {
    "get --raw o": "origin",
    "get --db 1 o": undefined,
    "get --addr :1 o": undefined,
    "get --output o": undefined,
    'get "an o': undefined,
    "call --db 1 hgeta": "hgetall ",
  };
  for (const [line, word] of Object.entries(expected)) {
    assertEquals((await complete(shellOn(client), line)).word, word, line);
  }
});

Deno.test("Ctrl-C closes the command's client, drops what waits, and prompts only after the end", async () => {
  const terminal = new FakeTerminal();
  const client = new FakeClient();
  const io = { ...recordingIo(), stdinIsTerminal: true };
  const ran: string[] = [];
  const shell = shellOn(client, async (name, _words, { out, signal }, session) => {
    ran.push(name);
    assertEquals((session.client as FakeClient).closed, false);
    if (name !== "list") return 0;
    out("a\nb\n");
    const before = terminal.written;
    terminal.keyboard.feed("dump\r\x03count\rexit\r");
    await new Promise((resolve) => setTimeout(resolve));
    assertEquals([client.closed, terminal.written], [true, before]);
    throw signal!.reason;
  });
  terminal.keyboard.feed(`${pasted("list\rdel a\r")}\r`);
  assertEquals(await converse(shell, io, terminal, new History(undefined)), 0);
  assertEquals(ran, ["list", "count"]);
  assertEquals(io.stderr(), "^C\ninterrupted after 2 lines of output\nnot run: 1 more line\n");
});

Deno.test("a command that ignores Ctrl-C ends the shell, and gets no prompt", async () => {
  const terminal = new FakeTerminal();
  const io = recordingIo();
  const shell = shellOn(new FakeClient(), () => {
    terminal.keyboard.feed("\x03\x03");
    return new Promise(() => {});
  });
  terminal.keyboard.feed("list\r");
  assertEquals(await converse(shell, io, terminal, new History(undefined)), 130);
  assertStringIncludes(io.stderr(), "^C");
});

Deno.test("a Ctrl-C that has arrived with its line keeps that from running", async () => {
  const terminal = new FakeTerminal();
  const io = recordingIo();
  terminal.keyboard.feed("del a\r\x03exit\r");
  const shell = shellOn(new FakeClient(), () => Promise.reject(new Error("it has run")));
  await converse(shell, io, terminal, new History(undefined));
  assertEquals(io.stderr(), "^C\ninterrupted: nothing was done\n");
});

Deno.test("Ctrl-C stops del --prefix, which prints how many keys it has deleted", async () => {
  const client = new FakeClient();
  client.deleteAll = async (_, options?: CallOptions) => {
    await Promise.resolve();
    if (!options?.signal?.aborted) return 1000;
    throw new PartialFailure(256, new KvError("unavailable", "aborted"), "stopped");
  };
  const io = { ...recordingIo(), interrupted: () => Promise.resolve() };
  assertEquals(await program(["del", "--prefix=a", "--yes"], io, () => Promise.resolve(client)), 5);
  assertEquals(io.stdout(), "256 deleted\n");
});
