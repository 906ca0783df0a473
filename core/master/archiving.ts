/** The master's side of the archive: it hosts the archiver, and serves the requests that concern both it and the ring. */

import { KvError } from "../platform/errors.ts";
import type { Metric } from "../platform/metrics.ts";
import type { Address, Call, Services } from "../platform/ports.ts";
import { type ArchivingChange, withArchiving } from "../ring/archiving.ts";
import type { Ring } from "../ring/ring.ts";
import { admin } from "../rpc/messages.ts";
import type { ArchiveReply, ArchiveRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { ArchiveStatus } from "../../proto/gen/kv/v1/kv.ts";

/**
 * The master ends a request to the archiver this long before the caller's deadline, so that the caller still learns why
 * it has failed.
 */
const REPLY_MS = 250;
const WAIT_MS_MAX = 600_000;
const NO_CUT: ArchiveReply = { url: "", cut: 0, atMs: 0 };

/** The master, as its archiver sees it. */
export interface ArchiverHost {
  readonly address: Address;
  /** The newest ring that the master knows. */
  readonly ring: Ring | undefined;
  /** Whether the master has been active at some time. */
  readonly wasActive: boolean;
  /**
   * Records in the ring that there is an archive, and the directory that has a cut of it if one is given, unless the
   * ring says so already. A failure is ignored, so call it periodically.
   */
  announce(directory: string | undefined): void;
}

/**
 * The archiver, as the master that hosts it sees it: see `archive/archiver/archiver.ts`. Its requests reject with
 * `unavailable` at the timeout.
 */
export interface HostedArchiver {
  start(): void;
  /** Stops the archiver, after trying for a few seconds to store a last cut. */
  stop(): Promise<void>;
  status(): ArchiveStatus;
  metrics(): Metric[];
  /** Throws if a request to store a named cut in the archive ({@link mark}) under this name is sure to fail. */
  checkMark(name: string): void;
  /**
   * Takes a fresh cut, gives it a name (a mark) in the archive, and resolves when that is stored. If `seal` is given,
   * the cluster refuses writes under the seal of that number, and the mark is final.
   */
  mark(name: string, seal: number | undefined, timeoutMs: number): Promise<ArchiveReply>;
  /** Takes a fresh cut, and resolves when it is stored. */
  store(timeoutMs: number): Promise<ArchiveReply>;
  /**
   * Records in the archive that the cluster takes writes again, so that no cut which was stored as its final state
   * counts as final any more. Resolves with undefined if this cluster may not write to the archive.
   */
  reopen(timeoutMs: number): Promise<ArchiveReply | undefined>;
  /**
   * Makes this cluster the writer of an archive whose history it does not continue. Resolves when the archive has the
   * first object of the new history.
   */
  takeOver(timeoutMs: number): Promise<ArchiveReply>;
  /**
   * Asks for a new base, a full copy of all rows, that makes the archive's log objects up to the number `through`
   * needless. Resolves with the base's cut when it is stored, or with the cut 0 if it is still under way at the
   * timeout.
   */
  base(through: number, timeoutMs: number): Promise<ArchiveReply>;
  /**
   * Reports a damaged log object. The archive is then unhealthy until it has a base that needs no object up to
   * `through`. The call does not wait for that.
   */
  reportDamage(through: number, timeoutMs: number): Promise<ArchiveReply>;
  /**
   * Takes a cut before a flush, and resolves with its ID without waiting for the store, or with undefined if there is
   * none in time.
   */
  cutBeforeFlush(timeoutMs: number): Promise<number | undefined>;
}

interface ArchivingMaster {
  address(): Address;
  ring(): Ring | undefined;
  isActive(): boolean;
  /** Changes what the ring says about the archive. Rejects unless the master is active. */
  change(change: ArchivingChange): Promise<Ring>;
}

/** The master's side of the archive. Every master has one: even without an archiver, it can reopen a sealed cluster. */
export class Archiving implements ArchiverHost {
  readonly archiver: HostedArchiver | undefined;
  #wasActive = false;
  #isAnnouncing = false;
  /**
   * Whether the cluster is being sealed for a final mark, or reopened for writes. Each changes both the ring and the
   * archive, and those steps must not interleave.
   */
  #isChangingSeal = false;

  constructor(
    private readonly master: ArchivingMaster,
    make: ((host: ArchiverHost) => HostedArchiver) | undefined,
  ) {
    this.archiver = make?.(this);
  }

  get address(): Address {
    return this.master.address();
  }

  get ring(): Ring | undefined {
    return this.master.ring();
  }

  /** Whether the master has been active at any time when the archiver polled this. */
  get wasActive(): boolean {
    return this.#wasActive ||= this.master.isActive();
  }

  announce(directory: string | undefined): void {
    const { ring } = this;
    const change = directory === undefined ? "announce" : { directory };
    if (this.#isAnnouncing || ring === undefined || withArchiving(ring, change) === ring) return;
    this.#isAnnouncing = true;
    void this.master.change(change).catch(() => {}).then(() => this.#isAnnouncing = false);
  }

  bind(services: Services): void {
    services.unary(admin.archive, (request, _, call) => this.#serve(request, timeLeftMs(call)));
    services.unary(admin.markFlush, async (_request, _caller, call) => {
      const { archiver } = this;
      // The ring still says that there is an archive, although it has been turned off.
      if (archiver === undefined) return { isOff: true };
      return { id: await archiver.cutBeforeFlush(timeLeftMs(call)) };
    });
  }

  async #serve({ action, name, through }: ArchiveRequest, timeoutMs: number): Promise<ArchiveReply> {
    const { archiver } = this;
    if (action === "reopen") return await this.#changingSeal(() => this.#reopen(timeoutMs));
    if (archiver === undefined) return NO_CUT;
    if (action === "take-over") return await archiver.takeOver(timeoutMs);
    if (action === "store") return await archiver.store(timeoutMs);
    if (action === "base" || action === "damaged") {
      if (!through) throw new KvError("invalid", "the request names no object of the log");
      return await (action === "base"
        ? archiver.base(through, timeoutMs)
        : archiver.reportDamage(through, timeoutMs));
    }
    if (action !== "mark" && action !== "final") {
      throw new KvError("invalid", "the archive has no such action");
    }
    archiver.checkMark(name);
    if (action === "mark") return await archiver.mark(name, undefined, timeoutMs);
    return await this.#changingSeal(async () => {
      const { archiving } = await this.master.change("seal");
      return await archiver.mark(name, archiving!.seal!, timeoutMs);
    });
  }

  /**
   * Lets a sealed cluster take writes again. The archive must know that its final mark is void before any write is
   * acknowledged.
   */
  async #reopen(timeoutMs: number): Promise<ArchiveReply> {
    if (this.ring?.archiving?.seal === undefined) {
      throw new KvError(
        "refused",
        "the cluster is not sealed by a final mark, so there is nothing to reopen",
      );
    }
    const reply = await this.archiver?.reopen(timeoutMs);
    await this.master.change("reopen");
    return reply ?? NO_CUT;
  }

  async #changingSeal(work: () => Promise<ArchiveReply>): Promise<ArchiveReply> {
    if (this.#isChangingSeal) {
      throw new KvError("refused", "another final mark or reopen is under way: try again");
    }
    this.#isChangingSeal = true;
    try {
      return await work();
    } finally {
      this.#isChangingSeal = false;
    }
  }
}

function timeLeftMs(call: Call): number {
  return Math.min(WAIT_MS_MAX, call.timeLeftMs() - REPLY_MS);
}
