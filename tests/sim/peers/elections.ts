/**
 * A model of ZooKeeper's elections among servers that keep their data on the machines' disks. So a voter can be empty,
 * or rolled back. Like ZooKeeper, the model knows no cluster ID: servers talk if their certificates are the same.
 */

import { CoordinatorError, type TreeOperation } from "../../../core/coordination/coordinator.ts";
import { type Change, type OperationResult, Tree, type TreeNode } from "../../../core/coordination/tree.ts";
import type { Setup, VoterList } from "../../../core/membership/zookeeper.ts";
import type { Voter } from "../../../proto/gen/kv/v1/peers.ts";
import type { Surroundings } from "../machine.ts";
import type { SimProcess } from "../world/scheduler.ts";

const TICK_MS = 100;
const SESSION_TIMEOUT_MS = 3000;
/** How late a server may acknowledge, with the short and the long time limits. */
const LIMIT_MS = { short: 600, long: 5000 };
/** A zxid has the epoch in its upper half. */
const EPOCH_UNIT = 2 ** 32;

/** What a server has on its disk. */
export interface Stored {
  readonly zxid: number;
  readonly nodes: readonly TreeNode[];
  /** Absent in an ensemble of version 0.4. */
  readonly list?: VoterList | undefined;
}

/** A running server. */
export interface Server {
  readonly address: string;
  readonly process: SimProcess;
  readonly setup: Setup;
  /** How long its fsyncs take now. */
  readonly syncMs: () => number;
  /** The list that it goes by. It may have heard of a newer one than it was started with. */
  list: VoterList;
  stored: Stored | undefined;
  quorum: Quorum | undefined;
  save(stored: Stored): void;
}

export interface Client {
  readonly id: string;
  /** The server that it is connected to, if any. */
  server(): Server | undefined;
  changed(changes: readonly Change[]): void;
}

/** A leader and its followers. Its sessions end with it, which ZooKeeper may do too. */
export class Quorum {
  readonly members = new Set<Server>();
  readonly tree: Tree;
  /** With the time at which each was last connected. */
  readonly clients = new Map<Client, number>();

  constructor(readonly leader: Server, public list: VoterList, public zxid: number) {
    this.tree = new Tree(leader.stored?.nodes ?? []);
  }

  get stored(): Stored {
    const list = this.leader.setup.certificate && this.list;
    return { zxid: this.zxid, nodes: this.tree.persistentNodes(), list };
  }

  add(server: Server): void {
    this.members.add(server);
    server.quorum = this;
    server.list = this.list;
    server.save(this.stored);
  }

  remove(server: Server): void {
    this.members.delete(server);
    server.quorum = undefined;
  }

  notify(changes: readonly Change[]): void {
    for (const client of this.clients.keys()) client.changed(changes);
  }
}

export class Elections {
  readonly servers = new Set<Server>();
  readonly #quorums = new Set<Quorum>();
  /** Called after each tick, so that sessions follow their servers. */
  readonly observers = new Set<() => void>();
  /** The voters that were removed since the last write. ZooKeeper may still need them in an election. */
  #justRemoved: readonly Voter[] = [];
  /** The pairs of servers whose connection for elections a firewall has forgotten. */
  #forgotten: (readonly [Server, Server])[] = [];
  #sessions = 0;

  constructor(private readonly around: Pick<Surroundings, "scheduler" | "network" | "violated" | "trace">) {
    this.#tick();
  }

  /** The connections between a leader and its followers are never idle, so they stay. */
  forgetIdleConnections(): void {
    const servers = [...this.servers];
    this.#forgotten = servers.flatMap((a, i) => servers.slice(i + 1).map((b) => [a, b] as const));
  }

  reconnect(server: Server, ids: readonly number[]): void {
    this.#forgotten = this.#forgotten.filter((pair) =>
      !pair.includes(server) || !pair.some(({ setup }) => ids.includes(setup.id))
    );
  }

  newSessionId(): string {
    return (++this.#sessions).toString(16);
  }

  /** The quorum of the server, if that could commit at this moment. */
  servingQuorum(server: Server | undefined): Quorum | undefined {
    if (server?.quorum !== undefined) this.#check(server.quorum);
    return server?.quorum;
  }

  commit(quorum: Quorum, session: string, operations: readonly TreeOperation[]): readonly OperationResult[] {
    const { results, changes, persistent } = quorum.tree.apply(session, operations);
    if (persistent) this.#replicate(quorum);
    this.#justRemoved = [];
    quorum.notify(changes);
    return results;
  }

  changeVoters(quorum: Quorum, voters: readonly Voter[], version: number | undefined): void {
    if (version !== undefined && version !== quorum.list.version) {
      throw new CoordinatorError("bad-version", "/zookeeper/config");
    }
    const list = { voters, version: quorum.zxid + 1 };
    if (!hasMajority([...quorum.members], list)) {
      throw new CoordinatorError("connection-loss", "/zookeeper/config");
    }
    this.around.trace(`the voters are ${voters.map(({ address }) => address).join(" ")}`);
    this.#justRemoved = quorum.list.voters.filter(({ id }) => !voters.some((voter) => voter.id === id));
    quorum.list = list;
    for (const member of quorum.members) member.list = list;
    this.#replicate(quorum);
  }

  /** The server at this address is about to stop for good. */
  retire(address: string): void {
    if (!this.#justRemoved.some((voter) => voter.address === address)) return;
    this.around.violated(`${address} retires before a write has proved that it has lost its vote`);
  }

  endSession(quorum: Quorum, client: Client): void {
    if (quorum.clients.delete(client)) quorum.notify(quorum.tree.endSession(client.id));
  }

  #replicate(quorum: Quorum): void {
    quorum.zxid++;
    const { stored } = quorum;
    for (const member of quorum.members) member.save(stored);
  }

  #tick(): void {
    for (const server of this.servers) if (!server.process.alive) this.servers.delete(server);
    for (const quorum of this.#quorums) {
      this.#check(quorum);
      this.#expireSessions(quorum);
    }
    for (const server of this.servers) if (server.quorum === undefined) this.#look(server);
    for (const observe of this.observers) observe();
    this.around.scheduler.after(TICK_MS, () => this.#tick());
  }

  #check(quorum: Quorum): void {
    for (const member of quorum.members) if (!this.#areLinked(quorum.leader, member)) quorum.remove(member);
    if (votes(quorum.leader, quorum.list) && hasMajority([...quorum.members], quorum.list)) return;
    for (const member of quorum.members) quorum.remove(member);
    this.#quorums.delete(quorum);
  }

  #expireSessions(quorum: Quorum): void {
    const { nowMs } = this.around.scheduler;
    for (const [client, heardMs] of quorum.clients) {
      if (client.server()?.quorum === quorum) quorum.clients.set(client, nowMs);
      else if (nowMs - heardMs > SESSION_TIMEOUT_MS) this.endSession(quorum, client);
    }
  }

  /** The server follows a leader, or becomes one if a majority votes and nobody in it has more data. */
  #look(server: Server): void {
    const isAsked = (other: Server) => server.list.voters.some(({ address }) => address === other.address);
    const isForgotten = (other: Server) =>
      other !== server && this.#forgotten.some((pair) => pair.includes(server) && pair.includes(other));
    const heard = [...this.servers].filter((other) =>
      isAsked(other) && this.#areLinked(server, other) && !isForgotten(other)
    );
    for (const other of heard) if (other.list.version > server.list.version) server.list = other.list;
    const led = heard.map(({ quorum }) => quorum).find((each) =>
      each && this.#areLinked(server, each.leader)
    );
    if (led !== undefined) {
      if (epochOf(server.stored?.zxid ?? 0) <= epochOf(led.zxid)) led.add(server);
      return;
    }
    const electors = heard.filter((other) => other.quorum === undefined && zxidOf(other) >= 0);
    const isBest = electors.every((other) => zxidOf(other) <= zxidOf(server));
    if (!isBest || !electors.includes(server) || !votes(server, server.list)) return;
    if (hasMajority(electors, server.list)) this.#elect(server, electors);
  }

  #elect(leader: Server, electors: readonly Server[]): void {
    const certificate = leader.setup.certificate?.certificate;
    const rival = [...this.#quorums].find((quorum) =>
      certificate !== undefined && quorum.leader.setup.certificate?.certificate === certificate
    );
    if (rival !== undefined && this.#areLinked(leader, rival.leader)) {
      this.around.violated(
        `${leader.address} and ${rival.leader.address} lead two ensembles of one generation`,
      );
    }
    const zxid = (epochOf(zxidOf(leader)) + 1) * EPOCH_UNIT;
    const version = certificate === undefined ? 0 : leader.list.version || zxid;
    const quorum = new Quorum(leader, { voters: leader.list.voters, version }, zxid);
    this.around.trace(`${leader.address} leads ZooKeeper in epoch ${epochOf(zxid)}`);
    this.#quorums.add(quorum);
    for (const elector of electors) quorum.add(elector);
  }

  #areLinked(a: Server, b: Server): boolean {
    const { network } = this.around;
    const isUp = (server: Server) =>
      this.servers.has(server) && server.process.alive && !server.process.paused;
    return isUp(a) && isUp(b) && a.setup.certificate?.certificate === b.setup.certificate?.certificate &&
      !network.isCut(a.process, b.process) && !network.isCut(b.process, a.process) && this.#meetLimits(a, b);
  }

  /** A round trip must fit the limits of both servers, and an fsync on top of it those of the other one. */
  #meetLimits(a: Server, b: Server): boolean {
    if (a === b) return true;
    const { network } = this.around;
    const roundTripMs = network.slowMs(a.process, b.process) + network.slowMs(b.process, a.process);
    const limitOf = ({ setup }: Server) => setup.isPatient ? LIMIT_MS.long : LIMIT_MS.short;
    return roundTripMs + a.syncMs() < limitOf(b) && roundTripMs + b.syncMs() < limitOf(a);
  }
}

function epochOf(zxid: number): number {
  return Math.floor(zxid / EPOCH_UNIT);
}

/** -1 for a server that takes no part in elections. */
function zxidOf({ stored, setup }: Server): number {
  return stored?.zxid ?? (setup.isFounder ? 0 : -1);
}

function votes({ setup, address }: Server, { voters }: VoterList): boolean {
  return voters.some((voter) => voter.id === setup.id && voter.address === address);
}

function hasMajority(servers: readonly Server[], list: VoterList): boolean {
  return 2 * servers.filter((server) => votes(server, list)).length > list.voters.length;
}
