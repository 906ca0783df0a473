/** One connection to one Redis server: login, TLS, pipelines, a timeout for silence, and errors that hold no password. */

import { onAbort } from "../../client/abort.ts";
import { RedisError } from "./error.ts";
import { BadReply, type BulkForm, ErrorReply, type RemoteReply, ReplyDecoder } from "./replies.ts";
import {
  addressOf,
  connectionHint,
  type Endpoint,
  type HostPort,
  notRedis,
  withoutPassword,
} from "../endpoint.ts";
import { openSocket, type Socket } from "../socket.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { partsOf } from "../../keyspace/protocol/reply.ts";
import { binaryFromText, bytesFromBinary } from "../../platform/bytes.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { inMicrotask } from "../../platform/microtask.ts";
import { protocolOf } from "../../rpc/protocols.ts";
import { systemClock } from "../../platform/system.ts";

/**
 * A connection checks for silence this many times within one timeout. It counts these checks and not the elapsed time,
 * so that a stall of this process does not count as the server's silence.
 */
const TICKS_PER_TIMEOUT = 10;

/** A pipeline that waits for replies. It has fewer of them than calls. */
interface Pending {
  readonly calls: readonly Args[];
  readonly form: BulkForm;
  readonly replies: RemoteReply[];
  resolve(replies: RemoteReply[]): void;
  reject(error: Error): void;
}

/** A connection in RESP2, without handshake commands, so that every Redis understands it. All strings are binary. */
export class RedisConnection implements Disposable {
  readonly address: string;
  readonly #socket: Socket;
  #stopWatchdog = () => {};
  readonly #decoder = new ReplyDecoder({
    bulkForm: () => this.#pending[0]?.form ?? "text",
    reply: (reply) => this.#take(reply),
  });
  /** The pipelines in flight, oldest first. It is empty once `#failure` is set. */
  readonly #pending: Pending[] = [];
  /** The commands that wait for the next write to the socket. */
  #unsent: Args[] = [];
  /** The database of the last SELECT that has succeeded. */
  #database = 0;
  #silentTicks = 0;
  #hasReceived = false;
  /** Whether the server has sent a reply, or shown its protocol. A failure then needs no guess at its cause. */
  #hasReplied = false;
  readonly #connected = Promise.withResolvers<void>();
  #isConnected = false;
  /** The first reason for which the connection ended. */
  #failure: KvError | undefined;

  private constructor(private readonly endpoint: Endpoint, { host, port }: HostPort, timeoutMs: number) {
    this.address = addressOf({ host, port });
    this.#socket = openSocket(
      { host, port, tls: endpoint.tls },
      {
        connected: () => this.#connected.resolve(),
        data: (chunk) => this.#receive(chunk),
        closed: (error) =>
          this.#fail(error === undefined ? "it has closed the connection" : messageOf(error)),
      },
    );
    this.limitSilence(timeoutMs);
  }

  /** Sets how long the server may be silent before the connection fails. */
  limitSilence(timeoutMs: number): void {
    if (this.#failure !== undefined) return;
    this.#stopWatchdog();
    this.#stopWatchdog = systemClock.every(Math.ceil(timeoutMs / TICKS_PER_TIMEOUT), () => {
      // With its `timeout` setting, Redis would close this connection while another shard is being read.
      if (this.#isConnected && this.#pending.length === 0) this.send("PING").catch(() => {});
      else if (++this.#silentTicks > TICKS_PER_TIMEOUT) {
        this.#fail(`no reply for ${timeoutMs} ms (--timeout-ms)`);
      }
    });
  }

  /**
   * Connects to `server` with the login and certificates of `endpoint`.
   *
   * @param signal closes the connection, during the login or at any later time
   */
  static async open(
    endpoint: Endpoint,
    server: HostPort,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<RedisConnection> {
    const connection = new RedisConnection(endpoint, server, timeoutMs);
    onAbort(signal, () => connection[Symbol.dispose]());
    try {
      await connection.#logIn();
      return connection;
    } catch (error) {
      connection[Symbol.dispose]();
      throw error;
    }
  }

  /**
   * Sends commands, and resolves with their replies, errors included. It rejects only if the connection fails.
   * Pipelines that are sent together share a write to the socket.
   */
  pipeline(calls: readonly Args[], form: BulkForm = "text"): Promise<RemoteReply[]> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (calls.length === 0) return Promise.resolve([]);
    if (this.#pending.length === 0) this.#silentTicks = 0;
    if (this.#unsent.length === 0) inMicrotask(() => this.#flush());
    for (const call of calls) this.#unsent.push(call);
    return new Promise((resolve, reject) =>
      this.#pending.push({ calls, form, replies: [], resolve, reject })
    );
  }

  /** Sends a command, and resolves with its reply. @throws RedisError */
  async send<Reply>(...args: string[]): Promise<Reply> {
    const [reply] = await this.pipeline([args]);
    return this.checked(args[0]!, reply!);
  }

  /**
   * Sends a command like {@link send}, but resolves with undefined if the server lacks it, or this user may not run it.
   */
  async optional<Reply>(...args: string[]): Promise<Reply | undefined> {
    try {
      return await this.send<Reply>(...args);
    } catch (error) {
      if (error instanceof RedisError && error.isRefusal) return undefined;
      throw error;
    }
  }

  /** Selects a database, unless it is selected. Await this: after a refusal, commands would go to the former one. */
  async select(database: number): Promise<void> {
    if (database !== this.#database) await this.send("SELECT", `${database}`);
  }

  /** Returns a reply of a pipeline, or throws it if it is an error. @throws RedisError */
  checked<Reply>(command: string, reply: RemoteReply): Reply {
    if (reply instanceof ErrorReply) throw this.errorOf(command, reply);
    return reply as Reply;
  }

  errorOf(command: string, { text }: ErrorReply): RedisError {
    const message = new TextDecoder().decode(bytesFromBinary(text));
    return new RedisError(this.endpoint, this.address, command, message);
  }

  [Symbol.dispose](): void {
    this.#fail("the connection was closed");
  }

  async #logIn(): Promise<void> {
    await this.#connected.promise;
    this.#isConnected = true;
    const { user = "default", password } = this.endpoint;
    if (password === undefined) return;
    // Redis before 6 knows no user names.
    await this.send("AUTH", ...(user === "default" ? [password] : [user, password]).map(binaryFromText));
  }

  #flush(): void {
    const calls = this.#unsent;
    this.#unsent = [];
    if (this.#failure !== undefined) return;
    for (const { bytes } of partsOf(calls, 2)) this.#socket.write(bytes);
  }

  #receive(chunk: Uint8Array): void {
    if (this.#failure !== undefined) return;
    this.#silentTicks = 0;
    const other = this.#hasReceived ? undefined : notRedis(protocolOf(chunk), this.endpoint);
    this.#hasReceived = true;
    if (other !== undefined) {
      this.#hasReplied = true;
      return this.#fail(other);
    }
    try {
      this.#decoder.feed(chunk);
    } catch (error) {
      if (!(error instanceof BadReply)) throw error;
      this.#fail(error.message);
    }
  }

  #take(reply: RemoteReply): void {
    const oldest = this.#pending[0];
    this.#hasReplied = true;
    // A server that has too many clients says so before any command.
    if (oldest === undefined) {
      throw new BadReply(reply instanceof ErrorReply ? reply.text : "it replies unasked");
    }
    const call = oldest.calls[oldest.replies.length]!;
    if (call[0] === "SELECT" && reply === "OK") this.#database = Number(call[1]);
    if (oldest.replies.push(reply) < oldest.calls.length) return;
    this.#pending.shift();
    oldest.resolve(oldest.replies);
  }

  /** Closes the connection, and rejects all commands in flight. */
  #fail(cause: string): void {
    if (this.#failure !== undefined) return;
    const reason = withoutPassword(cause, this.endpoint);
    const hint = this.#hasReplied ? "" : connectionHint(reason, this.endpoint);
    this.#failure = new KvError("unavailable", `Redis at ${this.address} does not answer: ${reason}${hint}`);
    this.#stopWatchdog();
    this.#socket.destroy();
    this.#connected.reject(this.#failure);
    for (const { reject } of this.#pending.splice(0)) reject(this.#failure);
  }
}
