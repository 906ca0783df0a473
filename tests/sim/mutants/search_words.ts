/** Mutants of languages, highlighting, GEO fields and FT.TAGVALS. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const SEARCH_WORDS_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/search/words_test.ts", filter: "own language" }, [
    [
      "a document takes cached stems of another language",
      "keyspace/search/index/insertion.ts",
      "isIndexLanguage ? stemEndings.get(term) : UNKNOWN_STEM",
      "stemEndings.get(term)",
      "what a search finds depends on the order of indexing",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/words_test.ts", filter: "marks the words" }, [
    [
      "HIGHLIGHT marks the words of an alternative that has not matched",
      "keyspace/search/query/matchers.ts",
      "if (child.matches(document)) child.report",
      "child.report",
      "wrong words are marked",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/geo_test.ts", filter: "what a scan finds" }, [
    [
      "a radius matches all points of the cells around it",
      "keyspace/search/query/geo.ts",
      "isNear && area.contains(pointOf(geohash))",
      "isNear",
      "places beyond the radius are found",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/search_box_test.ts", filter: "may read" }, [
    [
      "FT.TAGVALS ignores the rights to keys",
      "keyspace/search/query/tag_values.ts",
      " && source.admits?.(tables.keys.texts.get(document)) !== false",
      "",
      "a user sees the tags of others",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/search/search_box_test.ts", filter: "the same words" }, [
    [
      "FT.TAGVALS lists the tags of old versions",
      "keyspace/search/query/tag_values.ts",
      "snapshot.has(document) && ",
      "",
      "a deleted tag is listed",
    ],
  ]),
];
