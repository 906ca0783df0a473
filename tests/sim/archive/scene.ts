/** A store, a cluster that archives to it, and any copies of that cluster. All periods and sizes are scaled down. */

import type { ArchiverLimits } from "../../../core/archive/archiver/parts.ts";
import { Keys } from "../../../core/archive/format/keys.ts";
import type { LogHeader } from "../../../core/archive/format/log.ts";
import { logName } from "../../../core/archive/format/names.ts";
import { type Plan, quietPlan } from "../plan.ts";
import { SeededRandom } from "../world/random.ts";
import { Scheduler } from "../world/scheduler.ts";
import { Bucket } from "./bucket.ts";
import { type Image, type Shared, Site } from "./site.ts";
import { Truth } from "./truth.ts";

const WITHIN_MS = 90_000;

/** An encrypted archive begins with the old key. The scene itself can read both. */
export const OLD_KEY = "5e".repeat(32);
export const NEW_KEY = "6f".repeat(32);

const LIMITS: ArchiverLimits = {
  objectBytes: 1500,
  sliceMs: 0,
  queueMemoryBytes: 8000,
  queueDiskBytes: 8000,
  cutEveryMs: 200,
  slowCutEveryMs: 1000,
  notesEveryMs: 45_000,
  stillMs: 3000,
  unprovenMs: 1000,
  checkEveryMs: 3000,
  baseEveryMs: 6000,
  baseAfterLogBytes: 100_000,
};

export interface SceneOptions {
  readonly seed?: number;
  /** By default a single slot. */
  readonly config?: Partial<Plan["config"]>;
  readonly nodes?: number;
  /** The only node rests as that of a standalone server does. */
  readonly isAlone?: boolean;
  readonly limits?: Partial<ArchiverLimits>;
  readonly keepMs?: number;
  readonly isEncrypted?: boolean;
  readonly onTrace?: ((line: string) => void) | undefined;
}

export class Scene implements Shared {
  readonly random: SeededRandom;
  readonly scheduler: Scheduler;
  readonly config: Plan["config"];
  readonly nodes: number;
  readonly isAlone: boolean;
  readonly limits: ArchiverLimits;
  readonly keepMs: number;
  readonly keys: Keys;
  readonly bucket: Bucket;
  readonly truth = new Truth();
  readonly production: Site;
  readonly #sites: Site[] = [];
  readonly #violations: string[] = [];

  constructor(private readonly options: SceneOptions = {}) {
    const random = this.random = new SeededRandom(`archive ${options.seed ?? 1}`);
    const scheduler = this.scheduler = new Scheduler(random.fork("order"));
    this.nodes = options.nodes ?? 3;
    this.isAlone = options.isAlone ?? false;
    this.config = quietPlan({ config: { msn: 1, copies: this.nodes, ...options.config } }).config;
    this.limits = { ...LIMITS, ...options.limits };
    this.keepMs = options.keepMs ?? 10_000;
    this.keys = options.isEncrypted
      ? Keys.parse(`${OLD_KEY}\n${NEW_KEY}`, "key", random.fork("nonces"))
      : Keys.NONE;
    this.bucket = new Bucket(scheduler, random.fork("bucket"), this.keys, (what) => this.violated(what));
    this.production = this.#addSite("production");
    scheduler.onError = (error, { process }) =>
      this.violated(`uncaught in ${process?.name ?? "the world"}: ${(error as Error).stack ?? error}`);
    scheduler.afterStep = (process) => {
      for (const { name, nodes } of this.#sites) {
        const node = nodes.find((machine) => machine.process === process)?.program;
        if (node !== undefined) this.truth.observe(name, node, this.bucket.nowMs);
      }
    };
  }

  /** Starts another cluster with the same archive: a copy, or else a new one. */
  async startSite(name: string, image?: Image): Promise<Site> {
    const site = this.#addSite(name);
    await site.start(image);
    return site;
  }

  /** Stores a mark, and resolves with the object of its cut. */
  async mark(site = this.production, name = "here"): Promise<LogHeader> {
    const reply = await this.finish(site.client.admin.archive({ action: "mark", name }));
    return this.bucket.headers.get(logName(reply!.cut))!;
  }

  trace(text: string): void {
    this.options.onTrace?.(`${this.scheduler.nowMs.toFixed(3).padStart(11)} ${text}`);
  }

  violated(what: string): void {
    this.trace(`VIOLATION: ${what}`);
    this.#violations.push(what);
  }

  pass(ms: number): Promise<void> {
    let isOver = false;
    this.scheduler.after(ms, () => isOver = true);
    return this.until("the time has passed", () => isOver, 2 * ms);
  }

  /** Throws if it takes too long, and at the first violation. */
  async until(what: string, isDone: () => boolean, withinMs = WITHIN_MS): Promise<void> {
    const { scheduler } = this;
    await scheduler.runUntil(() => isDone() || this.#violations.length > 0, scheduler.nowMs + withinMs);
    if (this.#violations.length > 0) throw new Error(this.#violations[0]);
    if (!isDone()) {
      throw new Error(`timed out waiting until ${what}: ${JSON.stringify(this.#sites.at(-1)!.status)}`);
    }
  }

  /** Lets time pass until the promise settles. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    work.then(() => isDone = true, () => isDone = true);
    await this.until("a call returns", () => isDone);
    return await work;
  }

  #addSite(name: string): Site {
    const site = new Site(this, name, this.random.fork(name));
    this.#sites.push(site);
    return site;
  }
}
