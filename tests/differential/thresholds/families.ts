/** Commands whose size follows from a list of distinct elements, by family. */

export type Commands = readonly (readonly string[])[];

/** The commands that are to reach a threshold, with those that make their input and those that read their effect. */
export interface Trial {
  readonly before?: Commands;
  /** One command, a pipeline, or a MULTI. */
  readonly commands: Commands;
  readonly after?: Commands;
  /** The channel on which the commands publish. Its subscriber must get the same messages as Redis'. */
  readonly channel?: string;
  /** Whether Redis leaves the order of the replies' items open. */
  readonly isUnordered?: boolean;
  /** What Redis gets instead, if it may lack the module. It must have the same replies. */
  readonly inRedis?: Trial;
}

export type TrialOf = (elements: readonly string[]) => Trial;

export interface Input {
  readonly count: number;
  readonly elementBytes: number;
}

/** Returns distinct elements, in an order that is not their own. */
export function elementsOf({ count, elementBytes }: Input): string[] {
  return Array.from({ length: count }, (_, i) => `${i * 7919 % 1_000_003}:`.padEnd(elementBytes, "x"));
}

/**
 * The bytes and the elements in one command that only makes input, unless that would take more than `commands`. Each
 * command on a large set changes most of its pages, so the cost of modest ones would grow with the square of the input.
 */
const FILL = { bytes: 256 << 10, elements: 1000, commands: 2 };

/** Returns commands that add all elements. */
function fill(start: string, elements: readonly string[], wordsOf = alone): Commands {
  const modest = Math.min(FILL.elements, Math.floor(FILL.bytes / elements[0]!.length));
  const step = Math.max(modest, Math.ceil(elements.length / FILL.commands));
  return Array.from({ length: Math.ceil(elements.length / step) }, (_, n) => [
    ...start.split(" "),
    ...elements.slice(n * step, (n + 1) * step).flatMap((element, i) => wordsOf(element, n * step + i)),
  ]);
}

const alone = (element: string, _index: number) => [element];
const scored = (element: string, index: number) => [`${index % 1000}`, element];
const named = (element: string, index: number) => [`k${index}`, element];
const placed = (element: string, index: number) => [`${index % 100 / 100}`, `${index % 97 / 100}`, element];
const names = (elements: readonly string[]) => elements.map((_, index) => `k${index}`);
const lines = (...texts: string[]): Commands => texts.map((text) => text.split(" "));
const multi = (commands: Commands): Commands => [["multi"], ...commands, ["exec"]];
const script = (text: string, ...keys: string[]): Commands => [["eval", text, `${keys.length}`, ...keys]];

/** Returns a maker of trials on one kind of input, whose effects the same commands read. */
function on(before: (elements: readonly string[]) => Commands, after: Commands, isUnordered = false) {
  return (commands: string | ((elements: readonly string[]) => Commands)): TrialOf => (elements) => ({
    before: before(elements),
    commands: typeof commands === "string" ? lines(commands) : commands(elements),
    after,
    isUnordered,
  });
}

const onList = on((all) => fill("rpush from", all), lines("llen from", "lindex from -1", "lrange to 0 -1"));
const onSet = on((all) => fill("sadd from", all), lines("scard from", "smembers to"), true);
const onSortedSet = on(
  (all) => fill("zadd from", all, scored),
  lines("zcard from", "zrange to 0 -1 withscores"),
);
const onHash = on((all) => fill("hset from", all, named), lines("hlen from", "hvals to"), true);
const onStream = on(
  (all) => all.map((element, i) => ["xadd", "from", `${i + 1}-0`, "field", element]),
  lines("xlen from", "xrange to - +"),
);
const onString = on(
  (all) => fill("", all).map((words) => ["append", "from", words.join("")]),
  lines("strlen from", "get to"),
);
const onKeys = on((all) => fill("mset", all, named), lines("dbsize", "get k0"));
const onPlaces = on((all) => fill("geoadd from", all, placed), lines("zrange to 0 -1 withscores"));

/** What one read of a group asks for. kv delivers at most about twice that, where Redis has no limit. */
const GROUP_READ = { entries: 100_000, bytes: 32 << 20 };

/** Returns reads of a group that together deliver all elements. */
function groupReads(elements: readonly string[]): Commands {
  const count = Math.min(GROUP_READ.entries, Math.floor(GROUP_READ.bytes / elements[0]!.length));
  const read = `xreadgroup group group reader count ${count} streams from >`;
  return lines(...Array<string>(Math.ceil(elements.length / count)).fill(read));
}

function document(text: string): Trial {
  return {
    commands: [["json.set", "to", "$", text]],
    after: lines("json.get to"),
    inRedis: { commands: [["set", "to", text]], after: lines("get to") },
  };
}

function onChannel(commands: (elements: readonly string[]) => Commands): TrialOf {
  return (elements) => ({ commands: commands(elements), channel: "news" });
}

const publishing = (elements: readonly string[]) => elements.map((element) => ["publish", "news", element]);

const INDEX = lines("ft.create all on hash prefix 1 k schema number numeric sortable kind tag");

/**
 * Returns a trial of a query on one hash for each element. The reference Redis has no search, so a script builds the
 * reply: their number, and what `add` appends for the hash `key` with the number `i`.
 */
function onIndex(query: string, add: string, isBuiltLater = false): TrialOf {
  return (elements) => {
    const hashes = elements.map((
      element,
      i,
    ) => ["hset", `k${i}`, "number", `${i}`, "kind", i % 2 ? "odd" : "even", "text", element]);
    const count = elements.length;
    const oracle = `local reply = {${count}} local function add(item) reply[#reply + 1] = item end ` +
      `for i = 0, ${count - 1} do local key = 'k' .. i ${add} end return reply`;
    return {
      before: isBuiltLater ? [...hashes, ...INDEX] : [...INDEX, ...hashes],
      commands: lines(query.replaceAll("COUNT", `${count}`)),
      inRedis: { before: hashes, commands: script(oracle) },
    };
  };
}

const WITH_TEXT = "add(key) add({'text', redis.call('hget', key, 'text')})";

export const FAMILIES: Readonly<Record<string, Readonly<Record<string, TrialOf>>>> = {
  lists: {
    rpush: (all) => ({ commands: [["rpush", "to", ...all]], after: lines("lrange to 0 -1") }),
    lpush: (all) => ({ commands: [["lpush", "to", ...all]], after: lines("lrange to 0 -1") }),
    element: (all) => ({
      commands: [["rpush", "to", all.join("")], ["lindex", "to", "0"]],
      after: lines("lindex to 0"),
    }),
    lrange: onList("lrange from 0 -1"),
    lpop: onList((all) => lines(`lpop from ${all.length}`)),
    lmpop: onList((all) => lines(`lmpop 2 absent from right count ${all.length}`)),
    lpos: onList((all) => [["lpos", "from", all.at(-1)!]]),
    lrem: onList((all) => [["lrem", "from", "1", all.at(-1)!]]),
    copy: onList("copy from to"),
    rename: onList("rename from to"),
    sort: onList("sort from alpha desc store to"),
  },
  sets: {
    sadd: (all) => ({ commands: [["sadd", "to", ...all]], after: lines("smembers to"), isUnordered: true }),
    srem: onSet((all) => [["srem", "from", ...all]]),
    smismember: onSet((all) => [["smismember", "from", "absent", ...all]]),
    sinter: onSet("sinter from from"),
    sunionstore: onSet("sunionstore to from"),
    sdiffstore: onSet("sdiffstore to from absent"),
  },
  zsets: {
    zadd: (all) => ({ commands: [["zadd", "to", ...all.flatMap(scored)]], after: lines("zrange to 0 -1") }),
    zrem: onSortedSet((all) => [["zrem", "from", ...all]]),
    zmscore: onSortedSet((all) => [["zmscore", "from", "absent", ...all]]),
    zrange: onSortedSet("zrange from 0 -1 withscores"),
    zremrangebyrank: onSortedSet("zremrangebyrank from 1 -1"),
    zrangestore: onSortedSet("zrangestore to from 0 -1"),
    zunionstore: onSortedSet("zunionstore to 1 from weights 2"),
  },
  hashes: {
    hset: (all) => ({
      commands: [["hset", "to", ...all.flatMap(named)]],
      after: lines("hvals to"),
      isUnordered: true,
    }),
    value: (all) => ({
      commands: [["hset", "to", "field", all.join("")], ["hget", "to", "field"]],
      after: lines("hget to field"),
    }),
    hmget: onHash((all) => [["hmget", "from", ...names(all)]]),
    hdel: onHash((all) => [["hdel", "from", ...names(all)]]),
    hexpire: onHash((all) => [["hexpire", "from", "100000", "fields", `${all.length}`, ...names(all)]]),
    copy: onHash("copy from to"),
  },
  streams: {
    xadd: (all) => ({
      commands: [["xadd", "to", "1-0", ...all.flatMap(named)]],
      after: lines("xrange to - +"),
    }),
    xrange: onStream("xrange from - +"),
    xreadgroup: onStream((all) => multi([...lines("xgroup create from group 0"), ...groupReads(all)])),
    xdel: onStream((all) => [["xdel", "from", ...all.map((_, i) => `${i + 1}-0`)]]),
    xtrim: onStream("xtrim from maxlen 1"),
    copy: onStream("copy from to"),
  },
  strings: {
    set: (all) => ({ commands: [["set", "to", all.join("")]], after: lines("get to") }),
    setrange: (all) => ({
      commands: [["set", "to", all[0]!], ["setrange", "to", "1", all.slice(1).join("")]],
      after: lines("get to"),
    }),
    append: (all) => ({
      commands: [["set", "to", "x"], ["append", "to", all.join("")]],
      after: lines("get to"),
    }),
    get: onString("get from"),
    getrange: onString("getrange from 1 -2"),
    getdel: onString("getdel from"),
    bitcount: onString("bitcount from"),
    bitop: onString("bitop not to from"),
    pfadd: (all) => ({ commands: [["pfadd", "to", ...all]], after: lines("pfcount to") }),
  },
  geo: {
    geoadd: (all) => ({
      commands: [["geoadd", "to", ...all.flatMap(placed)]],
      after: lines("zrange to 0 -1"),
    }),
    geohash: onPlaces((all) => [["geohash", "from", ...all]]),
    geosearch: (all) => ({
      ...onPlaces("geosearch from fromlonlat 0 0 byradius 500 km")(all),
      isUnordered: true,
    }),
    geosearchstore: onPlaces("geosearchstore to from fromlonlat 0 0 byradius 500 km"),
  },
  json: {
    array: (all) => document(JSON.stringify(all)),
    object: (all) => document(`{${all.map((name, index) => `"${name}":${index}`).join()}}`),
  },
  keys: {
    mset: (all) => ({ commands: [["mset", ...all.flatMap(named)]], after: [["mget", ...names(all)]] }),
    msetnx: (all) => ({ commands: [["msetnx", ...all.flatMap(named)]], after: [["mget", ...names(all)]] }),
    exists: onKeys((all) => [["exists", ...names(all)]]),
    keys: (all) => ({ ...onKeys("keys k*")(all), isUnordered: true }),
    mget: onKeys((all) => [["mget", ...names(all)]]),
    del: onKeys((all) => [["del", ...names(all)]]),
    sunionstore: (all) => ({
      before: all.map((element, index) => ["sadd", ...named(element, index)]),
      commands: [["sunionstore", "to", ...names(all)]],
      after: lines("smembers to"),
      isUnordered: true,
    }),
  },
  transactions: {
    pipeline: (all) => ({
      commands: all.map((element, index) => ["set", ...named(element, index)]),
      after: [["mget", ...names(all)]],
    }),
    sets: (all) => ({
      commands: multi(all.map((element, index) => ["set", ...named(element, index)])),
      after: [["mget", ...names(all)]],
    }),
    gets: onKeys((all) => multi(names(all).map((key) => ["get", key]))),
    del: onKeys((all) => multi([["del", ...names(all)], ["set", "k0", "again"]])),
    scratch: onList(() => multi(lines("copy from to", "copy from other", "del to other"))),
  },
  messages: {
    publish: onChannel((all) => publishing([all.join("")])),
    pipeline: onChannel(publishing),
    multi: onChannel((all) => multi([["set", "to", "1"], ...publishing(all)])),
    script: onChannel((
      all,
    ) => [["eval", "for _, each in ipairs(ARGV) do redis.call('publish', 'news', each) end", "0", ...all]]),
  },
  search: {
    all: onIndex("ft.search all * sortby number return 1 text limit 0 COUNT", WITH_TEXT),
    tags: onIndex(
      "ft.search all @kind:{odd|even} sortby number return 1 text limit 0 COUNT",
      WITH_TEXT,
      true,
    ),
    groups: onIndex(
      "ft.aggregate all * groupby 1 @number reduce count 0 as size sortby 2 @number asc max COUNT",
      "add({'number', tostring(i), 'size', '1'})",
    ),
  },
  scripts: {
    spread: onList(() =>
      script(
        "for i, each in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do redis.call('set', 'k' .. i, each) end " +
          "return redis.call('get', 'k1')",
        "from",
      )
    ),
    move: onList(() =>
      script("while redis.call('lmove', KEYS[1], KEYS[2], 'left', 'right') do end", "from", "to")
    ),
    read: onList(() => script("return redis.call('lrange', KEYS[1], 0, -1)", "from")),
  },
};
