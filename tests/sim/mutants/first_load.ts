/** Bugs in the load of a dump at the first start. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/bulk/first_load_test.ts";

export const FIRST_LOAD_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test, filter: "what cannot be built" }, [
    [
      "first load: a repeated member is stored twice",
      "keyspace/serial/built.ts",
      "if (yield* hasRepeats(items, byHash.order)) return false;",
      "",
      "a sorted set has a member twice",
    ],
    [
      "first load: fields lose their TTLs",
      "bulk/first_load.ts",
      "isBuildable(part) &&",
      "",
      "a field never expires",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "the last entry of a key wins" }, [
    [
      "first load: a built key overtakes commands",
      "bulk/first_load.ts",
      "if (this.#byCommands.mayHave(key)) return false;",
      "",
      "an earlier entry replaces a later one",
    ],
    [
      "first load: a built key replaces a stored one",
      "node/fill.ts",
      "engine.rowInfo(slot, space, key) !== undefined",
      "false",
      "the former key's pages stay for ever",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "damage and unfit keys" }, [
    [
      "first load: the keys of a damaged dump stay",
      "bulk/first_load.ts",
      "await this.#flush().catch(() => {});",
      "",
      "the cluster keeps a part of the dump",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "no function library stays" }, [
    [
      "first load: the libraries of a failed load stay",
      "bulk/first_load.ts",
      'await call("function", CATALOG_KEY, "flush");',
      "",
      "the server has functions that its dump lacks",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "after a power loss" }, [
    [
      "first load: the pages of an unfinished key stay",
      "bulk/first_load.ts",
      "await this.sink.deletePages();",
      "",
      "pages take disk and memory for ever",
    ],
  ]),
  ...mutantsOf("core", { test, filter: "only the ring's loader" }, [
    [
      "first load: anybody may supply rows",
      "node/fill.ts",
      "ownership.ring?.loading?.loader !== this.loader",
      "false",
      "rows bypass the transactions of clients",
    ],
  ]),
];
