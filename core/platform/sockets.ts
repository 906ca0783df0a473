/** The byte-stream port, for protocols that are not kv's own. Its real implementation is `core/rpc/sockets.ts`. */

import type { Address, Listener } from "./ports.ts";

/** One end of a connection that carries bytes, in order. */
export interface ByteStream {
  readonly local: Address;
  readonly remote: Address;
  /** Whether a listener has accepted the connection with TLS. */
  readonly isEncrypted?: boolean;
  /** Returns the names in the client's certificate, or undefined unless it has shown a valid one. */
  certifiedNames?(): CertifiedNames | undefined;
  /** Bytes that were written, and that the network has not taken yet. */
  readonly unsentBytes: number;
  /**
   * Whether an accepted connection is known to have reached this machine after that time of the monotonic clock, and so
   * has not waited in the port's backlog since before. The first question about a time only makes the listener find
   * that out for its later connections.
   */
  isNewerThan?(ms: number): boolean;
  /**
   * Whether the peer is known to have closed only its sending side: bytes were written after the end of its input, and
   * it has not answered with a reset. Until then, a full close looks the same. The reset takes a round trip.
   */
  isHalfClosed?(): boolean;
  /**
   * Queues the bytes, which must not change afterwards. Returns false if much is unsent, and then `drained` follows.
   */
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
  /** Called with each chunk of input. Chunks have any size, and the receiver may keep them. */
  data(bytes: Uint8Array): void;
  /** Called when all bytes have been sent, after `write` returned false. */
  drained?(): void;
  /** Called when the peer sends no more, although it may still read. Without this method the stream ends then. */
  ended?(): void;
  /** Called exactly once, and last. */
  closed(error: Error | undefined): void;
}

/** Makes byte streams. They are encrypted if the process has certificates. */
export interface Sockets {
  /**
   * Accepts connections at the address, and rejects with `refused` if it cannot be bound. Closing the listener ends its
   * streams.
   */
  listen(address: Address, accept: (stream: ByteStream) => ByteReceiver): Promise<Listener>;
  /** Connects to the address. The stream takes writes at once, and `closed` reports a failure to connect. */
  connect(address: Address, receiver: ByteReceiver): ByteStream;
}

/** The common name in a certificate's subject, and the URIs among its alternative names, as binary strings. */
export interface CertifiedNames {
  readonly cn: readonly string[];
  readonly uri: readonly string[];
}
