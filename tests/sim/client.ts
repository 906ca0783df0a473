/** The simulated workload: clients that issue random operations and record them in the history. */

import {
  type Answer,
  answerOfAdd,
  answerOfError,
  answerOfGet,
  answerOfWrite,
  type Condition,
  endOfValue,
  type KeyOperation,
  type Request,
  SURE_SHARE,
  TIME,
} from "../../core/check/history.ts";
import type { Client } from "../../core/client/api.ts";
import { createClient } from "../../core/client/client.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import type { Address, World } from "../../core/platform/ports.ts";
import type { Ring } from "../../core/ring/ring.ts";
import type { History } from "./history.ts";
import type { Program } from "./machine.ts";
import type { Plan } from "./plan.ts";
import type { Programs } from "./programs.ts";
import type { SeededRandom } from "./world/random.ts";

/** The linearizability checker handles at most 31 concurrent operations on a key. */
const LATE_READS_MAX = 6;
/** The share of operations that are adds, lists, watches or locks, in runs that use those. */
const PROGRAMS_SHARE = 0.2;

/** The timeouts from which each operation draws its own. */
export const TIMEOUTS_MS = [300, 1000, 3000, 8000] as const;

/** State shared by all clients of a run. */
export interface Workload {
  readonly plan: Plan;
  readonly history: History;
  readonly programs: Programs;
  /** Starts a client's transactions, in a run that has any. */
  readonly beginTransactions: (client: WorkloadClient) => void;
  /** Calls back after so much true time. */
  readonly after: (delayMs: number, act: () => void) => void;
  readonly masters: readonly Address[];
  /** Operations not yet started. */
  left: number;
  /** Values written so far. */
  values: number;
  /** Reads in flight that are routed by a stale ring. */
  lateReads: number;
  /** The last version that any client saw of each key. Conditional writes compare with it. */
  readonly versions: Map<string, number>;
  /** A fault has corrupted a disk. Only then may a client get the error "damaged". */
  corrupted: boolean;
  readonly violated: (what: string) => void;
  /** Undefined unless the run is traced, so that no text is built in vain. */
  readonly trace: ((text: string) => void) | undefined;
}

/** An application that runs several loops of operations, and records each from call to reply. */
export class WorkloadClient implements Program {
  readonly stopped = new Promise<undefined>(() => {});
  readonly client: Client;

  constructor(
    readonly name: string,
    readonly world: World,
    readonly random: SeededRandom,
    readonly workload: Workload,
  ) {
    const { clock, transport, log } = world;
    this.client = createClient({ masters: workload.masters, clock, random: world.random, transport, log });
  }

  start(): Promise<void> {
    for (let i = 0; i < this.workload.plan.clientConcurrency; i++) void this.#loop();
    this.workload.programs.begin(this);
    this.workload.beginTransactions(this);
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.client.close();
    return Promise.resolve();
  }

  /** Runs one operation, records it, and returns its result. */
  async operate(key: string, request: Request, timeoutMs: number): Promise<Answer> {
    const { history, trace, versions } = this.workload;
    const operation = history.begin(key, request, this.name);
    if (request.kind === "put" && request.ttlMs !== undefined) {
      this.#setDeadline(key, operation, request.ttlMs);
    }
    let answer: Answer | undefined;
    try {
      answer = await this.#carryOut(key, request, timeoutMs);
    } catch (error) {
      answer = answerOfError(error);
      trace?.(`${this.name}: ${request.kind} ${key}: ${messageOf(error)}`);
      if (answer === undefined) {
        this.workload.violated(`${this.name} got an unexpected error: ${messageOf(error)}`);
      }
      if (error instanceof KvError && error.code === "damaged" && !this.workload.corrupted) {
        this.workload.violated(`corruption reported on intact disks: ${error.message}`);
      }
    }
    history.end(key, operation, answer ?? { kind: "unknown" });
    if (answer !== undefined && "version" in answer) versions.set(key, answer.version);
    trace?.(
      `${this.name}: ${JSON.stringify({ key, ...request, value: undefined })} -> ${JSON.stringify(answer)}`,
    );
    return answer ?? { kind: "unknown" };
  }

  /** Records the key's expiry as a delete of unknown outcome, which may take effect from the deadline on. */
  #setDeadline(key: string, operation: KeyOperation, ttlMs: number): void {
    const { after, history, plan } = this.workload;
    after(plan.strictDeadlines ? SURE_SHARE * ttlMs : 0, () => {
      const { answer } = operation;
      if (answer.kind === "written" || answer.kind === "unknown") {
        history.begin(key, endOfValue(answer), TIME);
      }
    });
  }

  /** Reads like a client that has this stale ring. The owner that it names may refuse. */
  async readLate(key: string, ring: Ring): Promise<void> {
    const { history } = this.workload;
    if (this.workload.lateReads >= LATE_READS_MAX) return;
    this.workload.lateReads++;
    const operation = history.begin(key, { kind: "get" }, `${this.name} with an old ring`);
    const refused: Answer = { kind: "failed" };
    history.end(key, operation, await this.client.get(key, { ring }).then(answerOfGet, () => refused));
    this.workload.lateReads--;
  }

  /** A value that is unique in this run. */
  value(): string {
    const { plan } = this.workload;
    const length = this.random.chance(0.2) ? this.random.below(plan.valueBytesMax) : 0;
    return `${this.name}-${++this.workload.values}`.padEnd(length, ".");
  }

  async #carryOut(key: string, request: Request, timeoutMs: number): Promise<Answer> {
    if (request.kind === "get") return answerOfGet(await this.client.get(key, { timeoutMs }));
    if (request.kind === "add") return answerOfAdd(await this.client.add(key, 1, { timeoutMs }));
    const { condition } = request;
    const options = condition === undefined
      ? { timeoutMs }
      : condition.kind === "absent"
      ? { timeoutMs, ifAbsent: true }
      : { timeoutMs, ifVersion: condition.version };
    if (request.kind === "put") {
      const { value, ttlMs } = request;
      return answerOfWrite(await this.client.put(key, value, { ...options, ...ttlMs && { ttlMs } }));
    }
    return answerOfWrite(await this.client.delete(key, options));
  }

  async #loop(): Promise<void> {
    const { workload, random, world } = this;
    const { plan } = workload;
    while (workload.left > 0) {
      workload.left--;
      const program = random.chance(PROGRAMS_SHARE) ? workload.programs.act(this) : undefined;
      const key = this.#key();
      await (program ?? this.operate(key, this.#request(key), random.pick(TIMEOUTS_MS)));
      if (!random.chance(0.3)) await world.clock.sleep(random.exponential(plan.thinkMs));
    }
  }

  /** Uses few keys at first and all of them later, so that some slots stay empty for a while. */
  #key(): string {
    const { workload, random } = this;
    return random.chance(0.5) ? hotKey(workload) : workload.plan.keys[random.below(knownKeys(workload))]!;
  }

  #request(key: string): Request {
    const { random } = this;
    const { get, put, delete: remove, conditional } = this.workload.plan.mix;
    let at = random.number() * (get + put + remove + conditional);
    if ((at -= get) < 0) return { kind: "get" };
    if ((at -= put) < 0) return { kind: "put", value: this.value(), ttlMs: this.#ttlMs() };
    if ((at -= remove) < 0) return { kind: "delete" };
    const condition = this.#condition(key);
    return random.chance(0.7)
      ? { kind: "put", value: this.value(), condition }
      : { kind: "delete", condition };
  }

  /** Undefined: no TTL. */
  #ttlMs(): number | undefined {
    const { random, workload: { plan } } = this;
    const goes = plan.habits.has("deadlines") && random.chance(0.3);
    return goes ? random.pick([1, 100, 1000, 5000, 30_000]) : undefined;
  }

  #condition(key: string): Condition {
    const version = this.workload.versions.get(key) ?? 0;
    if (version === 0 || this.random.chance(0.3)) return { kind: "absent" };
    return { kind: "version", version };
  }
}

/** How many of the keys are in use by now. */
function knownKeys({ plan: { keys, operations }, left }: Workload): number {
  const share = 1 - left / operations;
  return Math.max(1, Math.ceil(keys.length * Math.min(1, 1.5 * share)));
}

/** The key that gets half of all operations. It changes during the run. */
export function hotKey(workload: Workload): string {
  const { plan, left } = workload;
  return plan.keys[Math.floor((1 - left / plan.operations) * 7) % knownKeys(workload)]!;
}
