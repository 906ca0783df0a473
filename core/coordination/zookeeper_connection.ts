import zookeeper from "node-zookeeper-client";
import type { Client, ConnectionManager, Exception } from "node-zookeeper-client";
import type { Buffer } from "node:buffer";
import tls from "node:tls";
import { CoordinatorError, type CoordinatorFault } from "./coordinator.ts";
import { splitAddress } from "../platform/address.ts";
import { type Certificates, identityOf, SERVER_NAME } from "../platform/certificates.ts";
import { messageOf } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";

/** States of the library's connection manager. */
const CONNECTING = 1;
const CONNECTED = 2;
const DISCONNECTED = 0;
const SESSION_EXPIRED = -3;

const FAULTS: Readonly<Record<number, CoordinatorFault>> = {
  [zookeeper.Exception.NO_NODE!]: "no-node",
  [zookeeper.Exception.NODE_EXISTS!]: "node-exists",
  [zookeeper.Exception.NOT_EMPTY!]: "not-empty",
  [zookeeper.Exception.BAD_VERSION!]: "bad-version",
  [zookeeper.Exception.BAD_ARGUMENTS!]: "bad-arguments",
  [zookeeper.Exception.NO_CHILDREN_FOR_EPHEMERALS!]: "bad-arguments",
  [zookeeper.Exception.SESSION_EXPIRED!]: "session-expired",
};

const FORBIDDEN = "ZooKeeper forbids this: create the node that `root` names, and let everybody do all there";

/** With these, a session can go on at any server. */
export interface Credentials {
  readonly id: Buffer;
  readonly password: Buffer;
}

interface ConnectionOptions {
  /** host:port */
  readonly server: string;
  readonly sessionTimeoutMs: number;
  /** Absent: a new session. */
  readonly session?: Credentials | undefined;
  /** Absent: the connection is not encrypted. */
  readonly certificates?: Certificates | undefined;
  readonly clock: Clock;
}

type Done<T> = (error: Exception | null | undefined, value: T) => void;

/**
 * A connection to one server. It ends at the first sign of trouble, and all its calls with it. Then the session may
 * go on in another connection.
 *
 * Each connection has a client object of the library of its own. If that object lived longer, it would read
 * on in the middle of a packet, and send old calls late. It would also wait for ever for a silent server.
 */
export class ZooKeeperConnection {
  readonly #client: Client;
  /** Each call under way has a function here that makes it fail. */
  readonly #pending = new Set<(error: CoordinatorError) => void>();
  #onEnd: (expired: boolean) => void = () => {};
  #ended = false;
  #expired = false;

  private constructor(private readonly options: ConnectionOptions) {
    const { session, sessionTimeoutMs, server } = options;
    this.#client = zookeeper.createClient(server, {
      sessionTimeout: sessionTimeoutMs,
      retries: 0,
      ...(session ? { sessionId: session.id, sessionPassword: session.password } : {}),
    });
  }

  /** Rejects with `connection-loss`, or with `session-expired` if the session has ended. */
  static async open(options: ConnectionOptions, limitMs: number): Promise<ZooKeeperConnection> {
    const connection = new ZooKeeperConnection(options);
    await connection.#connect(limitMs);
    return connection;
  }

  get credentials(): Credentials {
    return { id: this.#client.getSessionId(), password: this.#client.getSessionPassword() };
  }

  /** The time that the server has set. */
  get sessionTimeoutMs(): number {
    return this.#client.getSessionTimeout();
  }

  /** `listener` is called once, when the connection has ended; at once if it already has. */
  onEnd(listener: (expired: boolean) => void): void {
    if (this.#ended) listener(this.#expired);
    else this.#onEnd = listener;
  }

  /** Calls the library. If the server is silent for `limitMs`, the connection ends. */
  call<T>(path: string, limitMs: number, start: (client: Client, done: Done<T>) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#ended) return reject(this.#loss(path, "the connection has ended"));
      const fail = (error: CoordinatorError) => {
        cancel();
        reject(error);
      };
      const cancel = this.options.clock.after(limitMs, () => this.#end(`no answer within ${limitMs} ms`));
      this.#pending.add(fail);
      const done: Done<T> = (error, value) => {
        if (!this.#pending.delete(fail)) return;
        cancel();
        if (error) reject(this.#errorOf(path, error));
        else resolve(value);
      };
      try {
        start(this.#client, done);
      } catch (error) {
        this.#pending.delete(fail);
        fail(new CoordinatorError("bad-arguments", path, messageOf(error), { cause: error }));
      }
    });
  }

  /** Ends the session at the server, then the connection; never rejects. */
  async closeSession(limitMs: number): Promise<void> {
    if (this.#ended) return;
    // The library has no answer to wait for: the server closes the connection after it.
    await this.call("/", limitMs, (client) => client.close()).catch(() => {});
  }

  /** Ends the connection. The session lives until its time has passed. */
  drop(): void {
    this.#end("the connection was dropped");
  }

  async #connect(limitMs: number): Promise<void> {
    const manager = this.#client.connectionManager;
    const { certificates } = this.options;
    this.#guard(manager);
    if (certificates !== undefined) manager.connect = () => this.#connectEncrypted(manager, certificates);
    const connected = this.call<void>("/", limitMs, (client, done) => {
      manager.on("state", (state: number) => {
        if (state === CONNECTED) done(null, undefined);
        if (state === SESSION_EXPIRED) this.#expired = true;
        if (state === SESSION_EXPIRED || state === DISCONNECTED) {
          this.#end("the server closed the connection");
        }
      });
      client.connect();
    });
    // By itself, the library would connect again and again.
    manager.connect = () => {};
    await connected;
  }

  /** The library connects only without encryption. This is its own function but for that. */
  #connectEncrypted(manager: ConnectionManager, { pems }: Certificates): void {
    const { host, port } = splitAddress(this.options.server);
    manager.setState(CONNECTING);
    const socket = tls.connect({
      ...{ ...pems, host, port, servername: SERVER_NAME },
      // Its certificate may be one of this cluster, or name its host.
      checkServerIdentity: (_, certificate) =>
        identityOf(certificate).isMember ? undefined : tls.checkServerIdentity(host, certificate),
    });
    manager.socket = socket;
    socket.setNoDelay();
    socket.on("secureConnect", () => manager.onSocketConnected());
    socket.on("data", (bytes: Buffer) => manager.onSocketData(bytes));
    socket.on("drain", () => manager.onSocketDrain());
    socket.on("close", () => manager.onSocketClosed());
    socket.on("error", (error) => this.#end(messageOf(error)));
  }

  /** The library throws when it cannot read a packet. Uncaught, that would end the process. */
  #guard(manager: ConnectionManager): void {
    const receive = manager.onSocketData.bind(manager);
    manager.onSocketData = (bytes) => {
      try {
        receive(bytes);
      } catch (error) {
        this.#end(`the server's answer cannot be read: ${messageOf(error)}`);
      }
    };
  }

  #end(why: string): void {
    if (this.#ended) return;
    this.#ended = true;
    const { connectTimeoutHandler, socket } = this.#client.connectionManager;
    if (connectTimeoutHandler !== null) clearTimeout(connectTimeoutHandler);
    socket?.destroy();
    const pending = [...this.#pending];
    this.#pending.clear();
    for (const fail of pending) {
      fail(this.#expired ? new CoordinatorError("session-expired", "/") : this.#loss("/", why));
    }
    this.#onEnd(this.#expired);
  }

  #errorOf(path: string, error: Exception): CoordinatorError {
    const fault = FAULTS[error.getCode()];
    if (fault) return new CoordinatorError(fault, path, undefined, { cause: error });
    const isForbidden = error.getCode() === zookeeper.Exception.NO_AUTH;
    return this.#loss(path, isForbidden ? FORBIDDEN : error.message);
  }

  #loss(path: string, why: string): CoordinatorError {
    return new CoordinatorError("connection-loss", path, `${this.options.server}: ${why}`);
  }
}
