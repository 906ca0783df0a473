/** `kv restore --dry-run`: names what a restore would create, change and delete. */

import type { Restore } from "./keys.ts";
import { type UserOptions, usersToAdd } from "./users.ts";
import { presentLibraries } from "../backup/libraries.ts";
import { presentIndexes, savedIndexes } from "../../core/bulk/indexes.ts";
import { type Catalog, encodeCatalog } from "../../core/keyspace/redis/search/catalog.ts";
import { excerpt } from "../../core/platform/text.ts";
import { Bar } from "../framework/bar.ts";
import type { SavedKey } from "../../core/bulk/backup/reader.ts";
import { savedLibraries } from "../../core/bulk/backup/saved_keys.ts";
import { difference, fieldDifferences } from "../../core/bulk/differences.ts";
import { Fingerprints } from "../../core/bulk/fingerprints.ts";
import { KeyList, keyName } from "../../core/bulk/key_list.ts";
import { isEverything } from "../../core/bulk/listing.ts";
import { entriesIn } from "../../core/bulk/live_entries.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { keyOfName, rowName, spaceOfName } from "../../core/keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../core/platform/bytes.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";
import { coversIndexes, warnOfMissingIndexes } from "./indexes.ts";

/** The two sides that a dry run compares: the keys in the cluster, and the saved ones. */
interface Sides {
  readonly present: Fingerprints;
  readonly saved: Fingerprints;
  /** The row names of the saved keys that would be left out. What the cluster has under them stays. */
  readonly skipped: ReadonlySet<string>;
  readonly expired: number;
  readonly functions: readonly SavedKey[];
}

export async function printDryRun(restore: Restore, users: UserOptions): Promise<void> {
  const { options: { io, scope }, target: { to }, summary } = restore;
  using scratch = new ScratchFile(openNameless);
  const sides = await readSides(restore, scratch);
  const totals = printKeys(restore, sides);
  await printDefinitions(restore, sides.functions);
  if (isEverything(scope)) {
    for (const { name } of await usersToAdd(users, to.client, summary)) io.out(`add the user ${name}\n`);
  }
  io.out(`${totals}\n`);
  io.err("nothing was written, because of --dry-run");
}

async function readSides(restore: Restore, scratch: ScratchFile): Promise<Sides> {
  const { options: { io, scope }, target: { to, admission }, summary } = restore;
  const present = new Fingerprints(scratch);
  const saved = new Fingerprints(scratch);
  const skipped = new Set<string>();
  const skip = ({ space = 0, key }: Pick<SavedKey, "space" | "key">) =>
    void skipped.add(rowName(space, readBinary(key)));
  summary.leftOut.named.forEach(skip);
  using bar = new Bar(io, isEverything(scope) ? summary.keys + restore.presentKeys : 0);
  let compared = 0;
  const add = (side: Fingerprints, entry: SavedKey) => {
    io.signal?.throwIfAborted();
    side.add(entry);
    if (entry.part?.isLast === false) return;
    compared++;
    bar.show(compared, compared, " read");
  };
  const keys = restore.selectedKeys();
  for await (const group of admission.admit(keys, skip)) {
    for (const entry of group) add(saved, entry);
  }
  for await (const entry of entriesIn(to.client, to, scope)) add(present, entry);
  return { present, saved, skipped, expired: keys.expired, functions: keys.functions };
}

/** Prints the keys that the restore would create, change, delete or keep, and returns the line with the totals. */
function printKeys({ options: { io, isVerbose, replaces } }: Restore, sides: Sides): string {
  const newList = () => new KeyList((line) => io.out(`${line}\n`), isVerbose);
  const lists = { create: newList(), change: newList(), delete: newList(), keep: newList() };
  const nowMs = systemClock.wallMs();
  const ofFields = fieldDifferences(sides.present, sides.saved, nowMs);
  let equal = 0;
  for (const [name, present, saved] of sides.present.beside(sides.saved)) {
    if (sides.skipped.has(name)) continue;
    const note = (verb: keyof typeof lists, what: string) =>
      lists[verb].add(`${verb} ${keyName(bytesFromBinary(keyOfName(name)), spaceOfName(name))}`, what);
    if (present === undefined) {
      note("create", `a ${saved!.type}`);
      continue;
    }
    if (saved === undefined) {
      note(replaces ? "delete" : "keep", `a ${present.type} that only the cluster has`);
      continue;
    }
    const how = difference(present, saved, nowMs, ofFields.get(name));
    if (how === undefined) equal++;
    else note(replaces ? "change" : "keep", how);
  }
  for (const list of Object.values(lists)) list.print();
  const others = [
    [lists.keep.count, "differ and would stay"],
    [equal, "are equal"],
    [sides.expired, "have expired"],
    [sides.skipped.size, "would be skipped"],
  ] as const;
  const details = others.filter(([count]) => count > 0).map(([count, what]) => `; ${count} ${what}`);
  const changes = `${lists.change.count} changed and ${lists.delete.count} deleted`;
  return `${lists.create.count} keys would be created, ${changes}${details.join("")}`;
}

/** Prints the function libraries and search indexes that the restore would create, change, delete or keep. */
async function printDefinitions(restore: Restore, rows: readonly SavedKey[]): Promise<void> {
  const { options, target: { to }, hasLibraries } = restore;
  const isWhole = isEverything(options.scope);
  if (isWhole) {
    const libraries = hasLibraries ? await presentLibraries(to.redis.callIn(0)) : new Map<string, string>();
    printChanges(options, "function library", libraries, savedLibraries(rows));
  }
  const indexes = savedIndexes(rows);
  if (!coversIndexes(options.scope)) return await warnOfMissingIndexes(options, to.client, indexes);
  const saved = textsOf(indexes);
  const present = hasLibraries ? await presentIndexes(to.client) : [];
  printChanges(
    options,
    "search index",
    textsOf(present.filter(({ name }) => isWhole || saved.has(name))),
    saved,
  );
}

/** The definition of each search index as text, by the index's name. */
function textsOf(indexes: Catalog): Map<string, string> {
  return new Map(indexes.map((index) => [index.name, encodeCatalog([index])]));
}

function printChanges(
  { io, replaces }: Restore["options"],
  noun: string,
  present: ReadonlyMap<string, string>,
  saved: ReadonlyMap<string, string>,
): void {
  for (const name of new Set([...saved.keys(), ...present.keys()])) {
    if (saved.get(name) === present.get(name)) continue;
    const replacing = saved.has(name) ? "change" : "delete";
    const verb = !present.has(name) ? "create" : replaces ? replacing : "keep";
    io.out(`${verb} the ${noun} ${excerpt(name)}\n`);
  }
}
