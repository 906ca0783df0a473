/** One run of ZooKeeper, which never outlives this process. */

import type { JavaCommand } from "../zookeeper/java.ts";
import { purgingServer } from "../zookeeper/purge.ts";
import { quietly } from "../../platform/errors.ts";
import type { Log } from "../../platform/ports.ts";
import { readLines } from "../../platform/text_input.ts";

/**
 * A shell script that runs a command, and kills it when standard input ends, as it does if kv is killed. That is safe,
 * since ZooKeeper fsyncs before it replies.
 */
const TIED_TO_STDIN = `umask 077; exec 3<&0 2>&1
"$@" 3<&- & command=$!
{ read -r _ <&3; kill -9 $command; } >/dev/null 2>&1 & watcher=$!
wait $command; code=$?
kill $watcher 2>/dev/null; exit $code`;

const LINES_KEPT = 5;

export class JavaProcess {
  isRunning = true;
  /** The last lines that ZooKeeper has printed, without those of stack traces. */
  readonly lastLines: string[] = [];
  readonly #child: Deno.ChildProcess;
  readonly #ended: Promise<void>;

  /**
   * Starts ZooKeeper in a session of its own, so that it outlasts a Ctrl-C until the node has handed over its slots.
   */
  constructor(command: JavaCommand, configurationPath: string, private readonly log: Log) {
    this.#child = new Deno.Command("/bin/sh", {
      args: ["-c", TIED_TO_STDIN, "zookeeper", ...purgingServer(command, configurationPath)],
      // Without a locale, Java cannot name a file that is not ASCII.
      env: { LC_ALL: "C.UTF-8", KV_REDIS_PASSWORD: "" },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
      detached: true,
    }).spawn();
    this.#ended = this.#follow();
  }

  async kill(): Promise<void> {
    this.#closeInput();
    await this.#ended;
  }

  async #follow(): Promise<void> {
    for await (const line of readLines(this.#child.stdout, "ZooKeeper")) {
      const text = quietly(() => line.text()) ?? "";
      this.log("debug", text);
      if (/^\S/.test(text)) this.lastLines.push(text);
      if (this.lastLines.length > LINES_KEPT) this.lastLines.shift();
    }
    await this.#child.status;
    this.#closeInput();
    this.isRunning = false;
  }

  #closeInput(): void {
    this.#child.stdin.close().catch(() => {});
  }
}
