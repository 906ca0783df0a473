/**
 * The way between servers of one process, as in `kv up`. It spares them the network, which takes most of the time of a
 * small message. Messages go as bytes all the same, so that two servers never share an object.
 */

import { known } from "../platform/assert.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import {
  type Address,
  type Clock,
  type Incoming,
  type Listener,
  type Log,
  MEMBER,
  type Method,
  type Outgoing,
  type Services,
  type StreamHandler,
  type Transport,
  type UnaryHandler,
  type World,
} from "../platform/ports.ts";
import { systemClock } from "../platform/system.ts";
import { DRAIN_TIMEOUT_MS } from "./connections.ts";
import {
  asKvError,
  cannotHandle,
  errorFromDetail,
  errorFromStatus,
  errorToDetail,
  errorToStatus,
  PlainStatus,
  Status,
} from "./errors.ts";
import { encodeMessage, WINDOW_BYTES } from "./messages.ts";
import { logUnexpected, stopping } from "./server.ts";

/** The servers of this process, by their addresses. */
export class Neighbours {
  readonly #servers = new Map<Address, LocalServer>();

  /** The transport of one of them; `network` leads to all who are not of this process. */
  join(network: Transport, ports: Pick<World, "clock" | "log">): Transport {
    return new LocalTransport(this.#servers, network, ports);
  }
}

class LocalTransport implements Transport {
  /** Each breaks off a call or a stream that was begun here. */
  readonly #open = new Set<(error: KvError) => void>();
  #isClosed = false;

  constructor(
    private readonly servers: Map<Address, LocalServer>,
    private readonly network: Transport,
    private readonly ports: Pick<World, "clock" | "log">,
  ) {}

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const server = this.#neighbour(to);
    if (server === undefined) return await this.network.call(to, method, request, timeoutMs);
    const answer = server.call(method.path, encodeMessage(method.encodeRequest, request));
    const { promise: broken, reject: breakOff } = Promise.withResolvers<never>();
    const tooLate = () => breakOff(errorFromStatus({ code: Status.DEADLINE_EXCEEDED, details: "" }, to));
    const cancelTimer = this.ports.clock.after(timeoutMs, tooLate);
    this.#open.add(breakOff);
    try {
      return method.decodeReply(await Promise.race([answer, broken]));
    } catch (error) {
      throw errorFromStatus(errorToStatus(error), to);
    } finally {
      cancelTimer();
      this.#open.delete(breakOff);
    }
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const server = this.#neighbour(to);
    if (server === undefined) return this.network.stream(to, method, replies);
    const [client, far] = End.pair();
    const cancel = (cause?: Error) => {
      const reason = cause?.message ?? `the stream to ${to} was cancelled`;
      client.cancel(
        cause instanceof KvError ? cause : new UnreachableError(reason),
        new UnreachableError("the client has gone"),
      );
    };
    this.#open.add(cancel);
    client.attach({
      message: (bytes) => replies.message(method.decodeReply(bytes)),
      ended: () => client.finish(),
      drained: () => replies.drained?.(),
      closed: (error) => {
        this.#open.delete(cancel);
        replies.closed(error);
      },
      failed: (error) => cancel(cannotHandle(to, error)),
    });
    server.accept(method.path, far, to);
    return {
      send(message) {
        const more = client.send(encodeMessage(method.encodeRequest, message));
        if (!method.requestStream) client.end();
        return more;
      },
      end: () => client.end(),
      cancel,
    };
  }

  async listen(...[address, bind, access]: Parameters<Transport["listen"]>): Promise<Listener> {
    const { clock, log } = this.ports;
    const server = new LocalServer(log);
    const listener = await this.network.listen(address, (services) => bind(server.beside(services)), access);
    this.servers.set(listener.address, server);
    return {
      address: listener.address,
      close: async () => {
        if (this.servers.get(listener.address) === server) this.servers.delete(listener.address);
        await Promise.all([server.close(clock), listener.close()]);
      },
    };
  }

  close(): void {
    this.#isClosed = true;
    for (const breakOff of this.#open) breakOff(new UnreachableError("the transport has been closed"));
    this.network.close();
  }

  #neighbour(address: Address): LocalServer | undefined {
    return this.#isClosed ? undefined : this.servers.get(address);
  }
}

/** The handlers of a server, for callers of the same process. */
class LocalServer {
  readonly #calls = new Map<string, (request: Uint8Array) => Promise<Uint8Array>>();
  readonly #streams = new Map<string, (end: End) => void>();
  readonly #running = new Set<Promise<unknown>>();
  readonly #open = new Set<(error: Error) => void>();

  constructor(private readonly log: Log) {}

  /** Services that bind each handler here, too. */
  beside(network: Services): Services {
    return {
      unary: (method, handler) => {
        network.unary(method, handler);
        this.#calls.set(method.path, (request) => this.#answer(method, handler, request));
      },
      stream: (method, handler) => {
        network.stream(method, handler);
        this.#streams.set(method.path, (end) => this.#begin(method, handler, end));
      },
    };
  }

  async call(path: string, request: Uint8Array): Promise<Uint8Array> {
    const answer = this.#calls.get(path);
    if (answer === undefined) throw new PlainStatus(Status.UNIMPLEMENTED, path);
    const running = answer(request);
    const settled = running.catch(() => {}).finally(() => this.#running.delete(settled));
    this.#running.add(settled);
    return await running;
  }

  /** `end`: that of this server. */
  accept(path: string, end: End, at: Address): void {
    const begin = this.#streams.get(path);
    if (begin !== undefined) return begin(end);
    const error = errorFromStatus({ code: Status.UNIMPLEMENTED, details: path }, at);
    end.cancel(error, error);
  }

  /** Cancels streams, and lets running calls end. */
  async close(clock: Clock): Promise<void> {
    for (const cancel of this.#open) cancel(stopping());
    if (this.#running.size > 0) {
      await Promise.race([Promise.all(this.#running), clock.sleep(DRAIN_TIMEOUT_MS)]);
    }
  }

  async #answer<Q, A>(
    method: Method<Q, A>,
    handler: UnaryHandler<Q, A>,
    request: Uint8Array,
  ): Promise<Uint8Array> {
    await new Promise<void>(soon);
    try {
      return encodeMessage(method.encodeReply, await handler(method.decodeRequest(request), MEMBER));
    } catch (error) {
      logUnexpected(this.log, method.path, error);
      throw error;
    }
  }

  #begin<Q, A>(method: Method<Q, A>, handler: StreamHandler<Q, A>, end: End): void {
    const cancel = (cause: Error = new UnreachableError("the server cancelled the stream")) => {
      const error = asKvError(cause);
      this.#open.delete(cancel);
      end.cancel(error, errorFromDetail(errorToDetail(error)));
    };
    const failed = (error: unknown) => {
      logUnexpected(this.log, method.path, error);
      cancel(asKvError(error));
    };
    const replies = {
      send: (message: A) => {
        try {
          return end.send(encodeMessage(method.encodeReply, message));
        } catch (error) {
          failed(error);
          return false;
        }
      },
      end: () => end.end(),
      cancel,
      pause: () => end.pause(),
      resume: () => end.resume(),
    };
    this.#open.add(cancel);
    soon(() => {
      // The client may have gone before anybody has heard of it.
      if (end.isClosed) return void this.#open.delete(cancel);
      try {
        const incoming = handler(replies, MEMBER);
        end.attach({
          message: (bytes) => incoming.message(method.decodeRequest(bytes)),
          ended: () => incoming.ended?.(),
          drained: () => incoming.drained?.(),
          closed: (error) => {
            this.#open.delete(cancel);
            incoming.closed(error);
          },
          failed,
        });
      } catch (error) {
        failed(error);
      }
    });
  }
}

/** Steps may follow each other for so long before the event loop goes on. */
const AT_A_TIME_MS = 2;
let sinceMs = 0;

/** Does the step behind the present one, which is quickest; or in a turn of its own, if there were many. */
function soon(step: () => void): void {
  const nowMs = systemClock.monotonicMs();
  if (nowMs - sinceMs > 2 * AT_A_TIME_MS) sinceMs = nowMs;
  if (nowMs - sinceMs < AT_A_TIME_MS) queueMicrotask(step);
  else setImmediate(step);
}

/** Takes what comes to an end of a stream. */
interface Receiver extends Required<Incoming<Uint8Array>> {
  /** Called when another of these has thrown. */
  failed(error: unknown): void;
}

/** Stands behind the last message. */
const END = new Uint8Array(0);
/** A message takes so much besides its bytes. */
const OVERHEAD_BYTES = 64;

/** An end of a stream. It takes one message at a time, and others have their turn between them. */
class End {
  #other!: End;
  #receiver: Receiver | undefined;
  /** Messages that nobody has taken yet. */
  readonly #inbox: Uint8Array[] = [];
  /** Sum over it. */
  #waitingBytes = 0;
  /** The other end was told to wait for room. */
  #isFull = false;
  #isPaused = false;
  #isTaking = false;
  /** It has ended its half. */
  #hasEnded = false;
  #isClosed = false;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Both ends of a new stream. */
  static pair(): [End, End] {
    const [one, other] = [new End(), new End()];
    [one.#other, other.#other] = [other, one];
    return [one, other];
  }

  attach(receiver: Receiver): void {
    this.#receiver = receiver;
    this.#takeSoon();
  }

  /** False: wait for `drained`, or the stream is closed. */
  send(bytes: Uint8Array): boolean {
    return !this.#hasEnded && !this.#isClosed && this.#other.#put(bytes);
  }

  end(): void {
    if (this.#hasEnded || this.#isClosed) return;
    this.#other.#put(END);
    this.#hasEnded = true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#takeSoon();
  }

  /** Ends the stream in good order: the other end has sent all. */
  finish(): void {
    this.#other.#close(undefined);
    this.#close(undefined);
  }

  cancel(here: KvError, there: KvError): void {
    this.#close(here);
    this.#other.#close(there);
  }

  #put(bytes: Uint8Array): boolean {
    this.#inbox.push(bytes);
    this.#waitingBytes += bytes.length + OVERHEAD_BYTES;
    this.#takeSoon();
    this.#isFull ||= this.#waitingBytes >= WINDOW_BYTES;
    return !this.#isFull;
  }

  #takeSoon(): void {
    if (this.#isTaking || this.#inbox.length === 0) return;
    this.#isTaking = true;
    soon(() => {
      this.#isTaking = false;
      if (!this.#isPaused && !this.#isClosed && this.#receiver !== undefined) this.#take(this.#receiver);
    });
  }

  #take(receiver: Receiver): void {
    const bytes = known(this.#inbox.shift(), "a message that has come");
    this.#waitingBytes -= bytes.length + OVERHEAD_BYTES;
    this.#guard(() => bytes === END ? receiver.ended() : receiver.message(bytes));
    if (this.#isFull && this.#inbox.length === 0) {
      this.#isFull = false;
      this.#other.#drained();
    }
    this.#takeSoon();
  }

  #drained(): void {
    if (!this.#isClosed) this.#guard(() => this.#receiver?.drained());
  }

  #guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#receiver?.failed(error);
    }
  }

  #close(error: KvError | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    soon(() => this.#receiver?.closed(error));
  }
}
