/** The commands that a front end runs itself. */

import { type Case, sameShape, unordered, wholeScan } from "../family.ts";
import { type Resp, show } from "../resp.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";

/** For a reply that describes the server: both must have this part. */
function bothMatch(command: string, pattern: RegExp): Case {
  return { words: command.split(" "), agree: (...both) => both.every((reply) => pattern.test(show(reply))) };
}

const CONNECTION = `
  ping; ping hi; ping a b; echo hi; echo; nothing a b; select 16; select x; hello 4
  auth secret; auth default secret; auth a b c; acl whoami; acl users
  client getname; client setname ann; client getname; client nothing; client reply on; client reply x
  client no-evict off; client getredir; client tracking off; client trackinginfo; client caching yes
  client unblock 999999; client kill id 999999; client pause 0; client pause x; client unpause
  replicaof no one; slaveof no one`;

const TRANSACTIONS = `
  exec; discard; multi; exec
  multi; multi; set a 1; incr a; lpush a x; mset b 2 c 3; ping; exec
  multi; set a 9; discard; get a
  multi; set a 9; get; exec; get a
  multi; nothing; exec
  multi; blpop absent 0; select 1; get a; exec; get a; select 0
  watch a b; multi; watch c; incr a; exec
  watch a b; set b 2; multi; incr a; exec; get a
  watch a; incr a; unwatch; multi; incr a; exec
  watch a; incr a; multi; discard; multi; incr a; exec
  watch new; set new 1; multi; exec; del new`;

const SUBSCRIPTIONS = `
  unsubscribe; punsubscribe; sunsubscribe; publish news hi; spublish news hi
  subscribe news; subscribe news; psubscribe n*; ssubscribe shard; ping; get a
  pubsub channels; pubsub channels x*; pubsub numsub news x; pubsub shardchannels; pubsub shardnumsub shard
  unsubscribe other; sunsubscribe shard; punsubscribe n*; unsubscribe; get a; pubsub numsub news`;

const SERVER = `
  role; slowlog reset; latency latest; latency history x; latency reset; bgsave x
  config get databases; config get nothing; config set nothing 1; config resetstat
  command getkeys mset a 1 b 2; command getkeys eval x 1 k v; command getkeys ping; command info nothing
  command list filterby pattern getd*; wait x 0; wait 0 -1
  wait 0 9223372036854775807; client pause 9223372036854775807; blpop absent 9223372036854775
  xread block 9223372036854775807 streams absent 0
  waitaof 2 0 0; waitaof 0 -1 0; cluster info; readonly; readwrite; asking`;

/** Of COMMAND INFO: the flags and the tips, in any order. */
function sameHints(name: string): Case {
  const hints = ({ items }: Resp) =>
    [2, 7].map((at) => items![0]!.items![at]!.items!.map((each) => show(each)).sort()).join(";");
  return { words: ["command", "info", name], agree: (ours, theirs) => hints(ours) === hints(theirs) };
}

async function reports(ask: Ask): Promise<void> {
  for (
    const name of "blpop dbsize del eval exec hgetall info mset multi publish scan sort_ro ttl".split(" ")
  ) {
    await ask(sameHints(name));
  }
  await say(ask, "flushall; mset a 1 b 2; memory purge; memory stats x; memory nothing; memory usage");
  await say(ask, "multi; del b; memory usage b; memory purge; set b 2; exec");
  await ask(bothMatch("memory stats", /"total.allocated" :"\d+".*"keys.count" :"2"/));
  await ask(bothMatch("memory doctor", /^\$.*memory/));
}

async function databases(ask: Ask): Promise<void> {
  await say(ask, "flushall; dbsize; randomkey; scan 0; keys *; mset a 1 ab 2 b 3; rpush list x; dbsize");
  await say(ask, "keys *; keys a?; keys [ab]", unordered);
  await say(ask, "scan 0 count 99; scan 0 count 99 match a*; scan 0 count 99 type list", wholeScan);
  await say(ask, "scan x; scan 0 count 0; scan 0 match; select 1; set c 1; randomkey; flushdb now; flushdb");
  await say(ask, "dbsize; set c 1; select 0; dbsize; flushall async; dbsize; select 1; dbsize; select 0");
}

export const FRONT_END: Dialogue = {
  name: "front_end",
  async play(ask) {
    for (const protocol of [2, 3]) {
      await ask(bothMatch(`hello ${protocol}`, new RegExp(`"proto" :"${protocol}".*"standalone".*"master"`)));
      for (const commands of [CONNECTION, TRANSACTIONS, SUBSCRIPTIONS, SERVER]) await say(ask, commands);
      await say(
        ask,
        "time; lastsave; client id; command count; wait 0 0; waitaof 0 0 0; slowlog len",
        sameShape,
      );
      await ask(bothMatch("client info", / name=ann .* db=0 sub=0 psub=0 /));
      await ask(bothMatch("module list", /^\*/));
      await ask(bothMatch("info cluster", /cluster_enabled:0/));
      await databases(ask);
      await say(ask, "set a 1; select 1; multi; reset; exec; get a; client getname");
    }
    await say(
      ask,
      "slowlog get 0; slowlog get -2; slowlog get x; latency graph x; latency histogram x",
    );
    await reports(ask);
    await ask(bothMatch("lolwut version 1", /Redis ver\. \d/));
    await say(ask, "bgrewriteaof; quit");
  },
};
