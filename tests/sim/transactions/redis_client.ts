/** A minimal RESP2 client on the byte-stream port. Real libraries would use the real network and clock. */

import { Buffer } from "node:buffer";
import { errorOfReply, type Redis } from "../../../core/workload/redis.ts";
import { decodeReply, encodeReply } from "../../../core/keyspace/redis/reply.ts";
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
    const next = () => decodeReply(this.#unread, errorOfReply);
    for (let parsed = next(); parsed !== undefined; parsed = next()) {
      const [reply, end] = parsed;
      const waiting = this.#waiting.shift();
      if (waiting === undefined) throw new Error(`a reply without a command: ${this.#unread}`);
      this.#unread = this.#unread.slice(end);
      if (reply instanceof Error) waiting.reject(reply);
      else waiting.resolve(reply);
    }
  }
}
