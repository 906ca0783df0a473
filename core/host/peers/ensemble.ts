/** This machine's server of the ZooKeeper ensemble that the machines of `--peers` make among themselves. */

import { existsSync } from "@std/fs";
import { lookup } from "node:dns/promises";
import { readdirSync, rmSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { addressBeside, ensembleMemberOf, lineOf, type Peers } from "./addresses.ts";
import { displaceVoter } from "./election_port.ts";
import { JavaProcess } from "./java_process.ts";
import { probePort } from "./port_probe.ts";
import { VoterLists } from "./voter_lists.ts";
import { portBeside, redisPortBeside } from "../../platform/server_ports.ts";
import type { Plan } from "../server/plan.ts";
import { type ServerWorld, zookeeper } from "../world.ts";
import { type EnsembleMember, type Properties, writeConfiguration } from "../zookeeper/configuration.ts";
import { type JavaCommand, javaCommand } from "../zookeeper/java.ts";
import { newQuorumCertificate } from "../zookeeper/quorum_certificate.ts";
import type { Coordinator } from "../../coordination/coordinator.ts";
import type { ZooKeeperOptions } from "../../coordination/zookeeper.ts";
import { digestLogin } from "../../coordination/zookeeper_connection.ts";
import { reconfigure } from "../../coordination/zookeeper_reconfig.ts";
import { secretOf } from "../../membership/secret_switch.ts";
import type { LocalZooKeeper, QuorumCertificate, Setup, VoterList } from "../../membership/zookeeper.ts";
import { isLoopback, joinAddress, splitAddress } from "../../platform/address.ts";
import { KvError, messageOf, quietly } from "../../platform/errors.ts";
import { tokenOfPassword } from "../../platform/password_hash.ts";
import type { Address, Clock } from "../../platform/ports.ts";
import { sha1Hex } from "../../platform/sha1.ts";
import { isFree } from "../../rpc/port_trial.ts";
import type { Voter } from "../../../proto/gen/kv/v1/peers.ts";

/** How long to wait for ZooKeeper's ports to be free. The ZooKeeper of a killed server may hold them for a moment. */
const PORT_WAIT_MS = 3000;
const PORT_POLL_MS = 100;

/**
 * ZooKeeper's short time limits. They detect the loss of ZooKeeper's leader after 600 ms, as fast as kv detects that of
 * a slot's owner. A failover needs a leader, and both may have been on the dead machine.
 */
const SHORT_LIMITS: Properties = {
  tickTime: 200,
  syncLimit: 3,
  initLimit: 50,
  maxSessionTimeout: 60_000,
  // A machine that can only send may win an election. By default the others would try to reach it for `initLimit`.
  connectToLearnerMasterLimit: 4,
};

/**
 * ZooKeeper's long time limits: 5 s to acknowledge or to connect, and 30 s to join a leader. The tick stays, so servers
 * with different limits work together, and sessions keep their timeouts.
 */
const LONG_LIMITS: Properties = {
  ...SHORT_LIMITS,
  syncLimit: 25,
  initLimit: 150,
  connectToLearnerMasterLimit: 25,
};

/**
 * The properties of an ensemble whose voters can change. Sockets close asynchronously, because closing a TLS socket can
 * block while its peer is cut off, and so delay an election.
 */
const RECONFIGURABLE: Properties = {
  "standaloneEnabled": false,
  "reconfigEnabled": true,
  "leader.closeSocketAsync": true,
  "learner.closeSocketAsync": true,
};

/** The property with which a leader without TLS can make the ACLs for the clients of a follower that has it. */
const KNOWS_CERTIFICATES: Properties = {
  "authProvider.x509": "org.apache.zookeeper.server.auth.X509AuthenticationProvider",
};

/** The path of ZooKeeper's snapshots and log, relative to its directory. */
const DATA_PATH = "data/version-2";
/** The timeout of a trial start of ZooKeeper. On an overloaded machine, Java is very slow to start. */
const TRIAL_MS_MAX = 45_000;

/** The facts about the local ZooKeeper that are determined once, when kv starts. */
interface Prepared {
  readonly command: JavaCommand;
  readonly coordinator: Coordinator;
  /** This machine's member of the ensemble, with the host at which kv connects to it. */
  readonly own: EnsembleMember;
  /**
   * The login for ZooKeeper's latest start. It is undefined with TLS, and in an ensemble of release 0.4 without a
   * password.
   */
  readonly login: {
    secret: string | undefined;
    /** Whether that start was without TLS. In the transition to TLS, ZooKeeper gets it only at the end. */
    isPlain: boolean;
  };
  readonly listensEverywhere: boolean;
}

export class JavaZooKeeper implements LocalZooKeeper {
  readonly coordinator: Coordinator;
  readonly #directory: string;
  readonly #lists: VoterLists;
  #process: JavaProcess | undefined;
  /** The quorum certificate with which the ZooKeeper process was started. */
  #certificate: QuorumCertificate | undefined;
  #trialProcess: JavaProcess | undefined;
  /** The ZooKeeper process that was last seen to have data. A running process never deletes all of its data. */
  #withData: JavaProcess | undefined;

  private constructor(
    private readonly plan: Plan,
    private readonly peers: Peers,
    private readonly world: ServerWorld,
    private readonly prepared: Prepared,
  ) {
    this.coordinator = prepared.coordinator;
    this.#directory = directoryOf(plan);
    this.#lists = new VoterLists(world.disk, world.clock, this.#directory, peers);
    // ZooKeeper reads the renewed certificate when it is started again.
    world.certificates?.onChange(() => void this.stop());
  }

  /** Checks that a ZooKeeper server can run on this machine, but does not start it yet. */
  static async prepare(plan: Plan, peers: Peers, world: ServerWorld): Promise<JavaZooKeeper> {
    const { config } = plan;
    const command = await javaCommand(directoryOf(plan));
    const member = ensembleMemberOf({ id: 0, address: addressBeside(peers.self, "node") });
    await awaitFreePorts(peers.listenHost, member.ports, world.clock);
    const own = { ...member, host: peers.listenHost === member.host ? member.host : "127.0.0.1" };
    const login: Prepared["login"] = { secret: undefined, isPlain: false };
    const coordinator = await zookeeper(
      { ...config, zk: [clientAddressOf(own)] },
      world,
      loginOptions(login),
    );
    const listensEverywhere = await mustListenEverywhere(plan, peers);
    return new JavaZooKeeper(plan, peers, world, { command, coordinator, own, login, listensEverywhere });
  }

  get isRunning(): boolean {
    return this.#process?.isRunning ?? false;
  }

  get output(): string {
    return this.#process?.lastLines.join("\n") ?? "";
  }

  hasData(): boolean {
    if (this.isRunning && this.#withData === this.#process) return true;
    const data = `${this.#directory}/${DATA_PATH}`;
    const snapshots = namesIn(data).filter((name) => name.startsWith("snapshot."));
    const sizeOf = (name: string) => statSync(`${data}/${name}`, { throwIfNoEntry: false })?.size ?? 0;
    const hasData = snapshots.some((name) => sizeOf(name) > 0);
    if (hasData) this.#withData = this.#process;
    return hasData;
  }

  savedVoters(): VoterList | undefined {
    return this.#lists.newest;
  }

  damage(): string | undefined {
    this.#lists.forget();
    return this.#lists.damage;
  }

  start(setup: Setup): void {
    const { plan, world: { certificates }, prepared: { login } } = this;
    const { certificate } = setup;
    // A server that has waited without data leaves files behind with which it cannot start again.
    if (!this.hasData()) rmSync(this.#directory, { recursive: true, force: true });
    this.#lists.forget();
    const secret = certificate === undefined ? tokenOfPassword(plan.password) : secretOf(certificate);
    login.isPlain = certificates === undefined || certificates.transition?.hasEnded === false;
    login.secret = login.isPlain ? secret : undefined;
    this.#certificate = certificate;
    this.#process = this.#run(this.#directory, setup);
  }

  /** Probes the election port, which is the last that ZooKeeper opens. */
  async isListening(): Promise<boolean> {
    const { host, port } = this.#electionPort;
    return await probePort(host, port, this.world.clock) === "open";
  }

  async trial(): Promise<string | undefined> {
    const directory = `${this.#directory}.trial`;
    try {
      rmSync(directory, { recursive: true, force: true });
      await this.#runUntilListening(directory);
      return undefined;
    } catch (error) {
      return messageOf(error);
    } finally {
      await this.#trialProcess?.kill();
      quietly(() => rmSync(directory, { recursive: true, force: true }));
    }
  }

  /** Runs a trial ZooKeeper until it listens. It never serves, since it has no data and nobody has its certificate. */
  async #runUntilListening(directory: string): Promise<void> {
    const { peers, world: { clock }, prepared: { own } } = this;
    await awaitFreePorts(peers.listenHost, own.ports, clock);
    const voter = { id: 1, address: addressBeside(peers.self, "node") };
    const list = { voters: [voter], version: 0 };
    const setup = {
      id: voter.id,
      list,
      certificate: this.newCertificate(),
      isFounder: false,
      isPatient: false,
    };
    const process = this.#trialProcess = this.#run(directory, setup);
    const untilMs = clock.monotonicMs() + TRIAL_MS_MAX;
    while (!await this.isListening()) {
      if (!process.isRunning) throw new Error(process.lastLines.join(" ") || "Java ends without a message");
      if (clock.monotonicMs() >= untilMs) {
        throw new Error(`it has not started within ${TRIAL_MS_MAX / 1000} s`);
      }
      await clock.sleep(PORT_POLL_MS);
    }
  }

  #run(directory: string, { id, list, certificate, isFounder, isPatient }: Setup): JavaProcess {
    const { plan, world: { log }, prepared: { command, own, login, listensEverywhere } } = this;
    const certificates = login.isPlain ? undefined : this.world.certificates;
    const isSaved = list.version > 0;
    const local = {
      ...own,
      id,
      directory,
      tls: certificates && resolve(plan.config.tls),
      quorum: certificate,
    };
    const path = writeConfiguration(local, isSaved ? [] : list.voters.map(ensembleMemberOf), {
      ...isPatient ? LONG_LIMITS : SHORT_LIMITS,
      ...superuser(certificates?.subject, login.secret && digestLogin(login.secret)),
      ...this.world.certificates && KNOWS_CERTIFICATES,
      ...certificate && RECONFIGURABLE,
      ...isSaved && { dynamicConfigFile: this.#lists.pathOf(list.version) },
      "quorumListenOnAllIPs": listensEverywhere,
      // A server without data then takes no part in elections, unless it finds the file `initialize`.
      "db.autocreate": false,
      // After a disk was rolled back, two servers can have different changes under one number. A follower that
      // fetched only the later changes would then keep another tree for good. The whole tree is only some kilobytes.
      "forceSnapshotSync": true,
    });
    if (isFounder) Deno.writeTextFileSync(`${directory}/data/initialize`, "", { mode: 0o600 });
    return new JavaProcess(command, path, log);
  }

  async stop(): Promise<void> {
    await this.#process?.kill();
    await this.#trialProcess?.kill();
  }

  /** Makes ZooKeeper renew its election connections to these voters. An ensemble of release 0.4 is left as it is. */
  async reconnect(ids: readonly number[]): Promise<void> {
    const certificate = this.#certificate;
    if (certificate === undefined) return;
    await Promise.all(ids.map((id) => displaceVoter(this.#electionPort, id, certificate, this.world.clock)));
  }

  get #electionPort(): { readonly host: string; readonly port: number } {
    const { own, listensEverywhere } = this.prepared;
    return {
      host: listensEverywhere ? "127.0.0.1" : splitAddress(this.peers.self).host,
      port: own.ports[2]!,
    };
  }

  async makeDurable(): Promise<void> {
    const { disk } = this.world;
    const data = `${this.#directory}/${DATA_PATH}`;
    for (const name of namesIn(data).filter((name) => name.startsWith("snapshot."))) {
      const file = disk.open(`${data}/${name}`, "never");
      await file.sync().finally(() => file.close());
    }
    for (const path of [data, `${this.#directory}/data`, this.#directory, this.plan.directory]) {
      await disk.syncDirectory(path);
    }
  }

  /**
   * Moves ZooKeeper's data to a `.aside` directory, replacing an earlier one. It stays there for whoever investigates,
   * and kv never reads it.
   */
  setAside(): void {
    const aside = `${this.#directory}.aside`;
    if (this.hasData()) {
      rmSync(aside, { recursive: true, force: true });
      Deno.renameSync(this.#directory, aside);
    }
    rmSync(this.#directory, { recursive: true, force: true });
    this.#lists.forget();
    this.world.disk.syncDirectoryNow(this.plan.directory);
  }

  changeVoters(voters: readonly Voter[], version: number): Promise<void> {
    const { own, login } = this.prepared;
    const options = {
      ...this.world,
      sessionTimeoutMs: this.plan.config.sessionTimeoutMs,
      ...loginOptions(login),
    };
    return reconfigure(options, clientAddressOf(own), voters.map(lineOf), version);
  }

  async blockedPorts({ address }: Pick<Voter, "address">, isVoting: boolean): Promise<number[]> {
    const { host, port } = splitAddress(address);
    const redisPort = redisPortBeside(port, "node");
    // A master listens before its node does. Only ZooKeeper's leader listens at its quorum port.
    const mustListen = { master: true, quorum: false, election: isVoting };
    const blocked = await Promise.all((["master", "quorum", "election"] as const).map(async (kind) => {
      const port = portBeside(redisPort, kind);
      const state = await probePort(host, port, this.world.clock);
      return state === "blocked" || (state === "refused" && mustListen[kind]) ? [port] : [];
    }));
    return blocked.flat();
  }

  newCertificate(): QuorumCertificate {
    return newQuorumCertificate();
  }
}

function directoryOf(plan: Plan): string {
  return `${plan.directory}/zookeeper`;
}

function clientAddressOf({ host, ports }: EnsembleMember): Address {
  return joinAddress({ host, port: ports[0]! });
}

function namesIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

async function awaitFreePorts(host: string, ports: readonly number[], clock: Clock): Promise<void> {
  const untilMs = clock.monotonicMs() + PORT_WAIT_MS;
  for (const port of ports) {
    while (!isFree(joinAddress({ host, port }))) {
      if (clock.monotonicMs() >= untilMs) {
        const what = `ZooKeeper's port ${port} is taken`;
        throw new KvError("refused", `${what}. Stop what uses it, or move it with another --port`);
      }
      await clock.sleep(PORT_POLL_MS);
    }
  }
}

/**
 * Whether ZooKeeper's quorum and election ports must listen on all interfaces. Their only alternative is the advertised
 * host.
 */
async function mustListenEverywhere({ io }: Plan, { self, listenHost }: Peers): Promise<boolean> {
  const { host, port } = splitAddress(self);
  if (listenHost === host) return false;
  if (/^[0:.]+$/.test(listenHost)) return true;
  if (isLoopback(self) && isLoopback(joinAddress({ host: listenHost, port }))) return false;
  const resolved = await lookup(host, { all: true }).catch(() => []);
  if (resolved.some(({ address }) => address === listenHost)) return false;
  io.err(
    `warning: the advertised ${host} is not the bound ${listenHost}, so ZooKeeper's quorum and election ports ` +
      "listen on all interfaces",
  );
  return true;
}

/**
 * Returns the properties that let kv into ZooKeeper whatever the ACLs say, so that its secret or certificate can
 * change.
 */
function superuser(subject: string | undefined, login: string | undefined): Properties {
  if (subject !== undefined) {
    return { "X509AuthenticationProvider.superUser": subject.split(", ").reverse().join() };
  }
  if (login === undefined) return { skipACL: "yes" };
  return {
    "DigestAuthenticationProvider.superDigest": `kv:${Uint8Array.fromHex(sha1Hex(login)).toBase64()}`,
  };
}

function loginOptions(login: Prepared["login"]): Pick<ZooKeeperOptions, "login" | "isPlain"> {
  return {
    login: {
      secrets: () => login.secret === undefined ? [] : [login.secret],
      isRequired: () => login.secret !== undefined,
    },
    isPlain: () => login.isPlain,
  };
}
