/** The connection on which an embedded front end gets its command. */

import type { FrontEnd } from "./front_end.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import {
  CommandError,
  type Decoded,
  decodeReply,
  encodeReply,
  replyTextOf,
} from "../keyspace/protocol/reply.ts";
import { KvError } from "../platform/errors.ts";
import type { ByteReceiver, ByteStream } from "../platform/sockets.ts";

/** A reply of RESP2, with binary strings and exact integers. */
export type ExactReply = Decoded<CommandError | bigint>;

export const PIPE_ADDRESS = "127.0.0.1:0";

/** A connection to a front end, in memory. */
export class Pipe implements ByteStream {
  readonly local = PIPE_ADDRESS;
  readonly remote = PIPE_ADDRESS;
  readonly unsentBytes = 0;
  readonly #receiver: ByteReceiver;
  #output: Uint8Array[] = [];
  #isClosed = false;
  #wake = () => {};

  constructor(frontEnd: FrontEnd) {
    this.#receiver = frontEnd.accept(this);
  }

  /** Sends a command, and resolves with its reply. */
  async ask(args: Args): Promise<ExactReply> {
    this.#output = [];
    if (!this.#isClosed) this.#receiver.data(encodeReply(args, 2));
    for (;;) {
      const text = replyTextOf(Buffer.concat(this.#output));
      const decoded = decodeReply<CommandError | bigint>(text, (error) => new CommandError(error), 0, BigInt);
      if (decoded !== undefined) return decoded[0];
      if (this.#isClosed) throw new KvError("outcome-unknown", "the command may or may not have run");
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  write(bytes: Uint8Array): boolean {
    this.#output.push(bytes);
    this.#wake();
    return true;
  }

  // No input follows a command before its reply, so there is none to hold back.
  pause(): void {}
  resume(): void {}

  end(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wake();
    void Promise.resolve().then(() => this.#receiver.closed(undefined));
  }
}
