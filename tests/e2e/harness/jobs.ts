/** BullMQ on three machines, and an account of its jobs that is kept outside the cluster. */

import type { Peers } from "./peers.ts";
import { eventually, type KvProcess } from "./process.ts";
import { portOf, startLibraries } from "../redis/programs.ts";
import { Connection, range } from "../../releases/connection.ts";

/** The two ways in which an application reaches the cluster: Sentinel mode, and `kv redis`. Each has a queue. */
const ROUTES = ["sentinel", "proxy"] as const;
type Route = typeof ROUTES[number];

/** So many jobs in a row touch slots of every machine. */
const JOBS_AS_PROOF = 20;
const READS_AT_ONCE = 500;

/** What a job's hash holds. Both are null if there is no such hash. */
type Stored = readonly [data: string | null, returnValue: string | null];

export class Jobs implements AsyncDisposable {
  readonly #application: KvProcess;

  /**
   * @param proxy the address of `kv redis`
   * @param name begins the names of the queues
   */
  constructor(private readonly peers: Peers, public proxy: string, private readonly name: string) {
    const { password, tls, addresses } = peers;
    const options = { name, password, caFile: tls && `${tls}/ca.crt`, proxyPort: Number(portOf(proxy)) };
    this.#application = startLibraries("bullmq_jobs.mjs", JSON.stringify(options), ...addresses);
  }

  get acknowledged(): number {
    return ROUTES.reduce((sum, route) => sum + this.#latest(route, "added"), 0);
  }

  /** The errors that BullMQ has reported. */
  get log(): string {
    return this.#application.err;
  }

  /**
   * Returns a function that names the routes which have not been served since this call. A route is served when it has
   * added further jobs, and its worker has run them.
   */
  watchService(): () => Route[] {
    const goals = new Map(ROUTES.map((route) => [route, this.#latest(route, "added") + JOBS_AS_PROOF]));
    return () => {
      if (this.#application.hasEnded) throw new Error(`the application has ended: ${this.log}`);
      return ROUTES.filter((route) => this.#latest(route, "ran") < goals.get(route)!);
    };
  }

  /** Waits until both routes have been served. */
  async served(): Promise<void> {
    const unserved = this.watchService();
    await eventually("BullMQ is served in Sentinel mode and through kv redis", () => unserved().length === 0);
  }

  /** The workers go on. */
  async stopAdding(): Promise<void> {
    this.#application.signal("SIGTERM");
    await this.#application.lines(/ stopped$/, ROUTES.length);
  }

  /** The keys of the acknowledged jobs that the cluster lacks. */
  missing(): Promise<string[]> {
    return this.#jobsWhere((number, [data]) => data !== JSON.stringify({ number }));
  }

  async delete(keys: readonly string[]): Promise<void> {
    using redis = new Connection(this.proxy);
    await redis.send("AUTH", this.peers.password);
    await redis.send("DEL", ...keys);
  }

  /** Waits until the cluster has the result of every acknowledged job. */
  async completed(): Promise<void> {
    await eventually("every acknowledged job is completed", async () => {
      const left = await this.#jobsWhere((number, [, returnValue]) => returnValue !== `${number}`);
      if (left.length > 0) throw new Error(`${left.length} are not, such as ${left[0]}`);
      return true;
    }, 1000);
  }

  /** Ends the application. The account stays. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#application.kill();
  }

  /** The number of the job that the application has named last; 0 if there is none. */
  #latest(route: Route, event: "added" | "ran"): number {
    const { out } = this.#application;
    const words = `${route} ${event} `;
    const start = out.lastIndexOf(words, out.lastIndexOf("\n"));
    return start < 0 ? 0 : parseInt(out.slice(start + words.length));
  }

  #jobsWhere(test: (number: number, stored: Stored) => boolean): Promise<string[]> {
    const jobs = ROUTES.flatMap((route) =>
      range(this.#latest(route, "added")).map((i) => ({
        number: i + 1,
        key: `bull:${this.name}-${route}:job-${i + 1}`,
      }))
    );
    return eventually("the jobs can be read", async () => {
      using redis = new Connection(this.proxy);
      await redis.send("AUTH", this.peers.password);
      const found: string[] = [];
      for (let first = 0; first < jobs.length; first += READS_AT_ONCE) {
        const some = jobs.slice(first, first + READS_AT_ONCE);
        const replies = await Promise.all(
          redis.pipeline(some.map(({ key }) => ["HMGET", key, "data", "returnvalue"])),
        );
        found.push(
          ...some.filter(({ number }, i) => test(number, replies[i] as Stored)).map(({ key }) => key),
        );
      }
      return found;
    });
  }
}
