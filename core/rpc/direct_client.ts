/** The client's end of a direct stream, and its fallback to gRPC for servers behind a proxy. */

import type { Socket } from "node:net";
import { type KvError, messageOf } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Address, Cancel, Clock } from "../platform/ports.ts";
import { connectionLost, errorFromDetail } from "./errors.ts";
import { FramedSocket } from "./framed_socket.ts";
import { Frame, openBody, SILENCE_MS } from "./frames.ts";
import { type ClientListener, HeldRequests, type Wire } from "./wire.ts";
import { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** The client of a direct stream sends a heartbeat when it has sent nothing for this many ticks of one second. */
const IDLE_TICKS = 15;
/** The server of a direct stream must send something within this many ticks of one second after the client has. */
const REPLY_TICKS = 4;

/** Where a direct stream leads. */
export interface DirectTarget {
  readonly address: Address;
  readonly path: string;
  readonly token: string | undefined;
}

/** The client's end of a direct stream. */
export class DirectClient extends FramedSocket implements Wire {
  /** Whether the peer has sent a valid Open or End frame, and so speaks this protocol. */
  isUnderstood = false;
  #ticksWithoutReply = 0;
  #ticksSinceWrite = 0;

  constructor(
    socket: Socket,
    clock: Clock,
    private readonly target: DirectTarget,
    protected override listener: ClientListener,
  ) {
    super(socket, clock);
    // If a name has several addresses and all fail, the error has a code and no message.
    socket.on("error", (error: NodeJS.ErrnoException) => this.#lost(messageOf(error) || `${error.code}`));
    socket.once("close", () => this.#lost("it closed the connection"));
    this.write(Frame.Open, openBody(target.path, target.token));
  }

  end(): void {
    this.write(Frame.End);
  }

  cancel(error: KvError | undefined): void {
    if (this.isDiscarding) return;
    this.isDiscarding = true;
    this.stopTicking();
    this.socket.destroy();
    inMicrotask(() => this.listener.closed(error));
  }

  protected override write(kind: number, body?: Uint8Array): void {
    this.#ticksSinceWrite = 0;
    super.write(kind, body);
  }

  protected receive(kind: number, body: Uint8Array): void {
    if (kind === Frame.Message) return this.listener.message(body);
    if (kind === Frame.End) return this.#ended(body);
    if (kind !== Frame.Open) return;
    this.isAccepted = this.isUnderstood = true;
    this.listener.accepted();
  }

  protected tick(): void {
    this.#ticksWithoutReply = this.hasSentLast && this.silentTicks > 0 ? this.#ticksWithoutReply + 1 : 1;
    this.silentTicks++;
    if (this.#ticksWithoutReply === REPLY_TICKS) this.#lost("no reply to a heartbeat");
    // Also during a long download: the server closes a stream on which nothing arrives.
    else if (++this.#ticksSinceWrite === IDLE_TICKS) this.write(Frame.Beat);
  }

  protected malformed(): void {
    this.#lost("it sent a malformed frame");
  }

  #ended(detail: Uint8Array): void {
    try {
      this.cancel(detail.length === 0 ? undefined : errorFromDetail(ErrorDetail.decode(detail)));
      this.isUnderstood = true;
    } catch {
      this.malformed();
    }
  }

  #lost(details: string): void {
    this.cancel(connectionLost(this.target.address, details));
  }
}

/** The functions with which a stream switches to gRPC if its server does not accept it as a direct stream. */
export interface GrpcFallback {
  /** Resolves to whether the server replies to a gRPC call. Never rejects. */
  probe(): Promise<boolean>;
  /** Opens the same stream by gRPC. */
  open(): Wire;
}

/**
 * Opens a direct stream, and falls back to gRPC if the peer takes the connection but not the stream. A silent peer may
 * also be a paused server. The stream should not stay on the slower protocol because of a pause, so it falls back only
 * if the peer replies by gRPC and still not here.
 */
export class DirectOrGrpc implements Wire {
  readonly #requests = new HeldRequests();
  readonly #direct: DirectClient;
  #grpc: Wire | undefined;
  /** Whether the stream may still fall back to gRPC: its socket is connected, and it is neither accepted nor closed. */
  #mayFallBack = false;
  #cancelTimer: Cancel = () => {};

  constructor(
    socket: Socket,
    private readonly clock: Clock,
    private readonly target: DirectTarget,
    private readonly fallback: GrpcFallback,
    listener: ClientListener,
  ) {
    this.#direct = new DirectClient(socket, clock, target, {
      ...listener,
      accepted: () => {
        this.#settle();
        listener.accepted();
        this.#requests.release(this.#direct, listener.drained);
      },
      closed: (error) => {
        const fallsBack = this.#mayFallBack && !this.#direct.isUnderstood;
        this.#settle();
        if (!fallsBack) return listener.closed(error);
        this.#grpc = fallback.open();
        this.#requests.release(this.#grpc, listener.drained);
      },
    });
    socket.once("encrypted" in socket ? "secureConnect" : "connect", () => {
      if (socket.destroyed) return;
      this.#mayFallBack = true;
      this.#cancelTimer = clock.after(SILENCE_MS, () => void this.#probe());
    });
  }

  send(message: Uint8Array): boolean {
    return this.#requests.send(message);
  }

  end(): void {
    this.#requests.end();
  }

  cancel(error: KvError): void {
    this.#settle();
    (this.#grpc ?? this.#direct).cancel(error);
  }

  async #probe(): Promise<void> {
    if (!await this.fallback.probe() || !this.#mayFallBack) return;
    const giveUp = () => this.#direct.cancel(connectionLost(this.target.address, "it is silent"));
    this.#cancelTimer = this.clock.after(SILENCE_MS / 2, giveUp);
  }

  #settle(): void {
    this.#mayFallBack = false;
    this.#cancelTimer();
  }
}
