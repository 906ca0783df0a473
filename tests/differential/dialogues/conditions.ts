/** Each conditional command in each state that decides it. Random draws meet some of these too rarely. */

import { FAR_SECONDS as T } from "../times.ts";
import { normalized } from "../family.ts";
import type { Resp } from "../resp.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";

/** The text with each choice of its `{a,b}` groups. */
export function expand(text: string): string[] {
  const [group, choices] = /\{(.*?)\}/.exec(text) ?? [];
  return choices?.split(",").flatMap((choice) => expand(text.replace(group!, () => choice))) ?? [text];
}

const GROUP = "xadd k 1 f a; xadd k 2 f b; xgroup create k g 0";

/** Each starts without the keys `k` and `to`. */
const CASES = [
  `set k v {,exat ${T}}; expireat k {${T - 1},${T},${T + 1}} {nx,xx,gt,lt}; expiretime k`,
  `set {to,k} old exat ${T}; set k new {,nx,xx} {get,keepttl}; get k; expiretime k`,
  `set {to,k} 7 exat ${T}; {setnx k 1,msetnx k 1,getset k 1,getdel k,incr k,decr k}; get k; expiretime k`,
  `set k 7 exat ${T}; {persist k,getex k persist,append k 1,setrange k 0 1,incrbyfloat k 1}; expiretime k`,
  "mset k 1 {,to 2}; {rename k to,renamenx k to,copy k to,copy k to replace}; mget k to",
  `hset k f {v,${"v".repeat(65)}}; sadd to {1,a}; object encoding k; object encoding to`,
  "set {to,k} old; set k new {ifeq,ifne} {old,other} {,get}; get k",
  `mset k 1 {,to 2}; expireat k ${T}; msetex 2 k 3 to 4 {,nx,xx} {keepttl,exat ${
    T + 1
  }}; mget k to; expiretime k`,
  `hsetex k {,exat ${T}} fields 1 f v; hexpireat k {1,${T},${
    T + 1
  }} {nx,xx,gt,lt} fields 1 f; hexpiretime k fields 1 f`,
  `hsetex k pxat ${T}001 fields 1 f 1; {hset k,hincrby k,hsetex k keepttl fields 1} f 2; hexpiretime k fields 1 f`,
  `hset k f v; hpexpireat k {${2 ** 46 - 1},${2 ** 46}} fields 1 f; object encoding k`,
  "zadd k {0.1,1e-5,1.25e-7,12345.6789012,1e17,1e19,1.234567890123e19} a; {zrank,zrevrank} k a withscore",
  `${GROUP}; xdel k {3,2,1 2}; xread streams k to + +`,
  "hset k {f,other} old; hsetnx k f new; hget k f",
  "zadd k 2 a 2 b 2 c; zadd k {,nx,xx,gt,lt,xx gt} {,ch} 1 a 2 b 3 c 4 d; zrange k 0 -1 withscores",
  "zadd k 2 a; zadd k {nx,xx,gt,lt} incr {-1 a,0 a,1 a,1 b}",
  "zadd k 1 a 5 b; zadd to 3 a 2 b 1 c; {zunion,zinter} 2 k to weights 1 2 aggregate {sum,min,max} withscores",
  "geoadd k 1 1 a; geoadd k {nx,xx} {,ch} 2 2 a 3 3 b; geohash k a b",
  "rpush k a b a c a; {lrem k 2 a,lrem k -2 a,linsert k before b x,linsert k after b x}; lrange k 0 -1",
  "rpush k a b a c a; lpos k a rank {2,-2} {,count 0,count 0 maxlen 3}",
  "rpush k a b c; {blpop to k 1,brpop to k 1,blmpop 1 2 to k right count 2}; lrange k 0 -1",
  "rpush k a b; rpush to c; {brpoplpush k to,blmove k to left right} 1; lrange k 0 -1; lrange to 0 -1",
  "bitfield k overflow {wrap,sat,fail} incrby {u4,i4} 0 {20,-20}",
  `${GROUP}; xreadgroup group g ann {,noack} streams k >; xack k g 1 3; xpending k g`,
  `${GROUP}; xreadgroup group g ann count 1 streams k >; xclaim k g bob 0 1 2 {justid,force}; xpending k g`,
  `${GROUP}; xreadgroup group g ann streams k >; xautoclaim k g bob 0 0 {justid,count 1}; xpending k g`,
  `${GROUP}; xgroup {setid k g,create k h} 1 entriesread {1,2}; xinfo groups k`,
  "set {to,k} abc; {set k new,delex k} {ifdeq,ifdne} {78af5f94892f3950,0000000000000000}; get k",
  `set {to,k} 5 {,exat ${T}}; increx k byint 3 ubound {7,9} {,saturate} {,persist,exat ${T + 1},exat ${
    T + 1
  } enx,exat 1}; get k; expiretime k`,
  "set k 9223372036854775806; increx k {byint 5,ubound -5} {,saturate}",
  `${GROUP}; xreadgroup group g ann count 1 streams k >; {xdelex k,xackdel k g} {,delref,acked} ids 3 1 2 3; xpending k g`,
  `${GROUP}; xadd k 3 f c; xreadgroup group g ann streams k >; xack k g 2 3; xtrim k maxlen {1,2} {acked,delref}; xrange k - +`,
  `${GROUP}; xreadgroup group g ann streams k >; xnack k g {silent,fail,fatal} ids 2 2 1; xpending k g - + 9; ` +
  "xautoclaim k g bob 3600000 0 count 1 justid; xpending k g",
  "xadd k {,nomkstream} 1 f a; xsetid k 5; xadd k 5-* f b",
];

/** In a script these time out at once. */
const NEVER_BLOCKING = [
  "{blpop,brpop,bzpopmin,bzpopmax} none 0",
  "{brpoplpush none to,blmove none to left left} 0",
  "xread block 0 streams none $",
];

/** Released entries come first, in the order of their release, then the longest idle, and then new ones. */
async function claimInOrder(ask: Ask): Promise<void> {
  await say(
    ask,
    `del k; ${GROUP}; xadd k 3 f c; xadd k 4 f d; xadd k 5 f e; xreadgroup group g ann streams k >; xadd k 6 f f
    xclaim k g ann 0 3 time 2000; xclaim k g ann 0 4 time 1000; xnack k g fail ids 2 2 1`,
  );
  const withoutIdleTimes = ({ items, ...plain }: Resp): Resp =>
    items === undefined
      ? plain
      : { ...plain, items: items.toSpliced(2, Number(items.length === 4)).map(withoutIdleTimes) };
  const claim = "xreadgroup group g bob count 3 claim 3600000 streams k >";
  await say(
    ask,
    `${claim}; ${claim}; ${claim}; xgroup delconsumer k g bob; ${claim}`,
    (words) => normalized(words, withoutIdleTimes),
  );
}

export const CONDITIONS: Dialogue = {
  name: "conditions",
  async play(ask) {
    for (const text of CASES.flatMap(expand)) await say(ask, `del k to; ${text}`);
    await claimInOrder(ask);
    for (const call of NEVER_BLOCKING.flatMap(expand)) {
      await ask(["eval", "return redis.call(unpack(ARGV))", 0, ...call.split(" ")]);
    }
  },
};
