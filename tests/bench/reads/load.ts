/** Builds and runs load.c, a client that needs much less CPU time than the servers. */

import { run } from "../../e2e/harness/system.ts";

const KEYS = 100_000;

/** What each host gets. */
export interface Shape {
  readonly connections: number;
  readonly pipeline: number;
  readonly writesPercent: number;
}

/** With a duration of 0, this sets every key once. */
export const FILLING: Shape = { connections: 8, pipeline: 64, writesPercent: 100 };

/** The machines that clients connect to. */
interface Targets {
  readonly machines: readonly { readonly address: string }[];
  readonly password: string;
}

export interface LoadResult {
  readonly perSecond: number;
  readonly medianUs: number;
}

export class LoadProgram {
  readonly #path: string;

  /** Compiles the program into this directory. */
  constructor(directory: string) {
    this.#path = `${directory}/load`;
    run("cc", "-O2", "-o", this.#path, `${import.meta.dirname}/load.c`);
  }

  start({ machines, password }: Targets, shape: Shape, ms: number): Deno.ChildProcess {
    const numbers = [ms, shape.connections, shape.pipeline, shape.writesPercent, KEYS].map(String);
    const args = [...numbers, password, ...machines.map(({ address }) => address)];
    return new Deno.Command(this.#path, { args, stdout: "piped", stderr: "piped" }).spawn();
  }
}

/** Waits for the end of a load. Rejects if it has got a wrong reply. */
export async function resultOf(load: Deno.ChildProcess): Promise<LoadResult> {
  const { success, stdout, stderr } = await load.output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  return JSON.parse(new TextDecoder().decode(stdout));
}
