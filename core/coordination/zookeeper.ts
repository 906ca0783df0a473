/** The coordinator on Apache ZooKeeper: sessions that move between the servers of an ensemble. */

import zookeeper from "node-zookeeper-client";
import type { Acls, Client, Stat as ZooKeeperStat } from "node-zookeeper-client";
import { Buffer } from "node:buffer";
import {
  type Coordinator,
  CoordinatorError,
  type CoordinatorLogin,
  type CreateMode,
  hasFault,
  type NodeData,
  type Stat,
  type TreeOperation,
} from "./coordinator.ts";
import { SessionBase, type Watched, Watches } from "./session.ts";
import { certificatesOf, type Credentials, type Start, ZooKeeperConnection } from "./zookeeper_connection.ts";
import { fillersAfter } from "./zookeeper_history.ts";
import { PatientTimeout } from "./zookeeper_patience.ts";
import type { Certificates } from "../tls/certificates.ts";
import { messageOf } from "../platform/errors.ts";
import type { Cancel, Random, World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";

/** The backoff between two rounds over the servers while none responds. Half of it is jitter. */
const BACKOFF_MS = 200;
/**
 * The shorter backoff for the first rounds over the servers. ZooKeeper is probably electing a leader, and a failover
 * may wait for it.
 */
const ELECTION = { rounds: 20, backoffMs: 50 };

export interface ZooKeeperOptions extends Pick<World, "clock" | "random" | "log"> {
  /** host:port of each server. With three, one may fail. */
  readonly servers: readonly string[];
  /** The session timeout to ask for. The servers may grant a different one. */
  readonly sessionTimeoutMs: number;
  /** The timeout of a call or a connection attempt. After it, the session moves to another server. */
  readonly callTimeoutMs: number;
  /**
   * The TLS certificates. If they are given, connections use TLS, and ACLs restrict the nodes to the cluster's servers.
   */
  readonly certificates?: Certificates | undefined;
  /** The digest logins of the connections, and whether the ACLs name them. */
  readonly login?: CoordinatorLogin | undefined;
  /** Whether the server has no TLS at the moment, although this process has certificates. */
  readonly isPlain?: (() => boolean) | undefined;
}

/**
 * The least timeout for opening a session over TLS. A ZooKeeper server that has just started is slow on its first
 * handshake.
 */
const FIRST_CONNECTION_MS = 5000;

const START_ZOOKEEPER = "Start it (in a checkout of kv: scripts/zk start), or name its servers with --zk";

/** A session logs why it cannot reconnect after this many rounds over the servers: longer than an election takes. */
const QUIET_ROUNDS = ELECTION.rounds + 45;

interface SessionOptions extends ZooKeeperOptions {
  readonly onRefusal: (reason: string) => void;
  /** The timeouts that all sessions of a coordinator share. A new session is a commit, and a resumed one asks the leader. */
  readonly timeouts: Readonly<Record<"commit" | "open" | "resume", PatientTimeout>>;
}

/**
 * The coordinator on a ZooKeeper ensemble.
 *
 * @throws KvError `invalid` if ZooKeeper could not tell this process's certificate from a user's
 */
export function zookeeperCoordinator(options: ZooKeeperOptions): Coordinator {
  const { certificates, clock, log } = options;
  certificates?.pinSubject();
  const refusal = new Trouble({ clock, log }, "zookeeper-refusal");
  const onRefusal = (reason: string) => refusal.report(reason);
  const timeout = () => new PatientTimeout(options.callTimeoutMs);
  const timeouts = { commit: timeout(), open: timeout(), resume: timeout() };
  return { open: () => ZooKeeperSession.open({ ...options, onRefusal, timeouts }) };
}

/**
 * A session that outlives its connections. When a connection ends, the session is suspended. It resumes at the next
 * server, by its id and password, unless that server reports it as expired. Reads of the root keep an idle session alive:
 * the library's own pings do not detect a frozen server.
 */
class ZooKeeperSession extends SessionBase {
  override readonly id: string;
  readonly #watches = new Watches();
  /** The callbacks given to the library: one per path, so that it keeps one watch. */
  readonly #watchers = new Map<string, () => void>();
  readonly #credentials: Credentials;
  #stopHeartbeat: Cancel = () => {};
  /** The newest connection, even if it has ended. */
  #latest: ZooKeeperConnection;
  /** The live connection, or undefined while the session is suspended and after its end. */
  #connection: ZooKeeperConnection | undefined;
  /** The number of writes in flight. ZooKeeper replies in order, so a read waits as long as they do. */
  #commits = 0;
  #reconnecting: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  private constructor(private readonly options: SessionOptions, connection: ZooKeeperConnection) {
    super(options.log);
    this.#credentials = connection.credentials;
    this.id = hex(this.#credentials.id);
    this.#latest = connection;
    this.#use(connection);
  }

  static async open(options: SessionOptions): Promise<ZooKeeperSession> {
    const { certificates, clock, timeouts: { open } } = options;
    const timeoutMs = certificates === undefined ? open.ms : Math.max(FIRST_CONNECTION_MS, open.ms);
    let last: unknown;
    let silent = 0;
    for (const server of rotated(options.servers, options.random)) {
      try {
        const startMs = clock.monotonicMs();
        const connection = await ZooKeeperConnection.open(
          { ...options, server, onSilence: () => silent++ },
          timeoutMs,
        );
        open.answered(clock.monotonicMs() - startMs);
        return new ZooKeeperSession(options, connection);
      } catch (error) {
        last = error;
      }
    }
    // A minority may simply hang, and a longer timeout would only delay the attempts at the others.
    if (2 * silent > options.servers.length) open.missed();
    const servers = options.servers.join(", ");
    // This option is for the ensemble that kv runs itself. Its operator neither starts nor names it.
    const advice = options.isPlain === undefined ? `. ${START_ZOOKEEPER}` : "";
    const message = `cannot connect to ZooKeeper at ${servers} (${messageOf(last)})${advice}`;
    throw new CoordinatorError("connection-loss", "/", message, { cause: last });
  }

  /**
   * The monotonic time before which the session cannot expire. It uses the timeout that the server has granted, which
   * its `tickTime` may limit to less than was asked for.
   */
  get aliveUntilMs(): number {
    return this.#latest.confirmedMs + this.#latest.sessionTimeoutMs;
  }

  override close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  #aclsOf(path: string): Acls {
    const { OPEN_ACL_UNSAFE, CREATOR_ALL_ACL, READ_ACL_UNSAFE } = zookeeper.ACL;
    const { login } = this.options;
    // During the transition to TLS, the servers without a certificate must keep their access.
    const certificates = certificatesOf(this.options);
    if (certificates !== undefined && !certificates.transition?.isOpen) return CREATOR_ALL_ACL;
    if (!login?.isRequired()) return OPEN_ACL_UNSAFE;
    return login.isPublic?.(path) ? [...CREATOR_ALL_ACL, ...READ_ACL_UNSAFE] : CREATOR_ALL_ACL;
  }

  override async protect(path: string): Promise<void> {
    const acls = this.#aclsOf(path);
    if (acls === zookeeper.ACL.OPEN_ACL_UNSAFE) return;
    try {
      await this.#commit<ZooKeeperStat>(path, (client, done) => client.setACL(path, acls, -1, done));
    } catch (error) {
      if (!hasFault(error, "no-node")) throw error;
    }
  }

  protected override async carryOut(operation: TreeOperation): Promise<string> {
    const { path } = operation;
    switch (operation.kind) {
      case "create": {
        const { data, mode } = operation;
        return await this.#commit<string>(
          path,
          (client, done) => client.create(path, Buffer.from(data), this.#aclsOf(path), MODES[mode], done),
        );
      }
      case "set": {
        const { data, version } = operation;
        await this.#commit<ZooKeeperStat>(
          path,
          (client, done) => client.setData(path, Buffer.from(data), version, done),
        );
        return path;
      }
      case "remove":
        await this.#commit<void>(
          path,
          (client, done) => client.remove(path, operation.version ?? -1, (error) => done(error)),
        );
        return path;
      case "check":
        await this.carryOutAll([operation]);
        return path;
    }
  }

  protected override async carryOutAll(operations: readonly TreeOperation[]): Promise<void> {
    await this.#commit<unknown>(operations[0]?.path ?? "/", (client, done) => {
      const transaction = client.transaction();
      for (const operation of operations) {
        const { path } = operation;
        // The library takes version 0 for "any"; `checkTransaction` has refused it.
        if (operation.kind === "check") transaction.check(path, operation.version);
        if (operation.kind === "create") {
          transaction.create(path, Buffer.from(operation.data), this.#aclsOf(path), MODES[operation.mode]);
        }
        if (operation.kind === "set") {
          transaction.setData(path, Buffer.from(operation.data), operation.version);
        }
        if (operation.kind === "remove") transaction.remove(path, operation.version);
      }
      transaction.commit(done);
    });
    for (let left = fillersAfter(operations); left > 0; left--) this.#sendFiller();
  }

  /**
   * Sends a transaction that changes nothing, to push large ones out of the history that ZooKeeper keeps on its heap.
   * Nobody waits for it, and its failure is harmless.
   */
  #sendFiller(): void {
    this.#commit<unknown>("/", (client, done) => {
      const transaction = client.transaction();
      transaction.check("/");
      transaction.commit(done);
    }).catch(() => {});
  }

  protected override async read(path: string, changed?: () => void): Promise<NodeData | undefined> {
    const watcher = changed && this.#watcher("node", path, changed);
    for (;;) {
      try {
        return await this.#call<NodeData>(path, (client, done) => {
          client.getData(path, watcher, (error, data, stat) => {
            if (error) done(error, NOTHING);
            else done(null, { data: data?.toString() ?? "", stat: statOf(stat) });
          });
        });
      } catch (error) {
        if (!hasFault(error, "no-node")) throw error;
      }
      if (watcher === undefined) return undefined;
      // Only `exists` sets a watch on a missing node. The node may have been created meanwhile.
      const stat = await this.#call<ZooKeeperStat | null>(
        path,
        (client, done) => client.exists(path, watcher, done),
      );
      if (stat === null) return undefined;
    }
  }

  protected override async list(path: string, changed?: () => void): Promise<string[]> {
    const watcher = changed && this.#watcher("children", path, changed);
    const names = await this.#call<string[]>(path, (client, done) => client.getChildren(path, watcher, done));
    return names.sort();
  }

  /** Makes a call that a majority of the servers must log. */
  async #commit<T>(path: string, start: Start<T>): Promise<T> {
    const { clock, timeouts: { commit } } = this.options;
    const startMs = clock.monotonicMs();
    this.#commits++;
    try {
      const result = await this.#call(path, start);
      commit.answered(clock.monotonicMs() - startMs);
      return result;
    } finally {
      this.#commits--;
    }
  }

  #call<T>(path: string, start: Start<T>, readTimeoutMs = this.options.callTimeoutMs): Promise<T> {
    const connection = this.#connection;
    if (connection === undefined) {
      return Promise.reject(new CoordinatorError("connection-loss", path, "no connection at the moment"));
    }
    if (this.#commits === 0) return connection.call(path, readTimeoutMs, start);
    const { commit } = this.options.timeouts;
    return connection.call(path, commit.ms, start, () => commit.missed());
  }

  #beat(timeoutMs: number): void {
    const exists = (client: Client, done: Parameters<Client["exists"]>[2]) => client.exists("/", done);
    // A failed call has closed the connection, which starts the reconnect.
    this.#call("/", exists, Math.min(timeoutMs, this.options.callTimeoutMs)).catch(() => {});
  }

  #use(connection: ZooKeeperConnection): void {
    this.#connection = this.#latest = connection;
    // After a third of the timeout, the library would send a ping of its own as well.
    const beatMs = Math.floor(0.3 * connection.sessionTimeoutMs);
    this.#stopHeartbeat();
    this.#stopHeartbeat = this.options.clock.every(beatMs, () => this.#beat(connection.sessionTimeoutMs / 3));
    this.become("connected");
    // The watches belonged to the old connection, and may have missed events.
    this.#watchers.clear();
    for (const callback of this.#watches.takeAll()) this.callLater(callback);
    connection.onEnd((expired) => {
      this.#connection = undefined;
      if (this.#closing) return;
      if (expired) return this.#expire();
      this.become("suspended");
      this.#reconnecting = this.#reconnect();
    });
  }

  async #reconnect(): Promise<void> {
    const { options, options: { clock, timeouts: { resume } } } = this;
    for (let round = 1; !this.#closing; round++) {
      let silent = 0;
      for (const server of rotated(options.servers, options.random)) {
        try {
          const session = this.#credentials;
          const startMs = clock.monotonicMs();
          const connection = await ZooKeeperConnection.open(
            { ...options, server, session, onSilence: () => silent++ },
            resume.ms,
          );
          resume.answered(clock.monotonicMs() - startMs);
          return this.#closing ? await connection.closeSession(options.callTimeoutMs) : this.#use(connection);
        } catch (error) {
          if (hasFault(error, "session-expired")) return this.#expire();
          if (this.#closing) return;
          if (round !== QUIET_ROUNDS) continue;
          options.log("warn", "cannot reconnect to ZooKeeper; retrying", { error: messageOf(error) });
        }
      }
      // A leader that hangs silences its followers too, but only until they notice. Then they refuse at once.
      if (silent === options.servers.length) resume.missed();
      else resume.shorten();
      const backoffMs = round <= ELECTION.rounds ? ELECTION.backoffMs : BACKOFF_MS;
      await options.clock.sleep(backoffMs / 2 + options.random.below(backoffMs / 2));
    }
  }

  #expire(): void {
    this.#stopHeartbeat();
    this.become("expired");
  }

  async #close(): Promise<void> {
    this.#stopHeartbeat();
    const connection = this.#connection;
    this.become("closed");
    await connection?.closeSession(this.options.callTimeoutMs);
    connection?.drop();
    await this.#reconnecting;
  }

  #watcher(what: Watched, path: string, changed: () => void): () => void {
    this.#watches.add(what, path, changed);
    const key = `${what} ${path}`;
    const present = this.#watchers.get(key);
    if (present !== undefined) return present;
    const watcher = () => {
      // A late call of an old connection must not remove the watcher of the present one.
      if (this.#watchers.get(key) !== watcher) return;
      this.#watchers.delete(key);
      for (const callback of this.#watches.take(what, path)) this.callLater(callback);
    };
    this.#watchers.set(key, watcher);
    return watcher;
  }
}

const MODES: Readonly<Record<CreateMode, number>> = {
  "persistent": zookeeper.CreateMode.PERSISTENT,
  "ephemeral": zookeeper.CreateMode.EPHEMERAL,
  "ephemeral-sequential": zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL,
};

/** A placeholder for the result of a failed call. */
const NOTHING: NodeData = { data: "", stat: { version: -1, ephemeralOwner: "0" } };

function statOf(stat: ZooKeeperStat): Stat {
  return { version: stat.version, ephemeralOwner: hex(stat.ephemeralOwner) };
}

/** Formats a session ID in hexadecimal without leading zeros, as ZooKeeper's own tools print it. */
function hex(eightBytes: Buffer): string {
  return eightBytes.readBigUInt64BE().toString(16);
}

/** The items in their order, beginning at a random one. */
function rotated<T>(items: readonly T[], random: Random): T[] {
  const first = random.below(items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}
