/** `kv config`: the settings with which the servers run, and where they differ. */

import { columnsText } from "./framework/columns.ts";
import { clientFlags, type Command, ExitCode, outputFlag, UsageError } from "./framework/command.ts";
import { jsonLine } from "./framework/io.ts";
import type { Client, ServerStatus } from "../core/client/api.ts";
import { areMachines } from "../core/health/cluster_view.ts";
import { compareSettings, processesOf } from "../core/health/settings.ts";
import { flagName } from "../core/platform/config.ts";
import { KvError } from "../core/platform/errors.ts";
import { SETTING_NAMES, SHARED_SETTINGS } from "../core/platform/settings.ts";
import { didYouMean, excerpt } from "../core/platform/text.ts";
import type { ServerSettings } from "../proto/gen/kv/v1/kv.ts";

/** A server, with its settings or the reason why it has not told them. */
interface Answer {
  readonly address: string;
  readonly settings?: ServerSettings;
  readonly error?: KvError;
}

export const configCommand: Command = {
  summary: "show the settings of each server, and where they differ",
  usage: "config [SETTING...] [flags]",
  description: `Prints the settings with which the servers run, from their flags, cfg.yaml and the defaults.
A setting has one row if all servers that read it agree, and otherwise a row for each value, with its
servers. "must match" marks a difference that kv status warns of. No password or key is among the
settings. For Redis' directives, send CONFIG GET to a server.

With --output json it prints {"address", "settings": {NAME: VALUE}} for each server, or "error" in
place of "settings". The exit code is 3 if a server does not answer.`,
  examples: ["kv config", "kv config minInSync stragglers", "kv config --output json"],
  arity: [0, SETTING_NAMES.length],
  isShortLived: true,
  flags: [...clientFlags, outputFlag],
  async run({ io, args, flags, connect }) {
    const names = args.map(settingNamed);
    const client = await connect();
    const { servers } = await client.status();
    const answers = await Promise.all(listed(servers).map((server) => ask(client, server, names)));
    const errors = answers.flatMap(({ error }) => error ?? []);
    if (errors.length > 0 && errors.length === answers.length) throw errors[0];
    if (flags.required("output") === "json") io.out(answers.map(documentOf).map(jsonLine).join(""));
    else io.out(tableOf(answers));
    for (const { message } of errors) io.err(`kv: ${message}`);
    return errors.length === 0 ? ExitCode.done : ExitCode.unavailable;
  },
};

/** Returns the setting with this name, or with this flag. */
function settingNamed(word: string): string {
  const name = SETTING_NAMES.find((each) => each === word || flagName(each) === word);
  if (name !== undefined) return name;
  throw new UsageError(`there is no setting "${excerpt(word)}"${didYouMean(word, SETTING_NAMES)}`);
}

/** The servers to ask, by address. The master of a machine that is down would only repeat the error of its node. */
function listed(servers: readonly ServerStatus[]): ServerStatus[] {
  const isMachines = areMachines(servers);
  return processesOf(servers)
    .filter(({ node, standby, reply }) => !isMachines || node !== undefined || standby || reply !== undefined)
    .toSorted((a, b) => a.address < b.address ? -1 : 1);
}

/** Asks a server for the named settings, or for all if there are no names. */
async function ask(client: Client, server: ServerStatus, names: readonly string[]): Promise<Answer> {
  const { address, reply, error } = server;
  if (error !== undefined) return { address, error };
  // Such a server has a coordinator of its own, and ignores `zk`.
  const ignoresZk = reply?.launch?.kind === "lone" || reply?.machine !== undefined;
  const isShown = (name: string) => names.length > 0 ? names.includes(name) : name !== "zk" || !ignoresZk;
  try {
    const { values } = await client.admin.settings(address);
    return { address, settings: { values: values.filter(({ name }) => isShown(name)) } };
  } catch (error) {
    if (error instanceof KvError) return { address, error };
    throw error;
  }
}

function documentOf({ address, settings, error }: Answer): unknown {
  return {
    address,
    settings: settings && Object.fromEntries(settings.values.map(({ name, value }) => [name, value])),
    error: error && { code: error.code, message: error.message },
  };
}

function tableOf(answers: readonly Answer[]): string {
  const byServer = new Map(
    answers.flatMap(({ address, settings }) => settings ? [[address, settings] as const] : []),
  );
  const rows = [...compareSettings(byServer)].flatMap(([name, byValue]) => {
    const mustMatch = byValue.size > 1 && SHARED_SETTINGS.some((shared) => shared === name);
    return [...byValue].map(([value, addresses]) => {
      const servers = byValue.size === 1 ? "all" : addresses.join(", ");
      return [name, value, mustMatch ? `${servers} (must match)` : servers];
    });
  });
  return columnsText([["SETTING", "VALUE", "SERVERS"], ...rows]);
}
