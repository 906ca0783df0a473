/** Scripts that append to the lists of a database and flush it, and reads beside them. `core/check/flushes.ts` checks them. */

import { anomaliesWithFlushes, type FlushingTransaction } from "../../../core/check/flushes.ts";
import { type Access, anomalyText } from "../../../core/check/serializable.ts";
import { outcomeOf } from "../../../core/workload/ledger.ts";
import type { Redis } from "../../../core/workload/redis.ts";
import type { WorkloadClient } from "../client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Calls } from "./calls.ts";
import type { Surroundings } from "./surroundings.ts";

/** No other load uses these databases. The last has the list of flushes. */
const HIGH_DB = "314";
const OTHER_DB = "12";
const STRINGS = ["s0", "s1", "s2", "s3", "s4", "s5"];
/** Redis lists. A few of their elements fill a page. */
const COLLECTIONS = ["c0", "c1", "c2"];
const FLUSH_SHARE = 0.3;
const READ_SHARE = 0.35;
const THINK_MS = 40;

/**
 * Its arguments are the flushes that it expects, the element, and then pairs of a step and a key. It returns the flushes
 * that it has found, and if those were expected, each step's list.
 */
const scriptFor = (flushedDb: string) => `
redis.call('SELECT', ${OTHER_DB})
local flushes = redis.call('GET', 'flushes') or ''
if flushes ~= ARGV[1] then return {flushes} end
redis.call('SELECT', ${flushedDb})
local found = {flushes}
for i = 3, #ARGV, 2 do
  local step, key, list = ARGV[i], ARGV[i + 1], ''
  if step == 'flush' then
    redis.call('FLUSHDB')
    redis.call('SELECT', ${OTHER_DB})
    redis.call('APPEND', 'flushes', ARGV[2])
    redis.call('SELECT', ${flushedDb})
  elseif step == 'scan' and #redis.call('KEYS', key .. '*') == 0 then
  elseif key:sub(1, 1) == 's' then
    list = redis.call('GET', key) or ''
    if step == 'append' then redis.call('APPEND', key, ARGV[2]) end
  else
    list = table.concat(redis.call('LRANGE', key, 0, -1)):gsub(' ', '')
    if step == 'append' then redis.call('RPUSH', key, ARGV[2] .. string.rep(' ', 600)) end
  end
  found[#found + 1] = list
end
return found`;

interface Step {
  readonly step: "read" | "scan" | "append" | "flush";
  readonly key: string;
}

type Entry = { -readonly [Field in keyof FlushingTransaction]: FlushingTransaction[Field] };

const idsOf = (list: unknown) => String(list ?? "").split(",").slice(0, -1).map(Number);

/** Shared by all clients of a run. */
export class FlushLoad {
  readonly #keys: readonly string[];
  /** An entry is made before its call, with an unknown outcome. */
  readonly #history: Entry[] = [];
  #position = 0;
  /** The longest list of flushes that a script has found. */
  #flushes = "";

  constructor(private readonly around: Surroundings, private readonly calls: Calls) {
    // Only those runs excuse a collection that has lost pages, and audit the pages at their end.
    this.#keys = around.plan.collections === undefined ? STRINGS : [...STRINGS, ...COLLECTIONS];
  }

  async run(client: WorkloadClient): Promise<void> {
    const { workload, random, world: { clock } } = client;
    while (workload.left > 0) {
      await (random.chance(READ_SHARE) ? this.#read(client) : this.#script(client, this.#draw(random)));
      await clock.sleep(random.exponential(THINK_MS));
    }
  }

  /** Reads every list once more. */
  async finish(client: WorkloadClient): Promise<void> {
    const steps = this.#keys.map((key) => ({ step: "read" as const, key }));
    while (!await this.#script(client, steps) && !this.around.mayHaveLost()) {
      await client.world.clock.sleep(500);
    }
  }

  get violations(): string[] {
    return anomaliesWithFlushes(this.#history).map((each) =>
      `a flush is not one moment: ${anomalyText(each)}`
    );
  }

  #draw(random: SeededRandom): Step[] {
    const some = (count: number) =>
      random.sample(count, this.#keys.length).map((i): Step => ({
        step: random.chance(0.03) ? "scan" : random.pick(["read", "append", "append"] as const),
        key: this.#keys[i]!,
      }));
    if (!random.chance(FLUSH_SHARE)) return some(1 + random.below(4));
    return [...some(random.below(3)), { step: "flush", key: "" }, ...some(random.below(3))];
  }

  #script(by: WorkloadClient, steps: readonly Step[]): Promise<boolean> {
    const expected = this.#flushes;
    const flushAt = steps.findIndex(({ step }) => step === "flush");
    const split = (lists: readonly unknown[] | undefined) => {
      const all = steps.map(({ step, key }, i) => ({
        key,
        appends: step === "append",
        read: lists && idsOf(lists[i]),
      }));
      return flushAt < 0
        ? { accesses: all }
        : { accesses: all.slice(0, flushAt), afterFlush: all.slice(flushAt + 1) };
    };
    return this.#record(by, { flushesBefore: idsOf(expected), ...split(undefined) }, async (redis, id) => {
      const words = steps.flatMap(({ step, key }) => [step, key]);
      const [flushes, ...lists] = await redis.send(
        "EVAL",
        scriptFor(HIGH_DB),
        "0",
        expected,
        `${id},`,
        ...words,
      ) as string[];
      const isExpected = flushes === expected;
      const now = isExpected && flushAt >= 0 ? `${flushes}${id},` : flushes!;
      if (now.length > this.#flushes.length || this.around.mayHaveLost()) this.#flushes = now;
      if (isExpected && flushAt >= 0) this.around.count("flushes");
      return isExpected ? split(lists) : undefined;
    });
  }

  /** It does not touch the list of flushes, so nothing but the flush itself orders the two. */
  #read(by: WorkloadClient): Promise<boolean> {
    const keys = by.random.sample(by.random.pick([1, 3, 6]), STRINGS.length).map((i) => STRINGS[i]!);
    return this.#record(by, { flushesBefore: undefined, accesses: [] }, async (redis) => {
      const sent = [redis.send("SELECT", HIGH_DB), redis.send("MGET", ...keys), redis.send("SELECT", "0")];
      const lists = (await Promise.all(sent))[1] as unknown[];
      return { accesses: keys.map((key, i): Access => ({ key, appends: false, read: idsOf(lists[i]) })) };
    });
  }

  /** `act` resolves with what it has read; with undefined if it has done nothing. */
  async #record(
    by: WorkloadClient,
    intent: Pick<Entry, "flushesBefore" | "accesses" | "afterFlush">,
    act: (redis: Redis, id: number) => Promise<Pick<Entry, "accesses" | "afterFlush"> | undefined>,
  ): Promise<boolean> {
    const id = this.#history.length + 1;
    const entry: Entry = {
      ...intent,
      id,
      client: by.name,
      outcome: "unknown",
      callAt: ++this.#position,
      returnAt: Infinity,
    };
    this.#history.push(entry);
    const ending = await this.calls.track(by, this.calls.withRedis(by, (redis) => act(redis, id))).then(
      (found) => ({ ...found, outcome: found === undefined ? "not-done" : "done" }),
      (error) => ({ outcome: outcomeOf(error) }),
    );
    by.workload.trace?.(`${by.name}: T${id} among flushes: ${JSON.stringify({ ...intent, ...ending })}`);
    // Once acknowledged writes may be lost, replies prove nothing.
    if (!this.around.mayHaveLost()) Object.assign(entry, ending, { returnAt: ++this.#position });
    return ending.outcome === "done";
  }
}
