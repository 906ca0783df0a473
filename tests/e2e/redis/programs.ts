/** Starts the Redis clients that the tests use. */

import { assertEquals } from "@std/assert";
import { KvProcess, runKv } from "../harness/process.ts";
import { isIPv4 } from "node:net";

export function portOf(address: string): string {
  return address.split(":").at(-1)!;
}

/** What redis-cli prints for these arguments. */
export async function redisCli(args: readonly string[], stdin = ""): Promise<string> {
  const { code, out, err } = await runKv(args, { program: "redis-cli", stdin });
  assertEquals(code, 0, out + err);
  return out.trim();
}

/** Runs a program of this directory with the libraries of its lock file. */
export function startLibraries(file: string, ...ports: string[]): KvProcess {
  const here = import.meta.dirname!;
  const permissions = [
    `--allow-net=${["127.0.0.1", ...ports.filter(isIPv4)]}`,
    "--allow-env",
    "--allow-read",
    "--allow-sys",
  ];
  const args = [
    "run",
    "--quiet",
    "--config",
    `${here}/deno.json`,
    ...permissions,
    `${here}/${file}`,
    ...ports,
  ];
  return new KvProcess(args, { program: Deno.execPath() });
}

/** The package of Valkey GLIDE. It has native code, so tests install it with npm and run it in Node. */
export const GLIDE = "@valkey/valkey-glide@2.6.2";
