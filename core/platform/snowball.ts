/**
 * Loads Snowball's stemmers, which the package `multilingual-stemmer` has as WebAssembly. Importing the package would
 * compile them at the start of every process and thread, and indexing cannot await a dynamic import. So this file loads
 * the package's binding synchronously, when a language first needs it.
 */

// An import as text does not run the package, but makes Deno fetch it, and `deno compile` embed it.
import "multilingual-stemmer" with { type: "text" };
import { reportUnloadable, requireSpareDescriptors } from "./descriptors.ts";
import type { Trouble } from "./troubles.ts";

/** The files that are loaded: their paths beside the package's entry point, and their names in a packed kv. */
export const SNOWBALL_FILES = {
  binding: { path: "browser/index.js", packedName: "snowball.mjs" },
  wasm: { path: "browser/index_bg.wasm", packedName: "snowball.wasm" },
} as const;

type SnowballFile = typeof SNOWBALL_FILES[keyof typeof SNOWBALL_FILES];

/** Finds the stems of one language's words, which must be in lower case. */
export interface Stemmer {
  stem(word: string): string;
}

/** What wasm-bindgen has generated for the package. */
interface Binding {
  initSync(options: { module: Uint8Array }): void;
  /** The number of each language, by its capitalized name. */
  readonly Languages: Readonly<Record<string, number>>;
  readonly Stemmer: new (language: number) => Stemmer;
}

let binding: Binding | undefined;
/** What the failed loads have reported. A later one may succeed. */
const failures = new Set<Trouble>();

/** Returns where this process finds one of the files. */
export function locationOf({ path, packedName }: SnowballFile): URL {
  const isPacked = !import.meta.url.endsWith(".ts");
  return isPacked
    ? new URL(packedName, import.meta.url)
    : new URL(path, import.meta.resolve("multilingual-stemmer"));
}

function load(): Binding {
  requireSpareDescriptors();
  try {
    const loaded = readBinding();
    for (const trouble of failures) trouble.resolve();
    return loaded;
  } catch (error) {
    failures.add(reportUnloadable(error));
    throw error;
  }
}

function readBinding(): Binding {
  const url = locationOf(SNOWBALL_FILES.binding);
  const require = process.getBuiltinModule("node:module").createRequire(url);
  const loaded: Binding = require(process.getBuiltinModule("node:url").fileURLToPath(url));
  loaded.initSync({ module: Deno.readFileSync(locationOf(SNOWBALL_FILES.wasm)) });
  return loaded;
}

/** Makes the stemmer of a language, such as `german`. Throws if it cannot be loaded, and a later call tries again. */
export function newStemmer(language: string): Stemmer {
  binding ??= load();
  const number = binding.Languages[language.charAt(0).toUpperCase() + language.slice(1)];
  if (number === undefined) throw new Error(`Snowball has no stemmer for ${language}`);
  return new binding.Stemmer(number);
}
