/** Mutants of collections: their trees, their garbage, and what shows or copies them. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const BY_SEEDS = mutantsOf("core", { profile: "collections" }, [
  [
    "a count is not carried up",
    "keyspace/tree/tree.ts",
    "if (page === above) return;",
    "if (page.count > 0) return;",
    "ranks and lengths are wrong",
  ],
  [
    "a put over a collection leaves no garbage row",
    "replication/appender.ts",
    "return this.#replacing({ space, key, row, expired: false });",
    "return [{ space, key, row, expired: false }];",
    "its pages leak",
  ],
  [
    "a command that finds a collection expired leaves no garbage row",
    "txn/unit_rows.ts",
    "if (garbage !== undefined) this.#setInner(slot, Space.Garbage, garbage.name, garbage.value);",
    "",
    "its pages leak",
  ],
  [
    "RENAME to another slot leaves no garbage row",
    "keyspace/redis/rename.ts",
    "discardPages(session, from, db);",
    "",
    "the pages of the source leak",
  ],
  [
    "a copy has the ID of its original",
    "keyspace/tree/copy.ts",
    "const id = newId(source);",
    "const id = head.id;",
    "two keys of a slot share their pages",
  ],
]);

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  ...BY_SEEDS,
  ...mutantsOf("core", { test: "tests/unit/node/expiry_test.ts", filter: "an expired collection" }, [
    [
      "the expiry of a collection leaves no garbage row",
      "replication/appender.ts",
      "? replacing(effect, row) : []",
      "? [effect] : []",
      "its pages leak",
    ],
    [
      "a native read of an expired collection leaves no garbage row",
      "replication/appender.ts",
      "this.#replacing({ space, key, row: undefined, expired: true }), true",
      "[{ space, key, row: undefined, expired: true }], true",
      "its pages leak",
    ],
  ]),
  ...mutantsOf("core/keyspace/tree", { test: "tests/unit/txn/drafts_test.ts" }, [
    [
      "a draft changes its entries in place",
      "page_draft.ts",
      "? former.toSpliced(from, to - from, entries[0]!)",
      "? ((former as Cell[]).splice(from, to - from, entries[0]!), former)",
      "a rollback leaves a new value behind",
    ],
    [
      "a draft changes its counts in place",
      "page_draft.ts",
      "page.ranks.slice();",
      "page.ranks as number[];",
      "a rollback leaves wrong counts",
    ],
    [
      "a decoded page is found by its name",
      "recent_pages.ts",
      "this.#page?.bytes === bytes",
      "this.#page !== undefined",
      "a command reads a stale page",
    ],
  ]),
  ...mutantsOf("core/keyspace/tree", { test: "tests/unit/keyspace/tree_test.ts" }, [
    [
      "an entry that moves stays in its leaf",
      "tree.ts",
      "to > 0 && to < page.length",
      "to >= 0",
      "a member is out of order, and cannot be found",
    ],
  ]),
  ...mutantsOf("core/keyspace/tree", { test: "tests/unit/keyspace/wide_leaves_test.ts" }, [
    [
      "inner pages are wide",
      "capacity.ts",
      "if (height > 0) return asNarrow;",
      "",
      "each write logs far more bytes",
    ],
    [
      "a leaf that was thin before stays so",
      "merge.ts",
      "siblings <= THIN_SHARE ?",
      "siblings < 0 ?",
      "a collection that 0.9 has thinned keeps its pages",
    ],
    [
      "a write to a small tree looks for thin neighbors",
      "merge.ts",
      "treeCount < SPARSE_TREE_COUNT_MIN ||",
      "",
      "a write of a short field reads the long ones",
    ],
  ]),
  ...mutantsOf("core/keyspace", { test: "tests/unit/keyspace/range_removal_test.ts" }, [
    [
      "a pass over the index ignores a name's length",
      "tree/scores.ts",
      "return valueAt - nameAt - name.length;",
      "return 0;",
      "members with the score of a bound are lost from the index",
    ],
    [
      "a pass over the index loads long members",
      "tree/bulk.ts",
      "if (this.pages.isLong(page)) return splices;",
      "page = page.whole();",
      "a trim reads members that stay",
    ],
    [
      "what a pass leaves stays in the index",
      "redis/zsets/sorted_set.ts",
      "if (index.count > staying) yield*",
      "else yield*",
      "a range with a long member cannot be removed",
    ],
  ]),
  ...mutantsOf("core/lua", { test: "tests/unit/lua/guards_test.ts" }, [
    [
      "a run keeps the heap beyond its image",
      "machine.ts",
      "this.words.fill(0, (this.#heapStart + heap.length) / 4,",
      "this.words.subarray((this.#heapStart + heap.length) / 4,",
      "a bug in Lua's C code could show a script the data of the one before",
    ],
    [
      "a text is compared without its last bytes",
      "texts.ts",
      "let difference = recentWords[at]! ^ words[from]! & ~(-1 << (length << 3));",
      "let difference = 0;",
      "a script's command gets the key of another",
    ],
  ]),
  {
    name: "two garbage rows have one name",
    file: "core/keyspace/tree/garbage.ts",
    find: "pageName(id, subtrees[0]!.number)",
    replace: "pageName(id, 0)",
    why: "the pages of the first leak",
    // Only a trim of a tree with three levels makes a second row.
    test: "tests/unit/keyspace/lists_test.ts",
  },
  ...mutantsOf("core/node", { test: "tests/unit/node/other_rows_test.ts" }, [
    [
      "a watch shows pages",
      "watch_view.ts",
      "isWatched = this.spaces.includes(space) ||",
      "isWatched = this.spaces.includes(space) || space === Space.Pages ||",
      "a user sees members of any collection",
    ],
    [
      "a list shows the row of a collection",
      "listing.ts",
      "if (!isString && !types) return undefined;",
      "",
      "a released client takes it for a string",
    ],
  ]),
  {
    name: "a backup is cut in one round",
    file: "core/client/snapshot/cut.ts",
    find: "await Promise.all([...nodes].map(hold));",
    replace: "await Promise.all([...nodes].map((node) => hold(node).then(() => release(node))));\n" +
      "    return { positions, aheadMs, ...time, keys, heldMs: 0 };",
    why: "it has half of a transaction",
    test: "tests/unit/node/backup_test.ts",
  },
];
