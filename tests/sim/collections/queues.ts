/** The kinds of queue, as job libraries build them from Redis commands. Each has two keys that elements wait in. */

import type { Redis } from "../../../core/workload/redis.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { QueueKind } from "../plan.ts";
import type { SeededRandom } from "../world/random.ts";
import { arrayOf, type Command, entryValues, multi } from "./commands.ts";

/** One attempt to take an element. */
export interface Take {
  /** It takes from any of these. */
  readonly keys: readonly string[];
  readonly command: Command;
  /** The element in a reply that is not null. */
  readonly element: (reply: unknown) => unknown;
}

export interface Queue {
  readonly keys: readonly [string, string];
  /** Appends the elements in one command. */
  push(redis: Redis, key: string, elements: readonly string[], random: SeededRandom): Promise<unknown>;
  /** @param timeoutMs undefined: it does not block; 0: it blocks for ever */
  take(key: string, timeoutMs: number | undefined, random: SeededRandom): Take;
  /** In order. `taken` is defined if the queue keeps what it gives out, so that no lost reply loses an element. */
  read(redis: Redis, key: string): Promise<{ readonly waiting: unknown[]; readonly taken?: unknown[] }>;
}

const seconds = (ms: number) => `${ms / 1000}`;
const itself = (reply: unknown) => reply;
const second = (reply: unknown) => arrayOf(reply)[1];
const doneOf = (key: string) => key.replace(/wait$/, "done");

/** Sidekiq and Celery. */
function list(keys: Queue["keys"]): Queue {
  return {
    keys,
    push: (redis, key, elements) => redis.send("RPUSH", key, ...elements),
    take(key, timeoutMs, random) {
      if (timeoutMs === undefined) return { keys: [key], command: ["LPOP", key], element: itself };
      const from = random.pick([[key], keys, keys.toReversed()]);
      if (random.chance(0.7)) {
        return { keys: from, command: ["BLPOP", ...from, seconds(timeoutMs)], element: second };
      }
      const command: Command = ["BLMPOP", seconds(timeoutMs), `${from.length}`, ...from, "LEFT"];
      return { keys: from, command, element: (reply) => arrayOf(second(reply))[0] };
    },
    read: async (redis, key) => ({ waiting: arrayOf(await redis.send("LRANGE", key, "0", "-1")) }),
  };
}

/** A reliable queue: each element moves to a second list, mostly in another slot. */
function moved(keys: Queue["keys"]): Queue {
  return {
    ...list(keys),
    take(key, timeoutMs) {
      const words = [key, doneOf(key), "LEFT", "RIGHT"];
      const command: Command = timeoutMs === undefined
        ? ["LMOVE", ...words]
        : ["BLMOVE", ...words, seconds(timeoutMs)];
      return { keys: [key], command, element: itself };
    },
    async read(redis, key) {
      const [waiting, taken] = await multi(
        redis,
        [key, doneOf(key)].map((each) => ["LRANGE", each, "0", "-1"]),
      );
      return { waiting: arrayOf(waiting), taken: arrayOf(taken) };
    },
  };
}

/** The score is the element's number. */
function sortedSet(keys: Queue["keys"]): Queue {
  return {
    keys,
    push: (redis, key, elements) =>
      redis.send("ZADD", key, ...elements.flatMap((each) => [`${parseInt(each)}`, each])),
    take(key, timeoutMs, random) {
      const from = random.pick([[key], keys]);
      if (timeoutMs !== undefined) {
        return { keys: from, command: ["BZPOPMIN", ...from, seconds(timeoutMs)], element: second };
      }
      const element = (reply: unknown) => arrayOf(arrayOf(second(reply))[0])[0];
      return { keys: from, command: ["ZMPOP", `${from.length}`, ...from, "MIN"], element };
    },
    read: async (redis, key) => ({ waiting: arrayOf(await redis.send("ZRANGE", key, "0", "-1")) }),
  };
}

/** One consumer group, whose entries stay pending. Every command first creates it, or fails to because it exists. */
function stream(keys: Queue["keys"]): Queue {
  const create = (key: string): Command => ["XGROUP", "CREATE", key, "group", "0", "MKSTREAM"];
  const entries = (reply: unknown) => entryValues(second(arrayOf(reply)[0]));
  const READ = ["XREADGROUP", "GROUP", "group", "consumer"] as const;
  return {
    keys,
    push: (redis, key, elements) =>
      multi(redis, [create(key), ...elements.map((each): Command => ["XADD", key, "*", "f", each])]),
    take(key, timeoutMs) {
      const block = timeoutMs === undefined ? [] : ["BLOCK", `${timeoutMs}`];
      const command: Command = [...READ, "COUNT", "1", ...block, "STREAMS", key, ">"];
      return { keys: [key], command, element: (reply) => entries(reply)[0] };
    },
    async read(redis, key) {
      const [, pending, all] = await multi(redis, [
        create(key),
        [...READ, "STREAMS", key, "0"],
        ["XRANGE", key, "-", "+"],
      ]);
      const taken = entries(pending);
      return { taken, waiting: entryValues(all).slice(taken.length) };
    },
  };
}

/** Arguments: the prefix of a queue, which need not be that of the declared key, and the elements. */
const ADD_JOBS = `
for i = 2, #ARGV do
  local id = redis.call('INCR', ARGV[1] .. 'id')
  redis.call('HSET', ARGV[1] .. string.match(ARGV[i], '%d+'), 'id', id, 'data', ARGV[i])
  redis.call('RPUSH', ARGV[1] .. 'wait', ARGV[i])
  redis.call('XADD', ARGV[1] .. 'events', 'MAXLEN', '~', 5, '*', 'added', ARGV[i])
end`;
/** Arguments: the prefixes of its queue, and of the one that counts its finished jobs, as a parent in a flow does. */
const FINISH_JOB = `
local element = redis.call('LMOVE', KEYS[1], ARGV[1] .. 'done', 'LEFT', 'RIGHT')
if not element then return false end
local job = ARGV[1] .. string.match(element, '%d+')
if redis.call('HGET', job, 'data') ~= element then return redis.error_reply('the job has no data') end
redis.call('DEL', job)
if ARGV[2] then redis.call('SADD', ARGV[2] .. 'children', element) end
return element`;

/** BullMQ: scripts touch undeclared keys of their own group, and of the other queue's. */
function scripted(keys: Queue["keys"]): Queue {
  const base = moved(keys);
  const prefixOf = (key: string) => key.replace(/wait$/, "");
  return {
    ...base,
    push: (redis, key, elements, random) =>
      redis.send(
        "EVAL",
        ADD_JOBS,
        "1",
        random.chance(0.8) ? key : random.pick(keys),
        prefixOf(key),
        ...elements,
      ),
    take(key, timeoutMs, random) {
      if (timeoutMs !== undefined) return base.take(key, timeoutMs, random);
      const prefixes = [key, ...keys.filter((other) => other !== key && random.chance(0.3))].map(prefixOf);
      return { keys: [key], command: ["EVAL", FINISH_JOB, "1", key, ...prefixes], element: itself };
    },
    async read(redis, key) {
      const [waiting, taken, id] = await multi(redis, [
        ["LRANGE", key, "0", "-1"],
        ["LRANGE", doneOf(key), "0", "-1"],
        ["GET", `${prefixOf(key)}id`],
      ]);
      const found = { waiting: arrayOf(waiting), taken: arrayOf(taken) };
      if (found.waiting.length + found.taken.length === Number(id)) return found;
      throw new KvError("internal", `${key} has counted ${id} jobs, but has another number of them`);
    },
  };
}

const KINDS = { list, moved, "sorted set": sortedSet, stream, scripted } as const;

/** Each of its two keys is in a group of its own. */
export function queueOf(kind: QueueKind, prefix: string): Queue {
  const keyOf = (i: number) => `${prefix}:${kind.replace(" ", "-")}${i}:wait`;
  return KINDS[kind]([keyOf(1), keyOf(2)]);
}
