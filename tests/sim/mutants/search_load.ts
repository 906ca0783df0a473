/** Mutants of how search indexes work beside writes, long queries and builds. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/node/search_load_test.ts";
const cacheTest = "tests/unit/search/eviction_test.ts";
const slowTest = "tests/unit/search/slow_commits_test.ts";
const engineTest = "tests/unit/search/snapshots_test.ts";

export const SEARCH_LOAD_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core/node/search", { test, filter: "holds up no other" }, [[
    "busy index: a search reads no copies of changed rows",
    "indexes.ts",
    "snapshot.preserve(effects)",
    "snapshot",
    "a write makes running searches begin again",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "one committed state" }, [[
    "busy index: a snapshot does not copy the pieces of a long value",
    "row_snapshot.ts",
    "if (stub !== undefined) ids.set(stub.id, null);",
    "",
    "a search calls an overwritten document damaged",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "one committed state" }, [[
    "busy index: a search joins a pass that began before it",
    "slot_index.ts",
    "const reader of pass.readers",
    "const reader of [...this.waiting]",
    "a search misses an acknowledged write",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "after each slice" }, [[
    "busy index: a search waits until no key is stale",
    "slot_index.ts",
    "if (!this.waiting.delete(reader))",
    "if (this.backlog > 0 || !this.waiting.delete(reader))",
    "one busy document starves all searches",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "room for copies" }, [[
    "busy index: a snapshot without copies reads newer rows",
    "row_snapshot.ts",
    "version <= this.lsn",
    "true",
    "a result does not match its query",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "one large document" }, [[
    "busy index: all indexes read their large documents at once",
    "slot_index.ts",
    "this.largeJobs.add(this);",
    "",
    "a start exceeds the memory budget",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "a new TTL" }, [[
    "busy index: a change of a page passes for one of the TTL",
    "committed.ts",
    "changedCollectionsOf(effects).has(decodeHead(row.value).id)",
    "false",
    "an index misses a write for good",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "share one scan" }, [[
    "busy index: each index scans for itself",
    "slot_scan.ts",
    "[...this.cursors]",
    "[own]",
    "a start costs indexes times keys",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "old fields serve" }, [[
    "busy index: FT.ALTER drops the index in service",
    "indexes.ts",
    "index.isBuilding ? index.former : index",
    "undefined",
    "searches wait for a whole build",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "cannot be read" }, [[
    "busy index: a bad definition stops the reading of the catalog",
    "indexes.ts",
    "if (problem !== undefined) {",
    "if (false) {",
    "all indexes fail",
  ]]),
  ...mutantsOf("core/keyspace/search", { test, filter: "only the pages" }, [[
    "busy index: a search prints a whole document for one path",
    "documents.ts",
    "const steps = stepsOf(path);",
    "const steps = stepsOf(path);\n    yield* document.textOf(document.root);",
    "a small change of a large document is slow",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "whatever changes" }, [[
    "busy index: an old version is freed under a snapshot",
    "index/versions.ts",
    "reader !== undefined",
    "false",
    "an answer mixes two states",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "whatever changes" }, [[
    "busy index: a query walks postings that change",
    "query/matchers.ts",
    "documentsOf(term).slice()",
    "documentsOf(term)",
    "a search misses documents",
  ]]),
  ...mutantsOf("core/keyspace/search", { test: engineTest, filter: "too much memory" }, [[
    "busy index: the terms of a document take no memory",
    "index/extract.ts",
    "this.#leftBytes >= 0",
    "true",
    "one document kills every replica at each start",
  ]]),
  ...mutantsOf("core/node/search", { test: cacheTest, filter: "beside a backlog" }, [[
    "full cache: eviction takes each pass from its searches",
    "slot_index.ts",
    "readers.length > 0 ? NEARLY_FULL_SHARE : MEMORY_SHARES.low",
    "MEMORY_SHARES.low",
    "searches wait for further passes",
  ]]),
  ...mutantsOf("core/node/search", { test: cacheTest, filter: "beside a backlog" }, [[
    "full cache: eviction makes no room for a backlog",
    "slot_index.ts",
    "this.#hasOverflowed ||= pass.readers.length > 0;",
    "",
    "searches time out",
  ]]),
  ...mutantsOf("core/node/eviction", { test: cacheTest, filter: "second copy" }, [[
    "full cache: both copies of an altered index count",
    "budget_quota.ts",
    "Math.min(former.liveBytes, index.liveBytes)",
    "0",
    "FT.ALTER evicts keys that would have fitted",
  ]]),
  ...mutantsOf("core/node/search", { test, filter: "short backlog" }, [[
    "busy index: FT.INFO waits for any backlog",
    "indexes.ts",
    "index.backlogFuel > fuel",
    "false",
    "FT.INFO hangs after a bulk load",
  ]]),
  ...mutantsOf("core/node/search", { test: slowTest, filter: "all slots together" }, [[
    "busy index: the slots of a search expire their keys in turn",
    "query.ts",
    "this.#ask(slot, timesMs[i]!, isNeeded)",
    "this.#ask(slot, this.parts.ownership.clocks.now(slot), isNeeded)",
    "a search takes a commit for each slot",
  ]]),
];
