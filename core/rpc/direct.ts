/**
 * Direct streams. Operations and records go over a connection of their own, without HTTP/2: a message then takes a quarter
 * of the processor time. Port, certificates, rights and messages are those of gRPC.
 *
 * A frame is a byte for its kind, four for its length (big endian), and so many bytes:
 *
 *   kind      from the client                              from the server
 *   Open      first: the method's path, a space, a token   the stream is accepted
 *   Message   a request                                    a reply
 *   Beat      asks for a sign of life                      gives one, if nothing else was sent
 *   End       no more requests come                        last: nothing, or the `ErrorDetail`
 */

import type { Socket } from "node:net";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Cancel, Clock } from "../platform/ports.ts";
import { errorFromDetail, errorFromStatus, errorToDetail, Status } from "./errors.ts";
import { asBuffer, asBytes, MESSAGE_BYTES_MAX, WINDOW_BYTES } from "./messages.ts";
import { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** Programs and servers use them for these. They may have thousands of other streams, which share a connection. */
export const DIRECT_PATHS: ReadonlySet<string> = new Set(["/kv.v1.KV/Operate", "/kv.v1.Cluster/Replicate"]);

/** Neither HTTP nor TLS begins with such a byte. */
export const Frame = { Open: 0xf1, Message: 0xf2, Beat: 0xf3, End: 0xf4 } as const;

export const HEAD_BYTES = 5;
/** For all frames but messages. So a stranger, who gets no further, fills no memory. */
const SHORT_BYTES_MAX = 16 << 10;
/**
 * After so much work, further frames wait for the next turn of the event loop. What the first ones have caused leaves
 * before. Otherwise all messages melt into one, and client, owner and copies take turns instead of working together.
 */
const TURN_MS = 0.25;
/** The same while most of what has come still waits. Who is behind catches up if many messages share a sync. */
const LONG_TURN_MS = 2;
/** Between turns without a timer, Deno looks at other sockets only now and then. So few may follow each other. */
const QUICK_TURNS_MAX = 2;
const EMPTY = new Uint8Array(0);

/** Time is counted in ticks: a process that stood still then blames nobody. */
const TICK_MS = 1000;
/** A client asks for a sign of life after so many, and the server has so many to give it. */
const [IDLE_TICKS, ANSWER_TICKS] = [15, 4];
/** A server waits so many for the first frame or for the client to hang up, and so many for any other. */
const [BRIEF_TICKS, SILENT_TICKS] = [3, 45];

/** An end of a stream of bytes, direct or by gRPC. */
export interface Wire {
  /** False: wait for `drained`. */
  send(message: Uint8Array): boolean;
  end(): void;
  cancel(error: KvError): void;
}

/** Takes what comes over a {@link Wire}. */
export interface WireListener {
  message(message: Uint8Array): void;
  drained(): void;
  /** Once, and last. */
  closed(error: KvError | undefined): void;
}

/** The end that answers. */
export interface ServerWire extends Wire {
  /** Tells the client that the stream is accepted. `ended`: all its requests have come. */
  accept(listener: WireListener & { ended(): void }): void;
  pause(): void;
  resume(): void;
}

/** Cuts what comes over a socket into frames. */
abstract class Framed {
  /** Hold the beginning of a frame. #bytes < #wantedBytes */
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #wantedBytes = HEAD_BYTES;
  #isFull = false;
  /** In a row, after each of which frames were waiting. */
  #turns = 0;
  /** Whatever comes is dropped. */
  protected isDeaf = false;
  protected isAccepted = false;
  protected isPaused = false;
  /** Since anything came. */
  protected silentTicks = 0;
  /** Whether the last bytes went out, or came in. */
  protected hasSpokenLast = false;
  protected listener: WireListener | undefined;
  protected readonly stopTicking: Cancel;

  /** @param holds told of the parts of a frame that wait for its rest */
  constructor(
    protected readonly socket: Socket,
    private readonly clock: Clock,
    holds: (bytes: number, parts: number) => void = () => {},
  ) {
    this.stopTicking = clock.every(TICK_MS, () => this.tick());
    socket.once("close", this.stopTicking);
    socket.on("data", (chunk: Buffer) => {
      if (!this.isDeaf) this.#read(asBytes(chunk));
      holds(this.#bytes, this.#chunks.length);
    });
    socket.on("drain", () => {
      if (!this.#isFull) return;
      this.#isFull = false;
      this.listener?.drained();
    });
  }

  protected abstract take(kind: number, body: Uint8Array): void;
  protected abstract tick(): void;
  /** The other end speaks something else. */
  protected abstract unreadable(): void;

  send(message: Uint8Array): boolean {
    this.write(Frame.Message, message);
    return !(this.#isFull ||= this.socket.writableLength >= WINDOW_BYTES);
  }

  protected write(kind: number, body: Uint8Array = EMPTY): void {
    if (!this.socket.writable) return;
    const frame = Buffer.allocUnsafe(HEAD_BYTES + body.length);
    frame[0] = kind;
    frame.writeUInt32BE(body.length, 1);
    frame.set(body, HEAD_BYTES);
    this.hasSpokenLast = true;
    this.socket.write(frame);
  }

  #read(chunk: Uint8Array): void {
    if (this.isAccepted) this.silentTicks = 0;
    this.hasSpokenLast = false;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#wantedBytes) return;
    const bytes = this.#chunks.length === 1 ? chunk : asBytes(Buffer.concat(this.#chunks));
    let at = 0;
    for (const startMs = this.clock.monotonicMs(); !this.isDeaf;) {
      const length = this.#lengthAt(bytes, at);
      if (length === undefined) return this.unreadable();
      this.#wantedBytes = HEAD_BYTES + length;
      if (at + this.#wantedBytes > bytes.length) break;
      this.take(bytes[at]!, bytes.subarray(at + HEAD_BYTES, at += this.#wantedBytes));
      const turnMs = 3 * at < bytes.length ? LONG_TURN_MS : TURN_MS;
      if (this.isPaused || this.clock.monotonicMs() - startMs > turnMs) {
        return this.#giveWay(bytes.subarray(at));
      }
    }
    this.#bytes = bytes.length - at;
    if (this.#bytes === 0) this.#turns = 0;
    // A copy: a few bytes must not keep a long message in memory.
    this.#chunks = this.#bytes === 0 ? [] : [at === 0 ? bytes : bytes.slice(at)];
  }

  /** 0 while the head is not complete. Undefined: no such frame may come now. */
  #lengthAt(bytes: Uint8Array, at: number): number | undefined {
    if (at + HEAD_BYTES > bytes.length) return 0;
    const kind = bytes[at]!;
    const length = (bytes[at + 1]! << 24 | bytes[at + 2]! << 16 | bytes[at + 3]! << 8 | bytes[at + 4]!) >>> 0;
    const isInOrder = kind !== (this.isAccepted ? Frame.Open : Frame.Message);
    const fits = length <= (kind === Frame.Message ? MESSAGE_BYTES_MAX : SHORT_BYTES_MAX);
    return kind >= Frame.Open && kind <= Frame.End && isInOrder && fits ? length : undefined;
  }

  #giveWay(rest: Uint8Array): void {
    [this.#chunks, this.#bytes, this.#wantedBytes] = [[], 0, HEAD_BYTES];
    this.socket.pause();
    if (rest.length > 0) this.socket.unshift(rest);
    const goOn = () => {
      if (this.socket.readableLength === 0) this.#turns = 0;
      if (!this.isPaused) this.socket.resume();
    };
    if (++this.#turns <= QUICK_TURNS_MAX) setImmediate(goOn);
    else this.clock.after(0, goOn);
  }
}

interface Opening {
  readonly address: Address;
  readonly path: string;
  readonly token: string | undefined;
  readonly accepted: () => void;
  /** The server is an older one, or stands behind a proxy for gRPC. */
  readonly unknown: () => void;
}

/** The end that opens a direct stream. */
export class DirectClient extends Framed implements Wire {
  /** Since something was sent, and nothing came. */
  #waitedTicks = 0;

  constructor(socket: Socket, clock: Clock, private readonly opening: Opening, listener: WireListener) {
    super(socket, clock);
    this.listener = listener;
    socket.on("error", (error) => this.#lost(messageOf(error)));
    socket.once("close", () => this.#lost("it closed the connection"));
    this.write(Frame.Open, Buffer.from(`${opening.path} ${opening.token ?? ""}`));
  }

  end(): void {
    this.write(Frame.End);
  }

  cancel(error: KvError | undefined): void {
    if (this.isDeaf) return;
    this.isDeaf = true;
    this.stopTicking();
    this.socket.destroy();
    queueMicrotask(() => this.listener?.closed(error));
  }

  protected take(kind: number, body: Uint8Array): void {
    if (kind === Frame.Message) return this.listener?.message(body);
    if (kind === Frame.End) return this.#ended(body);
    if (kind !== Frame.Open) return;
    this.isAccepted = true;
    this.opening.accepted();
  }

  protected tick(): void {
    this.#waitedTicks = this.hasSpokenLast && this.silentTicks > 0 ? this.#waitedTicks + 1 : 1;
    if (this.#waitedTicks === ANSWER_TICKS) this.#lost("it gives no sign of life");
    else if (++this.silentTicks === IDLE_TICKS) this.write(Frame.Beat);
  }

  protected unreadable(): void {
    this.opening.unknown();
    this.#lost("it knows no direct streams");
  }

  #ended(detail: Uint8Array): void {
    try {
      this.cancel(detail.length === 0 ? undefined : errorFromDetail(ErrorDetail.decode(detail)));
    } catch {
      this.unreadable();
    }
  }

  #lost(details: string): void {
    this.cancel(errorFromStatus({ code: Status.UNAVAILABLE, details }, this.opening.address));
  }
}

/** The end that answers a direct stream. */
export class DirectServer extends Framed implements ServerWire {
  #ended = () => {};

  /** @param opened has to accept the stream, or to cancel it */
  constructor(
    socket: Socket,
    clock: Clock,
    holds: (bytes: number, parts: number) => void,
    private readonly opened: (path: string, token: string | undefined) => void,
  ) {
    super(socket, clock, holds);
    socket.once("close", () => this.#close(new UnreachableError("the client has gone")));
  }

  accept(listener: WireListener & { ended(): void }): void {
    this.listener = listener;
    this.#ended = () => listener.ended();
    this.isAccepted = true;
    this.write(Frame.Open);
  }

  pause(): void {
    this.isPaused = true;
    this.socket.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.socket.resume();
  }

  /** Reads on until the client hangs up: to close a socket with unread bytes would drop what was sent. */
  end(detail?: Uint8Array): void {
    this.write(Frame.End, detail);
    this.isDeaf = true;
    this.silentTicks = 0;
    this.resume();
    this.socket.end(() => this.#close(undefined));
  }

  cancel(error: KvError): void {
    this.isAccepted = false;
    queueMicrotask(() => this.#close(error));
    this.end(ErrorDetail.encode(errorToDetail(error)).finish());
  }

  protected take(kind: number, body: Uint8Array): void {
    if (kind === Frame.Message) return this.listener?.message(body);
    if (kind === Frame.End) return this.#ended();
    if (kind !== Frame.Open) return;
    const [path = "", token] = asBuffer(body).toString().split(" ");
    this.opened(path, token || undefined);
  }

  protected tick(): void {
    // A client that has to wait cannot be heard. It is there as long as it takes what is sent.
    if (this.isPaused && this.socket.writableLength === 0) this.silentTicks = 0;
    if (++this.silentTicks > (this.isAccepted ? SILENT_TICKS : BRIEF_TICKS)) this.socket.destroy();
    else if (this.isPaused || !this.hasSpokenLast) this.write(Frame.Beat);
  }

  protected unreadable(): void {
    const what = `a frame is of no known kind, out of order, or longer than ${MESSAGE_BYTES_MAX} bytes`;
    this.cancel(new KvError("invalid", what));
  }

  #close(error: KvError | undefined): void {
    this.listener?.closed(error);
    this.listener = undefined;
  }
}
