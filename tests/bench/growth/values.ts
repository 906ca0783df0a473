/** Values of a given length, and what a command on them costs the node. */

import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import type { BenchCluster } from "../cluster.ts";
import { usedUs } from "../cpu_time.ts";

/** A request, and the length of its reply. Long replies are only counted, since parsing them would slow the node down. */
type Exchange = readonly [request: Uint8Array, replyBytes: number];

const bulk = (word: string) => `$${word.length}\r\n${word}\r\n`;

function exchangeOf(reply: string, ...words: string[]): Exchange {
  return [bytesFromBinary(`*${words.length}\r\n${words.map(bulk).join("")}`), reply.length];
}

/** By the name of each use, in order: a function that returns its next commands. They keep the length. */
export function valueUsesAt(bytes: number): [string, () => Exchange[]][] {
  const value = "v".repeat(bytes);
  const element = value.slice(0, bytes / 2);
  const set = exchangeOf("+OK\r\n", "SET", "string", value);
  const push = exchangeOf(":1\r\n", "LPUSH", "list", element);
  const any = () => Math.floor(Math.random() * (bytes - 100));
  const getRange = (at: number) =>
    exchangeOf(bulk(value.slice(0, 100)), "GETRANGE", "string", `${at}`, `${at + 99}`);
  return [
    ["SET", () => [set]],
    ["GET", () => [exchangeOf(bulk(value), "GET", "string")]],
    ["SETBIT", () => [exchangeOf(":0\r\n", "SETBIT", "string", `${8 * any()}`, "1")]],
    ["GETRANGE, 100 bytes", () => [getRange(any())]],
    ["LPUSH, RPOP, half the length", () => [push, exchangeOf(bulk(element), "RPOP", "list")]],
  ];
}

/** The node's CPU time per command, one command at a time. */
export async function cpuPerExchange(
  node: BenchCluster,
  next: () => Exchange[],
  seconds: number,
): Promise<number> {
  using socket = await Deno.connect({ hostname: "127.0.0.1", port: node.redisPort });
  socket.setNoDelay();
  const buffer = new Uint8Array(1 << 20);
  const beforeUs = usedUs([node])[0]!;
  let sent = 0;
  for (const untilMs = performance.now() + 1000 * seconds; performance.now() < untilMs;) {
    for (const [request, replyBytes] of next()) {
      for (let at = 0; at < request.length;) at += await socket.write(request.subarray(at));
      for (let at = 0; at < replyBytes;) {
        const length = await socket.read(buffer);
        if (length === null) throw new Error("the node closed the connection");
        if (at === 0 && readBinary(buffer, 0, 1) === "-") throw new Error(readBinary(buffer, 1, length));
        at += length;
      }
      sent++;
    }
  }
  return (usedUs([node])[0]! - beforeUs) / sent;
}
