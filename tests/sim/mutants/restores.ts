/** Bugs by which a restore brings back other data than was asked for, or destroys what it should leave alone. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const LOADING = mutantsOf("core", { test: "tests/unit/archive/loading_test.ts" }, [
  [
    "a client writes during a load",
    "ring/loading.ts",
    "if (loader === loading?.loader) return undefined;",
    "if (loader === undefined || loader === loading?.loader) return undefined;",
    "the next loader erases its writes",
  ],
  [
    "a deposed loader writes",
    "ring/loading.ts",
    "if (loader !== undefined) return otherLoader();",
    "if (loader !== undefined) return undefined;",
    "it overwrites what clients have written since",
  ],
  [
    "a proxy does not say LOADING",
    "router/upstreams.ts",
    "upstream?.loadingRefusal",
    "undefined",
    "clients wait for a timeout",
  ],
  [
    "a load is archived",
    "archive/archiver/archiver.ts",
    "ring.loading !== undefined",
    "false",
    "the archive has moments with half of the keys",
  ],
]);

const PARTS = mutantsOf("commands", { test: "tests/unit/bulk/restore_test.ts" }, [
  [
    "--only --replace deletes other keys",
    "restore/keys.ts",
    "AS_THEY_ARE, scope)",
    "AS_THEY_ARE)",
    "the restore of one prefix empties the cluster",
  ],
  [
    "--only --replace touches a library",
    "restore/keys.ts",
    "if (isWhole) await restoreLibraries",
    "await restoreLibraries",
    "all functions are deleted",
  ],
  [
    "--replace deletes a key that was saved damaged",
    "restore/keys.ts",
    "this.target.extraKeys.exclude(place);",
    "",
    "its last good copy is lost",
  ],
]);

const HEAD = mutantsOf("core/archive/restore", { test: "tests/unit/commands/restore_archive_test.ts" }, [
  [
    "a revoked user returns",
    "moment.ts",
    "await catalog.users()",
    "(await catalog.cutOf({ cut: (await catalog.header(moment.cut)).usersAt! })).users",
    "a leaked password works again",
  ],
  [
    "versions go on from the chosen cut",
    "moment.ts",
    "catalog.cutOf(catalog.last)",
    "catalog.cutOf(moment)",
    "fencing tokens repeat",
  ],
]);

const KEPT_ROWS = mutantsOf("core/archive/restore", { test: "tests/unit/archive/rebuilt_test.ts" }, [
  [
    "a listing by names keeps from its own first half",
    "rebuilt.ts",
    "header.first === header.number && ",
    "",
    "rows of the last cut cannot be found",
  ],
]);

const COSTS = [
  ...mutantsOf("core", { test: "tests/unit/bulk/slices_test.ts", filter: "few of its pages" }, [
    [
      "a stored filter is read in chunks of 16 MiB",
      "keyspace/modules/bloom.ts",
      "bytesOf(shape) > SLICE_BYTES",
      "false",
      "SAVE exceeds the memory budget",
    ],
    [
      "a stored document is read whole",
      "bulk/collections/stored.ts",
      "from, SLICE_BYTES)",
      "from, Infinity)",
      "SAVE exceeds the memory budget",
    ],
  ]),
  ...mutantsOf("core/bulk", { test: "tests/unit/bulk/slices_test.ts", filter: "rights:" }, [[
    "a document is built by appends, whatever the user's rights",
    "collections/slice_edits.ts",
    " && this.#mayAppend",
    "",
    "a user with only JSON.SET cannot restore",
  ]]),
  ...mutantsOf("core/bulk", { test: "tests/unit/archive/rebuilt_test.ts", filter: "rows wait" }, [[
    "each run of a merge has a whole window",
    "runs.ts",
    "total / runs.length",
    "total",
    "the memory of a restore grows with its rounds",
  ]]),
  ...mutantsOf("core/bulk", { test: "tests/unit/bulk/page_order_test.ts", filter: "zset" }, [[
    "a sorted set is loaded by small commands",
    "collections/page_order.ts",
    "yield* this.#joined.take(entry)",
    "yield entry",
    "most members rewrite a page",
  ]]),
];

const LEFT_OUT = mutantsOf("commands", {
  test: "tests/unit/bulk/restore_test.ts",
  filter: "no database for",
}, [[
  "a restore does not check the number of databases",
  "restore/keys.ts",
  " && !lacksDatabases",
  "",
  "it stops halfway, at a key that it could have named first",
]]);

export const RESTORE_MUTANTS: readonly Mutant[] = [
  ...LOADING,
  ...PARTS,
  ...HEAD,
  ...KEPT_ROWS,
  ...COSTS,
  ...LEFT_OUT,
];
