/** `kv server` as a process: its directory, log file and PID file. */

import { existsSync } from "@std/fs";
import { resolve } from "node:path";
import { COMMAND_LINE } from "../conf/syntax.ts";
import { pathOf, type Plan, wrongDirective } from "./plan.ts";
import { RECORD } from "./store.ts";
import { systemDisk } from "../../platform/disk.ts";
import { KvError, messageOf, quietly } from "../../platform/errors.ts";
import { type Cancel, DiskError } from "../../platform/ports.ts";
import { redirectLogs } from "../../platform/system.ts";
import { hideUserData } from "../../platform/user_data.ts";

/** The mode of a new log file. The log names keys, users and clients, so only a group may read it too. */
const LOG_MODE = 0o640;

/**
 * Creates and locks kv's data directory within `dir`, and returns the function that unlocks it. A missing `dir` is
 * created only if the command line names it, since one that redis.conf names may be a disk that is not mounted. That
 * function also removes a new data directory that has got nothing but its record, as after a refused start.
 */
export function holdDirectory(plan: Plan): Cancel {
  const { conf: { dir }, instance, places, directory } = plan;
  if (places.get("dir") !== COMMAND_LINE && !existsSync(dir)) {
    throw wrongDirective(plan, "dir", `there is no directory ${dir}. Create it, or name another with --dir`);
  }
  try {
    const isNew = !existsSync(directory);
    systemDisk.makeDirectory(dir);
    systemDisk.makeDirectory(directory);
    systemDisk.syncDirectoryNow(dir);
    const unlock = systemDisk.lock(directory, () => {});
    return () => {
      if (isNew) quietly(() => removeIfUnused(directory));
      unlock();
    };
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "locked")) {
      throw wrongDirective(plan, "dir", messageOf(error));
    }
    throw new KvError(
      "refused",
      `kv server is already running on ${resolve(dir)}. Stop it, or give another --dir or --${
        instance.usesLog ? "appendfilename" : "dbfilename"
      }`,
    );
  }
}

function removeIfUnused(directory: string): void {
  if (systemDisk.list(directory).every((name) => name === RECORD)) {
    Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Redirects the logs to `logfile`. Each line reopens the file, so that it can be rotated. If that fails, as without
 * free descriptors, the line goes to the file that is still open.
 */
export function openLog(plan: Plan): void {
  if (plan.conf["hide-user-data-from-log"] === "yes") hideUserData();
  const path = pathOf(plan, "logfile");
  if (path === undefined || /^\/dev\/std(out|err)$/.test(path)) return;
  const open = () => Deno.openSync(path, { append: true, create: true, mode: LOG_MODE });
  let file: Deno.FsFile;
  try {
    file = open();
  } catch (error) {
    throw wrongDirective(plan, "logfile", `${messageOf(error)}. --logfile "" logs to standard error`);
  }
  redirectLogs((line) => {
    const reopened = quietly(open);
    if (reopened !== undefined) {
      file.close();
      file = reopened;
    }
    const bytes = new TextEncoder().encode(`${line}\n`);
    for (let done = 0; done < bytes.length;) done += file.writeSync(bytes.subarray(done));
  });
}

/**
 * Writes `pidfile`, and returns the function that removes it. As in Redis, the server also runs if the file cannot be
 * written.
 */
export function writePid(plan: Plan): Cancel {
  const path = pathOf(plan, "pidfile");
  if (path === undefined) return () => {};
  try {
    Deno.writeTextFileSync(path, `${Deno.pid}\n`);
    return () => quietly(() => Deno.removeSync(path));
  } catch (error) {
    plan.io.err(`warning: ${wrongDirective(plan, "pidfile", messageOf(error)).message}`);
    return () => {};
  }
}
