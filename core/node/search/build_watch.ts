/** Tells planned work, such as a hand-over, which of this node's replicas cannot serve searches yet. See README.md. */

import { permissionsOf } from "../../acl/rights.ts";
import type { Caller, Clock } from "../../platform/ports.ts";
import { excerpt } from "../../platform/text.ts";
import type { IndexBuilds } from "../../replication/index_builds.ts";
import type { Ownership } from "../../replication/ownership.ts";
import { type NodeRef, type Ring, sameRef } from "../../ring/ring.ts";
import type { IndexBuild, Indexes } from "./indexes.ts";
import { leftOutOf } from "./left_out.ts";
import type { IndexesStatus, LeftOutDocuments } from "../../../proto/gen/kv/v1/kv.ts";

/** Nothing waits any longer for builds that have made no progress in this time. */
export const STALLED_MS = 15_000;
/** A replica that has caught up with its log has caught up with its indexes too once no more keys than this wait. */
const BACKLOG_MAX = 64;
/** A survey serves for this long, since each heartbeat asks for one. */
const SURVEY_MS = 50;

interface Parts {
  readonly self: NodeRef;
  readonly clock: Clock;
  readonly ownership: Pick<Ownership, "ring">;
  readonly indexes: Pick<Indexes, "all" | "builds" | "buildWork">;
  /** Whether the node has yet to ask for the definitions, of which it has no replica. */
  readonly awaitsCatalog: () => boolean;
}

/** The state of the indexes of the replicas that are in sync. */
interface Survey {
  readonly atMs: number;
  readonly ring: Ring | undefined;
  readonly inSync: ReadonlySet<number>;
  /** The indexes that cannot serve, by slot. */
  readonly builds: ReadonlyMap<number, readonly IndexBuild[]>;
  /** The slots whose indexes are being built or catch up, unless that has stalled. */
  readonly awaited: ReadonlySet<number>;
  readonly indexCount: number;
}

export class BuildWatch implements IndexBuilds {
  #last: Survey | undefined;
  /** The slots that are in sync, and whose indexes have worked off what the replica fetched to get there. */
  #caughtUp = new Set<number>();
  /** The slots whose owners have said that they are building their indexes after a start. */
  readonly #startingOwners = new Set<number>();
  #isStarting = true;
  /** When the builds last made progress, and the figures of then. */
  #progress = { atMs: 0, work: -1, backlog: Infinity };

  constructor(private readonly parts: Parts) {}

  get isStarting(): boolean {
    return this.#survey().indexCount > 0 && this.#isStarting;
  }

  heardOwner(slots: readonly number[], isStarting: boolean): void {
    for (const slot of slots) {
      if (isStarting) this.#startingOwners.add(slot);
      else this.#startingOwners.delete(slot);
    }
  }

  unreadyAmong(slots: readonly number[]): number[] {
    const { inSync, awaited } = this.#survey();
    return slots.filter((slot) => !inSync.has(slot) || awaited.has(slot));
  }

  servesSearches(slot: number): boolean {
    const { indexCount, builds } = this.#survey();
    return indexCount > (builds.get(slot)?.length ?? 0);
  }

  /** Whether the replica is in sync, and its indexes are on their way. */
  isBuilding(slot: number): boolean {
    const { indexCount, awaited } = this.#survey();
    return indexCount > 0 && awaited.has(slot);
  }

  /**
   * Whether this node builds indexes that another one serves meanwhile. A standalone server, or a cluster that starts
   * as a whole, has no such node, and would only keep clients from its keys by waiting.
   */
  get lagsBehindOwners(): boolean {
    const { self, ownership: { ring } } = this.parts;
    return this.#survey().awaited.values().some((slot) =>
      !sameRef(ring!.slots[slot]!.owner, self) && !this.#startingOwners.has(slot)
    );
  }

  /** The slots in which this node could not answer all searches at once. */
  get unbuiltSlots(): number[] {
    const { indexCount, builds, awaited, inSync } = this.#survey();
    const slots = indexCount === 0 ? [] : [...this.parts.ownership.ring?.slots.keys() ?? []];
    return slots.filter((slot) => !inSync.has(slot) || builds.has(slot) || awaited.has(slot));
  }

  /**
   * Describes the indexes that cannot serve, or that leave out documents. Only a caller that may list indexes gets their
   * names and problems.
   */
  status(caller: Caller): IndexesStatus | undefined {
    const { inSync, awaited } = this.#survey();
    const mayList = permissionsOf(caller)?.mayRunAny(["ft._list"]) ?? true;
    const builds = this.parts.indexes.builds().filter(({ slot, state }) =>
      inSync.has(slot) || state === "failed"
    );
    const unready = Array.from(Map.groupBy(builds, ({ name }) => name), ([name, parts]) => {
      const problem = parts.find(({ state }) => state === "failed")?.problem;
      const left = parts.reduce((sum, { share }) => sum + 1 - share, 0);
      return {
        name: mayList ? excerpt(name) : "",
        share: 1 - left / Math.max(parts.length, inSync.size),
        problem: problem === undefined ? "" : mayList ? problem : "an admin can see why",
      };
    });
    const awaitedSlots = [...awaited].filter((slot) => this.isBuilding(slot));
    const leftOut = this.#leftOut().map((each) => mayList ? each : { ...each, name: "", cause: "" });
    const isQuiet = unready.length + awaitedSlots.length + leftOut.length === 0;
    return isQuiet ? undefined : { unready, awaitedSlots, leftOut };
  }

  /** Counts only in the slots that the node owns, so that the figures of all nodes add up. */
  #leftOut(): LeftOutDocuments[] {
    const { self, indexes, ownership: { ring } } = this.parts;
    return indexes.all.flatMap(({ entry, slots }) => {
      const leftOut = leftOutOf(slots.filter((_, slot) => sameRef(ring?.slots[slot]?.owner, self)));
      return leftOut === undefined ? [] : { name: excerpt(entry.name), ...leftOut };
    });
  }

  #survey(): Survey {
    const { self, clock, indexes, ownership: { ring } } = this.parts;
    const atMs = clock.monotonicMs();
    const last = this.#last;
    if (last !== undefined && last.ring === ring && atMs < last.atMs + SURVEY_MS) return last;
    const isInSync = (slot: number) => ring!.slots[slot]!.isr.some((ref) => sameRef(ref, self));
    const inSync = last !== undefined && last.ring === ring
      ? last.inSync
      : new Set(ring?.slots.keys().filter(isInSync));
    const unready = indexes.builds();
    // A definition that cannot be read is the same on all nodes, and is not among these.
    const names = new Set(indexes.all.map(({ entry }) => entry.name));
    const builds = Map.groupBy(
      unready.filter(({ name, slot }) => names.has(name) && inSync.has(slot)),
      ({ slot }) => slot,
    );
    const awaited = this.parts.awaitsCatalog() ? inSync : this.#awaitedAmong(inSync, builds, atMs);
    if (inSync.size > 0 && awaited.size === 0) this.#isStarting = false;
    return this.#last = { atMs, ring, inSync, builds, awaited, indexCount: names.size };
  }

  #awaitedAmong(inSync: ReadonlySet<number>, builds: Survey["builds"], nowMs: number): Set<number> {
    const awaited = new Set<number>();
    let backlog = 0;
    this.#caughtUp = this.#caughtUp.intersection(inSync);
    for (const slot of inSync) {
      const unready = builds.get(slot) ?? [];
      const isBuilding = unready.some(({ state }) => state === "building");
      const keys = this.#caughtUp.has(slot) ? 0 : this.#backlogOf(slot, unready);
      backlog += keys;
      if (isBuilding || keys > BACKLOG_MAX) awaited.add(slot);
      else this.#caughtUp.add(slot);
    }
    const work = this.parts.indexes.buildWork;
    if (awaited.size === 0) this.#progress = { atMs: nowMs, work: -1, backlog: Infinity };
    else if (work > this.#progress.work || backlog < this.#progress.backlog) {
      this.#progress = { atMs: nowMs, work, backlog };
    }
    return nowMs - this.#progress.atMs < STALLED_MS ? awaited : new Set();
  }

  /** Counts the keys that wait in the slot's indexes, apart from those that cannot serve anyway. */
  #backlogOf(slot: number, unready: readonly IndexBuild[]): number {
    const names = new Set(unready.map(({ name }) => name));
    return this.parts.indexes.all.reduce(
      (sum, { entry, slots }) => names.has(entry.name) ? sum : sum + slots[slot]!.backlog,
      0,
    );
  }
}
