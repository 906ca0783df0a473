/**
 * Keys with TTLs in transactions. A list that expired would hide the order of its writes, so these keys are registers with a
 * check of their own: a value is never stale, never expires early, and never comes back.
 */

import { outcomeOf } from "../../../core/workload/ledger.ts";
import type { NATIVE_WAYS } from "../../../core/workload/native.ts";
import type { Redis, REDIS_WAYS } from "../../../core/workload/redis.ts";
import { SURE_SHARE } from "../../../core/check/history.ts";
import type { Versioned } from "../../../core/client/api.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import type { WorkloadClient } from "../client.ts";
import type { Surroundings } from "./surroundings.ts";

const FIELDS = ["x", "y", "z"];
const TTLS_MS = [5, 50, 300, 1000, 3000, 30_000];
/** The keys that it is given are undeclared, so it runs at the home of their group. */
const SET_SCRIPT =
  "redis.call('SET', ARGV[1], ARGV[3], 'PX', ARGV[4]) redis.call('SET', ARGV[2], ARGV[3], 'PX', ARGV[4])";
const CALL_SCRIPT = "return redis.call(unpack(ARGV))";
const GET_SCRIPT = "return redis.call('MGET', ARGV[1], ARGV[2])";

/** One write of one key. Times are true times. */
interface Write {
  readonly value: string;
  readonly callMs: number;
  readonly ttlMs: number;
  /** Infinity unless it was acknowledged. */
  returnMs: number;
  isNotDone: boolean;
  /** When a read first returned it. */
  seenMs: number;
}

type Found = readonly (string | null)[];

/** Three keys of one group, and three fields of a hash in it. Each operation uses one or two of them. */
export class ExpiringKeys {
  readonly violations: string[] = [];
  readonly #writes: ReadonlyMap<string, Write[]>;
  /** By key: the reads that found nothing. */
  readonly #absences: { readonly key: string; readonly callMs: number; readonly returnMs: number }[] = [];
  #values = 0;
  readonly #keys: readonly string[];
  readonly #hash: string;

  constructor(prefix: string, private readonly around: Surroundings) {
    this.#keys = FIELDS.map((name) => `${prefix}:0:ttl-${name}`);
    this.#hash = `${prefix}:0:ttl-hash`;
    this.#writes = new Map([...this.#keys, ...FIELDS].map((name) => [name, []]));
  }

  useNative(by: WorkloadClient, way: keyof typeof NATIVE_WAYS, timeoutMs: number): Promise<void> {
    const { client } = by;
    const textOf = (found: Versioned | undefined) => found === undefined ? null : readBinary(found.value);
    if (way === "transact") {
      return this.#use(
        by,
        2,
        (keys) =>
          client.transact((tx) => Promise.all(keys.map((key) => tx.get(key).then(textOf))), { timeoutMs }),
        (keys, value, ttlMs) =>
          client.transact((tx) => Promise.resolve(keys.forEach((key) => tx.put(key, value, { ttlMs }))), {
            timeoutMs,
          }),
      );
    }
    const read = async (key: string) =>
      way === "list"
        ? (await Array.fromAsync(client.list(key, { timeoutMs })))[0]
        : client.get(key, { timeoutMs });
    return this.#use(
      by,
      1,
      async ([key]) => [textOf(await read(key!))],
      ([key], value, ttlMs) => client.put(key!, value, { ttlMs, timeoutMs }),
    );
  }

  useRedis(by: WorkloadClient, way: keyof typeof REDIS_WAYS, redis: Redis): Promise<void> {
    if (by.random.chance(0.4)) return this.#useFields(by, way, redis);
    const read = (keys: readonly string[]) =>
      (way === "script"
        ? redis.send("EVAL", GET_SCRIPT, "1", keys[0]!, ...keys)
        : redis.send("MGET", ...keys)) as Promise<Found>;
    const write = (keys: readonly string[], value: string, ttlMs: number) => {
      const set = (key: string) => redis.send("SET", key, value, "PX", `${ttlMs}`);
      if (way === "script") return redis.send("EVAL", SET_SCRIPT, "1", keys[0]!, ...keys, value, `${ttlMs}`);
      return keys.length === 1
        ? set(keys[0]!)
        : Promise.all([redis.send("MULTI"), ...keys.map(set), redis.send("EXEC")]);
    };
    return this.#use(by, way === "command" ? 1 : 2, read, write);
  }

  #useFields(by: WorkloadClient, way: keyof typeof REDIS_WAYS, redis: Redis): Promise<void> {
    const send = (name: string, ...words: string[]) =>
      way === "command"
        ? redis.send(name, this.#hash, ...words)
        : redis.send("EVAL", CALL_SCRIPT, "1", this.#keys[0]!, name, this.#hash, ...words);
    const write = (fields: readonly string[], value: string, ttlMs: number) =>
      send("HSETEX", "PX", `${ttlMs}`, "FIELDS", "2", ...fields.flatMap((field) => [field, value]));
    return this.#use(by, 2, (fields) => send("HMGET", ...fields) as Promise<Found>, write, FIELDS);
  }

  async #use(
    { name, random, workload: { trace } }: WorkloadClient,
    count: number,
    read: (keys: readonly string[]) => Promise<Found>,
    write: (keys: readonly string[], value: string, ttlMs: number) => Promise<unknown>,
    all = this.#keys,
  ): Promise<void> {
    const keys = random.sample(count, all.length).map((i) => all[i]!);
    const callMs = this.around.nowMs();
    if (random.chance(0.65)) {
      const found = await read(keys);
      trace?.(`${name}: read ${keys.join(" ")} -> ${JSON.stringify(found)}`);
      return keys.forEach((key, i) => this.#check(key, found[i] ?? null, callMs));
    }
    const value = `v${++this.#values}`;
    const ttlMs = random.pick(TTLS_MS);
    trace?.(`${name}: write ${value} to ${keys.join(" ")} for ${ttlMs} ms`);
    const writes = keys.map((key) => {
      const begun = { value, callMs, ttlMs, returnMs: Infinity, isNotDone: false, seenMs: Infinity };
      this.#writes.get(key)!.push(begun);
      return begun;
    });
    try {
      await write(keys, value, ttlMs);
      for (const each of writes) each.returnMs = this.around.nowMs();
    } catch (error) {
      for (const each of writes) each.isNotDone = outcomeOf(error) === "not-done";
      throw error;
    }
  }

  /** Checks a read that has just returned. */
  #check(key: string, found: string | null, callMs: number): void {
    const { plan, nowMs, mayHaveLost, count } = this.around;
    if (mayHaveLost()) return;
    const writes = this.#writes.get(key)!;
    const appliedMs = (write: Write) => Math.min(write.returnMs, write.seenMs);
    const before = writes.filter((write) => appliedMs(write) < callMs);
    const current = writes.filter((write) =>
      !write.isNotDone && !before.some((later) => later.callMs > appliedMs(write))
    );
    const wrong = (what: string) =>
      this.violations.push(`a read of ${key} at ${callMs.toFixed(3)} ms found ${what}`);
    if (found === null) {
      const mayHaveExpired = (write: Write) => write.callMs + SURE_SHARE * write.ttlMs - 2 <= nowMs();
      if (before.length > 0 && plan.strictDeadlines && !current.some(mayHaveExpired)) {
        wrong(`nothing, before the TTL of ${current.map(({ value }) => value).join(" or ")} had elapsed`);
      }
      if (before.length > 0) count("transactional key expired");
      return void this.#absences.push({ key, callMs, returnMs: nowMs() });
    }
    const write = current.find(({ value }) => value === found);
    if (write === undefined) return void wrong(`${found}, which was overwritten or never written`);
    if (
      this.#absences.some((each) =>
        each.key === key && each.callMs > appliedMs(write) && each.returnMs < callMs
      )
    ) {
      wrong(`${found}, which had expired`);
    }
    write.seenMs = Math.min(write.seenMs, nowMs());
  }
}
