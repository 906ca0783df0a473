/** Runs workloads on stores. The stores of a workload take turns, so that a change in the machine's speed hits all. */

import { messageOf } from "../../../core/platform/errors.ts";
import { pause, TempDirectory } from "../../e2e/harness/process.ts";
import { usedUs } from "../cpu_time.ts";
import { KEYS, type Load, type OwnClient, type PreparedPeer, type RunningPeer } from "./peer.ts";
import { FAILOVER, Results, type Sample } from "./results.ts";
import { type Group, OWN_CLIENTS, type Workload } from "./workloads.ts";

/** The timeout of one step, beside its planned duration. */
const STEP_MS_MAX = 120_000;
/** A warm-up is made of runs of this length. */
const WARM_RUN_SECONDS = 0.2;
/** The first workload of a group, and of a server that V8 compiles, warm up this many times as long. */
const [NEW_GROUP_FACTOR, NEW_SERVER_FACTOR] = [3, 7];

/** The number of keys that are written continuously while the owner is killed. */
const PROBES = 16;
const PROBE_EVERY_MS = 4;
const BEFORE_KILL_MS = 500;

export interface Plan {
  /** By name. */
  readonly peers: ReadonlyMap<string, PreparedPeer>;
  /** With the chosen workloads only, and what their `prepare` returned. */
  readonly groups: readonly (Group & { readonly prepared: string })[];
  /** How often each store's owner is killed. */
  readonly failovers: number;
  readonly rounds: number;
  readonly seconds: number;
  /** For code that V8 compiles. Other code gets one short run. */
  readonly warmSeconds: number;
  /** Rejects when the comparison must end. */
  readonly ended: Promise<never>;
}

interface Started {
  readonly peer: RunningPeer;
  readonly parts: AsyncDisposableStack;
}

export class Comparison implements AsyncDisposable {
  readonly #results: Results;
  /** A store runs from its first workload to its last. */
  readonly #running = new Map<string, Started>();

  constructor(private readonly plan: Plan) {
    this.#results = new Results(new Map([...plan.peers].map(([name, { title }]) => [name, title])));
  }

  async run(): Promise<Results> {
    const { groups, failovers } = this.plan;
    for (const [i, group] of groups.entries()) {
      for (const workload of group.workloads) await this.#compare(group, workload);
      const needed = [...groups.slice(i + 1), ...failovers > 0 ? [OWN_CLIENTS] : []];
      for (const name of this.#running.keys()) {
        if (!needed.some(({ peers }) => peers.includes(name))) await this.#stop(name);
      }
    }
    for (let round = 0; round < failovers; round++) {
      console.error("failover");
      for (const name of this.#namesOf(OWN_CLIENTS)) {
        const { own } = await this.#peer(name);
        this.#results.set(name, round, FAILOVER, await this.#step(name, measurePause(own!)) / 1000);
        await this.#stop(name);
      }
    }
    return this.#results;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.#stop(name)));
  }

  async #compare(group: Plan["groups"][number], workload: Workload): Promise<void> {
    const { peers, rounds, seconds, warmSeconds } = this.plan;
    console.error(workload.title);
    await using parts = new AsyncDisposableStack();
    const loads = new Map<string, Load>();
    for (const name of this.#namesOf(group)) {
      const { isCompiledLate = false } = peers.get(name)!;
      const factor = Math.max(
        isCompiledLate && !this.#running.has(name) ? NEW_SERVER_FACTOR : 1,
        (workload === group.workloads[0] ? NEW_GROUP_FACTOR : 1) * (group.warmFactor ?? 1),
      );
      const peer = await this.#peer(name);
      const load = parts.use(await this.#step(name, workload.open(peer, group.prepared)));
      const warm = isCompiledLate || group.isCompiledLate ? warmSeconds * factor : 0;
      await this.#step(name, warmUp(load, warm), warm);
      loads.set(name, load);
    }
    for (let round = 0; round < rounds; round++) {
      for (const [name, load] of loads) {
        const sample = await this.#step(name, measure(await this.#peer(name), load, seconds), seconds);
        this.#results.add(name, round, workload, sample);
      }
    }
  }

  #namesOf({ peers }: Group): string[] {
    return peers.filter((name) => this.plan.peers.has(name));
  }

  async #peer(name: string): Promise<RunningPeer> {
    if (!this.#running.has(name)) {
      const parts = new AsyncDisposableStack();
      try {
        // In the working directory, because the temporary directory may be in memory.
        const { path } = parts.use(await TempDirectory.make("."));
        this.#running.set(name, { peer: await this.plan.peers.get(name)!.start(parts, path), parts });
      } catch (error) {
        await parts.disposeAsync();
        throw error;
      }
    }
    return this.#running.get(name)!.peer;
  }

  async #stop(name: string): Promise<void> {
    const { parts } = this.#running.get(name)!;
    this.#running.delete(name);
    await parts.disposeAsync();
  }

  /** Bounds the work in time, and names the store in its error. */
  async #step<T>(name: string, work: Promise<T> | T, plannedSeconds = 0): Promise<T> {
    const { peers, ended } = this.plan;
    const limitMs = STEP_MS_MAX + plannedSeconds * 1000;
    const { promise: late, reject } = Promise.withResolvers<never>();
    const alarm = setTimeout(() => reject(new Error(`not done within ${limitMs / 1000} s`)), limitMs);
    try {
      return await Promise.race([work, late, ended]);
    } catch (error) {
      throw new Error(`${peers.get(name)!.title}: ${messageOf(error)}`);
    } finally {
      clearTimeout(alarm);
    }
  }
}

/** Makes at least one run. */
async function warmUp(load: Load, seconds: number): Promise<void> {
  const runs = Math.max(1, Math.round(seconds / WARM_RUN_SECONDS));
  for (let i = 0; i < runs; i++) {
    await load.prepare?.(WARM_RUN_SECONDS);
    await load.run(WARM_RUN_SECONDS);
  }
}

/** One run, with what it costs each process. The CPU time of a role is the mean of its processes. */
export async function measure(
  { processes, loggedBytes }: Pick<RunningPeer, "processes" | "loggedBytes">,
  load: Load,
  seconds: number,
): Promise<Sample> {
  const roles = Object.entries(processes).filter(([, pids]) => pids.length > 0);
  const used = () =>
    roles.map(([, pids]) => usedUs(pids.map((pid) => ({ pid }))).reduce((a, b) => a + b) / pids.length);
  await load.prepare?.(seconds);
  const bytesBefore = await loggedBytes?.() ?? NaN;
  const before = [...used(), load.clientUs()];
  const { operations, ...run } = await load.run(seconds);
  const after = [...used(), load.clientUs()];
  const cpuUs = [...roles.map(([role]) => role), "client"]
    .map((role, i) => [role, (after[i]! - before[i]!) / operations]);
  const logBytes = Math.round(((await loggedBytes?.() ?? NaN) - bytesBefore) / operations);
  return { ...run, cpuUs: Object.fromEntries(cpuUs), logBytes };
}

/** Kills the owner; returns the longest time in which one of the keys could not be written. */
async function measurePause(peer: OwnClient): Promise<number> {
  let killedMs = Infinity;
  const probes = KEYS.slice(0, PROBES).map(async (key) => {
    let longestMs = 0;
    for (let lastMs = performance.now();; await pause(PROBE_EVERY_MS)) {
      const startMs = performance.now();
      const written = await peer.put(key).then(() => true, () => false);
      if (!written) continue;
      const endMs = performance.now();
      if (endMs > killedMs) longestMs = Math.max(longestMs, endMs - lastMs);
      if (startMs > killedMs) return longestMs;
      lastMs = endMs;
    }
  });
  await pause(BEFORE_KILL_MS);
  const dead = peer.killOwner();
  killedMs = performance.now();
  await dead;
  return Math.max(...await Promise.all(probes));
}
