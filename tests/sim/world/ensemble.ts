/** The simulated ZooKeeper servers: sessions, replication lag and outages. */

import { CoordinatorError, type TreeOperation } from "../../../core/coordination/coordinator.ts";
import { type Change, type OperationResult, Tree } from "../../../core/coordination/tree.ts";
import type { SeededRandom } from "./random.ts";
import type { Scheduler } from "./scheduler.ts";

/** The current faults of ZooKeeper and the network to it. They may change at any time. */
export interface CoordinatorSettings {
  /** Number of servers; clients are spread over them. Read at construction. */
  readonly servers: number;
  sessionTimeoutMs: number;
  /** A client's timeout for one call, and for connecting. */
  callTimeoutMs: number;
  /** The minimum latency of a message. An exponential tail with the mean `latencyTailMs` is added. */
  latencyMsMin: number;
  latencyTailMs: number;
  /** A server shows a change up to this long after it was committed. */
  lagMsMax: number;
  /** A watch is called up to this long after its server saw the change. */
  watchLateMsMax: number;
  /** Probability that a call's connection breaks before, or after, the call is carried out. */
  lossBefore: number;
  lossAfter: number;
}

export const CALM_COORDINATOR: CoordinatorSettings = {
  servers: 3,
  sessionTimeoutMs: 3000,
  callTimeoutMs: 1000,
  latencyMsMin: 0.2,
  latencyTailMs: 0.5,
  lagMsMax: 5,
  watchLateMsMax: 5,
  lossBefore: 0,
  lossAfter: 0,
};

/** Data that was committed, as the leader saw it. */
export interface CommittedWrite {
  readonly path: string;
  readonly data: string;
  readonly version: number;
  /** Name of the process and id of the session that wrote it. */
  readonly client: string;
  readonly session: string;
}

/** A server with its own copy of the tree, which follows the log with a lag. */
export interface Replica {
  readonly index: number;
  readonly tree: Tree;
  /** Entries of the log that the tree shows. */
  applied: number;
  frozen: boolean;
  /** Partitioned from the leader. It still serves reads and keepalives. */
  isolated: boolean;
  /** It has noticed the partition, and serves nothing. */
  down: boolean;
}

/** A session as the servers know it. */
export interface ServerSession {
  readonly id: string;
  readonly client: string;
  replica: Replica;
  /** Counts the connections; a request that comes by an earlier one is dropped. */
  connection: number;
  lastHeardMs: number;
  ended: boolean;
  /** The servers' end of the client's watches: what this session's server has just applied. */
  readonly changed: (changes: readonly Change[]) => void;
  /** The connection is closed by the server. */
  readonly kicked: () => void;
}

/** A committed step of all servers' trees. Without operations it ends the session. */
interface LogEntry {
  readonly session: string;
  readonly operations: readonly TreeOperation[] | undefined;
}

/**
 * Changes are totally ordered by the leader's tree. Each server's tree follows it with a lag, and serves the
 * reads. The client is in `coordinator.ts`.
 */
export class SimEnsemble {
  readonly settings: CoordinatorSettings;
  /** How often each thing happened, by name. */
  readonly counts = new Map<string, number>();
  readonly #leader = new Tree();
  readonly #log: LogEntry[] = [];
  readonly #replicas: readonly Replica[];
  readonly #sessions = new Map<string, ServerSession>();
  readonly #listeners = new Set<(write: CommittedWrite) => void>();
  readonly #cuts = new Set<string>();
  /** The extra latency of clients, by name. */
  readonly #slow = new Map<string, number>();
  #opened = 0;
  #outage = false;

  constructor(
    readonly scheduler: Scheduler,
    readonly random: SeededRandom,
    settings: Partial<CoordinatorSettings> = {},
  ) {
    this.settings = { ...CALM_COORDINATOR, ...settings };
    this.#replicas = Array.from(
      { length: this.settings.servers },
      (_, index) => ({ index, tree: new Tree(), applied: 0, frozen: false, isolated: false, down: false }),
    );
  }

  /** The leader's tree, for checkers. */
  get truth(): Pick<Tree, "read" | "children"> {
    return this.#leader;
  }

  /** The live sessions: ID and process name. */
  get sessions(): readonly { readonly id: string; readonly client: string }[] {
    return [...this.#sessions.values()].map(({ id, client }) => ({ id, client }));
  }

  /** `listener` gets every committed creation and setting of data, when the whole transaction is done. */
  onCommit(listener: (write: CommittedWrite) => void): void {
    this.#listeners.add(listener);
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /**
   * Without a quorum no call gets a reply. No session expires meanwhile, and afterwards each timeout starts again.
   */
  outage(on: boolean): void {
    if (on && !this.#outage) this.count("coordinator outage");
    this.#outage = on;
    if (!on) { for (const session of this.#sessions.values()) session.lastHeardMs = this.scheduler.nowMs; }
  }

  /** Partitions the processes of this name from all servers. */
  cut(client: string, on: boolean): void {
    if (on && !this.#cuts.has(client)) this.count("coordinator cut off");
    if (on) this.#cuts.add(client);
    else this.#cuts.delete(client);
  }

  /** Server number `index` stops following the log, or goes on. */
  freeze(index: number, on: boolean): void {
    const replica = this.#replicas[index % this.#replicas.length]!;
    if (on && !replica.frozen) this.count("coordinator server lags");
    replica.frozen = on;
    if (!on && !replica.isolated) this.#advance(replica, this.#log.length);
  }

  /**
   * Partitions a server from the leader. It serves stale reads and answers keepalives, which the leader never
   * hears of. After a while it notices, and closes its connections.
   */
  isolate(index: number, on: boolean): void {
    const replica = this.#replicas[index % this.#replicas.length]!;
    if (on && !replica.isolated) this.count("coordinator follower cut off");
    replica.isolated = on;
    replica.down = false;
    if (!on) return replica.frozen ? undefined : this.#advance(replica, this.#log.length);
    const servedMs = this.random.between(0.3, 1.5) * this.settings.sessionTimeoutMs;
    this.scheduler.after(servedMs, () => this.#letGo(replica), undefined, "zk follower notices");
  }

  #letGo(replica: Replica): void {
    if (!replica.isolated || replica.down) return;
    replica.down = true;
    for (const session of this.#sessions.values()) if (session.replica === replica) session.kicked();
  }

  /** Ends the session as if its time had passed. */
  expire(id: string): void {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    this.count("coordinator session expired");
    this.endSession(session);
    if (session.replica.isolated) this.count("coordinator session expired behind a follower cut off");
    else session.kicked();
  }

  reachable(client: string, server: Replica): boolean {
    return !this.#outage && !server.down && !this.#cuts.has(client) &&
      !this.#cuts.has(`${client}>${server.index}`);
  }

  /** Partitions the processes of this name from one server. */
  cutServer(client: string, index: number, on: boolean): void {
    const cut = `${client}>${index % this.#replicas.length}`;
    if (on && !this.#cuts.has(cut)) this.count("coordinator server out of reach");
    if (on) this.#cuts.add(cut);
    else this.#cuts.delete(cut);
  }

  /** The servers close the process's connections; its sessions live on. */
  kick(client: string): void {
    for (const session of this.#sessions.values()) if (session.client === client) session.kicked();
  }

  /** Number of the server that the session is connected to. */
  serverOf(session: string): number | undefined {
    return this.#sessions.get(session)?.replica.index;
  }

  /** The server that a client tries next. */
  anyServer(): Replica {
    return this.random.pick(this.#replicas);
  }

  latencyMs(client: string): number {
    const { latencyMsMin, latencyTailMs } = this.settings;
    return latencyMsMin + this.random.exponential(latencyTailMs) + (this.#slow.get(client) ?? 0);
  }

  /** Adds latency to each message from and to the client; 0 removes it. */
  slow(client: string, moreMs: number): void {
    this.#slow.set(client, moreMs);
  }

  openSession(
    ends: Pick<ServerSession, "client" | "changed" | "kicked">,
    server = this.anyServer(),
  ): ServerSession {
    const session: ServerSession = {
      ...ends,
      id: (++this.#opened).toString(16),
      replica: server,
      connection: 1,
      lastHeardMs: this.scheduler.nowMs,
      ended: false,
    };
    this.#sessions.set(session.id, session);
    this.#expireInTime(session);
    return session;
  }

  /** Reconnects a live session, possibly to a server that lags behind the previous one. */
  reconnect(session: ServerSession, server: Replica): number {
    session.replica = server;
    session.lastHeardMs = this.scheduler.nowMs;
    return ++session.connection;
  }

  endSession(session: ServerSession): void {
    if (session.ended) return;
    session.ended = true;
    this.#sessions.delete(session.id);
    this.#leader.endSession(session.id);
    this.#append({ session: session.id, operations: undefined });
  }

  /** Commits, and applies the result at the session's own server, as ZooKeeper does before it replies. */
  commit(session: ServerSession, operations: readonly TreeOperation[]): readonly OperationResult[] {
    try {
      const { results } = this.#leader.apply(session.id, operations);
      this.#append({ session: session.id, operations });
      this.#tellListeners(session, operations, results);
      return results;
    } catch (error) {
      if (operations.length > 1 && error instanceof CoordinatorError) {
        this.count(`coordinator transaction refused: ${error.fault}`);
      }
      throw error;
    } finally {
      this.#advance(session.replica, this.#log.length);
    }
  }

  #tellListeners(
    session: ServerSession,
    operations: readonly TreeOperation[],
    results: readonly OperationResult[],
  ): void {
    operations.forEach((operation, i) => {
      const result = results[i]!;
      if (!("data" in operation) || result.stat === undefined) return;
      const { data } = operation;
      const { client, id } = session;
      const write = { path: result.path, data, version: result.stat.version, client, session: id };
      for (const listener of this.#listeners) listener(write);
    });
  }

  #append(entry: LogEntry): void {
    const upTo = this.#log.push(entry);
    for (const replica of this.#replicas) {
      const lagMs = this.random.between(0, this.settings.lagMsMax);
      this.scheduler.after(
        lagMs,
        () => replica.frozen || replica.isolated || this.#advance(replica, upTo),
        undefined,
        "zk apply",
      );
    }
  }

  #advance(replica: Replica, upTo: number): void {
    while (replica.applied < upTo) {
      const { session, operations } = this.#log[replica.applied++]!;
      const changes = operations === undefined
        ? replica.tree.endSession(session)
        : replica.tree.apply(session, operations).changes;
      for (const watcher of this.#sessions.values()) {
        if (watcher.replica === replica) watcher.changed(changes);
      }
    }
  }

  #expireInTime(session: ServerSession): void {
    const expiresAtMs = (this.#outage ? this.scheduler.nowMs : session.lastHeardMs) +
      this.settings.sessionTimeoutMs;
    this.scheduler.at(
      expiresAtMs,
      () => {
        if (session.ended) return;
        const silentMs = this.scheduler.nowMs - session.lastHeardMs;
        // The margin covers floating-point rounding.
        if (this.#outage || silentMs < this.settings.sessionTimeoutMs - 1e-3) this.#expireInTime(session);
        else this.expire(session.id);
      },
      undefined,
      "zk expiry",
    );
  }
}

/** The reply to every call of an expired session. */
export function expiredError(path: string): CoordinatorError {
  return new CoordinatorError("session-expired", path);
}
