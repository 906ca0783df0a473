/** Decides how a cluster without data begins: empty, by loading an archive or a file of Redis, or not at all. */

import type { Plan } from "./plan.ts";
import { refuseTyped } from "../framework/command.ts";
import type { Archive } from "../../core/archive/reading/archive.ts";
import { type At, parseAt } from "../../core/archive/reading/at.ts";
import { parseLocation } from "../../core/archive/store/location.ts";
import { createRingUnlessPresent, pathsBelow } from "../../core/cluster/registry.ts";
import type { Coordinator } from "../../core/coordination/coordinator.ts";
import { KvError } from "../../core/platform/errors.ts";
import { shellWord } from "../../core/platform/shell_word.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { ringToJson } from "../../core/ring/document.ts";
import { clusterSettingsOf, createRing } from "../../core/ring/ring.ts";
import type { Loading } from "../../proto/gen/kv/v1/ring.ts";

/** A wrong flag is refused at every start, not only on the day when it is needed. @throws KvError `invalid`, UsageError */
export function checkRestoreFlags({ flags, typed }: Plan): void {
  const url = flags.text("restore-from");
  if (url === undefined) {
    return refuseTyped(typed, ["at", "restore-key"], (flag) => `${flag} needs --restore-from`);
  }
  parseLocation(url);
  atOf(flags);
}

/** The archive of `--restore-from`. Only a founding and a load read its key file, so that may be gone afterwards. */
export async function openSource({ flags, config }: Plan): Promise<Archive | undefined> {
  const url = flags.text("restore-from");
  return url === undefined ? undefined : await open(url, flags.text("restore-key") ?? config.archiveKey);
}

async function open(url: string, keyFile: string): Promise<Archive> {
  const { openArchive } = await import("../../core/archive/open.ts");
  return openArchive(url, keyFile === "off" ? undefined : keyFile);
}

function atOf(flags: Plan["flags"]): At {
  return parseAt(flags.text("at") ?? "latest", systemClock.wallMs());
}

function namesArchive({ config, typed }: Plan): boolean {
  return config.archive !== "off" || "restore-from" in typed;
}

/**
 * To be asked just before the first ring of a cluster without data is written. Resolves with what that cluster must load.
 *
 * @throws KvError if the cluster must not begin
 */
export async function checkFounding(plan: Plan): Promise<Loading | undefined> {
  if (!namesArchive(plan)) return undefined;
  const { isInUse, loadingOf } = await import("../../core/archive/restore/founding.ts");
  const { archive, archiveKey } = plan.config;
  if (archive !== "off" && await isInUse(await open(archive, archiveKey))) {
    throw new KvError(
      "refused",
      `this would be a new cluster, but ${archive} has the archive of an earlier one. If that cluster's data ` +
        `are not lost, check --dir. To restore them, start with --restore-from ${shellWord(archive)} ` +
        "--archive NEW_URL, since each cluster needs an archive of its own. To start empty, only change --archive",
    );
  }
  const source = await openSource(plan);
  return source && await loadingOf(source, atOf(plan.flags));
}

/**
 * For a machine without data whose master would otherwise write the first ring: one that runs no ZooKeeper.
 *
 * @param redisFile a file of Redis that the server is going to load
 */
export async function foundUnlessPresent(
  plan: Plan,
  coordinator: Coordinator,
  master: string,
  redisFile: string | undefined,
): Promise<void> {
  if (!namesArchive(plan) && redisFile === undefined) return;
  const { config } = plan;
  const paths = pathsBelow(config.root);
  const session = await coordinator.open();
  try {
    if (await session.get(paths.ring) !== undefined) return;
    const ofFile = redisFile === undefined
      ? undefined
      : { source: redisFile, cut: 0, cutHash: "", loader: "" };
    const loading = await checkFounding(plan) ?? ofFile;
    if (loading === undefined) return;
    const ring = createRing(
      clusterSettingsOf(config),
      systemRandom.uuid(),
      master,
      systemRandom.uuid(),
      config,
    );
    await createRingUnlessPresent(session, paths, ringToJson({ ...ring, loading }));
  } finally {
    await session.close();
  }
}
