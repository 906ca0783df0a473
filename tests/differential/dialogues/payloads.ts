/** RESTORE of what Redis has dumped, and the encodings of HyperLogLogs. */

import { sameShape, unordered } from "../family.ts";
import { FAR_SECONDS as T } from "../times.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";

const LONG = "v".repeat(70);

/** Commands that fill `k`, and commands that show `to`. */
const VALUES = [
  ["set k 70000", "get to"],
  [`set k ${LONG}`, "get to"],
  ["rpush k a 1", "lindex to 0; lindex to 1"],
  ["sadd k 1 2", "smembers to"],
  ["sadd k a b", "smembers to"],
  [`zadd k 0.1 a inf ${LONG}`, "zrange to 0 -1 withscores"],
  ...["v", LONG].map((
    value,
  ) => [`hset k a 1 b ${value}; hexpireat k ${T} fields 1 b`, "hgetall to; hexpiretime to fields 1 b"]),
  [
    "xadd k 1 f a; xadd k 2 f b; xgroup create k g 0; xreadgroup group g ann streams k >; xdel k 1",
    "xrange to - +; xpending to g; xinfo groups to",
  ],
];

const SKETCHES = `
  pfadd h a b c; pfdebug encoding h; pfdebug decode h; pfdebug odd h; pfdebug decode absent; pfdebug decode k
  pfdebug todense h; pfdebug todense h; pfdebug decode h; pfadd h d; pfmerge m h; pfdebug encoding m; pfcount m`;

const OPTIONS = [
  "0",
  "-1 replace",
  `${T}000 replace absttl`,
  "1 replace absttl",
  "0 idletime -1",
  "0 freq 256",
  "0 freq 1 idletime 1",
  "0 idletime 5",
];

async function consumerTimes(ask: Ask): Promise<void> {
  await say(ask, "xgroup createconsumer k g idle");
  await ask(["restore", "to", 0, (await ask(sameShape(["dump", "k"]))).reply.text!, "replace"]);
  const times = (
    index: number,
  ) => `local all = redis.call('xinfo', 'stream', 'to', 'full') local group = all[#all][1]
    return {group[#group][1][${index}], group[#group][2][${index}]}`;
  const seen = times(4);
  const active = times(6);
  const again = "redis.call('restore', 'to', 0, redis.call('dump', 'to'), 'replace')";
  for (const script of [seen, active, `${again} ${seen}`]) await ask(["eval", script, 0]);
}

export const PAYLOADS: Dialogue = {
  name: "payloads",
  async play(ask) {
    const dump = async () => (await ask(sameShape(["dump", "k"]))).reply.text!;
    for (const [fill, show] of VALUES) {
      await say(ask, `del k; ${fill}`);
      await ask(["restore", "to", 0, await dump(), "replace"]);
      await say(ask, show!, unordered);
    }
    await consumerTimes(ask);
    await say(ask, "dump absent; set k v; restore to 0 x replace; type to");
    await say(ask, SKETCHES);
    await ask(["eval", "return redis.sha1hex(table.concat(redis.call('pfdebug', 'getreg', 'h')))", 0]);
    const payload = await dump();
    for (const [ttl, ...options] of OPTIONS.map((text) => text.split(" "))) {
      await ask(["restore", "to", ttl!, payload, ...options]);
      await say(ask, "expiretime to");
    }
  },
};
