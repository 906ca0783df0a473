/** Mutants of flushes, and of the WATCH of absent keys. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

const inStorage = (rows: readonly Row[]) =>
  mutantsOf("core/storage", { test: "tests/unit/storage/floors_test.ts" }, rows);
const inCluster = (filter: string, rows: readonly Row[]) =>
  mutantsOf("core", { test: "tests/unit/txn/flush_test.ts", filter }, rows);
const inWatches = (filter: string, rows: readonly Row[]) =>
  mutantsOf("core", { test: "tests/unit/txn/watch_test.ts", filter }, rows);

export const FLUSH_MUTANTS: readonly Mutant[] = [
  ...inStorage([[
    "flush: lookups ignore the floor",
    "committed_rows.ts",
    "return state.isFlushed(row) ? -1 : row;",
    "return row;",
    "flushed keys are read",
  ], [
    "flush: a restart forgets the floors",
    "entries/slot_state.ts",
    "this.#recount(db, this.#storedFloor(db));",
    "this.#recount(db, 0);",
    "flushed keys come back",
  ], [
    "flush: a replayed floor counts newer rows as flushed",
    "entries/slot_state.ts",
    "floor === lsn && lsn > this.fuzzyThroughLsn",
    "floor === lsn",
    "a new replica counts and lists too few keys",
  ], [
    "flush: a watched key's own bucket hides a flush",
    "entries/deletes.ts",
    "own.lsn > flushedVersion",
    "own.lsn > -1 + 0 * flushedVersion",
    "EXEC misses a key that was created and flushed",
  ], [
    "flush: a sweep counts as a delete",
    "entries/entries.ts",
    "outcome === Outcome.Swept &&",
    "outcome === -1 &&",
    "EXEC returns null for a key that was absent throughout",
  ]]),
  ...inCluster("before its sweep", [[
    "flush: later writes share the floor's record",
    "txn/staged/parts.ts",
    "name[0] === spaceCode(Space.Floors)",
    "name[0] === -1",
    "counts are wrong, and a moved collection loses its pages",
  ], [
    "flush: its unit still sees stored keys",
    "txn/worker/databases.ts",
    "this.stored.hide(slot, db);",
    "",
    "a script reads a key that it has flushed",
  ], [
    "flush: the floor goes before its last row",
    "node/sweeper.ts",
    "< view.flushedIn(db)) break;",
    "< 0) break;",
    "flushed keys come back",
  ]]),
  ...inCluster("replaces a flushed hash", [[
    "flush: a write leaves the pages of a flushed collection",
    "replication/appender.ts",
    "if (type !== RowType.String) this.sweep(",
    "if (type < 0) this.sweep(",
    "the disk fills",
  ]]),
  ...inCluster("moves away", [[
    "flush: the floor precedes its unit's own deletes",
    "txn/worker/rows.ts",
    "if (effect.space !== db) continue;",
    "if (effect.space >= 0) continue;",
    "a moved collection loses its pages",
  ]]),
  ...inCluster("raised as the sweep ends", [[
    "flush: a sweep removes an uncommitted floor",
    "node/sweeper.ts",
    "if (!isRaised) effects",
    "effects",
    "the second flush is undone",
  ]]),
  ...inCluster("a backup waits", [[
    "flush: a single slot is cut before its sweep",
    "node/stream_cut.ts",
    "const { hasFloors } = engine.slot(slot);",
    "const hasFloors = engine === undefined;",
    "a backup has half of a flush",
  ], [
    "flush: a hold notes its cut before the sweep",
    "node/holds.ts",
    "=> this.engine.slot(slot).hasFloors);",
    "=> slot < 0);",
    "a backup has half of a flush",
  ]]),
  ...inCluster("makes room", [[
    "flush: flushed keys count against maxmemory",
    "node/eviction/eviction.ts",
    "if (hasFloors) return ROW_COST_BYTES * keys;",
    "",
    "writes are refused, or keys evicted, after a flush",
  ]]),
  ...inCluster("starts no thread", [[
    "flush: a short one goes straight to a thread",
    "txn/execution/run.ts",
    " && rows.scanned === undefined",
    "",
    "each flush or multi-slot scan after a pause starts a thread",
  ]]),
  ...mutantsOf("core/txn", { test: "tests/unit/txn/delegation_test.ts", filter: "without foreign effects" }, [
    [
      "a local record forgets delivered outbox rows",
      "pending/commit.ts",
      "outbox.length === 0 ? own",
      "foreign.size === 0 ? own",
      "outbox rows stay until the next owner",
    ],
  ]),
  ...inWatches("deletes of other keys", [[
    "watch: an absent key shares its bucket",
    "storage/committed_rows.ts",
    "this.intact(slot).deletes.watch(",
    "if (slot < 0) this.intact(slot).deletes.watch(",
    "EXEC returns null for another key's delete",
  ], [
    "watch: EXEC believes a replica",
    "txn/execution/run_rows.ts",
    "if (isCertain) return false;",
    "return isCertain && false;",
    "EXEC returns null for another key's delete",
  ]]),
  ...inWatches("come and gone", [[
    "watch: a key's own bucket misses its delete",
    "storage/entries/deletes.ts",
    "if (own !== undefined) own.lsn = lsn;",
    "",
    "EXEC misses a key that has come and gone",
  ]]),
  ...mutantsOf(
    "core/txn",
    { test: "tests/unit/txn/databases_test.ts", filter: "scanned keys keep changing" },
    [[
      "a sliced run does not notice keys that it has scanned for",
      "execution/sliced_run.ts",
      "this.#state.scanned = run.rows.scanned;",
      "",
      "a script sees phantoms",
    ]],
  ),
];
