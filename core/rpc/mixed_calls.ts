/** The calls of a process in its transition to TLS: with TLS, except to the servers that have none yet. */

import type { ClientCertificates } from "../tls/certificates.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Address, Cancel, Clock, Incoming, Method, Outgoing, Transport } from "../platform/ports.ts";
import type { TlsTransition } from "../tls/transition.ts";
import { connectTo } from "./channel.ts";
import { connectionLost, LACKS_TLS, TIMED_OUT } from "./errors.ts";
import { encodeMessage, OPEN_TIMEOUT_MS, TLS_HANDSHAKE_TIMEOUT_MS } from "./messages.ts";
import { HeldRequests } from "./wire.ts";

export type Calls = Pick<Transport, "call" | "stream" | "close">;

/**
 * Tries a handshake, and resolves with whether the server has TLS, or with undefined if that stays open. Only a reply in
 * another protocol means no. A bad certificate does not, and neither does a connection that is refused or reset.
 */
export function probeTls(
  to: Address,
  certificates: ClientCertificates,
  clock: Clock,
): Promise<boolean | undefined> {
  const { promise, resolve } = Promise.withResolvers<boolean | undefined>();
  const socket = connectTo(to, certificates)
    .on("secureConnect", () => resolve(true))
    .on("error", (error) => resolve(LACKS_TLS.test(messageOf(error)) ? false : undefined))
    .on("close", () => resolve(undefined));
  const cancel = clock.after(TLS_HANDSHAKE_TIMEOUT_MS, () => resolve(undefined));
  return promise.finally(() => {
    cancel();
    socket.destroy();
  });
}

/** Chooses between two transports for each server. Once the transition has ended, it uses only the one with TLS. */
export class MixedCalls implements Calls {
  /** Whether a server has TLS. An entry goes when a failure shows that the server may have restarted otherwise. */
  readonly #hasTls = new Map<Address, boolean>();
  readonly #probes = new Map<Address, Promise<void>>();
  readonly #unsubscribe: Cancel;

  constructor(
    private readonly encrypted: Calls,
    private readonly plain: Calls,
    private readonly transition: TlsTransition,
    private readonly clock: Clock,
    private readonly probe: (to: Address) => Promise<boolean | undefined>,
  ) {
    this.#unsubscribe = transition.onChange(() => transition.hasEnded && plain.close());
  }

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const probing = this.#probing(to);
    const leftMs = probing === undefined ? timeoutMs : await this.#timeLeftAfter(probing, timeoutMs);
    if (leftMs <= 0) throw connectionLost(to, TIMED_OUT);
    const calls = this.#callsTo(to);
    try {
      return await calls.call(to, method, request, leftMs);
    } catch (error) {
      this.#failed(to, calls, error);
      throw error;
    }
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const probing = this.#probing(to);
    if (probing === undefined) return this.#open(to, method, replies);
    const requests = new HeldRequests();
    let stream: Outgoing<Uint8Array> | undefined;
    let isCancelled = false;
    const cancel = (error = new Error(`the stream to ${to} was cancelled`)) => {
      if (stream !== undefined) return stream.cancel(error);
      if (isCancelled) return;
      isCancelled = true;
      inMicrotask(() =>
        replies.closed(error instanceof KvError ? error : new UnreachableError(error.message))
      );
    };
    void this.#timeLeftAfter(probing, OPEN_TIMEOUT_MS).then((leftMs) => {
      if (isCancelled || leftMs <= 0) return cancel(connectionLost(to, TIMED_OUT));
      const same = (bytes: Uint8Array) => bytes;
      stream = this.#open(to, { ...method, encodeRequest: same, decodeRequest: same }, replies);
      requests.release(stream, () => replies.drained?.());
    });
    return {
      send: (message) => !isCancelled && requests.send(encodeMessage(method.encodeRequest, message)),
      end: () => requests.end(),
      cancel,
    };
  }

  close(): void {
    this.#unsubscribe();
    this.encrypted.close();
    this.plain.close();
  }

  #open<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const calls = this.#callsTo(to);
    return calls.stream(to, method, {
      message: (reply) => replies.message(reply),
      drained: () => replies.drained?.(),
      closed: (error) => {
        this.#failed(to, calls, error);
        replies.closed(error);
      },
    });
  }

  /** Returns the probe that a call to this server must wait for, or undefined if it needs none. */
  #probing(to: Address): Promise<void> | undefined {
    if (this.transition.hasEnded || this.#hasTls.has(to)) return undefined;
    const probing = this.#probes.get(to) ?? this.probe(to).then((hasTls) => {
      this.#probes.delete(to);
      if (hasTls !== undefined) this.#hasTls.set(to, hasTls);
    });
    this.#probes.set(to, probing);
    return probing;
  }

  /** Waits for the probe, at most for the timeout, and resolves with what is left of that. */
  #timeLeftAfter(probing: Promise<void>, timeoutMs: number): Promise<number> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    const { promise, resolve } = Promise.withResolvers<number>();
    const cancel = this.clock.after(timeoutMs, () => resolve(0));
    void probing.then(() => resolve(deadlineMs - this.clock.monotonicMs()));
    return promise.finally(cancel);
  }

  #callsTo(to: Address): Calls {
    return this.#hasTls.get(to) === false && !this.transition.hasEnded ? this.plain : this.encrypted;
  }

  #failed(to: Address, calls: Calls, error: unknown): void {
    if (error instanceof UnreachableError && (calls === this.plain || error.isTlsMismatch)) {
      this.#hasTls.delete(to);
    }
  }
}
