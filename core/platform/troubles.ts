/**
 * The one way by which a fault that a process survives reaches its operator. Code that fails and carries on, or that
 * waits for something outside, reports a {@link Trouble}. That logs it. While it lasts, it is also in the server's status,
 * and so in the verdict, and in the metric `kv_troubles`. `trouble_types.ts` lists them all.
 */

import { messageOf } from "./errors.ts";
import type { Metric } from "./metrics.ts";
import type { Clock, World } from "./ports.ts";
import { TROUBLE_TYPES, type TroubleName, type TroubleType } from "./trouble_types.ts";
import { withoutUserData } from "./user_data.ts";

/** A trouble that lasts is logged again after this time, unless its type has another. */
const LOG_PERIOD_MS = 600_000;
/** Each new cause is logged at once, up to this many in a period. */
const LINES_PER_PERIOD = 8;
const WAIT_POLL_MS = 1000;

/** A trouble that has lasted, as the status has it. */
export interface LastingTrouble extends Pick<TroubleType, "kind" | "weight" | "what" | "todo"> {
  readonly name: TroubleName;
  readonly cause: string;
}

/** The time from the first report of a trouble to its end. */
interface Episode {
  readonly sinceMs: number;
  reportedMs: number;
  cause: string;
  logged?: { readonly sinceMs: number; readonly lines: number; readonly cause: string };
}

/** The troubles that have been reported and not cleared. A process has one clock, so that stands for the process. */
const REPORTED = new WeakMap<Clock, Set<Trouble>>();

/** One thing that can keep going wrong. Its owner reports each failure, and clears it at a success and when it stops. */
export class Trouble {
  readonly #type: TroubleType;
  #episode: Episode | undefined;

  constructor(private readonly world: Pick<World, "clock" | "log">, private readonly name: TroubleName) {
    this.#type = TROUBLE_TYPES[name];
  }

  /** Notes that the fault is there now. `cause` is an error or a text. */
  report(cause: unknown): void {
    const { clock } = this.world;
    const nowMs = clock.monotonicMs();
    const episode = this.#episode = this.#episodeAt(nowMs) ??
      { sinceMs: nowMs, reportedMs: nowMs, cause: "" };
    episode.reportedMs = nowMs;
    episode.cause = messageOf(cause);
    REPORTED.set(clock, (REPORTED.get(clock) ?? new Set<Trouble>()).add(this));
    if (nowMs - episode.sinceMs >= (this.#type.quietMs ?? 0)) this.#log(episode, nowMs);
  }

  /** Notes that the fault is gone. If the status has had it, the log says so. */
  resolve(): void {
    if (this.#episode?.logged !== undefined && this.lasting !== undefined) {
      this.world.log("info", "a trouble is over", { trouble: this.name });
    }
    this.clear();
  }

  /** Withdraws the report without a word, because its owner stops. */
  clear(): void {
    if (this.#episode === undefined) return;
    this.#episode = undefined;
    REPORTED.get(this.world.clock)?.delete(this);
  }

  /** The trouble, if it has lasted long enough to count. */
  get lasting(): LastingTrouble | undefined {
    const nowMs = this.world.clock.monotonicMs();
    const episode = this.#episodeAt(nowMs);
    const { kind, weight, what, todo, graceMs } = this.#type;
    if (episode === undefined || nowMs - episode.sinceMs < graceMs) return undefined;
    return { name: this.name, kind, weight, what, cause: withoutUserData(episode.cause), todo };
  }

  #episodeAt(nowMs: number): Episode | undefined {
    const { lapseMs = Infinity } = this.#type;
    return this.#episode !== undefined && nowMs - this.#episode.reportedMs <= lapseMs
      ? this.#episode
      : undefined;
  }

  #log(episode: Episode, nowMs: number): void {
    const { level, what, todo, logPeriodMs = LOG_PERIOD_MS } = this.#type;
    const { cause, logged } = episode;
    const recent = logged !== undefined && nowMs - logged.sinceMs < logPeriodMs ? logged : undefined;
    if (recent !== undefined && (recent.cause === cause || recent.lines === LINES_PER_PERIOD)) return;
    episode.logged = { sinceMs: recent?.sinceMs ?? nowMs, lines: (recent?.lines ?? 0) + 1, cause };
    this.world.log(level, what, { reason: cause, todo });
  }
}

/** Resolves like `work`, a step of a server's start. If that takes more than a few seconds, `why` explains the wait. */
export async function explainingWait<T>(
  world: Pick<World, "clock" | "log">,
  work: Promise<T>,
  why: () => string,
): Promise<T> {
  const trouble = new Trouble(world, "start");
  const cancel = world.clock.every(WAIT_POLL_MS, () => trouble.report(why()));
  try {
    return await work;
  } finally {
    cancel();
    trouble.clear();
  }
}

/** The lasting troubles of the process that has this clock. One that several of its parts report is listed once. */
export function troublesOf(clock: Clock): LastingTrouble[] {
  const all = [...REPORTED.get(clock) ?? []].flatMap(({ lasting }) => lasting ?? []);
  return [...new Map(all.map((each) => [`${each.name} ${each.cause}`, each])).values()];
}

/** The lasting troubles of the process, as the field of a server's status. */
export function troublesStatus(clock: Clock): { readonly all: LastingTrouble[] } | undefined {
  const all = troublesOf(clock);
  return all.length === 0 ? undefined : { all };
}

export function troublesMetric(clock: Clock): Metric {
  const lasting = new Set<string>(troublesOf(clock).map(({ name }) => name));
  return {
    name: "kv_troubles",
    kind: "gauge",
    help: "1 for each fault that lasts in this process, and 0 for the others.",
    values: Object.keys(TROUBLE_TYPES).map((trouble) => [{ trouble }, Number(lasting.has(trouble))]),
  };
}
