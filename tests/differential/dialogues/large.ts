/** Collections with pages and indexes. A script fills them, which keeps the transcript short. */

import { unordered, wholeScan } from "../family.ts";
import { type Dialogue, say } from "../transcript.ts";

const FILL = `for i = 1, 1500 do
  local name = 'm' .. i
  redis.call('hset', 'hash', name, i)
  redis.call('rpush', 'list', name)
  redis.call('sadd', 'set', name)
  redis.call('zadd', 'zset', math.floor(i / 3) - 100, name)
  redis.call('zadd', 'lex', 0, name)
  redis.call('geoadd', 'geo', i * 0.618 % 10, 70 + i * 0.377 % 10, name)
  redis.call('xadd', 'stream', i, 'f', name)
end`.replace(/\s+/g, " ");

const COMMANDS = `
  object encoding hash; object encoding set; object encoding zset; object encoding list
  hmget hash m1 m777 x; hincrby hash m777 1; hdel hash m5 m1400 x; hlen hash
  lrange list 700 703; lpos list m1200; linsert list after m900 x; lrem list -1 m3; lindex list 899
  sort list alpha desc limit 500 3; ltrim list 400 -400; lpop list 2; rpop list 2; llen list
  smismember set m1 m999 x; copy set copy; srem copy m999; sdiff set copy; sintercard 2 set copy
  zrank zset m999; zrange zset (7 (10 byscore; zrange zset -3 -5 byscore rev limit 2 4; zcount zset (-50 50
  zrangebylex lex (m70 [m703; zlexcount lex [m2 (m5; zinterstore both 2 zset copy; zrange both 900 902
  zremrangebyscore zset -90 (300; zremrangebyrank zset 5 9; zrange zset 22 26 withscores; zpopmax zset 2
  geosearch geo fromlonlat 5 75 byradius 30 km asc; geosearch geo frommember m9 bybox 40 90 km asc
  geosearchstore near geo fromlonlat 1 77 byradius 200 km
  geosearchstore near geo fromlonlat 0 75 bybox 300 900 km
  xrange stream (700 702; xdel stream 900; xrevrange stream 901 - count 2; xtrim stream minid 800; xlen stream`;

export const LARGE: Dialogue = {
  name: "large",
  async play(ask) {
    await ask(["eval", FILL, 0]);
    await say(ask, COMMANDS);
    for (const pattern of ["m*999", "*12*34", "m7[1-3]7", "m?00"]) {
      for (const [name, key] of [["hscan", "hash"], ["sscan", "set"], ["zscan", "lex"]] as const) {
        await ask(wholeScan([name, key, 0, "count", 100_000, "match", pattern], key === "set" ? 1 : 2));
      }
    }
    await say(ask, "sadd few m1 m800 x; sinter few set", unordered);
  },
};
