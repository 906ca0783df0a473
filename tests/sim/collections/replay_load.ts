/**
 * Collections of one type that are filled, shrunk, combined, renamed, copied and deleted. Each transaction also appends its number to a
 * journal. That reveals the serial order, of those without a reply too, and a replay in that order must explain all replies.
 */

import { outcomeOf } from "../../../core/workload/ledger.ts";
import type { Redis } from "../../../core/workload/redis.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { type CollectionPlan, type CollectionType, keyIn } from "../plan.ts";
import { slotOfKey } from "../../../core/ring/keys.ts";
import type { Calls } from "../transactions/calls.ts";
import type { Surroundings } from "../transactions/surroundings.ts";
import type { SeededRandom } from "../world/random.ts";
import { arrayOf, type Command, idOf, memberOf, multi, type Outcome, script } from "./commands.ts";
import { OPERATIONS, TYPE_COMMANDS, type TypeCommands } from "./types.ts";

/** The numbers of each key's members, in the order of their insertion. */
type Model = Map<string, readonly number[]>;

interface Step {
  readonly commands: readonly Command[];
  /** Changes the model. For a step that reads, returns what it must find. */
  readonly replay: (model: Model) => string | void;
  /** What the reply to its last command has found. */
  readonly found?: (reply: unknown) => string;
}

interface Transaction {
  readonly steps: readonly Step[];
  outcome: Outcome;
  /** In the journal, from 1. Known with the reply, as is what each step has found. */
  position?: unknown;
  found?: readonly (string | undefined)[];
}

/** How a collection ends that has been moved out of the model. Each way must leave a garbage row. */
const ENDS = ["native put", "native delete", "SET", "expiry", "expiry and read"] as const;

export class ReplayLoad {
  readonly #commands: TypeCommands;
  /** Of one group. The first two share a slot, where RENAME keeps the pages. */
  readonly #keys: readonly string[];
  readonly #journal: string;
  readonly #transactions: Transaction[] = [];
  #order: readonly number[] = [];
  #members = 0;

  constructor(
    readonly type: CollectionType,
    private readonly shape: CollectionPlan,
    private readonly around: Surroundings,
    private readonly calls: Calls,
  ) {
    const group = `${shape.prefix}:${type}:`;
    const { config } = around.plan;
    this.#commands = TYPE_COMMANDS[type];
    this.#keys = [`${group}a`, keyIn([slotOfKey(config, `${group}a`)], config, `${group}b`), `${group}c`];
    this.#journal = `${group}journal`;
  }

  /** One transaction. */
  async act(by: WorkloadClient): Promise<void> {
    const { random } = by;
    const [key, other] = random.sample(2, this.#keys.length).map((i) => this.#keys[i]!) as [string, string];
    if (random.chance(0.15)) return await this.#discard(by, key);
    const steps = [
      this.#change(key, other, random),
      ...random.chance(0.3) ? [this.#change(other, key, random)] : [],
      ...this.#commands.combine !== undefined && random.chance(0.4) ? this.#combine(key, other, random) : [],
    ];
    const read = random.pick([key, other]);
    await this.#run(by, [...steps, random.chance(0.3) ? this.#read(read) : this.#count(read)]);
  }

  /** Reads all keys, and then the journal. */
  async finish(
    [by]: readonly (WorkloadClient | undefined)[],
    retry: (work: () => Promise<unknown>) => Promise<void>,
  ): Promise<void> {
    await retry(() => this.#run(by!, this.#keys.flatMap((key) => [this.#read(key), this.#count(key)])));
    const read = async (redis: Redis) =>
      this.#order = arrayOf(await redis.send("LRANGE", this.#journal, "0", "-1")).map(Number);
    await retry(() => this.calls.track(by!, this.calls.withRedis(by!, read)));
  }

  /** Call it after {@link finish}. */
  violations(): string[] {
    const wrong = this.#transactions.flatMap(({ outcome, position }, id) => {
      const positions = this.#order.flatMap((each, i) => each === id ? [i + 1] : []);
      const fits = outcome === "done"
        ? `${positions}` === `${position}`
        : positions.length <= (outcome === "unknown" ? 1 : 0);
      return fits ? [] : [`T${id} (${outcome}, position ${position}) is in the journal at [${positions}]`];
    });
    const model: Model = new Map();
    for (const id of this.#order) {
      const { steps = [], found } = this.#transactions[id] ?? {};
      for (const [i, { replay, commands }] of steps.entries()) {
        const expected = replay(model) ?? undefined;
        if (found === undefined || found[i] === expected) continue;
        wrong.push(`T${id}: ${commands[0]!.slice(0, 2).join(" ")} found [${found[i]}], not [${expected}]`);
      }
    }
    return wrong.map((text) => `${this.#journal}: ${text}`);
  }

  async #run(by: WorkloadClient, steps: readonly Step[]): Promise<void> {
    const transaction: Transaction = { steps, outcome: "unknown" };
    const id = this.#transactions.push(transaction) - 1;
    const commands: Command[] = [...steps.flatMap(({ commands }) => commands), [
      "RPUSH",
      this.#journal,
      `${id}`,
    ]];
    const send = async (redis: Redis) => {
      const isScript = this.shape.queues.includes("scripted") && by.random.chance(0.5);
      const replies =
        await (isScript
          ? script(redis, commands, this.#keys[0]!, by.random.chance(0.1))
          : multi(redis, commands));
      const error = replies.find((each) => each instanceof Error && each.message !== "ERR no such key");
      if (error !== undefined) throw new KvError("internal", `T${id} of ${this.#journal}: ${error}`);
      transaction.found = steps.map(({ commands, found }) => {
        const reply = replies.splice(0, commands.length).at(-1);
        return found?.(reply);
      });
      transaction.position = replies[0];
    };
    by.workload.trace?.(
      `${by.name}: T${id}: ${
        commands.map((each) => each.map((word) => word.replace(/\.+$/, "")).join(" ")).join("; ")
      }`,
    );
    try {
      await this.calls.track(by, this.calls.withRedis(by, send));
      transaction.outcome = "done";
    } catch (error) {
      transaction.outcome = outcomeOf(error);
      throw error;
    } finally {
      by.workload.trace?.(`${by.name}: T${id} of ${this.#journal} -> ${transaction.outcome}`);
      this.around.count(`transaction on collections (${this.type}): ${transaction.outcome}`);
    }
  }

  #change(key: string, other: string, random: SeededRandom): Step {
    switch (
      random.pick(["add", "add", "add", "add", "shrink", "shrink", "RENAME", "RENAME", "COPY", "DEL"])
    ) {
      case "add":
        return this.#add(key, random.chance(0.03) ? 120 : random.pick([1, 3, 8]));
      case "shrink":
        return this.#shrink(key, random);
      case "RENAME":
        return transfer(["RENAME", key, other]);
      case "COPY":
        return transfer(["COPY", key, other, "REPLACE"]);
      default:
        return {
          commands: [[random.pick(["DEL", "UNLINK"]), key]],
          replay: (model) => void model.delete(key),
        };
    }
  }

  /**
   * Adds many members, and stores what an operation makes of both keys: in the first, or in a scratch key, which is
   * thinned out, counted and deleted.
   */
  #combine(key: string, other: string, random: SeededRandom): Step[] {
    const operation = random.pick(OPERATIONS);
    const scratch = `${this.#journal}-scratch`;
    const to = random.pick([key, scratch]);
    const replay = (model: Model) => {
      const [a, b] = [key, other].map((each) => new Set(model.get(each))) as [Set<number>, Set<number>];
      const result = operation === "UNION"
        ? a.union(b)
        : operation === "INTER"
        ? a.intersection(b)
        : a.difference(b);
      setMembers(model, to, [...result]);
      return `${result.size}`;
    };
    const stored = [
      this.#add(random.pick([key, other]), random.pick([20, 60])),
      { commands: [this.#commands.combine!(operation, to, key, other)], replay, found: String },
    ];
    this.around.count(`collections combined into ${to === scratch ? "a scratch key" : "an input"}`);
    const thin = this.#commands.thin!(to);
    // Which members a pop takes cannot be replayed, so only a scratch key is popped.
    if (to !== scratch && "count" in thin) return stored;
    const thinned: Step = {
      commands: [thin.command],
      replay: (model) =>
        setMembers(
          model,
          to,
          (model.get(to) ?? []).filter((id, i) => "count" in thin ? i >= thin.count : !thin.isGone(id)),
        ),
    };
    const deleted: Step = { commands: [["DEL", scratch]], replay: (model) => void model.delete(scratch) };
    return [...stored, thinned, this.#count(to), ...to === scratch ? [deleted] : []];
  }

  #add(key: string, count: number): Step {
    const ids = Array.from({ length: count }, () => ++this.#members);
    return {
      commands: this.#commands.add(key, ids.map((id) => memberOf(id, this.shape.memberBytes))),
      replay: (model) => void model.set(key, [...model.get(key) ?? [], ...ids]),
    };
  }

  #shrink(key: string, random: SeededRandom): Step {
    if (this.#commands.shrink === undefined) return this.#add(key, 1);
    const keep = random.pick([1, 4, 12]);
    const ids = random.sample(random.pick([8, 20]), 24).map((back) => Math.abs(this.#members - back));
    const replay = (model: Model) => {
      const before = model.get(key) ?? [];
      const after = this.#commands.isSequence
        ? before.slice(-keep)
        : before.filter((id) => !ids.includes(id));
      setMembers(model, key, after);
    };
    return {
      commands: [this.#commands.shrink(key, keep, ids.map((id) => memberOf(id, this.shape.memberBytes)))],
      replay,
    };
  }

  #count(key: string): Step {
    if (this.#commands.count === undefined) return this.#read(key);
    return {
      commands: [this.#commands.count(key)],
      replay: (model) => `${model.get(key)?.length ?? 0}`,
      found: String,
    };
  }

  #read(key: string): Step {
    const { read, members, isSequence } = this.#commands;
    const text = (ids: readonly number[]) => `${isSequence ? ids : ids.toSorted((a, b) => a - b)}`;
    return {
      commands: [read(key)],
      replay: (model) => text(model.get(key) ?? []),
      found: (reply) => text(members(reply).map((each) => idOf(each, this.shape.memberBytes))),
    };
  }

  /** Moves or copies the collection to a new key, and ends it there in a way that the journal cannot record. */
  async #discard(by: WorkloadClient, key: string): Promise<void> {
    const { random, client, world: { clock } } = by;
    const target = `${key}-${this.#transactions.length}`;
    const end = random.pick(ENDS);
    const steps = [
      this.#add(key, 5),
      transfer(random.chance(0.5) ? ["RENAME", key, target] : ["COPY", key, target]),
      this.#count(target),
    ];
    const ttlMs = random.pick([20, 300]);
    if (end.startsWith("expiry")) {
      steps.push({ commands: [["PEXPIRE", target, `${ttlMs}`]], replay: () => {} });
    }
    await this.#run(by, steps);
    const send = (...commands: Command[]) =>
      this.calls.track(by, this.calls.withRedis(by, (redis) => multi(redis, commands)));
    // With a second key, the command may run at a holder.
    const beside: Command = ["EXISTS", key];
    if (end === "native put") await this.calls.track(by, client.put(target, "text", { timeoutMs: 3000 }));
    else if (end === "native delete") await this.calls.track(by, client.delete(target, { timeoutMs: 3000 }));
    else if (end === "SET") await send(["SET", target, "text"], beside);
    else if (end === "expiry and read") {
      await clock.sleep(1.2 * ttlMs).then(() => send(...this.#count(target).commands, beside));
    }
    this.around.count(`collection ended by ${end}`);
  }
}

/** A collection without members does not exist. */
function setMembers(model: Model, key: string, ids: readonly number[]): void {
  if (ids.length > 0) model.set(key, ids);
  else model.delete(key);
}

/** RENAME or COPY. Without its source it does nothing. */
function transfer(command: readonly [string, from: string, to: string, ...string[]]): Step {
  const [name, from, to] = command;
  const replay = (model: Model) => {
    const members = model.get(from);
    if (members === undefined) return;
    model.set(to, members);
    if (name === "RENAME") model.delete(from);
  };
  return { commands: [command], replay };
}
