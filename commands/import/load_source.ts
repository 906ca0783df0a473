/** Loads a source that can be read twice: once to check all its keys, and once to put them. */

import { loadIndexes } from "../backup/indexes.ts";
import { loadLibraries } from "../backup/libraries.ts";
import { keyListFor, type LoadOptions } from "../bulk/options.ts";
import { withRoom } from "../bulk/room.ts";
import { Target } from "../bulk/target.ts";
import { Bar } from "../framework/bar.ts";
import { UsageError } from "../framework/command.ts";
import type { KeyList } from "../../core/bulk/key_list.ts";
import { isEverything, type Scope } from "../../core/bulk/listing.ts";
import { placeOf } from "../../core/bulk/load.ts";
import { BulkPut } from "../../core/bulk/put.ts";
import type { Source, SourceKey, SourceOptions } from "../../core/bulk/source.ts";
import type { Client } from "../../core/client/api.ts";
import { checkMayReplace } from "../../core/bulk/selection.ts";
import { KvError } from "../../core/platform/errors.ts";

/**
 * Returns the callbacks by which a source warns the user, once for each text. With --replace, keys that may have been
 * missed are an error.
 */
export function warningsFor({ io, replaces }: LoadOptions): Pick<SourceOptions, "warn" | "warnOfMissedKeys"> {
  const warned = new Set<string>();
  const warn = (text: string) => {
    if (!warned.has(text)) io.err(`warning: ${text}`);
    warned.add(text);
  };
  const warnOfMissedKeys = (text: string) => {
    if (replaces) throw new KvError("refused", `${text}. So --replace deletes nothing`);
    warn(text);
  };
  return { warn, warnOfMissedKeys };
}

export async function loadSource(
  options: LoadOptions,
  client: Client,
  source: Source,
  scope: Scope,
): Promise<void> {
  const { io, skips } = options;
  using target = await Target.open(options, client, scope);
  const rejected = keyListFor(options);
  const total = await inspect(options, source, target, rejected);
  if (options.replaces) checkMayReplace(source.selection?.(), scope);
  const skipped = keyListFor(options);
  const differing = keyListFor(options);
  const fits = (key: SourceKey) => target.admission.obstacle(key) === undefined;
  async function* keys(): AsyncGenerator<readonly SourceKey[]> {
    let count = 0;
    for await (const group of source.read(fits)) {
      options.onProgress?.(Math.min(1, count / Math.max(1, total)));
      for (const key of group) {
        if (key.part?.isLast ?? true) count++;
        if (key.difference !== undefined && fits(key)) differing.add(placeOf(key), key.difference);
      }
      yield group;
    }
  }
  const puts = new BulkPut(target.to, new Bar(io, total));
  await loadLibraries(options, target.to, source.libraries?.() ?? []);
  const write = async () => {
    await puts.run(target.entries(keys(), (key, obstacle) => skipped.add(placeOf(key), obstacle)));
    differing.print();
    if (differing.count > 0) io.err(`warning: ${differing.count} keys differ from the source in these ways`);
    if (!skipped.readsAs(rejected)) skipped.print();
    if (skipped.count > 0 && !skips) {
      throw new KvError(
        "invalid",
        `${skipped.count} keys changed after the first pass, and cannot be stored`,
      );
    }
    await target.extraKeys.settle(puts);
    await loadIndexes(options, target.to, source.indexes?.() ?? [], "keep");
  };
  const isWhole = isEverything(scope);
  try {
    await withRoom(options, client, {
      isWhole,
      redisBytes: () => source.redisBytes?.(),
      masterLimits: source.masterLimits,
    }, write);
  } catch (error) {
    throw puts.interruptedBy(error, "To finish, run the import again");
  }
  reportLoad(options, puts, skipped);
}

/**
 * Runs the first pass, which checks all keys, and resolves with their number. Rejects if some cannot be stored and are
 * not to be skipped.
 */
async function inspect(
  options: LoadOptions,
  source: Source,
  { admission }: Target,
  rejected: KeyList,
): Promise<number> {
  using bar = new Bar(options.io, 0);
  const total = await admission.inspect(
    source.inspect(),
    rejected,
    (_, keys) => bar.show(keys, keys, " checked"),
  );
  bar.end();
  checkRejected(options, rejected, total);
  return total;
}

/** Names the keys that the cluster cannot store, and throws unless they are to be skipped. */
export function checkRejected({ skips, skipAdvice }: LoadOptions, rejected: KeyList, total: number): void {
  rejected.print();
  if (rejected.count === 0 || skips) return;
  throw new UsageError(
    `this cluster cannot store ${rejected.count} of ${total} keys. Nothing was put; ${skipAdvice} leaves them out`,
  );
}

export function reportLoad({ io }: LoadOptions, puts: BulkPut, skipped: KeyList): void {
  if (skipped.count > 0) io.err(`${skipped.count} keys were skipped`);
  io.err(`${puts.written} keys were put`);
}
