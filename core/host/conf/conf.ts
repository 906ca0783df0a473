/** Reads the directives of a redis.conf by the table of parameters, and says what kv does not do of them. */

import { COMMAND_LINE, type Directive } from "./syntax.ts";
import { parametersOfModule, unmetModuleArguments } from "../../frontend/config/module_files.ts";
import { splitWords } from "../../frontend/config/values.ts";
import {
  type Conf,
  DEFAULTS,
  isUnmet,
  type ParameterName,
  parameterOf,
  SPELLINGS,
} from "../../frontend/config/parameters.ts";
import { ConfigError } from "../../platform/config.ts";
import { closest } from "../../platform/text.ts";

/**
 * Matches the prefixes, such as `repl-`, under which each version of Redis adds and drops parameters. An unknown
 * directive with such a prefix causes a warning instead of an error.
 */
const FAMILIES = new RegExp(
  `^(${
    `rdb aof auto-aof- repl- replica- slave- cluster- slot-migration- hash-max- list-max- set-max- zset-max- stream-
  array- vset- active lazyfree- lfu- io-threads events-per-io-thread bio bgsave max-new- rdma- lua- shutdown- crash-
  cf- syslog- slowlog-entry- commandlog- tls-client- tls-session-`.replaceAll(/\s+/g, "|")
  })[\\w-]*$`,
);

export interface ReadConf {
  readonly conf: Conf;
  /** The part of `conf` that directives have set. */
  readonly given: Partial<Conf>;
  /** The place of each given directive: a file and line, or the command line. */
  readonly places: ReadonlyMap<ParameterName, string>;
  /** When the file of each given directive was last written. Undefined for one that does not come from a file. */
  readonly editTimes: ReadonlyMap<ParameterName, number | undefined>;
  /** The `user` directives, which declare ACL users. */
  readonly users: readonly Directive[];
  /** A line for the directives that are needless, and warnings about those that kv does not follow. */
  readonly remarks: readonly string[];
}

/** Adds the directives that arguments of `loadmodule` stand for. They come first, so that a real directive overrides them. */
export function withModuleArguments(directives: readonly Directive[]): Directive[] {
  const implied = directives.filter(({ name }) => name === "loadmodule").flatMap((directive) =>
    parametersOfModule(directive.values).map(([name, value]) => ({ ...directive, name, values: [value] }))
  );
  return [...implied, ...directives];
}

/** The values that the directives give, and the directives whose words are not valid. */
export function valuesOf(
  directives: readonly Directive[],
): { given: Partial<Conf>; invalid: Set<Directive> } {
  const given: Partial<Record<ParameterName, unknown>> = {};
  const invalid = new Set<Directive>();
  for (const directive of directives) {
    const name = SPELLINGS.get(directive.name);
    if (name === undefined) continue;
    const kind = parameterOf(name).value;
    const before = given[name] ?? kind.default;
    const adds = kind.accumulates && splitWords(directive.values).length > 0;
    const words = adds ? [kind.text(before), ...directive.values] : directive.values;
    // `--save` without a value is how Redis' command line turns snapshots off.
    const value = kind.read(kind.accumulates && words.length === 0 ? [""] : words, before);
    if (value === undefined) invalid.add(directive);
    else given[name] = value;
  }
  return { given: given as Partial<Conf>, invalid };
}

/**
 * Reads the directives into a configuration, with remarks on those that kv does not follow.
 *
 * @param flags the names of kv's own flags, for suggestions
 * @throws ConfigError with the place of every directive that is wrong or refused
 */
export function confOf(written: readonly Directive[], flags: readonly string[] = []): ReadConf {
  const directives = withModuleArguments(written);
  const { given, invalid } = valuesOf(directives);
  const places = new Map<ParameterName, string>();
  const problems: string[] = [];
  const warnings: string[] = [];
  for (const directive of directives) {
    const { name: spelling, values, place } = directive;
    const name = SPELLINGS.get(spelling);
    if (name === undefined) {
      if (FAMILIES.test(spelling)) warnings.push(`${place}: kv does not know ${spelling}, and ignores it`);
      else if (spelling !== "user") problems.push(unknown(directive, flags));
      continue;
    }
    const { scope, value: kind, advice } = parameterOf(name);
    for (const argument of name === "loadmodule" ? unmetModuleArguments(values) : []) {
      problems.push(
        `${place}: kv cannot honour the argument ${argument}, which changes what searches return. Remove it`,
      );
    }
    if (scope === "refused" && (values.length === 0 || isUnmet(name, values.join(" ")))) {
      problems.push(`${place}: kv cannot honour ${spelling}: ${advice}`);
    } else if (invalid.has(directive)) {
      // A value that would change nothing is no reason to stop.
      const isHarmless = scope === "no-effect" || scope === "ignored";
      (isHarmless ? warnings : problems).push(`${place}: ${spelling} takes ${kind.form}`);
    } else {
      places.set(name, place);
    }
  }
  if (problems.length > 0) throw new ConfigError(problems);
  const conf = { ...DEFAULTS, ...given };
  const remarks = [...remarksOn(conf, places), ...warnings.map((warning) => `warning: ${warning}`)];
  const editTimes = editTimesOf(directives);
  return { conf, given, places, editTimes, remarks, users: directives.filter(({ name }) => name === "user") };
}

function editTimesOf(directives: readonly Directive[]): ReadConf["editTimes"] {
  const times = new Map<ParameterName, number | undefined>();
  for (const { name: spelling, editedAtMs } of directives) {
    const name = SPELLINGS.get(spelling);
    if (name !== undefined) times.set(name, editedAtMs);
  }
  return times;
}

/** When the last of these directives was edited. Undefined if none is given, or one does not come from a file. */
export function lastEditOf({ editTimes }: ReadConf, ...names: ParameterName[]): number | undefined {
  const times = names.filter((name) => editTimes.has(name)).map((name) => editTimes.get(name));
  return times.length > 0 && times.every((time) => time !== undefined) ? Math.max(...times) : undefined;
}

function remarksOn(conf: Conf, places: ReadConf["places"]): string[] {
  const needless: string[] = [];
  const ignored: string[] = [];
  const caveats: string[] = [];
  for (const [name, place] of places) {
    const { scope, advice, caveat } = parameterOf(name);
    const warning = caveat?.(conf[name]);
    if (warning !== undefined) {
      caveats.push(`warning: ${place}: ${name}: ${warning}`);
    } else if (isUnmet(name, conf[name])) {
      ignored.push(advice === undefined ? name : `${name} (${advice})`);
    } else if (scope === "no-effect" || scope === "fixed") {
      needless.push(name);
    }
  }
  return [
    ...needless.length === 0
      ? []
      : [`needless in kv, which logs and syncs every write: ${needless.join(", ")}`],
    ...ignored.length === 0 ? [] : [`warning: kv ignores ${ignored.join(", ")}`],
    ...caveats,
  ];
}

/**
 * Returns the message for an unknown directive. It does not quote a word that stands alone in a file, which may be a
 * password.
 */
function unknown({ name, values, place }: Directive, flags: readonly string[]): string {
  if (name === "include") return `${place}: include takes one file or pattern`;
  if (flags.includes(name)) return `${place}: ${name} is no directive: give --${name} on the command line`;
  const nearest = closest(name, [...SPELLINGS.keys(), "user", ...flags]);
  const isShown = /^[a-z_-]{1,50}$/.test(name) && (values.length > 0 || place === COMMAND_LINE);
  return `${place}: there is no ${isShown ? `directive ${name}` : "such directive"}${
    nearest === undefined ? "" : `; did you mean ${nearest}?`
  }`;
}
