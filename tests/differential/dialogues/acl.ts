/** ACL: the rules, their errors, and what they deny. */

import { normalized } from "../family.ts";
import type { Resp } from "../resp.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";

const HASH = "ab".repeat(32);

const RULES = `
  on; ON >a >b <a; >a nopass; nopass >a; >a resetpass; #${HASH} >a !${HASH}; <a; !${HASH}; #abc; #${HASH.toUpperCase()}
  >\xe4\xff; >; skip-sanitize-payload; on >a ~a &b +get (+set) reset; heey; ~a ~b ~a; ~a allkeys; ~* ~a; ~* resetkeys ~a
  %R~a %W~b %RW~c %r~d %W~d; %~a; %X~a; %R~* ~a; ~; &a &b &a; &a allchannels; &* &a; &* resetchannels
  allcommands; +get nocommands; +GET +set -get; +@read -@hash +hget +@read; +@all -@dangerous +info; +@none; +none; -none; +
  +config|get; +config -config|set; +config|get -config; +config|none; +select|0 +select|1; -select|0; +get|; +config|get|a
  +@all -debug -pfdebug -module|load +cluster|info -replconf; (+get ~a) (+set %W~b &c); ( +get ); (); (+get; (on); (+none)
  (+get) clearselectors; ((+get))`;

const CALLS = `
  get r:1; get w:1; get other; set w:1 1; set w:1 2 get; set r:1 1; strlen w:1; incr w:1; incr b:1; mget b:1 other
  copy b:1 w:2; copy w:1 b:2; rename b:1 w:3; lpush w:l 1; lpop w:l; rpush b:l 2 1; sort b:l; sort b:l by w:*
  sort b:l get w:*; sort b:l by nosort; sort b:l store r:1; flushall; keys *; select 0; select 1; publish news 1
  publish other 1; spublish other 1; hset own a 1; hget own a; hset b:h a 1; object encoding other`;

/** Without what depends on the clock or the connection. */
function stable(entries: Resp): Resp {
  const items = entries.items!.map((entry) => (
    { ...entry, items: entry.items!.map((item, i) => i > 10 && i % 2 === 1 ? { mark: item.mark } : item) }
  ));
  return { ...entries, items };
}

async function denials(ask: Ask): Promise<void> {
  await say(
    ask,
    `acl setuser shop_api on >pw %R~r:* %W~w:* ~b:* &news &n* +@all -@dangerous -select +select|0 +sort -@hash (+hset ~own)`,
  );
  const calls = CALLS.trim().split(/\s*[;\n]\s*/).map((call) => call.split(" "));
  for (const call of calls) await ask(["acl", "dryrun", "shop_api", ...call]);
  await say(ask, "auth shop_api wrong; auth nobody pw; auth shop_api pw; acl whoami");
  for (const call of calls) {
    await ask(call);
    for (const way of ["call", "pcall", "acl_check_cmd"]) {
      await ask(["eval", `return redis.${way}(unpack(ARGV))`, 0, ...call]);
    }
  }
  await ask(["eval", "redis.call('set', 'b:kept', 1) redis.call('get', 'other')", 0]);
  await say(
    ask,
    `get b:kept; acl list; config get port; subscribe news other; psubscribe ne*; watch other; eval return 1 r:1
     eval_ro return 1 r:1; multi; set b:1 1; get other; exec; get other; get other; reset; acl whoami`,
  );
  await ask(normalized(["acl", "log", 20], stable));
}

export const ACL: Dialogue = {
  name: "acl",
  async play(ask) {
    await say(ask, "acl list; acl getuser default; acl getuser none; acl setuser u; acl users");
    for (const rules of RULES.trim().split(/\s*[;\n]\s*/)) {
      await say(ask, `acl setuser u reset ${rules}; acl list`);
    }
    for (const words of [["a b"], ["u", "~a b"], ["u", ""], ["u", "on", ">a b", "~a", "(+get %R~b &c)"]]) {
      await ask(["acl", "setuser", ...words]);
    }
    await say(
      ask,
      `acl getuser u; acl deluser u default; acl deluser u u none; acl cat none; acl cat a b; acl genpass 0; acl genpass x
       acl log x; acl log 1 2; acl log -1; acl dryrun none get a; acl dryrun default none; acl dryrun default get
       acl dryrun default config none; acl dryrun default config get`,
    );
    await denials(ask);
    await say(
      ask,
      `acl log reset; acl log; acl setuser u on nopass +@all ~*; auth u any; acl setuser u off; get a; auth u any
       acl setuser u -get; get a; reset; acl setuser default >pw -flushall; flushall; reset; get a; auth pw; get a
       config set requirepass other; auth pw; auth other; acl setuser default nopass +@all; acl deluser u shop_api; acl list`,
    );
  },
};
