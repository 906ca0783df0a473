/** One connection to one ZooKeeper server, on top of node-zookeeper-client, with timeouts and clear errors. */

import zookeeper from "node-zookeeper-client";
import type { Client, ConnectionManager, Exception } from "node-zookeeper-client";
import { Buffer } from "node:buffer";
import net, { type Socket } from "node:net";
import tls from "node:tls";
import {
  CoordinatorError,
  type CoordinatorFault,
  type CoordinatorLogin,
  DeniedError,
} from "./coordinator.ts";
import { splitAddress } from "../platform/address.ts";
import { type Certificates, identityOf, SERVER_NAME } from "../tls/certificates.ts";
import { checkHostName } from "../tls/host_name.ts";
import { verifiedServer } from "../tls/verification.ts";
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

/** Error codes of ZooKeeper that are newer than the library. It throws "Unknown code: N" when it reads one. */
const LOGIN_REQUIRED = -124;
const QUOTA_EXCEEDED = -125;

/**
 * A dummy server address for the library, which would split an IPv6 address at its colons. kv opens the socket itself,
 * so it is never used.
 */
const UNUSED_ADDRESS = "unused:1";

/** The ID and password with which a session can resume at any server. */
export interface Credentials {
  readonly id: Buffer;
  readonly password: Buffer;
}

interface ConnectionOptions {
  /** The server's address, as host:port. */
  readonly server: string;
  readonly sessionTimeoutMs: number;
  /** The session to resume. Without it, a new session is opened. */
  readonly session?: Credentials | undefined;
  /** The TLS certificates. Without them, the connection is not encrypted. */
  readonly certificates?: Certificates | undefined;
  readonly login?: CoordinatorLogin | undefined;
  readonly isPlain?: (() => boolean) | undefined;
  readonly clock: Clock;
  /** Called when the server refuses a request for a reason that only an operator can remove. */
  readonly onRefusal: (reason: string) => void;
  /** Called if the attempt to connect times out. */
  readonly onSilence?: () => void;
}

/** Returns the certificates for a new connection, or undefined if it has no TLS. */
export function certificatesOf(
  options: Pick<ConnectionOptions, "certificates" | "isPlain">,
): Certificates | undefined {
  return options.isPlain?.() ? undefined : options.certificates;
}

/** Returns the digest login, `USER:PASSWORD`, that stands for a secret of the servers. */
export function digestLogin(secret: string): string {
  return `kv:${secret}`;
}

type Done<T> = (error: Exception | null | undefined, value: T) => void;
/** Begins a call of the library. */
export type Start<T> = (client: Client, done: Done<T>) => void;

/**
 * A connection to one server. It ends at the first sign of trouble, and all its calls with it. Then the session may
 * resume on another connection.
 *
 * Each connection has its own client object of the library. If that object reconnected, it would resume
 * reading in the middle of a packet, and send old calls late. It would also wait for ever for a silent server.
 */
export class ZooKeeperConnection {
  readonly #client: Client;
  /** The functions that fail the calls in flight, one for each call. */
  readonly #pending = new Set<(error: CoordinatorError) => void>();
  /** The secrets with which this connection has logged in. */
  readonly #shown = new Set<string>();
  #onEnd: (expired: boolean) => void = () => {};
  #isClosing = false;
  #ended = false;
  #expired = false;
  #confirmedMs = -Infinity;

  private constructor(private readonly options: ConnectionOptions) {
    const { session, sessionTimeoutMs } = options;
    this.#client = zookeeper.createClient(UNUSED_ADDRESS, {
      sessionTimeout: sessionTimeoutMs,
      retries: 0,
      ...(session ? { sessionId: session.id, sessionPassword: session.password } : {}),
    });
  }

  /** Connects to a server. Rejects with `connection-loss`, or with `session-expired` if the session has ended. */
  static async open(options: ConnectionOptions, timeoutMs: number): Promise<ZooKeeperConnection> {
    const connection = new ZooKeeperConnection({ ...options, certificates: certificatesOf(options) });
    await connection.#connect(timeoutMs);
    return connection;
  }

  get credentials(): Credentials {
    return { id: this.#client.getSessionId(), password: this.#client.getSessionPassword() };
  }

  /** The session timeout that the server has granted. */
  get sessionTimeoutMs(): number {
    return this.#client.getSessionTimeout();
  }

  /** The monotonic time at which the last answered request was sent. The server renewed the session after that. */
  get confirmedMs(): number {
    return this.#confirmedMs;
  }

  /** `listener` is called once, when the connection has ended; at once if it already has. */
  onEnd(listener: (expired: boolean) => void): void {
    if (this.#ended) listener(this.#expired);
    else this.#onEnd = listener;
  }

  /** Calls the library. If the server is silent for `timeoutMs`, `onSilence` is called, and the connection ends. */
  call<T>(path: string, timeoutMs: number, start: Start<T>, onSilence?: () => void): Promise<T> {
    return new Promise((resolve, reject) => {
      if (!this.#ended && !this.#isClosing) this.#logIn();
      if (this.#ended) return reject(this.#loss(path, "the connection has ended"));
      const fail = (error: CoordinatorError) => {
        cancel();
        reject(error);
      };
      const cancel = this.options.clock.after(timeoutMs, () => {
        onSilence?.();
        this.#end(`no reply within ${timeoutMs} ms`);
      });
      const sentMs = this.options.clock.monotonicMs();
      this.#pending.add(fail);
      const done: Done<T> = (error, value) => {
        if (!this.#pending.delete(fail)) return;
        cancel();
        if (error) return reject(this.#errorOf(path, error));
        this.#confirmedMs = Math.max(this.#confirmedMs, sentMs);
        resolve(value);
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
  async closeSession(timeoutMs: number): Promise<void> {
    if (this.#ended) return;
    this.#isClosing = true;
    // The library has no reply to wait for: the server closes the connection after it.
    await this.call("/", timeoutMs, (client) => client.close()).catch(() => {});
  }

  /** Ends the connection. The session lives until its timeout. */
  drop(): void {
    this.#end("the connection was dropped");
  }

  async #connect(timeoutMs: number): Promise<void> {
    const manager = this.#client.connectionManager;
    this.#guard(manager);
    manager.connect = () => this.#attach(manager);
    const connected = this.call<void>("/", timeoutMs, (client, done) => {
      manager.on("state", (state: number) => {
        if (state === CONNECTED) done(null, undefined);
        if (state === SESSION_EXPIRED) this.#expired = true;
        if (state === SESSION_EXPIRED || state === DISCONNECTED) this.#end(this.#whyClosed());
      });
      client.connect();
    }, this.options.onSilence);
    // By itself, the library would connect again and again.
    manager.connect = () => {};
    await connected;
  }

  /**
   * Logs in with the secrets that are new. ZooKeeper has no logout, and puts all logins of a connection into the ACLs
   * that it sets. So the connection ends when a secret is retired, and the session resumes on a new one.
   */
  #logIn(): void {
    const secrets = new Set(this.options.login?.secrets());
    if (!this.#shown.isSubsetOf(secrets)) return this.#end("a secret was retired");
    for (const secret of secrets.difference(this.#shown)) {
      this.#client.addAuthInfo("digest", Buffer.from(digestLogin(secret)));
      this.#shown.add(secret);
    }
  }

  /** Replaces the library's `connect`, which has no TLS and no IPv6, and drops the socket's error. */
  #attach(manager: ConnectionManager): void {
    manager.setState(CONNECTING);
    const socket = manager.socket = this.#openSocket().setNoDelay();
    socket.on(this.options.certificates ? "secureConnect" : "connect", () => manager.onSocketConnected());
    socket.on("data", (bytes: Buffer) => manager.onSocketData(bytes));
    socket.on("drain", () => manager.onSocketDrain());
    socket.on("close", () => manager.onSocketClosed());
    socket.on("error", (error) => this.#end(this.#socketProblem(error)));
  }

  #openSocket(): Socket {
    const { server, certificates } = this.options;
    const { host, port } = splitAddress(server);
    if (certificates === undefined) return net.connect({ host, port });
    return tls.connect({
      ...certificates.pems,
      host,
      port,
      servername: SERVER_NAME,
      ...verifiedServer(certificates.pems.ca, (certificate) => checkZooKeeperIdentity(host, certificate)),
    });
  }

  #socketProblem(error: NodeJS.ErrnoException): string {
    if (error.code === "ECONNREFUSED") return "connection refused";
    if (error.code === "ENOTFOUND" || error.code === "EAI_AGAIN") return "unknown host";
    return error.code === "ECONNRESET" || error.code === "EPIPE" ? this.#whyClosed() : messageOf(error);
  }

  /**
   * Describes why the server may have closed the connection. ZooKeeper gives no reason when it turns a new one away.
   */
  #whyClosed(): string {
    if (this.#confirmedMs !== -Infinity) return "the server closed the connection";
    const tlsCause = this.options.certificates ? "accept no TLS or not this certificate" : "require TLS";
    return `the server closed the connection; it may have no quorum, be at maxClientCnxns, or ${tlsCause}`;
  }

  /**
   * Ends the connection when the library throws on a packet that it cannot read. Uncaught, that would end the process.
   */
  #guard(manager: ConnectionManager): void {
    const receive = manager.onSocketData.bind(manager);
    manager.onSocketData = (bytes) => {
      try {
        receive(bytes);
      } catch (error) {
        const code = Number(/^Unknown code: (-\d+)$/.exec(messageOf(error))?.[1]);
        this.#end(this.#refusal(code) ?? `the server's reply cannot be parsed: ${messageOf(error)}`);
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
    const { login, certificates, server } = this.options;
    if (error.getCode() === zookeeper.Exception.NO_AUTH && login?.expectsDenial?.(path)) {
      return new DeniedError(path, `${server}: ${refusalOf(error.getCode(), certificates?.subject)}`);
    }
    return this.#loss(path, this.#refusal(error.getCode()) ?? error.message);
  }

  /** Explains and reports an error code that a retry does not cure; undefined for all others. */
  #refusal(code: number): string | undefined {
    const reason = refusalOf(code, this.options.certificates?.subject);
    if (reason !== undefined) this.options.onRefusal(reason);
    return reason;
  }

  #loss(path: string, why: string): CoordinatorError {
    return new CoordinatorError("connection-loss", path, `${this.options.server}: ${why}`);
  }
}

/** Checks the certificate of a ZooKeeper server. It may be that of kv's servers, or one for its own host. */
function checkZooKeeperIdentity(host: string, certificate: tls.PeerCertificate): Error | undefined {
  return identityOf(certificate).isMember ? undefined : checkHostName(host, certificate);
}

/**
 * Explains an error code that only an operator can cure, and returns undefined for all others. `subject` is that of
 * this process's certificate, if it uses TLS.
 */
function refusalOf(code: number, subject: string | undefined): string | undefined {
  switch (code) {
    case zookeeper.Exception.NO_AUTH:
      return subject === undefined
        ? "ZooKeeper's ACL denies access. If the cluster uses TLS, set `tls` here too. Otherwise create the " +
          "node that `root` names, with the ACL world:anyone:cdrwa"
        : `ZooKeeper's ACL denies access to the subject "${subject}". All servers of a cluster need the same ` +
          "subject in their certificates, and all permissions on the node that `root` names";
    case zookeeper.Exception.INVALID_ACL:
      return "ZooKeeper has not asked for this server's certificate: set ssl.clientAuth=need in zoo.cfg";
    case zookeeper.Exception.AUTH_FAILED:
    case LOGIN_REQUIRED:
      return "ZooKeeper requires a login (SASL or digest) for every session. kv can meet that only " +
        "with a TLS certificate: set enforce.auth.schemes=x509 in zoo.cfg, or do not enforce a login";
    case QUOTA_EXCEEDED:
      return "a ZooKeeper quota is exceeded: raise the quota of the node that `root` names";
  }
  return undefined;
}
