/** Clients that send SETs, give up on a connection whose oldest command is overdue, and connect again. */

import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { KEYS, VALUE } from "../stores/store.ts";

const TICK_MS = 10;
const LINE_FEED = 10;
const PLUS = 43;

/** One SET for each key. All have the same length, so any run of them can be sent without encoding. */
const COMMANDS = new TextEncoder().encode(
  KEYS.map((key) => `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${VALUE.length}\r\n${VALUE}\r\n`).join(
    "",
  ),
);
const COMMAND_BYTES = COMMANDS.length / KEYS.length;

export interface Target {
  readonly host: string;
  readonly port: number;
  readonly password: string;
  /** Makes the clients, if they do not speak Redis' protocol. */
  readonly connect?: Connect;
}

/** One client of a load. */
export interface Sender {
  send(count: number): void;
  /** Whether the load must replace it. */
  hasFailed(nowMs: number): boolean;
  close(): void;
}

/** Opens a client, which reports its timely replies to `succeeded`. */
export type Connect = (target: Target, shape: Shape, succeeded: (count: number) => void) => Sender;

export interface Shape {
  readonly connections: number;
  readonly timeoutMs: number;
  /** The commands that all connections offer in a second, whether or not replies come. */
  readonly perSecond?: number;
  /** The length of the pipeline that a connection sends whenever it has all replies. */
  readonly pipeline?: number;
}

export interface Measured {
  /** The successful replies that came within the timeout. */
  readonly perSecond: number;
  /** The longest time without such a reply. */
  readonly pauseMs: number;
}

/** A load that runs until its disposal. */
export class Load implements Disposable {
  readonly #clients: Sender[];
  readonly #timer = setInterval(() => this.#tick(), TICK_MS);
  readonly #startMs = performance.now();
  #offered = 0;
  #succeeded = 0;
  #succeededMs = 0;
  #pauseMs = 0;

  constructor(private readonly target: Target, private readonly shape: Shape) {
    this.#clients = Array.from({ length: shape.connections }, () => this.#connect());
  }

  async measure(seconds: number): Promise<Measured> {
    const startMs = this.#succeededMs = performance.now();
    this.#succeeded = this.#pauseMs = 0;
    await sleep(1000 * seconds);
    this.#endPause();
    return { perSecond: 1000 * this.#succeeded / (performance.now() - startMs), pauseMs: this.#pauseMs };
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    for (const client of this.#clients) client.close();
  }

  #connect(): Sender {
    const connect: Connect = this.target.connect ?? ((...args) => new Client(...args));
    return connect(this.target, this.shape, (count) => {
      this.#succeeded += count;
      this.#endPause();
    });
  }

  #endPause(): void {
    const nowMs = performance.now();
    this.#pauseMs = Math.max(this.#pauseMs, nowMs - this.#succeededMs);
    this.#succeededMs = nowMs;
  }

  #tick(): void {
    const { connections, perSecond = 0 } = this.shape;
    const nowMs = performance.now();
    const due = Math.floor(perSecond * (nowMs - this.#startMs) / 1000);
    for (const [i, client] of this.#clients.entries()) {
      if (client.hasFailed(nowMs)) {
        client.close();
        this.#clients[i] = this.#connect();
      }
      const shareOf = (total: number) => Math.floor((total + i) / connections);
      this.#clients[i]!.send(shareOf(due) - shareOf(this.#offered));
    }
    this.#offered = due;
  }
}

/** One connection. Each reply is one line, and the first is that to AUTH. */
class Client implements Sender {
  readonly #socket: net.Socket;
  /** The runs of commands that lack replies, the oldest first. */
  readonly #inFlight: { readonly dueMs: number; left: number }[] = [];
  #isLoggedIn = false;
  /** The first byte of the reply that is arriving. */
  #mark: number | undefined;

  constructor(
    target: Target,
    private readonly shape: Shape,
    private readonly succeeded: (count: number) => void,
  ) {
    this.#socket = net.connect(target.port, target.host).setNoDelay();
    this.#socket.on("error", () => this.close());
    this.#socket.on("data", (bytes: Uint8Array) => this.#receive(bytes));
    this.#socket.write(`AUTH ${target.password}\r\n`);
    this.send(shape.pipeline ?? 0);
  }

  hasFailed(nowMs: number): boolean {
    return this.#socket.destroyed || nowMs > (this.#inFlight[0]?.dueMs ?? Infinity);
  }

  send(count: number): void {
    if (count === 0) return;
    this.#inFlight.push({ dueMs: performance.now() + this.shape.timeoutMs, left: count });
    for (let left = count; left > 0; left -= KEYS.length) {
      const length = Math.min(left, KEYS.length);
      const first = Math.floor(Math.random() * (KEYS.length - length));
      this.#socket.write(COMMANDS.subarray(first * COMMAND_BYTES, (first + length) * COMMAND_BYTES));
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(bytes: Uint8Array): void {
    const nowMs = performance.now();
    let count = 0;
    for (const byte of bytes) {
      this.#mark ??= byte;
      if (byte !== LINE_FEED) continue;
      const oldest = this.#inFlight[0];
      if (this.#isLoggedIn && oldest !== undefined) {
        if (this.#mark === PLUS && nowMs <= oldest.dueMs) count++;
        if (--oldest.left === 0) this.#inFlight.shift();
      }
      this.#isLoggedIn = true;
      this.#mark = undefined;
    }
    if (count > 0) this.succeeded(count);
    if (this.#inFlight.length === 0) this.send(this.shape.pipeline ?? 0);
  }
}
