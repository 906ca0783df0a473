/**
 * Carries the calls that servers repeat several times a second over a direct stream, called a line. By gRPC they would
 * be most of what an idle server costs. A line only saves time: a call goes by gRPC unless a line is open,
 * and is repeated by gRPC if the line breaks. So gRPC alone says why a server does not answer.
 */

import { KvError } from "../platform/errors.ts";
import type { Address, Cancel, Clock, Incoming, Method, Outgoing, Transport } from "../platform/ports.ts";
import { cannotHandle, connectionLost, errorFromDetail, TIMED_OUT } from "./errors.ts";
import { encodeMessage, routing } from "./messages.ts";
import { presentToken, type TransportOptions } from "./options.ts";
import { cluster, peers } from "./server_messages.ts";
import type { LineCall, LineReply } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * The methods whose messages are always small. They have connections of their own, because on a link that loses large
 * packets one large message holds up all that follow it.
 */
export const SMALL_PATHS = pathsOf(routing.ping, cluster.inspect, cluster.probe);
/**
 * The methods whose calls may go over a line, a direct stream that carries small calls in place of gRPC. All are safe
 * to repeat. Calls about rings are rare, but a failover would wait for their connections to open.
 */
const LINE_PATHS = SMALL_PATHS.union(
  pathsOf(routing.status, routing.getRing, peers.hello, cluster.offerRing, cluster.echo),
);

function pathsOf(...methods: readonly { readonly path: string }[]): ReadonlySet<string> {
  return new Set(methods.map(({ path }) => path));
}

/**
 * After this many successful gRPC calls to a server, a line is opened: a direct stream that carries further small
 * calls.
 */
const CALLS_BEFORE_LINE = 3;
/**
 * After a server has refused a direct stream for calls (a line), as a proxy for gRPC does, this many calls by gRPC
 * must succeed before the next try.
 */
const CALLS_AFTER_REFUSAL = 100;
/** A direct stream for calls (a line) closes when it has had no call for one to two times this long. */
const UNUSED_MS = 30_000;

interface Pending {
  readonly cancelTimer: Cancel;
  /** Resolves the call with its reply, or with undefined if the stream that carries it has broken. */
  readonly resolve: (reply: LineReply | undefined) => void;
}

/**
 * How calls reach one server: the direct stream that carries them (its line), if there is one, and when to open one.
 */
interface Way {
  line: Line | undefined;
  /** The successful gRPC calls that are still needed before a direct stream for calls is opened to the server. */
  callsLeft: number;
  isUsed: boolean;
}

/**
 * Wraps a transport so that frequent small calls to a server share one direct stream, a _line_, instead of going by
 * gRPC.
 */
export class CallLines {
  readonly #ways = new Map<Address, Way>();
  /**
   * Stops the timer that closes the direct streams which have carried no call for a while. It is undefined while that
   * timer does not run.
   */
  #stopSweeping: Cancel | undefined;

  constructor(private readonly transport: Transport, private readonly options: TransportOptions) {
    options.certificates?.onChange(() => this.close());
  }

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    if (!LINE_PATHS.has(method.path)) return await this.transport.call(to, method, request, timeoutMs);
    const { clock } = this.options;
    const way = this.#wayTo(to);
    const token = presentToken(this.options.token);
    const startMs = clock.monotonicMs();
    if (way.line?.isUsable(token)) {
      const bytes = encodeMessage(method.encodeRequest, request);
      const reply = await way.line.call(method.path, bytes, timeoutMs);
      if (reply !== undefined) return decoded(to, method, reply);
    }
    const leftMs = Math.max(1, timeoutMs - (clock.monotonicMs() - startMs));
    const reply = await this.transport.call(to, method, request, leftMs);
    if (this.#ways.size > 0) this.#considerLine(to, way);
    return reply;
  }

  /** Closes all direct streams that carry calls, each once its calls in flight have ended. */
  close(): void {
    for (const { line } of this.#ways.values()) line?.retire();
    this.#ways.clear();
    this.#stopSweeping?.();
    this.#stopSweeping = undefined;
  }

  #wayTo(address: Address): Way {
    let way = this.#ways.get(address);
    if (way === undefined) {
      this.#ways.set(address, way = { line: undefined, callsLeft: CALLS_BEFORE_LINE, isUsed: true });
    }
    way.isUsed = true;
    return way;
  }

  /**
   * Counts a successful gRPC call to a server. After enough of them, it opens a direct stream (a line) for further
   * calls to that server.
   */
  #considerLine(to: Address, way: Way): void {
    const { clock, token } = this.options;
    if (way.line?.isRetired) {
      way.callsLeft = way.line.wasRefused ? CALLS_AFTER_REFUSAL : CALLS_BEFORE_LINE;
      way.line = undefined;
    }
    if (way.line !== undefined || --way.callsLeft > 0) return;
    way.line = new Line(this.transport, clock, to, presentToken(token));
    this.#stopSweeping ??= clock.every(UNUSED_MS, () => this.#sweep());
  }

  #sweep(): void {
    for (const [address, way] of this.#ways) {
      if (!way.isUsed) {
        way.line?.retire();
        this.#ways.delete(address);
      }
      way.isUsed = false;
    }
    if (this.#ways.size === 0) this.close();
  }
}

function decoded<Q, A>(from: Address, method: Method<Q, A>, { reply, error }: LineReply): A {
  if (error !== undefined) throw errorFromDetail(error);
  try {
    return method.decodeReply(reply);
  } catch (cause) {
    throw cannotHandle(from, cause);
  }
}

class Line implements Incoming<LineReply> {
  /** Whether this stream takes no further call, and closes when no reply is outstanding. */
  isRetired = false;
  wasRefused = false;
  #isAccepted = false;
  #number = 0;
  /** The calls that wait for their reply, by number. */
  readonly #pending = new Map<number, Pending>();
  readonly #stream: Outgoing<LineCall>;

  /**
   * Opens a line, a direct stream that carries small calls, to the address. `token` authenticates the stream, and so
   * all its calls.
   */
  constructor(
    transport: Transport,
    private readonly clock: Clock,
    private readonly address: Address,
    private readonly token: string | undefined,
  ) {
    this.#stream = transport.stream(address, cluster.line, this);
  }

  /**
   * Whether this stream can carry a call that is authenticated by `token`. A slow stream stays in use, since a busy
   * machine can least afford new connections. A silent one closes by itself.
   */
  isUsable(token: string | undefined): boolean {
    if (token !== this.token) this.retire();
    return this.#isAccepted && !this.isRetired;
  }

  /** Sends a call, and resolves with its reply, or with undefined if the line breaks first. Rejects at the timeout. */
  call(path: string, request: Uint8Array, timeoutMs: number): Promise<LineReply | undefined> {
    const number = ++this.#number;
    return new Promise((resolve, reject) => {
      const cancelTimer = this.clock.after(timeoutMs, () => {
        this.#pending.delete(number);
        if (this.isRetired) this.retire();
        reject(connectionLost(this.address, TIMED_OUT));
      });
      this.#pending.set(number, { cancelTimer, resolve });
      this.#stream.send({ number, path, request });
    });
  }

  retire(): void {
    this.isRetired = true;
    if (this.#pending.size === 0) this.#stream.cancel();
  }

  message(reply: LineReply): void {
    this.#isAccepted = true;
    this.#settle(reply.number, reply);
    if (this.isRetired) this.retire();
  }

  closed(error: Error | undefined): void {
    this.isRetired = true;
    this.wasRefused = !this.#isAccepted && error instanceof KvError && error.code !== "unreachable";
    for (const number of this.#pending.keys()) this.#settle(number, undefined);
  }

  #settle(number: number, reply: LineReply | undefined): void {
    const pending = this.#pending.get(number);
    this.#pending.delete(number);
    pending?.cancelTimer();
    pending?.resolve(reply);
  }
}
