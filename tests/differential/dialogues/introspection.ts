/** What a server tells of itself and its keys: to scripts, in COMMAND, and after RESTORE. */

import { moduleOf } from "../../../core/frontend/modules.ts";
import { caseOf } from "../run.ts";
import { type Case, sameShape } from "../family.ts";
import { type Resp, show } from "../resp.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";
import { REDIS_COMMANDS } from "../../../core/keyspace/redis/table.ts";

const inScript = (words: Case["words"]) => ["eval", "return redis.pcall(unpack(ARGV))", 0, ...words];

/** It writes before and between its questions, and finds one of them in a key that it does not declare. */
const ASKING = `local n = redis.call('incr', KEYS[1])
  local major = redis.call('info', 'server'):match('redis_version:(%d+)')
  redis.call('rpush', 'log', n)
  return {n, tonumber(major) >= 7, redis.call('pubsub', 'numsub', redis.call('get', 'channel'))}`;

async function scripts(ask: Ask): Promise<void> {
  await say(
    ask,
    `pubsub channels; pubsub numsub; pubsub nothing; pubsub; command info nothing; slowlog reset
    memory purge; memory nothing; object nothing k; object encoding; wait x 0; lastsave 1; info nothing; nothing
    role; client id; config get port; multi; auth x; subscribe c; latency latest; acl whoami; save; monitor`,
    (words) => caseOf(inScript(words)),
  );
  await say(
    ask,
    "wait 9 0; waitaof 0 9 0; lastsave; command count; slowlog len",
    (words) => sameShape(inScript(words)),
  );
  await ask(["eval", "return redis.call('lolwut'):match('Redis ver')", 0]);
  await ask(["eval_ro", "redis.setresp(3) return redis.call('info', 'cpu').verbatim_string.format", 0]);
  await say(
    ask,
    "info; config get port; nothing; lastsave 1",
    (words) => caseOf(["eval", "return redis.acl_check_cmd(unpack(ARGV))", 0, ...words]),
  );
  await ask(["eval", "for i = 1, 256 do redis.call('pubsub', 'numsub', i) end", 0]);
  await say(ask, "set channel news");
  for (const next of ["multi; incr n", "incr n", "exec; lrange log 0 -1"]) {
    await ask(["eval", ASKING, 1, "n"]);
    await say(ask, next);
  }
}

/** Of COMMAND INFO: the flags in any order, the positions, and the key specifications without their notes. */
function keysIn({ items }: Resp): string {
  const [, , flags, first, last, step, , , specs] = items![0]!.items!;
  const parts = [first!, last!, step!, ...specs!.items!.flatMap((spec) => spec.items!.slice(-6))];
  return [flags!.items!.map((each) => show(each)).sort(), parts.map((each) => show(each))].join();
}

async function keySpecs(ask: Ask): Promise<void> {
  // The Redis that is recorded has no modules, and only kv has GETSLICE.
  const titles = REDIS_COMMANDS.values().filter(({ name, keys, findKeys, group }) =>
    (keys ?? findKeys) && moduleOf({ group }) === undefined && name !== "getslice"
  )
    .flatMap((
      { name, subcommands },
    ) => [name, ...subcommands?.keys().map((each) => `${name}|${each}`) ?? []]);
  const others =
    "acl|list client|id client|kill command function|load memory|stats slowlog|get spublish sunsubscribe wait";
  for (const title of [...titles, ...others.split(" ")]) {
    // Redis lacks those that only Valkey has.
    const agree = (ours: Resp, theirs: Resp) => !theirs.items![0]!.items || keysIn(ours) === keysIn(theirs);
    await ask({ words: ["command", "info", title], agree });
  }
  await say(
    ask,
    `set k v; set k v get; bitfield k get u8 0; lmove a b left left; sort a store b; zunionstore a 2 b c
    xgroup destroy k g; del a b`,
    (words) => caseOf(["command", "getkeysandflags", ...words]),
  );
}

async function uses(ask: Ask): Promise<void> {
  const roughly = (words: Case["words"]): Case => (
    { words, agree: (ours, theirs) => Math.abs(Number(ours.text) - Number(theirs.text)) < 10 }
  );
  const payload = (await ask(sameShape(["dump", "channel"]))).reply.text!;
  for (const seconds of [1000, 86_400]) {
    await ask(["restore", "old", 0, payload, "replace", "idletime", seconds]);
    await say(ask, "object idletime old; strlen old; object idletime old", roughly);
  }
  await say(ask, "config set maxmemory-policy allkeys-lfu");
  await ask(["restore", "hot", 0, payload, "freq", 100]);
  await say(ask, "object freq hot; strlen hot; object freq hot", roughly);
}

export const INTROSPECTION: Dialogue = {
  name: "introspection",
  async play(ask) {
    for (const part of [scripts, uses, keySpecs]) await part(ask);
    await say(ask, "pfselftest; zadd z -0 a; zincrby z -0 b; zmscore z a b; zunionstore y 1 z weights -1");
    await say(ask, `zscore y a; zadd z 1 ${"m".repeat(65)}; zadd z -0 c; zscore z c`);
  },
};
