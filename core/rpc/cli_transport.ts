/**
 * The transport of commands that end soon, if nothing is encrypted. Each call is a direct stream (`direct.ts`), on Deno's
 * own sockets. To load the gRPC library, or those of Node, takes longer than such a command runs.
 */

import { splitAddress } from "../platform/address.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Clock, Incoming, Listener, Method, Outgoing, Transport } from "../platform/ports.ts";
import { Frame, HEAD_BYTES } from "./direct.ts";
import { cannotHandle, errorFromDetail, errorFromStatus, Status } from "./errors.ts";
import { encodeMessage, MESSAGE_BYTES_MAX, OPEN_TIMEOUT_MS, WINDOW_BYTES } from "./messages.ts";
import { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** The first byte with which a server of TLS refuses. */
const TLS_ALERT = 0x15;

export class CliTransport implements Transport {
  readonly #open = new Set<Pick<Outgoing<never>, "cancel">>();
  #isClosed = false;

  constructor(private readonly clock: Clock) {}

  call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const { promise, resolve, reject } = Promise.withResolvers<A>();
    const closed = (error?: Error) => reject(error ?? lost(to, "it sent no answer"));
    const stream = this.#begin<Q, A>(to, method, { message: resolve, closed });
    const cancelTimer = this.clock.after(
      timeoutMs,
      () => stream.cancel(lost(to, "the time limit has passed")),
    );
    try {
      stream.send(request);
    } catch (error) {
      stream.cancel(error as Error);
    }
    return promise.finally(cancelTimer);
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const stream = this.#begin(to, method, replies);
    const tooLate = () =>
      stream.cancel(new UnreachableError(`${to} did not answer within ${OPEN_TIMEOUT_MS} ms`));
    stream.cancelOpenTimer = this.clock.after(OPEN_TIMEOUT_MS, tooLate);
    return stream;
  }

  listen(): Promise<Listener> {
    return Promise.reject(new KvError("internal", "a command that ends soon does not listen"));
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#open) stream.cancel(new UnreachableError("the transport has been closed"));
  }

  #begin<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): CliStream<Q, A> {
    const stream: CliStream<Q, A> = new CliStream(to, method, replies, () => this.#open.delete(stream));
    this.#open.add(stream);
    if (this.#isClosed) this.close();
    return stream;
  }
}

class CliStream<Q, A> implements Outgoing<Q> {
  cancelOpenTimer = () => {};
  readonly #socket: Promise<Deno.TcpConn>;
  /** The last frame that waits to be written, and the bytes of all. */
  #writing = Promise.resolve();
  #unsentBytes = 0;
  #isFull = false;
  #hasEnded = false;
  #isClosed = false;

  constructor(
    private readonly to: Address,
    private readonly method: Method<Q, A>,
    private readonly replies: Incoming<A>,
    private readonly forget: () => void,
  ) {
    const { host: hostname, port } = splitAddress(to);
    this.#socket = Deno.connect({ hostname, port });
    this.#write(Frame.Open, new TextEncoder().encode(method.path));
    this.#receive().catch((error) =>
      this.#close(error instanceof KvError ? error : lost(to, messageOf(error)))
    );
  }

  send(message: Q): boolean {
    if (this.#isClosed || this.#hasEnded) return false;
    this.#write(Frame.Message, encodeMessage(this.method.encodeRequest, message));
    if (!this.method.requestStream) this.end();
    return !(this.#isFull ||= this.#unsentBytes >= WINDOW_BYTES);
  }

  end(): void {
    if (!this.#hasEnded) this.#write(Frame.End);
    this.#hasEnded = true;
  }

  cancel(error = new Error(`the stream to ${this.to} was cancelled`)): void {
    this.#close(error instanceof KvError ? error : new UnreachableError(error.message));
  }

  #write(kind: number, body: Uint8Array = new Uint8Array(0)): void {
    const frame = new Uint8Array(HEAD_BYTES + body.length);
    frame[0] = kind;
    new DataView(frame.buffer).setUint32(1, body.length);
    frame.set(body, HEAD_BYTES);
    this.#unsentBytes += frame.length;
    this.#writing = this.#writing.then(async () => {
      const socket = await this.#socket;
      for (let at = 0; at < frame.length;) at += await socket.write(frame.subarray(at));
      this.#unsentBytes -= frame.length;
      if (!this.#isFull || this.#unsentBytes > 0) return;
      this.#isFull = false;
      this.#guard(() => this.replies.drained?.());
    }).catch(() => {}); // who reads learns the reason
  }

  async #receive(): Promise<void> {
    (await this.#socket).setNoDelay();
    while (!this.#isClosed) {
      const head = new DataView((await this.#read(HEAD_BYTES)).buffer);
      const [kind, length] = [head.getUint8(0), head.getUint32(1)];
      if (kind === TLS_ALERT) throw new Error("TLS alert");
      if (kind < Frame.Open || length > MESSAGE_BYTES_MAX) {
        throw new Error("it is no server of kv, or an older one: use the kv command of its version");
      }
      const body = await this.#read(length);
      this.cancelOpenTimer();
      if (kind === Frame.Message) this.#guard(() => this.replies.message(this.method.decodeReply(body)));
      if (kind === Frame.Beat) this.#write(Frame.Beat);
      if (kind === Frame.End) {
        this.#close(length === 0 ? undefined : errorFromDetail(ErrorDetail.decode(body)));
      }
    }
  }

  async #read(length: number): Promise<Uint8Array> {
    const [socket, bytes] = [await this.#socket, new Uint8Array(length)];
    for (let at = 0; at < length;) {
      const count = await socket.read(bytes.subarray(at));
      if (count === null) throw new Error("it closed the connection");
      at += count;
    }
    return bytes;
  }

  #guard(step: () => void): void {
    try {
      if (!this.#isClosed) step();
    } catch (error) {
      this.#close(cannotHandle(this.to, error));
    }
  }

  #close(error: KvError | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.forget();
    this.#socket.then((socket) => socket.close(), () => {});
    queueMicrotask(() => {
      this.cancelOpenTimer();
      this.replies.closed(error);
    });
  }
}

function lost(to: Address, details: string): KvError {
  return errorFromStatus({ code: Status.UNAVAILABLE, details }, to);
}
