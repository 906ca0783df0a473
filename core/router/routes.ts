/** Chooses the slot for a job. Any slot can run any job, so this is for speed only. */

import { groupOf } from "../keyspace/groups.ts";
import type { Job } from "./job.ts";
import type { Upstreams } from "./upstreams.ts";

const REMEMBERED_MAX = 10_000;
/** A request may name keys of any length. Longer routes are not worth their memory. */
const ROUTE_BYTES_MAX = 1024;
/** After this many redirects a job runs where it is. */
const REDIRECTS_MAX = 2;
/** The slot for gathering is chosen anew after a pause this long, or this long after the last trouble. */
const SHARED_SLOT_MS = 30_000;
/** Front ends that take keys from each other stop doing so when they all gather here. */
const MEETING_SLOT = 0;
/** In strict order all writes without keys run here, so that messages to any channels share a log and a commit. */
export const KEYLESS_SLOT = 0;

/** Remembers where owners have redirected jobs. */
export class Routes {
  readonly #slots = new Map<string, number>();
  /** The groups that jobs were redirected to, with their homes. */
  readonly #busyGroups = new Map<string, number>();
  /** By a script's name: whether a group's home has drawn it. Once true, it stays so. */
  readonly #usesGroup = new Map<string, boolean>();
  #shared: { readonly slot: number; readonly untilMs: number } | undefined;

  constructor(private readonly upstreams: Pick<Upstreams, "slotOf">) {}

  /** Undefined before the first ring. */
  slotFor(job: Job): number | undefined {
    if (job.slot !== undefined) return job.slot;
    const remembered = job.stay || this.#slots.size === 0 ? undefined : this.#slots.get(routeOf(job));
    return remembered ?? this.homeOf(job);
  }

  /**
   * The only slot where the job may be gathered, if there is just one. A channel's messages are ordered by one
   * slot's log, and only a group's home finds the undeclared keys of a script without asking for each.
   */
  anchorOf(job: Job): number | undefined {
    const isAnchored = job.bareKeys.length === 0 ||
      job.isScripted && this.#usesGroup.get(job.name) !== false && firstGroupOf(job) !== undefined;
    return isAnchored ? this.slotFor(job) : undefined;
  }

  /**
   * Where to gather jobs without an anchor. A busy group stays at its home. Otherwise connections share one
   * slot, and so its grants and commits. At several they would take keys from each other.
   */
  slotForAll(jobs: readonly Job[], nowMs: number): number | undefined {
    for (const job of this.#busyGroups.size > 0 ? jobs : []) {
      const home = this.#busyGroups.get(firstGroupOf(job) ?? "");
      if (home !== undefined) return home;
    }
    const shared = this.#shared;
    if (shared?.slot === MEETING_SLOT && nowMs < shared.untilMs) return MEETING_SLOT;
    const slot = shared !== undefined && nowMs < shared.untilMs ? shared.slot : this.slotFor(jobs[0]!);
    if (slot !== undefined) this.#shared = { slot, untilMs: nowMs + SHARED_SLOT_MS };
    return slot;
  }

  /** A gathered batch was slow, perhaps because another front end wants the same keys. */
  meet(nowMs: number): void {
    this.#shared = { slot: MEETING_SLOT, untilMs: nowMs + SHARED_SLOT_MS };
  }

  /** The slot does not work, so jobs on the keys of others should not go there. */
  avoid(slot: number): void {
    if (this.#shared?.slot === slot) this.#shared = undefined;
    for (const [group, home] of this.#busyGroups) if (home === slot) this.#busyGroups.delete(group);
  }

  /** A job with a script has run. */
  ran(job: Job): void {
    if (this.#usesGroup.has(job.name)) return;
    const group = firstGroupOf(job);
    if (group === undefined || this.slotFor(job) === this.upstreams.slotOf(group.slice(1))) return;
    remember(this.#usesGroup, job.name, false);
  }

  redirect(job: Job, slot: number): void {
    job.slot = slot;
    job.stay = ++job.redirects >= REDIRECTS_MAX;
    if (slot === this.homeOf(job)) this.#slots.delete(routeOf(job));
    else remember(this.#slots, routeOf(job), slot);
    const group = firstGroupOf(job);
    if (group === undefined || slot !== this.upstreams.slotOf(group.slice(1))) return;
    remember(this.#busyGroups, group, slot);
    if (job.isScripted) remember(this.#usesGroup, job.name, true);
  }

  /** The job has turned out long. A command on one key then runs at that key's slot, which need not fetch its pages. */
  lengthen(job: Job): void {
    job.isLong = job.goesAlone = true;
    if (job.keys.length === 1 && !job.isScripted) [job.slot, job.stay] = [undefined, true];
  }

  /** The lowest slot of its keys, so that jobs on the same keys meet. */
  homeOf(job: Job): number | undefined {
    if (job.home !== undefined) return job.home;
    const { bareKeys: keys, subject } = job;
    let home = this.upstreams.slotOf(keys[0] ?? subject);
    if (home === undefined) return undefined;
    for (let i = 1; i < keys.length; i++) home = Math.min(home, this.upstreams.slotOf(keys[i]!)!);
    return job.home = home;
  }
}

function firstGroupOf({ keys: [first] }: Job): string | undefined {
  return first === undefined ? undefined : groupOf(first);
}

/** Jobs with the same route are likely to be redirected alike. */
function routeOf({ keys: [first = "", second], isScripted, name }: Job): string {
  if (isScripted) return `${name} ${groupOf(first) ?? first}`;
  return second === undefined ? first : `${first} ${second}`;
}

function remember<T>(map: Map<string, T>, key: string, value: T): void {
  if (key.length > ROUTE_BYTES_MAX) return;
  map.delete(key);
  map.set(key, value);
  if (map.size > REMEMBERED_MAX) map.delete(map.keys().next().value!);
}
