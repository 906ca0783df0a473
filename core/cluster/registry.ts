/** The layout of kv's tree in the coordinator: its paths, the servers' registrations, and the ring document. */

import { CoordinatorError, hasFault, parentOf, type Session } from "../coordination/coordinator.ts";
import { KvError } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import { DATABASES_MAX } from "../platform/spaces.ts";
import { ringFromJson } from "../ring/document.ts";
import { type NodeRef, type Ring, sameRef } from "../ring/ring.ts";

export interface Paths {
  /**
   * The coordinator path below which each live master has an ephemeral node, named by its address. `dataNodes` and
   * `standbys` are the same for those roles.
   */
  readonly masters: string;
  readonly dataNodes: string;
  readonly standbys: string;
  readonly masterLock: string;
  readonly registerLock: string;
  readonly ring: string;
}

/**
 * Returns the paths of the ring, the locks and the servers' registrations in the coordinator, below the configured root
 * path.
 */
export function pathsBelow(root: string): Paths {
  return {
    masters: `${root}/master`,
    dataNodes: `${root}/data`,
    standbys: `${root}/sb`,
    masterLock: `${root}/lock/master`,
    registerLock: `${root}/lock/register`,
    ring: `${root}/ring`,
  };
}

/**
 * Creates the coordinator's persistent nodes under which servers register and lock, and restricts their ZooKeeper ACLs:
 * they may date from before the cluster used TLS.
 */
export async function ensurePaths(session: Session, paths: Paths): Promise<void> {
  const { masters, dataNodes, standbys, masterLock, registerLock, ring } = paths;
  const parents = [masters, dataNodes, standbys, masterLock, registerLock];
  await Promise.all(parents.map((path) => session.ensurePath(path)));
  const all = [parentOf(ring), parentOf(masterLock), ...parents, ring];
  await Promise.all(all.map((path) => session.protect(path)));
}

/**
 * Resets the ACLs of all znodes from `path` down. Each names the login that has created it, which may come from a
 * former secret, or admits anybody if it dates from before TLS.
 */
export async function protectTree(session: Session, path: string): Promise<void> {
  await session.protect(path);
  const children = await session.children(path).catch((error) => {
    if (hasFault(error, "no-node")) return [];
    throw error;
  });
  await Promise.all(children.map((name) => protectTree(session, `${path}/${name}`)));
}

/** Gives a coordinator its first ring, from data that exists already. A ring that is there stays. */
export async function createRingUnlessPresent(
  session: Session,
  paths: Paths,
  document: string,
): Promise<void> {
  if (await session.get(paths.ring) !== undefined) return;
  await ensurePaths(session, paths);
  // The `set` raises the node's version above 0, which later transactions could not compare: see `checkTransaction`.
  await session.transaction([
    { kind: "create", path: paths.ring, data: document, mode: "persistent" },
    { kind: "set", path: paths.ring, data: document, version: 0 },
  ]);
}

/** A ring as stored in the coordinator. */
export interface StoredRing {
  readonly ring: Ring;
  /** Version of the coordinator's node, for the compare-and-set. */
  readonly nodeVersion: number;
}

/** The ring node holds something that is not a ring, or a ring that this version of kv cannot read. */
export class UnreadableRing extends KvError {
  override name = "UnreadableRing";
  constructor(cause: Error, readonly nodeVersion: number) {
    super("invalid", cause.message, {}, { cause });
  }
}

/**
 * Reads the ring at `path`; undefined if there is none. Calls `changed` when it changes.
 *
 * @throws UnreadableRing
 */
export async function readRing(
  session: Session,
  path: string,
  changed?: () => void,
): Promise<StoredRing | undefined> {
  const found = await session.get(path, changed);
  if (found === undefined) return undefined;
  const nodeVersion = found.stat.version;
  try {
    return { ring: ringFromJson(found.data), nodeVersion };
  } catch (error) {
    throw new UnreadableRing(error as Error, nodeVersion);
  }
}

/** A data node owns slots, a standby only replicates them. */
export type NodeRole = "data" | "standby";

/** The content of a process's ephemeral node. */
interface Registration {
  readonly ref: NodeRef;
  /** The node's label. The master writes it here once the ring has it. */
  readonly label?: number | undefined;
  /** The node's previous label, if it had one. */
  readonly formerLabel?: number | undefined;
  /** Whether the node was started as a standby. */
  readonly standby?: boolean | undefined;
  /** The node's zone. If it is undefined, the zone is the host of the node's address. */
  readonly zone?: string | undefined;
  /** Why the master refuses the node, which must stop then. */
  readonly refused?: string | undefined;
  /** The highest ring level that the node's version of kv knows. Undefined means 1. */
  readonly level?: number | undefined;
  /** The number of Redis databases that the node's settings ask for, if that is above 16. */
  readonly databases?: number | undefined;
  /**
   * Whether the node waits for an operator, because it has the data of a cluster that the coordinator seems to have
   * lost.
   */
  readonly awaitsRing?: boolean | undefined;
}

/** A registration as found in the coordinator. */
export interface Registered extends Registration {
  readonly address: Address;
  readonly path: string;
  /** Version of the ephemeral node. */
  readonly version: number;
}

/** All nodes that are registered, and those of them that are data nodes. */
export interface Registrations {
  readonly all: readonly Registered[];
  readonly data: readonly Registered[];
}

/** Reads all registrations of nodes. Calls `changed` when one is added, removed or changed. */
export async function readRegistrations(
  session: Session,
  paths: Paths,
  changed: () => void,
): Promise<Registrations> {
  const read = async (parent: string): Promise<Registered[]> => {
    const addresses = await session.children(parent, changed);
    const found = await Promise.all(addresses.map(async (address) => {
      const path = `${parent}/${address}`;
      const node = await session.get(path, changed);
      const registration = node && parseRegistration(node.data);
      return registration && { ...registration, address, path, version: node.stat.version };
    }));
    return found.filter((registered) => registered !== undefined);
  };
  const [data, standbys] = await Promise.all([read(paths.dataNodes), read(paths.standbys)]);
  return { all: [...data, ...standbys], data };
}

/**
 * Registers this process below `parent`, unless it is registered there, and returns the current registration. Rejects
 * if a call fails, or if the address still belongs to another session, which will expire. The caller retries.
 */
export async function ensurePresence(
  session: Session,
  parent: string,
  address: Address,
  own: Registration,
  changed: () => void,
): Promise<Registered> {
  const path = `${parent}/${address}`;
  const found = await session.get(path, changed);
  if (found === undefined) {
    await session.create(path, formatRegistration(own), "ephemeral");
    return await ensurePresence(session, parent, address, own, changed);
  }
  const registration = parseRegistration(found.data);
  if (found.stat.ephemeralOwner === session.id) {
    if (registration !== undefined && sameRef(registration.ref, own.ref)) {
      return { ...registration, address, path, version: found.stat.version };
    }
    // A master wrote back an earlier process's registration. Its compare-and-set passed because a new node restarts at version 0.
    await session.set(path, formatRegistration(own), found.stat.version);
    return await ensurePresence(session, parent, address, own, changed);
  }
  if (registration?.ref.id === own.ref.id) {
    // An earlier session of this node left it: no other process can hold the node's data directory.
    await session.remove(path, found.stat.version);
  }
  throw new CoordinatorError("node-exists", path, "the address is registered by another session");
}

/** Removes the registration of this node below `parent`, whichever of its sessions created it. */
export async function removePresence(
  session: Session,
  parent: string,
  address: Address,
  nodeId: string,
): Promise<void> {
  const path = `${parent}/${address}`;
  const found = await session.get(path);
  if (found !== undefined && parseRegistration(found.data)?.ref.id === nodeId) {
    await session.remove(path, found.stat.version);
  }
}

/** Returns the registration as the text of its ephemeral node. */
export function formatRegistration(
  { ref, label, formerLabel, standby, zone, refused, level, awaitsRing, databases }: Registration,
): string {
  return JSON.stringify({ ...ref, label, formerLabel, standby, zone, refused, level, awaitsRing, databases });
}

/** Parses the text of an ephemeral node. Returns undefined if it is not a registration. */
export function parseRegistration(text: string): Registration | undefined {
  try {
    const { id, incarnation, label, formerLabel, standby, zone, refused, level, awaitsRing, databases } = JSON
      .parse(
        text,
      );
    if (typeof id !== "string" || !Number.isSafeInteger(incarnation)) return undefined;
    return {
      ref: { id, incarnation },
      label: Number.isSafeInteger(label) ? label : undefined,
      formerLabel: Number.isSafeInteger(formerLabel) ? formerLabel : undefined,
      standby: standby === true,
      zone: typeof zone === "string" ? zone : undefined,
      refused: typeof refused === "string" ? refused : undefined,
      level: Number.isSafeInteger(level) ? level : undefined,
      ...Number.isSafeInteger(databases) && { databases: Math.min(databases, DATABASES_MAX) },
      ...awaitsRing === true && { awaitsRing },
    };
  } catch {
    return undefined;
  }
}
