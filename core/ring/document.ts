/** Serializes and validates the ring: as JSON for the coordinator, and as a message. Runs of equal slots are merged. */

import { definedFieldsOf } from "./archiving.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { PROMISE_MS_MIN } from "../platform/limits.ts";
import { LEVEL, OLDEST_LEVEL } from "./features.ts";
import { raised } from "./old_levels.ts";
import {
  asMember,
  checkSettings,
  type ClusterSettings,
  type ForcedOwner,
  type NodeRef,
  type Ring,
  type RingMember,
  type RingNode,
  sameRef,
  type SlotEntry,
  UNCLEAN_ELECTIONS_MAX,
  UNFIT_MAX,
  type Unfitness,
  UNFITNESSES,
} from "./ring.ts";
import {
  type AssignedRun,
  type ForcedOwner as ForcedMessage,
  Ring as RingMessage,
  type SlotRun,
  User,
} from "../../proto/gen/kv/v1/ring.ts";

function refuse(what: string): never {
  throw new KvError("invalid", `ring: ${what}`);
}

/** Serializes the ring as one line of JSON, in the protobuf JSON form of its message. */
export function ringToJson(ring: Ring): string {
  const { users, ...message } = ringToMessage(ring);
  const text = JSON.stringify(RingMessage.toJSON({ ...message, users: [], replicas: undefined }));
  return users.length === 0 ? text : `${text.slice(0, -1)},"users":[${users.map(userToJson).join()}]}`;
}

const USER_TEXTS = new WeakMap<User, string>();

/**
 * Serializes a user, so that equal users have equal texts. The text is cached, because successive rings share most of
 * their users.
 */
export function userToJson(user: User): string {
  let text = USER_TEXTS.get(user);
  if (text === undefined) {
    text = JSON.stringify(User.toJSON(user));
    USER_TEXTS.set(user, text);
  }
  return text;
}

/** The document that was parsed last, and its ring. A server polls the document, and mostly finds the same text. */
let lastRead: { readonly text: string; readonly ring: Ring } | undefined;

/**
 * The inverse of {@link ringToJson}. It refuses unknown fields, so that an older version cannot drop those of a
 * newer one. A ring below the oldest level is {@link raised}.
 *
 * @throws KvError `invalid`
 */
export function ringFromJson(text: string): Ring {
  if (lastRead?.text !== text) lastRead = { text, ring: sharingUsers(parseRing(text), lastRead?.ring) };
  return lastRead.ring;
}

/**
 * Returns the ring with the objects of `before` for its unchanged users, so that what is cached for them remains valid.
 */
function sharingUsers(ring: Ring, before: Ring | undefined): Ring {
  if (ring.users === undefined || before?.users === undefined) return ring;
  const byName = new Map(before.users.map((user) => [user.name, user]));
  const users = ring.users.map((user) => {
    const former = byName.get(user.name);
    return former !== undefined && userToJson(former) === userToJson(user) ? former : user;
  });
  return { ...ring, users };
}

function parseRing(text: string): Ring {
  let parsed: unknown;
  let message: RingMessage;
  try {
    parsed = JSON.parse(text);
    message = RingMessage.fromJSON(parsed);
  } catch (error) {
    return refuse(`not a ring document: ${messageOf(error)}`);
  }
  if (message.level > LEVEL) {
    refuse(
      `the cluster has level ${message.level}, and this version of kv knows ${LEVEL}: start a newer one`,
    );
  }
  const strange = firstDifference(parsed, RingMessage.toJSON(message), "");
  if (strange !== undefined) {
    refuse(`${strange} is not known or has a wrong type; was it written by another version of kv?`);
  }
  return ringFromMessage(raised(message));
}

/** Converts the ring to its protobuf message. Adjacent slots with the same state become one run. */
export function ringToMessage(ring: Ring): RingMessage {
  const runs: SlotRun[] = [];
  let previous: SlotEntry | undefined;
  for (const [slot, entry] of ring.slots.entries()) {
    if (previous !== undefined && sameEntry(previous, entry)) {
      runs[runs.length - 1]!.last = slot;
    } else {
      const { owner, epoch, isr, isrSeq, lineage = 0, alone = [] } = entry;
      runs.push({ first: slot, last: slot, owner, epoch, isr: [...isr], isrSeq, lineage, alone: [...alone] });
    }
    previous = entry;
  }
  const forced = (ring.forced ?? []).map((each) => ({ ...each, slots: [...each.slots] }));
  const assigned = assignedRuns(ring.assigned);
  const nodes = ring.nodes.map(({ standIn = false, zone = "", ...node }) => ({ ...node, standIn, zone }));
  const standbys = ring.standbys.map(({ zone = "", ...standby }) => ({ ...standby, zone }));
  const { users = [], versionsAbove = 0 } = ring;
  return {
    ...ring,
    replicas: ring.copies - 1,
    nodes,
    standbys,
    assigned,
    slots: runs,
    forced,
    departed: [...ring.departed ?? []],
    users: [...users],
    versionsAbove,
  };
}

function assignedRuns(labels: readonly number[]): AssignedRun[] {
  const runs: AssignedRun[] = [];
  for (const [slot, label] of labels.entries()) {
    const run = runs.at(-1);
    if (run?.label === label) run.last = slot;
    else runs.push({ first: slot, last: slot, label });
  }
  return runs;
}

function sameEntry(a: SlotEntry, b: SlotEntry): boolean {
  if (a === b) return true;
  const hasSameOwner = sameRef(a.owner, b.owner) && a.epoch === b.epoch;
  if (!hasSameOwner || a.isrSeq !== b.isrSeq) return false;
  const hasSameHistory = a.lineage === b.lineage && JSON.stringify(a.alone) === JSON.stringify(b.alone);
  return hasSameHistory && a.isr.length === b.isr.length && a.isr.every((ref, i) => sameRef(ref, b.isr[i]));
}

/**
 * The fields with which a client asks for the ring. They declare that it understands a cluster of shards, and so every
 * ring that this version of kv writes.
 */
export const RING_REQUEST = { knowsShards: true } as const;

/** Converts a protobuf message to a ring. Throws KvError `invalid` if it breaks an invariant of {@link Ring}. */
export function ringFromMessage(message: RingMessage): Ring {
  const {
    settings,
    forced,
    departed,
    peakNodes,
    lastMember,
    formerPrimary,
    users,
    passwords,
    loginHistory,
    versionsAbove,
    archiving,
    finalExport,
    loading,
    maxmemory,
    maxmemorySuspendedAtMs,
    following,
    followed,
    keyspaceEvents,
    databases,
    tls,
    replicas: _,
    ...others
  } = message;
  if (settings === undefined) return refuse("settings are missing");
  checkSettings(settings as ClusterSettings);
  const nodes = message.nodes.map(
    ({ ref, address, label, leaving, standIn, standsInFor, zone, unfit }, i) => {
      if (ref === undefined) return refuse(`nodes[${i}] has no id`);
      const member = asMember({ ref, address, zone, leaving, unfit: unfitnessFrom(unfit) });
      return { ...member, label, ...(standIn ? { standIn } : {}), ...(standsInFor ? { standsInFor } : {}) };
    },
  );
  const standbys = message.standbys.map(({ ref, address, leaving, zone, unfit }, i) => {
    if (ref === undefined) return refuse(`standbys[${i}] has no id`);
    return asMember({ ref, address, zone, leaving, unfit: unfitnessFrom(unfit) });
  });
  const ring = {
    ...others,
    settings: settings as ClusterSettings,
    nodes,
    standbys,
    assigned: expandRuns(message.assigned, settings.msn, ({ label }) => label),
    slots: expandRuns(message.slots, settings.msn, entryOf),
    ...(forced.length > 0 ? { forced: forced.map(forcedFromMessage) } : {}),
    ...(departed.length > 0 ? { departed } : {}),
    ...peakNodes !== undefined && { peakNodes },
    ...lastMember !== undefined && { lastMember },
    ...formerPrimary !== undefined && { formerPrimary },
    ...(users.length > 0 ? { users } : {}),
    ...passwords && { passwords },
    ...loginHistory && { loginHistory },
    ...(versionsAbove === 0 ? {} : { versionsAbove }),
    ...archiving && { archiving: definedFieldsOf(archiving) },
    ...finalExport && { finalExport },
    ...loading && { loading },
    ...maxmemory && { maxmemory },
    ...maxmemorySuspendedAtMs !== undefined && { maxmemorySuspendedAtMs },
    ...following && { following },
    ...followed !== undefined && { followed },
    ...keyspaceEvents !== undefined && { keyspaceEvents },
    ...databases !== undefined && { databases },
    ...tls && { tls },
  };
  checkRing(ring);
  return ring;
}

/**
 * Parses the reason why a member is unfit. A client ignores one that only a later release knows. Servers never see such
 * a reason, because it needs a higher level.
 */
function unfitnessFrom(text: string | undefined): Unfitness | undefined {
  return UNFITNESSES.find((each) => each === text);
}

function forcedFromMessage({ from, to, ...others }: ForcedMessage, i: number): ForcedOwner {
  if (from === undefined || to === undefined) refuse(`forced[${i}] lacks its old or new owner`);
  return { ...others, from, to };
}

function entryOf({ owner, epoch, isr, isrSeq, lineage, alone }: SlotRun): SlotEntry {
  const once = { ...(lineage > 0 ? { lineage } : {}), ...(alone.length > 0 ? { alone } : {}) };
  return { owner, epoch, isr, isrSeq, ...once };
}

function expandRuns<R extends { readonly first: number; readonly last: number }, T>(
  runs: readonly R[],
  msn: number,
  make: (run: R) => T,
): T[] {
  const slots: T[] = [];
  for (const run of runs) {
    const { first, last } = run;
    if (first !== slots.length || !(last >= first && last < msn)) {
      refuse(`slots ${first}..${last} do not follow slot ${slots.length - 1} below ${msn}`);
    }
    const entry = make(run);
    while (slots.length <= last) slots.push(entry);
  }
  return slots;
}

/**
 * Compares parsed JSON, `actual`, with `read`, what kv has understood of it. Returns the path of the first field that
 * differs, or undefined if none does. As in protobuf JSON, fields with default values may be omitted.
 */
function firstDifference(actual: unknown, read: unknown, path: string): string | undefined {
  if (read === undefined) {
    const isEmptyList = Array.isArray(actual) && actual.length === 0;
    const isDefault = actual === 0 || actual === "" || isEmptyList;
    return isDefault ? undefined : path;
  }
  if (!isContainer(actual) || !isContainer(read) || Array.isArray(actual) !== Array.isArray(read)) {
    return path;
  }
  for (const key of Object.keys(actual)) {
    const value = actual[key];
    const known = Object.hasOwn(read, key) ? read[key] : undefined;
    if (value === known) continue;
    const found = firstDifference(
      value,
      known,
      Array.isArray(actual) ? `${path}[${key}]` : path === "" ? key : `${path}.${key}`,
    );
    if (found !== undefined) return found;
  }
  return undefined;
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/**
 * Checks the invariants of {@link Ring}. Throws KvError `invalid`, with the field and its value, if one does not hold.
 */
export function checkRing(ring: Ring): void {
  checkSettings(ring.settings);
  checkCount(ring.version, 1, "version");
  checkCount(ring.level, OLDEST_LEVEL, "level");
  checkCount(ring.versionsAbove ?? 0, 0, "versionsAbove");
  for (const name of ["clusterId", "writer", "nonce"] as const) {
    if (ring[name] === "") refuse(`${name} is empty`);
  }
  checkNodes(ring.nodes, ring.settings.msn);
  checkStandbys(ring);
  checkCount(ring.copies, 1, "copies");
  checkCount(ring.peakNodes ?? 1, 1, "peakNodes");
  checkCount(ring.promiseMs, PROMISE_MS_MIN, "promiseMs");
  checkAssigned(ring);
  if (ring.slots.length !== ring.settings.msn) {
    refuse(`it has ${ring.slots.length} slots, but msn is ${ring.settings.msn}`);
  }
  let previous: SlotEntry | undefined;
  for (const [slot, entry] of ring.slots.entries()) {
    if (entry !== previous) checkEntry(entry, slot);
    previous = entry;
  }
}

function checkNodes(nodes: readonly RingNode[], msn: number): void {
  const ids = new Set<string>();
  let previousLabel = -1;
  for (const [i, { ref, address, label }] of nodes.entries()) {
    checkRef(ref, `nodes[${i}]`);
    if (ids.has(ref.id)) refuse(`node ${ref.id} has two labels`);
    ids.add(ref.id);
    if (address === "") refuse(`nodes[${i}].address is empty`);
    checkCount(label, 0, `nodes[${i}].label`);
    if (label >= msn) refuse(`nodes[${i}].label ${label} is not below msn ${msn}`);
    if (label <= previousLabel) {
      refuse(`nodes[${i}].label ${label} is not above the one before, ${previousLabel}`);
    }
    previousLabel = label;
  }
}

function checkStandbys({ nodes, standbys }: Ring): void {
  let previous = "";
  for (const [i, { ref, address }] of standbys.entries()) {
    checkRef(ref, `standbys[${i}]`);
    if (address === "") refuse(`standbys[${i}].address is empty`);
    if (ref.id <= previous) refuse(`standbys[${i}].id ${ref.id} is not above the one before, ${previous}`);
    if (nodes.some((node) => node.ref.id === ref.id)) refuse(`standby ${ref.id} has a label too`);
    previous = ref.id;
  }
}

function checkAssigned({ assigned, settings: { msn } }: Ring): void {
  if (assigned.length === 0) return;
  if (assigned.length !== msn) refuse(`it assigns ${assigned.length} slots, but msn is ${msn}`);
  for (const [slot, label] of assigned.entries()) {
    checkCount(label, 0, `assigned[${slot}]`);
    if (label >= msn) refuse(`assigned[${slot}] ${label} is not below msn ${msn}`);
  }
}

function checkEntry({ owner, epoch, isr, isrSeq, lineage = 0, alone = [] }: SlotEntry, slot: number): void {
  checkCount(epoch, owner === undefined ? 0 : 1, `slots[${slot}].epoch`);
  checkCount(isrSeq, 0, `slots[${slot}].isrSeq`);
  checkCount(lineage, 0, `slots[${slot}].lineage`);
  if (lineage > epoch) refuse(`slots[${slot}] has lineage ${lineage}, above its epoch ${epoch}`);
  for (const start of alone) {
    if (start.lastEpoch < start.epoch && start.epoch <= epoch) continue;
    refuse(`slots[${slot}].alone has epochs ${start.lastEpoch} and ${start.epoch}, its epoch is ${epoch}`);
  }
  for (const [i, ref] of isr.entries()) {
    checkRef(ref, `slots[${slot}].isr[${i}]`);
    if (isr.findIndex((other) => other.id === ref.id) !== i) {
      refuse(`slots[${slot}].isr has node ${ref.id} twice`);
    }
  }
  if (owner === undefined) {
    if (epoch !== 0 || isr.length > 0) {
      refuse(`slots[${slot}] has no owner, but epoch ${epoch} and ${isr.length} in isr`);
    }
    return;
  }
  checkRef(owner, `slots[${slot}].owner`);
  const member = isr.find((ref) => ref.id === owner.id);
  if (member?.incarnation !== owner.incarnation) {
    refuse(`slots[${slot}].isr does not contain the owner ${owner.id} incarnation ${owner.incarnation}`);
  }
}

function checkRef({ id, incarnation }: NodeRef, path: string): void {
  if (id === "") refuse(`${path}.id is empty`);
  checkCount(incarnation, 1, `${path}.incarnation`);
}

function checkCount(value: number, least: number, path: string): void {
  if (!Number.isSafeInteger(value) || value < least) {
    refuse(`${path} ${value} is not an integer from ${least} on`);
  }
}

/**
 * A value above any epoch or version in a ring. It stands in for them when the largest size of the ring's JSON is
 * estimated.
 */
const COUNT = 10 ** 11;
const INCARNATION = Number.MAX_SAFE_INTEGER;
/**
 * How many members an in-sync set may have beyond the replication factor: the wanted owner, and two that are being
 * replaced.
 */
const EXTRA_REPLICAS = 3;
/** What the longest mark of an unfit member adds to the document. */
const UNFIT_BYTES = Math.max(...UNFITNESSES.map((cause) => `,"unfit":"${cause}"`.length));

/**
 * The worst-case size of the document with these members: all slots differ, all are moving, and all replicas are in
 * sync.
 */
export function documentBytesAtWorst(ring: Ring): number {
  const { nodes, standbys, copies, settings: { msn } } = ring;
  const all = [...nodes, ...standbys].map(({ ref }): NodeRef => ({ id: ref.id, incarnation: INCARNATION }));
  const isr = all.slice(0, copies + EXTRA_REPLICAS);
  const alone = Array(UNCLEAN_ELECTIONS_MAX).fill({ epoch: COUNT, lastEpoch: COUNT, lastLsn: COUNT });
  const slots = Array.from(
    { length: msn },
    (_, slot) => ({ owner: isr[0], epoch: COUNT + slot, isr, isrSeq: COUNT, alone }),
  );
  const assigned = slots.map((_, slot) => msn - 1 - slot);
  const moving = <T extends RingMember>(each: T): T => (
    { ...each, ref: { ...each.ref, incarnation: INCARNATION }, leaving: true, unfit: undefined }
  );
  const members = {
    nodes: nodes.map((node) => ({ ...moving(node), standIn: true, standsInFor: undefined })),
    standbys: standbys.map(moving),
  };
  const grown = { version: COUNT, versionsAbove: INCARNATION, assigned, slots, previousNonce: ring.nonce };
  const marksBytes = Math.min(all.length, UNFIT_MAX) * UNFIT_BYTES;
  const formerPrimary = [...nodes, ...standbys].reduce(
    (a, { address: b }) => b.length > a.length ? b : a,
    ring.formerPrimary ?? "",
  );
  const peakNodes = Math.max(ring.peakNodes ?? 1, all.length);
  const document = new TextEncoder().encode(
    ringToJson({ ...ring, ...members, ...grown, formerPrimary, peakNodes }),
  );
  return document.length + marksBytes + standInBytesAtWorst(ring);
}

/** What the addresses in `standsInFor` add to the document if every standby stands in for a data node. */
function standInBytesAtWorst({ nodes, standbys }: Ring): number {
  const standIns = nodes.filter(({ standIn }) => standIn);
  const count = Math.min(nodes.length, standIns.length + standbys.length);
  const addresses = nodes.flatMap(({ address, standsInFor = "" }) => [address, standsInFor]);
  const longest = Math.max(0, ...addresses.map((address) => address.length));
  return count * (`,"standsInFor":""`.length + longest);
}

/** Identifies a ring. After the coordinator is restored from a backup, two rings may have the same version. */
export type RingMark = Pick<Ring, "clusterId" | "version" | "nonce">;

/** Why a node's ring cannot be an ancestor of the coordinator's current ring; undefined if it can. */
export function contradiction(ring: Ring, taken: RingMark): string | undefined {
  const { clusterId, version, nonce, previousNonce } = ring;
  if (taken.clusterId !== clusterId) {
    return `ring ${taken.version} of cluster ${taken.clusterId}, while the coordinator has one of cluster ${clusterId}`;
  }
  if (taken.version > version) return `ring ${taken.version}, while the coordinator has ring ${version}`;
  const expected = taken.version === version ? nonce : taken.version === version - 1 ? previousNonce : "";
  if (expected === "" || expected === taken.nonce) return undefined;
  return `a ring ${taken.version} that is not in the coordinator's history`;
}
