/** The sources of a release, from git's history. */

import { existsSync, symlinkSync } from "node:fs";
import { basename } from "node:path";
import { COMMITS, type Release } from "./releases.ts";
import type { Client } from "../../core/client/api.ts";
import type { connect } from "../../core/client/connect.ts";
import { CLIENT_TIMEOUT_MS } from "../e2e/harness/process.ts";

const PROJECT = `${import.meta.dirname}/../..`;

/** Unpacks the release below `directory`, and returns its tree. `scripts/kv` there runs it. */
export function checkOut(release: Release, directory: string): Promise<string> {
  return checkOutCommit(COMMITS[release], `${directory}/${release}`);
}

/** The release that {@link checkOut} has unpacked into `tree`. */
export function releaseIn(tree: string): Release {
  return basename(tree) as Release;
}

/** Opens the native client of the release in `tree`, inside the test's process. `tls` is as in the settings. */
export async function openReleasedClient(
  tree: string,
  masters: readonly string[],
  tls?: string,
): Promise<Client & Disposable> {
  // Its imports resolve by today's import map, so load nothing but the client.
  const released: { connect: typeof connect } = await import(`${tree}/core/client/connect.ts`);
  const options = { timeoutMs: CLIENT_TIMEOUT_MS, logLevel: "error", ...tls && { tls } } as const;
  const client = released.connect(masters.join(), options);
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

/** Unpacks any commit into the new directory `tree`, and returns that. */
export async function checkOutCommit(commit: string, tree: string): Promise<string> {
  const script = 'mkdir "$1" && git archive "$0" | tar -x -C "$1"';
  const { success } = await new Deno.Command("sh", { args: ["-c", script, commit, tree], cwd: PROJECT })
    .output();
  if (!success) throw new Error(`git has no commit ${commit}`);
  if (existsSync(`${PROJECT}/.tools`)) symlinkSync(`${PROJECT}/.tools`, `${tree}/.tools`);
  return tree;
}
