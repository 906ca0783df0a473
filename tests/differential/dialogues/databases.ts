/** The commands on whole databases, within MULTI and scripts. No reply has two keys, whose order would differ. */

import { type Dialogue, say } from "../transcript.ts";

const CASES = [
  "dbsize; keys a*; keys [b]?; keys \\a1; keys none*; scan 0 match a* count 100; scan 0 type hash count 100",
  "set c1 1; set a1 2; dbsize; keys c*; keys a*; scan 0 match c* count 100",
  "del a1; dbsize; keys *; randomkey; scan 0 count 100",
  "rename a1 c1; del b1; keys *; del c1; randomkey; dbsize",
  "flushdb; dbsize; set c1 1; randomkey; select 1; keys *; select 0",
  "move a1 1; flushall async; exists b1; select 1; dbsize; select 0",
  "swapdb 0 1; keys *; swapdb 1 1; select 1; hget b1 f; dbsize; select 0; swapdb x 0; swapdb 0 x; swapdb 0 16",
  "flushdb now; flushall sync sync; scan x; scan 0 count 0; scan 0 match; dbsize",
];
const BEFORE = "flushall; select 1; set other 1; select 0; set a1 1; hset b1 f v";

function scriptOf(text: string): string {
  const calls = text.split("; ").map((call) =>
    `redis.pcall(${call.split(" ").map((word) => JSON.stringify(word))})`
  );
  return `return {${calls}}`;
}

export const DATABASES: Dialogue = {
  name: "databases",
  async play(ask) {
    for (const text of CASES) {
      await say(ask, `${BEFORE}; multi; ${text}; exec; dbsize`);
      await say(ask, BEFORE);
      await ask(["eval", scriptOf(text), "0"]);
      await say(ask, "dbsize");
    }
    await say(ask, `${BEFORE}; swapdb 1 0; keys *; flushall`);
    await say(
      ask,
      "set '' v; get ''; keys *; scan 0 count 99; randomkey; rename '' a; copy a ''; mget '' a; del a",
    );
    await say(ask, "multi; keys *; move '' 1; dbsize; rpush '' x; dbsize; exec; flushall; exists ''");
  },
};
