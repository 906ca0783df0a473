/** The ring: the cluster's membership, and the owner and in-sync set of every slot. `document.ts` serializes it. */

import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import {
  type KeyLayout,
  layoutSetting,
  LEVELS_MAX,
  msnProblem,
  SHARDS_MAX,
  SINGLE_SLOT,
} from "../platform/limits.ts";
import type { LoginHistory, Passwords, TlsState, User } from "../../proto/gen/kv/v1/ring.ts";
import type { Archiving, FinalExport, Following, Loading, Maxmemory } from "../../proto/gen/kv/v1/ring.ts";
import { AUTOMATIC_LEVEL } from "./features.ts";

export interface Ring {
  /** The ring's version, which increases with every write. */
  readonly version: number;
  /** The level that all servers support: see `features.ts`. It never decreases. level <= `LEVEL` */
  readonly level: number;
  readonly clusterId: string;
  readonly settings: ClusterSettings;
  /** The data nodes, sorted by label. */
  readonly nodes: readonly RingNode[];
  /** The standbys, sorted by ID. None of them is in `nodes`. */
  readonly standbys: readonly RingMember[];
  /** The replication factor, which includes the owner; at least 1. */
  readonly copies: number;
  /** The lease duration: a follower does not take over for this long after a heartbeat. It never changes. */
  readonly promiseMs: number;
  /**
   * After a rebalance, the label that should own each slot. If empty, the nearest-label rule of `placement.ts`
   * applies.
   */
  readonly assigned: readonly number[];
  /** The owner and in-sync set of each slot. slots.length === settings.msn */
  readonly slots: readonly SlotEntry[];
  /** The latest {@link FORCED_MAX} forced owners, oldest first. */
  readonly forced?: readonly ForcedOwner[];
  /** The latest members that have left or are being drained, oldest first. See `departures.ts`. */
  readonly departed?: readonly Departure[];
  /**
   * The most nodes that have run at one time; at least 1. Only a drain or a removal lowers it. See `node_count.ts`. It is
   * absent until the master has counted them, which waits for `countsNodes`.
   */
  readonly peakNodes?: number | undefined;
  /** The ID of the node that `kv admin keep-only` has kept. It is the only member, and no other can join. */
  readonly lastMember?: string | undefined;
  /** The address of the node that owned slot 0 before its present owner. A Sentinel announces that switch after its start. */
  readonly formerPrimary?: string | undefined;
  /** After a restore, new writes get versions above this one. It never decreases. Absent means 0. */
  readonly versionsAbove?: number;
  /** When a load or an export has last suspended `maxmemory`, unless it has ended that. See `SUSPENSION_MS`. */
  readonly maxmemorySuspendedAtMs?: number | undefined;
  /** Redis' `maxmemory` and its eviction policy. The field is absent until they are first set. */
  readonly maxmemory?: Maxmemory;
  /** Redis' `notify-keyspace-events`. The field is absent until it is first set. */
  readonly keyspaceEvents?: string;
  /** How far the cluster has turned TLS on. See `tls.ts`. */
  readonly tls?: TlsState | undefined;
  /** The number of Redis databases, if it is above 16. It never decreases. See `databases.ts`. */
  readonly databases?: number | undefined;
  /** The Redis of which the cluster is a replica, while it is one. */
  readonly following?: Following | undefined;
  /** The latest servers that the cluster has followed, separated by spaces. See `following.ts`. */
  readonly followed?: string | undefined;
  /** The state of the archive. The field is present once the cluster has had one. */
  readonly archiving?: Archiving | undefined;
  /** The state of `kv export --final`, while the cluster is moving or has moved by it. See `seal.ts`. */
  readonly finalExport?: FinalExport | undefined;
  /** The load that a new cluster has yet to finish. Until then it serves only its loader. See `loading.ts`. */
  readonly loading?: Loading | undefined;
  /** The users, sorted by name. Clients do not receive this field. */
  readonly users?: readonly User[];
  /** The passwords of `kv server`: see `acl/passwords.ts`. Clients do not receive this field. */
  readonly passwords?: Passwords | undefined;
  /** The memory of removed users and revoked passwords: see `login_history.ts`. Clients do not receive this field. */
  readonly loginHistory?: LoginHistory | undefined;
  /** The address of the master that wrote this version. */
  readonly writer: string;
  /** A random value for each write. A master that got no reply to its write recognizes its ring by it. */
  readonly nonce: string;
  readonly previousNonce: string;
}

/** The settings that a cluster is created with. They never change. */
export interface ClusterSettings extends KeyLayout {
  readonly levels: number;
}

/** Identifies one process of a node. */
export interface NodeRef {
  /** The node's UUID, stored in its data directory. */
  readonly id: string;
  /**
   * The process's start time in microseconds since 1970. The last three digits are random, so that processes on
   * clones of one data directory differ. It increases with every start on a directory.
   */
  readonly incarnation: number;
}

/** A member of the ring. A plain member is a standby: it replicates slots, and takes over when a data node dies. */
export interface RingMember {
  readonly ref: NodeRef;
  /** The member's address, as host:port. */
  readonly address: string;
  /**
   * Whether the member is being drained. It then gets no new slots or replicas, and is removed once others have taken
   * over what it has.
   */
  readonly leaving: boolean;
  /** The failure domain that the operator has named, if any. See {@link zoneOf}. */
  readonly zone?: string | undefined;
  /**
   * Why the member is unfit, if it is. An unfit member is alive and keeps its label and replicas, but owns only slots
   * that no fit replica can take.
   */
  readonly unfit?: Unfitness | undefined;
}

/** A member that has left the cluster, or is being drained. */
export interface Departure {
  /** The ID of the member's node. */
  readonly id: string;
  readonly address: string;
  /** Whether an operator has removed the member. Otherwise the master has given it up, and it may come back. */
  readonly isDrained: boolean;
}

/** The reasons for which a member can be much slower than the other replicas. */
export const STRAGGLINGS = ["slow-disk", "slow-cpu", "slow-link"] as const;
/** One of {@link STRAGGLINGS}. */
export type Straggling = typeof STRAGGLINGS[number];
/** The reasons for which the master marks a member as unfit. */
export const UNFITNESSES = ["full-disk", "broken-link", "full-memory", ...STRAGGLINGS] as const;
/** One of {@link UNFITNESSES}. */
export type Unfitness = typeof UNFITNESSES[number];
/** The ring marks no more members than this as unfit, which bounds its size. */
export const UNFIT_MAX = 100;
/** A straggler, or a follower with a full disk, stays in an in-sync set that would otherwise have fewer members than this. */
export const IN_SYNC_MIN_WITHOUT_SICK = 2;

/** A data node: a member with a label. */
export interface RingNode extends RingMember {
  /** The node's position on the circle of slots: from 0 to msn - 1, and unique in the ring. */
  readonly label: number;
  /** Whether the member is a standby that holds this label only until a data node without a label joins. */
  readonly standIn?: boolean;
  /** The address of the data node whose label this stand-in holds. It needs the feature `standInAddresses`. */
  readonly standsInFor?: string | undefined;
}

export interface SlotEntry {
  /** The node that serves the slot, or undefined if the slot has never had an owner. */
  readonly owner: NodeRef | undefined;
  /** The slot's epoch. It never decreases, and increases whenever the owner or its incarnation changes. */
  readonly epoch: number;
  /** The in-sync set. Each member holds every acknowledged write. It includes the owner, if there is one. */
  readonly isr: readonly NodeRef[];
  /** The version of the in-sync set. It never decreases, and increases whenever `isr` or the owner changes. */
  readonly isrSeq: number;
  /**
   * The epoch in which an operator last forced an owner on the slot, if ever. It never decreases. A replica whose
   * log ends in an earlier epoch has a different history, so it is replaced in full and never merged.
   */
  readonly lineage?: number;
  /** The slot's unclean elections, sorted by epoch. */
  readonly alone?: readonly UncleanElection[];
}

/**
 * An unclean election: a restarted owner timed out waiting for the other replicas, and started an epoch without
 * them. They may hold acknowledged writes that it lacks.
 */
export interface UncleanElection {
  /** The epoch that the owner started alone. lastEpoch < epoch <= the slot's epoch */
  readonly epoch: number;
  /** The epoch of the last record in the owner's log before the election. `lastLsn` is that record's LSN. */
  readonly lastEpoch: number;
  readonly lastLsn: number;
}

/**
 * The number of LSNs that a log skips when writes may have been lost. Clients may know the versions of those writes, so
 * they must never be reused. No log loses this many records, and LSNs have space for millions of such skips.
 *
 * A lineage continues above its epoch times this number, because another replica may have been salvaged in an earlier
 * epoch and then lost too.
 */
export const SKIPPED_LSNS = 10 ** 9;

/**
 * The granularity of the LSNs that a log skips after a restore. A restore sets versions to the wall clock in
 * microseconds, so this step distinguishes restores that are a second apart.
 */
export const SKIP_STEP = 10 ** 6;
/** The highest version that a restore may start from. The other half of the safe integers is left for later writes. */
export const RAISED_VERSION_MAX = 2 ** 52;

/**
 * The LSN of the write that follows `lastLsn`. To get above `versionsAbove` it skips at least SKIPPED_LSNS, and a multiple
 * of a fixed step, so that a replica can still tell a skip from a missing record.
 */
export function lsnOfWrite(lastLsn: number, versionsAbove: number): number {
  if (lastLsn >= versionsAbove) return lastLsn + 1;
  return lastLsn + 1 + Math.max(SKIPPED_LSNS, Math.ceil((versionsAbove - lastLsn) / SKIP_STEP) * SKIP_STEP);
}

/**
 * Returns the number of log records in (afterLsn, throughLsn]. If the log has skipped LSNs in that range, as after a
 * restore, the result is right only modulo `SKIP_STEP`.
 */
export function recordsBetween(afterLsn: number, throughLsn: number): number {
  const lsns = throughLsn - afterLsn;
  return lsns < SKIPPED_LSNS ? lsns : lsns % SKIP_STEP;
}

/**
 * Returns the epoch in which a slot continues when an owner is forced on it in `epoch`. Key versions then start at that
 * epoch times `SKIPPED_LSNS`, so it is chosen to put them above all earlier ones, including those after a restore.
 */
export function lineageAfter(epoch: number, versionsAbove = 0): number {
  return Math.max(epoch + 1, versionsAbove > 0 ? Math.ceil(versionsAbove / SKIPPED_LSNS) + 2 : 0);
}

/**
 * Returns the highest key version up to which a replica whose log ends in `lastEpoch` can have the same writes as the
 * slot's owner, given the unclean elections and forced owners that the ring records. Returns Infinity if they set no
 * limit.
 */
export function lastSharedVersion({ alone = [], lineage = 0 }: SlotEntry, lastEpoch: number): number {
  const without = alone.filter(({ epoch }) => epoch > lastEpoch).map(({ lastLsn }) => lastLsn);
  return Math.min(...without, lineage > 0 ? lineage * SKIPPED_LSNS : Infinity);
}

/** Whether a replica whose log ends at this record has records that the owner lacked in an unclean election. */
export function isAheadOf(
  alone: readonly UncleanElection[] = [],
  lastEpoch: number,
  lastLsn: number,
): boolean {
  return alone.some((start) => {
    const endsLater = lastEpoch > start.lastEpoch ||
      (lastEpoch === start.lastEpoch && lastLsn > start.lastLsn);
    return lastEpoch < start.epoch && endsLater;
  });
}

/**
 * The most unclean elections that the ring keeps for a slot, which bounds its size. Beyond that the two oldest are
 * merged, which errs towards treating replicas as ahead.
 */
export const UNCLEAN_ELECTIONS_MAX = 2;

export function withUncleanElection(
  alone: readonly UncleanElection[] = [],
  next: UncleanElection,
): readonly UncleanElection[] {
  const all = [...alone.filter(({ epoch }) => epoch !== next.epoch), next];
  if (all.length <= UNCLEAN_ELECTIONS_MAX) return all;
  const [first, second, ...others] = all;
  const shorter = isAheadOf([second!], first!.lastEpoch, first!.lastLsn) ? second! : first!;
  return [{ ...shorter, epoch: second!.epoch }, ...others];
}

/** An audit record: an operator gave slots to a node that was not known to have every acknowledged write. */
export interface ForcedOwner {
  /** The slots that were given to the node, in ascending order. */
  readonly slots: readonly number[];
  readonly from: NodeRef;
  /** The new owner. It equals `from` if a corrupt replica was salvaged. */
  readonly to: NodeRef;
  /** The operator's name, as given in the request. */
  readonly by: string;
  /** When the owner was forced, in milliseconds since 1970 by the master's clock. */
  readonly atMs: number;
  /** The first ring version with this owner. */
  readonly ringVersion: number;
}

/** The number of records of forced owners that the ring keeps. */
export const FORCED_MAX = 16;

const NEVER_OWNED: SlotEntry = { owner: undefined, epoch: 0, isr: [], isrSeq: 0 };

/** The first ring of a new cluster: version 1, with no nodes and no owners. */
export function createRing(
  settings: ClusterSettings,
  clusterId: string,
  writer: string,
  nonce: string,
  { promiseMs, copies }: Pick<Ring, "promiseMs" | "copies"> = { promiseMs: 600, copies: 3 },
): Ring {
  checkSettings(settings);
  const slots = Array.from({ length: settings.msn }, () => NEVER_OWNED);
  const who = { writer, nonce, previousNonce: "" };
  const bounds = { copies, promiseMs };
  return {
    version: 1,
    level: AUTOMATIC_LEVEL,
    clusterId,
    settings,
    nodes: [],
    standbys: [],
    ...bounds,
    assigned: [],
    slots,
    ...who,
  };
}

/** Whether no data node has ever joined. Either the cluster is new, or the coordinator has lost its data. */
export function isBlank({ slots }: Ring): boolean {
  return slots.every(({ owner }) => owner === undefined);
}

/** Returns a string that identifies the node's process in maps and messages. */
export function keyOf({ id, incarnation }: NodeRef): string {
  return `${id}/${incarnation}`;
}

/** Throws `refused` if a request is meant for another process, because its sender has a stale address or ring. */
export function checkMeant(meant: NodeRef | undefined, self: NodeRef): asserts meant is NodeRef {
  if (sameRef(meant, self)) return;
  const message = `meant for process ${meant && keyOf(meant)}, but this is ${keyOf(self)}`;
  throw new KvError("refused", message);
}

/** Whether both are the same process, or both undefined. */
export function sameRef(a: NodeRef | undefined, b: NodeRef | undefined): boolean {
  return a?.id === b?.id && a?.incarnation === b?.incarnation;
}

/** The label of a standby in {@link membersOf}. */
export const NO_LABEL = -1;

/** The data nodes sorted by label, then the standbys. */
export function membersOf({ nodes, standbys }: Ring): RingNode[] {
  return [...nodes, ...standbys.map((standby) => ({ ...standby, label: NO_LABEL }))];
}

/**
 * The data nodes, and the standbys that own slots. A standby owns slots after a failover in which another standby
 * inherited the label. It hands them over as soon as it can.
 */
export function ownersOf(ring: Ring): RingNode[] {
  return membersOf(ring).filter(({ label, ref }) =>
    label !== NO_LABEL || ring.slots.some(({ owner }) => sameRef(owner, ref))
  );
}

/** The address of the slot's owner, or undefined if the slot has no owner or the ring does not list it. */
export function ownerAddress(ring: Ring, slot: number): string | undefined {
  const owner = ring.slots[slot]?.owner;
  return owner && addressOf(ring, owner);
}

/** The process's address, if it is in the ring. */
export function addressOf(ring: Ring, ref: NodeRef): string | undefined {
  const isIt = (member: RingMember) => sameRef(member.ref, ref);
  return (ring.nodes.find(isIt) ?? ring.standbys.find(isIt))?.address;
}

/** Why the ring marks the process as unfit; undefined if it does not. */
export function unfitnessOf(ring: Ring, ref: NodeRef): Unfitness | undefined {
  const isIt = (member: RingMember) => sameRef(member.ref, ref);
  return (ring.nodes.find(isIt) ?? ring.standbys.find(isIt))?.unfit;
}

/** Whether the member is unfit because it is much slower than the other replicas. */
export function isStraggler({ unfit }: Pick<RingMember, "unfit">): boolean {
  return STRAGGLINGS.some((cause) => cause === unfit);
}

/** Whether the member is unfit because it is slow or full. Writes go on without it where they can. */
export function isSick(member: Pick<RingMember, "unfit">): boolean {
  return isStraggler(member) || member.unfit === "full-disk" || member.unfit === "full-memory";
}

/** The standby that holds the label of the data node at this address. */
export function standInOf({ nodes }: Ring, address: string): RingNode | undefined {
  return nodes.find(({ standsInFor }) => standsInFor === address);
}

/** Picks the fields that all members have. An empty zone is omitted, as it is in a parsed ring. */
export function asMember(
  { ref, address, zone, unfit, leaving = false }: Omit<RingMember, "leaving"> & {
    readonly leaving?: boolean;
  },
): RingMember {
  return { ref, address, leaving, ...(zone ? { zone } : {}), ...(unfit ? { unfit } : {}) };
}

/** The member's failure domain: its host, unless the operator has named a zone, such as a rack. */
export function zoneOf({ address, zone }: Pick<RingNode, "address" | "zone">): string {
  return zone ?? address.slice(0, address.lastIndexOf(":"));
}

/** Formats ascending slots, such as `0..34, 130`. */
export function slotRuns(slots: readonly number[]): string {
  const runs: [first: number, last: number][] = [];
  for (const slot of slots) {
    const run = runs.at(-1);
    if (run !== undefined && run[1] === slot - 1) run[1] = slot;
    else runs.push([slot, slot]);
  }
  return runs.map(([first, last]) => first === last ? `${first}` : `${first}..${last}`).join(", ");
}

/** Throws KvError `invalid` unless a cluster can have these settings. */
export function checkSettings({ msn, hash, levels }: ClusterSettings): void {
  if (hash !== "fnv1a32" && hash !== "crc16") {
    throw new KvError("invalid", `hash "${hash}" is not known to this version of kv: upgrade it`);
  }
  const problem = hash === "crc16" ? shardsProblem(msn) : msnProblem(msn);
  if (problem !== undefined) throw new KvError("invalid", `${layoutSetting({ msn, hash })} ${problem}`);
  if (!Number.isSafeInteger(levels) || levels < 1 || levels > LEVELS_MAX) {
    throw new KvError("invalid", `levels ${levels} is not an integer from 1 to ${LEVELS_MAX}`);
  }
}

function shardsProblem(shards: number): string | undefined {
  const isGood = Number.isInteger(shards) && shards >= 2 && shards <= SHARDS_MAX;
  return isGood ? undefined : `is not an integer from 2 to ${SHARDS_MAX}`;
}

/**
 * Compares a server's configured settings, `own`, with those that the cluster was created with. Returns the first that
 * differs, with both values and advice on how to fix it, or undefined if all agree.
 */
export function settingsDifference(
  own: ClusterSettings,
  created: ClusterSettings,
):
  | { readonly name: string; readonly own: number; readonly created: string; readonly fix: string }
  | undefined {
  const nameOf = ({ hash }: KeyLayout) => hash === "crc16" ? "shards" : "msn";
  if (own.hash !== created.hash) {
    // A single slot is the default of `kv server`, whose user may never have heard of `msn`.
    if (own.msn === SINGLE_SLOT && created.hash === "crc16") {
      return {
        name: "shards",
        own: own.msn,
        created: layoutSetting(created),
        fix: `add --shards ${created.msn}`,
      };
    }
    const fix = `replace ${layoutSetting(own)} with ${layoutSetting(created)}`;
    return { name: nameOf(own), own: own.msn, created: layoutSetting(created), fix };
  }
  const field = (["msn", "levels"] as const).find((each) => own[each] !== created[each]);
  if (field === undefined) return undefined;
  const name = field === "msn" ? nameOf(own) : field;
  return { name, own: own[field], created: `${created[field]}`, fix: `set ${name} to ${created[field]}` };
}

/** Throws KvError `refused` if the configured settings differ from those that the cluster was created with. */
export function checkSameSettings(configured: ClusterSettings, cluster: ClusterSettings): void {
  const difference = settingsDifference(configured, cluster);
  if (difference === undefined) return;
  const { name, own, created, fix } = difference;
  const problem = `${name} is ${own} in the configuration, but the cluster was created with ${created}`;
  throw new KvError(
    "refused",
    `${problem}, which cannot be changed: ${fix}, or use another root for a new cluster`,
  );
}

/** The settings that a new cluster gets from the configuration. */
export function clusterSettingsOf(config: Config): ClusterSettings {
  return { msn: config.msn, hash: config.hash, levels: config.levels };
}
