/** A standalone server as the source or target of copies. Its `send` and `kv` fail the test at any error. */

import { assertEquals } from "@std/assert";
import { startTarget } from "./following.ts";
import { Connection } from "../../differential/resp.ts";

export type Words = readonly string[];

export async function startCopiedServer(stack: AsyncDisposableStack, ...flags: string[]) {
  const { server, kv: run } = await startTarget(stack, ...flags);
  const address = await server.process.ready("redis");
  const addr = ["--addr", server.args[server.args.indexOf("--addr") + 1]!];
  const directory = server.args[server.args.indexOf("--dir") + 1]!;
  const redis = stack.use(await Connection.open(Number(address.split(":")[1])));
  async function send(commands: readonly Words[]) {
    const replies = await redis.send(commands);
    assertEquals(replies.filter(({ mark }) => mark === "-"), []);
    return replies;
  }
  async function kv(...words: string[]): Promise<string> {
    const { code, out, err } = await run(...words);
    assertEquals(code, 0, `${words.join(" ")}: ${out}${err}`);
    return out;
  }
  const trySend = (commands: readonly Words[]) => redis.send(commands);
  return { url: `redis://${address}`, addr, directory, run, send, trySend, kv };
}
