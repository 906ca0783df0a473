/** Deletes the moments whose period has passed. */

import { headAtBeginning } from "./base_writer.ts";
import type { SessionContext } from "./context.ts";
import type { Base } from "../format/base.ts";
import { logName, PARTS } from "../format/names.ts";
import { firstOf } from "../reading/archive.ts";
import type { Catalog } from "../reading/catalog.ts";
import { missingParts } from "../reading/replay.ts";
import { listAll } from "../store/store.ts";

const DELETES_AT_ONCE = 16;
const BASES_MIN = 2;

type Context = Pick<SessionContext, "archive" | "keepMs" | "life" | "storeClock">;

/** The order of the deletes ensures that a moment which can be listed has all its objects, also after a crash. */
export async function deleteExpired(context: Context, catalog: Catalog): Promise<void> {
  const { archive } = context;
  const bases = await catalog.bases();
  const oldest = await oldestToKeep(context, catalog, bases);
  if (oldest !== undefined) {
    const manifests = (await archive.manifests()).filter(({ number }) => number < oldest.cut);
    for (const { name } of manifests.reverse()) await deleteAll(context, [name]);
    // A full round has no manifest. It counts as a base while it has its first object.
    for (const { first } of bases) if (first < oldest.first) await deleteAll(context, [logName(first)]);
    const log = await Array.fromAsync(archive.logFrom(oldest.first - 1), ({ name }) => name);
    await deleteAll(context, log.reverse());
  }
  await deleteOrphans(context, bases.filter(({ cut }) => cut >= (oldest?.cut ?? 0)));
}

/** The newest base before which all moments have expired, and that is whole. */
async function oldestToKeep(
  context: Context,
  catalog: Catalog,
  bases: readonly Base[],
): Promise<Base | undefined> {
  for (const base of bases.slice(0, bases.length - BASES_MIN + 1).reverse()) {
    if (
      await hasExpired(context, catalog, base) && (await missingParts(context.archive, base)).length === 0
    ) {
      return base;
    }
  }
  return undefined;
}

/** Whether the period of the base's first moment has passed, both by the times of cuts and by the store's clock. */
async function hasExpired(
  { archive, keepMs, storeClock }: Context,
  catalog: Catalog,
  base: Base,
): Promise<boolean> {
  const { atMs, keptUntilMs = 0 } = await catalog.cutOf(base);
  const periodMs = Math.max(keepMs, keptUntilMs - atMs);
  if (catalog.last.atMs < atMs + periodMs) return false;
  const [object] = await firstOf(archive.logFrom(base.cut, 1));
  return object?.number === base.cut && storeClock.nowMs() >= object.storedMs + periodMs;
}

/** Parts without a manifest may be of a base that is still being written, until two later bases exist. */
async function deleteOrphans(context: Context, kept: readonly Base[]): Promise<void> {
  const { archive } = context;
  const numbers = (await archive.manifests()).map(({ number }) => number);
  const used = new Set(await Promise.all(numbers.map(async (cut) => (await archive.manifest(cut)).id)));
  const orphans: string[] = [];
  for await (const { name } of listAll(archive.store, PARTS)) {
    const id = name.split("/")[1]!;
    const later = kept.filter(({ cut }) => cut > headAtBeginning(id));
    if (!used.has(id) && later.length >= BASES_MIN) orphans.push(name);
  }
  await deleteAll(context, orphans);
}

async function deleteAll({ archive, life }: Context, names: readonly string[]): Promise<void> {
  for (let at = 0; at < names.length; at += DELETES_AT_ONCE) {
    life.signal.throwIfAborted();
    await Promise.all(names.slice(at, at + DELETES_AT_ONCE).map((name) => archive.store.delete(name)));
  }
}
