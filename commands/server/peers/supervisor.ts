/** Keeps this machine's ZooKeeper running, for exactly as long as this process lives. */

import { quietly } from "../../framework/io.ts";
import type { JavaCommand } from "../../zookeeper/java.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { World } from "../../../core/platform/ports.ts";
import { readLines } from "../../../core/platform/text_input.ts";

/** Kills the command when standard input ends, which it also does if kv is killed. ZooKeeper syncs before it replies. */
const TIED_TO_STDIN = `exec 3<&0 2>&1
"$@" 3<&- & command=$!
{ read -r _ <&3; kill -9 $command; } >/dev/null 2>&1 & watcher=$!
wait $command; code=$?
kill $watcher 2>/dev/null; exit $code`;

const RESTART_MS = 500;
/** It gives up after so many runs in a row that were shorter than this. */
const SHORT_RUNS_MAX = 10, SHORT_RUN_MS = 10_000;
const LINES_KEPT = 5;

export class Supervisor {
  /** Rejects if ZooKeeper cannot run. */
  readonly ended: Promise<void>;
  #child: Deno.ChildProcess | undefined;
  #isStopped = false;

  /** @param configure writes the configuration, and returns its path */
  constructor(
    private readonly world: Pick<World, "clock" | "log">,
    private readonly command: JavaCommand,
    private readonly configure: () => string,
  ) {
    this.ended = this.#keepRunning();
  }

  restart(): void {
    this.#child?.stdin.close().catch(() => {});
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.restart();
    await this.ended.catch(() => {});
  }

  async #keepRunning(): Promise<void> {
    const { clock, log } = this.world;
    for (let shortRuns = 0; !this.#isStopped; await clock.sleep(RESTART_MS)) {
      const [startMs, output] = [clock.monotonicMs(), await this.#run()];
      if (this.#isStopped) return;
      shortRuns = clock.monotonicMs() - startMs < SHORT_RUN_MS ? shortRuns + 1 : 0;
      if (shortRuns === SHORT_RUNS_MAX) {
        throw new KvError("refused", `ZooKeeper ends at each start. Its last lines:\n${output}`);
      }
      log("warn", "ZooKeeper has ended, and starts again", { output });
    }
  }

  /** Resolves with its last lines. In a session of its own, it outlasts a Ctrl-C until the node has handed over. */
  async #run(): Promise<string> {
    const { java, args } = this.command, last: string[] = [];
    const child = this.#child = new Deno.Command("/bin/sh", {
      args: ["-c", TIED_TO_STDIN, "zookeeper", java, ...args, this.configure()],
      // Without a locale, Java cannot name a file that is not ASCII.
      env: { LC_ALL: "C.UTF-8", KV_REDIS_PASSWORD: "" },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
      detached: true,
    }).spawn();
    for await (const line of readLines(child.stdout, "ZooKeeper")) {
      const text = quietly(() => line.text()) ?? "";
      this.world.log("debug", text);
      if (/^\S/.test(text) && last.push(text) > LINES_KEPT) last.shift();
    }
    await child.status;
    this.restart();
    return last.join("\n");
  }
}
