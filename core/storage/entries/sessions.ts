/** Client sessions: the results of recent writes, which let an owner deduplicate retries. */

import { known } from "../../platform/assert.ts";
import { ByteReader, bytesFromBinary, ByteWriter, readBinary } from "../../platform/bytes.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { effectsOf } from "../log/effects.ts";
import { type LogRecord, noteVersion, Outcome, RecordKind } from "../log/record.ts";

export const CLIENT_ID_BYTES = 16;

/** The deduplication state of one client in one slot. */
class StoredSession {
  /** The lowest sequence number whose result is kept. A retry of an earlier write has an unknown outcome. */
  lowestUnfinished = 0;
  /**
   * The LSN of the client's last record in the slot, by which idle clients are found. After a restart or snapshot it is
   * the LSN in the client's last stored result.
   */
  lastLsn = 0;
  readonly results = new Results();

  /** The result of an applied write; undefined if it was not applied, or has been dropped. */
  result(sequence: number): WriteResult | undefined {
    return sequence < this.lowestUnfinished ? undefined : this.results.get(sequence);
  }

  /** The sequence number of the `count`-th latest result; 0 if there are fewer. */
  latest(count: number): number {
    return this.results.latest(count);
  }
}

type ClientSession = Pick<Readonly<StoredSession>, "lowestUnfinished" | "lastLsn" | "result" | "latest">;

/**
 * The deduplication state of a slot: the results of every client's unfinished writes. It depends only on the
 * committed records, so all replicas agree on it.
 */
export class ClientSessions {
  readonly #clients = new Map<string, StoredSession>();
  #forgotten = "";
  /**
   * The state at the last {@link hold} of each client that has changed since (copy on write). It is defined until
   * {@link held} is called.
   */
  #before: { readonly forgotten: string; readonly clients: Map<string, SavedClient | undefined> } | undefined;

  /**
   * The largest ID of a client whose stored write results the slot has dropped. An unknown client with an ID up to this
   * one may have been dropped too, so its retries cannot be deduplicated.
   */
  get forgotten(): string {
    return this.#forgotten;
  }

  get size(): number {
    return this.#clients.size;
  }

  get(clientId: string): ClientSession | undefined {
    return this.#clients.get(clientId);
  }

  entries(): Iterable<[string, ClientSession]> {
    return this.#clients.entries();
  }

  /** Updates the session of a committed record's client. */
  apply(record: LogRecord): void {
    const { clientId } = record;
    if (clientId === "") return;
    if (record.kind === RecordKind.Forget) return this.#forget(record);
    this.#copyOnWrite(clientId);
    let session = this.#clients.get(clientId);
    if (session === undefined) this.#clients.set(clientId, session = new StoredSession());
    const { epoch, outcome, requestHash } = record;
    const sum = outcome === Outcome.Added ? Number(readBinary(valuePutBy(record))) : 0;
    const lsn = record.kind === RecordKind.Note ? noteVersion(record.value) : record.lsn;
    session.lastLsn = record.lsn;
    if (record.lowestUnfinished > session.lowestUnfinished) {
      session.results.dropBelow(session.lowestUnfinished = record.lowestUnfinished);
    }
    const isNeeded = record.sequence > 0 && record.sequence >= session.lowestUnfinished;
    if (isNeeded) session.results.set(record.sequence, lsn, epoch, outcome, requestHash, sum);
  }

  /** Replaces all sessions with those of a checkpoint or snapshot. */
  replace({ forgotten, clients }: SavedSessions): void {
    this.#forgotten = forgotten;
    this.#clients.clear();
    for (const [id, lowestUnfinished, saved] of clients) {
      const session = new StoredSession();
      session.lowestUnfinished = lowestUnfinished;
      for (const [sequence, result] of saved) {
        const { lsn, epoch, outcome, requestHash, sum } = result;
        session.results.set(sequence, lsn, epoch, outcome, requestHash, sum);
        session.lastLsn = Math.max(session.lastLsn, lsn);
      }
      this.#clients.set(id, session);
    }
  }

  /**
   * Takes a copy-on-write snapshot of the clients' stored write results, which {@link held} returns. A checkpoint needs
   * it, because it saves them in steps while writes continue.
   */
  hold(): void {
    this.#before = { forgotten: this.#forgotten, clients: new Map() };
  }

  /** Returns the deduplication state as it was at the last {@link hold}, and stops preserving it. */
  held(): SavedSessions {
    const { forgotten, clients } = known(this.#before, "the state that was held");
    this.#before = undefined;
    const unchanged = [...this.saved()].filter(([id]) => !clients.has(id));
    const changed = [...clients.values()].filter((client) => client !== undefined);
    return { forgotten, clients: [...unchanged, ...changed] };
  }

  #copyOnWrite(clientId: string): void {
    const clients = this.#before?.clients;
    if (clients === undefined || clients.has(clientId)) return;
    const session = this.#clients.get(clientId);
    clients.set(clientId, session && [clientId, session.lowestUnfinished, session.results.entries()]);
  }

  /** The state in its saved form: clients sorted by ID, results sorted by sequence number. */
  *saved(): Generator<SavedClient> {
    for (const [id, { lowestUnfinished, results }] of [...this.#clients].sort(([a], [b]) => a < b ? -1 : 1)) {
      yield [id, lowestUnfinished, results.entries()];
    }
  }

  /** A digest that does not depend on the order of the clients. Equal states have equal digests. */
  digest(): number {
    let sum = fnv1a32Binary(this.#forgotten);
    for (const [id, { lowestUnfinished, results }] of this.#clients) {
      sum += results.digest(mix(fnv1a32Binary(id), lowestUnfinished));
    }
    return sum % 2 ** 32;
  }

  #forget(record: LogRecord): void {
    for (let i = 0; i + CLIENT_ID_BYTES <= record.value.length; i += CLIENT_ID_BYTES) {
      const clientId = String.fromCharCode(...record.value.subarray(i, i + CLIENT_ID_BYTES));
      this.#copyOnWrite(clientId);
      this.#clients.delete(clientId);
    }
    if (record.clientId > this.#forgotten) this.#forgotten = record.clientId;
  }
}

/** The result of a write, as the client receives it. */
export interface WriteResult {
  /** The version in the reply: the record's LSN, or the current version if the write changed nothing. */
  readonly lsn: number;
  readonly epoch: number;
  /** What the write did, as a number of the proto enum `Outcome`. */
  readonly outcome: number;
  /** The hash that tells a retry from another write under the same ID. */
  readonly requestHash: number;
  /** The counter's new value if the write was an atomic increment (`add`), and otherwise 0. */
  readonly sum: number;
}

/**
 * Returns the value for the reply to a retried write: the sum if it was an increment, and otherwise undefined. No other
 * value is stored, since a client can read it again.
 */
export function replyOf({ outcome, sum }: WriteResult): Uint8Array | undefined {
  return outcome === Outcome.Added ? bytesFromBinary(String(sum)) : undefined;
}

/** The count of numbers that one write's stored result takes: sequence, LSN, epoch, outcome, request hash and sum. */
const WIDTH = 6;

const CAPACITY_MIN = 4 * WIDTH;

/**
 * The results of one client's writes, sorted by sequence number. Nearly all are added and dropped in that order.
 *
 * They are stored outside the JavaScript heap. V8 would promote objects to the old generation just before they are
 * dropped, and they would stay there until a full collection.
 */
export class Results {
  #values = new Float64Array(CAPACITY_MIN);
  /** How many numbers of the array `#values` are in use: WIDTH for each stored result of a write. */
  #used = 0;

  get(sequence: number): WriteResult | undefined {
    const at = this.#firstFrom(sequence);
    return this.#holds(at, sequence) ? this.#at(at) : undefined;
  }

  /** The sequence number of the `count`-th latest result; 0 if there are fewer. */
  latest(count: number): number {
    const at = this.#used - count * WIDTH;
    return at < 0 ? 0 : this.#values[at]!;
  }

  /** Adds a result, or replaces the one with this sequence number. */
  set(sequence: number, lsn: number, epoch: number, outcome: number, requestHash: number, sum: number): void {
    const at = this.#firstFrom(sequence);
    if (!this.#holds(at, sequence)) {
      if (this.#used === this.#values.length) this.#resize(2 * this.#used);
      if (at < this.#used) this.#values.copyWithin(at + WIDTH, at, this.#used);
      this.#used += WIDTH;
    }
    this.#values[at] = sequence;
    this.#values[at + 1] = lsn;
    this.#values[at + 2] = epoch;
    this.#values[at + 3] = outcome;
    this.#values[at + 4] = requestHash;
    this.#values[at + 5] = sum;
  }

  dropBelow(lowest: number): void {
    const count = this.#firstFrom(lowest);
    if (count === 0) return;
    if (count < this.#used) this.#values.copyWithin(0, count, this.#used);
    this.#used -= count;
    if (8 * (this.#used + WIDTH) < this.#values.length) this.#resize(Math.max(CAPACITY_MIN, 2 * this.#used));
  }

  entries(): [sequence: number, result: WriteResult][] {
    return Array.from(
      { length: this.#used / WIDTH },
      (_, i) => [this.#values[i * WIDTH]!, this.#at(i * WIDTH)],
    );
  }

  /** Hashes all results into `seed`. */
  digest(seed: number): number {
    let hash = seed;
    for (let at = 0; at < this.#used; at++) hash = mix(hash, this.#values[at]!);
    return hash;
  }

  /** The offset of the first result whose sequence number is at least `sequence`, or else the used length. */
  #firstFrom(sequence: number): number {
    const values = this.#values;
    // Nearly all lookups are for new writes.
    if (this.#used === 0 || values[this.#used - WIDTH]! < sequence) return this.#used;
    let low = 0;
    let high = this.#used / WIDTH - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (values[middle * WIDTH]! < sequence) low = middle + 1;
      else high = middle;
    }
    return low * WIDTH;
  }

  #holds(at: number, sequence: number): boolean {
    return at < this.#used && this.#values[at] === sequence;
  }

  #at(at: number): WriteResult {
    const values = this.#values;
    return {
      lsn: values[at + 1]!,
      epoch: values[at + 2]!,
      outcome: values[at + 3]!,
      requestHash: values[at + 4]!,
      sum: values[at + 5]!,
    };
  }

  #resize(capacity: number): void {
    if (capacity === this.#values.length) return;
    const values = new Float64Array(capacity);
    values.set(this.#values.subarray(0, this.#used));
    this.#values = values;
  }
}

/** Mixes an integer into a hash, with a round of MurmurHash3 (Austin Appleby, 2011) for each 32-bit half. */
export function mix(hash: number, number: number): number {
  const mixed = mixHalf(mixHalf(hash, number), number / 2 ** 32);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

function mixHalf(hash: number, half: number): number {
  const scrambled = Math.imul(half, 0xcc9e2d51);
  const mixed = hash ^ Math.imul((scrambled << 15) | (scrambled >>> 17), 0x1b873593);
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) >>> 0;
}

/** A client's session in its saved form. The results are sorted by sequence number. */
export type SavedClient = readonly [
  id: string,
  lowestUnfinished: number,
  results: readonly (readonly [sequence: number, result: WriteResult])[],
];

/** The sessions of a slot in their saved form. */
export interface SavedSessions {
  readonly forgotten: string;
  readonly clients: readonly SavedClient[];
}

/** Encodes sessions for {@link readSessions}. */
export function writeSessions({ forgotten, clients }: SavedSessions, out: ByteWriter): void {
  out.text(forgotten);
  out.u32(clients.length);
  for (const [id, lowest, results] of clients) {
    out.text(id);
    out.f64(lowest);
    out.u32(results.length);
    for (const [sequence, { lsn, epoch, outcome, requestHash, sum }] of results) {
      out.f64(sequence);
      out.f64(lsn);
      out.f64(epoch);
      out.u8(outcome);
      out.u32(requestHash);
      if (outcome === Outcome.Added) out.f64(sum);
    }
  }
}

/** Decodes the output of {@link writeSessions}. */
export function readSessions(from: ByteReader): SavedSessions {
  const forgotten = from.text();
  const clients = from.times(from.u32(), (): SavedClient => {
    const id = from.text();
    const lowest = from.f64();
    const results = from.times(from.u32(), () => {
      const sequence = from.f64();
      const lsn = from.f64();
      const epoch = from.f64();
      const outcome = from.u8();
      const requestHash = from.u32();
      const sum = outcome === Outcome.Added ? from.f64() : 0;
      return [sequence, { lsn, epoch, outcome, requestHash, sum }] as const;
    });
    return [id, lowest, results];
  });
  return { forgotten, clients };
}

/** Encodes the sessions for a snapshot. */
export function sessionsToBytes(sessions: ClientSessions): Uint8Array {
  const out = new ByteWriter();
  writeSessions({ forgotten: sessions.forgotten, clients: [...sessions.saved()] }, out);
  return out.take();
}

/** Decodes the sessions of a snapshot. Empty input means no sessions. */
export function sessionsFromBytes(bytes: Uint8Array): SavedSessions {
  return bytes.length === 0 ? { forgotten: "", clients: [] } : readSessions(new ByteReader(bytes));
}

/** The value that a native write has stored. Outside database 0 its record has effects, of which the key's is the first. */
function valuePutBy(record: LogRecord): Uint8Array {
  if (record.kind !== RecordKind.Many) return record.value;
  return known(effectsOf(record)[0]?.row, "the row that a write has stored").value;
}
