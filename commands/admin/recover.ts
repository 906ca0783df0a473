/** `kv admin recover`: lets the survivors of `kv server --peers` go on without the machines that are lost. */

import { existsSync } from "@std/fs";
import { basename, resolve } from "node:path";
import { RESTART_ALONE } from "./drain.ts";
import { operatorName, TEARS_TRANSACTIONS } from "./rescue.ts";
import { confirmed, untilDone } from "./steps.ts";
import { type Context, ExitCode, printOutcome, UsageError } from "../framework/command.ts";
import { isStoreName, STORE_NAME } from "../../core/host/server/store.ts";
import type { ClusterStatus } from "../../core/client/api.ts";
import { readSavedRing } from "../../core/cluster/rings.ts";
import { MemberFiles } from "../../core/membership/member_files.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, quietly } from "../../core/platform/errors.ts";
import { type Cancel, DiskError } from "../../core/platform/ports.ts";
import { sameRef } from "../../core/ring/ring.ts";
import type { RecoveryPlan } from "../../proto/gen/kv/v1/admin.ts";

const MAY_BE_STALE =
  "A survivor cannot know whether it is stale: every acknowledged write that only the missing\n" +
  "machines have is lost. Clients may have read such writes.";

const AFTER_RECOVERY =
  "If one of them comes back, it joins, and quarantines what the survivors lacked in aside/ of its data directory.";

const AFTER_GOING_ALONE =
  "A machine that comes back does not join. It serves nothing once it has reached the survivor at its present address.\n" +
  "Two that come back and cannot reach the survivor serve their old data, as a second cluster. So keep them from\n" +
  "starting. Keep their directories until you know that you need none of their writes.";

export function recover(context: Context): Promise<number> {
  const { args: [address], flags } = context;
  const directory = flags.text("dir");
  if ((address === undefined) === (directory === undefined)) {
    throw new UsageError(
      "name the survivor: its node's address as in kv status, or its stopped directory with --dir",
    );
  }
  if (!flags.boolean("accept-data-loss")) {
    throw new UsageError(
      "acknowledged writes that only the missing machines have will be lost permanently. If you accept that, add " +
        "--accept-data-loss. If not, start those machines on their directories",
    );
  }
  return directory === undefined ? recoverRunning(context, address!) : recoverStopped(context, directory);
}

async function recoverRunning(context: Context, address: string): Promise<number> {
  const { flags, io } = context;
  const client = await context.connect(address);
  const isAlone = flags.boolean("alone");
  const request = { isConfirmed: false, missing: [], isAlone, by: operatorName(flags) };
  const plan = await client.admin.recover(request);
  if (!await confirmed(context, explanationOf(plan, isAlone))) return ExitCode.notFound;
  await client.admin.recover({ ...request, isConfirmed: true, missing: plan.missing });
  if (!isAlone) await untilDone(() => client.status(), (status) => leftToRecover(status, plan), io);
  const next = isAlone
    ? RESTART_ALONE
    : "Writes need a second machine: start the other machines, empty or on their old directories";
  printOutcome(context, { ...plan }, `recovered from ${plan.survivors.join(" and ")}. ${next}\n`);
  return ExitCode.done;
}

function explanationOf({ survivors, missing }: RecoveryPlan, isAlone: boolean): string {
  return [
    `The cluster will go on with the data of ${survivors.join(" and ")}.`,
    `Missing: ${missing.join(", ") || "none"}.`,
    MAY_BE_STALE,
    "Go on only if the missing machines have stopped. Two that are merely cut off still serve, as a second cluster.",
    isAlone ? AFTER_GOING_ALONE : AFTER_RECOVERY,
    "In a multi-slot cluster:",
    TEARS_TRANSACTIONS,
  ].join("\n");
}

function leftToRecover({ ring, servers }: ClusterStatus, { survivors }: RecoveryPlan): string | undefined {
  const replies = servers.flatMap(({ reply }) => reply ?? []);
  const nodes = replies.filter(({ role, address }) => role !== "master" && survivors.includes(address));
  const isConnected = nodes.length > 0 && nodes.every(({ coordinator }) => coordinator === "connected");
  if (ring === undefined || !isConnected) return "waiting for the survivors to form a cluster";
  const isServed = (slot: number) =>
    replies.some(({ node, slots }) =>
      sameRef(node, ring.slots[slot]!.owner) && slots.some((each) => each.slot === slot && each.serving)
    );
  const left = [...ring.slots.keys()].filter((slot) => !isServed(slot)).length;
  return left === 0 ? undefined : `waiting for ${left} of ${ring.slots.length} slots to be served`;
}

/**
 * Returns the path of the only store in `dir`, or `dir` itself if that is a store.
 *
 * @throws KvError `refused` if `dir` has several stores
 */
function storeAt(dir: string): string {
  const names = (quietly(() => systemDisk.list(dir)) ?? []).filter(isStoreName);
  if (names.length > 1) {
    throw new KvError(
      "refused",
      `${dir} has several stores: ${names.join(", ")}. Name one of them with --dir`,
    );
  }
  const isStore = names.length === 0 && isStoreName(basename(resolve(dir)));
  return isStore ? resolve(dir) : resolve(dir, names[0] ?? STORE_NAME);
}

/**
 * Turns a stopped machine's directory into that of a standalone server. `dir` is the --dir of `kv server`, on the
 * survivor's volume or a snapshot of it.
 */
async function recoverStopped(context: Context, dir: string): Promise<number> {
  const directory = storeAt(dir);
  const files = new MemberFiles(systemDisk, directory);
  files.checkNotDrained();
  if (!files.isMember()) {
    const what = existsSync(directory)
      ? "is a standalone server's, and needs no recovery"
      : "has no directory kv-server";
    throw new KvError("refused", `${dir} ${what}. Name the --dir of a machine that ran with --peers`);
  }
  const unlock = lockStopped(directory);
  try {
    checkRing(directory);
    const outcome = `${dir} will become the directory of a standalone server.`;
    const explanation = [outcome, MAY_BE_STALE, AFTER_GOING_ALONE].join("\n");
    if (!await confirmed(context, explanation)) return ExitCode.notFound;
    files.markAlone(operatorName(context.flags));
  } finally {
    unlock();
  }
  printOutcome(context, { directory }, "recovered. Start kv server on this directory, without --peers\n");
  return ExitCode.done;
}

/**
 * Throws unless the directory has a readable ring. Without one, a directory that is set to run alone could start
 * neither alone nor with its peers.
 */
function checkRing(directory: string): void {
  if (quietly(() => readSavedRing(systemDisk, `${directory}/node`)) !== undefined) return;
  throw new KvError(
    "refused",
    `${directory}/node/ring.json is missing or corrupt, so nothing was done. Name the directory of another ` +
      "machine, or start this one with its --peers, which have that file too",
  );
}

function lockStopped(directory: string): Cancel {
  try {
    return systemDisk.lock(directory, () => {});
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "locked")) throw error;
    const path = resolve(directory);
    throw new KvError("refused", `kv server is running on ${path}. Stop it, or name its node's address`);
  }
}
