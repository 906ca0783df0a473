/** The processes beside the cluster: its users, who time their rounds, and an operator. */

import { createClient } from "../../../core/client/client.ts";
import { healthOf } from "../../../core/health/health.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { World } from "../../../core/platform/ports.ts";
import type { Program } from "../machine.ts";
import { addressOf, type Host, type Site } from "./site.ts";
import { type Round, sentinelUser, type Setting, USERS } from "./users.ts";

const THINK_MS = 300;
const STATUS_MS_MAX = 60_000;

/** A user's process, which repeats its round. */
export class User implements Program {
  readonly stopped = new Promise<undefined>(() => {});
  #longestMs = 0;
  /** When the present round was first tried; undefined between rounds. */
  #sinceMs: number | undefined;
  isStopped = false;
  /** The number of rounds that have been served. */
  rounds = 0;

  constructor(private readonly world: World, private readonly round: Round) {}

  /** The present round counts too. */
  get longestMs(): number {
    const nowMs = this.world.clock.monotonicMs();
    return Math.max(this.#longestMs, nowMs - (this.#sinceMs ?? nowMs));
  }

  /** Returns {@link longestMs}, and forgets the rounds that have ended. */
  takeLongestMs(): number {
    const { longestMs } = this;
    this.#longestMs = 0;
    return longestMs;
  }

  async start(): Promise<void> {
    const { clock, random } = this.world;
    while (!this.isStopped) {
      await clock.sleep(THINK_MS * (0.5 + random.number()));
      this.#sinceMs = clock.monotonicMs();
      while (!await this.#isServed()) await clock.sleep(50);
      this.#longestMs = this.longestMs;
      this.#sinceMs = undefined;
      this.rounds++;
    }
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return Promise.resolve();
  }

  async #isServed(): Promise<boolean> {
    try {
      await this.round();
      return true;
    } catch (error) {
      if (error instanceof KvError || error instanceof AggregateError) return false;
      throw error;
    }
  }
}

/** They all name `first` first. Each machine of `open` also has a Sentinel client. */
export function startUsers(
  site: Site,
  first: Host,
  second: Host,
  open: readonly Host[],
  kinds = USERS,
): Map<string, User> {
  const { cluster } = site;
  const beginningWith = (host: Host) => [...new Set([host, second, ...site.hosts])];
  const keyIn = (slots: readonly number[], prefix: string) => {
    for (let i = 0;; i++) if (slots.includes(cluster.slotOf(`${prefix}${i}`))) return `${prefix}${i}`;
  };
  const owned = cluster.slots.filter((slot) => site.ownerOf(slot) === first);
  const users = new Map<string, User>();
  const start = (name: string, roundOf: (setting: Setting) => Round, host: Host) => {
    const setting = {
      site,
      hosts: beginningWith(host),
      sound: beginningWith(first).at(-1)!,
      key: (prefix: string) => keyIn(owned.length > 0 ? owned : cluster.slots, prefix),
      keys: cluster.slots.map((slot) => keyIn([slot], `${name} `)),
    };
    users.set(name, site.launch(name, (world) => new User(world, roundOf({ ...setting, world }))));
  };
  for (const [name, roundOf] of Object.entries(kinds)) start(name, roundOf, first);
  for (const host of open) start(`a Sentinel client at ${host.node.name}`, sentinelUser, host);
  return users;
}

/** Returns what `kv status` does, with `first` as its address. */
export function startOperator(site: Site, first: Host): () => Promise<string[]> {
  const stopped = new Promise<undefined>(() => {});
  const idle = () => Promise.resolve();
  const { world } = site.launch("operator", (world) => ({ world, stopped, start: idle, stop: idle }));
  return async () => {
    const client = createClient({ ...world, masters: [addressOf(first)] });
    const { ring, servers } = await client.status().finally(() => client.close());
    const isStale = site.ownerOf(0).node.program?.self.id !== ring?.slots[0]?.owner?.id;
    if (isStale) site.cluster.violated("the status shows a former owner");
    return healthOf(ring, servers).problems.map(({ state, what }) => `${state}: ${what}`);
  };
}

/** The status must name the fault, and report no key as unavailable. */
export async function checkStatus(site: Site, status: () => Promise<string[]>, fault: string): Promise<void> {
  let problems: string[] = [];
  void status().then((found) => problems = found);
  await site.until(() => problems.length > 0, STATUS_MS_MAX);
  const isNamed = problems.some((problem) => problem.includes(fault));
  if (isNamed && problems.every((problem) => problem.startsWith("degraded"))) return;
  site.cluster.violated(`the status is wrong: ${problems.join("; ")}`);
}
