/** A server under `bench cliffs`: it gets the fixtures of a case, and runs the case beside a client that pings. */

import { mayWrite } from "../../../core/keyspace/redis/command.ts";
import { commandNamed } from "../../../core/keyspace/redis/table.ts";
import { cpuMsUntilIdle } from "../cpu_time.ts";
import { StandaloneServer, type Store } from "../sweep/standalone_server.ts";
import { type Command, encode, Pipeline } from "../sweep/pipeline.ts";
import type { Case } from "./cases.ts";
import { FIXTURES } from "./fixtures.ts";
import { Pinger, type Wait } from "./pinger.ts";

export const WAYS = ["alone", "script"] as const;
export type Way = typeof WAYS[number];

export interface Cost {
  /** Of all threads, until the server is idle again. */
  readonly cpuMs: number;
  readonly wait: Wait;
}

/** Lua's `unpack` takes at most 8,000 values, so scripts split long calls. */
const SCRIPT_ITEMS_MAX = 1000;
/** Its arguments are the calls, each after the number of its words. */
const SCRIPT = `local at = 1
while at <= #ARGV do
  local last = at + ARGV[at]
  redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end`;

export class Subject implements AsyncDisposable {
  readonly #server: StandaloneServer;
  readonly #parts = new AsyncDisposableStack();
  /** The fixtures that the server has. Undefined once a case has written. */
  #loaded: Set<string> | undefined;
  #pinger: Pinger | undefined;

  constructor(store: Store, private readonly size: number) {
    this.#server = this.#parts.use(new StandaloneServer(store));
  }

  /** Returns the cost of the process's first script. */
  async start(): Promise<Cost> {
    await this.#server.start();
    this.#pinger = this.#parts.use(new Pinger(this.#server));
    return await this.#measure([["EVAL", "return 1", "0"]]);
  }

  /** Rejects at an error reply. */
  async run({ words, calls }: Case, way: Way): Promise<Cost> {
    await this.#load(words.filter((word) => Object.hasOwn(FIXTURES, word)));
    if (mayWrite(commandNamed(words[0])!)) this.#loaded = undefined;
    if (way === "alone") return await this.#measure(calls(this.size, Infinity));
    const args = calls(this.size, SCRIPT_ITEMS_MAX).flatMap((call) => [`${call.length}`, ...call]);
    return await this.#measure([["EVAL", SCRIPT, "0", ...args]]);
  }

  async #load(names: readonly string[]): Promise<void> {
    using client = new Pipeline(this.#server.port);
    if (this.#loaded === undefined) await client.call("FLUSHALL");
    this.#loaded ??= new Set();
    for (const name of new Set(names).difference(this.#loaded)) {
      await client.call(...FIXTURES[name]!(this.size));
      this.#loaded.add(name);
    }
  }

  async #measure(commands: readonly Command[]): Promise<Cost> {
    using client = new Pipeline(this.#server.port);
    const request = encode(commands);
    let wait: Wait | undefined;
    const cpuMs = await cpuMsUntilIdle(this.#server, async () => {
      wait = await this.#pinger!.during(async () => {
        await client.send(request);
        // A large command delivers its changes after its reply, and `DBSIZE` waits for that.
        await client.call("DBSIZE");
      });
    });
    return { cpuMs, wait: wait! };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#parts.disposeAsync();
  }
}
