/** `kv server`: a master, a node and a Redis port in one process, and the order in which they start and stop. */

import { Directories } from "./directories.ts";
import { type FoundingOptions, foundUnlessPresent } from "./founding.ts";
import type { Coordination, Machine } from "./machine.ts";
import { type DeclaredMaxmemory, MaxmemoryDirectives } from "./maxmemory.ts";
import { type Connect, ringOf, type ServerParts, withClient } from "./parts.ts";
import { PsyncReplica, type Upstream } from "./replica.ts";
import { Started } from "./started.ts";
import type { DeclaredUsers } from "./users.ts";
import type { Credentials } from "../cluster/credentials.ts";
import { SECRET_BYTES } from "../cluster/secrets.ts";
import type { ArchiverHost, HostedArchiver } from "../master/archiving.ts";
import { Master } from "../master/master.ts";
import { DrainedError, MemberFiles } from "../membership/member_files.ts";
import { answerGreetings } from "../membership/survivor.ts";
import { DataNode } from "../node/data_node.ts";
import { joinAddress, splitAddress } from "../platform/address.ts";
import type { Config } from "../platform/config.ts";
import type { Address, Clock, Disk, World } from "../platform/ports.ts";
import { AUTOMATIC_LEVEL } from "../ring/features.ts";
import type { SetMaxmemoryRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Announcement, Launch } from "../../proto/gen/kv/v1/kv.ts";
import { withMigratedRing } from "../upgrade/ring.ts";
import type { PortRules } from "../../proto/gen/kv/v1/databases.ts";

/** How long one attempt to renew the machines' secret may take. */
const RENEWAL_MS = 60_000;
/** How long a standalone server waits for its ring's new level, before it serves at the old one. */
const LEVEL_WAIT_MS = 2000;
const LEVEL_POLL_MS = 5;

type ArchiverFactory = (host: ArchiverHost) => HostedArchiver;

/** The settings and ports of a server. `W` is the kind of world that the process has. */
export interface ServerOptions<W extends World> {
  readonly config: Config;
  /** kv's data directory, which contains those of the node and of the coordinator. */
  readonly directory: string;
  readonly credentials: Credentials;
  readonly machine: Machine;
  readonly users: DeclaredUsers;
  readonly maxmemory: DeclaredMaxmemory;
  /** The address that Sentinel clients are sent to. If it is undefined, they are sent to where they have asked. */
  readonly announcedAddress: Address | undefined;
  /** The memory of the host, which other servers may share. */
  readonly hostMemoryBytes?: number;
  /** The Kubernetes pod in which the server runs. */
  readonly pod?: Launch["pod"];

  readonly disk: Disk;
  /** Creates the ports of one part of the server, whose name appears in the log. */
  readonly worldOf: (name: "node" | "master") => Promise<W>;
  readonly connect: Connect;
  readonly tell: ServerParts["tell"];
  /** Makes the first changes in the directory. It is called when the checks have passed that can refuse the start. */
  readonly takeDirectory?: () => Promise<void>;
  readonly port: ClientPort<W>;
  readonly monitor?: Monitor;
  readonly archiverOf?: (world: W) => Promise<ArchiverFactory | undefined>;
  readonly sources?: Sources;
  readonly upstream?: Upstream;
}

/** The Redis port. */
export interface ClientPort<W> {
  readonly address: Address;
  readonly isOpen: boolean;
  /** What the other front ends tell their clients about this one. */
  readonly announcement: Announcement;
  /** Its rules that also bind `kv call`. */
  readonly rules?: PortRules;
  /** Starts listening. Clients get `-LOADING` until {@link openBeside}. */
  listen(): Promise<void>;
  /** Starts listening as `listen` does, unless {@link openBeside} follows soon. */
  listenSoon(): void;
  /** Begins to serve clients, as the front end beside this node. */
  openBeside(node: Address, world: W): Promise<void>;
  close(): Promise<void>;
}

/** The HTTP port, which reports on the parts of the server. */
export interface Monitor {
  open(): Promise<void>;
  add(part: Master | DataNode): void;
  close(): Promise<void>;
}

/** Where a new cluster gets its data from. */
export interface Sources extends Pick<FoundingOptions, "checkFounding"> {
  /**
   * The file of Redis that must be loaded before any client is served. It writes nothing.
   *
   * @throws KvError `refused`
   */
  pendingFile(): Promise<PendingFile | undefined>;
  /** Is called when the cluster has its data, just before the writes of clients make the files of Redis stale. */
  supersedeFiles(parts: ServerParts): Promise<void>;
  /** Resolves when the cluster has loaded the archive that its ring names. */
  finishRestore(parts: ServerParts, users: DeclaredUsers, signal: AbortSignal): Promise<void>;
}

export interface PendingFile {
  readonly path: string;
  load(parts: ServerParts): Promise<void>;
}

/** One server, from its start to its stop. The program and the simulation both run this class. */
export class Server<W extends World> {
  readonly #started = new Started();
  /** A promise that rejects if the server must end. A `DrainedError` means that the cluster no longer needs it. */
  readonly failed = this.#started.failed;
  #node: DataNode | undefined;
  #clock: Clock | undefined;

  constructor(private readonly options: ServerOptions<W>) {}

  /** The server's node, which is undefined early in the start. */
  get node(): DataNode | undefined {
    return this.#node;
  }

  /** Starts the server, and resolves when it serves clients. Whatever the outcome, {@link stop} must follow. */
  start(): Promise<ServerParts> {
    return Promise.race([this.failed, this.#start()]);
  }

  /** Stops all that has started, in reverse order. It may interrupt the start. */
  async stop(): Promise<void> {
    if (this.#clock !== undefined) this.#started.gracefulStop.begin(this.#clock);
    await this.#started.stop();
    await this.options.port.close();
  }

  async #start(): Promise<ServerParts> {
    const { directory, disk, machine: { isAlone }, port, sources, connect, tell } = this.options;
    new MemberFiles(disk, directory).checkNotDrained();
    const file = sources && await sources.pendingFile();
    if (file !== undefined) await port.listen();
    else if (!isAlone || disk.exists(this.#nodeDirectory)) port.listenSoon();
    const world = { ...await this.options.worldOf("node"), isAlone };
    this.#clock = world.clock;
    const { node, master } = await this.#startNode(world, file);
    const parts: ServerParts = {
      ...world,
      node,
      directory,
      tell,
      connect: (loader) => connect(node.address, loader),
    };
    await this.#fill(parts, file);
    if (sources !== undefined) await sources.supersedeFiles(parts);
    await raiseLevel(master, parts);
    this.#started.add(() => port.close());
    await port.openBeside(node.address, world);
    return parts;
  }

  get #nodeDirectory(): string {
    return `${this.options.directory}/node`;
  }

  /** Starts the coordinator, the master and the node. Resolves when the node is ready. */
  async #startNode(world: W, file: PendingFile | undefined): Promise<{ node: DataNode; master: Master }> {
    const { config, credentials, machine, machine: { isAlone }, monitor, sources } = this.options;
    const started = this.#started;
    const masterWorld = { ...await this.options.worldOf("master"), isAlone };
    const archiver = await this.options.archiverOf?.(masterWorld);
    using directories = await Directories.check(world, config, [this.#nodeDirectory]);
    if (monitor !== undefined) {
      await monitor.open();
      started.add(() => monitor.close());
    }
    await this.#checkUpstream(world);
    // The embedded coordinator writes to the directory. A machine's peers may still refuse it.
    if (isAlone) await this.options.takeDirectory?.();
    const joined = await machine.coordinate(started);
    const { peer } = joined;
    const hasOutsideCoordinator = !isAlone && peer === undefined;
    await directories.join(joined.coordinator, hasOutsideCoordinator ? "wait" : "refuse");
    if (!isAlone) await this.options.takeDirectory?.();
    const coordinator = withMigratedRing(joined.coordinator, config.root, world.log);
    const coordination = { ...joined, coordinator };
    if (directories.areNew && peer === undefined) {
      await foundUnlessPresent({
        config,
        random: world.random,
        coordinator,
        master: machine.master.address,
        checkFounding: sources?.checkFounding,
        redisFile: file?.path,
      });
    }
    const node: DataNode = this.#node = this.#newNode(world, coordination, () => master.address);
    const master = new Master({
      world: masterWorld,
      archiver,
      coordinator,
      config,
      credentials,
      sharedSecret: joined.sharedSecret,
      ...machine.master,
      gracefulStop: started.gracefulStop,
      holdsLevel: true,
      isBesideOwner: () => node.ownsAll,
      isBesideStraggler: () => node.isStraggler,
      renewSecret: (endId) => this.#renewSecret(world, coordination, endId),
      silences: () => node.silences,
      policy: isAlone ? undefined : { hasVoters: peer !== undefined },
    });
    for (const part of [master, node]) {
      monitor?.add(part);
      await started.start(part);
    }
    if (hasOutsideCoordinator) this.#retireAfter(node);
    if (hasOutsideCoordinator && node.hasLeft) await started.failed;
    // Otherwise the master would see its only node fail.
    if (isAlone) started.add(() => master.stop());
    else started.add(() => master.stopArchiver());
    return { node, master };
  }

  async #checkUpstream({ clock, disk }: World): Promise<void> {
    const { config: { root }, connect, directory, machine: { isAlone }, upstream } = this.options;
    if (upstream?.declared === undefined) return;
    const { refuseOwnData } = await import("./own_data.ts");
    await refuseOwnData({ clock, disk, directory, root, isAlone, connect }, upstream.declared);
  }

  /**
   * Replaces the machines' secret, or the operator's password of a standalone server, at the end of a transition to
   * TLS.
   */
  async #renewSecret({ clock, random }: World, { rotateSecret }: Coordination, endId: string): Promise<void> {
    const untilMs = clock.monotonicMs() + RENEWAL_MS;
    const call = { timeLeftMs: () => Math.max(0, untilMs - clock.monotonicMs()) };
    if (rotateSecret !== undefined) return await rotateSecret(call, endId);
    const { secrets } = this.options.credentials;
    secrets.adopt(random.bytes(SECRET_BYTES).toHex());
    secrets.retireFormer();
  }

  #newNode(world: World, coordination: Coordination, master: () => Address): DataNode {
    const { config, credentials, machine, port, announcedAddress } = this.options;
    return new DataNode({
      world,
      config,
      credentials,
      ...coordination,
      ...machine.node,
      gracefulStop: this.#started.gracefulStop,
      directory: this.#nodeDirectory,
      role: "data",
      redisAddress: () => port.isOpen ? announcedAddress : undefined,
      announcement: () => port.isOpen ? port.announcement : undefined,
      portRules: () => port.rules,
      launch: () => this.#launch(master()),
      bindMore: (services, node) =>
        coordination.former && answerGreetings(services, node, coordination.former),
    });
  }

  /** Gives the cluster what this machine's directives and files have for it. */
  async #fill(parts: ServerParts, file: PendingFile | undefined): Promise<void> {
    const { maxmemory, port, sources, users, upstream } = this.options;
    const started = this.#started;
    const set = (change: SetMaxmemoryRequest) => withClient(parts, ({ admin }) => admin.setMaxmemory(change));
    // The load must know the limit, to raise it if the data need that.
    started.add(await new MaxmemoryDirectives(maxmemory, { ...parts, set }).start());
    if (file !== undefined) await file.load(parts);
    else if (ringOf(parts).loading !== undefined) {
      await port.listen();
      const stopping = new AbortController();
      started.add(() => Promise.resolve(stopping.abort()));
      await sources?.finishRestore(parts, users, stopping.signal);
    }
    const stopAnnouncing = await users.apply(parts);
    started.add(() => Promise.resolve(stopAnnouncing()));
    if (upstream !== undefined) started.add(await new PsyncReplica(upstream, parts).start());
  }

  /**
   * Ends the server once its node has been drained. With `--zk` a machine has no vote to give up, and its node stops by
   * itself.
   */
  #retireAfter(node: DataNode): void {
    const { disk, directory } = this.options;
    node.stopped.then((error) => {
      if (error !== undefined || this.#started.stopping) return;
      new MemberFiles(disk, directory).markDrained();
      throw new DrainedError(directory);
    }).catch(this.#started.fail);
  }

  /** Returns how the server was started, for its status report. */
  #launch(master: Address): Launch {
    const { config, machine: { isAlone, node }, port } = this.options;
    const { host } = splitAddress(node.advertised ?? port.address);
    return {
      kind: isAlone ? "lone" : "peers",
      master,
      directory: this.#nodeDirectory,
      redis: joinAddress({ host, port: splitAddress(port.address).port }),
      isRedisOpen: port.isOpen,
      sentinelName: config.sentinelName,
      hostMemoryBytes: this.options.hostMemoryBytes,
      pod: this.options.pod,
    };
  }
}

/**
 * Lets the master raise the ring's level, which locks the previous release out. So it comes after all that can refuse
 * the start. A standalone server waits for it, so that its first client has all features.
 */
async function raiseLevel(master: Master, parts: ServerParts): Promise<void> {
  const { clock, isAlone } = parts;
  master.releaseLevel();
  const untilMs = clock.monotonicMs() + LEVEL_WAIT_MS;
  while (isAlone && ringOf(parts).level < AUTOMATIC_LEVEL && clock.monotonicMs() < untilMs) {
    await clock.sleep(LEVEL_POLL_MS);
  }
}
