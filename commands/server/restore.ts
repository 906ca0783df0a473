/** `kv server --restore-from`: the machine that owns slot 0 loads the cut that the ring names, and the others wait. */

import { openSource } from "./founding.ts";
import type { ServerContext } from "./context.ts";
import { copyTimeoutMs } from "../bulk/options.ts";
import { withProgressLines } from "../bulk/progress.ts";
import { downloadMoment } from "../restore/archive.ts";
import { checkSaved, Restore, type RestoreOptions } from "../restore/keys.ts";
import { restoreUsers } from "../restore/users.ts";
import type { Archive } from "../../core/archive/reading/archive.ts";
import { Catalog } from "../../core/archive/reading/catalog.ts";
import { momentToLoad } from "../../core/archive/restore/founding.ts";
import { AS_THEY_ARE } from "../../core/bulk/load.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { KvError, messageOf, reasonOf } from "../../core/platform/errors.ts";
import { shellWord } from "../../core/platform/shell_word.ts";
import { systemClock } from "../../core/platform/system.ts";
import { otherLoader } from "../../core/ring/loading.ts";
import { ownerAddress } from "../../core/ring/ring.ts";
import { isOutage } from "../../core/router/replay.ts";
import { asLoader } from "../../core/server/loader.ts";
import { ringOf, type ServerParts } from "../../core/server/parts.ts";
import type { DeclaredUsers } from "../../core/server/users.ts";
import type { Loading } from "../../proto/gen/kv/v1/ring.ts";
import { TidyPacer } from "../../core/platform/memory/system.ts";

const POLL_MS = 50;
const RETRY_MS = 2000;
/** The longest slice of a restore's work. The node in this thread must answer its peers between slices. */
const SLICE_MS = 10;

/**
 * Loads the archive of `--restore-from`, or waits while another machine does. Resolves when the cluster is no longer
 * loading.
 *
 * @throws KvError `refused` if this machine cannot load, and waiting would not help
 */
export async function finishRestore(
  plan: ServerContext,
  parts: ServerParts,
  declared: DeclaredUsers,
  signal: AbortSignal,
): Promise<void> {
  const { node } = parts;
  const { io, directory } = plan;
  const url = ringOf(parts).loading?.source;
  if (url === undefined) return;
  const archive = await openSource(plan);
  if (archive === undefined) {
    throw new KvError(
      "refused",
      `the cluster has not finished its restore: start this machine with --restore-from ${shellWord(url)}`,
    );
  }
  io.err(`the cluster refuses clients until it has loaded ${url}`);
  for (;; await systemClock.sleep(POLL_MS)) {
    const ring = ringOf(parts);
    signal.throwIfAborted();
    if (ring.loading === undefined) return;
    if (ownerAddress(ring, 0) !== node.address) continue;
    try {
      await load(plan, parts, declared, archive, ring.loading, signal);
    } catch (error) {
      signal.throwIfAborted();
      const cause = causeOf(error);
      if (!isOutage(cause) && reasonOf(cause) !== "other-loader") {
        const way =
          `Start again to retry. To choose another moment, first delete ${directory} on all machines`;
        throw new KvError("refused", `${url} was not loaded: ${messageOf(cause)}. ${way}`, {}, { cause });
      }
      io.err(`warning: the load was interrupted, and begins again: ${messageOf(cause)}`);
      await systemClock.sleep(RETRY_MS);
    }
  }
}

/** Makes one attempt to load the archive's cut. It overwrites what earlier attempts have written. */
async function load(
  plan: ServerContext,
  parts: ServerParts,
  declared: DeclaredUsers,
  archive: Archive,
  loading: Loading,
  signal: AbortSignal,
): Promise<void> {
  const options: RestoreOptions = {
    io: withProgressLines(plan.io),
    skips: false,
    skipAdvice: "kv restore --skip, into a cluster that was started empty,",
    replaces: loading.loader !== "",
    isVerbose: false,
    timeoutMs: copyTimeoutMs(plan),
    scope: AS_THEY_ARE,
    keepsRemainingTtls: false,
  };
  const { io } = options;
  using scratch = new ScratchFile(() => openNameless(plan.directory));
  const pacer = new TidyPacer(systemClock, SLICE_MS, signal);
  const catalog = await Catalog.open(archive);
  const saved = await downloadMoment(io, catalog, await momentToLoad(catalog, loading), { scratch, pacer });
  const summary = await checkSaved(options, saved);
  const logins = await catalog.logins();
  if (ownerAddress(ringOf(parts), 0) !== parts.node.address) throw otherLoader();
  await asLoader(parts, loading.loader, async (client) => {
    const users = { io, noun: saved.noun, addsMissing: true, hasTls: false };
    using restore = await Restore.prepare(options, client, saved, summary);
    await restore.write(() => restoreUsers(users, client, summary));
    await declared.restore(parts, client, logins);
  });
}

/** Returns the error that has stopped a load partway, without its wrapper, whose advice is for `kv restore`. */
function causeOf(error: unknown): unknown {
  return error instanceof KvError && error.code === "outcome-unknown" && error.cause instanceof KvError
    ? error.cause
    : error;
}
