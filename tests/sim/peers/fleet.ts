/** Simulated machines of `kv server --peers`, a client that writes to them, and what an operator can do. */

import type { Client } from "../../../core/client/api.ts";
import { createClient } from "../../../core/client/client.ts";
import { type Health, healthOf } from "../../../core/health/health.ts";
import type { Config } from "../../../core/platform/config.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { type KeyLayout, layoutOfShards } from "../../../core/platform/limits.ts";
import type { World } from "../../../core/platform/ports.ts";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import { idleWorld, Machine, MachineDisk, type Surroundings } from "../machine.ts";
import { quietPlan } from "../plan.ts";
import { RedisClient } from "../transactions/redis_client.ts";
import { Prober } from "../verdict/probe.ts";
import { PowerFailed } from "../world/crashing_disk.ts";
import { SimEnsemble } from "../world/ensemble.ts";
import { SimNetwork } from "../world/network.ts";
import { SeededRandom } from "../world/random.ts";
import { Scheduler } from "../world/scheduler.ts";
import { SimSockets } from "../world/sockets.ts";
import { Elections } from "./elections.ts";
import { redisAddress } from "./redis_port.ts";
import { type Directives, nodeAddress, SimServer } from "./server.ts";
import { SERVER_DIRECTORY, SimZooKeeper, ZOOKEEPER_NAME } from "./zookeeper.ts";
import { Onlooker } from "../onlooker.ts";

/** A machine, and the flags of its next start. */
export interface Host {
  readonly machine: Machine<SimServer>;
  address: string;
  peers: readonly string[];
  directives: Directives;
  zone?: string;
}

const WRITE_PAUSE_MS = 200;
const WRITE_TIMEOUT_MS = 2000;
const STATUS_PAUSE_MS = 1000;
const OPEN_WITHIN_MS = 60_000;

export class Fleet {
  readonly random: SeededRandom;
  readonly config: Config;
  readonly around: Surroundings;
  readonly hosts: Host[] = [];
  readonly violations: string[] = [];
  /** The keys whose writes were acknowledged. */
  readonly acknowledged: string[] = [];
  failedWrites = 0;
  /** The redis.conf of the machines that are added from now on. */
  directives: Directives = {};
  /** Called with each line that a machine logs. */
  onLine: (machine: string, text: string) => void = () => {};
  readonly elections: Elections;
  /** The world of the application and the operator, whom no fault hits. */
  readonly #outside: World;
  #keys = 0;
  #stopWriting: () => void = () => {};

  constructor(seed: number, config: Partial<Config> = {}, onTrace?: (line: string) => void) {
    const random = this.random = new SeededRandom(`peers ${seed}`);
    this.config = quietPlan({ config: { msn: 1, minInSync: 2, ...config } }).config;
    const scheduler = new Scheduler(random.fork("order"));
    const trace = (text: string) => onTrace?.(`${scheduler.nowMs.toFixed().padStart(7)} ${text}`);
    const violated = (what: string) => {
      trace(`VIOLATION: ${what}`);
      this.violations.push(what);
    };
    scheduler.onError = (error) =>
      error instanceof PowerFailed || violated(`uncaught: ${(error as Error).stack}`);
    this.around = {
      scheduler,
      network: new SimNetwork(scheduler, random.fork("network")),
      // A machine is given a coordinator of this kind, but these programs use their own.
      ensemble: new SimEnsemble(scheduler, random.fork("unused")),
      trace,
      isTraced: false,
      count: () => {},
      violated,
      said: (machine, _, text) => this.onLine(machine, text),
      dying: () => {},
      clockSkew: 0.001,
      wallApartMs: 2000,
      timerLateMsMax: 2,
    };
    this.elections = new Elections(this.around);
    this.#outside = idleWorld(this.around, "outside", random.fork("outside"));
  }

  /** Scrapes, probes and asks the machines at random moments from now on. `passwords` are tried for INFO. */
  keepLooking(passwords: readonly string[]): void {
    const { scheduler, violated } = this.around;
    const servers = () => this.hosts.flatMap(({ machine }) => machine.program?.parts ?? []);
    const onlooker = new Onlooker({ scheduler, servers, violated }, this.random.fork("onlooker"));
    onlooker.start();
    const ports = () => this.hosts.map(({ address }) => redisAddress(address));
    void onlooker.keepAsking(this.#outside, ports, passwords.map((password) => ["AUTH", password]));
  }

  /** Adds empty machines that have each other and `others` as peers. They do not run yet. */
  add(addresses: readonly string[], others: readonly Host[] = []): Host[] {
    return addresses.map((address) => {
      const name = `machine${this.hosts.length + 1}`;
      const machine = new Machine(
        this.around,
        name,
        this.random.fork(name),
        undefined,
        (world): SimServer => {
          const zooKeeper = new SimZooKeeper(
            this.elections,
            world,
            machine.process!,
            nodeAddress(host.address),
            () => machine.disk!.syncDelayMs,
          );
          return new SimServer(
            world,
            zooKeeper,
            { ...this.config, zone: host.zone ?? this.config.zone },
            host,
          );
        },
      );
      const peers = [...addresses, ...others.map((other) => other.address)];
      const host: Host = { machine, address, peers, directives: this.directives };
      this.hosts.push(host);
      this.wipe(host);
      return host;
    });
  }

  /** Adds three machines, and waits until they are a healthy cluster. */
  async found(): Promise<[Host, Host, Host]> {
    const hosts = this.add(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    for (const { machine } of hosts) machine.start();
    await this.untilHealthy(hosts);
    return hosts as [Host, Host, Host];
  }

  wipe({ machine }: Host): void {
    machine.kill("power");
    machine.putDisk(
      new MachineDisk(this.random.fork(`disk ${machine.name} ${machine.starts}`), false, () => {}),
    );
  }

  /** Stops the machine, and deletes these files of its server's directory. */
  remove({ machine }: Host, ...names: string[]): void {
    machine.kill("process");
    const disk = machine.disk!.copy();
    for (const path of names.map((name) => `${SERVER_DIRECTORY}/${name}`)) {
      if (disk.exists(path)) disk.remove(path);
    }
    if (disk.exists(SERVER_DIRECTORY)) disk.syncDirectoryNow(SERVER_DIRECTORY);
    machine.disk!.putBack(disk);
  }

  loseZooKeeperData(host: Host): void {
    this.remove(host, ZOOKEEPER_NAME);
  }

  /** Stops the machine, and leaves its directory as version 0.4 would have: without a generation or a list of voters. */
  makeLegacy(host: Host): void {
    this.remove(host, "member.json");
    this.#replaceVoterList(host, undefined);
  }

  /** Stops the machine, and leaves zeros in place of ZooKeeper's list of voters. */
  damageVoterList(host: Host): void {
    host.machine.kill("power");
    this.#replaceVoterList(host, 0);
  }

  #replaceVoterList(host: Host, list: 0 | undefined): void {
    const disk = host.machine.disk!.copy();
    if (!disk.exists(`${SERVER_DIRECTORY}/${ZOOKEEPER_NAME}`)) return;
    const stored = JSON.parse(
      new TextDecoder().decode(disk.content(`${SERVER_DIRECTORY}/${ZOOKEEPER_NAME}`)),
    );
    const content = new TextEncoder().encode(JSON.stringify({ ...stored, list }));
    replaceFileNow(disk, SERVER_DIRECTORY, ZOOKEEPER_NAME, content);
    host.machine.disk!.putBack(disk);
  }

  /** Cuts the machine off from all other machines. Clients still reach it. */
  isolate({ machine: { name } }: Host): void {
    for (const { machine: other } of this.hosts) {
      this.around.network.cut(name, other.name);
      this.around.network.cut(other.name, name);
    }
  }

  /** Loses the large packets between the machine and all other machines, as a wrong MTU does. */
  narrow({ machine: { name } }: Host): void {
    for (const { machine: other } of this.hosts) {
      if (other.name === name) continue;
      this.around.network.narrow(name, other.name);
      this.around.network.narrow(other.name, name);
    }
  }

  async pass(ms: number): Promise<void> {
    const { scheduler } = this.around;
    await scheduler.runUntil(() => false, scheduler.nowMs + ms);
  }

  /** Runs the simulation until the promise has settled. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    promise.finally(() => isSettled = true).catch(() => {});
    await this.around.scheduler.runUntil(() => isSettled, Infinity);
    return await promise;
  }

  /** Runs the work with a new client, as a command of kv does. */
  async withClient<T>(hosts: readonly Host[], work: (client: Client) => Promise<T>): Promise<T> {
    const client = this.#client(hosts);
    try {
      return await this.run(work(client));
    } finally {
      client.close();
    }
  }

  health(hosts: readonly Host[]): Promise<Health> {
    return this.withClient(hosts, async (client) => {
      const { ring, servers } = await client.status();
      return healthOf(ring, servers);
    });
  }

  /** How the verdict differs from what a client can do with the slots; undefined if it does not. */
  async wrongVerdict(hosts: readonly Host[]): Promise<string | undefined> {
    const prober = new Prober(
      this.#outside,
      hosts.map(({ address }) => nodeAddress(address)),
      this.config,
    );
    return (await this.run(prober.compare())).disagreement;
  }

  /** Resolves with the first status that satisfies `isDone`. */
  async untilStatus(
    hosts: readonly Host[],
    what: string,
    isDone: (health: Health) => boolean | Promise<boolean>,
    withinMs = 150_000,
  ): Promise<Health> {
    const untilMs = this.around.scheduler.nowMs + withinMs;
    for (;; await this.pass(STATUS_PAUSE_MS)) {
      const health = await this.health(hosts);
      if (await isDone(health)) return health;
      if (this.around.scheduler.nowMs < untilMs) continue;
      throw new Error(`the status does not become ${what}: ${JSON.stringify(health.problems)}`);
    }
  }

  async untilHealthy(hosts: readonly Host[]): Promise<void> {
    await this.untilStatus(hosts, "healthy", ({ state }) => state === "healthy");
  }

  /** Waits until the machine serves Redis clients. */
  async untilOpen({ address, machine }: Host): Promise<void> {
    const { scheduler } = this.around;
    const isOpen = () => machine.program?.port.isOpen === true;
    await scheduler.runUntil(isOpen, scheduler.nowMs + OPEN_WITHIN_MS);
    if (!isOpen()) throw new Error(`the Redis port of ${address} does not open`);
  }

  /** Sends Redis commands over one connection. An error is returned as its text. */
  async ask(host: Host, ...commands: string[]): Promise<unknown[]> {
    await this.untilOpen(host);
    const redis = new RedisClient(new SimSockets(this.#outside), redisAddress(host.address));
    const replies: unknown[] = [];
    for (const command of commands) {
      replies.push(await this.run(redis.send(...command.split(" ")).catch(messageOf)));
    }
    redis.close();
    return replies;
  }

  async recover(survivor: Host): Promise<void> {
    await this.withClient([survivor], async ({ admin }) => {
      const request = { isConfirmed: false, missing: [], isAlone: false, by: "the operator" };
      const { missing } = await admin.recover(request);
      await admin.recover({ ...request, isConfirmed: true, missing });
    });
  }

  /** Writes a new key. Resolves with whether that was acknowledged in time. */
  async write(hosts: readonly Host[], withinMs = 60_000): Promise<boolean> {
    const { scheduler } = this.around;
    const untilMs = scheduler.nowMs + withinMs;
    while (!await this.withClient(hosts, (client) => this.#put(client))) {
      if (scheduler.nowMs >= untilMs) return false;
      await this.pass(WRITE_PAUSE_MS);
    }
    return true;
  }

  /** Writes new keys all the time, until {@link stopWriting}. */
  async keepWriting(hosts: readonly Host[]): Promise<void> {
    this.stopWriting();
    const client = this.#client(hosts);
    let isStopped = false;
    this.#stopWriting = () => isStopped = true;
    while (!isStopped) {
      await this.#put(client);
      await this.#outside.clock.sleep(WRITE_PAUSE_MS);
    }
    client.close();
  }

  stopWriting(): void {
    this.#stopWriting();
  }

  /** The acknowledged keys that these machines do not serve. */
  lostKeys(hosts: readonly Host[]): Promise<string[]> {
    const keys = [...this.acknowledged];
    return this.withClient(hosts, async (client) => {
      const values = await Promise.all(keys.map((key) => client.get(key, { timeoutMs: 60_000 })));
      return keys.filter((_, i) => values[i] === undefined);
    });
  }

  async #put(client: Client): Promise<boolean> {
    const key = `key${++this.#keys}`;
    try {
      await client.put(key, "value", { timeoutMs: WRITE_TIMEOUT_MS });
      this.acknowledged.push(key);
      return true;
    } catch (error) {
      this.failedWrites++;
      this.around.trace(`${key} is not written: ${messageOf(error)}`);
      return false;
    }
  }

  #client(hosts: readonly Host[]): Client {
    return createClient({ ...this.#outside, masters: hosts.map(({ address }) => nodeAddress(address)) });
  }
}

/** A third of the seeds have 13 slots by FNV, and a sixth have two or three shards. The others have a single slot. */
export function layoutOfSeed(seed: number): KeyLayout {
  if (seed % 3 === 0) return { msn: 13, hash: "fnv1a32" };
  return layoutOfShards(seed % 12 === 7 ? 3 : seed % 12 === 11 ? 2 : 1);
}
