/** The command lines of the README and the manual parse against kv's tables of commands, flags, settings and directives. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { invocationsIn } from "./shell_lines.ts";
import type { Command } from "../../../commands/framework/command.ts";
import {
  endOfOwnWords,
  parseCommandLine,
  splitCommandLine,
} from "../../../commands/framework/command_line.ts";
import { COMMANDS, locateCommand } from "../../../commands/program.ts";
import { confOf } from "../../../core/host/conf/conf.ts";
import { confFileIn, readDirectives } from "../../../commands/server/arguments.ts";
import { SPELLINGS } from "../../../core/frontend/config/parameters.ts";
import { configOf, settingFlags } from "../../../core/platform/config.ts";
import { messageOf } from "../../../core/platform/errors.ts";

const ROOT = new URL("../../../", import.meta.url);

function pagesBelow(directory: string): string[] {
  return [...Deno.readDirSync(new URL(directory, ROOT))].flatMap(({ name, isDirectory }) =>
    isDirectory ? pagesBelow(`${directory}${name}/`) : name.endsWith(".md") ? directory + name : []
  );
}

/** Whether the shell or the reader fills this value in. */
const isPlaceholder = (value: unknown) => /\$|^[A-Z_]+$/.test(String(value));

/** Throws what kv would say of the words, as far as that needs neither files nor a cluster. */
async function parse(words: readonly string[]): Promise<void> {
  const { name, before, after } = await locateCommand(words);
  const command = await COMMANDS.get(name)?.();
  // `help` and `version` have no table.
  if (command === undefined) return;
  const settings = settingFlags(name);
  const all = [...before, ...after];
  const { args, typed } = splitCommandLine(
    all.slice(0, endOfOwnWords(all, command, settings)),
    command.flags,
    settings,
    command.takesDirectives,
  );
  const given = Object.entries(typed).filter(([, value]) => !isPlaceholder(value));
  parseCommandLine([...given.map(([flag, value]) => `--${flag}=${value}`), "--", ...args], command, settings);
  if (typed["help"] || typed["help-all"]) return;
  configOf(new Map(), Object.fromEntries(given.filter(([flag]) => settings.includes(flag))));
  checkChoice(command, args[0]!, Object.keys(typed));
  if (command.takesDirectives) await checkDirectives(args);
}

function checkChoice(
  { choices, flagsByChoice = {} }: Command,
  choice: string,
  flags: readonly string[],
): void {
  assert(choices?.includes(choice) ?? true, `there is no subcommand ${choice}`);
  const restricted = Object.values(flagsByChoice).flat();
  for (const flag of flags.filter((flag) => restricted.includes(flag))) {
    assert(flagsByChoice[choice]!.includes(flag), `--${flag} is not for ${choice}`);
  }
}

async function checkDirectives(args: readonly string[]): Promise<void> {
  const words = confFileIn(args) === undefined ? args : args.slice(1);
  const directives = await readDirectives(words, { stdin: () => ReadableStream.from([]) });
  confOf(directives.filter(({ name, values }) => !SPELLINGS.has(name) || !values.some(isPlaceholder)));
}

const problemOf = (words: readonly string[]) => parse(words).then(() => undefined, messageOf);

Deno.test("examples: every kv command line in the README and the manual parses", async () => {
  const problems: string[] = [];
  let count = 0;
  for (const page of ["README.md", ...pagesBelow("commands/manual/")]) {
    for (const words of invocationsIn(Deno.readTextFileSync(new URL(page, ROOT)))) {
      count++;
      const problem = await problemOf(words);
      if (problem !== undefined) problems.push(`${page}: kv ${words.join(" ")}: ${problem}`);
    }
  }
  assertEquals(problems, []);
  assert(count > 250, `only ${count} command lines were found`);
});

Deno.test("examples: each kind of mistake is found", async () => {
  const mistakes = {
    "stauts": /no command "stauts"/,
    "status --verbos": /no flag --verbos/,
    "status --output yaml": /must be simple or json/,
    "status --timeout-ms soon": /not a duration/,
    "put a --addr $address": /VALUE/,
    "admin drian :9701": /no subcommand drian/,
    "admin can-stop :9701 --undo": /--undo is not for can-stop/,
    "server redis.conf --maxmemmory $size": /maxmemmory/,
    "server --port many": /port takes/,
  };
  for (const [line, message] of Object.entries(mistakes)) {
    assertMatch(await problemOf(line.split(" ")) ?? "no problem", message, line);
  }
});

Deno.test("examples: invocations are found wherever a shell would run them", () => {
  const script = [
    `KV_TLS=certs ./scripts/kv put "a b" 'c' > log 2>&1 &   # kv nothing`,
    "until kv status | grep kv; do sleep 1; done; n=$(kv count)",
    "ssh db1 'cd /srv && kv backup -' && install bin/kv /usr/local/bin/kv",
    "kubectl exec kv-0 -- kv health \\\n  --addr :1; docker exec kv kv dump; helm install kv scripts/helm",
  ];
  const page = `1. Run:\n\n   \`\`\`sh\n${
    script.join("\n")
  }\n   \`\`\`\n\n\`\`\`console\n$ kv get a\nkv says\n\`\`\``;
  assertEquals(invocationsIn(page).map(String).sort(), [
    "backup,-",
    "count",
    "dump",
    "get,a",
    "health,--addr,:1",
    "put,a b,c",
    "status",
  ]);
});
