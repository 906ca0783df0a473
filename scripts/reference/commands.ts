/** Generates the manual's page of kv's commands, from the tables that parse the command line and print the help. */

import { code, fenced, GENERATED, link, paragraph, type Row, table } from "./markdown.ts";
import type { Command, Flag } from "../../commands/framework/command.ts";
import { COMMANDS } from "../../commands/program.ts";
import { flagName, sentence, shown } from "../../core/platform/config.ts";
import { SETTING_NAMES, SETTINGS } from "../../core/platform/settings.ts";

export async function commandsPage(): Promise<string> {
  const commands = await Promise.all(
    [...COMMANDS].map(async ([name, load]) => [name, await load()] as const),
  );
  return [
    "# Commands and flags",
    GENERATED,
    paragraph(
      "This page has what `kv COMMAND --help-all` prints, for every command. " +
        "There, a _moment_ of an archive is a restore point. " +
        `See also ${link("the syntax of input and output", "commands/manual/cli.md")}, ` +
        `${link("environment variables", "commands/manual/reference/environment.md")}, ` +
        `and ${link("exit codes", "commands/manual/reference/exit-codes.md")}.`,
    ),
    table(
      ["command", "purpose"],
      commands.map(([name, { summary }]) => [`[kv ${name}](#kv-${name})`, summary]),
    ),
    ...commands.flatMap(([name, command]) => sectionOf(name, command)),
  ].join("\n\n") + "\n";
}

function sectionOf(name: string, command: Command): string[] {
  const { summary, usage, description, examples, flags, flagsByChoice = {} } = command;
  const subcommands = Object.entries(flagsByChoice).map(([choice, own]) => [
    code(`kv ${name} ${choice}`),
    own.map((flag) => code(`--${flag}`)).join(", "),
  ]);
  return [
    `## kv ${name}`,
    sentence(summary),
    fenced("text", `Usage: kv ${usage}\n\n${description}`),
    fenced("sh", examples.join("\n")),
    ...subcommands.length === 0 ? [] : [table(["subcommand", "its own flags"], subcommands)],
    ...flags.length === 0 ? [] : [table(["flag", "default", "meaning"], flags.map(rowOf))],
    ...settingsOf(name, command),
  ];
}

function rowOf({ name, alias, value, default: fallback, description, min, max }: Flag): Row {
  const range = min === undefined ? "" : max === undefined ? ` (at least ${min})` : ` (${min} to ${max})`;
  return [
    code(value === undefined ? `--${name}` : `--${name} ${value}`),
    fallback === undefined ? "" : code(fallback),
    escaped(description) + range + (alias === undefined ? "" : `. Also ${code(`--${alias}`)}`),
  ];
}

/** Help is plain text, so characters that Markdown would interpret need a backslash. */
function escaped(text: string): string {
  return text.replaceAll(/[\\*<$`]/g, "\\$&");
}

/** Lists the flags that are settings, with the defaults that the command has of its own. */
function settingsOf(name: string, command: Command): string[] {
  const alone = command.defaults?.({}) ?? {};
  const withPeers = command.defaults?.({ peers: "a,b,c" }) ?? {};
  const links = SETTING_NAMES.filter((setting) => SETTINGS[setting].commands.includes(name)).map((setting) =>
    link(code(`--${flagName(setting)}`), `commands/manual/reference/settings.md#${setting.toLowerCase()}`) +
    ownDefault(alone[setting], withPeers[setting])
  );
  return links.length === 0 ? [] : [paragraph(`Settings: ${links.join(", ")}.`)];
}

function ownDefault(alone: unknown, withPeers: unknown): string {
  if (alone === withPeers) return alone === undefined ? "" : ` (default ${shown(alone)})`;
  return alone === undefined
    ? ` (default ${shown(withPeers)} with \`--peers\`)`
    : ` (default ${shown(alone)} without \`--peers\`)`;
}
