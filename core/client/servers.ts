/** Requests to individual servers: their status, and administrative changes. */

import type { Admin, ArchiveAction, ClientOptions, ClusterStatus, ServerStatus, SyncSummary } from "./api.ts";
import { isOutage, MasterCalls, unknownOutcome } from "./master_calls.ts";
import type { RingSource } from "./ring_source.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import type { Address, Method } from "../platform/ports.ts";
import { ringFromMessage } from "../ring/document.ts";
import { addressOf, type NodeRef, type Ring, sameRef } from "../ring/ring.ts";
import { admin, routing } from "../rpc/messages.ts";
import type {
  ArchiveReply,
  ChangeUserRequest,
  CopyState,
  FinalExportRequest,
  ForceOwnerRequest,
  RecoverRequest,
  RecoveryPlan,
  SetFollowingRequest,
  SetLoaderRequest,
  SetMaxmemoryRequest,
} from "../../proto/gen/kv/v1/admin.ts";
import type { ArchiveStatus, ServerSettings, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** A change of users waits this long for each server to enforce it. */
const SPREAD_MS = 2000;
const SPREAD_POLL_MS = 10;
const RECOVER_TIMEOUT_MS = 60_000;
/**
 * The least timeout of a request to the archiver. After a crash, an archiver waits for 30 s before it stores anything.
 */
const ARCHIVE_TIMEOUT_MS = 60_000;
/** How long a flush of a database waits for the archiver to take a cut, which keeps the data restorable. */
const FLUSH_CUT_MS = 2000;
/**
 * The least timeout for replacing the secret that the machines of `kv server --peers` share. All ZooKeeper servers
 * restart during that.
 */
const ROTATION_TIMEOUT_MS = 120_000;

/** What the client knows of a server before it asks for its status. */
type Known = Omit<ServerStatus, "reply" | "error">;

/** The status calls that one `status` has made, by address, so that no server is asked twice. */
type Answers = Map<Address, Promise<StatusReply>>;

/** Sends status requests and administrative changes to the servers of a cluster. */
export class Servers implements Admin {
  readonly #masters: MasterCalls;

  constructor(
    private readonly options: Pick<ClientOptions, "clock" | "masters" | "transport" | "log">,
    private readonly source: RingSource,
    private readonly timeoutMs: number,
  ) {
    this.#masters = new MasterCalls(options, source, timeoutMs);
  }

  /**
   * Collects the status of all servers. Masters come first, in the order in which they were given, then those that they
   * know of. Data nodes follow in the order of their labels, then standbys.
   */
  async status(): Promise<ClusterStatus> {
    const answers: Answers = new Map();
    const status = await this.#statusBy(await this.source.find(this.timeoutMs), answers);
    // The ring may have come from a server that is cut off, or a busy server may have missed the call for it.
    const versionOf = ({ reply }: ServerStatus) => reply?.ringVersion ?? 0;
    const [newest] = status.servers.toSorted((a, b) => versionOf(b) - versionOf(a));
    if (newest === undefined || versionOf(newest) <= (status.ring?.version ?? 0)) return status;
    await this.source.ask(newest.address, status.ring === undefined ? this.timeoutMs : undefined);
    if (this.source.current !== undefined) return await this.#statusBy(this.source.current, answers);
    const servers = status.servers.map((each) => ({
      ...each,
      ringError: this.source.failureAt(each.address),
    }));
    return { ring: undefined, servers };
  }

  async #statusBy(ring: Ring | undefined, answers: Answers): Promise<ClusterStatus> {
    const members = ring === undefined ? [] : membersWithSync(ring);
    const given = this.options.masters.filter((address) =>
      members.every((member) => member.address !== address)
    );
    const [masters, nodes] = await Promise.all([
      this.#ask(given.map(unlisted), answers),
      this.#ask(members, answers),
    ]);
    const reported = new Set([...masters, ...nodes].flatMap(({ reply }) => reply?.masters ?? []));
    const others = [...reported].filter((address) => !given.includes(address)).map(unlisted);
    // A given address may be another name of a server that is listed anyway, as localhost is of 127.0.0.1.
    const listed = new Set([...reported, ...members.map(({ address }) => address)]);
    const distinct = masters.filter(({ address, reply }) =>
      reply === undefined || reply.address === address || !listed.has(reply.address)
    );
    return { ring, servers: [...distinct, ...await this.#ask(others, answers), ...nodes] };
  }

  async latestRing(): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.confirmRing, {}, "read"));
  }

  async drain(node: NodeRef): Promise<void> {
    await this.#masters.request(admin.drain, { node }, "repeatable");
  }

  async undoDrain(node: NodeRef): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.undoDrain, { node }, "once"));
  }

  async switchPrimary(node: NodeRef): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.switchPrimary, { node }, "repeatable"));
  }

  async keepOnly(node: NodeRef): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.keepOnly, { node }, "repeatable"));
  }

  async rebalance(undo: boolean): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.rebalance, { undo }, "once"));
  }

  async copies(node: NodeRef, slots: readonly number[]): Promise<CopyState[]> {
    const address = await this.#addressOf(node);
    const request = { node, slots: [...slots] };
    return (await this.#call(address, admin.copies, request)).copies;
  }

  async forceOwner(request: ForceOwnerRequest): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.forceOwner, request, "once"));
  }

  async changeUser(request: ChangeUserRequest): Promise<Ring> {
    const ring = ringFromMessage(await this.#masters.request(admin.changeUser, request, "once"));
    const servers = new Set([
      ...this.options.masters,
      ...membersWithSync(ring).map(({ address }) => address),
    ]);
    await Promise.allSettled(Array.from(servers, (address) => this.#awaitRing(address, ring.version)));
    return ring;
  }

  async rotateSecret(): Promise<void> {
    const { servers } = await this.status();
    const node = servers.find(({ reply }) => reply !== undefined && reply.role !== "master");
    if (node === undefined) {
      throw servers[0]?.error ?? new KvError("unavailable", "no node answers. See kv status");
    }
    await this.#change(node.address, admin.rotateSecret, {}, Math.max(this.timeoutMs, ROTATION_TIMEOUT_MS));
  }

  async requireTls(): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.requireTls, {}, "repeatable"));
  }

  settings(address: Address): Promise<ServerSettings> {
    return this.#call(address, admin.settings, {});
  }

  async #awaitRing(address: Address, version: number): Promise<void> {
    const { clock, transport } = this.options;
    const untilMs = clock.monotonicMs() + SPREAD_MS;
    while ((await transport.call(address, routing.ping, {}, SPREAD_MS)).ringVersion < version) {
      if (clock.monotonicMs() > untilMs) return;
      await clock.sleep(SPREAD_POLL_MS);
    }
  }

  async raiseVersions(above: number): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.raiseVersions, { above }, "once"));
  }

  async setMaxmemory(request: SetMaxmemoryRequest): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.setMaxmemory, request, "once"));
  }

  async setKeyspaceEvents(classes: string): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.setKeyspaceEvents, { classes }, "repeatable"));
  }

  async setFollowing(request: SetFollowingRequest): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.setFollowing, request, "once"));
  }

  async setLoader(request: SetLoaderRequest): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.setLoader, request, "once"));
  }

  async finalExport(request: FinalExportRequest): Promise<Ring> {
    return ringFromMessage(await this.#masters.request(admin.stepFinalExport, request, "repeatable"));
  }

  async archive(request: ArchiveAction): Promise<ArchiveReply | undefined> {
    const timeoutMs = Math.max(this.timeoutMs, ARCHIVE_TIMEOUT_MS);
    const reply = await this.#masters.request(admin.archive, { name: "", ...request }, "steps", timeoutMs);
    return reply.url ? reply : undefined;
  }

  async markBeforeFlush(): Promise<void> {
    const { transport } = this.options;
    const ring = this.source.current;
    if (ring?.archiving === undefined) return;
    try {
      const cut = await transport.call(ring.writer, admin.markFlush, {}, FLUSH_CUT_MS);
      if (cut.isOff) return;
      if (cut.id === undefined) raise("unavailable", "the archiver has not cut the moment in time");
    } catch (error) {
      this.options.log("warn", "a flush gets no moment of its own in the archive", {
        error: messageOf(error),
      });
    }
  }

  async archiveStatus(timeoutMs: number): Promise<ArchiveStatus | undefined> {
    const { archiving, writer } = await this.source.wait(timeoutMs);
    return archiving && (await this.options.transport.call(writer, routing.status, {}, timeoutMs)).archive;
  }

  async acceptRing(from: NodeRef | undefined): Promise<Ring> {
    const master =
      await this.#masters.find(({ halted, foreign }) => halted !== "" || foreign !== undefined) ??
        raise("refused", "no master has stopped because of its ring: there is nothing to accept");
    return ringFromMessage(await this.#change(master, admin.acceptRing, { from }));
  }

  recover(request: RecoverRequest): Promise<RecoveryPlan> {
    const address = this.options.masters[0]!;
    // The machine first greets its peers, which may be silent, and then tries whether its ZooKeeper can run.
    const timeoutMs = Math.max(this.timeoutMs, RECOVER_TIMEOUT_MS);
    return request.isConfirmed
      ? this.#change(address, admin.recover, request, timeoutMs)
      : this.options.transport.call(address, admin.recover, request, timeoutMs);
  }

  #call<Request, Reply>(to: Address, method: Method<Request, Reply>, request: Request): Promise<Reply> {
    return this.options.transport.call(to, method, request, this.timeoutMs);
  }

  #ask(servers: readonly Known[], answers: Answers): Promise<ServerStatus[]> {
    return Promise.all(servers.map(async (server) => {
      const answer = answers.get(server.address) ?? this.#call(server.address, routing.status, {});
      answers.set(server.address, answer);
      try {
        const reply = await answer;
        return { ...server, reply };
      } catch (cause) {
        const error = cause instanceof KvError ? cause : new UnreachableError(messageOf(cause), { cause });
        return { ...server, error };
      }
    }));
  }

  /** Requests a change from one server. */
  async #change<Request, Reply>(
    address: Address,
    method: Method<Request, Reply>,
    request: Request,
    timeoutMs: number = this.timeoutMs,
  ): Promise<Reply> {
    try {
      return await this.options.transport.call(address, method, request, timeoutMs);
    } catch (error) {
      throw isOutage(error) ? unknownOutcome(error) : error;
    }
  }

  async #addressOf(ref: NodeRef): Promise<Address> {
    return addressOf(await this.source.wait(this.timeoutMs), ref) ??
      raise("invalid", "the node has left the cluster or has restarted meanwhile: see kv status");
  }
}

function raise(code: "invalid" | "refused" | "unavailable", message: string): never {
  throw new KvError(code, message);
}

function unlisted(address: Address): Known {
  return { address, node: undefined };
}

function membersWithSync(ring: Ring): Known[] {
  return [
    ...ring.nodes.map((node) => ({ address: node.address, node, sync: syncSummary(ring, node.ref) })),
    ...ring.standbys.map(({ address, ref }) => ({
      address,
      node: undefined,
      standby: true,
      sync: syncSummary(ring, ref),
    })),
  ];
}

function syncSummary({ slots }: Ring, self: NodeRef): SyncSummary {
  const copies = slots.filter(({ owner }) => sameRef(owner, self)).map(({ isr }) => isr.length);
  const member = slots.filter(({ isr }) => isr.some((ref) => sameRef(ref, self))).length;
  return {
    owned: copies.length,
    copiesLeast: copies.length === 0 ? 0 : Math.min(...copies),
    copiesMost: Math.max(0, ...copies),
    followed: member - copies.length,
  };
}
