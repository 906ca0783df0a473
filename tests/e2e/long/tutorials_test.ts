/** Types the commands of the manual's tutorials into bash, and compares what they print with the pages. */

import { assertEquals } from "@std/assert";
import { kvProgram, settles, TempDirectory } from "../harness/process.ts";
import { needs } from "../../runner/tools.ts";

const PROJECT = `${import.meta.dirname}/../../..`;
const END = "<<end of the output>>";

/** The reader repeats these until the cluster has settled. */
const IS_REPEATED = /^kv (status|explain)\b/;

interface Step {
  readonly command: string;
  readonly output: string;
}

function stepsOf(page: string): Step[] {
  const text = Deno.readTextFileSync(`${PROJECT}/${page}`);
  const blocks = [...text.matchAll(/^```console\n(.*?)^```/gms)].map((match) => match[1]!);
  return blocks.flatMap((block) => block.split(/^\$ /m).slice(1)).map((step) => {
    const [command, ...lines] = step.split("\n");
    return { command: command!, output: lines.join("\n") };
  });
}

/** Leaves out what differs from run to run: ZooKeeper's leader, and the last columns of the status. */
function comparable(output: string): string {
  return output
    .replace(/server \d leads/, "a server leads")
    .replaceAll(/\S+ +\d+ (s|min) +\d+\.\d+\.\d+$/gm, "")
    .replaceAll(/ +/g, " ")
    .replaceAll(/ $/gm, "")
    .trim();
}

/** A shell with a network of its own, because the tutorials use the default ports. Its processes end with it. */
class Terminal implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;

  constructor(private readonly directory: string) {
    this.#child = new Deno.Command("unshare", {
      args: ["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "--norc"],
      cwd: directory,
      env: { PATH: `${directory}/.bin:${Deno.env.get("PATH")}` },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#output = this.#child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  async run(command: string): Promise<string> {
    await this.#input.write(
      new TextEncoder().encode(`{ ${command}\n} </dev/null 2>.errors\necho '${END}'\n`),
    );
    let text = "";
    while (!text.includes(END)) {
      const { value } = await this.#output.read();
      if (value === undefined) throw new Error(`the shell has ended at: ${command}`);
      text += value;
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

for (const page of ["commands/manual/tutorial-queue.md", "commands/manual/tutorial-cluster.md"]) {
  Deno.test(`tutorials: ${page} prints what it shows`, needs("zookeeper", "network", "redis"), async () => {
    await using directory = await TempDirectory.make();
    const { path } = directory;
    Deno.mkdirSync(`${path}/.bin`);
    Deno.symlinkSync(kvProgram, `${path}/.bin/kv`);
    Deno.symlinkSync(`${PROJECT}/scripts`, `${path}/scripts`);
    await using terminal = new Terminal(path);
    await terminal.run("ip link set lo up");
    // At a terminal, redis-cli shows the types of replies.
    await terminal.run('redis-cli() { command redis-cli --no-raw "$@"; }');
    for (const { command, output } of stepsOf(page)) {
      const check = async () =>
        assertEquals(
          comparable(await terminal.run(command)),
          comparable(output),
          `${command}\n${terminal.errors()}`,
        );
      await (IS_REPEATED.test(command) ? settles(command, check) : check());
    }
  });
}
