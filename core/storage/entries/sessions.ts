import { known } from "../../platform/assert.ts";
import { ByteReader, bytesFromBinary, ByteWriter, readBinary } from "../../platform/bytes.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { type LogRecord, noteVersion, Outcome, RecordKind } from "../log/record.ts";

export const CLIENT_ID_BYTES = 16;

/** The memory of one client. */
class StoredSession {
  /** Results below are gone: a retry of such a sequence has an unknown outcome. */
  lowestUnfinished = 0;
  /** LSN of its last record; after a restart or a snapshot that of its last result. Tells which clients are idle. */
  lastLsn = 0;
  readonly results = new Results();

  /** The result of a write that was applied; undefined when there is none (any more). */
  result(sequence: number): WriteResult | undefined {
    return sequence < this.lowestUnfinished ? undefined : this.results.get(sequence);
  }

  /** The sequence of its `count`-th latest result; 0 when it has no so many. */
  latest(count: number): number {
    return this.results.latest(count);
  }
}

type ClientSession = Pick<Readonly<StoredSession>, "lowestUnfinished" | "lastLsn" | "result" | "latest">;

/**
 * The dedupe state of a slot: what every client's unfinished writes were answered. It is a function of the committed
 * records alone, so all copies of a slot agree on it.
 */
export class ClientSessions {
  readonly #clients = new Map<string, StoredSession>();
  #forgotten = "";
  /** From {@link hold} to {@link held}: what has changed since, as it was. */
  #before: { readonly forgotten: string; readonly clients: Map<string, SavedClient | undefined> } | undefined;

  /** The largest client id ever dropped; a client without an entry whose id is not above has been forgotten. */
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

  /** Takes what a committed record says about its client. */
  apply(record: LogRecord): void {
    const { clientId } = record;
    if (clientId === "") return;
    if (record.kind === RecordKind.Forget) return this.#forget(record);
    this.#keep(clientId);
    let session = this.#clients.get(clientId);
    if (session === undefined) this.#clients.set(clientId, session = new StoredSession());
    const { epoch, outcome, requestHash } = record;
    const sum = outcome === Outcome.Added ? Number(readBinary(record.value)) : 0;
    const lsn = record.kind === RecordKind.Note ? noteVersion(record.value) : record.lsn;
    session.lastLsn = record.lsn;
    const asked = record.sequence > 0 && record.sequence >= session.lowestUnfinished;
    if (asked) session.results.set(record.sequence, lsn, epoch, outcome, requestHash, sum);
    if (record.lowestUnfinished <= session.lowestUnfinished) return;
    session.lowestUnfinished = record.lowestUnfinished;
    session.results.dropBelow(record.lowestUnfinished);
  }

  /** Becomes what a checkpoint or a snapshot holds. */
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

  /** Keeps the present state for {@link held}: it is saved in steps, and others write meanwhile. */
  hold(): void {
    this.#before = { forgotten: this.#forgotten, clients: new Map() };
  }

  /** The state at the last {@link hold}, once. */
  held(): SavedSessions {
    const { forgotten, clients } = known(this.#before, "the state that was held");
    this.#before = undefined;
    const unchanged = [...this.saved()].filter(([id]) => !clients.has(id));
    const changed = [...clients.values()].filter((client) => client !== undefined);
    return { forgotten, clients: [...unchanged, ...changed] };
  }

  #keep(clientId: string): void {
    const clients = this.#before?.clients;
    if (clients === undefined || clients.has(clientId)) return;
    const session = this.#clients.get(clientId);
    clients.set(clientId, session && [clientId, session.lowestUnfinished, session.results.entries()]);
  }

  /** The state as it is saved: clients in order of id, results that still count in order of sequence. */
  *saved(): Generator<SavedClient> {
    for (const [id, { lowestUnfinished, results }] of [...this.#clients].sort(([a], [b]) => a < b ? -1 : 1)) {
      yield [id, lowestUnfinished, results.entries()];
    }
  }

  /** Sum over the clients of what is kept of each: equal states have equal digests. */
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
      this.#keep(clientId);
      this.#clients.delete(clientId);
    }
    if (record.clientId > this.#forgotten) this.#forgotten = record.clientId;
  }
}

/** The answer to a write. */
export interface WriteResult {
  /** The version answered: the record's LSN, or for a write that changed nothing the present value's. */
  readonly lsn: number;
  readonly epoch: number;
  /** A proto Outcome. */
  readonly outcome: number;
  /** See `LogRecord`. */
  readonly requestHash: number;
  /** The answer of an add; otherwise 0. */
  readonly sum: number;
}

/** The value that a retry gets in its reply. Only a sum is stored; a client can read any other value again. */
export function replyOf({ outcome, sum }: WriteResult): Uint8Array | undefined {
  return outcome === Outcome.Added ? bytesFromBinary(String(sum)) : undefined;
}

/** Numbers per result: sequence, lsn, epoch, outcome, request hash, sum. */
const WIDTH = 6;

const ROOM_MIN = 4 * WIDTH;

/**
 * The results of one client's writes in order of sequence; nearly all come and go in this order.
 *
 * They are outside of the JavaScript heap. There, V8 would move them to the old generation just before they
 * are dropped. They would stay as garbage until a full collection.
 */
export class Results {
  #kept = new Float64Array(ROOM_MIN);
  /** How many numbers of #kept count; a multiple of WIDTH. */
  #used = 0;

  get(sequence: number): WriteResult | undefined {
    const at = this.#firstFrom(sequence);
    return this.#holds(at, sequence) ? this.#at(at) : undefined;
  }

  /** Sequence of the `count`-th latest; 0 when there are no so many. */
  latest(count: number): number {
    const at = this.#used - count * WIDTH;
    return at < 0 ? 0 : this.#kept[at]!;
  }

  /** Adds a result, or replaces the one of this sequence. */
  set(sequence: number, lsn: number, epoch: number, outcome: number, requestHash: number, sum: number): void {
    const at = this.#firstFrom(sequence);
    if (!this.#holds(at, sequence)) {
      if (this.#used === this.#kept.length) this.#resize(2 * this.#used);
      if (at < this.#used) this.#kept.copyWithin(at + WIDTH, at, this.#used);
      this.#used += WIDTH;
    }
    this.#kept[at] = sequence;
    this.#kept[at + 1] = lsn;
    this.#kept[at + 2] = epoch;
    this.#kept[at + 3] = outcome;
    this.#kept[at + 4] = requestHash;
    this.#kept[at + 5] = sum;
  }

  dropBelow(lowest: number): void {
    const count = this.#firstFrom(lowest);
    if (count === 0) return;
    this.#kept.copyWithin(0, count, this.#used);
    this.#used -= count;
    if (8 * this.#used < this.#kept.length) this.#resize(Math.max(ROOM_MIN, 2 * this.#used));
  }

  entries(): [sequence: number, result: WriteResult][] {
    return Array.from(
      { length: this.#used / WIDTH },
      (_, i) => [this.#kept[i * WIDTH]!, this.#at(i * WIDTH)],
    );
  }

  /** A hash of all of them, and of `seed`. */
  digest(seed: number): number {
    let hash = seed;
    for (let at = 0; at < this.#used; at++) hash = mix(hash, this.#kept[at]!);
    return hash;
  }

  /** Where the first result stands whose sequence is not below `sequence`, or would be added. */
  #firstFrom(sequence: number): number {
    const kept = this.#kept;
    // Nearly all that are asked for are new.
    if (this.#used === 0 || kept[this.#used - WIDTH]! < sequence) return this.#used;
    let low = 0;
    let high = this.#used / WIDTH - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (kept[middle * WIDTH]! < sequence) low = middle + 1;
      else high = middle;
    }
    return low * WIDTH;
  }

  #holds(at: number, sequence: number): boolean {
    return at < this.#used && this.#kept[at] === sequence;
  }

  #at(at: number): WriteResult {
    const kept = this.#kept;
    return {
      lsn: kept[at + 1]!,
      epoch: kept[at + 2]!,
      outcome: kept[at + 3]!,
      requestHash: kept[at + 4]!,
      sum: kept[at + 5]!,
    };
  }

  #resize(room: number): void {
    if (room === this.#kept.length) return;
    const kept = new Float64Array(room);
    kept.set(this.#kept.subarray(0, this.#used));
    this.#kept = kept;
  }
}

/** Hashes a whole number into a hash: the rounds of MurmurHash3 (Austin Appleby, 2011) over its two halves. */
export function mix(hash: number, number: number): number {
  const mixed = mixHalf(mixHalf(hash, number), number / 2 ** 32);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

function mixHalf(hash: number, half: number): number {
  const scrambled = Math.imul(half, 0xcc9e2d51);
  const mixed = hash ^ Math.imul((scrambled << 15) | (scrambled >>> 17), 0x1b873593);
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) >>> 0;
}

/** A client's results as they are saved, in order of sequence. */
export type SavedClient = readonly [
  id: string,
  lowestUnfinished: number,
  results: readonly (readonly [sequence: number, result: WriteResult])[],
];

/** The sessions of a slot as they are saved. */
export interface SavedSessions {
  readonly forgotten: string;
  readonly clients: readonly SavedClient[];
}

/** Appends what {@link readSessions} reads. */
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

/** Reads what {@link writeSessions} appended. */
export function readSessions(from: ByteReader): SavedSessions {
  const forgotten = from.text();
  const clients = from.times(from.u32(), (): SavedClient => {
    const id = from.text();
    const lowest = from.f64();
    const results = from.times(from.u32(), () => {
      const sequence = from.f64();
      const [lsn, epoch, outcome, requestHash] = [from.f64(), from.f64(), from.u8(), from.u32()];
      const sum = outcome === Outcome.Added ? from.f64() : 0;
      return [sequence, { lsn, epoch, outcome, requestHash, sum }] as const;
    });
    return [id, lowest, results];
  });
  return { forgotten, clients };
}

/** The sessions as bytes, for a snapshot. */
export function sessionsToBytes(sessions: ClientSessions): Uint8Array {
  const out = new ByteWriter();
  writeSessions({ forgotten: sessions.forgotten, clients: [...sessions.saved()] }, out);
  return out.take();
}

/** No bytes stand for no sessions. */
export function sessionsFromBytes(bytes: Uint8Array): SavedSessions {
  return bytes.length === 0 ? { forgotten: "", clients: [] } : readSessions(new ByteReader(bytes));
}
