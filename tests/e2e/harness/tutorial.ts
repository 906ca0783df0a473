/** Types the commands of a page of the manual into a bash, and compares what they print with the page. */

import { assertEquals } from "@std/assert";
import { PROJECT } from "./package.ts";
import { kvProgram, PATIENCE_MS, settles } from "./process.ts";

const END = "<<end of the output>>";

/** The reader repeats these until the cluster has settled. */
const IS_REPEATED = /^kv (status|explain)\b/;
const REPEAT_MS = 1000;

interface Step {
  readonly command: string;
  readonly output: string;
}

export const read = (page: string): string => Deno.readTextFileSync(`${PROJECT}/${page}`);

export function blocksOf(text: string, language: string): string[] {
  return [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].flatMap((match) =>
    match[1] === language ? match[2]! : []
  );
}

export function stepsOf(text: string): Step[] {
  return blocksOf(text, "console").flatMap((block) => block.split(/^\$ /m).slice(1)).map((step) => {
    const [command, ...lines] = step.split("\n");
    return { command: command!, output: lines.join("\n") };
  });
}

/** Leaves out what differs from run to run: ZooKeeper's leader, and the last columns of the status. */
function comparable(printed: string): string {
  return printed
    .replace(/server \d leads/, "a server leads")
    .replaceAll(/\S+ +\d+ (s|min) +\d+\.\d+\.\d+$/gm, "")
    .replaceAll(/ +/g, " ")
    .replaceAll(/ $/gm, "")
    .trim();
}

/** A shell with a network of its own, because the tutorials use the default ports. Its processes end with it. */
export class Terminal implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;

  /** Starts it in the directory, with the tested kv on its PATH. */
  static async open(directory: string): Promise<Terminal> {
    Deno.mkdirSync(`${directory}/bin`);
    Deno.symlinkSync(kvProgram, `${directory}/bin/kv`);
    const terminal = new Terminal(directory);
    await terminal.run("ip link set lo up");
    return terminal;
  }

  private constructor(private readonly directory: string) {
    this.#child = new Deno.Command("unshare", {
      args: ["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "--norc"],
      cwd: directory,
      env: { PATH: `${directory}/bin:${Deno.env.get("PATH")}`, TMPDIR: directory },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#output = this.#child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  async run(command: string): Promise<string> {
    await this.#input.write(
      new TextEncoder().encode(`{ ${command}\n} </dev/null 2>${this.directory}/.errors\necho '${END}'\n`),
    );
    // A page's loop may wait for something that never happens.
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), PATIENCE_MS);
    let text = "";
    try {
      while (!text.includes(END)) {
        const { value } = await this.#output.read();
        if (value === undefined) throw new Error(`the shell has ended, or has hung, at: ${command}`);
        text += value;
      }
    } finally {
      clearTimeout(timer);
    }
    return text.slice(0, text.indexOf(END));
  }

  /** What the last command has written to standard error. */
  errors(): string {
    return Deno.readTextFileSync(`${this.directory}/.errors`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.#output.cancel();
    await this.#child.status;
  }
}

/** Types the steps of a tutorial, and compares their output. */
export async function follow(terminal: Terminal, text: string): Promise<void> {
  for (const { command, output: expected } of stepsOf(text)) {
    const check = async () =>
      assertEquals(
        comparable(await terminal.run(command)),
        comparable(expected),
        `${command}\n${terminal.errors()}`,
      );
    await (IS_REPEATED.test(command) ? settles(command, check, REPEAT_MS) : check());
  }
}
