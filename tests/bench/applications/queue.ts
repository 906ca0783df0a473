/**
 * The bulk operations of a job queue, as with Huey and asynq: single commands or scripts on a whole backlog. Each uses
 * its keys up, so every round has keys of its own.
 */

import type { SeededRandom } from "../../sim/world/random.ts";
import { type Application, type Call, counted, type Task, textOf, times, type Word } from "./application.ts";

const ROUNDS = 3;
const MEMBERS_OF_CALL = 1000;

/** Removes the jobs that are due from the schedule, and returns them. */
const TAKE_DUE = `
local count = redis.call("ZCOUNT", KEYS[1], 0, ARGV[1])
if count == 0 then return redis.error_reply("no job is due") end
local jobs = redis.call("ZRANGE", KEYS[1], 0, count - 1)
redis.call("ZREMRANGEBYRANK", KEYS[1], 0, count - 1)
return jobs`;

/** Moves all delayed jobs to the list of those that are ready, and notes that in each job. */
const RELEASE_ALL = `
local moved = 0
for _, id in ipairs(redis.call("ZRANGEBYSCORE", KEYS[1], "-inf", "+inf")) do
  redis.call("HSET", ARGV[1] .. id, "status", "ready")
  moved = moved + 1
  redis.call("RPUSH", KEYS[2], id)
end
if moved == 0 then return redis.error_reply("no job is delayed") end
redis.call("UNLINK", KEYS[1])
return moved`;

/** Yields the commands that add `count` members to a key. */
function* adding(
  command: string,
  key: string,
  count: number,
  member: (index: number) => Word[],
): Generator<Call> {
  for (let from = 0; from < count; from += MEMBERS_OF_CALL) {
    yield [command, key, ...times(Math.min(MEMBERS_OF_CALL, count - from), (n) => member(from + n)).flat()];
  }
}

function task(title: string, size: number, unit: string, call: (round: number) => Call): Task {
  return {
    title: `queue: ${title}`,
    operations: 1,
    timeout: { client: "redis-py 8, go-redis 9", seconds: 5, size, unit },
    operation: (_, round) => [[call(round)]],
  };
}

/** @param scale multiplies the sizes of the backlogs */
export function queue(scale: number): Application {
  const scaled = (count: number) => Math.ceil(scale * count);
  const due = scaled(20_000);
  const delayed = scaled(30_000);
  const finished = scaled(30_000);
  const popped = scaled(10_000);
  function* data(random: SeededRandom): Generator<Call> {
    for (let round = 0; round < ROUNDS; round++) {
      yield* adding("ZADD", `jobs${round}:schedule`, due, (n) => [n, textOf(random, 1000)]);
      const ids = times(delayed, () => random.uuid());
      for (const id of ids) {
        yield ["HSET", `jobs${round}:job:${id}`, "status", "delayed", "data", textOf(random, 200)];
      }
      yield* adding("ZADD", `jobs${round}:delayed`, delayed, (n) => [n, ids[n]!]);
      yield* adding("ZADD", `jobs${round}:finished`, 3 * finished, (n) => [n, random.uuid()]);
    }
    yield* adding("SADD", "jobs:unclaimed", 15 * popped, () => [random.uuid()]);
  }
  return {
    rounds: ROUNDS,
    data,
    tasks: [
      task(
        `taking ${counted(due)} due jobs of 1 kB`,
        due,
        "due jobs",
        (round) => ["EVAL", TAKE_DUE, 1, `jobs${round}:schedule`, due],
      ),
      task(
        `releasing ${counted(delayed)} delayed jobs`,
        delayed,
        "delayed jobs",
        (
          round,
        ) => ["EVAL", RELEASE_ALL, 2, `jobs${round}:delayed`, `jobs${round}:ready`, `jobs${round}:job:`],
      ),
      task(
        `trimming ${counted(finished)} of ${counted(3 * finished)} finished jobs`,
        finished,
        "trimmed jobs",
        (round) => ["ZREMRANGEBYSCORE", `jobs${round}:finished`, 0, finished - 1],
      ),
      task(
        `\`SPOP\` of ${counted(popped)} of ${counted(15 * popped)} jobs`,
        popped,
        "popped jobs",
        () => ["SPOP", "jobs:unclaimed", popped],
      ),
    ],
  };
}
