/**
 * The workload beside gets and puts: adds, lists, watches and locks, and the checks of their results. Watches and locks run
 * through the npm package's own code, with aborts, releases and lost rights. `coordination/` adds elections and resumed
 * watches.
 */

import { answerOfGet, type KeyOperation } from "../../core/check/history.ts";
import { checkWatchEvents, type Told } from "../../core/check/watches.ts";
import type { Change } from "../../core/client/package.d.ts";
import { KvError as PackageError } from "../../core/client/package/errors.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { Application } from "./application.ts";
import type { Actor } from "./coordination/actor.ts";
import { Claims } from "./coordination/claims.ts";
import { Copies } from "./coordination/copies.ts";
import { ELECTION, Election } from "./coordination/election.ts";
import type { History } from "./history.ts";
import type { Habit } from "./plan.ts";

export const SUMS = ["sum0", "sum1"];
const LOCK = "lock";
/** The checker handles at most 31 concurrent operations on a key, and a list or a resumed watch reads every key. */
const WHOLE_READS_MAX = 3;
/** For each process of a client. It bounds the cost of a run. */
const RESUMPTIONS_MAX = 20;

/** A watch that was aborted or lost its rights must end within this many steps, and one more for each of its events. */
const END_STEPS_MAX = 100;

/** A watch may end if a replica stays corrupt, or if the only server that answers belongs to another cluster. */
const LASTING_ERRORS: readonly (string | undefined)[] = ["damaged", "replaced"];

/** A watch of all keys, and what it has reported so far. */
interface Watched {
  readonly by: Actor;
  readonly told: Map<string, Told[]>;
  /** The position in the history at its `ready`; Infinity before that. */
  readyAt: number;
  events: number;
  /** It runs to the end, so it must report the last write of each key. */
  isLive: boolean;
}

/** The habits of all clients, and what came of them. */
export class Programs {
  readonly watches: Watched[] = [];
  /** By key: the version that all living watches had reported in the end. */
  complete: ReadonlyMap<string, number> = new Map();
  readonly #applications = new WeakMap<Actor, Application>();
  readonly #claims = new Claims(LOCK);
  readonly #election = new Election();
  readonly #copies: Copies;
  /** The holders of claims that were aborted, have failed or were released. No put may name them any more. */
  readonly #endedHolders = new Set<string>();
  /** The name of the client of each list and resumed watch that is under way. */
  #wholeReaders: string[] = [];

  constructor(private readonly history: History, private readonly habits: ReadonlySet<Habit>) {
    this.#copies = new Copies(history);
  }

  begin(client: Actor): void {
    this.#wholeReaders = this.#wholeReaders.filter((name) => name !== client.name);
    if (!this.habits.has("watches")) return;
    void this.#watch(client);
    void this.#keepResuming(client);
    client.world.clock.after(client.random.below(3000), () => void this.#watchBriefly(client));
  }

  /** Runs one add, list, lock or candidacy. Returns undefined if the clients of this run only get and put. */
  act(client: Actor): Promise<unknown> | undefined {
    const able = (["adds", "lists", "locks"] as const).filter((habit) => this.habits.has(habit));
    if (able.length === 0) return undefined;
    const habit = client.random.pick(able);
    if (habit === "adds") return client.operate(client.random.pick(SUMS), { kind: "add" }, 3000);
    if (habit === "lists") return this.#readWhole(client, () => this.#list(client));
    if (client.random.chance(0.6)) return this.#lock(client);
    return this.#election.act(client, this.#applicationOf(client).kv);
  }

  /** Resumes the client's copy of all keys again and again, while the others write. */
  async #keepResuming(by: Actor): Promise<void> {
    const { random, workload, world: { clock } } = by;
    for (let i = 0; i < RESUMPTIONS_MAX && workload.left > 0; i++) {
      await this.#readWhole(by, () => this.#copies.resume(by, this.#applicationOf(by).kv));
      await clock.sleep(random.exponential(random.pick([100, 2000])));
    }
  }

  /** Runs a read of every key, unless too many are under way. */
  async #readWhole({ name }: Actor, read: () => Promise<void>): Promise<void> {
    if (this.#wholeReaders.length >= WHOLE_READS_MAX) return;
    this.#wholeReaders.push(name);
    await read();
    this.#wholeReaders.splice(this.#wholeReaders.indexOf(name), 1);
  }

  /** Pages of all keys. Each key counts as read once, at some time from the first page to the last. */
  async #list({ client, name, random, workload, world }: Actor): Promise<void> {
    const { keys } = workload.plan;
    const reads = new Map<string, KeyOperation>();
    for (const key of keys) reads.set(key, this.history.begin(key, { kind: "get" }, `${name} lists`));
    const limit = random.pick([1, 3, 100]);
    let last = "";
    let isComplete = false;
    try {
      while (!isComplete) {
        let listed = 0;
        for await (const { key, ...found } of client.list("key", { after: last, limit, timeoutMs: 1000 })) {
          const text = new TextDecoder().decode(key);
          if (text <= last) workload.violated(`${text} was listed behind ${last}`);
          for (const each of keys) {
            if (each > last && each < text) this.#read(each, reads, undefined);
          }
          this.#read(text, reads, found);
          last = text;
          listed++;
        }
        isComplete = listed < limit;
        await world.clock.sleep(random.below(20));
      }
    } catch (error) {
      if (!(error instanceof KvError)) workload.violated(`a list has failed: ${messageOf(error)}`);
    }
    for (const [key, operation] of reads) {
      this.history.end(key, operation, { kind: isComplete ? "absent" : "failed" });
    }
  }

  #read(key: string, reads: Map<string, KeyOperation>, found: Parameters<typeof answerOfGet>[0]): void {
    const operation = reads.get(key);
    if (operation !== undefined) this.history.end(key, operation, answerOfGet(found));
    reads.delete(key);
  }

  /** Holds the lock for a moment, unless the wait is aborted or the user loses its rights first. */
  async #lock(by: Actor): Promise<void> {
    const { random, world: { clock }, workload } = by;
    const application = this.#applicationOf(by);
    const ttlMs = random.pick([500, 3000]);
    const claim = this.#claims.begin(by, ttlMs);
    const controller = new AbortController();
    const locking = application.kv.lock(LOCK, {
      ttlMs,
      waitMs: random.pick([0, 5000]),
      signal: controller.signal,
    });
    const holder = application.lastUuid;
    const cancelAbort = clock.after(random.chance(0.4) ? random.exponential(200) : 60_000, () => {
      this.#endedHolders.add(holder);
      controller.abort();
    });
    if (random.chance(0.1)) clock.after(random.below(1000), () => this.#revokeBriefly(by));
    try {
      const lock = await locking.finally(cancelAbort);
      this.#claims.grant(claim, lock.token);
      await clock.sleep(random.below(1000));
      claim.mayBeOver = true;
      this.#endedHolders.add(holder);
      await lock.release();
    } catch (error) {
      this.#endedHolders.add(holder);
      if (!(error instanceof PackageError)) workload.violated(`a lock has failed: ${messageOf(error)}`);
    }
  }

  #revokeBriefly(by: Actor): void {
    const application = this.#applicationOf(by);
    if (application.isRevoked) return;
    application.isRevoked = true;
    by.world.clock.after(by.random.below(1000), () => application.isRevoked = false);
  }

  /** All locks of a client share one application, so that they also queue behind each other. */
  #applicationOf(by: Actor): Application {
    let application = this.#applications.get(by);
    if (application !== undefined) return application;
    this.#applications.set(by, application = new Application(by.world, by.workload.masters));
    application.onSend = ({ value }) => {
      if (!this.#endedHolders.has(readBinary(value))) return;
      by.workload.violated(`${by.name} took or renewed a lock after its abort, failure or release`);
    };
    return application;
  }

  /** Watches all keys to the end of the run. */
  async #watch(by: Actor): Promise<void> {
    const watched = this.#newWatch(by);
    watched.isLive = true;
    const error = await this.#follow(watched, new Application(by.world, by.workload.masters));
    watched.isLive = false;
    if (!LASTING_ERRORS.includes(error)) {
      by.workload.violated(`the watch of ${by.name} ended by itself: ${error ?? "no error"}`);
    }
  }

  /** Watches all keys for a moment. Then it aborts the watch, or the user loses its rights. */
  async #watchBriefly(by: Actor): Promise<void> {
    const { name, random, world: { clock }, workload } = by;
    const application = new Application(by.world, workload.masters);
    const watched = this.#newWatch(by);
    const controller = new AbortController();
    let end: string | undefined;
    const pause = () => clock.sleep(random.below(300));
    void this.#follow(watched, application, controller.signal, pause).then((code) =>
      end = code ?? "no error"
    );
    await clock.sleep(random.below(5000));
    const losesRights = watched.readyAt < Infinity && random.chance(0.6);
    if (losesRights) application.isRevoked = true;
    else controller.abort();
    // Counting the steps makes this independent of pauses of the process.
    const steps = () => END_STEPS_MAX + watched.events;
    for (let i = 0; i < steps() && (end === undefined || application.streams.size > 0); i++) {
      await clock.sleep(300);
    }
    if (end !== (losesRights ? "forbidden" : "no error") && !LASTING_ERRORS.includes(end)) {
      const cause = losesRights ? "lost its rights" : "was aborted";
      workload.violated(`a watch of ${name} ${cause}, and then: ${end ?? "it did not end"}`);
    }
    if (application.streams.size > 0) {
      workload.violated(`a watch of ${name} has ended, and left a stream open`);
    }
  }

  #newWatch(by: Actor): Watched {
    const watched = { by, told: new Map(), readyAt: Infinity, events: 0, isLive: false };
    this.watches.push(watched);
    return watched;
  }

  /** Records the events of a watch. Resolves with the code of its error, or undefined if it ends without one. */
  async #follow(
    watched: Watched,
    { kv }: Application,
    signal?: AbortSignal,
    pause?: () => Promise<void>,
  ): Promise<string | undefined> {
    const { by, told } = watched;
    const gaps: Told[] = [];
    for (;;) {
      try {
        for await (const change of kv.watch({ prefix: "" }, { signal })) {
          if (signal?.aborted) by.workload.violated(`a watch of ${by.name} had an event after its abort`);
          watched.events++;
          if (change.type === "ready") watched.readyAt = this.history.position;
          else if (change.type !== "gap") this.#told(told, gaps, change);
          else for (const all of [gaps, ...told.values()]) all.push(change);
          await pause?.();
        }
        return undefined;
      } catch (error) {
        if (!(error instanceof PackageError)) throw error;
        if (watched.events > 0 && /no server of the cluster answers.*another cluster/.test(error.message)) {
          return "replaced";
        }
        // A watch cannot start before the client has reached a server once.
        if (error.code !== "unavailable" || watched.events > 0) return error.code;
        await by.world.clock.sleep(100);
      }
    }
  }

  /** A key that is reported for the first time may have changed before any of the `gaps` so far. */
  #told(
    told: Map<string, Told[]>,
    gaps: readonly Told[],
    change: Extract<Change, { readonly type: "put" | "delete" }>,
  ): void {
    const { key, version } = change.type === "put" ? change.entry : change;
    const news: Told = change.type === "put"
      ? { type: "put", version, value: change.entry.text() }
      : { type: "delete", version };
    const before = told.get(key);
    if (before === undefined) told.set(key, [...gaps, news]);
    else before.push(news);
  }

  /** Whether all live watches have reported this version of the key. */
  isTold(key: string, version = Infinity, isAlive: (by: Actor) => boolean): boolean {
    const isIt = (change: Told) => "version" in change && change.version >= version;
    return this.watches.every(({ by, told, isLive }) => !isLive || !isAlive(by) || told.get(key)?.some(isIt));
  }

  /** Lists what watches, locks and elections did wrong. */
  violations(isParted: (key: string) => boolean, isAlive: (by: Actor) => boolean): string[] {
    const found: string[] = [];
    for (const { by, told, readyAt, isLive } of this.watches) {
      for (const [key, operations] of this.history.byKey) {
        if (isParted(key)) continue;
        const through = isLive && isAlive(by) ? this.complete.get(key) ?? 0 : 0;
        const wrong = checkWatchEvents(operations, told.get(key) ?? [], readyAt, through);
        if (wrong !== undefined) found.push(`the watch of ${by.name} on ${key}: ${wrong}`);
      }
    }
    if (!isParted(LOCK)) found.push(...this.#claims.violations);
    if (!isParted(ELECTION)) found.push(...this.#election.violations);
    return found;
  }
}
