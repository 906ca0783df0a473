/** The rules for imports within one directory. Each function returns one line per violation. */

import { directoryOf, targetOf } from "./rules.ts";
import type { Source } from "./source.ts";

/** Stands for the files that are in no subfolder. */
const LOOSE = ".";

/** The subfolders of a directory by level, the highest first. A subfolder imports only from lower levels. */
export const LEVELS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  "commands": [
    [LOOSE],
    ["server"],
    ["bench", "export", "restore"],
    ["archive", "import", "up"],
    ["admin", "backup", "call", "process", "shell"],
    ["bulk", "keyspace", "redis", "status"],
    ["framework"],
  ],
  "core/host": [
    ["peers"],
    ["server"],
    ["redis"],
    ["monitor", "zookeeper"],
    [LOOSE, "ca", "conf"],
  ],
  "core/keyspace": [
    ["native"],
    ["redis"],
    ["serial"],
    ["audit", "modules", "search"],
    ["bloom", "geo", "json"],
    ["protocol", "transit", "tree"],
    [LOOSE],
  ],
};

/** The folders of which other source may import only one file. */
const ENTRIES: Readonly<Record<string, string>> = { "core/keyspace/search/": "engine.ts" };

function subfolderOf(directory: string, path: string): string {
  const [first, ...rest] = path.slice(directory.length + 1).split("/");
  return rest.length === 0 ? LOOSE : first!;
}

export function importsAgainstLevels({ path, imports }: Source): string[] {
  const directory = directoryOf(path);
  const levels = LEVELS[directory ?? ""];
  if (directory === undefined || levels === undefined) return [];
  const depthOf = (subfolder: string) => levels.findIndex((level) => level.includes(subfolder));
  const from = subfolderOf(directory, path);
  if (depthOf(from) < 0) return [`${path}: give ${directory}/${from} a level in tests/unit/tidy/levels.ts`];
  return imports.flatMap(({ specifier, line }) => {
    const target = targetOf(path, specifier);
    if (target === undefined || directoryOf(target) !== directory) return [];
    const to = subfolderOf(directory, target);
    if (to === from || depthOf(to) > depthOf(from)) return [];
    return [`${path}:${line} imports ${specifier}: ${directory}/${to} is not below ${directory}/${from}`];
  });
}

export function importsPastEntries({ path, imports }: Source): string[] {
  if (directoryOf(path) === undefined) return [];
  return Object.entries(ENTRIES).filter(([folder]) => !path.startsWith(folder)).flatMap(([folder, entry]) =>
    imports.flatMap(({ specifier, line }) => {
      const target = targetOf(path, specifier);
      if (!target?.startsWith(folder) || target === folder + entry) return [];
      return [`${path}:${line} imports ${specifier}: import ${folder}${entry} instead`];
    })
  );
}
