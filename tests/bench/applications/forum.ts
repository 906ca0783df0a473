/**
 * A forum whose only database is the server, as with NodeBB. Objects are hashes, and every listing is a sorted set. A
 * page is hundreds of small reads in a few pipelines. A filter or a search stores an intersection, and reads its top.
 */

import type { SeededRandom } from "../../sim/world/random.ts";
import {
  type Application,
  type Call,
  counted,
  type Operation,
  textOf,
  times,
  transaction,
  zipf,
} from "./application.ts";

const BOARDS = 5;
const USERS = 500;
const THREADS = 5000;
const POSTS = 25_000;
const TAGS = 30;
const VOCABULARY = 5000;
const WORDS_OF_POST = 25;
const THREADS_OF_PAGE = 25;
const HITS_MAX = 200;
/** The time of the first post. Another follows every minute. */
const START_MS = Date.UTC(2025, 0);

const threadOf = (post: number) => post % THREADS;
const boardOf = (thread: number) => thread % BOARDS;
const timeOf = (post: number) => START_MS + 60_000 * post;

/** The writes of a new post, in the groups in which the forum sends them. The last one updates the search index. */
function postCalls(random: SeededRandom, post: number): Call[][] {
  const thread = threadOf(post);
  const user = zipf(random, USERS);
  const atMs = timeOf(post);
  const body = textOf(random, random.between(80, 500) | 0);
  const words = new Set(times(WORDS_OF_POST, () => zipf(random, VOCABULARY)));
  return [
    [["HSET", `post:${post}`, "thread", thread, "author", user, "at", atMs, "votes", 0, "body", body]],
    [
      ["ZADD", `thread:${thread}:posts`, atMs, post],
      ["HINCRBY", `thread:${thread}`, "posts", 1],
      ["HSET", `thread:${thread}`, "last", post, "lastAt", atMs],
      ["SADD", `thread:${thread}:watchers`, user],
    ],
    [["ZADD", "threads:active", atMs, thread], ["ZADD", `board:${boardOf(thread)}:posts`, atMs, post]],
    [["ZADD", `user:${user}:posts`, atMs, post], ["HINCRBY", `user:${user}`, "posts", 1]],
    [...words].map((word) => ["ZADD", `word:${word}`, atMs, post]),
  ];
}

function* data(random: SeededRandom): Generator<Call> {
  for (let board = 0; board < BOARDS; board++) {
    yield [
      "SADD",
      `board:${board}:readers`,
      ...times(12, (n) => `group${n}`),
    ];
  }
  for (let user = 0; user < USERS; user++) {
    yield [
      "HSET",
      `user:${user}`,
      "name",
      textOf(random, 10),
      "avatar",
      textOf(random, 40),
      "joined",
      START_MS,
    ];
    yield ["ZADD", `user:${user}:read`, ...times(80, () => [timeOf(POSTS), random.below(THREADS)]).flat()];
  }
  for (let thread = 0; thread < THREADS; thread++) {
    const flags = ["pinned", 0, "locked", 0, "hidden", 0, "views", random.below(9000)];
    yield ["HSET", `thread:${thread}`, "title", textOf(random, 48), "board", boardOf(thread), ...flags];
    yield ["ZADD", `tag:${zipf(random, TAGS)}`, timeOf(thread), thread];
  }
  for (let post = 0; post < POSTS; post++) yield* postCalls(random, post).flat();
}

/** What every request begins with: its session, the user's presence, and the user's rights. */
function visit(random: SeededRandom, user: number): Operation {
  return [
    [["GET", `session:${user}`], ["HGETALL", `user:${user}`]],
    [
      ["SET", `session:${user}`, textOf(random, 200), "EX", 86_400],
      ["ZADD", "users:online", random.below(1e9), user],
    ],
    times(4 * BOARDS, (n) => ["SISMEMBER", `board:${n % BOARDS}:readers`, `group${(user + n) % 16}`]),
  ];
}

/** A page of threads. `finding` stands for the reads that choose them; the threads themselves are drawn. */
function page(random: SeededRandom, finding: Operation): Operation {
  const user = random.below(USERS);
  const threads = times(THREADS_OF_PAGE, () => random.below(THREADS));
  return [
    ...visit(random, user),
    ...finding,
    threads.map((thread) => ["HGETALL", `thread:${thread}`]),
    threads.flatMap((
      thread,
    ) => [["ZRANGE", `thread:${thread}:posts`, -1, -1], ["HGETALL", `post:${thread}`]]),
    threads.map(() => ["HMGET", `user:${zipf(random, USERS)}`, "name", "avatar"]),
    threads.map((thread) => ["SISMEMBER", `thread:${thread}:watchers`, user]),
    // The count of unread threads.
    [["ZRANGE", "threads:active", 0, 149, "REV", "WITHSCORES"]],
    times(150, () => ["ZSCORE", `user:${user}:read`, random.below(THREADS)]),
  ];
}

function pageByTag(random: SeededRandom, number: number): Operation {
  const scratch = `scratch:${number}`;
  return page(random, [[
    ["ZINTERSTORE", scratch, 2, "threads:active", `tag:${zipf(random, TAGS)}`, "AGGREGATE", "MAX"],
    ["ZCARD", scratch],
    ["ZRANGE", scratch, 0, THREADS_OF_PAGE - 1, "REV"],
    ["DEL", scratch],
  ]]);
}

function reply(random: SeededRandom, number: number): Operation {
  const groups = postCalls(random, POSTS + number);
  return [
    ...visit(random, random.below(USERS)),
    [["HGETALL", `thread:${threadOf(POSTS + number)}`], ["INCR", "posts:last"]],
    ...groups.slice(0, -1),
    transaction(groups.at(-1)!),
  ];
}

/** A search for the posts in all `inputs`. `making` stores those that do not exist yet. */
function search(random: SeededRandom, inputs: readonly string[], making: readonly Call[] = []): Operation {
  const hits = times(HITS_MAX, () => random.below(POSTS));
  return [
    ...visit(random, random.below(USERS)),
    transaction([
      ...making,
      ["ZINTERSTORE", "search:hits", inputs.length, ...inputs],
      ["ZRANGE", "search:hits", 0, HITS_MAX - 1, "REV"],
      ["DEL", "search:hits", "search:boards"],
    ]),
    hits.map((post) => ["HGETALL", `post:${post}`]),
    hits.map((post) => ["HMGET", `thread:${threadOf(post)}`, "title", "hidden"]),
  ];
}

const wordKey = (random: SeededRandom) => `word:${zipf(random, VOCABULARY)}`;
const ALL_BOARDS = ["ZUNIONSTORE", "search:boards", BOARDS, ...times(BOARDS, (n) => `board:${n}:posts`)];

export function forum(): Application {
  return {
    dump: `forum: the first start on its dump of ${counted(POSTS)} posts`,
    rounds: 9,
    data,
    tasks: [
      {
        title: "forum: a page",
        operations: 80,
        operation: (random) => page(random, [[["ZRANGE", "threads:active", 0, THREADS_OF_PAGE - 1, "REV"]]]),
      },
      { title: "forum: a page by tag", operations: 40, operation: pageByTag },
      { title: "forum: a reply", operations: 40, operation: reply },
      {
        title: "forum: a search for two words",
        operations: 40,
        operation: (random) => search(random, [wordKey(random), wordKey(random)]),
      },
      {
        title: "forum: a search in all boards",
        operations: 5,
        // Most of its code runs a few times in each search, so V8 is still compiling after 45 of them.
        rounds: 36,
        operation: (random) => search(random, [wordKey(random), "search:boards"], [ALL_BOARDS]),
      },
    ],
  };
}
