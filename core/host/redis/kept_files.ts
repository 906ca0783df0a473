/** Where the files of Redis stay when kv replaces them. */

import { systemDisk } from "../../platform/disk.ts";

/** The suffix of a kept file. It does not end in `.rdb`, so that a job that copies `*.rdb` takes no stale data. */
export const KEPT_SUFFIX = ".before-kv";

/** Returns a free path under which to keep this file or directory. */
export function keptPathOf(path: string): string {
  let keptAt = path + KEPT_SUFFIX;
  for (let number = 2; systemDisk.exists(keptAt); number++) keptAt = `${path}${KEPT_SUFFIX}.${number}`;
  return keptAt;
}
