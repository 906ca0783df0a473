/** Benchmarks run the packed bin/kv, as users do. KV_BIN names another program, such as scripts/kv for the source. */

import { existsSync, rmSync } from "node:fs";
import { readFlags } from "../runner/driver.ts";
import type { Flags, Values } from "../runner/flags.ts";
import { BINARY, PROJECT } from "../runner/jobs.ts";

const SOURCES = ["main.ts", "commands", "core", "proto", "scripts", "deno.json", "deno.lock", "package.json"];
/** Where bin/kv unpacks itself, so that the user's cache does not grow with every build. */
const CACHE = `${PROJECT}/bin/cache`;

/** Call it before the harness is imported, which reads the variables. */
export function chooseProgram(): void {
  // A comparison with the source of another version needs this version's source.
  if (Deno.env.has("KV_BIN") || Deno.args.some((argument) => argument.endsWith("scripts/kv"))) return;
  Deno.env.set("KV_BIN", BINARY);
  Deno.env.set("KV_BIN_CACHE", CACHE);
}

/** Checks the flags of a benchmark that starts kv. Only then does it build the binary, which takes a while. */
export function setUp<F extends Flags>(flags: F, notes?: string): Values<F> {
  const values = readFlags(flags, notes);
  buildChosen();
  return values;
}

/** Builds the binary if it is stale, unless the benchmark runs another program. */
export function buildChosen(): void {
  if (Deno.env.get("KV_BIN_CACHE") === CACHE) buildIfStale();
}

export function buildIfStale(): void {
  if (
    existsSync(BINARY) && isPacked() &&
    outputOf("find", ...SOURCES, "-newer", BINARY, "!", "-name", "*.md") === ""
  ) {
    return;
  }
  console.error("building bin/kv");
  rmSync(CACHE, { recursive: true, force: true });
  const build = new Deno.Command(`${PROJECT}/scripts/build`, { args: ["packed"], stderr: "inherit" });
  if (!build.outputSync().success) throw new Error("scripts/build has failed; the reason is above");
}

function isPacked(): boolean {
  return outputOf("head", "-c", "2", BINARY) === "#!";
}

function outputOf(program: string, ...args: string[]): string {
  return new TextDecoder().decode(new Deno.Command(program, { args, cwd: PROJECT }).outputSync().stdout);
}
