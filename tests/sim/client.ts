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

/** The judge knows no order of more than 31 operations on a key that overlap. */
const LATE_READS_MAX = 6;
/** The share of all that clients do, if they have habits beside gets and puts. */
const PROGRAMS_SHARE = 0.2;

/** Time limits of operations. */
export const TIMEOUTS_MS = [300, 1000, 3000, 8000] as const;

/** All clients of a run share this. */
export interface Workload {
  readonly plan: Plan;
  readonly history: History;
  readonly programs: Programs;
  /** Calls back after so much true time. */
  readonly after: (delayMs: number, act: () => void) => void;
  readonly masters: readonly Address[];
  /** Operations still to be asked for. */
  left: number;
  /** Values written so far. */
  values: number;
  /** Reads by old rings that are under way. */
  lateReads: number;
  /** The last version that anybody was told of a key: what conditional writes compare with. */
  readonly versions: Map<string, number>;
  /** Bits of data files were turned over: only then may keys be reported damaged. */
  rotten: boolean;
  readonly violated: (what: string) => void;
  /** Undefined unless the run is traced, so that no text is built in vain. */
  readonly trace: ((text: string) => void) | undefined;
}

/** A program that uses kv: several loops of operations, each recorded from the call to the answer. */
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
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.client.close();
    return Promise.resolve();
  }

  /** Asks, records, and says what came. */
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
      if (answer === undefined) this.workload.violated(`${this.name} was told: ${messageOf(error)}`);
      if (error instanceof KvError && error.code === "damaged" && !this.workload.rotten) {
        this.workload.violated(`damage without a cause: ${error.message}`);
      }
    }
    history.end(key, operation, answer ?? { kind: "unknown" });
    if (answer !== undefined && "version" in answer) versions.set(key, answer.version);
    trace?.(
      `${this.name}: ${JSON.stringify({ key, ...request, value: undefined })} -> ${JSON.stringify(answer)}`,
    );
    return answer ?? { kind: "unknown" };
  }

  /** From a time on the value may go by itself. */
  #setDeadline(key: string, operation: KeyOperation, ttlMs: number): void {
    const { after, history, plan } = this.workload;
    after(plan.strictDeadlines ? SURE_SHARE * ttlMs : 0, () => {
      const { answer } = operation;
      if (answer.kind === "written" || answer.kind === "unknown") {
        history.begin(key, endOfValue(answer), TIME);
      }
    });
  }

  /** Reads as a client does that knows no newer ring than this one. Whoever owned the key then may refuse. */
  async readLate(key: string, ring: Ring): Promise<void> {
    const { history } = this.workload;
    if (this.workload.lateReads >= LATE_READS_MAX) return;
    this.workload.lateReads++;
    const operation = history.begin(key, { kind: "get" }, `${this.name} with an old ring`);
    const refused: Answer = { kind: "failed" };
    history.end(key, operation, await this.client.get(key, { ring }).then(answerOfGet, () => refused));
    this.workload.lateReads--;
  }

  /** A value that nobody has written before. */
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

  /** Few keys at first, all of them later, so that slots stay unwritten for a while; half of all on one of them. */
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

  /** Undefined: the value stays. */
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

/** The key that half of all operations are on. */
export function hotKey(workload: Workload): string {
  const { plan, left } = workload;
  return plan.keys[Math.floor((1 - left / plan.operations) * 7) % knownKeys(workload)]!;
}
