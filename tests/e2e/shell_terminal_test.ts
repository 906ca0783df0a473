/** `kv shell` in a pseudo-terminal, with a real server. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { runKv, shellAtTerminal, TempDirectory } from "./harness/process.ts";
import { startStandalone } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

const PROMPT = "kv@ds$ ";
const pasted = (text: string) => `\x1b[200~${text}\x1b[201~`;

Deno.test(
  "the shell at a terminal takes pastes, asks for values, and stops at Ctrl-C",
  needs("script"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const directory = stack.use(await TempDirectory.make());
    const { addr } = await startStandalone(stack);
    const kv = async (...words: string[]) => (await runKv([...words, "--addr", addr])).out;
    const large = "x".repeat(2 ** 20);

    const shown = await shellAtTerminal(addr, directory.path, [
      { after: PROMPT, type: `${pasted(`put large ${large}`)}\r` },
      { after: "created", type: pasted("put never 1\rput never 2\r") },
      { after: "never 2", type: "\x03put lines -\r" },
      { after: "press Enter", type: `${pasted("one\rtwo")}\r` },
      { after: "created", type: "put never -\r" },
      { after: "press Enter", type: "\x03" },
      { after: "nothing was done", type: 'put dash "-"\r' },
      { after: "created", type: "watch d\r" },
      { after: "put dash -", type: "\x03" },
      { after: PROMPT, type: "call blpo\tqueue 0\r" },
      { after: "queue 0\r\n", type: "\x03" },
      { after: PROMPT, type: "call rpush queue job\r" },
      { after: "job\r\n1", type: "" },
      { after: PROMPT, type: "del --prefix d\r" },
      { after: "to go on", type: "\x03" },
      { after: PROMPT, type: "\x04" },
    ]);

    assert(await kv("get", "large") === `${large}\n`);
    assertEquals(await kv("get", "lines", "dash", "never"), 'lines\t"one\\ntwo"\ndash\t-\n');
    assertEquals(await kv("get", "queue"), "job\n");
    assertMatch(shown, /to go on:\n\^C\ninterrupted: nothing was done\n/);
  },
);
