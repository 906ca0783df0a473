/** The global history of a slot, against which every replica is checked. */

import { readBinary } from "../../../core/platform/bytes.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { type NodeRef, SKIP_STEP } from "../../../core/ring/ring.ts";
import { CLIENT_ID_BYTES } from "../../../core/storage/entries/sessions.ts";
import { type LogRecord, RecordKind } from "../../../core/storage/log/record.ts";

/** A record that some log had at (lsn, epoch). */
export interface Seen {
  /** Epoch of the record before it; undefined: not known, as after a snapshot. */
  previousEpoch: number | undefined;
  readonly hash: number;
  /** The only node that has had it so far; "" for several. */
  node: string;
  /** The client ID and sequence number; "" for records without them. */
  readonly write: string;
  /** The concatenated IDs of the clients that it evicts. */
  readonly forgets: string;
}

/** The LSN distance between successive lineages. */
const LINEAGE_LSNS = 1_000_000_000;

/** The LSN's place within its lineage. Places have no gaps, even where a write has skipped LSNs. */
export function placeInLineage(lsn: number): number {
  return lsn % SKIP_STEP;
}

/** The places of the records after `afterLsn`, through `throughLsn`. */
export function* placesBetween(afterLsn: number, throughLsn: number): Generator<number> {
  const last = afterLsn < throughLsn ? placeInLineage(throughLsn) : 0;
  for (let place = placeInLineage(afterLsn) + 1; place <= last; place++) yield place;
}

/** All that is known of a slot, over all nodes and the whole run. Where it has several lineages, the present one counts. */
export class SlotTruth {
  /** The epoch in which an operator last forced an owner on it. */
  lineage = 0;
  /** The highest LSN that a client has received. It must never be lost. */
  acknowledged = 0;
  /** The highest LSN that a client has received as the result of its own write. */
  written = 0;
  /** The highest LSN that an owner committed. */
  committed = 0;
  /** By place of the LSN: the epoch of the committed record; undefined where the checker could not read it. */
  readonly epochs: (number | undefined)[] = [0];
  /** By place of the LSN: the digest of the state after the committed records up to it. */
  readonly digests: (number | undefined)[] = [];
  /** LSNs committed while fewer members than `minInSync` were in sync: they must not be acknowledged. */
  readonly thin = new Set<number>();
  /** The process that appends in each epoch. */
  readonly appenders = new Map<number, NodeRef>();
  /**
   * The last acknowledged record at an unclean election, when no replica that had it returned in time. From then
   * on the only guarantee is that the record is kept somewhere.
   */
  parted: { readonly epoch: number; readonly lsn: number } | undefined;
  /** An incomplete replica continued within one event, so the checker could not see which records it lacked. */
  mayHaveParted = false;
  readonly #seen = new Map<number, Seen>();
  readonly #writes = new Map<string, number>();
  /** By client: the place of the committed record that evicted it. */
  readonly #forgotten = new Map<string, number>();

  /** An operator has forced an owner, which voids the earlier guarantees. Returns the violation, if any. */
  forced(lineage: number): string | undefined {
    const { committed } = this;
    this.lineage = lineage;
    this.acknowledged = this.written = this.committed = 0;
    this.epochs.length = this.digests.length = 0;
    this.thin.clear();
    this.#writes.clear();
    this.#forgotten.clear();
    return this.isVoid(committed) ? undefined : `lineage ${lineage} may give version ${committed} again`;
  }

  part(): void {
    const lsn = this.acknowledged;
    this.parted ??= { epoch: this.epochs[placeInLineage(lsn)] ?? 0, lsn };
  }

  /** Whether the LSN belongs to an earlier lineage. */
  isVoid(lsn: number): boolean {
    return lsn < this.lineage * LINEAGE_LSNS;
  }

  /**
   * Notes a record of some log. Two records with the same (lsn, epoch) must be equal, and so must their
   * predecessors: by induction, logs that agree at one place agree up to it. Returns the violation, if any.
   */
  sees(record: LogRecord, previousEpoch: number | undefined, node: string): string | undefined {
    const place = placeOf(record.lsn, record.epoch);
    const seen = this.#seen.get(place);
    const hash = hashOf(record);
    if (seen === undefined) {
      const forgets = record.kind === RecordKind.Forget ? readBinary(record.value) : "";
      this.#seen.set(place, { previousEpoch, hash, node, write: writeOf(record), forgets });
      return undefined;
    }
    if (seen.node !== node) seen.node = "";
    if (seen.hash !== hash) return "is not the record that another log has there";
    seen.previousEpoch ??= previousEpoch;
    if (previousEpoch === undefined || seen.previousEpoch === previousEpoch) return undefined;
    return `follows epoch ${previousEpoch}, in another log epoch ${seen.previousEpoch}`;
  }

  /**
   * The node has rolled an append back, as on a full disk. Unless another node has the record, it never existed.
   */
  withdraw(place: number, epoch: number | undefined, node: string): void {
    if (epoch === undefined) return;
    const at = placeOf(place, epoch);
    if (this.#seen.get(at)?.node === node) this.#seen.delete(at);
  }

  /**
   * Notes that the record is committed; `epoch` is undefined if it was not observed. Returns the violation, if
   * any.
   */
  commits(place: number, epoch: number | undefined): string | undefined {
    const known = this.epochs[place];
    if (epoch === undefined) return undefined;
    if (known !== undefined) {
      return known === epoch ? undefined : `is of epoch ${epoch}, but what was committed there of ${known}`;
    }
    this.epochs[place] = epoch;
    const { write = "", forgets = "" } = this.#seen.get(placeOf(place, epoch)) ?? {};
    for (let i = 0; i < forgets.length; i += CLIENT_ID_BYTES) {
      this.#forgotten.set(forgets.slice(i, i + CLIENT_ID_BYTES), place);
    }
    if (write === "") return undefined;
    const forgottenAt = this.#forgotten.get(write.slice(0, CLIENT_ID_BYTES)) ?? Infinity;
    if (forgottenAt < place) return `is of a client that was forgotten at place ${forgottenAt}`;
    const other = this.#writes.get(write);
    this.#writes.set(write, place);
    return other === undefined || other === place
      ? undefined
      : `repeats what was committed at place ${other} for the same client and sequence`;
  }

  /** Notes the state at a committed LSN. Returns the violation, if any. */
  digestAt(lsn: number, digest: number): string | undefined {
    const place = placeInLineage(lsn);
    const known = this.digests[place];
    this.digests[place] = digest;
    return known === undefined || known === digest
      ? undefined
      : `gives a different state than in another replica`;
  }
}

function placeOf(lsn: number, epoch: number): number {
  return epoch * 2 ** 32 + placeInLineage(lsn);
}

function writeOf({ kind, clientId, sequence }: LogRecord): string {
  if (clientId === "" || kind === RecordKind.Forget) return "";
  return `${clientId}${sequence}`;
}

/** Values are unique within their first bytes. */
const VALUE_BYTES = 24;

function hashOf({ kind, lsn, key, clientId, sequence, outcome, value, expiresAtMs }: LogRecord): number {
  let hash = fnv1a32Binary(key) ^ fnv1a32Binary(clientId);
  for (const number of [kind, lsn, sequence, outcome, value.length, expiresAtMs]) {
    hash = Math.imul(hash ^ number, 0x01000193);
    hash ^= hash >>> 15;
  }
  for (let i = Math.min(value.length, VALUE_BYTES) - 1; i >= 0; i--) {
    hash = Math.imul(hash ^ value[i]!, 0x01000193);
  }
  return hash >>> 0;
}
