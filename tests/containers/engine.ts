/** A real Docker engine with kv's images: one in a sandbox of the test's own, or with KV_CONTAINERS=kind the machine's. */

import { existsSync } from "@std/fs";
import { createHash } from "node:crypto";
import { dirname, resolve } from "node:path";
import { eventually, kvProgram, type RunResult, TempDirectory } from "../e2e/harness/process.ts";
import { run } from "../e2e/harness/system.ts";
import { LAST_RELEASE } from "../releases/releases.ts";
import { checkOut } from "../releases/sources.ts";
import { HELM, KUBERNETES, USES_KIND } from "../runner/tools.ts";

export const PROJECT = resolve(import.meta.dirname!, "../..");
export const SANDBOX = `${import.meta.dirname}/sandbox`;
const CONTAINERFILE = `${PROJECT}/scripts/container/Containerfile`;

export const IMAGE = "kv-test:latest";
export const STANDALONE_IMAGE = "kv-test:standalone";
/** The image of the last release, once {@link Engine.buildLastRelease} has made it. */
export const RELEASED_IMAGE = "kv-test:released";
/** A command is ended after this time. It only guards against hangs. */
const COMMAND_SECONDS_MAX = 900;

export class Engine implements AsyncDisposable {
  /** The command that runs a program where the engine and its networks can be reached. */
  #enter: readonly string[] = [];

  /** @param workspace a directory that has the same path for the test and for the engine */
  private constructor(readonly workspace: string, private readonly cleanup: AsyncDisposableStack) {}

  /** Starts the engine, and builds both images from the packed kv that is tested. */
  static async start(): Promise<Engine> {
    const cleanup = new AsyncDisposableStack();
    const engine = new Engine(cleanup.use(await TempDirectory.make()).path, cleanup);
    try {
      if (!USES_KIND) await engine.#startSandbox();
      await engine.#build();
      return engine;
    } catch (error) {
      await cleanup.disposeAsync();
      throw error;
    }
  }

  /** Starts a shell script in the project's directory. It finds docker, kubectl and helm, and has the words as arguments. */
  spawn(script: string, ...words: string[]): Deno.ChildProcess {
    const path = USES_KIND ? Deno.env.get("PATH") : `${KUBERNETES}/bin:/usr/sbin:/usr/bin`;
    const environment = [`PATH=${dirname(HELM)}:${path}`, `HOME=${this.workspace}`];
    const [program, ...args] = [
      ...this.#enter,
      ...["env", "--ignore-environment", `--chdir=${PROJECT}`, ...environment],
      ...["bash", "-euo", "pipefail", "-c", script, "bash", ...words],
    ];
    return new Deno.Command(program!, { args, stdin: "piped", stdout: "piped", stderr: "piped" }).spawn();
  }

  /** Runs a script to its end, whatever its exit code. */
  async attempt(script: string, ...words: string[]): Promise<RunResult> {
    const limited = `exec timeout ${COMMAND_SECONDS_MAX} bash -euo pipefail -c "$@" </dev/null`;
    const child = this.spawn(limited, script, "bash", ...words);
    await child.stdin.close();
    const { code, stdout, stderr } = await child.output();
    return {
      code,
      out: new TextDecoder().decode(stdout).trim(),
      err: new TextDecoder().decode(stderr).trim(),
    };
  }

  /** Runs a script, and returns its output. Throws if it fails. */
  async run(script: string, ...words: string[]): Promise<string> {
    const { code, out, err } = await this.attempt(script, ...words);
    if (code !== 0) throw new Error(`exit code ${code}: ${script} ${words.join(" ")}\n${out}\n${err}`);
    return out;
  }

  docker(...words: string[]): Promise<string> {
    return this.run('docker "$@"', ...words);
  }

  /** Builds the image of the last release, from git's history. Returns the tree of its sources. */
  async buildLastRelease(): Promise<string> {
    const tree = await checkOut(LAST_RELEASE, this.workspace);
    run(`${tree}/scripts/build`, "packed");
    const file = `${tree}/scripts/container/Containerfile`;
    await this.docker("build", "--quiet", "--file", file, "--tag", RELEASED_IMAGE, `${tree}/bin`);
    return tree;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cleanup.disposeAsync();
  }

  async #startSandbox(): Promise<void> {
    const fetched = await fetchOnce();
    const shared = [PROJECT, dirname(dirname(HELM)), KUBERNETES].filter((path) => existsSync(path));
    const args = [fetched, this.workspace, ...new Set(shared)];
    const sandbox = new Deno.Command(`${SANDBOX}/sandbox.sh`, { args, stdin: "piped" }).spawn();
    this.cleanup.defer(async () => {
      await sandbox.stdin.close();
      await sandbox.status;
    });
    const pid = await eventually(
      "the sandbox runs",
      () => Deno.readTextFileSync(`${this.workspace}/pid`).trim() || undefined,
    );
    this.#enter = ["nsenter", `--target=${pid}`, "--mount", "--net", "--pid", "--ipc", "--uts"];
    await eventually("Docker answers", () => this.docker("info"), 1000);
    await this.docker("import", `${fetched}/base.tar`, "debian:stable-slim");
  }

  async #build(): Promise<void> {
    const context = `${this.workspace}/bin`;
    Deno.mkdirSync(context);
    Deno.copyFileSync(kvProgram, `${context}/kv`);
    const build = ["build", "--quiet", "--file", CONTAINERFILE, context];
    await this.docker(...build, "--tag", IMAGE);
    await this.docker(...build, "--tag", STANDALONE_IMAGE, "--target", "standalone");
  }
}

/** Returns the directory that fetch.sh makes. It is kept with the other tools, until the script or the packages change. */
export async function fetchOnce(): Promise<string> {
  const installs = Deno.readTextFileSync(CONTAINERFILE).matchAll(/--no-install-recommends ([\w -]+)/g);
  const packages = [...installs].flatMap(([, names]) => names!.trim().split(" "));
  const script = `${SANDBOX}/fetch.sh`;
  const hash = createHash("sha256").update(Deno.readFileSync(script)).update(packages.join()).digest("hex");
  const path = `${PROJECT}/.tools/sandbox-${hash.slice(0, 12)}`;
  if (existsSync(path)) return path;
  Deno.mkdirSync(dirname(path), { recursive: true });
  // In its own mount namespace, an interrupted bootstrap leaves no mount behind.
  const args = ["--mount", script, path, ...packages];
  const { success, stderr } = await new Deno.Command("unshare", { args }).output();
  if (!success) throw new Error(`fetch.sh has failed: ${new TextDecoder().decode(stderr)}`);
  return path;
}
