/** Runs the programs of this directory, with the libraries that tests/e2e/redis pins. */

import { KvProcess } from "../../e2e/harness/process.ts";

const CONFIG = `${import.meta.dirname!}/../../e2e/redis/deno.json`;

/** Call it before entering a network, from which the registry is unreachable. Returns BullMQ's version. */
export async function fetchBullMq(): Promise<string> {
  const args = ["install", "--quiet", "--config", CONFIG];
  const { success, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  if (!success) throw new Error(`BullMQ could not be fetched: ${new TextDecoder().decode(stderr)}`);
  return JSON.parse(await Deno.readTextFile(CONFIG)).imports.bullmq.split("@")[1];
}

/** Deno's arguments to run a program. It gets its options as JSON in its only argument. */
export function denoArgsOf(file: string, options: object): string[] {
  const permissions = ["--allow-net", "--allow-env", "--allow-read", "--allow-sys"];
  const program = [`${import.meta.dirname!}/${file}`, JSON.stringify(options)];
  return ["run", "--quiet", "--config", CONFIG, ...permissions, ...program];
}

export function startProgram(file: string, options: object): KvProcess {
  return new KvProcess(denoArgsOf(file, options), { program: Deno.execPath() });
}
