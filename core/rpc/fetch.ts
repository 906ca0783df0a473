/**
 * The transport of commands that end soon, if nothing is encrypted. It uses `fetch`, which comes with Deno. To load the
 * gRPC library takes longer than such a command runs.
 *
 * `fetch` does not tell what follows the last message of a stream. So each stream ends with an error here, also one that
 * is complete.
 */

import { splitAddress } from "../platform/address.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Clock, Incoming, Listener, Method, Outgoing, Transport } from "../platform/ports.ts";
import { cannotHandle, DETAILS_KEY, errorFromStatus, Status } from "./errors.ts";
import { asBytes, encodeMessage, MESSAGE_BYTES_MAX, OPEN_TIMEOUT_MS, WINDOW_BYTES } from "./messages.ts";

/** Before each message: whether it is compressed, and four bytes for its length. */
const HEADER_BYTES = 5;

export class FetchTransport implements Transport {
  readonly #clients = new Map<Address, Deno.HttpClient>();
  readonly #end = new AbortController();

  constructor(private readonly clock: Clock) {}

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const stop = new AbortController();
    const cancel = this.clock.after(timeoutMs, () => {
      // Perhaps the connection is dead. The next call makes another one.
      this.#clients.delete(to);
      stop.abort(new Error("the time limit has passed"));
    });
    try {
      const body = framed(encodeMessage(method.encodeRequest, request));
      const replies = await Array.fromAsync(this.#messages(to, method.path, body, stop.signal));
      if (replies.length === 1) return decoded(to, method, replies[0]!);
      throw new Error(`${replies.length} answers came to one request`);
    } catch (error) {
      throw failureOf(error, to);
    } finally {
      cancel();
    }
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const stop = new AbortController();
    const requests = new Requests(() => replies.drained?.());
    const cancelTimer = this.clock.after(
      OPEN_TIMEOUT_MS,
      () => stop.abort(new UnreachableError(`${to} did not answer within ${OPEN_TIMEOUT_MS} ms`)),
    );
    const receive = async () => {
      for await (const message of this.#messages(to, method.path, requests.body, stop.signal, cancelTimer)) {
        stop.signal.throwIfAborted();
        replies.message(decoded(to, method, message));
      }
      throw new Error("it ended the stream");
    };
    receive().catch((error) => {
      cancelTimer();
      requests.end();
      replies.closed(failureOf(error, to));
    });
    return {
      send(message) {
        const more = requests.add(framed(encodeMessage(method.encodeRequest, message)));
        if (!method.requestStream) requests.end();
        return more;
      },
      end: () => requests.end(),
      cancel: (error) =>
        stop.abort(new UnreachableError(error?.message ?? `the stream to ${to} was cancelled`)),
    };
  }

  listen(): Promise<Listener> {
    return Promise.reject(new KvError("internal", "a command that ends soon does not listen"));
  }

  close(): void {
    this.#end.abort(new UnreachableError("the transport has been closed"));
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  /** `accepted` is called when the server begins to answer. */
  async *#messages(
    to: Address,
    path: string,
    requests: BodyInit,
    signal: AbortSignal,
    accepted: () => void = () => {},
  ): AsyncGenerator<Uint8Array> {
    // The client knows the real address. For a name here, `fetch` would ask a name server first.
    const { status, headers, body } = await fetch(`http://127.0.0.1${path}`, {
      method: "POST",
      client: this.#clientTo(to),
      headers: { "content-type": "application/grpc", te: "trailers" },
      body: requests,
      signal: AbortSignal.any([signal, this.#end.signal]),
    });
    accepted();
    // An answer without messages has it here.
    const code = Number(headers.get("grpc-status") ?? Status.OK);
    if (code !== Status.OK) {
      const details = decodeURIComponent(headers.get("grpc-message") ?? "");
      const packed = Buffer.from(headers.get(DETAILS_KEY) ?? "", "base64");
      throw errorFromStatus({ code, details, packed }, to);
    }
    if (status !== 200 || body === null) throw new Error(`it is no server of kv: HTTP status ${status}`);
    yield* messagesIn(body);
  }

  #clientTo(address: Address): Deno.HttpClient {
    const known = this.#clients.get(address);
    if (known !== undefined) return known;
    const { host: hostname, port } = splitAddress(address);
    // With an address in its URL, `fetch` refuses some ports. It also asks the proxy that is there for web pages.
    const client = Deno.createHttpClient({ http1: false, proxy: { transport: "tcp", hostname, port } });
    this.#clients.set(address, client);
    return client;
  }
}

function decoded<Q, A>(from: Address, method: Method<Q, A>, message: Uint8Array): A {
  try {
    return method.decodeReply(message);
  } catch (error) {
    throw cannotHandle(from, error);
  }
}

function failureOf(error: unknown, from: Address): KvError {
  if (error instanceof KvError) return error;
  const reason = error instanceof TypeError && error.cause !== undefined ? error.cause : error;
  return errorFromStatus({ code: Status.UNAVAILABLE, details: messageOf(reason) }, from);
}

/** The body of a request that goes on. */
class Requests {
  readonly body: ReadableStream<Uint8Array>;
  #queue!: ReadableStreamDefaultController<Uint8Array>;
  #isOpen = true;
  #isFull = false;

  constructor(drained: () => void) {
    this.body = new ReadableStream<Uint8Array>({
      start: (queue) => void (this.#queue = queue),
      pull: () => {
        if (!this.#isFull) return;
        this.#isFull = false;
        drained();
      },
      cancel: () => void (this.#isOpen = false),
    }, { highWaterMark: WINDOW_BYTES, size: (message) => message!.length });
  }

  /** False: wait for `drained`. */
  add(message: Uint8Array): boolean {
    if (!this.#isOpen) return false;
    this.#queue.enqueue(message);
    this.#isFull = this.#queue.desiredSize! <= 0;
    return !this.#isFull;
  }

  end(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#queue.close();
  }
}

function framed(message: Uint8Array): Uint8Array<ArrayBuffer> {
  const frame = new Uint8Array(HEADER_BYTES + message.length);
  new DataView(frame.buffer).setUint32(1, message.length);
  frame.set(message, HEADER_BYTES);
  return frame;
}

async function* messagesIn(body: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  let chunks: Uint8Array[] = [];
  let [bytes, wanted] = [0, HEADER_BYTES];
  for await (const chunk of body) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < wanted) continue;
    let rest = chunks.length === 1 ? chunk : asBytes(Buffer.concat(chunks));
    while (rest.length >= (wanted = frameBytes(rest))) {
      yield rest.subarray(HEADER_BYTES, wanted);
      rest = rest.subarray(wanted);
    }
    [chunks, bytes] = [[rest], rest.length];
  }
  if (bytes > 0) throw new Error("it ended in the middle of a message");
}

/** How long the first frame is, as far as one can tell. */
function frameBytes(bytes: Uint8Array): number {
  if (bytes.length < HEADER_BYTES) return HEADER_BYTES;
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
  if (length > MESSAGE_BYTES_MAX) throw new Error(`it sends a message of ${length} bytes`);
  return HEADER_BYTES + length;
}
