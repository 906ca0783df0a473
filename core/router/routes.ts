/** Chooses the slot for a job. Any slot can run any job, so this is for speed only. */

import { groupOf } from "../keyspace/groups.ts";
import type { Job } from "./job.ts";
import type { Links } from "./links.ts";

const REMEMBERED_MAX = 10_000;
/** A request may name keys of any length. Longer routes are not worth their memory. */
const ROUTE_BYTES_MAX = 1024;
/** After this many redirects a job runs where it is. */
const REDIRECTS_MAX = 2;

/** Remembers where owners have redirected jobs. */
export class Routes {
  readonly #slots = new Map<string, number>();

  constructor(private readonly links: Pick<Links, "slotOf">) {}

  /** Undefined before the first ring. */
  slotFor(job: Job): number | undefined {
    if (job.slot !== undefined) return job.slot;
    const remembered = job.stay || this.#slots.size === 0 ? undefined : this.#slots.get(routeOf(job));
    return remembered ?? this.#homeOf(job);
  }

  redirect(job: Job, slot: number): void {
    job.slot = slot;
    job.stay = ++job.redirects >= REDIRECTS_MAX;
    if (slot === this.#homeOf(job)) this.#slots.delete(routeOf(job));
    else remember(this.#slots, routeOf(job), slot);
  }

  /** The job has turned out long. A command on one key then runs at that key's slot, which need not fetch its pages. */
  lengthen(job: Job): void {
    job.isLong = job.goesAlone = true;
    if (job.keys.length === 1 && !job.isScripted) [job.slot, job.stay] = [undefined, true];
  }

  /** The lowest slot of its keys, so that jobs on the same keys meet. */
  #homeOf(job: Job): number | undefined {
    if (job.home !== undefined) return job.home;
    const { bareKeys: keys, subject } = job;
    let home = this.links.slotOf(keys[0] ?? subject);
    if (home === undefined) return undefined;
    for (let i = 1; i < keys.length; i++) home = Math.min(home, this.links.slotOf(keys[i]!)!);
    return job.home = home;
  }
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
