/** Draws from the seed what a run consists of: topology, settings, workload and faults. */

import { type KeyLayout, layoutOfShards } from "../../core/platform/limits.ts";
import { DATABASES_MAX } from "../../core/platform/spaces.ts";
import type { NATIVE_WAYS } from "../../core/workload/native.ts";
import type { REDIS_WAYS } from "../../core/workload/redis.ts";
import { type Config, defaultConfig } from "../../core/platform/config.ts";
import { copiesWaitMsOf } from "../../core/replication/election.ts";
import { slotOfKey } from "../../core/ring/keys.ts";
import type { Order } from "../../core/router/order.ts";
import type { EngineLimits } from "../../core/storage/engine.ts";
import { type Layout, MSN_OF } from "../layouts.ts";
import type { SeededRandom } from "./world/random.ts";

/** Features that a run's clients may use besides gets and puts. "deadlines" means TTLs. */
const HABITS = ["adds", "deadlines", "lists", "watches", "locks"] as const;
export type Habit = typeof HABITS[number];

export type WayName = keyof typeof NATIVE_WAYS | keyof typeof REDIS_WAYS;

const WAYS: readonly WayName[] = [
  "transact",
  "MULTI",
  "WATCH",
  "script",
  "MGET",
  "command",
  "get and put",
  "list",
];
/** Every run has one of these. */
const WRITING_WAYS: readonly WayName[] = ["transact", "MULTI", "WATCH", "script"];
/** Of the runs in other profiles, this share has transactions, too. */
const TRANSACTIONS_SHARE = 0.25;

/** The transactions of a run. */
export interface TransactionPlan {
  /** Of their keys. It decides the slots. */
  readonly prefix: string;
  /** The number of lists that the transactions contend for. */
  readonly lists: number;
  /** Each transaction draws one of these. */
  readonly ways: readonly WayName[];
  readonly frontEnds: number;
  /** The first nodes have one each, too, which uses the direct path. */
  readonly nodeFrontEnds?: number;
  /** Transactions in flight per client. */
  readonly concurrency: number;
  readonly thinkMs: number;
  readonly hasTtls: boolean;
  /** Whether some transactions use Bloom filters. A filter grows to tens of kilobytes, and has no TTL. */
  readonly hasFilters: boolean;
  /** Of all front ends. */
  readonly order: Order;
  /** Each client also has a connection with CLIENT TRACKING. */
  readonly hasCaches?: boolean;
  /** Each client also writes to a database that they keep flushing. */
  readonly hasFlushes?: boolean;
  /** This share of the operations are pipelines of several transactions. */
  readonly pipelineShare: number;
  /** This share of the MULTIs have over a thousand commands. */
  readonly longMultiShare?: number;
}

const QUEUE_KINDS = ["list", "moved", "sorted set", "stream", "scripted"] as const;
export type QueueKind = typeof QUEUE_KINDS[number];
const COLLECTION_TYPES = ["list", "hash", "set", "zset", "stream", "json array", "json object"] as const;
export type CollectionType = typeof COLLECTION_TYPES[number] | "string";

/** The queues and collections of a run. They use the front ends of its {@link TransactionPlan}. */
export interface CollectionPlan {
  /** Of their keys. It decides the slots. */
  readonly prefix: string;
  readonly queues: readonly QueueKind[];
  /** Of the collections that are renamed, copied, deleted, overwritten and left to expire. */
  readonly types: readonly CollectionType[];
  /** A page is split above 1 KiB, so long members make trees of few members. */
  readonly memberBytes: number;
  /** Operations in flight per client, besides the blocked ones. */
  readonly concurrency: number;
  readonly thinkMs: number;
}

/** See features/plan.ts. */
export interface FeaturePlan {
  /** Of their keys and channels. It decides the slots. */
  readonly prefix: string;
  /** It allows only keys with a TTL. So the checks of the other clients notice if a key without one is evicted. */
  readonly policy: string;
}

/** The shape of a run. It is drawn from the seed, so that runs differ in kind and not only in detail. */
export interface Plan {
  /** A name from {@link PROFILES} or {@link RARE}. */
  readonly profile: string;
  /** The settings, and the storage limits that only tests can change. */
  readonly config:
    & Config
    & Pick<EngineLimits, "syncNowBytesMax" | "listedMax" | "recentBytesMax" | "spoolMemoryBytesMax">
    & Partial<Pick<EngineLimits, "corruptRowsMax" | "sweepDelayMs">>;
  readonly masters: number;
  readonly dataNodes: number;
  readonly standbys: number;
  /** All nodes first start within this time. */
  readonly startWithinMs: number;
  readonly clients: number;
  /** Operations in flight per client. */
  readonly clientConcurrency: number;
  readonly keys: readonly string[];
  /** The total over all clients. */
  readonly operations: number;
  /** Ends the load early, in a run whose clients are slow on purpose. */
  readonly loadMsMax?: number;
  /** Mean pause of a client between two operations. */
  readonly thinkMs: number;
  /** Share of each kind of operation; they need not add up to 1. */
  readonly mix: Readonly<Record<"get" | "put" | "delete" | "conditional", number>>;
  readonly valueBytesMax: number;
  /** Features used besides gets and puts. */
  readonly habits: ReadonlySet<Habit>;
  /** No key may expire early. False if clocks are stepped: a restarted cluster can only trust the wall clock. */
  readonly strictDeadlines: boolean;
  /** The maximum offset between the wall clocks of two machines. */
  readonly wallApartMs: number;
  /** The maximum rate error of one clock; two clocks differ by up to twice that. */
  readonly clockSkew: number;
  readonly timerLateMsMax: number;
  readonly slowDisks: boolean;
  /** Mean time between two faults of a kind, for the kinds that this run has. */
  readonly faultEveryMs: ReadonlyMap<string, number>;
  /** At the end, cut the power of all nodes at once before everything is read again. */
  readonly finalPowerLoss: boolean;
  readonly transactions?: TransactionPlan | undefined;
  readonly collections?: CollectionPlan | undefined;
  readonly features?: FeaturePlan;
  /**
   * The setting `reads` of each node, in a run with readers at followers. Each node that has `followers` then runs a
   * front end and a reader.
   */
  readonly nodeReads?: readonly Config["reads"][] | undefined;
  /** The ring level at which the run begins, and the share of its operations after which the upgrade does. */
  readonly upgrade?: { readonly level: number; readonly beginShare: number };
}

/** For each profile, the probability that a run has a given fault of each group. Other groups are absent. */
const PROFILES: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  calm: {},
  mixed: {
    network: 0.3,
    process: 0.3,
    coordinator: 0.3,
    disk: 0.3,
    membership: 0.3,
    clock: 0.3,
    aimed: 0.3,
    busy: 0.2,
  },
  everything: {
    network: 0.7,
    process: 0.7,
    coordinator: 0.7,
    disk: 0.5,
    membership: 0.6,
    clock: 0.7,
    aimed: 0.7,
    busy: 0.3,
  },
  sparse: {
    network: 0.1,
    process: 0.15,
    coordinator: 0.1,
    disk: 0.1,
    membership: 0.15,
    clock: 0.1,
    aimed: 0.15,
  },
  failover: { process: 0.4, aimed: 0.6 },
  partitions: { network: 0.7, coordinator: 0.5, clock: 0.3 },
  disks: { disk: 0.7, process: 0.2, membership: 0.3 },
  membership: { membership: 0.8, aimed: 0.3, process: 0.2 },
};

const TRANSACTIONS_FAULTS = {
  network: 0.3,
  process: 0.25,
  aimed: 0.4,
  membership: 0.2,
  disk: 0.15,
  clock: 0.1,
  busy: 0.1,
};

/**
 * Profiles with special rules.
 *
 * operators: forced owners may lose writes, so less can be checked.
 * returns, late: replicas return with less data. No other fault may damage one, since two bad replicas may lose
 * writes.
 * busy: nodes are only slow, so none may be replaced.
 * clocks: wall clocks are a minute apart, and no node restarts, so new owners depend on the slot clock.
 * programs: clients use all features, and a few slots hold all keys.
 * transactions: most operations are transactions.
 * collections: most operations go to queues and other collections.
 * rollback, shutdown, stalls: one long fault on three nodes, each of which has all slots.
 */
const RARE: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  operators: { operator: 0.8, disk: 0.4, process: 0.3, network: 0.2 },
  returns: { returns: 0.7, process: 0.3, network: 0.2, coordinator: 0.2, membership: 0.2, aimed: 0.2 },
  busy: { busy: 1, coordinator: 0.2 },
  late: { late: 1, process: 0.2, coordinator: 0.2 },
  clocks: { network: 0.4, coordinator: 0.4, clock: 0.3 },
  programs: { network: 0.3, process: 0.3, membership: 0.3, aimed: 0.3, coordinator: 0.2 },
  transactions: TRANSACTIONS_FAULTS,
  collections: TRANSACTIONS_FAULTS,
  rollback: {},
  shutdown: {},
  stalls: {},
};

export const DRAWN_PROFILES: readonly string[] = [...Object.keys(PROFILES), ...Object.keys(RARE)];

/** Whether every run of the profile has the one long fault of its group. */
export function isScripted(profile: string): boolean {
  return profile === "rollback" || profile === "shutdown" || profile === "stalls";
}
const RARE_SHARE = 0.1;
/** Of the seeds that no other rare profile has taken. */
const TRANSACTIONS_PROFILE_SHARE = 0.25;
/** A returning replica waits until the others are back, even while no ring says where they are. */
const WAIT_FOR_COPIES_MS = 60_000;
/** This share of the runs has the default of `waitForCopiesMs`. It is long, so the others see more elections. */
const AUTO_WAIT_SHARE = 0.3;
/** Short enough that the others often return too late. */
const LATE_WAIT_MS = 2000;

/** The profile of the seed. It is the first draw from `random`, which goes on to draw the plan. */
export function drawProfile(seed: SeededRandom, random = seed.fork("plan")): string {
  const usual = random.pick([...Object.keys(PROFILES), "mixed", "everything", "failover"]);
  // This fork takes none of the seeds in mutants/seeds.json from their profiles.
  if (seed.fork("pages").chance(RARE_SHARE)) return "collections";
  const shareOf = (name: string) => name === "transactions" ? TRANSACTIONS_PROFILE_SHARE : RARE_SHARE;
  return Object.keys(RARE).find((name) => name !== "collections" && seed.fork(name).chance(shareOf(name))) ??
    usual;
}

const SINGLE_SLOT_SHARE = 0.25;
/** In these runs ordinary values are paged, stored in pieces and put into overflow records. */
const SMALL_PIECES_SHARE = 0.25;
/** In these, ordinary Redis commands are large, and staged in parts of a row each. */
const SMALL_PARTS_SHARE = 0.25;

/** Of the seeds whose slots have followers, this share lets those serve reads. That is half of all seeds. */
const FOLLOWERS_SHARE = 0.6;
/** Of the other seeds, this share has `reads: leased`. The rest have the default, and may hide pauses from the clocks. */
const LEASED_SHARE = 0.25;
/** Of those runs, this share has nodes with other settings too. */
const MIXED_READS_SHARE = 0.3;
/** Data nodes and standbys together. */
const NODES_MAX = 7;

/** Of the seeds that have several slots. */
const SHARDS_SHARE = 0.25;

/** In a `sharded` run the slots go by FNV. With `shards` they are ranges of hash slots. */
export function drawLayout(seed: SeededRandom): Layout | "shards" {
  if (seed.fork("layout").chance(SINGLE_SLOT_SHARE)) return "single-slot";
  return seed.fork("crc16").chance(SHARDS_SHARE) ? "shards" : "sharded";
}

/** With two or three shards, some runs have more data nodes than shards. */
function withDrawnShards(plan: Plan, random: SeededRandom): Plan {
  const { transactions, collections } = plan;
  // The last form has its tag behind the second colon, where the group of a key without a tag would end.
  const tagged = (prefix: string) => random.pick([prefix, prefix, `{${prefix}}`, `a:b:{${prefix}}`]);
  return {
    ...plan,
    config: { ...plan.config, ...layoutOfShards(random.pick([2, 3, 3, 12])) },
    keys: plan.keys.map((key) => random.chance(0.3) ? `${key}{${random.below(2)}}` : key),
    transactions: transactions && { ...transactions, prefix: tagged(transactions.prefix) },
    collections: collections && { ...collections, prefix: tagged(collections.prefix) },
  };
}

/** After these faults a slot clock differs from the wall clock, which a restarted cluster relies on. */
const SETS_CLOCKS = /clock|suspended|asked by a client/;

/** Most runs are short: for the same CPU time, many short runs reach more states than a few long ones. */
export function drawOperations(seed: SeededRandom): number {
  return seed.fork("length").chance(0.05) ? 2000 : 400;
}

/** With small pieces, strings are collections too. */
function withDrawnPieces(plan: Plan, random: SeededRandom): Plan {
  if (!random.chance(SMALL_PIECES_SHARE)) return withDrawnLeaves(plan, random);
  const { config, collections } = plan;
  const pieceBytes = random.pick([1, 16, 64, 1024]);
  return {
    ...plan,
    config: { ...config, pieceBytes },
    collections: collections && { ...collections, types: [...collections.types, "string"] },
  };
}

/**
 * Wide leaves would hold most of the collections whole. So in most runs they have only 2 KiB, with longer members, or
 * are as narrow as other pages. Their size follows from `pieceBytes`.
 */
function withDrawnLeaves(plan: Plan, random: SeededRandom): Plan {
  const { config, collections } = plan;
  if (collections === undefined) return plan;
  const leafKib = random.pick([1, 2, 2, 8]);
  return {
    ...plan,
    config: { ...config, pieceBytes: leafKib * 32 << 10 },
    collections: { ...collections, memberBytes: collections.memberBytes * Math.min(leafKib, 2) },
  };
}

function withDrawnParts(plan: Plan, random: SeededRandom): Plan {
  if (!random.chance(SMALL_PARTS_SHARE)) return plan;
  return { ...plan, config: { ...plan.config, largeRows: random.pick([0, 1, 1, 2]) } };
}

function withDrawnSweeps(plan: Plan, random: SeededRandom): Plan {
  if (!plan.transactions?.hasFlushes) return plan;
  return {
    ...plan,
    config: { ...plan.config, databases: DATABASES_MAX, sweepDelayMs: random.pick([0, 150, 600]) },
  };
}

/**
 * Shortens a run with readers, to pay for them. Half of those with a fault of readers are reshaped instead, so that it
 * finds its target: three replicas are there early, the load lasts, and a lease outlasts the removal of a node that
 * seems dead.
 */
function withRoomForReaders(plan: Plan, faults: readonly FaultKind[], random: SeededRandom): Plan {
  if (plan.nodeReads === undefined) return plan;
  const hasOne = faults.some(({ name, reads }) => reads === "followers" && plan.faultEveryMs.has(name));
  if (!hasOne || !random.chance(0.5)) return { ...plan, operations: Math.ceil(0.75 * plan.operations) };
  return {
    ...plan,
    config: { ...plan.config, copies: 3, promiseMs: 1000 },
    standbys: Math.max(plan.standbys, 3 - plan.dataNodes),
    startWithinMs: 1000,
    loadMsMax: 15_000,
    clientConcurrency: 1,
    thinkMs: Math.max(plan.thinkMs, 30 * plan.clients),
    timerLateMsMax: Math.min(20, plan.timerLateMsMax),
  };
}

/** Draws a plan from the seed. `faults`: all kinds of fault to choose from. */
export function drawPlan(seed: SeededRandom, operations: number, faults: readonly FaultKind[]): Plan {
  const sharded = withRoomForReaders(drawSharded(seed, operations, faults), faults, seed.fork("room"));
  const drawn = withDrawnPieces(sharded, seed.fork("pieces"));
  const plan = withDrawnSweeps(withDrawnParts(drawn, seed.fork("parts")), seed.fork("sweeps"));
  if (drawLayout(seed) === "sharded") return plan;
  if (drawLayout(seed) === "shards") return withDrawnShards(plan, seed.fork("shards"));
  // All data nodes but one serve as standbys.
  const standbys = Math.min(plan.standbys, 4 - plan.dataNodes);
  // Only a large flush of a single slot raises a floor.
  const hasFloors = plan.transactions?.hasFlushes && seed.fork("floors").chance(0.7);
  const largeRows = hasFloors ? Math.min(8, plan.config.largeRows) : plan.config.largeRows;
  return { ...plan, standbys, config: { ...plan.config, largeRows, msn: MSN_OF["single-slot"] } };
}

function drawSharded(seed: SeededRandom, operations: number, faults: readonly FaultKind[]): Plan {
  const random = seed.fork("plan");
  const profile = drawProfile(seed, random);
  const shape = drawShape(random.fork("shape"));
  // The script of a rollback needs a lone node to serve.
  if (profile !== "rollback" && seed.fork("majority").chance(AUTO_WAIT_SHARE)) {
    Object.assign(shape.config, { waitForCopiesMs: "auto" });
  }
  if (profile === "returns" || profile === "late") {
    const copies = Math.max(2, shape.config.copies);
    const waitForCopiesMs = profile === "late" ? LATE_WAIT_MS : WAIT_FOR_COPIES_MS;
    Object.assign(shape.config, { copies, waitForCopiesMs });
  }
  if (isScripted(profile)) {
    const waiting = profile === "shutdown" && { minInSync: 2, waitForCopiesMs: WAIT_FOR_COPIES_MS };
    // The node with the lost disk must be given up within the time that a cluster has to recover.
    const defaults = profile === "stalls" &&
      { minInSync: "auto", waitForCopiesMs: "auto", healAfterMs: 5000 };
    Object.assign(shape.config, { copies: 3, healAfterMs: 60_000, ...waiting, ...defaults });
    Object.assign(shape, { dataNodes: 2, standbys: 1, startWithinMs: 1000 });
  }
  const keys = Array.from({ length: random.pick([2, 4, 8, 16]) }, (_, i) => `key${i}-${random.below(1000)}`);
  const plan = {
    profile,
    ...shape,
    clients: random.pick([1, 3, 4, 6]),
    clientConcurrency: random.pick([1, 1, 2, 4]),
    keys,
    operations,
    thinkMs: random.pick([5, 20, 50]),
    mix: {
      get: random.pick([0.2, 0.5]),
      put: random.pick([0.2, 0.5]),
      delete: random.pick([0.05, 0.2]),
      conditional: random.pick([0, 0.1, 0.4]),
    },
    valueBytesMax: random.pick([30, 300, 2000]),
    slowDisks: random.chance(0.3),
    clockSkew: random.pick([0, 0.002, 0.01]),
    timerLateMsMax: random.pick([1, 1, 20, 200]),
    faultEveryMs: drawFaults(random.fork("faults"), faults, profile),
    finalPowerLoss: random.chance(0.5),
  };
  // New draws go last, so that existing seeds keep the rest of their plans.
  const atOwners = random.chance(LEASED_SHARE) ? "leased" : defaultConfig().reads;
  const hasFollowers = shape.config.copies > 1 && shape.dataNodes + shape.standbys > 1;
  const reads = hasFollowers && seed.fork("followers").chance(FOLLOWERS_SHARE) ? "followers" : atOwners;
  const transactions = drawTransactions(random.fork("transactions"), profile);
  for (const fault of faults) {
    const fits = (fault.reads ?? reads) === reads && (transactions !== undefined || !fault.needsTransactions);
    if (!fits) plan.faultEveryMs.delete(fault.name);
  }
  const share = random.pick([0, 0.3, 1]);
  const { msn } = shape.config;
  const crowded = [random.below(msn), random.below(msn)];
  const isApart = profile === "clocks";
  const isUsed = profile === "programs";
  return {
    ...plan,
    keys: isUsed || random.chance(0.3) ? keys.map((key) => keyIn(crowded, shape.config, key)) : keys,
    habits: new Set(
      HABITS.filter((habit) => random.chance(share) || isUsed || (isApart && habit === "deadlines")),
    ),
    wallApartMs: isApart ? 60_000 : 0,
    finalPowerLoss: plan.finalPowerLoss && !isApart,
    strictDeadlines: isApart || ![...plan.faultEveryMs.keys()].some((fault) => SETS_CLOCKS.test(fault)),
    config: { ...plan.config, reads },
    nodeReads: reads === "followers" ? drawNodeReads(seed.fork("reads of nodes")) : undefined,
    transactions,
    ...profile === "transactions" && mostlyTransactions(plan),
    ...profile === "collections" &&
      { ...mostlyTransactions(plan), ...drawCollections(random.fork("collections"), plan) },
  };
}

/** Draws a setting for as many nodes as any run has. */
function drawNodeReads(random: SeededRandom): Config["reads"][] {
  const isMixed = random.chance(MIXED_READS_SHARE);
  const draw = () => random.pick(["followers", "followers", "leased", "confirmed"] as const);
  return Array.from({ length: NODES_MAX }, () => isMixed ? draw() : "followers");
}

function drawCollections(
  random: SeededRandom,
  { faultEveryMs, operations, standbys }: Pick<Plan, "faultEveryMs" | "operations" | "standbys">,
): Partial<Plan> {
  const some = <T>(all: readonly T[]) =>
    random.sample(random.pick([1, 1, 2]), all.length).map((i) => all[i]!);
  const collections = {
    prefix: `c${random.below(1000)}`,
    queues: [
      ...new Set<QueueKind>([...some(QUEUE_KINDS), ...random.chance(0.3) ? ["scripted" as const] : []]),
    ],
    types: some(COLLECTION_TYPES),
    memberBytes: random.pick([150, 300, 600]),
    concurrency: random.pick([2, 3]),
    thinkMs: random.pick([10, 50, 150]),
  };
  // Queues need time between faults to fill and drain. Without any fault, less excuses a lost element.
  const kept = random.chance(0.1) ? [] : [...faultEveryMs];
  return {
    collections,
    faultEveryMs: new Map(kept.map(([name, everyMs]) => [name, 3 * everyMs])),
    // These operations cost more than others, and so does each replica of them.
    operations: Math.ceil(0.6 * operations),
    standbys: Math.min(1, standbys),
  };
}

function drawTransactions(random: SeededRandom, profile: string): TransactionPlan | undefined {
  const isOwn = profile === "transactions";
  const isApart = profile === "clocks";
  const isBeside = profile === "collections";
  if (!isOwn && !isBeside && !random.chance(isApart ? 0.5 : TRANSACTIONS_SHARE)) return undefined;
  // Some runs use few ways: a native get recalls its key, so long delegations need runs without it.
  const share = random.pick([0.3, 0.6, 1]);
  const ways = [random.pick(WRITING_WAYS), ...WAYS.filter(() => random.chance(share))];
  return {
    prefix: `t${random.below(1000)}`,
    lists: random.pick([2, 3, 4, 8]),
    ways,
    frontEnds: random.pick([1, 2, 2]),
    nodeFrontEnds: random.fork("direct").pick([0, 2, 3]),
    concurrency: isOwn ? random.pick([2, 3, 4]) : random.pick(isBeside ? [0, 0, 1] : [1, 2]),
    thinkMs: random.pick([10, 50, 150]),
    hasTtls: isApart || random.chance(0.4),
    hasFilters: true,
    order: random.pick(["strict", "strict", "keys"] as const),
    hasCaches: isOwn && random.fork("caches").chance(0.6),
    hasFlushes: (isOwn || isBeside) && random.fork("flushes").chance(0.4),
    pipelineShare: random.pick([0, 0.1, 0.4]),
    longMultiShare: isOwn ? random.fork("long MULTIs").pick([0, 0, 0, 0.3]) : 0,
  };
}

/** Holder and grantor should mostly be on different nodes, and the other loops should leave the operations to transactions. */
function mostlyTransactions(
  { dataNodes, startWithinMs, clients }: Pick<Plan, "dataNodes" | "startWithinMs" | "clients">,
) {
  return {
    dataNodes: Math.max(2, dataNodes),
    startWithinMs: Math.min(4000, startWithinMs),
    clients: Math.min(3, clients + 1),
    clientConcurrency: 1,
    thinkMs: 200,
  };
}

/** Extends the key until it falls into one of the slots, so that lists and watches get several pages per slot. */
export function keyIn(slots: readonly number[], layout: KeyLayout, key: string): string {
  for (let i = 0;; i++) {
    if (slots.includes(slotOfKey(layout, `${key}-${i}`))) return `${key}-${i}`;
  }
}

/** How long a restarted owner waits for the other replicas. */
export function copiesWaitMs({ config: { waitForCopiesMs } }: Plan): number {
  return copiesWaitMsOf(waitForCopiesMs);
}

interface FaultKind {
  readonly name: string;
  readonly group: string;
  readonly reads?: Config["reads"];
  readonly needsTransactions?: boolean;
  readonly odds?: { readonly chance: number; readonly everyMs: number };
}

function drawFaults(
  random: SeededRandom,
  faults: readonly FaultKind[],
  profile: string,
): Map<string, number> {
  // A restore must not disturb clients, so every profile may have it.
  const chances: Readonly<Record<string, number>> = { restore: 0.4, ...PROFILES[profile] ?? RARE[profile] };
  // Some runs have few kinds of fault, because many at once can mask what one would expose.
  const share = random.pick([0.3, 1, 1]);
  const faultEveryMs = new Map<string, number>();
  for (const { name, group, odds } of faults) {
    const usual = { everyMs: random.pick([700, 2000, 5000, 15_000]), chance: chances[group] ?? 0 };
    const { everyMs, chance } = usual.chance > 0 ? odds ?? usual : usual;
    if (random.chance(share * chance)) faultEveryMs.set(name, everyMs);
    if (isScripted(profile) && group === profile) faultEveryMs.set(name, 700);
  }
  return faultEveryMs;
}

function drawShape(
  random: SeededRandom,
): Pick<Plan, "masters" | "dataNodes" | "standbys" | "startWithinMs" | "config"> {
  const shape = {
    masters: random.pick([1, 2, 2, 3]),
    dataNodes: random.pick([1, 2, 3, 3, 4]),
    standbys: random.pick([0, 1, 2, 2, 3]),
    startWithinMs: random.pick([1000, 4000, 4000, 20_000]),
  };
  const copies = random.pick([1, 2, 2, 3, 3, 3]);
  const drawn = random.pick(["auto", "auto", 1, 2] as const);
  // No more than can be in sync when all nodes are up.
  const minInSync = drawn === "auto" ? drawn : Math.min(copies, shape.dataNodes + shape.standbys, drawn);
  const promiseMs = random.pick([200, 400, 600, 600, 1000]);
  // Far below the time that a cluster has to recover.
  const healAfterMs = random.pick([1000, 5000]);
  return {
    ...shape,
    config: {
      ...drawConfig(random),
      copies,
      healAfterMs,
      minInSync,
      promiseMs,
      waitForCopiesMs: random.pick([0, 500, 3000]),
    },
  };
}

/**
 * Log and data files are far smaller than the settings allow, so that checkpoints and compaction run all the time.
 */
function drawConfig(random: SeededRandom): Plan["config"] {
  const segmentBytes = random.pick([6_000, 20_000, 100_000]);
  const checkpointBytes = segmentBytes * random.pick([1, 2, 4]);
  return {
    ...defaultConfig(),
    root: "/kv",
    msn: random.pick([13, 17]),
    levels: random.pick([1, 2]),
    syncNowBytesMax: random.pick([0, 500, 100_000]),
    keyBytesMax: 100,
    valueBytesMax: 4_000,
    segmentBytes,
    checkpointBytes,
    reserveBytes: checkpointBytes + 20_000,
    compactBytesMin: random.pick([500, 4_000]),
    cacheBytesMax: random.pick([0, 4_000, 1_000_000]),
    clientsMax: random.pick([2, 2, 100, 10_000]),
    transferBytesPerSecond: random.pick([20_000, 1_000_000, 64_000_000]),
    registerLockMs: random.pick([6_000, 10_000]),
    pingPeriodMs: 300,
    // New draws go last, so that existing seeds keep the rest of their plans.
    compareEveryMs: random.pick([0, 100, 100, 1000]),
    listedMax: random.pick([1, 3, 256]),
    // The small buffers wrap, so that followers and watches fall behind them.
    recentBytesMax: random.pick([4, 16, 64, 1024]) << 10,
    spoolMemoryBytesMax: random.pick([16, 64, 1024]) << 10,
    spoolBytesMax: random.pick([0, 16, 1024, 1024]) << 10,
    corruptRowsMax: random.pick([0, 2, 4096, 4096]),
  };
}

const QUIET: Omit<Plan, "config"> = {
  profile: "quiet",
  masters: 2,
  dataNodes: 1,
  standbys: 1,
  startWithinMs: 0,
  clients: 1,
  clientConcurrency: 1,
  keys: ["a"],
  operations: 0,
  thinkMs: 1,
  mix: { get: 1, put: 1, delete: 0, conditional: 0 },
  valueBytesMax: 30,
  habits: new Set(),
  strictDeadlines: true,
  wallApartMs: 0,
  clockSkew: 0,
  timerLateMsMax: 0,
  slowDisks: false,
  faultEveryMs: new Map(),
  finalPowerLoss: false,
};

/** A plan without random faults or load, for scripted scenarios. */
export function quietPlan(
  { config = {}, ...shape }: Partial<Omit<Plan, "config">> & { config?: Partial<Plan["config"]> },
): Plan {
  const small = {
    ...defaultConfig(),
    root: "/kv",
    msn: 13,
    levels: 1,
    syncNowBytesMax: 100_000,
    listedMax: 256,
    recentBytesMax: 1 << 20,
    spoolMemoryBytesMax: 1 << 20,
  };
  return { ...QUIET, ...shape, config: { ...small, ...config } };
}
