/** The value of `loadmodule`. kv loads no file: the line only says that the server needs a module which kv has built in. */

import { moduleAt, MODULES } from "../modules.ts";
import type { Value } from "./values.ts";

/** The `loadmodule` lines of a configuration. Each has a path, followed by the module's arguments. */
type Lines = readonly (readonly string[])[];

export const MODULE_FILES: Value<Lines> = {
  default: [],
  form: `the file of a module that kv has built in (${
    MODULES.map(({ name }) => name).join(", ")
  }), such as rejson.so`,
  read: (words, before) => moduleAt(words[0] ?? "") === undefined ? undefined : [...before, words],
  text: (lines) => JSON.stringify(lines),
};

/** The arguments of modules that stand for a parameter, by module. */
const PARAMETER_ARGUMENTS: Readonly<Record<string, ReadonlyMap<string, string>>> = {
  search: new Map([["DEFAULT_DIALECT", "search-default-dialect"]]),
  bf: new Map([["ERROR_RATE", "bf-error-rate"], ["INITIAL_SIZE", "bf-initial-size"]]),
};

/**
 * The arguments of the search module that decide what a query finds or how it ranks, each with the only value that kv
 * has, if any.
 */
const FIXED_SEARCH_ARGUMENTS: ReadonlyMap<string, string | undefined> = new Map([
  ["MINPREFIX", "2"],
  ["MINSTEMLEN", "4"],
  ["MULTI_TEXT_SLOP", "100"],
  ["DEFAULT_SCORER", "BM25STD"],
  ["EXTLOAD", undefined],
  ["FRISOINI", undefined],
]);

/** Returns the parameters that the arguments of a `loadmodule` line stand for, each with its value. */
export function parametersOfModule([path = "", ...args]: readonly string[]): [name: string, value: string][] {
  const names = PARAMETER_ARGUMENTS[moduleAt(path)?.name ?? ""];
  return args.flatMap((word, at): [string, string][] => {
    const name = names?.get(word.toUpperCase());
    return name === undefined ? [] : [[name, args[at + 1] ?? ""]];
  });
}

/** Returns the arguments of a `loadmodule` line that ask for other results than kv gives. */
export function unmetModuleArguments([path = "", ...args]: readonly string[]): string[] {
  if (moduleAt(path)?.name !== "search") return [];
  const words = args.map((word) => word.toUpperCase());
  return words.filter((name, at) => {
    const value = FIXED_SEARCH_ARGUMENTS.get(name);
    return FIXED_SEARCH_ARGUMENTS.has(name) && (value === undefined || value !== words[at + 1]);
  });
}

/** Returns a warning if a `loadmodule` line has arguments that kv ignores. */
export function moduleArgumentsCaveat(lines: Lines): string | undefined {
  const names = lines.flatMap((words) => {
    const { name } = moduleAt(words[0]!)!;
    const obeyed = parametersOfModule(words).length;
    if (words.length <= 1 + 2 * obeyed) return [];
    return obeyed === 0 ? name : `${name} (except ${[...PARAMETER_ARGUMENTS[name]!.keys()].join(" and ")})`;
  });
  return names.length === 0 ? undefined : `kv ignores the arguments for ${names.join(" and ")}`;
}
