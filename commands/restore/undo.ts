/** Lets a restore be undone: the cluster's own archive marks the moment before it. */

import type { Restore } from "./keys.ts";
import type { Context } from "../framework/command.ts";
import { KvError } from "../../core/platform/errors.ts";
import { shellWord } from "../../core/platform/shell_word.ts";

const MARK = "before-restore";
/** The undo must cover the same keys, and reach the same cluster. */
const REPEATED_FLAGS = ["only", "db", "archive-key", "addr", "tls", "cfg"];

/**
 * Resolves when the mark is stored, and prints the command that goes back to it. It does nothing if the cluster has no
 * archive.
 *
 * @throws KvError if there is no mark, although the restore would overwrite keys
 */
export async function markForUndo({ io, flags, typed }: Context, restore: Restore): Promise<void> {
  const { client } = restore.target.to;
  if (flags.text("mark") === "no" || (await client.ring()).archiving === undefined) return;
  try {
    const mark = await client.admin.archive({ action: "mark", name: MARK });
    if (mark === undefined) return;
    const repeated = REPEATED_FLAGS.flatMap((name) => name in typed ? [`--${name}`, `${typed[name]}`] : []);
    const words = ["kv", "restore", mark.url, "--at", `${mark.cut}`, "--replace", ...repeated];
    io.err(`to undo this restore: ${words.map(shellWord).join(" ")}`);
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    const problem =
      `this restore could not be undone, since the archive has not stored a mark: ${cause.message}`;
    if (!restore.options.replaces || restore.presentKeys === 0) return io.err(`warning: ${problem}`);
    const code = cause.code === "outcome-unknown" ? "unavailable" : cause.code;
    throw new KvError(code, `${problem}. Nothing was restored. To go on without a mark, add --mark no`, {}, {
      cause,
    });
  }
}
