/** The npm package, and the commands with which tests install and run it. */

import { assertEquals } from "@std/assert";
import { resolve } from "node:path";

export const PROJECT = resolve(import.meta.dirname!, "../../..");
export const NPM_INSTALL = [
  "npm",
  "install",
  "--loglevel=error",
  "--prefer-offline",
  "--no-audit",
  "--no-fund",
];

/** The path of kv-client.tgz. The test runner builds it once and names it in KV_PACKAGE; otherwise it is built here. */
export async function builtPackage(): Promise<string> {
  const built = Deno.env.get("KV_PACKAGE");
  if (built !== undefined) return built;
  await output([`${PROJECT}/scripts/build`, "client"], PROJECT);
  return `${PROJECT}/bin/kv-client.tgz`;
}

/** Runs a command, asserts that it succeeds, and returns its standard output. */
export async function output(
  [program, ...args]: readonly string[],
  cwd: string,
  env: Record<string, string> = {},
): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(program!, { args, cwd, env }).output();
  const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  assertEquals(code, 0, `${program} ${args.join(" ")}: ${err}${out}`);
  return out!;
}
