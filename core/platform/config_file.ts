/**
 * Parses a configuration file, and finds the line of each setting. The file may belong to another program and hold its
 * passwords, so messages name keys and lines, but do not quote the text.
 */

import { parse } from "@std/yaml";
import { messageOf } from "./errors.ts";
import { type Given, SETTING_NAMES, type SettingName, SETTINGS } from "./settings.ts";
import { closest, didYouMean, excerpt } from "./text.ts";

/** The most YAML aliases in a configuration file. Each alias may double the work of the parser. */
const ALIASES_MAX = 20;
const UNKNOWN_KEYS_SHOWN = 10;
/** This many keys of a file are examined to tell whether it belongs to another program. */
const KEYS_COMPARED = 200;
/** Settings whose names are common in the files of other programs too. */
const COMMON_NAMES: readonly SettingName[] = [
  "databases",
  "shards",
  "logLevel",
  "replicas",
  "root",
  "timeoutMs",
  "tls",
  "zone",
];

/** Settings whose names are so common that they are no evidence at all that a `cfg.yaml` is kv's. */
const GENERIC_NAMES: readonly string[] = ["databases", "shards"];

/** The content of a configuration file. */
export interface ConfigFile {
  readonly given: Given;
  /** One line for each syntax error and unknown key. `configOf` checks the values. */
  readonly problems: readonly string[];
  /**
   * Whether the file seems to belong to another program: most of its keys mean nothing to kv, and none is peculiar to
   * kv.
   */
  readonly isForeign: boolean;
}

/** Parses the text of a configuration file, whose line ends must be LF. `file` names it in messages. */
export function parseConfigFile(text: string, file: string): ConfigFile {
  const lines = text.split("\n");
  const keyAtLine = lines.map((line) => /^["']?([\w.-]+)["']?[ \t]*:(\s|$)/.exec(line)?.[1]);
  const mapping = mappingIn(lines, file);
  if (typeof mapping === "string") {
    const keys = keyAtLine.filter((key) => key !== undefined);
    return { given: new Map(), problems: [mapping], isForeign: isForeign(keys) };
  }
  // The parser reports no positions. But most files have each key at the start of a line.
  const lineOf = (key: string) => keyAtLine.indexOf(key) + 1;
  const placeAt = (line: number) => line === 0 ? file : `${file}:${line}`;
  const keys = Object.keys(mapping);
  const unknown = keys.filter((key) => !Object.hasOwn(SETTINGS, key));
  const problems = unknown.slice(0, UNKNOWN_KEYS_SHOWN).map((key) =>
    `${placeAt(lineOf(key))}: there is no setting "${excerpt(key)}"${didYouMean(key, SETTING_NAMES)}`
  );
  if (unknown.length > problems.length) {
    problems.push(`${file}: ${unknown.length - problems.length} more keys are not settings`);
  }
  const given: Given = new Map();
  for (const name of SETTING_NAMES.filter((name) => Object.hasOwn(mapping, name))) {
    const line = lineOf(name);
    given.set(name, {
      raw: mapping[name],
      place: placeAt(line),
      placeOfEntry: (index) => placeAt(line && lineOfEntry(lines, line, index)),
      isPrivate: unknown.length > 0,
    });
  }
  return { given, problems, isForeign: isForeign(keys) };
}

/** Parses the YAML, and returns its top-level mapping, or the text of an error. */
function mappingIn(lines: readonly string[], file: string): Readonly<Record<string, unknown>> | string {
  const code = lines.filter((line) => !/^\s*#/.test(line)).join("\n");
  if ((code.match(/\*[^\s*]/g)?.length ?? 0) > ALIASES_MAX) {
    return `${file}: has more than ${ALIASES_MAX} YAML aliases, the limit for this file`;
  }
  let parsed: unknown;
  try {
    parsed = parse(lines.join("\n")) ?? {};
  } catch (error) {
    if (error instanceof RangeError) return `${file}: invalid YAML: it is nested too deeply`;
    // The parser's message goes on with an excerpt of the file, and may quote a tag or an alias before that.
    const message = messageOf(error);
    const reason = /^[^\n"!<]*?(?= at line \d|[\n"!<]|$)/.exec(message)![0].trim();
    const line = /at line (\d+)/.exec(message)?.[1];
    return `${file}${line === undefined ? "" : `:${line}`}: invalid YAML: ${reason}`;
  }
  if (typeof parsed === "object" && Object.getPrototypeOf(parsed) === Object.prototype) {
    return parsed as Record<string, unknown>;
  }
  const line = lines.findIndex((line) => !/^\s*(#|---|$)/.test(line)) + 1;
  return `${file}:${line}: expected settings, in lines such as "msn: ${SETTINGS.msn.default}"`;
}

function isForeign(keys: readonly string[]): boolean {
  if (keys.every((key) => Object.hasOwn(SETTINGS, key))) return false;
  const meant = keys.slice(0, KEYS_COMPARED).map((key) => closest(key, SETTING_NAMES));
  const ours = meant.filter((name) => name !== undefined && !GENERIC_NAMES.includes(name));
  const isPeculiar = (key: string) =>
    Object.hasOwn(SETTINGS, key) && !COMMON_NAMES.some((name) => name === key);
  return 2 * ours.length < meant.length && !keys.some(isPeculiar);
}

/** The line (from 1) of entry `index` in the block list below `keyLine`; `keyLine` if the list has another style. */
function lineOfEntry(lines: readonly string[], keyLine: number, index: number): number {
  let entry = -1;
  for (const [i, line] of lines.slice(keyLine).entries()) {
    if (/^\s*-(\s|$)/.test(line) && ++entry === index) return keyLine + i + 1;
    if (/^[^\s#-]/.test(line)) break;
  }
  return keyLine;
}
