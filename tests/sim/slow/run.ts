/** One lasting slowness under all kinds of users. It checks progress while the fault lasts. */

import { known } from "../../../core/platform/assert.ts";
import type { Config } from "../../../core/platform/config.ts";
import { membersOf, type Ring, type Straggling } from "../../../core/ring/ring.ts";
import { checkStatus, startOperator, startUsers, type User } from "../partitions/application.ts";
import { type Role, rolesOf } from "../partitions/partition.ts";
import { addressOf, type Host, Site } from "../partitions/site.ts";
import { USERS } from "../partitions/users.ts";
import { SeededRandom } from "../world/random.ts";
import { type Slowness, SLOWNESSES } from "./faults.ts";
import { impatientPool } from "./pool.ts";
import { grower, reader, SECOND_FAULTS, type SecondFault } from "./second_faults.ts";

/** By name. */
export const LAYOUTS = {
  "one slot": { msn: 1 },
  "3 shards": { msn: 3, hash: "crc16" },
  "13 slots": { msn: 13 },
} as const satisfies Record<string, Partial<Config>>;

export interface Scenario {
  readonly fault: keyof typeof SLOWNESSES;
  readonly role: Role;
  readonly layout: keyof typeof LAYOUTS;
  /** The degree of the fault. By default, the seed picks one. */
  readonly delayMs?: number;
  /** What else happens while the slowness lasts. By default, the seed picks it. */
  readonly second?: Second | undefined;
}

/** A second fault, and where and when it strikes. */
export interface Second {
  readonly fault: keyof typeof SECOND_FAULTS;
  /** Whether it strikes the owner of slot 0, if that is not the slow machine, or else another sound machine. */
  readonly isAtOwner: boolean;
  /** If set, the users stop this long after the slowness has begun, so that it strikes before a straggler is marked. */
  readonly earlyMs?: number | undefined;
}

export interface Report {
  readonly violations: readonly string[];
  /** What the run has measured, for people. */
  readonly figures: readonly string[];
}

const WARM_UP_MS = 2000;
/** A straggler has left all in-sync sets within this time. */
const ASIDE_MS_MAX = 30_000;
/** From then on, users finish the rounds that the straggler has held up within this time. A lock may have to expire. */
const SERVED_MS_MAX = 20_000;
/** The time in which a new master takes charge, and the ring comes to rest. */
const SETTLING_MS = 5000;
/** The ring must rest for this long, which is more than a first probation. */
const QUIET_MS = 15_000;
/** The longest pause of a plain client, and by how many times the fault's delay it may be longer. */
const PAUSE = { ms: 3000, delays: 8 };
/** Once the straggler stands aside, no round may take longer. Some users sleep for 200 ms of that. */
const ROUND_MS_MAX = 1000;
/** The timeout of the pool's connections beside a straggler. */
const POOL_TIMEOUT_MS = 150;
/** The longest pause after a second fault, and by how many times the delay of the first it may be longer. */
const SECOND_PAUSE = { ms: 5000, delays: 15 };
/** A second fault lasts this much longer than the longest pause, so that a later pause shows too. */
const SECOND_LASTS_MS = 12_000;
const EARLY_MS_MAX = 8000;
const RECOVERY_MS_MAX = 120_000;
/** The user whose round is one write to each slot, side by side. The rounds of most others have many steps. */
const PLAIN_USER = "kv's client";
const READER = "a reader";
const GROWER = "a writer of growing values";

const SYMPTOMS: Readonly<Record<Straggling, string>> = {
  "slow-disk": "a slow disk",
  "slow-cpu": "a slow CPU",
  "slow-link": "a slow network",
};

export function nameOf({ fault, role, layout }: Scenario): string {
  return `${fault}: ${role}, ${layout}`;
}

/** The seed decides the timing, the degree of the fault, and which machine has which role. */
export async function runSlow(
  scenario: Scenario,
  seed: number,
  onTrace?: (line: string) => void,
): Promise<Report> {
  const random = new SeededRandom(seed);
  const { cause, delaysMs, begin }: Slowness = SLOWNESSES[scenario.fault];
  const delayMs = scenario.delayMs ?? random.fork(nameOf(scenario)).pick(delaysMs);
  const site = new Site(3, { ...LAYOUTS[scenario.layout], syncNowBytesMax: 0 }, random, onTrace);
  await site.start();
  await site.pass(2 * WARM_UP_MS);
  const slow = rolesOf(site)[scenario.role];
  const run = new Run(site, slow, delayMs, cause);
  await site.pass(WARM_UP_MS + random.below(1000));

  site.cluster.trace(`${slow.node.name} becomes slow by ${delayMs} ms`);
  const end = begin(site, slow, delayMs);
  const second = scenario.second ?? drawSecond(random.fork(`second ${nameOf(scenario)}`));
  if (second.earlyMs !== undefined) await site.pass(second.earlyMs);
  else if (cause === undefined) await run.staysAsItIs();
  else await run.stepsAside(cause);
  await run.outlasts(second);
  site.cluster.trace("the slowness ends");
  end();
  await run.recovers();
  // Time stops at the first violation, so the later ones mean nothing.
  return { violations: site.cluster.violations.slice(0, 1), figures: [`by ${delayMs} ms`, ...run.figures] };
}

function drawSecond(random: SeededRandom): Second {
  const fault = random.pick(Object.keys(SECOND_FAULTS) as Second["fault"][]);
  const isAtOwner = random.chance(0.5);
  return { fault, isAtOwner, earlyMs: random.chance(0.25) ? random.below(EARLY_MS_MAX) : undefined };
}

/** The phases of a run, each with its checks. */
class Run {
  readonly figures: string[] = [];
  readonly #users: ReadonlyMap<string, User>;
  readonly #status: () => Promise<string[]>;
  readonly #pauseMsMax: number;

  constructor(
    private readonly site: Site,
    private readonly slow: Host,
    private readonly delayMs: number,
    cause?: Straggling,
  ) {
    this.#pauseMsMax = PAUSE.ms + PAUSE.delays * delayMs;
    const sound = site.hosts.filter((host) => host !== slow);
    const pool = impatientPool(cause === undefined ? this.#pauseMsMax : POOL_TIMEOUT_MS);
    // Where nothing steps aside, a round of many steps would outlast a Sentinel client's timeout.
    const open = cause === undefined ? [] : sound;
    this.#users = startUsers(site, slow, sound[0]!, open, {
      ...USERS,
      "an impatient pool": pool,
      [READER]: reader,
      [GROWER]: grower,
    });
    this.#status = startOperator(site, sound[0]!);
  }

  /** No replica could do better. So the ring must rest, and all users must be served, however slowly. */
  async staysAsItIs(): Promise<void> {
    await this.#rests(QUIET_MS);
    this.#checkRounds("pause", [PLAIN_USER], this.#pauseMsMax);
    await this.#reaches("all served", this.#haveAllGoneOn([...this.#users.keys()]), RECOVERY_MS_MAX);
  }

  /** The straggler must leave the in-sync sets and stay out, and all users must be served at full speed. */
  async stepsAside(cause: Straggling): Promise<void> {
    const { site, slow } = this;
    const isMarked = () => membersOf(this.#ring).some(({ unfit }) => unfit === cause);
    await this.#reaches(
      "aside",
      () => isMarked() && this.#lacksOnly(slow) && site.masterHost !== slow,
      ASIDE_MS_MAX,
    );
    await this.#reaches("all served", this.#haveAllGoneOn([...this.#users.keys()]), SERVED_MS_MAX);
    await site.pass(SETTLING_MS);
    this.#checkRounds("pause", [PLAIN_USER], this.#pauseMsMax);
    await this.#rests(QUIET_MS);
    this.#checkRounds("round", [...this.#users.keys()], ROUND_MS_MAX);
    await checkStatus(site, this.#status, `${addressOf(slow)} has stepped aside for ${SYMPTOMS[cause]}`);
  }

  /**
   * A fault strikes a sound machine. The slow machine and the third one are a majority with working disks, and have an
   * in-sync replica. So they must serve reads and writes.
   */
  async outlasts({ fault, isAtOwner }: Second): Promise<void> {
    const { site, slow } = this;
    for (const [name, user] of this.#users) if (name !== READER && name !== GROWER) void user.stop();
    await site.pass(WARM_UP_MS);
    const sound = site.hosts.filter((host) => host !== slow);
    const victim = sound.find((host) => (host === site.ownerOf(0)) === isAtOwner) ?? sound[0]!;
    const { noticedAfterMs, begin }: SecondFault = SECOND_FAULTS[fault];
    const limitMs = SECOND_PAUSE.ms + SECOND_PAUSE.delays * this.delayMs + noticedAfterMs;
    for (const user of this.#users.values()) user.takeLongestMs();
    site.cluster.trace(`${fault} strikes ${victim.node.name}`);
    this.figures.push(`${fault} at ${victim === site.ownerOf(0) ? "the owner" : "a follower"}`);
    const end = begin(site, victim);
    await site.pass(limitMs + SECOND_LASTS_MS);
    const [reads, writes] = [READER, GROWER].map((name) => known(this.#users.get(name), name).longestMs);
    this.figures.push(`reads paused for ${reads!.toFixed()} ms, writes for ${writes!.toFixed()} ms`);
    if (Math.max(reads!, writes!) > limitMs) {
      site.cluster.violated(`${fault} paused users for over ${limitMs} ms`);
    }
    end();
  }

  async recovers(): Promise<void> {
    for (const user of this.#users.values()) void user.stop();
    const isFit = () => membersOf(this.#ring).every(({ unfit }) => unfit === undefined);
    await this.#reaches("whole", () => isFit() && this.site.isWhole, RECOVERY_MS_MAX);
  }

  get #ring(): Ring {
    return known(this.site.cluster.rings.ring, "the ring");
  }

  /** Whether every in-sync set consists of all machines but this one. */
  #lacksOnly({ node }: Host): boolean {
    const { cluster, hosts } = this.site;
    return this.#ring.slots.every(({ isr }) =>
      isr.length === hosts.length - 1 && isr.every(({ id }) => cluster.machineOf(id) !== node)
    );
  }

  /** Returns a test of whether each of these users has finished a round that began after this call. */
  #haveAllGoneOn(names: readonly string[]): () => boolean {
    const users = names.map((name) => known(this.#users.get(name), name));
    const wanted = users.map(({ rounds }) => rounds + 2);
    return () => users.every(({ rounds }, i) => rounds >= wanted[i]!);
  }

  async #reaches(state: string, isDone: () => boolean, withinMs: number): Promise<void> {
    const { site } = this;
    const startMs = site.nowMs;
    if (await site.until(isDone, withinMs)) {
      this.figures.push(`${state} in ${(site.nowMs - startMs).toFixed()} ms`);
    } else site.cluster.violated(`not ${state} within ${withinMs} ms`);
  }

  async #rests(forMs: number): Promise<void> {
    const { version } = this.#ring;
    const hasChanged = await this.site.until(() => this.#ring.version !== version, forMs);
    if (hasChanged) this.site.cluster.violated("the ring has changed, although the machines have not");
  }

  /** Checks the rounds of these users since the last check. */
  #checkRounds(figure: string, names: readonly string[], limitMs: number): void {
    const rounds = [...this.#users].map(([name, user]) => ({ name, ms: user.takeLongestMs() }));
    const { name, ms } = rounds.filter(({ name }) => names.includes(name)).sort((a, b) => b.ms - a.ms)[0]!;
    this.figures.push(`longest ${figure} ${ms.toFixed()} ms`);
    if (ms > limitMs) this.site.cluster.violated(`${name} was not served for ${ms.toFixed()} ms`);
  }
}
