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

/** Returns the value of the search module's DEFAULT_DIALECT in a `loadmodule` line, if the line has that argument. */
export function dialectArgumentOf([path = "", ...args]: readonly string[]): string | undefined {
  const at = args.findLastIndex((word) => word.toUpperCase() === "DEFAULT_DIALECT");
  return at >= 0 && moduleAt(path)?.name === "search" ? args[at + 1] ?? "" : undefined;
}

/** Returns a warning if a `loadmodule` line has arguments that kv ignores. */
export function moduleArgumentsCaveat(lines: Lines): string | undefined {
  const names = lines.flatMap((words) => {
    const { name } = moduleAt(words[0]!)!;
    if (dialectArgumentOf(words) === undefined) return words.length > 1 ? name : [];
    return words.length > 3 ? `${name} (except DEFAULT_DIALECT)` : [];
  });
  return names.length === 0 ? undefined : `kv ignores the arguments for ${names.join(" and ")}`;
}
