/** One machine's ZooKeeper server in the model of elections.ts, and the sessions at it. */

import {
  type Coordinator,
  CoordinatorError,
  type NodeData,
  type Session,
  type TreeOperation,
} from "../../../core/coordination/coordinator.ts";
import { SessionBase, Watches } from "../../../core/coordination/session.ts";
import type { Change } from "../../../core/coordination/tree.ts";
import type {
  LocalZooKeeper,
  QuorumCertificate,
  Setup,
  VoterList,
} from "../../../core/membership/zookeeper.ts";
import type { Cancel, World } from "../../../core/platform/ports.ts";
import { readWhole, replaceFileNow } from "../../../core/platform/replace_file.ts";
import type { Voter } from "../../../proto/gen/kv/v1/peers.ts";
import type { SimProcess } from "../world/scheduler.ts";
import type { Client, Elections, Quorum, Server, Stored } from "./elections.ts";

export const SERVER_DIRECTORY = "/kv-server";
export const ZOOKEEPER_NAME = "zookeeper.json";
const PATH = `${SERVER_DIRECTORY}/${ZOOKEEPER_NAME}`;

export class SimZooKeeper implements LocalZooKeeper {
  readonly coordinator: Coordinator = { open: () => this.#open() };
  readonly output = "";
  /** Why Java cannot start; undefined if it can. */
  brokenJava: string | undefined;
  /** The server ends soon after each start, until its data is set aside. */
  isDataCorrupt = false;
  /** By voter: the ports that probes find blocked. Elections take no notice. */
  readonly firewall = new Map<string, number[]>();
  isRunning = false;
  /** Undefined: a random time of about a second. */
  javaStartMs: number | undefined;
  /** Undefined until Java has started. */
  server: Server | undefined;
  /** How often the server has been started, without trials. */
  starts = 0;
  trials = 0;
  #stored: Stored | undefined;
  #damage: string | undefined;
  #cancelStart: Cancel = () => {};

  constructor(
    readonly elections: Elections,
    readonly world: World,
    readonly process: SimProcess,
    private readonly address: string,
    private readonly syncMs: () => number,
  ) {
    const content = readWhole(world.disk, PATH);
    const saved = content && JSON.parse(new TextDecoder().decode(content));
    // Zeros take the place of a damaged list.
    if (saved?.list === 0) this.#damage = "its list of voters is damaged";
    this.#stored = saved && { ...saved, list: saved.list || undefined };
  }

  hasData(): boolean {
    return this.#stored !== undefined;
  }

  savedVoters(): VoterList | undefined {
    return this.#stored?.list;
  }

  damage(): string | undefined {
    return this.#damage;
  }

  async trial(): Promise<string | undefined> {
    this.trials++;
    await this.world.clock.sleep(this.#startMs());
    return this.brokenJava;
  }

  #startMs(): number {
    return this.javaStartMs ?? 200 + this.world.random.below(1500);
  }

  start(setup: Setup): void {
    const { clock, disk } = this.world;
    const server: Server = {
      address: this.address,
      process: this.process,
      setup,
      syncMs: this.syncMs,
      list: setup.list,
      stored: this.#stored,
      quorum: undefined,
      save: (stored) => {
        replaceFileNow(
          disk,
          SERVER_DIRECTORY,
          ZOOKEEPER_NAME,
          new TextEncoder().encode(JSON.stringify(stored)),
        );
        this.#stored = server.stored = stored;
      },
    };
    this.isRunning = true;
    this.starts++;
    this.#cancelStart = clock.after(this.#startMs(), () => {
      this.isRunning = this.brokenJava === undefined && !this.isDataCorrupt;
      if (!this.isRunning) return;
      this.server = server;
      this.elections.servers.add(server);
    });
  }

  isListening(): Promise<boolean> {
    return Promise.resolve(this.server !== undefined);
  }

  stop(): Promise<void> {
    this.#cancelStart();
    if (this.server !== undefined) this.elections.servers.delete(this.server);
    this.server = undefined;
    this.isRunning = false;
    return this.world.clock.sleep(5);
  }

  reconnect(ids: readonly number[]): Promise<void> {
    if (this.server !== undefined) this.elections.reconnect(this.server, ids);
    return this.world.clock.sleep(5);
  }

  makeDurable(): Promise<void> {
    return this.world.clock.sleep(1);
  }

  setAside(): void {
    this.isDataCorrupt = false;
    this.#damage = undefined;
    if (this.#stored === undefined) return;
    this.#stored = undefined;
    this.world.disk.remove(PATH);
    this.world.disk.syncDirectoryNow(SERVER_DIRECTORY);
  }

  async changeVoters(voters: readonly Voter[], version: number): Promise<void> {
    await this.world.clock.sleep(this.world.random.below(50));
    this.elections.changeVoters(this.#quorum(), voters, version);
  }

  blockedPorts({ address }: Pick<Voter, "address">): Promise<number[]> {
    return Promise.resolve(this.firewall.get(address) ?? []);
  }

  newCertificate(): QuorumCertificate {
    const certificate = this.world.random.uuid();
    return { certificate, key: `key of ${certificate}` };
  }

  async #open(): Promise<Session> {
    await this.world.clock.sleep(1);
    return new VoterSession(this, this.#quorum());
  }

  #quorum(): Quorum {
    const quorum = this.elections.servingQuorum(this.server);
    if (quorum === undefined) throw new CoordinatorError("connection-loss", "/", "ZooKeeper does not serve");
    return quorum;
  }
}

class VoterSession extends SessionBase implements Client {
  override readonly id: string;
  readonly #watches = new Watches();
  readonly #observe = () => this.zooKeeper.process.alive ? this.#followServer() : this.#forget();

  constructor(private readonly zooKeeper: SimZooKeeper, private readonly quorum: Quorum) {
    super(zooKeeper.world.log);
    this.id = zooKeeper.elections.newSessionId();
    quorum.clients.set(this, zooKeeper.process.scheduler.nowMs);
    zooKeeper.elections.observers.add(this.#observe);
  }

  server(): Server | undefined {
    return this.state === "closed" ? undefined : this.zooKeeper.server;
  }

  changed(changes: readonly Change[]): void {
    for (const callback of changes.flatMap((change) => this.#watches.takeFor(change))) {
      this.zooKeeper.world.clock.after(1, callback);
    }
  }

  override async close(): Promise<void> {
    if (this.#isServed()) this.zooKeeper.elections.endSession(this.quorum, this);
    this.become("closed");
    this.#forget();
    await this.zooKeeper.world.clock.sleep(1);
  }

  protected override async carryOut(operation: TreeOperation): Promise<string> {
    const [result] = await this.#call(() =>
      this.zooKeeper.elections.commit(this.quorum, this.id, [operation])
    );
    return result!.path;
  }

  protected override async carryOutAll(operations: readonly TreeOperation[]): Promise<void> {
    await this.#call(() => this.zooKeeper.elections.commit(this.quorum, this.id, operations));
  }

  protected override read(path: string, changed?: () => void): Promise<NodeData | undefined> {
    return this.#call(() => {
      if (changed) this.#watches.add("node", path, changed);
      return this.quorum.tree.read(path);
    });
  }

  protected override list(path: string, changed?: () => void): Promise<string[]> {
    return this.#call(() => {
      const names = this.quorum.tree.children(path);
      if (names === undefined) throw new CoordinatorError("no-node", path);
      if (changed) this.#watches.add("children", path, changed);
      return names;
    });
  }

  async #call<T>(handle: () => T): Promise<T> {
    await this.zooKeeper.world.clock.sleep(1);
    if (!this.#isServed()) throw new CoordinatorError("connection-loss", "/", "ZooKeeper does not serve");
    return handle();
  }

  #isServed(): boolean {
    const { elections, server } = this.zooKeeper;
    return elections.servingQuorum(server) === this.quorum && this.quorum.clients.has(this);
  }

  /** The process learns of the change with its next event. */
  #followServer(): void {
    const isRefused = this.zooKeeper.server?.quorum !== undefined;
    const state = this.#isServed() ? "connected" : isRefused ? "expired" : "suspended";
    if (state === this.state || this.zooKeeper.process.paused) return;
    if (state === "expired") this.#forget();
    this.zooKeeper.world.clock.after(0, () => this.become(state));
  }

  #forget(): void {
    this.zooKeeper.elections.observers.delete(this.#observe);
  }
}
