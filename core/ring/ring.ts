/** The ring says who owns which slot. Logic sees one entry for each slot; `document.ts` merges equal neighbours. */

import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import { isPrime, LEVELS_MAX, MSN_MAX, MSN_MIN, primesNear } from "../platform/limits.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/**
 * Counts the changes of messages, files and the ring that older versions of kv do not understand. A new one gets the next
 * level, and is used only when the ring has that. So old and new servers can run together, while they are replaced one by one.
 */
export const LEVEL = 3;
/** The level that a cluster reaches by itself. It enters a higher one on demand, so until then it can be downgraded. */
export const AUTOMATIC_LEVEL = 2;
/** From this level on a ring may have `versionsAbove`, and a log may skip LSNs. */
export const SKIPPING_LEVEL = 2;
/** From this level on a log skips multiples of {@link SKIP_STEP}, not only of {@link SKIPPED_LSNS}. A restore enters it. */
export const FINE_SKIPPING_LEVEL = 3;

export interface Ring {
  /** Rises by one with every write. */
  readonly version: number;
  /** All servers know it. Never falls. level <= {@link LEVEL} */
  readonly level: number;
  readonly clusterId: string;
  readonly settings: ClusterSettings;
  /** In order of label. */
  readonly nodes: readonly RingNode[];
  /** In order of id; none of them is among `nodes`. */
  readonly standbys: readonly RingMember[];
  /** Copies of each slot, that of the owner included; at least 1. */
  readonly copies: number;
  /** A follower's promise not to serve holds for so long. Never changes. */
  readonly promiseMs: number;
  /**
   * By slot, the label that should own it if an operator evened out the shares. Empty: the rule of `placement.ts`.
   */
  readonly assigned: readonly number[];
  /** slots.length === settings.msn */
  readonly slots: readonly SlotEntry[];
  /** The latest {@link FORCED_MAX}, the newest last; absent: none. */
  readonly forced?: readonly ForcedOwner[];
  /** Writes get higher versions, because a backup was restored. Never falls. Absent: 0. */
  readonly versionsAbove?: number;
  /** By name; absent: none. Clients are not told. */
  readonly users?: readonly User[];
  /** The master that wrote this version. */
  readonly writer: string;
  /** A master that got no reply to its write recognises it by this. */
  readonly nonce: string;
  readonly previousNonce: string;
}

/** The settings that a cluster is created with. They never change. */
export interface ClusterSettings {
  readonly msn: number;
  readonly hash: "fnv1a32";
  readonly levels: number;
}

/** A process of a node, from its start to its end. */
export interface NodeRef {
  /** UUID, kept in the node's data folder. */
  readonly id: string;
  /**
   * When the process was started, in microseconds since 1970. The last three digits are drawn by lot, so that two
   * processes on copies of one folder differ. A later start on the folder always has a larger one.
   */
  readonly incarnation: number;
}

/** A node of the ring. A standby is no more than this: it copies slots, and takes over when a data node dies. */
export interface RingMember {
  readonly ref: NodeRef;
  /** host:port */
  readonly address: string;
  /** It gets no new slots or copies, and leaves as soon as others have those that it has. */
  readonly leaving: boolean;
  /** See {@link zoneOf}. */
  readonly zone?: string | undefined;
}

/** A data node, which has a label. */
export interface RingNode extends RingMember {
  /** From 0 to msn-1; no two nodes of a ring have the same. */
  readonly label: number;
  /** A standby has this label until a data node comes that has none. */
  readonly standIn?: boolean;
}

export interface SlotEntry {
  /** Undefined: nobody has ever owned the slot. */
  readonly owner: NodeRef | undefined;
  /** Never falls. (owner, incarnation) changes => rises. */
  readonly epoch: number;
  /** The in-sync set: its members hold every acknowledged write. Contains `owner` if there is one. */
  readonly isr: readonly NodeRef[];
  /** Never falls. isr or owner changes => rises. */
  readonly isrSeq: number;
  /**
   * The epoch in which an operator last forced an owner on the slot; absent: never. Never falls. A copy whose log
   * ends in an earlier epoch has another history. It is fetched whole, never merged.
   */
  readonly lineage?: number;
  /** By epoch, ascending; absent: none. */
  readonly alone?: readonly LoneStart[];
}

/**
 * An owner that was started again waited for the other copies in vain, and began an epoch. They may have acknowledged
 * writes that it lacks.
 */
export interface LoneStart {
  /** lastEpoch < epoch <= that of the slot */
  readonly epoch: number;
  /** The last record of its log before that epoch. */
  readonly lastEpoch: number;
  readonly lastLsn: number;
}

/**
 * Versions of writes that were lost may be known to clients: no other write may get them. No log loses as many as this,
 * and LSNs have room for millions of epochs. A lineage goes on above its epoch's multiple of it. Another copy may have been
 * salvaged in an earlier epoch, and lost too.
 */
export const SKIPPED_LSNS = 10 ** 9;

/** A restore sets versions to the wall clock in microseconds, so this step tells restores apart by the second. */
export const SKIP_STEP = 10 ** 6;
/** The highest version that a restore may start from. The other half of the safe integers is left for later writes. */
export const RAISED_VERSION_MAX = 2 ** 52;

/**
 * The LSN of the write that follows `lastLsn`. To get above `versionsAbove` it skips at least SKIPPED_LSNS, and a multiple
 * of a fixed step, so that a replica can still tell a skip from a missing record.
 */
export function lsnOfWrite(lastLsn: number, versionsAbove: number, level: number = SKIPPING_LEVEL): number {
  if (lastLsn >= versionsAbove) return lastLsn + 1;
  const step = level >= FINE_SKIPPING_LEVEL ? SKIP_STEP : SKIPPED_LSNS;
  return lastLsn + 1 + Math.max(SKIPPED_LSNS, Math.ceil((versionsAbove - lastLsn) / step) * step);
}

/** The number of records after `afterLsn` through `throughLsn`. Across a skip it is known only modulo SKIP_STEP. */
export function recordsBetween(afterLsn: number, throughLsn: number): number {
  const lsns = throughLsn - afterLsn;
  return lsns < SKIPPED_LSNS ? lsns : lsns % SKIP_STEP;
}

/** The epoch of a lineage that follows `epoch`. Its versions lie above all that were given before, raised ones too. */
export function lineageAfter(epoch: number, versionsAbove = 0): number {
  return Math.max(epoch + 1, versionsAbove > 0 ? Math.ceil(versionsAbove / SKIPPED_LSNS) + 2 : 0);
}

/** Higher versions were written without a copy whose log ends in this epoch; Infinity: there are none. */
export function lastSharedVersion({ alone = [], lineage = 0 }: SlotEntry, lastEpoch: number): number {
  const without = alone.filter(({ epoch }) => epoch > lastEpoch).map(({ lastLsn }) => lastLsn);
  return Math.min(...without, lineage > 0 ? lineage * SKIPPED_LSNS : Infinity);
}

/** Whether a copy whose log ends there has records that a lone owner did not have. */
export function isAheadOf(alone: readonly LoneStart[] = [], lastEpoch: number, lastLsn: number): boolean {
  return alone.some((start) =>
    lastEpoch < start.epoch &&
    (lastEpoch > start.lastEpoch || lastEpoch === start.lastEpoch && lastLsn > start.lastLsn)
  );
}

/** The ring has a bound. If there are more, the first two become one that takes more copies for ahead than are. */
export const LONE_STARTS_MAX = 2;

export function withLoneStart(alone: readonly LoneStart[] = [], next: LoneStart): readonly LoneStart[] {
  const all = [...alone.filter(({ epoch }) => epoch !== next.epoch), next];
  if (all.length <= LONE_STARTS_MAX) return all;
  const [first, second, ...others] = all;
  const shorter = isAheadOf([second!], first!.lastEpoch, first!.lastLsn) ? second! : first!;
  return [{ ...shorter, epoch: second!.epoch }, ...others];
}

/** An operator gave slots to a node that was not known to have every acknowledged write. */
export interface ForcedOwner {
  /** Ascending. */
  readonly slots: readonly number[];
  readonly from: NodeRef;
  /** Equal to `from` if a damaged copy was salvaged. */
  readonly to: NodeRef;
  /** The operator's name, as typed. */
  readonly by: string;
  /** Milliseconds since 1970, by the master's clock. */
  readonly atMs: number;
  /** The first version that says so. */
  readonly ringVersion: number;
}

/** The ring remembers so many forced owners: it has to stay small. */
export const FORCED_MAX = 16;

const NEVER_OWNED: SlotEntry = { owner: undefined, epoch: 0, isr: [], isrSeq: 0 };

/** The first ring of a new cluster: version 1, no nodes, no slot owned. */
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

/** No data node has ever been in it. The cluster is new, or the coordinator has lost its data. */
export function isBlank({ slots }: Ring): boolean {
  return slots.every(({ owner }) => owner === undefined);
}

/** The process as a key of a map, and in the messages to people. */
export function keyOf({ id, incarnation }: NodeRef): string {
  return `${id}/${incarnation}`;
}

/** Throws `refused` if a request is meant for another process: somebody has an old address, or an old ring. */
export function checkMeant(meant: NodeRef | undefined, self: NodeRef): asserts meant is NodeRef {
  if (sameRef(meant, self)) return;
  const message = `meant for process ${meant && keyOf(meant)}, but this is ${keyOf(self)}`;
  throw new KvError("refused", message);
}

/** Whether both are the same process, or both undefined. */
export function sameRef(a: NodeRef | undefined, b: NodeRef | undefined): boolean {
  return a?.id === b?.id && a?.incarnation === b?.incarnation;
}

/** Stands for the label of a member that has none. */
export const NO_LABEL = -1;

/** The data nodes in order of label, then the standbys. */
export function membersOf({ nodes, standbys }: Ring): RingNode[] {
  return [...nodes, ...standbys.map((standby) => ({ ...standby, label: NO_LABEL }))];
}

/**
 * The members that own slots or may. A standby owns some if it replaced a dead node whose label another standby got.
 * It hands them over as soon as it can.
 */
export function ownersOf(ring: Ring): RingNode[] {
  return membersOf(ring).filter(({ label, ref }) =>
    label !== NO_LABEL || ring.slots.some(({ owner }) => sameRef(owner, ref))
  );
}

/** The address at which the process listens, if it is in the ring. */
export function addressOf(ring: Ring, ref: NodeRef): string | undefined {
  const isIt = (member: RingMember) => sameRef(member.ref, ref);
  return (ring.nodes.find(isIt) ?? ring.standbys.find(isIt))?.address;
}

/** The fields that all members have. Without a zone there is no field for it, as in a ring that was read. */
export function asMember(
  { ref, address, zone, leaving = false }: Omit<RingMember, "leaving"> & { readonly leaving?: boolean },
): RingMember {
  return { ref, address, leaving, ...(zone ? { zone } : {}) };
}

/** Nodes of one zone may fail together. It is the host, unless an operator named another one, such as a rack. */
export function zoneOf({ address, zone }: Pick<RingNode, "address" | "zone">): string {
  return zone ?? address.slice(0, address.lastIndexOf(":"));
}

/** Ascending slots as text, such as `0..34, 130`. */
export function slotRuns(slots: readonly number[]): string {
  const runs: [first: number, last: number][] = [];
  for (const slot of slots) {
    const run = runs.at(-1);
    if (run !== undefined && run[1] === slot - 1) run[1] = slot;
    else runs.push([slot, slot]);
  }
  return runs.map(([first, last]) => first === last ? `${first}` : `${first}..${last}`).join(", ");
}

/** @throws KvError `invalid` unless a cluster can have these settings */
export function checkSettings({ msn, hash, levels }: ClusterSettings): void {
  if (!isPrime(msn) || msn < MSN_MIN || msn > MSN_MAX) {
    const near = Number.isFinite(msn) ? `; the nearest are ${primesNear(msn).join(" and ")}` : "";
    throw new KvError("invalid", `msn ${msn} is not a prime from ${MSN_MIN} to ${MSN_MAX}${near}`);
  }
  if (hash !== "fnv1a32") throw new KvError("invalid", `hash "${hash}" is not known; only "fnv1a32" is`);
  if (!Number.isSafeInteger(levels) || levels < 1 || levels > LEVELS_MAX) {
    throw new KvError("invalid", `levels ${levels} is not an integer from 1 to ${LEVELS_MAX}`);
  }
}

/** @throws KvError `refused` unless a process was configured with the settings that the cluster was created with */
export function checkSameSettings(configured: ClusterSettings, cluster: ClusterSettings): void {
  for (const name of ["msn", "hash", "levels"] as const) {
    const [mine, its] = [configured[name], cluster[name]];
    if (mine === its) continue;
    const problem = `${name} is ${mine} in the configuration, but the cluster was created with ${its}`;
    const way = `set ${name} to ${its}, or use another root for a new cluster`;
    throw new KvError("refused", `${problem}, which can never change: ${way}`);
  }
}

/** The settings that a new cluster gets from the configuration. */
export function clusterSettingsOf(config: Config): ClusterSettings {
  return { msn: config.msn, hash: "fnv1a32", levels: config.levels };
}
