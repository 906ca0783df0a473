/**
 * `program_bundle.ts DIRECTORY` writes kv as JavaScript for a packed bin/kv: main.js, the parts that it loads, and their
 * source maps, with which a stack trace names the files and lines of the source.
 *
 * The parts let a command load only what it needs. They are not minified: that loses the names of functions, and to keep
 * those esbuild renames every closure at run time, which costs a server a fifth more CPU time.
 */

import { relative, resolve } from "node:path";
import { locationOf, SNOWBALL_FILES } from "../core/platform/snowball.ts";

/** CommonJS libraries load Node's modules with `require`, which a split bundle lacks. */
const REQUIRE = "globalThis.require = (name) => process.getBuiltinModule(name);\n";

interface SourceMap {
  readonly sources: readonly string[];
  readonly names: readonly string[];
  /** Semicolons separate the lines. */
  readonly mappings: string;
}

function deno(...args: string[]): string {
  const { success, stdout } = new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).outputSync();
  if (!success) throw new Error(`deno ${args[0]} failed; its message is above`);
  return new TextDecoder().decode(stdout);
}

const directory = resolve(Deno.args[0]!);
const libraries = relative(".", JSON.parse(deno("info", "--json")).npmCache);
const libraryPath = new RegExp(`${RegExp.escape(libraries)}/[^/]+/`, "g");

/** esbuild names a library by its path in Deno's cache, which tells of the building machine and its registry. */
function withoutCache(text: string): string {
  return text.replaceAll(libraryPath, "npm/");
}

function finish(name: string): void {
  const path = `${directory}/${name}`;
  const isMain = name === "main.js";
  Deno.writeTextFileSync(path, (isMain ? REQUIRE : "") + withoutCache(Deno.readTextFileSync(path)));
  const { sources, names, mappings }: SourceMap = JSON.parse(Deno.readTextFileSync(`${path}.map`));
  // It leaves out the text of the sources, which Deno would load with the map.
  const map = {
    version: 3,
    sources: sources.map((source) => withoutCache(relative(".", resolve(directory, source)))),
    names,
    mappings: (isMain ? ";" : "") + mappings,
  };
  Deno.writeTextFileSync(`${path}.map`, JSON.stringify(map));
}

deno(
  "bundle",
  "--quiet",
  "--platform=deno",
  "--code-splitting",
  "--sourcemap=linked",
  `--outdir=${directory}`,
  "main.ts",
);
for (const { name } of [...Deno.readDirSync(directory)]) {
  if (name.endsWith(".js")) finish(name);
}
// The bundler does not see these files, which kv loads by their paths.
for (const file of Object.values(SNOWBALL_FILES)) {
  Deno.copyFileSync(locationOf(file), `${directory}/${file.packedName}`);
}
