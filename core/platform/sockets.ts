/** The byte-stream port, for protocols that are not kv's own. Its real implementation is `core/rpc/sockets.ts`. */

import type { Address, Listener } from "./ports.ts";

/** One end of a connection that carries bytes, in order. */
export interface ByteStream {
  readonly local: Address;
  readonly remote: Address;
  /** A listener has accepted it with TLS. */
  readonly isEncrypted?: boolean;
  /** Bytes that were written, and that the network has not taken yet. */
  readonly unsentBytes: number;
  /** Queues the bytes, which must not change afterwards. False: much is unsent, and `drained` follows. */
  write(bytes: Uint8Array): boolean;
  /** Receives nothing until `resume`, not even the end. The peer's bytes wait at the peer. */
  pause(): void;
  resume(): void;
  /** Closes after what was written. Input is dropped from now on. */
  end(): void;
  /** Closes at once, and drops what is unsent. */
  destroy(): void;
}

/** The receiving side of a {@link ByteStream}. It is never called from within a method of the stream. */
export interface ByteReceiver {
  /** Chunks have any size. The receiver may keep them. */
  data(bytes: Uint8Array): void;
  /** Nothing is unsent any more, after `write` returned false. */
  drained?(): void;
  /** The peer sends no more, and may still read. Without this method the stream ends then. */
  ended?(): void;
  /** Called exactly once, and last. */
  closed(error: Error | undefined): void;
}

/** Makes byte streams. They are encrypted if the process has certificates. */
export interface Sockets {
  /** Rejects with `refused` if the address cannot be bound. Closing the listener ends its streams. */
  listen(address: Address, accept: (stream: ByteStream) => ByteReceiver): Promise<Listener>;
  /** The stream takes writes at once. A failure to connect is reported by `closed`. */
  connect(address: Address, receiver: ByteReceiver): ByteStream;
}
