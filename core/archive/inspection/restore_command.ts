/** The command that users copy from a timeline. */

import { shellWord } from "../../platform/shell_word.ts";

/** It brings the running cluster back to the cut. `keyFile` is the file of keys, if the archive is encrypted. */
export function restoreCommand(url: string, cut: number | "CUT", keyFile: string | undefined): string {
  const key = keyFile === undefined ? [] : ["--archive-key", keyFile];
  return ["kv", "restore", url, ...key, "--at", String(cut), "--replace"].map(shellWord).join(" ");
}
