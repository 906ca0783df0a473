/**
 * The in-memory index from keys to the location of their values. It lives in typed arrays, outside the JavaScript heap.
 */

import { assert } from "../../platform/assert.ts";
import { byteAt, readBinary, writeBinary } from "../../platform/bytes.ts";

const CELLS_MIN = 8;
const EMPTY = 0;
const REMOVED = -1;
/** Scan positions are below this. */
export const SCAN_END = 2 ** 32;
const SCAN_CELLS_PER_ROW = 64;
/** Marking rows in an array orders them faster than sorting does, unless there are this many other rows for each. */
const SPARSE_FACTOR = 32;

/**
 * A slot's hash table from keys to rows of {@link Places}, with open addressing and linear probing (Knuth, TAOCP vol.
 * 3, 6.4, algorithm L). Each cell stores the hash beside the row, so probing and resizing rarely touch a key.
 */
export class KeyIndex {
  /** Pairs of a hash and row + 1 (or EMPTY or REMOVED). Their number is a power of two; at most 3/4 are not EMPTY. */
  #cells = new Int32Array(2 * CELLS_MIN);
  #size = 0;
  /** Cells that are not EMPTY. size <= taken */
  #taken = 0;

  constructor(readonly places: Places) {}

  get size(): number {
    return this.#size;
  }

  /** The key's row; -1 if it is absent. `hash` is fnv1a32 of the key. */
  get(key: string, hash: number): number {
    const cell = this.#find(key, hash);
    return cell < 0 ? -1 : this.#cells[cell + 1]! - 1;
  }

  /** Adds a key that is absent. Its row must already hold it. */
  add(hash: number, row: number): void {
    if (4 * (this.#taken + 1) > 3 * (this.#cells.length / 2)) this.#rebuild();
    this.#insert(hash, row + 1);
    this.#taken++;
    this.#size++;
  }

  /** Removes a key and returns its row; -1 if it was absent. */
  delete(key: string, hash: number): number {
    const cell = this.#find(key, hash);
    if (cell < 0) return -1;
    const row = this.#cells[cell + 1]! - 1;
    this.#cells[cell + 1] = REMOVED;
    this.#size--;
    return row;
  }

  /** A copy of all rows in memory order, which is the fastest order to read them in. */
  rows(): Uint32Array<ArrayBuffer> {
    return KeyIndex.rowsOf([this]);
  }

  /** As {@link rows}, for several indexes. */
  static rowsOf(indexes: readonly KeyIndex[]): Uint32Array<ArrayBuffer> {
    const rows = new Uint32Array(indexes.reduce((sum, { size }) => sum + size, 0));
    let [i, end] = [0, 0];
    for (const index of indexes) {
      const cells = index.#cells;
      for (let cell = 1; cell < cells.length; cell += 2) {
        if (cells[cell]! > 0) rows[i++] = cells[cell]! - 1;
        if (cells[cell]! > end) end = cells[cell]!;
      }
    }
    if (rows.length * SPARSE_FACTOR < end) return rows.sort();
    const isThere = new Uint8Array(end);
    for (i = 0; i < rows.length; i++) isThere[rows[i]!] = 1;
    for (let row = i = 0; row < end; row++) if (isThere[row] === 1) rows[i++] = row;
    return rows;
  }

  /**
   * Yields the rows in batches of at most `max`, over many turns and without a copy of the table: a key keeps its cell, and
   * a table that was replaced no longer changes. Keys that are added or deleted meanwhile may be missing, and their rows may
   * belong to other keys by then.
   */
  *walk(max: number): Generator<number[]> {
    const cells = this.#cells;
    for (let cell = 0; cell < cells.length; cell += 2 * max) {
      yield rowsIn(cells, cell, Math.min(cell + 2 * max, cells.length));
    }
  }

  /**
   * Returns about `count` rows whose keys' scan positions are `from` or higher, and the position to continue at, which is
   * {@link SCAN_END} behind the last. A key's position depends on its hash alone, so it is the same in every replica and
   * at every size of the table.
   *
   * The position is the key's mixed hash with its bits reversed, so each cell is the home of one range of positions. In
   * the order of the cells themselves, a client that copies what it scans would fill one end of a growing table, and
   * each insert would probe all earlier ones.
   */
  scan(from: number, count: number): { readonly rows: number[]; readonly next: number } {
    const cells = this.#cells;
    const mask = cells.length - 1;
    const range = SCAN_END / (cells.length / 2);
    const rows: number[] = [];
    let next = this.#size === 0 ? SCAN_END : from;
    // A table does not shrink when keys are deleted, so most cells may be empty.
    for (
      let visits = SCAN_CELLS_PER_ROW * count;
      visits > 0 && rows.length < count && next < SCAN_END;
      visits--
    ) {
      const home = reversed(next) << 1 & mask;
      for (let cell = home; cells[cell + 1] !== EMPTY; cell = (cell + 2) & mask) {
        const hash = cells[cell]!;
        if (cells[cell + 1] === REMOVED || firstCell(hash, mask) !== home) continue;
        if (reversed(mixedHash(hash)) >= next) rows.push(cells[cell + 1]! - 1);
      }
      next += range - next % range;
    }
    return { rows, next };
  }

  #find(key: string, hash: number): number {
    const cells = this.#cells;
    const mask = cells.length - 1;
    for (let cell = firstCell(hash, mask);; cell = (cell + 2) & mask) {
      const row = cells[cell + 1]!;
      if (row === EMPTY) return -1;
      if (row > 0 && cells[cell] === (hash | 0) && this.places.compare(row - 1, key) === 0) return cell;
    }
  }

  #insert(hash: number, content: number): void {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let cell = firstCell(hash, mask);
    while (cells[cell + 1] !== EMPTY) cell = (cell + 2) & mask;
    cells[cell] = hash;
    cells[cell + 1] = content;
  }

  /** Resizes the table for its keys, and drops the REMOVED cells. */
  #rebuild(): void {
    assert(this.#size <= this.#taken, "size <= taken");
    const old = this.#cells;
    let cells = CELLS_MIN;
    while (cells < 2 * (this.#size + 1)) cells *= 2;
    this.#cells = new Int32Array(2 * cells);
    for (let cell = 0; cell < old.length; cell += 2) {
      if (old[cell + 1]! > 0) this.#insert(old[cell]!, old[cell + 1]!);
    }
    this.#taken = this.#size;
    assert(4 * (this.#taken + 1) <= 3 * cells, "at most 3/4 not EMPTY, with one more key");
  }
}

/** Spreads a key's hash over all 32 bits. The cursors of SCAN depend on this function, so it must not change. */
export function mixedHash(hash: number): number {
  const mixed = Math.imul(hash, 0x9e3779b1);
  return mixed ^ (mixed >>> 15);
}

/** Where a scan finds the key with this hash. */
export function scanPositionOf(hash: number): number {
  return reversed(mixedHash(hash));
}

function firstCell(hash: number, mask: number): number {
  return (mixedHash(hash) << 1) & mask;
}

function reversed(bits: number): number {
  bits = bits >>> 1 & 0x55555555 | (bits & 0x55555555) << 1;
  bits = bits >>> 2 & 0x33333333 | (bits & 0x33333333) << 2;
  bits = bits >>> 4 & 0x0f0f0f0f | (bits & 0x0f0f0f0f) << 4;
  bits = bits >>> 8 & 0x00ff00ff | (bits & 0x00ff00ff) << 8;
  return (bits >>> 16 | bits << 16) >>> 0;
}

function rowsIn(cells: Int32Array, from: number, until: number): number[] {
  const rows: number[] = [];
  for (let cell = from; cell < until; cell += 2) if (cells[cell + 1]! > 0) rows.push(cells[cell + 1]! - 1);
  return rows;
}

const CHUNK_BITS = 13;
const CHUNK_ROWS = 1 << CHUNK_BITS;
const ROW_MASK = CHUNK_ROWS - 1;
const ROW_BYTES = 40;
const F64 = ROW_BYTES / 8;
const U32 = ROW_BYTES / 4;
const [VERSION, OFFSET, KEY_AT] = [0, 1, 2];
const [VALUE_BYTES, CHECKSUM, FILE, SLOT_AND_KEY_BYTES] = [6, 7, 8, 9];
/** The last column has 10 bits for the slot, 8 for the tag (see `tagOf`), and 14 for the key's length. */
const [SLOT_SHIFT, TAG_SHIFT] = [22, 14];
/** The slot of a free row. MSN_MAX <= NO_SLOT */
const NO_SLOT = 0x3ff;

/**
 * The metadata of all committed entries: one row of 40 bytes per key, plus the key's bytes. Objects would take several
 * times the memory. It grows by chunks, so growing copies nothing.
 */
export class Places {
  readonly #chunks: Chunk[] = [];
  #rows = 0;
  readonly #free: number[] = [];
  readonly #keys = new KeyArena();
  /** The number of rows with a TTL. */
  #withTtl = 0;

  /** Allocates a row for the key. The caller fills it with {@link set}. */
  add(key: string, slot: number, tag = 0): number {
    const row = this.#free.pop() ?? this.#newRow();
    const { f64, u32 } = this.#chunks[row >> CHUNK_BITS]!;
    f64[F64 * (row & ROW_MASK) + KEY_AT] = this.#keys.add(key);
    u32[U32 * (row & ROW_MASK) + SLOT_AND_KEY_BYTES] = slot << SLOT_SHIFT | tag << TAG_SHIFT | key.length;
    return row;
  }

  release(row: number): void {
    this.#setExpiry(row, 0);
    this.#keys.remove(this.#f64(row, KEY_AT), this.keyBytes(row));
    this.#chunks[row >> CHUNK_BITS]!.u32[U32 * (row & ROW_MASK) + SLOT_AND_KEY_BYTES]! |= NO_SLOT <<
      SLOT_SHIFT;
    this.#free.push(row);
  }

  /** `file` is the ID of the `DataFile`, and `offset` the record's position in it. */
  set(
    row: number,
    version: number,
    expiresAtMs: number,
    file: number,
    offset: number,
    valueBytes: number,
    checksum: number,
  ): void {
    const { f64, u32 } = this.#chunks[row >> CHUNK_BITS]!;
    const i = row & ROW_MASK;
    f64[F64 * i + VERSION] = version;
    f64[F64 * i + OFFSET] = offset;
    u32[U32 * i + VALUE_BYTES] = valueBytes;
    u32[U32 * i + CHECKSUM] = checksum;
    u32[U32 * i + FILE] = file;
    this.#setExpiry(row, expiresAtMs);
  }

  #setExpiry(row: number, expiresAtMs: number): void {
    const chunk = this.#chunks[row >> CHUNK_BITS]!;
    if (expiresAtMs === 0 && chunk.due === undefined) return;
    chunk.due ??= new Float64Array(CHUNK_ROWS);
    this.#withTtl += Number(expiresAtMs > 0) - Number(chunk.due[row & ROW_MASK]! > 0);
    chunk.due[row & ROW_MASK] = expiresAtMs;
  }

  get hasExpiry(): boolean {
    return this.#withTtl > 0;
  }

  /** When the key expires, by the slot clock; 0 if it has no TTL. */
  expiresAtMs(row: number): number {
    return this.#chunks[row >> CHUNK_BITS]!.due?.[row & ROW_MASK] ?? 0;
  }

  /**
   * Scans at most `max` rows from `from` on. Returns those that have expired by `nowMs`, and the row to continue at.
   */
  due(from: number, max: number, nowMs: number): { readonly rows: number[]; readonly next: number } {
    if (this.#withTtl === 0) return { rows: [], next: 0 };
    const rows: number[] = [];
    const end = Math.min(from + max, this.#rows);
    for (let row = from; row < end; row++) {
      const expiresAtMs = this.expiresAtMs(row);
      if (expiresAtMs > 0 && expiresAtMs <= nowMs) rows.push(row);
    }
    return { rows, next: end === this.#rows ? 0 : end };
  }

  /** Notes that compaction has moved the entry. */
  move(row: number, file: number, offset: number): void {
    const { f64, u32 } = this.#chunks[row >> CHUNK_BITS]!;
    f64[F64 * (row & ROW_MASK) + OFFSET] = offset;
    u32[U32 * (row & ROW_MASK) + FILE] = file;
  }

  key(row: number): string {
    return this.#keys.get(this.#f64(row, KEY_AT), this.keyBytes(row));
  }

  /** Negative if the row's key sorts before `key`, 0 if they are equal, and otherwise positive. */
  compare(row: number, key: string): number {
    return this.#keys.compare(this.#f64(row, KEY_AT), this.keyBytes(row), key);
  }

  /** Whether the row's key has `part` at this offset. The part must end within the key. */
  hasAt(row: number, offset: number, part: string): boolean {
    return this.#keys.compare(this.#f64(row, KEY_AT) + offset, part.length, part) === 0;
  }

  /** Where the row's key is stored, for {@link copyKeys}. The address stays readable after the row is released. */
  keyAddress(row: number): number {
    return this.#f64(row, KEY_AT);
  }

  /** Copies the key at `addresses[i]` to the bytes of `into` from `starts[i]` to `starts[i + 1]`. */
  copyKeys(addresses: Float64Array, into: Uint8Array, starts: Uint32Array | Float64Array): void {
    this.#keys.copy(addresses, into, starts);
  }

  version(row: number): number {
    return this.#f64(row, VERSION);
  }

  offset(row: number): number {
    return this.#f64(row, OFFSET);
  }

  valueBytes(row: number): number {
    return this.#u32(row, VALUE_BYTES);
  }

  checksum(row: number): number {
    return this.#u32(row, CHECKSUM);
  }

  file(row: number): number {
    return this.#u32(row, FILE);
  }

  keyBytes(row: number): number {
    return this.#u32(row, SLOT_AND_KEY_BYTES) & (1 << TAG_SHIFT) - 1;
  }

  /** The row's space and type. */
  tag(row: number): number {
    return this.#u32(row, SLOT_AND_KEY_BYTES) >>> TAG_SHIFT & 0xff;
  }

  setTag(row: number, tag: number): void {
    const { u32 } = this.#chunks[row >> CHUNK_BITS]!;
    u32[U32 * (row & ROW_MASK) + SLOT_AND_KEY_BYTES]! ^= (this.tag(row) ^ tag) << TAG_SHIFT;
  }

  slot(row: number): number {
    return this.#u32(row, SLOT_AND_KEY_BYTES) >>> SLOT_SHIFT;
  }

  /** Whether the row holds an entry of the slot. A released row may be reused for any slot. */
  isOf(row: number, slot: number): boolean {
    return this.slot(row) === slot;
  }

  #f64(row: number, column: number): number {
    return this.#chunks[row >> CHUNK_BITS]!.f64[F64 * (row & ROW_MASK) + column]!;
  }

  #u32(row: number, column: number): number {
    return this.#chunks[row >> CHUNK_BITS]!.u32[U32 * (row & ROW_MASK) + column]!;
  }

  #newRow(): number {
    if (this.#rows % CHUNK_ROWS === 0) this.#chunks.push(new Chunk());
    return this.#rows++;
  }
}

/** A run of rows in one buffer, so that reading a row touches one or two cache lines. */
class Chunk {
  /**
   * A row starts with three float64 (version, offset, key address), followed by four uint32: see the constants above.
   */
  readonly f64: Float64Array;
  readonly u32: Uint32Array;
  /** The expiry time of each row. It is allocated with the chunk's first TTL. */
  due: Float64Array | undefined;

  constructor() {
    const memory = new ArrayBuffer(CHUNK_ROWS * ROW_BYTES);
    this.f64 = new Float64Array(memory);
    this.u32 = new Uint32Array(memory);
  }
}

const PAGE_BITS = 16;
const PAGE_BYTES = 1 << PAGE_BITS;
/** Up to this length a loop is faster than creating a view. */
const COPIED_BYTEWISE_MAX = 64;

/**
 * The bytes of all keys, in pages. Strings would take twice the memory, and every full garbage collection would visit
 * them. Keys are at most 65,535 bytes long.
 */
class KeyArena {
  readonly #pages: Uint8Array[] = [];
  /** The bytes used in the last page. */
  #used = PAGE_BYTES;
  /** The addresses of removed keys, by length. */
  readonly #free = new Map<number, number[]>();

  /** Stores the key and returns its address. */
  add(key: string): number {
    const at = this.#free.get(key.length)?.pop() ?? this.#allocate(key.length);
    writeBinary(key, this.#pages[Math.floor(at / PAGE_BYTES)]!, at % PAGE_BYTES);
    return at;
  }

  remove(at: number, length: number): void {
    const free = this.#free.get(length);
    if (free === undefined) this.#free.set(length, [at]);
    else free.push(at);
  }

  compare(at: number, length: number, key: string): number {
    const page = this.#pages[Math.floor(at / PAGE_BYTES)]!;
    const start = at & PAGE_BYTES - 1;
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = page[start + i]! - byteAt(key, i);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  copy(addresses: Float64Array, into: Uint8Array, starts: Uint32Array | Float64Array): void {
    // The first and last bytes get a loop of their own. It is so short that the CPU overlaps its cache misses.
    for (let i = 0; i < addresses.length; i++) {
      const page = this.#pages[Math.floor(addresses[i]! / PAGE_BYTES)]!;
      const from = addresses[i]! & PAGE_BYTES - 1;
      const last = starts[i + 1]! - starts[i]! - 1;
      if (last < 0) continue;
      into[starts[i]!] = page[from]!;
      into[starts[i]! + last] = page[from + last]!;
    }
    for (let i = 0; i < addresses.length; i++) {
      const page = this.#pages[Math.floor(addresses[i]! / PAGE_BYTES)]!;
      const from = addresses[i]! & PAGE_BYTES - 1;
      const to = starts[i]!;
      const length = starts[i + 1]! - to;
      if (length > COPIED_BYTEWISE_MAX) into.set(page.subarray(from, from + length), to);
      else for (let j = 1; j < length - 1; j++) into[to + j] = page[from + j]!;
    }
  }

  get(at: number, length: number): string {
    const start = at % PAGE_BYTES;
    return readBinary(this.#pages[Math.floor(at / PAGE_BYTES)]!, start, start + length);
  }

  #allocate(length: number): number {
    if (this.#used + length > PAGE_BYTES) {
      this.#pages.push(new Uint8Array(PAGE_BYTES));
      this.#used = 0;
    }
    const at = (this.#pages.length - 1) * PAGE_BYTES + this.#used;
    this.#used += length;
    return at;
  }
}
