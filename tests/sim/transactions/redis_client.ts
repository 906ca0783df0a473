/** A minimal RESP2 client on the byte-stream port. Real libraries would use the real network and clock. */

import { Buffer } from "node:buffer";
import { errorOfReply, type Redis } from "../../../core/workload/redis.ts";
import { encodeReply } from "../../../core/keyspace/redis/reply.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Address } from "../../../core/platform/ports.ts";
import type { ByteStream, Sockets } from "../../../core/platform/sockets.ts";

/** The message of the error for commands whose connection has closed. */
export const CLOSED = "the connection has closed";

/** One connection. It never reconnects, and never sends a command again. */
export class RedisClient implements Redis {
  readonly #stream: ByteStream;
  readonly #waiting: PromiseWithResolvers<unknown>[] = [];
  #unread = "";
  #isClosed = false;

  constructor(sockets: Sockets, address: Address) {
    this.#stream = sockets.connect(address, {
      data: (bytes) => this.#take(readBinary(bytes)),
      closed: () => this.close(),
    });
  }

  send(...words: string[]): Promise<unknown> {
    return this.pipeline([words])[0]!;
  }

  /** Sends the commands in one write. */
  pipeline(commands: readonly string[][]): Promise<unknown>[] {
    const replies = commands.map(() => Promise.withResolvers<unknown>());
    this.#waiting.push(...replies);
    if (this.#isClosed) this.close();
    else this.#stream.write(Buffer.concat(commands.map((words) => encodeReply(words, 2))));
    return replies.map(({ promise }) => promise);
  }

  close(): void {
    this.#isClosed = true;
    this.#stream.destroy();
    for (const { reject } of this.#waiting.splice(0)) reject(new KvError("outcome-unknown", CLOSED));
  }

  #take(text: string): void {
    this.#unread += text;
    for (let parsed = parse(this.#unread, 0); parsed !== undefined; parsed = parse(this.#unread, 0)) {
      const [reply, end] = parsed;
      const waiting = this.#waiting.shift();
      if (waiting === undefined) throw new Error(`a reply without a command: ${this.#unread}`);
      this.#unread = this.#unread.slice(end);
      if (reply instanceof Error) waiting.reject(reply);
      else waiting.resolve(reply);
    }
  }
}

/** The reply that begins at `at`, and its end. Undefined if it is incomplete. */
function parse(text: string, at: number): [reply: unknown, end: number] | undefined {
  const lineEnd = text.indexOf("\r\n", at);
  if (lineEnd < 0) return undefined;
  const [type, line] = [text[at], text.slice(at + 1, lineEnd)];
  let end = lineEnd + 2;
  if (type === "+") return [line, end];
  if (type === "-") return [errorOfReply(line), end];
  const number = Number(line);
  if (!":$*".includes(type!) || !Number.isInteger(number)) throw new Error(`not RESP2: ${text.slice(at)}`);
  if (type === ":") return [number, end];
  if (number < 0) return [null, end];
  if (type === "$") {
    return text.length < end + number + 2 ? undefined : [text.slice(end, end + number), end + number + 2];
  }
  const items: unknown[] = [];
  while (items.length < number) {
    const item = parse(text, end);
    if (item === undefined) return undefined;
    items.push(item[0]);
    end = item[1];
  }
  return [items, end];
}
