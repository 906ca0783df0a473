/** What this machine has and is, as it tells its peers. */

import { numberAfter } from "./greetings.ts";
import type { LocalServer } from "./local_server.ts";
import { type Member, MemberFiles } from "./member_files.ts";
import { secretOf } from "./secret_switch.ts";
import type { LocalZooKeeper, VoterList } from "./zookeeper.ts";
import type { Credentials } from "../cluster/credentials.ts";
import type { Secrets } from "../cluster/secrets.ts";
import { type Config, namedZone } from "../platform/config.ts";
import { KvError, quietly } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import type { TlsWorld } from "../tls/transition.ts";
import type { Silences } from "../platform/silences.ts";
import { ringToMessage } from "../ring/document.ts";
import { isBlank, membersOf, type NodeRef, type Ring, zoneOf } from "../ring/ring.ts";
import type {
  Generation,
  Greeting,
  Holdings,
  Participant,
  ReportRequest,
  Voter,
} from "../../proto/gen/kv/v1/peers.ts";
import { greetedLayoutOf } from "./layouts.ts";

export interface PeerOptions {
  readonly world: TlsWorld;
  readonly config: Config;
  /** The server's directory, which has those of the node and of ZooKeeper. */
  readonly directory: string;
  /** The advertised addresses of this machine's node and master. */
  readonly address: Address;
  readonly masterAddress: Address;
  /** The machines of --peers, with the IDs that they have in an ensemble of version 0.4. */
  readonly listedVoters: readonly Voter[];
  readonly zooKeeper: LocalZooKeeper;
  /**
   * The secrets with which the machines authenticate to each other. Each generation of the ZooKeeper ensemble has a new
   * one.
   */
  readonly secrets: Secrets;
  readonly credentials: Pick<Credentials, "admitsAnybody" | "isGuarded">;
  /** The ring in the embedded coordinator, if the directory has ever run alone. */
  readonly standaloneRing: Ring | undefined;
  /**
   * Called before this machine creates a new, empty cluster. Resolves with the initial data load that the cluster must
   * finish before it serves, if any. Rejects if no cluster may be created.
   */
  readonly checkFounding?: () => Promise<Ring["loading"]>;
  /** Called if the machine must end. */
  readonly failed: (error: KvError) => void;
  /** Called when the machine was drained, and the cluster no longer needs it. All its parts must then stop. */
  readonly retired: () => void;
}

/** This machine's node, once its storage is open. */
export interface LocalNode {
  readonly self: NodeRef;
  /** The ID of the node's cluster, or undefined until it has joined one. */
  readonly clusterId: string | undefined;
  /** The newest ring that the node has, in use or only saved. */
  readonly lastRing: Ring | undefined;
  /** Whether this node's large packets reach few other nodes, while theirs reach each other. */
  readonly isBehindNarrowLinks: boolean;
  readonly silences: Pick<Silences, "heard"> | undefined;
  /** Saves the node's newest ring, and resolves when it is on disk. */
  saveRing(): Promise<void>;
  /**
   * Ends all epochs that the node knows of. Resolves when its logs are durable, and can no longer grow in those epochs.
   */
  fence(): Promise<Pick<Holdings, "replicas" | "highestEpoch">>;
}

export class LocalState {
  readonly files: MemberFiles;
  readonly #process: string;
  /**
   * The content of `member.json`, which is kept equal to the file. `#isMember` likewise mirrors the marker file
   * `member`.
   */
  #member: Member | undefined;
  #isMember: boolean;
  #isLastMember = false;
  #aloneSince: number | undefined;

  /**
   * Loads the machine's membership from its directory.
   *
   * @throws KvError `damaged`
   */
  constructor(
    private readonly options: PeerOptions,
    readonly node: LocalNode,
    private readonly server: LocalServer,
  ) {
    const { world, directory } = options;
    this.files = new MemberFiles(world.disk, directory);
    this.#process = world.random.uuid();
    this.#member = this.files.member();
    this.#isMember = this.files.isMember();
    this.#aloneSince = this.#isMember ? undefined : this.files.formerMember()?.aloneSince;
    if (this.#member !== undefined) options.secrets.adopt(secretOf(this.#member.generation));
  }

  /**
   * Durably makes the machine a member of this generation of the ZooKeeper ensemble, at its present address.
   * `generation` is undefined for an ensemble that release 0.4 has founded.
   */
  save(generation: Generation | undefined): void {
    const member = generation && this.#marked({ address: this.options.address, generation });
    if (generation !== undefined) this.options.secrets.adopt(secretOf(generation));
    this.files.save(member);
    this.#member = member;
    this.#isMember = true;
    this.#aloneSince = undefined;
  }

  /** Records that a stranger may know the generation's key, if that is so. Call it before a caller gets a greeting. */
  noteExposure(): void {
    const member = this.#member && this.#marked(this.#member);
    if (member === this.#member) return;
    this.#member = member;
    // A machine must greet with a full disk too. The others keep their own records.
    if (!this.files.isDrained()) quietly(() => this.files.save(member));
  }

  /** Returns the member with its generation marked as exposed, if this machine admits anybody. */
  #marked(member: Member): Member {
    if (member.generation.isExposed || !this.options.credentials.admitsAnybody) return member;
    return { ...member, generation: { ...member.generation, isExposed: true } };
  }

  /** Lets the directory start without peers, after `kv admin recover --alone`. */
  becomeSurvivor(by: string): void {
    this.files.markAlone(by);
    this.#aloneSince = numberAfter(this.#member?.generation.number ?? 0, this.options.world.clock);
  }

  /** Lets the directory start without peers, after `kv admin keep-only`. */
  async becomeLastMember(): Promise<void> {
    await this.node.saveRing();
    this.files.markAlone("kv admin keep-only");
    this.#isLastMember = true;
  }

  greeting(): Greeting {
    const { address, listedVoters, config } = this.options;
    const generation = this.#member?.generation;
    const formerAddress = this.#formerAddress();
    const ring = this.#ring();
    const { voters, version } = formerAddress === "" ? this.#voters() : { voters: [], version: 0 };
    const hasJoined = this.#isMember && generation?.isOpen !== false;
    return {
      process: this.#process,
      address,
      peers: listedVoters.map((voter) => voter.address).toSorted(),
      ...greetedLayoutOf(config),
      nodeId: this.node.self.id,
      clusterId: this.node.clusterId ?? "",
      isMember: this.#isMember,
      formerAddress,
      generation,
      ringVersion: ring?.version ?? 0,
      ringMembers: ring === undefined ? [] : keptMembers(ring),
      voterId: this.server.id,
      canVote: generation?.isOpen !== false && this.server.canVote,
      serves: hasJoined && this.server.session !== undefined,
      isSwitching: this.options.secrets.isSwitching,
      admitsAnybody: this.options.credentials.admitsAnybody || undefined,
      voters: [...voters],
      votersVersion: version,
      mates: [],
      departed: [...ring?.departed ?? []],
      isLastMember: this.#isLastMember,
      aloneSince: this.#aloneSince,
      zooKeeperFailure: this.server.failure,
      tlsStage: ring?.tls?.stage,
      isUntried: !this.server.isTried,
      isPatient: this.server.isPatient,
      isZooKeeperStarting: this.server.isStarting,
      zone: zoneOf({ address, zone: namedZone(config) }),
    };
  }

  /**
   * Fences off the epochs that the node knows, and tells the founder of a new ensemble where its logs end. Rejects
   * unless this machine has saved the founder's generation, and so has left its former ensemble for good.
   */
  async report({ generationId, nodeId }: ReportRequest): Promise<Holdings> {
    const { address } = this.options;
    const { self, clusterId } = this.node;
    const generation = this.#member?.generation;
    if (nodeId !== self.id || generation?.id !== generationId || generation.isOpen) {
      throw new KvError("unavailable", `${address} takes no part in this founding`);
    }
    if (clusterId === undefined) return { node: self, address, replicas: [], highestEpoch: 0 };
    const logs = await this.node.fence();
    const ring = this.#ring();
    return { node: self, address, ring: ring && ringToMessage(ring), ...logs };
  }

  /**
   * Returns the newest ring of this machine's cluster. A node saves its ring up to a second late, so a standalone
   * server's coordinator may have a newer one.
   */
  #ring(): Ring | undefined {
    const rings = [this.node.lastRing, this.options.standaloneRing].filter((ring) => ring !== undefined);
    const own = rings.filter((ring) => ring.clusterId === this.node.clusterId && !isBlank(ring));
    return own.toSorted((a, b) => b.version - a.version)[0];
  }

  #voters(): VoterList {
    const generation = this.#member?.generation;
    if (generation === undefined) return { voters: this.options.listedVoters, version: 0 };
    return this.options.zooKeeper.savedVoters() ?? { voters: generation.firstVoters, version: 0 };
  }

  /**
   * Returns the member's former address if it has moved, and otherwise "". Version 0.4 has saved the address only in
   * the ring.
   */
  #formerAddress(): Address {
    if (!this.#isMember) return "";
    const ring = this.#ring();
    const listed = ring && membersOf(ring).find(({ ref }) => ref.id === this.node.self.id);
    const saved = this.#member?.address ?? listed?.address ?? "";
    return saved === this.options.address ? "" : saved;
  }
}

/**
 * Returns the node ID and address of each ring member, except for those that are leaving and are in no in-sync set any
 * more.
 */
function keptMembers(ring: Ring): Participant[] {
  const isInSync = (id: string) => ring.slots.some(({ isr }) => isr.some((ref) => ref.id === id));
  return membersOf(ring)
    .filter(({ ref, leaving }) => !leaving || isInSync(ref.id))
    .map(({ ref, address, zone }) => ({ nodeId: ref.id, address, ...zone !== undefined && { zone } }));
}
