/** This machine's server of the ZooKeeper ensemble that the machines of `--peers` make among themselves. */

import { existsSync } from "@std/fs";
import { lookup } from "node:dns/promises";
import { readdirSync, rmSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { addressBeside, ensembleMemberOf, lineOf, parseVoters, type Peers } from "./addresses.ts";
import { JavaProcess } from "./java_process.ts";
import { probePort } from "./port_probe.ts";
import type { Plan } from "../plan.ts";
import { newKeyPair, selfIssuer, signCertificate } from "../../cert/sign.ts";
import { type ServerWorld, zookeeper } from "../../servers.ts";
import { isFree } from "../../up/cluster.ts";
import { type EnsembleMember, type Properties, writeConfiguration } from "../../zookeeper/configuration.ts";
import { type JavaCommand, javaCommand } from "../../zookeeper/java.ts";
import type { Coordinator } from "../../../core/coordination/coordinator.ts";
import { reconfigure } from "../../../core/coordination/zookeeper_reconfig.ts";
import { secretOf } from "../../../core/membership/secret_switch.ts";
import type {
  LocalZooKeeper,
  QuorumCertificate,
  Setup,
  VoterList,
} from "../../../core/membership/zookeeper.ts";
import { isLoopback, joinAddress, splitAddress } from "../../../core/platform/address.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { tokenOfPassword } from "../../../core/platform/password.ts";
import type { Address, Clock } from "../../../core/platform/ports.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import type { Voter } from "../../../proto/gen/kv/v1/peers.ts";

/** The ZooKeeper of a killed server may hold its ports for a moment. */
const PORT_WAIT_MS = 3000;
const PORT_POLL_MS = 100;

/** A failover needs a leader, which may have been on the dead machine. It is missed after 600 ms, as an owner is. */
const TIMING: Properties = { tickTime: 200, syncLimit: 3, initLimit: 50, maxSessionTimeout: 60_000 };

/** An ensemble with a generation. Closing a TLS socket can block while its peer is cut off, and so delay an election. */
const RECONFIGURABLE: Properties = {
  "standaloneEnabled": false,
  "reconfigEnabled": true,
  "leader.closeSocketAsync": true,
  "learner.closeSocketAsync": true,
};

/** Below its directory: the snapshots and the log. */
const DATA_PATH = "data/version-2";
/** ZooKeeper saves each list of voters under this name and its version, in hexadecimal. */
const LIST_PREFIX = "zoo.cfg.dynamic.";

const QUORUM_NAME = "kv-quorum";
/** The quorum's certificate is never renewed, and holds whatever the machines' clocks say. */
const QUORUM_VALIDITY = { notBeforeMs: 0, notAfterMs: Date.UTC(2200, 0) };

/** What is settled once, at the start of kv. */
interface Prepared {
  readonly command: JavaCommand;
  readonly coordinator: Coordinator;
  /** With the host at which kv connects to it. */
  readonly own: EnsembleMember;
  /** That of the server's latest start. Undefined with TLS, and in an ensemble of 0.4 without a password. */
  readonly login: { current: string | undefined };
  readonly listensEverywhere: boolean;
}

export class JavaZooKeeper implements LocalZooKeeper {
  readonly coordinator: Coordinator;
  readonly #directory: string;
  #process: JavaProcess | undefined;

  private constructor(
    private readonly plan: Plan,
    private readonly peers: Peers,
    private readonly world: ServerWorld,
    private readonly prepared: Prepared,
  ) {
    this.coordinator = prepared.coordinator;
    this.#directory = directoryOf(plan);
    // It reads the renewed certificate when it is started again.
    world.certificates?.onChange(() => void this.stop());
  }

  /** Checks that a server can run, and starts none yet. */
  static async prepare(plan: Plan, peers: Peers, world: ServerWorld): Promise<JavaZooKeeper> {
    const { config } = plan;
    const command = await javaCommand(directoryOf(plan));
    const member = ensembleMemberOf({ id: 0, address: addressBeside(peers.self, "node") });
    await awaitFreePorts(peers.listenHost, member.ports, world.clock);
    const own = { ...member, host: peers.listenHost === member.host ? member.host : "127.0.0.1" };
    const login: Prepared["login"] = { current: undefined };
    const coordinator = await zookeeper(
      { ...config, zk: [clientAddressOf(own)] },
      world,
      () => login.current,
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
    const data = `${this.#directory}/${DATA_PATH}`;
    const snapshots = namesIn(data).filter((name) => name.startsWith("snapshot."));
    return snapshots.some((name) => (statSync(`${data}/${name}`, { throwIfNoEntry: false })?.size ?? 0) > 0);
  }

  savedVoters(): VoterList | undefined {
    const suffixes = namesIn(this.#directory)
      .filter((name) => name.startsWith(LIST_PREFIX))
      .map((name) => name.slice(LIST_PREFIX.length));
    const versions = suffixes.filter((suffix) => /^[\da-f]+$/.test(suffix)).map((hex) => parseInt(hex, 16));
    const version = Math.max(0, ...versions);
    if (version === 0) return undefined;
    return { voters: parseVoters(Deno.readTextFileSync(this.#listPath(version)), this.peers), version };
  }

  start({ id, list, certificate, isFounder }: Setup): void {
    const { plan, world: { certificates, log }, prepared: { command, own, login, listensEverywhere } } = this;
    const directory = this.#directory;
    // A server that has waited without data leaves files behind with which it cannot start again.
    if (!this.hasData()) rmSync(directory, { recursive: true, force: true });
    const secret = certificate === undefined ? tokenOfPassword(plan.password) : secretOf(certificate);
    login.current = certificates === undefined && secret !== undefined ? `kv:${secret}` : undefined;
    const isSaved = list.version > 0;
    const local = {
      ...own,
      id,
      directory,
      tls: certificates && resolve(plan.config.tls),
      quorum: certificate,
    };
    const path = writeConfiguration(local, isSaved ? [] : list.voters.map(ensembleMemberOf), {
      ...TIMING,
      ...superuser(certificates?.subject, login.current),
      ...certificate && RECONFIGURABLE,
      ...isSaved && { dynamicConfigFile: this.#listPath(list.version) },
      "quorumListenOnAllIPs": listensEverywhere,
      // A server without data then takes no part in elections, unless it finds the file `initialize`.
      "db.autocreate": false,
      // After a disk was rolled back, two servers can have different changes under one number. A follower that
      // fetched only the later changes would then keep another tree for good. The whole tree is only some kilobytes.
      "forceSnapshotSync": true,
    });
    if (isFounder) Deno.writeTextFileSync(`${directory}/data/initialize`, "");
    this.#process = new JavaProcess(command, path, log);
  }

  async stop(): Promise<void> {
    await this.#process?.kill();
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

  /** The data that was set aside last stays, for whoever investigates. kv never reads it. */
  setAside(): void {
    const aside = `${this.#directory}.aside`;
    if (this.hasData()) {
      rmSync(aside, { recursive: true, force: true });
      Deno.renameSync(this.#directory, aside);
    }
    rmSync(this.#directory, { recursive: true, force: true });
    this.world.disk.syncDirectoryNow(this.plan.directory);
  }

  changeVoters(voters: readonly Voter[], version: number): Promise<void> {
    const { own, login } = this.prepared;
    const options = {
      ...this.world,
      sessionTimeoutMs: this.plan.config.sessionTimeoutMs,
      login: () => login.current,
    };
    return reconfigure(options, clientAddressOf(own), voters.map(lineOf), version);
  }

  async blockedPorts(voter: Voter): Promise<number[]> {
    const { host, ports: [, quorumPort, electionPort] } = ensembleMemberOf(voter);
    const ports = [quorumPort!, electionPort!];
    const states = await Promise.all(ports.map((port) => probePort(host, port, this.world.clock)));
    // Only the leader listens at its quorum port.
    return ports.filter((port, i) =>
      states[i] === "blocked" || states[i] === "refused" && port === electionPort
    );
  }

  newCertificate(): QuorumCertificate {
    const keys = newKeyPair();
    const request = { commonName: QUORUM_NAME, names: [QUORUM_NAME], publicKey: keys.publicKey };
    return {
      certificate: signCertificate({ ...request, ...QUORUM_VALIDITY }, selfIssuer(QUORUM_NAME, keys)),
      key: keys.privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    };
  }

  #listPath(version: number): string {
    return `${this.#directory}/${LIST_PREFIX}${version.toString(16)}`;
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

/** ZooKeeper's quorum and election ports can listen at the advertised host, or on all interfaces, and nowhere else. */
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

/** kv is let in whatever the ACLs say, so that its secret or certificate can change. */
function superuser(subject: string | undefined, login: string | undefined): Properties {
  if (subject !== undefined) {
    return { "X509AuthenticationProvider.superUser": subject.split(", ").reverse().join() };
  }
  if (login === undefined) return { skipACL: "yes" };
  return {
    "DigestAuthenticationProvider.superDigest": `kv:${Uint8Array.fromHex(sha1Hex(login)).toBase64()}`,
  };
}
