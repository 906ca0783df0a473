/** Takes the access of other users from the files that an earlier release, or a copy, has left open. */

import { systemDisk } from "./disk.ts";
import { messageOf } from "./errors.ts";
import type { Log } from "./ports.ts";

const OWNER_BITS = 0o7700;
const OTHERS_BITS = 0o077;
/** The bit that marks a directory which all users share, such as /tmp. */
const STICKY_BIT = 0o1000;

/** The entries of a node's directory. The operator may keep other files there, which stay as they are. */
const NODE_ENTRY =
  /^(log|files|incoming|spool|damaged|aside|lock|probe|secrets|operator-password|declared-users|(checkpoint|(identity|ring|clocks|stopped)\.json)(\.\w+)*)$/;

/** Makes a node's directory private, with kv's files in it. */
export function tightenNode(directory: string, log: Log): void {
  tighten(directory, log, (name) => NODE_ENTRY.test(name));
}

/**
 * Makes a directory private if it exists, with all that is below it. It follows no symbolic link within the directory.
 * A failure is only logged, since a volume may belong to another user, or have no modes.
 *
 * @param isOwn says which entries of the directory itself are kv's. If it has others, it keeps its own mode
 */
export function tighten(directory: string, log: Log, isOwn = (_name: string) => true): void {
  const failures: unknown[] = [];
  const visit = (path: string, stat: typeof Deno.statSync, isIncluded: typeof isOwn): void => {
    try {
      const { mode, isSymlink, isDirectory } = stat(path);
      if (isSymlink) return;
      const names = isDirectory ? systemDisk.list(path) : [];
      for (const name of names.filter(isIncluded)) visit(`${path}/${name}`, Deno.lstatSync, () => true);
      if (mode === null || (mode & STICKY_BIT) !== 0 || !names.every(isIncluded)) return;
      if ((mode & OTHERS_BITS) !== 0) Deno.chmodSync(path, mode & OWNER_BITS);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) failures.push(error);
    }
  };
  visit(directory, Deno.statSync, isOwn);
  if (failures.length === 0) return;
  const text = "other users of this machine may be able to read some of kv's files. Give them to kv's user";
  log("warn", text, { directory, files: failures.length, error: messageOf(failures[0]) });
}
