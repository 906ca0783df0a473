/** The commands, on a keyspace in memory, against the installed Redis. */

import { assert, assertEquals } from "@std/assert";
import { type Args, Blocked, hasArity } from "../../../core/keyspace/redis/command.ts";
import { encodeReply, OK, type Reply } from "../../../core/keyspace/redis/reply.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { EVENT_KINDS, startReferenceRedis } from "../../differential/redis.ts";
import { parseResp, type Resp } from "../../differential/resp.ts";
import { compareWithRedis, type Target } from "../../differential/run.ts";
import { MemoryKeyspace, RetryAfter } from "./memory.ts";
import { needs } from "../../runner/tools.ts";

/** Does the front end's part of the commands that the test sends: HELLO, MULTI and EXEC. */
class MemoryTarget implements Target {
  readonly #keyspace = new MemoryKeyspace();
  #multi: { queued: Args[]; failed: boolean } | undefined;

  async send(commands: readonly Args[]) {
    const { session } = this.#keyspace;
    this.#keyspace.nowMs = Date.now();
    const replies: Resp[] = [];
    while (replies.length < commands.length) {
      try {
        const reply = this.#run(commands[replies.length]!);
        replies.push(parseResp(readBinary(encodeReply(reply, session.protocol)))![0]);
      } catch (error) {
        if (!(error instanceof RetryAfter)) throw error;
        await error.ready;
      }
    }
    return replies;
  }

  events() {
    const compared = this.#keyspace.notifications.splice(0).filter((line) => EVENT_KINDS.includes(line[0]!));
    return Promise.resolve(compared.map((line) => line.slice(2)));
  }

  #run(args: Args): Reply {
    const { session } = this.#keyspace;
    if (args[0] === "exec") return this.#exec();
    if (args[0] === "hello") {
      // A round has ended.
      assertEquals(this.#keyspace.audit(), []);
      this.#keyspace.collect();
      session.protocol = args[1] === "3" ? 3 : 2;
    }
    if (args[0] === "multi") this.#multi = { queued: [], failed: false };
    if (args[0] === "hello" || args[0] === "multi") return OK;
    if (this.#multi !== undefined) {
      const command = session.commandNamed(args[0]!);
      this.#multi.queued.push(args);
      if (command !== undefined && hasArity(command, args)) return { type: "status", text: "QUEUED" };
      this.#multi.failed = true;
    }
    const reply = this.#keyspace.dispatch(args);
    return reply instanceof Blocked ? reply.timeoutReply : reply;
  }

  #exec(): Reply {
    const { queued, failed } = this.#multi!;
    const reply: Reply = failed
      ? { type: "error", text: "EXECABORT Transaction discarded because of previous errors." }
      : this.#keyspace.atomically((session) => queued.map((args) => session.call(args)));
    this.#multi = undefined;
    return reply;
  }
}

Deno.test(
  "random commands get the replies and notifications of Redis",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    assert(await compareWithRedis(new MemoryTarget(), await startReferenceRedis(stack), 15_000) > 0);
  },
);

Deno.test(
  "HyperLogLogs pass between kv and Redis, sparse and dense",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const sides = [new MemoryTarget(), await startReferenceRedis(stack)];
    for (const count of [0, 300, 20_000]) {
      const add = ["pfadd", "own", ...Array.from({ length: count }, (_, i) => `element ${i}`)];
      const made = await Promise.all(
        sides.map((side) => side.send([add, ["pfcount", "own"], ["get", "own"]])),
      );
      for (const [i, side] of sides.entries()) {
        const [, estimate, value] = made[1 - i]!;
        const replies = await side.send([["set", "other", value!.text!], ["pfcount", "other"], [
          "pfcount",
          "own",
          "other",
        ]]);
        assertEquals(replies.slice(1), [estimate, estimate]);
        assertEquals(value!.text![4], count > 300 ? "\x00" : "\x01");
      }
    }
  },
);
