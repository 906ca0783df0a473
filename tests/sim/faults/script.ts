/** Runs a fault of several steps in simulated time. */

import type { Cluster } from "../cluster.ts";

const POLL_MS = 50;
const WAIT_MS_MAX = 60_000;

/** A run has one script at most, and its faults do not end before that has. */
export class Script {
  private constructor(readonly cluster: Cluster) {}

  /** Returns undefined if the run has had its script. */
  static play(cluster: Cluster, steps: (script: Script) => Promise<void>): true | undefined {
    if (cluster.script !== "waiting") return undefined;
    cluster.script = "running";
    void steps(new Script(cluster)).finally(() => cluster.script = "done");
    return true;
  }

  pass(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.scheduler.after(ms, resolve));
  }

  /** Resolves with whether the condition came true in time. */
  async until(isDone: () => boolean, withinMs = WAIT_MS_MAX): Promise<boolean> {
    const { scheduler } = this.cluster;
    const untilMs = scheduler.nowMs + withinMs;
    while (!isDone() && scheduler.nowMs < untilMs) await this.pass(POLL_MS);
    return isDone();
  }
}
