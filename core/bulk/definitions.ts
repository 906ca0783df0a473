/** Compares what a cluster ("here") and another side ("there") have beside their keys: function libraries and search indexes. */

import { presentIndexes, supportedIndexes, withoutHints } from "./indexes.ts";
import type { Source } from "./source.ts";
import type { Client } from "../client/api.ts";
import { CATALOG_KEY, type LibraryInfo } from "../keyspace/redis/scripting/libraries.ts";
import { KvError } from "../platform/errors.ts";
import { sha1Hex } from "../platform/sha1.ts";
import { excerpt } from "../platform/text.ts";
import { RedisCalls } from "../router/calls.ts";

/** Definitions by name. Equal texts mean equal definitions. */
type Definitions = ReadonlyMap<string, string | undefined>;

/**
 * Describes each library and index that differs. The source's keys must have been read. TEMPORARY is not
 * compared, since a Redis does not report it.
 */
export async function otherDefinitions(client: Client, source: Source): Promise<string[]> {
  const libraries = new Map(
    source.libraries?.().map((code) => [libraryNameOf(code), sha1Hex(code)]),
  );
  const indexes = new Map(
    source.indexes?.().map((
      index,
    ) => [index.words[0]!, supportedIndexes([index], () => {}).map(withoutHints)[0]?.id]),
  );
  return [
    ...await differences("function library", () => librariesIn(client), libraries),
    ...await differences("search index", () => indexesIn(client), indexes),
  ];
}

/** Returns the name in the first line of a function library's code. */
export function libraryNameOf(code: string): string {
  return /name=["']?(\w*)/i.exec(code)?.[1] ?? "";
}

async function librariesIn(client: Client): Promise<Definitions> {
  const text = await new RedisCalls(client).callIn(0)("script", CATALOG_KEY, "list");
  const libraries: LibraryInfo[] = JSON.parse(String(text));
  return new Map(libraries.map(({ name, sha }) => [name, sha]));
}

async function indexesIn(client: Client): Promise<Definitions> {
  return new Map(
    (await presentIndexes(client)).map(withoutHints).map(({ name, id }) => [name, id]),
  );
}

async function differences(
  noun: string,
  readHere: () => Promise<Definitions>,
  there: Definitions,
): Promise<string[]> {
  try {
    const here = await readHere();
    return [...new Set([...here.keys(), ...there.keys()])].flatMap((name) => {
      const title = `the ${noun} ${excerpt(name)}`;
      if (!here.has(name)) return `${title} is missing here`;
      if (!there.has(name)) return `${title} is listed only here`;
      return here.get(name) === there.get(name) ? [] : `${title} is defined differently there`;
    });
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    return [`no ${noun} is compared: ${error.message}`];
  }
}
