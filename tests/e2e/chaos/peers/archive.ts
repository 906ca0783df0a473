/** The archive of a chaos run: it must go on after every episode, and in the end bring every job back. */

import { lossOf, type Stage } from "./stage.ts";
import type { Jobs } from "../../harness/jobs.ts";
import type { Peers } from "../../harness/peers.ts";
import { eventually, runKv, TempDirectory } from "../../harness/process.ts";
import { ownHost, ServerMachine } from "../../harness/servers.ts";

const MARK_EVERY_MS = 2000;

export class Archive {
  #marks = 0;

  /** Call it before the machines start. No fault touches the directory. */
  constructor(private readonly peers: Peers, private readonly directory: string) {
    Deno.mkdirSync(directory);
    for (const machine of peers.machines) machine.moreFlags = ["--archive", directory];
  }

  /**
   * Waits until the present moment is stored.
   *
   * @param mayTakeOver the cluster may have lost writes that the archive has
   */
  async catchUp(stage: Stage, mayTakeOver: boolean): Promise<void> {
    await eventually("the archive stores a mark", async () => {
      const { code, err } = await this.peers.kv("archive", "mark", `chaos-${++this.#marks}`);
      if (code === 0) return true;
      if (mayTakeOver && err.includes("kv archive take-over")) await this.peers.kv("archive", "take-over");
      await stage.followAdvice();
      throw new Error(err);
    }, MARK_EVERY_MS);
  }

  /** Verifies it, and looks for the jobs in a new server that starts from the last mark. Returns the verdict. */
  async check(allJobs: readonly Jobs[]): Promise<string> {
    const { code, out, err } = await runKv(["archive", "verify", this.directory]);
    if (code !== 0) throw new Error(`the archive is damaged: ${out}${err}`);
    await using directory = await TempDirectory.make();
    const place = ["--bind", ownHost(1), "--addr", "127.0.0.1:", "--dir", directory.path];
    const source = ["--restore-from", this.directory, "--at", `chaos-${this.#marks}`];
    await using copy = new ServerMachine([...place, ...source, "--requirepass", this.peers.password]);
    for (const jobs of allJobs) {
      jobs.proxy = await copy.process.ready("redis");
      const lost = await jobs.missing();
      if (lost.length > 0) throw lossOf(lost, "are not in the archive");
    }
    return out.trim();
  }
}
