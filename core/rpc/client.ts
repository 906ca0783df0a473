/** The calling side of the transport. It imports no server code and changes nothing global: the npm package ships it. */

import { KvError, UnreachableError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Address, Cancel, Incoming, Method, Outgoing, Transport } from "../platform/ports.ts";
import { Channel } from "./channel.ts";
import { asKvError, cannotHandle, transportClosed } from "./errors.ts";
import { asBuffer, asBytes, encodeMessage, kv, OPEN_TIMEOUT_MS } from "./messages.ts";
import { type Calls, MixedCalls, probeTls } from "./mixed_calls.ts";
import type { CallerOptions } from "./options.ts";
import type { Wire } from "./wire.ts";
import { CertificateDates } from "./certificate_dates.ts";

/**
 * The methods whose calls servers forward, in any number. They get a connection of their own, so that a queue of them
 * never delays the calls by which the cluster detects failures.
 */
const FORWARDED_PATHS: ReadonlySet<string> = new Set(
  [kv.get, kv.put, kv.delete, kv.add].map(({ path }) => path),
);

/** A transport that only makes calls. */
export function clientTransport(options: CallerOptions): Transport {
  const client = callerOf(options);
  return {
    call: (to, method, request, timeoutMs) => client.call(to, method, request, timeoutMs),
    stream: (to, method, replies) => client.stream(to, method, replies),
    listen: () => Promise.reject(new KvError("internal", "the transport of a client cannot listen")),
    close() {
      client.close();
      options.certificates?.close();
    },
  };
}

function callerOf(options: CallerOptions): Calls {
  const { certificates, token, plainToken = token } = options;
  const own = new RpcClient(options);
  if (certificates?.transition === undefined || certificates.transition.hasEnded) return own;
  const plain = new RpcClient({ ...options, certificates: undefined, token: plainToken });
  return new MixedCalls(
    own,
    plain,
    certificates.transition,
    options.clock,
    (to) => probeTls(to, certificates, options.clock),
  );
}

/** Keeps the channels to all servers. */
class RpcClient {
  /**
   * The gRPC channel to each address. Calls on keys that a server forwards to their owner use a second channel, which
   * is listed under the address with a suffix.
   */
  readonly #channels = new Map<string, Channel>();
  readonly #dates: CertificateDates;
  #closed = false;

  constructor(private readonly options: CallerOptions) {
    this.#dates = new CertificateDates(options.clock);
    // Calls in flight finish with the previous certificate.
    options.certificates?.onChange(() => {
      for (const channel of this.#channels.values()) channel.closeWhenIdle();
      this.#channels.clear();
    });
  }

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const channel = this.#channelTo(to, method.path);
    const bytes = asBuffer(encodeMessage(method.encodeRequest, request));
    const reply = await channel.call(method.path, bytes, timeoutMs).catch(async (error) => {
      this.#dropIfStuck(channel);
      throw await this.#dates.explain(error, to);
    });
    try {
      return method.decodeReply(asBytes(reply));
    } catch (error) {
      throw cannotHandle(to, error);
    }
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    try {
      const channel = this.#channelTo(to, method.path);
      return new ClientStream(channel, method, replies, () => this.#dropIfStuck(channel));
    } catch (error) {
      inMicrotask(() => replies.closed(asKvError(error)));
      return { send: () => false, end: () => {}, cancel: () => {} };
    }
  }

  close(): void {
    this.#closed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  #channelTo(address: Address, path: string): Channel {
    if (this.#closed) throw transportClosed();
    const name = FORWARDED_PATHS.has(path) ? `${address} forwarded` : address;
    let channel = this.#channels.get(name);
    if (channel === undefined) this.#channels.set(name, channel = new Channel(address, this.options));
    return channel;
  }

  /**
   * Drops the channel if it is stuck, after a request has failed. If the network drops packets, TCP retransmits for
   * minutes with growing backoff. A new connection notices sooner that the network works again.
   */
  #dropIfStuck(channel: Channel): void {
    if (!channel.isStuck) return;
    for (const [name, each] of this.#channels) if (each === channel) this.#channels.delete(name);
    channel.closeWhenIdle();
  }
}

/** The client's end of a stream. It is open until `replies.closed` is called. */
class ClientStream<Q, A> implements Outgoing<Q> {
  readonly #wire: Wire;
  #cancelOpenTimer: Cancel;
  /** Why this end cancelled the stream. */
  #reason: KvError | undefined;
  #open = true;
  #ended = false;

  constructor(
    private readonly channel: Channel,
    private readonly method: Method<Q, A>,
    replies: Incoming<A>,
    timedOut: () => void,
  ) {
    this.#wire = channel.stream(method.path, {
      accepted: () => this.#cancelOpenTimer(),
      message: (bytes) => this.#guard(() => replies.message(method.decodeReply(bytes))),
      drained: () => this.#guard(() => replies.drained?.()),
      closed: (error) => {
        this.#open = false;
        this.#cancelOpenTimer();
        replies.closed(this.#reason ?? error);
      },
    });
    const checkOpen = () => {
      if (channel.mayBeQueued(method.path)) {
        this.#cancelOpenTimer = channel.clock.after(OPEN_TIMEOUT_MS, checkOpen);
        return;
      }
      this.cancel(new UnreachableError(`${channel.address} did not answer within ${OPEN_TIMEOUT_MS} ms`));
      timedOut();
    };
    this.#cancelOpenTimer = channel.clock.after(OPEN_TIMEOUT_MS, checkOpen);
  }

  send(message: Q): boolean {
    if (!this.#open || this.#ended) return false;
    const { encodeRequest, requestStream } = this.method;
    const more = this.#wire.send(encodeMessage(encodeRequest, message));
    if (!requestStream) this.end();
    return more;
  }

  end(): void {
    if (!this.#open || this.#ended) return;
    this.#ended = true;
    this.#wire.end();
  }

  cancel(error?: Error): void {
    if (!this.#open || this.#reason !== undefined) return;
    const reason = error?.message ?? `the stream to ${this.channel.address} was cancelled`;
    this.#reason = error instanceof KvError ? error : new UnreachableError(reason);
    this.#wire.cancel(this.#reason);
  }

  #guard(step: () => void): void {
    if (!this.#open || this.#reason !== undefined) return;
    try {
      step();
    } catch (error) {
      this.cancel(cannotHandle(this.channel.address, error));
    }
  }
}
