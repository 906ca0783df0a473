/** The sources of a release, from git's history. */

import { existsSync, symlinkSync } from "node:fs";

const PROJECT = `${import.meta.dirname}/../..`;

/** Unpacks the release below `directory`, and returns its tree. `scripts/kv` there runs it. */
export async function checkOut(release: string, directory: string): Promise<string> {
  const tree = `${directory}/${release}`;
  const script = 'mkdir "$1" && git archive "$0" | tar -x -C "$1"';
  const { success } = await new Deno.Command("sh", { args: ["-c", script, release, tree], cwd: PROJECT })
    .output();
  if (!success) throw new Error(`git has no commit ${release}`);
  if (existsSync(`${PROJECT}/.tools`)) symlinkSync(`${PROJECT}/.tools`, `${tree}/.tools`);
  return tree;
}
