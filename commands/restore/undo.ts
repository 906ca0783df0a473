/** Lets a restore be undone: the cluster's own archive marks the moment before it. */

import type { Restore } from "./keys.ts";
import { commandBackTo } from "../archive/copyable.ts";
import type { Context } from "../framework/command.ts";
import type { NamedArchive } from "../../core/archive/reading/commands.ts";
import { KvError } from "../../core/platform/errors.ts";

const MARK = "before-restore";

/**
 * Stores a named restore point (a mark) in the cluster's archive, and prints the command that undoes this restore by
 * going back to it. It does nothing if the cluster has no archive.
 *
 * @param source the archive that the restore reads, if it reads one
 * @throws KvError if no mark was stored, although the restore would overwrite keys
 */
export async function markForUndo(
  context: Context,
  restore: Restore,
  source: NamedArchive | undefined,
): Promise<void> {
  const { io, flags } = context;
  const { client } = restore.target.to;
  if (flags.text("mark") === "no" || (await client.ring()).archiving === undefined) return;
  try {
    const mark = await client.admin.archive({ action: "mark", name: MARK });
    if (mark === undefined) return;
    // The master's path of the key file may not exist on this machine.
    const typedKey = source?.url === mark.url ? source.keyFile : undefined;
    const archive = { url: mark.url, keyFile: typedKey ?? mark.keyFile };
    io.err(`to undo this restore: ${commandBackTo(context, archive, mark.cut)}`);
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    const problem =
      `this restore could not be undone, since the archive has not stored a mark: ${cause.message}`;
    if (!restore.options.replaces || restore.presentKeys === 0) return io.err(`warning: ${problem}`);
    const code = cause.code === "outcome-unknown" ? "unavailable" : cause.code;
    throw new KvError(
      code,
      `${problem}. Nothing was restored. To go on without a mark, add --mark no`,
      {},
      { cause },
    );
  }
}
