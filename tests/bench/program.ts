/** Client programs that a benchmark builds, starts and drives. */

import { basename } from "node:path";
import { messageOf } from "../../core/platform/errors.ts";

/** Where Debian installs the sources of Go libraries. */
const GO_PATH = "/usr/share/gocode";

/** Builds a Go file of this directory tree into `directory`. `packages`: Debian's, of the libraries that it imports. */
export async function buildGo(source: string, directory: string, ...packages: string[]): Promise<string> {
  const program = `${directory}/${basename(source, ".go")}-client`;
  const args = ["build", "-o", program, `${import.meta.dirname}/${source}`];
  const env = { GO111MODULE: "off", GOPATH: GO_PATH };
  try {
    const { success, stderr } = await new Deno.Command("go", { args, env }).output();
    if (success) return program;
    throw new Error(new TextDecoder().decode(stderr).trim());
  } catch (error) {
    const install = ["apt-get install golang-go", ...packages].join(" ");
    throw new Error(`${source} cannot be built. Debian, Ubuntu: ${install}. It said: ${messageOf(error)}`);
  }
}

/**
 * A program that reads requests and writes replies, each a line of JSON. A reply has the `id` of its request, and a
 * `result` or an `error`. The program exits at the end of its input.
 */
export class Program implements AsyncDisposable {
  readonly pid: number;
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  /** By request ID. */
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  readonly #reading: Promise<void>;
  #asked = 0;

  constructor(program: string, args: readonly string[], stderr: "inherit" | "null" = "inherit") {
    const options: Deno.CommandOptions = { args: [...args], stdin: "piped", stdout: "piped", stderr };
    this.#process = new Deno.Command(program, options).spawn();
    this.pid = this.#process.pid;
    this.#input = this.#process.stdin.getWriter();
    this.#reading = this.#read(basename(program));
  }

  async ask<Result>(request: object): Promise<Result> {
    const id = this.#asked++;
    const reply = Promise.withResolvers<unknown>();
    this.#waiting.set(id, reply);
    const line = new TextEncoder().encode(`${JSON.stringify({ id, ...request })}\n`);
    return (await Promise.all([reply.promise, this.#input.write(line)]))[0] as Result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process[Symbol.asyncDispose]();
    await this.#reading;
  }

  async #read(name: string): Promise<void> {
    let rest = "";
    for await (const text of this.#process.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const { id, result, error } of lines.map((line) => JSON.parse(line))) {
        const { resolve, reject } = this.#waiting.get(id)!;
        this.#waiting.delete(id);
        if (error === undefined) resolve(result);
        else reject(new Error(error));
      }
    }
    for (const { reject } of this.#waiting.values()) reject(new Error(`${name} has ended`));
  }
}
