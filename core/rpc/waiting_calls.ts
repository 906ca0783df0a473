/** Holds back the frames of new calls in the input of an HTTP/2 connection. It reads only frame headers (RFC 9113, 4.1). */

const PREFACE_BYTES = 24;
const HEADER_BYTES = 9;
/** The default of SETTINGS_MAX_FRAME_SIZE, which the server keeps. */
const PAYLOAD_BYTES_MAX = 16_384;
const FRAME = { data: 0, headers: 1, reset: 3, ping: 6, windowUpdate: 8 } as const;
/** The frames that may overtake those of other streams. The rest shares state, such as the table of header compression. */
const INDEPENDENT: ReadonlySet<number> = new Set([FRAME.data, FRAME.reset, FRAME.ping, FRAME.windowUpdate]);
/** The memory that a held frame takes beside its bytes. */
const FRAME_OVERHEAD_BYTES = 128;
/** The most memory that the calls of one connection hold. Beyond that, the oldest are released out of turn. */
export const WAITING_BYTES_MAX = 1 << 20;

interface WaitingCall {
  readonly arrivedMs: number;
  readonly frames: Buffer[];
}

/** The calls that a connection has received, and that its session has not seen. Open calls do not wait behind them. */
export class WaitingCalls {
  /**
   * Whether the client has sent headers for a stream that had begun. gRPC has no such trailers in a request, and Deno
   * never frees those that it rejects. The connection must be closed, without a further {@link release}.
   */
  hasTrailers = false;
  /** The calls by their streams, oldest first. If there are any, the last is that of `#newestId`. */
  readonly #calls = new Map<number, WaitingCall>();
  #newestId = 0;
  /** The highest stream that the client has reset while it waited. */
  #cancelledId = 0;
  #heldBytes = 0;
  /** The input that the next `release` passes on in any case. */
  #passing: Buffer[] = [];
  /** How many further bytes pass without a look: the rest of the preface, or Infinity after `stopHolding`. */
  #unframedBytes = PREFACE_BYTES;
  /** The start of an incomplete frame. */
  #partial: Buffer = Buffer.alloc(0);

  /** `parse` gets the input that is released, and the streams of the new calls in it. */
  constructor(private readonly parse: (bytes: Buffer, streamIds: readonly number[]) => void) {}

  get isEmpty(): boolean {
    return this.#calls.size === 0;
  }

  get hasCancelledCall(): boolean {
    return this.#calls.has(this.#cancelledId);
  }

  /** For how long the oldest call has waited. */
  waitedMs(nowMs: number): number {
    const [oldest] = this.#calls.values();
    return nowMs - (oldest?.arrivedMs ?? nowMs);
  }

  /** Takes a chunk of input. Call {@link release} afterwards. */
  add(chunk: Buffer, nowMs: number): void {
    const input = this.#partial.length === 0 ? chunk : Buffer.concat([this.#partial, chunk]);
    let at = Math.min(this.#unframedBytes, input.length);
    this.#unframedBytes -= at;
    if (at > 0) this.#passing.push(input.subarray(0, at));
    let length = 0;
    while (at + HEADER_BYTES <= input.length) {
      length = input.readUIntBE(at, 3);
      const end = at + HEADER_BYTES + length;
      if (length > PAYLOAD_BYTES_MAX || end > input.length) break;
      this.#sort(input.subarray(at, end), nowMs);
      at = end;
    }
    this.#partial = Buffer.from(input.subarray(at));
    // The session ends the connection with the proper error.
    if (length > PAYLOAD_BYTES_MAX) this.stopHolding();
  }

  /** Has the session parse the input of open calls, and up to this many new calls. Returns how many it were. */
  release(callsMax: number): number {
    const parts = this.#passing;
    this.#passing = [];
    const released: number[] = [];
    for (const [streamId, { frames }] of this.#calls) {
      if (released.length >= callsMax && this.#heldBytes <= WAITING_BYTES_MAX) break;
      released.push(streamId);
      this.#calls.delete(streamId);
      for (const frame of frames) {
        this.#heldBytes -= frame.length + FRAME_OVERHEAD_BYTES;
        parts.push(frame);
      }
    }
    if (parts.length > 0) this.parse(parts.length === 1 ? parts[0]! : Buffer.concat(parts), released);
    return released.length;
  }

  /** Passes on all input, now and later. */
  stopHolding(): void {
    this.release(Infinity);
    if (this.#partial.length > 0) this.parse(this.#partial, []);
    this.#partial = Buffer.alloc(0);
    this.#unframedBytes = Infinity;
  }

  /** Adds a frame to the call that it must wait for, or lets it pass. */
  #sort(frame: Buffer, nowMs: number): void {
    const type = frame[3]!;
    const streamId = frame.readUInt32BE(5) & 0x7fff_ffff;
    if (type === FRAME.headers && streamId <= this.#newestId) this.hasTrailers = true;
    else if (type === FRAME.headers) {
      this.#newestId = streamId;
      this.#calls.set(streamId, { arrivedMs: nowMs, frames: [] });
    }
    const call = this.#calls.get(INDEPENDENT.has(type) ? streamId : this.#newestId);
    (call?.frames ?? this.#passing).push(frame);
    if (call === undefined) return;
    this.#heldBytes += frame.length + FRAME_OVERHEAD_BYTES;
    if (type === FRAME.reset) this.#cancelledId = Math.max(this.#cancelledId, streamId);
  }
}
