/** Mutants of what the request path shares between commands. */

import { type Mutant, mutantsOf } from "./mutant.ts";

export const REQUEST_PATH_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/frontend/request_path_test.ts" }, [
    [
      "request path: the clock port caches its reading",
      "platform/system.ts",
      "monotonicMs: () => latest.nowMs = performance.now(),",
      "monotonicMs: () => latest.isRecent ? latest.nowMs : latest.nowMs = performance.now(),",
      "work within a turn takes no time",
    ],
    [
      "request path: a recent reading outlives its turn",
      "platform/system.ts",
      "inMicrotask(age);",
      "",
      "no timeout ends",
    ],
    [
      "request path: a lease is checked by a recent reading",
      "replication/owner_lease.ts",
      "knownNowMs ?? clock.monotonicMs()",
      "knownNowMs ?? clock.recentMs()",
      "a paused owner returns a stale value",
    ],
    [
      "request path: an fsync is timed by a recent reading",
      "storage/log/group_commit.ts",
      "const tookMs = this.clock.monotonicMs() - startMs;",
      "const tookMs = this.clock.recentMs() - startMs;",
      "a slow disk goes unnoticed",
    ],
    [
      "request path: a copied effect keeps its packed key",
      "storage/log/effects.ts",
      "packed?.text === key ? packed",
      "packed !== undefined ? packed",
      "a write goes to another key",
    ],
    [
      "request path: all attempts are one object",
      "router/pending_unit.ts",
      "const message = { ...this.content };",
      "const message = this.content;",
      "a unit changes while its owner runs it",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/storage/key_index_test.ts", filter: "found before" }, [
    [
      "request path: a key remembers its row through a delete",
      "storage/entries/key_index.ts",
      "this.#stamp = ++stamps;\n    this.#size--;",
      "this.#size--;",
      "a write overwrites the row's next key",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: "tests/unit/frontend/bundle_test.ts" }, [
    [
      "request path: a bundle takes what it has pushed for a blocked client",
      "bundle.ts",
      "lane.isAnyoneBlocked === false",
      "true",
      "a worker waits while its job goes to another",
    ],
    [
      "request path: a bundle mixes uses of keys with inspections",
      "bundle.ts",
      "command.onlyInspects === this.first.onlyInspects",
      "true",
      "a tool that lists TTLs makes all keys recent",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/bundle_test.ts", filter: "as a use" }, [
    [
      "request path: a claim is not renewed",
      "txn/execution/run_rows.ts",
      "this.#command++;",
      "",
      "a busy key is evicted, and a waiting unit has no pins",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/replication/pending_test.ts" }, [
    [
      "request path: a truncation loses a key's older pending write",
      "replication/pending.ts",
      "if (record.rows !== undefined) { for (const row of record.rows) this.#setLastRow(row); }",
      "for (const row of record.rows ?? []) if (!Object.isSealed(row)) this.#setLastRow(Object.seal(row));",
      "a write is decided on an old value",
    ],
  ]),
];
