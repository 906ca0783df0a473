/** The server's end of a direct stream. */

import type { Socket } from "node:net";
import { KvError, UnreachableError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Clock } from "../platform/ports.ts";
import { partialRequests, unsentReplies } from "./buffers.ts";
import { errorToDetail, shortened } from "./errors.ts";
import { FramedSocket } from "./framed_socket.ts";
import { Frame } from "./frames.ts";
import { asBuffer, MESSAGE_BYTES_MAX } from "./messages.ts";
import { PacedInput } from "./paced_input.ts";
import type { ServerWire, WireListener } from "./wire.ts";
import { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/**
 * The server waits this many ticks of one second for a direct stream's Open frame, and for the client to disconnect
 * after a refusal.
 */
const OPEN_TICKS = 3;
/** The server closes an accepted direct stream on which nothing has arrived for this many ticks of one second. */
const SILENT_TICKS = 45;

/** The server's end of a direct stream. */
export class DirectServer extends FramedSocket implements ServerWire {
  readonly #reportUnsent: (bytes: number) => void;
  /** Whether the client has sent its End frame. */
  #hasEnded = false;
  #ended = () => {};

  /** Starts to read a client's frames. `opened` is called at the Open frame, and must accept or cancel the stream. */
  constructor(
    socket: Socket,
    clock: Clock,
    private readonly opened: (path: string, token: string | undefined) => void,
  ) {
    super(socket, clock, partialRequests.track(socket));
    this.#reportUnsent = unsentReplies.track(socket);
    socket.on("drain", () => this.#reportUnsent(0));
    // Frames take turns by their time, but nothing parses the input of a stream that has ended.
    const discarded = new PacedInput(socket, clock);
    socket.on("data", (chunk: Buffer) => this.isDiscarding && discarded.count(chunk.length));
    socket.once("close", () => this.#close(new UnreachableError("the client has disconnected")));
  }

  accept(listener: WireListener & { ended(): void }): void {
    this.listener = listener;
    this.#ended = () => listener.ended();
    this.isAccepted = true;
    this.write(Frame.Open);
  }

  override send(message: Uint8Array): boolean {
    const hasRoom = super.send(message);
    if (this.socket.writableNeedDrain) this.#reportUnsent(this.socket.writableLength);
    return hasRoom;
  }

  pause(): void {
    this.isPaused = true;
    this.socket.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.socket.resume();
  }

  /**
   * Ends the stream, with the encoded error `detail` if there is one. It reads on until the client disconnects: closing
   * a socket with unread input would discard the output too.
   */
  end(detail?: Uint8Array): void {
    this.write(Frame.End, detail);
    this.isDiscarding = true;
    this.silentTicks = 0;
    this.resume();
    this.socket.end(() => this.#close(undefined));
  }

  cancel(error: KvError): void {
    this.isAccepted = false;
    inMicrotask(() => this.#close(error));
    this.end(ErrorDetail.encode({ ...errorToDetail(error), message: shortened(error.message) }).finish());
  }

  protected receive(kind: number, body: Uint8Array): void {
    if (kind === Frame.Beat) return;
    if (this.#hasEnded) return this.malformed();
    if (kind === Frame.Message) return this.listener?.message(body);
    if (kind === Frame.End) {
      this.#hasEnded = true;
      return this.#ended();
    }
    const [path = "", token] = asBuffer(body).toString().split(" ");
    this.opened(path, token || undefined);
  }

  protected tick(): void {
    // A paused socket delivers no heartbeats. The client counts as alive while it reads what is sent.
    if (this.isPaused && this.socket.writableLength === 0) this.silentTicks = 0;
    if (++this.silentTicks > (this.isAccepted ? SILENT_TICKS : OPEN_TICKS)) this.socket.destroy();
    else if (this.isPaused || !this.hasSentLast) this.write(Frame.Beat);
  }

  protected malformed(): void {
    const problem = `a frame is of unknown kind, out of order, or longer than ${MESSAGE_BYTES_MAX} bytes`;
    this.cancel(new KvError("invalid", problem));
  }

  #close(error: KvError | undefined): void {
    this.listener?.closed(error);
    this.listener = undefined;
  }
}
