/** Builds the configuration: flags override `cfg.yaml`, which overrides the defaults. Also formats help on settings. */

import { KvError, quietly } from "./errors.ts";
import { layoutOfShards } from "./limits.ts";
import type { Setting } from "./setting_kinds.ts";
import { type Config, type Given, RELATIONS, SETTING_NAMES, type SettingName, SETTINGS } from "./settings.ts";
import { excerpt } from "./text.ts";
export type { Config } from "./settings.ts";

/** The error for an invalid configuration. Its message has a line for each problem. */
export class ConfigError extends KvError {
  override name = "ConfigError";
  constructor(readonly problems: readonly string[], options?: ErrorOptions) {
    super("invalid", problems.join("\n"), {}, options);
  }
}

/** Parsed flags by their name without dashes ("session-timeout-ms"). Flags that are no settings are ignored. */
type Flags = Readonly<Record<string, unknown>>;

/** This file in the current directory is read if no other is named. It may be missing. */
const DEFAULT_FILE = "cfg.yaml";

/**
 * The configuration of a process. A file that `path` names must exist. Without `path`, a `cfg.yaml` that belongs to
 * another program is ignored, and `warn` reports that.
 *
 * @throws ConfigError with the place, the allowed values and the way out for every wrong value
 */
export async function loadConfig(
  path: string | undefined,
  flags: Flags = {},
  warn: (message: string) => void = () => {},
  defaults?: Partial<Config>,
): Promise<Config> {
  const base = defaults && { ...defaultConfig(), ...defaults };
  const file = path ?? DEFAULT_FILE;
  // The general reader and the parser are loaded only when they are needed: short commands start faster.
  if (path === undefined && !isFile(file)) return configOf(new Map(), flags, [], base);
  const text = plainTextOf(file) ?? await readAnyText(file, path === undefined ? [SKIP_HINT] : []);
  if (text.split("\n").every((line) => /^\s*(#|$)/.test(line))) return configOf(new Map(), flags, [], base);
  const { given, problems, isForeign } = (await import("./config_file.ts")).parseConfigFile(text, file);
  if (path !== undefined || !isForeign) return configOf(given, flags, problems, base);
  warn(`ignoring ./${file}: it seems to belong to another program. --cfg ${file} shows why`);
  return configOf(new Map(), flags, [], base);
}

const PLAIN_BYTES_MAX = 64 << 10;
const SKIP_HINT = `If ./${DEFAULT_FILE} is not kv's, name another file, or none with --cfg /dev/null`;

/** Returns the content of a small file that needs no conversion and can cause no error, or else undefined. */
function plainTextOf(path: string): string | undefined {
  return quietly(() => {
    const { isFile, size } = Deno.statSync(path);
    const text = isFile && size <= PLAIN_BYTES_MAX ? Deno.readTextFileSync(path) : "";
    return /^[\t\n -~]*\n$/.test(text) ? text : undefined;
  });
}

async function readAnyText(path: string, hints: readonly string[]): Promise<string> {
  const { readTextFile } = await import("./text_input.ts");
  try {
    return readTextFile(path);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    throw new ConfigError([error.message, ...hints], { cause: error });
  }
}

/**
 * Whether there is a file at the path. An error other than "not found" counts as yes, so that reading the file reports
 * it.
 */
function isFile(path: string): boolean {
  try {
    return !Deno.statSync(path).isDirectory;
  } catch (error) {
    return !(error instanceof Deno.errors.NotFound);
  }
}

/**
 * The configuration from the settings of a file and from flags. `fileProblems` are reported with those of the values.
 * `base` replaces the defaults.
 *
 * @throws ConfigError
 */
export function configOf(
  fromFile: Given,
  flags: Flags,
  fileProblems: readonly string[] = [],
  base?: Config,
): Config {
  const typed = fromFlags(flags);
  const given: Given = new Map([...fromFile, ...typed]);
  // Both set the replication factor, so a flag for one overrides the other in the file.
  if (typed.has("replicas") && !typed.has("copies")) given.delete("copies");
  if (typed.has("copies") && !typed.has("replicas")) given.delete("replicas");
  // Both `shards` and `msn` set the layout, so a flag for one overrides the other in the file.
  if (typed.has("shards") && typed.get("shards")!.raw !== "off" && !typed.has("msn")) given.delete("msn");
  if (typed.has("msn") && !typed.has("shards")) given.delete("shards");
  const problems = [...fileProblems];
  const values: Partial<Record<SettingName, unknown>> = {};
  for (const name of SETTING_NAMES) {
    const setting: Setting<unknown> = SETTINGS[name];
    const found = given.get(name);
    values[name] = base?.[name] ?? setting.default;
    if (found === undefined) continue;
    const { raw, place, placeOfEntry, isPrivate } = found;
    const read = setting.read(raw);
    if ("value" in read) {
      values[name] = read.value;
    } else {
      const precise = read.entry === undefined ? place : placeOfEntry?.(read.entry) ?? place;
      problems.push(`${precise}: ${name}${isPrivate ? "" : quotedScalar(raw)} ${read.problem}`);
    }
  }
  if (problems.length > 0) throw new ConfigError(problems);
  const config = withFittedTimes(withReplicas(withLayout(values as Config, given), given), given);
  const broken = brokenRelations(config, given);
  if (broken.length > 0) throw new ConfigError(broken);
  return config;
}

/** A wrong value for a message, after a space. Lists and mappings are left out: aliases can make them huge. */
function quotedScalar(raw: unknown): string {
  if (typeof raw === "string") return ` "${excerpt(raw)}"`;
  return typeof raw === "object" && raw !== null ? "" : ` ${raw}`;
}

/**
 * Fits the defaults of `pingPeriodMs`, `callTimeoutMs` and `registerLockMs` to `timeoutMs` and `sessionTimeoutMs`, so
 * that a user can set just those two. Values that the user gave stay.
 */
function withFittedTimes(config: Config, given: Given): Config {
  const { timeoutMs, sessionTimeoutMs, pingPeriodMs, callTimeoutMs, registerLockMs } = config;
  const fitted = {
    pingPeriodMs: Math.min(pingPeriodMs, Math.floor(timeoutMs / 2)),
    callTimeoutMs: Math.min(callTimeoutMs, Math.floor(sessionTimeoutMs / 2)),
    registerLockMs: Math.max(registerLockMs, 2 * sessionTimeoutMs),
  };
  const free = Object.entries(fitted).filter(([name]) => !given.has(name as SettingName));
  return { ...config, ...Object.fromEntries(free) };
}

/**
 * Turns `replicas: N` into `copies: N + 1`. For `replicas: 0`, see {@link replicationFactor}. If neither setting names a
 * factor, it is at least `minInSync`: a lower one would refuse every write.
 */
function withReplicas(config: Config, given: Given): Config {
  const { replicas, copies, minInSync } = config;
  if (replicas === "off" || replicas === 0) {
    if (given.has("copies") || minInSync === "auto") return config;
    return { ...config, copies: Math.max(copies, minInSync) };
  }
  if (!given.has("copies") || copies === replicas + 1) return { ...config, copies: replicas + 1 };
  const place = given.get("copies")!.place;
  throw new ConfigError([
    `${place}: copies ${copies} contradicts replicas ${replicas}, which means copies ${
      replicas + 1
    }: remove replicas`,
  ]);
}

/** Derives `msn` and `hash` from `shards`. */
function withLayout(config: Config, given: Given): Config {
  const { shards, msn } = config;
  if (shards === "off") return { ...config, hash: "fnv1a32" };
  const place = given.get("msn")?.place;
  // A `cfg.yaml` that lists all settings has the default.
  const isChosen = place !== undefined && (msn !== SETTINGS.msn.default || place === "--msn");
  if (isChosen) {
    throw new ConfigError([`${place}: msn ${msn} contradicts shards ${shards}: remove one of them`]);
  }
  return { ...config, ...layoutOfShards(shards) };
}

/** The replication factor that the configuration asks for in a cluster with this many standbys. */
export function replicationFactor({ copies, replicas }: Config, standbys: number): number {
  return replicas === 0 ? Math.max(copies, standbys + 1) : copies;
}

/** The configuration without a file and without flags. */
export function defaultConfig(): Config {
  return configOf(new Map(), {});
}

/** Returns the flag of a setting, such as `session-timeout-ms` for `sessionTimeoutMs`. */
export function flagName(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function fromFlags(flags: Flags): Given {
  const layer: Given = new Map();
  for (const name of SETTING_NAMES) {
    const flag = flagName(name);
    if (!Object.hasOwn(flags, flag) || flags[flag] === undefined) continue;
    layer.set(name, { raw: flags[flag], place: `--${flag}` });
  }
  return layer;
}

function brokenRelations(config: Config, given: Given): string[] {
  return RELATIONS.flatMap(({ larger, smaller, formula, least, why }) => {
    const bound = least(config);
    if (Number(config[larger]) >= bound) return [];
    const place = [larger, ...smaller].flatMap((name) => given.get(name)?.place ?? [])[0] ?? "defaults";
    const valueOf = (name: SettingName) => `${name} ${config[name]}${given.has(name) ? "" : " by default"}`;
    const terms = smaller.map(valueOf).join(", ");
    return [
      `${place}: ${larger} ${config[larger]} is below ${bound}, which is ${formula} (${terms}), ` +
      `${why}: raise ${larger} to ${bound} or more, or lower ${smaller.join(" or ")}`,
    ];
  });
}

/** The line width of help texts and of `cfg.yaml`. */
export const WIDTH = 100;

/** The settings that `command` has as flags, each with a value. */
function settingsOf(command: string): SettingName[] {
  return SETTING_NAMES.filter((name) => SETTINGS[name].commands.includes(command));
}

/** Returns the flags of the settings that `command` takes, without the two dashes. */
export function settingFlags(command: string): string[] {
  return settingsOf(command).map(flagName);
}

/** Help on the settings of `command`, which has `defaults` of its own for some. Empty if it has no settings. */
export function settingsHelp(command: string, defaults: Partial<Config> = {}): string {
  return settingsOf(command).map((name) => {
    const setting: Setting<unknown> = SETTINGS[name];
    const text = `${setting.about} ${sentence(setting.form)} Default ${
      shown(defaults[name] ?? setting.default)
    }.`;
    return `  --${flagName(name)} VALUE\n${wrap(text, WIDTH - 6, "      ").join("\n")}\n`;
  }).join("");
}

/** The zone that the setting `zone` names, or undefined if each host is a zone. */
export function namedZone({ zone }: Pick<Config, "zone">): string | undefined {
  return zone === SETTINGS.zone.default ? undefined : zone;
}

/** Formats a setting's value as it would be written in a flag. */
export function shown(value: unknown): string {
  return Array.isArray(value) ? value.join(",") : String(value);
}

/** The phrase with a capital and a full stop. */
export function sentence(form: string): string {
  return `${form[0]!.toUpperCase()}${form.slice(1)}.`;
}

/** Breaks `text` at spaces into lines of at most `width` characters, each after `prefix`. */
export function wrap(text: string, width: number, prefix: string): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && line.length + 1 + word.length > width) {
      lines.push(prefix + line);
      line = word;
    } else {
      line = line === "" ? word : `${line} ${word}`;
    }
  }
  lines.push(prefix + line);
  return lines;
}
