/** Keeps the unread rows of FT.AGGREGATE's cursors, for any front end to read. `README.md` describes the protocol. */

import { permissionsOf } from "../../acl/rights.ts";
import { CURSOR_ID_MAX, PIECE_BYTES } from "../../keyspace/redis/search/cursors.ts";
import {
  CURSOR_IDLE_MS_MAX,
  type CursorCounts,
  CURSORS_MAX,
  type Definition,
} from "../../keyspace/search/engine.ts";
import { KvError, OUT_OF_MEMORY } from "../../platform/errors.ts";
import { DEFAULT_USER } from "../../platform/password.ts";
import type { Caller, Cancel, World } from "../../platform/ports.ts";
import { size } from "../../platform/quantities.ts";
import type { MemoryBudget } from "../../storage/memory_budget.ts";
import type {
  AdvanceCursor,
  CursorPiece,
  CursorReply,
  CursorRequest,
  FillCursor,
  OpenCursor,
  ReadCursor,
} from "../../../proto/gen/kv/v1/databases.ts";

/** All cursors of a node take at most this share of its memory budget, and this many bytes. */
const CURSORS_SHARE = 0.1;
const CURSORS_BYTES_MAX = 1 << 30;
/** No cursor may raise the used memory above this share of the budget, so that opening one never stops writes. */
const USED_SHARE_MAX = 0.98;
/** About what a cursor takes beside its rows. */
const OVERHEAD_BYTES = 1024;
/** A cursor that is being filled or read waits this long for the front end's next step, whatever its MAXIDLE. */
const STEP_MS_MAX = 30_000;
const LINE_FEED = 10;

interface Parts extends Pick<World, "clock" | "random"> {
  readonly memory: Pick<MemoryBudget, "bytesMax" | "usedBytes" | "cursorBytes">;
  /** Returns the definition of the index with this name, if the node has one. */
  definitionOf(index: string): Definition | undefined;
}

/** One cursor: its rows as lines of text, and how far they have been read. */
class Cursor {
  cancelExpiry: Cancel | undefined;
  /** The pieces from the one with the next row on. */
  readonly #pieces: Uint8Array[] = [];
  /** Offsets in the bytes of all rows. #readBytes <= #filledBytes <= options.bytes */
  #readBytes = 0;
  #filledBytes = 0;
  #pageRows: number;
  /** The reader that has locked the cursor, or 0. */
  #reader = 0;
  /** The reader of the last page. A late copy of its request must not lock the cursor again. */
  #formerReader = 0;

  /** @param rights the user's rights, with which the rows were found */
  constructor(readonly options: OpenCursor, readonly user: string, readonly rights: string) {
    this.#pageRows = options.pageRows;
  }

  /** The memory that the cursor holds, or will once it is filled. */
  get bytes(): number {
    return OVERHEAD_BYTES + this.options.bytes - this.#droppedBytes;
  }

  get isExhausted(): boolean {
    return this.#readBytes === this.options.bytes;
  }

  get expiresInMs(): number {
    const isBusy = this.#reader !== 0 || this.#filledBytes < this.options.bytes;
    return isBusy ? STEP_MS_MAX : Math.min(this.options.idleMs, CURSOR_IDLE_MS_MAX);
  }

  get #droppedBytes(): number {
    return this.#readBytes - this.#readBytes % PIECE_BYTES;
  }

  fill({ offset, piece }: FillCursor): void {
    if (offset < this.#filledBytes) return;
    check(offset === this.#filledBytes && offset < this.options.bytes);
    check(piece.length === Math.min(PIECE_BYTES, this.options.bytes - offset));
    // The piece may be a view of a larger buffer.
    this.#pieces.push(new Uint8Array(piece));
    this.#filledBytes += piece.length;
  }

  /** Returns a piece of the next page, or undefined if the cursor is not free for this reader. */
  read({ reader, pageRows, bytes, rows: rowsBefore }: ReadCursor): CursorPiece | undefined {
    const isLocked = this.#reader !== 0 && this.#reader !== reader;
    if (isLocked || reader === this.#formerReader) return undefined;
    const offset = this.#readBytes + bytes;
    check(this.#filledBytes === this.options.bytes && offset < this.#filledBytes);
    this.#reader = reader;
    if (pageRows > 0) this.#pageRows = pageRows;
    const rest = this.#pieces[Math.floor((offset - this.#droppedBytes) / PIECE_BYTES)]!.subarray(
      offset % PIECE_BYTES,
    );
    const wanted = this.#pageRows - rowsBefore;
    let rows = 0;
    let end = 0;
    while (rows < wanted && end < rest.length) {
      if (rest[end++] === LINE_FEED) rows++;
    }
    const endsCursor = offset + end === this.options.bytes;
    const endsPage = endsCursor || rows >= wanted;
    return { bytes: rest.subarray(0, end), rows, endsPage, endsCursor, total: this.options.total };
  }

  advance({ reader, bytes }: AdvanceCursor): void {
    if (reader !== this.#reader) return;
    check(this.#readBytes + bytes <= this.#filledBytes);
    const droppedBefore = this.#droppedBytes;
    this.#readBytes += bytes;
    this.#pieces.splice(0, (this.#droppedBytes - droppedBefore) / PIECE_BYTES);
    this.#formerReader = reader;
    this.#reader = 0;
  }
}

/** All cursors of a node. The sum of their `bytes` is the budget's `cursorBytes`. */
export class KeptCursors {
  readonly #cursors = new Map<number, Cursor>();

  constructor(private readonly parts: Parts) {}

  get size(): number {
    return this.#cursors.size;
  }

  /** Returns the figures for FT.INFO, or undefined if the node has no cursor at all. */
  countsFor(index: string): CursorCounts | undefined {
    return this.size === 0 ? undefined : { ofIndex: this.#countOf(index), all: this.size };
  }

  /** Serves `Databases.Cursor`. Throws KvError if the request is malformed, or exceeds a limit. */
  serve(request: CursorRequest, caller: Caller): CursorReply {
    const { step } = request;
    check(step !== undefined);
    const id = step.$case === "open" ? this.#open(step.open, caller) : request.id;
    const cursor = this.#cursors.get(id);
    if (cursor?.user !== userOf(caller)) return { id: 0 };
    if (!this.#mayStillRead(cursor, caller)) {
      this.#close(id);
      return { id: 0 };
    }
    const piece = step.$case === "read" ? cursor.read(step.read) : undefined;
    // Waiting readers must not keep alive a cursor whose last reader has failed.
    if (step.$case === "read" && piece === undefined) return { id };
    const bytesBefore = cursor.bytes;
    if (step.$case === "fill") cursor.fill(step.fill);
    if (step.$case === "advance") cursor.advance(step.advance);
    this.parts.memory.cursorBytes += cursor.bytes - bytesBefore;
    cursor.cancelExpiry?.();
    if (step.$case === "close" || cursor.isExhausted) this.#close(id);
    else cursor.cancelExpiry = this.parts.clock.after(cursor.expiresInMs, () => this.#close(id));
    return { id, piece };
  }

  /** Closes the cursors of all indexes but these. */
  keepOnly(indexes: ReadonlySet<string>): void {
    for (const [id, { options }] of this.#cursors) if (!indexes.has(options.index)) this.#close(id);
  }

  #countOf(index: string): number {
    return this.#cursors.values().reduce((count, { options }) => count + Number(options.index === index), 0);
  }

  /** Returns the ID of a new cursor, or 0 if its index has been dropped. */
  #open(options: OpenCursor, caller: Caller): number {
    const { memory, random } = this.parts;
    if (this.parts.definitionOf(options.index) === undefined) return 0;
    if (this.#countOf(options.index) >= CURSORS_MAX) {
      throw new KvError(
        "invalid",
        `Too many cursors allocated for index (limit: ${CURSORS_MAX}); ${CLOSE_SOME}`,
      );
    }
    const cursor = new Cursor(options, userOf(caller), rightsOf(caller));
    const roomBytes = Math.min(
      Math.min(CURSORS_BYTES_MAX, CURSORS_SHARE * memory.bytesMax) - memory.cursorBytes,
      USED_SHARE_MAX * memory.bytesMax - memory.usedBytes,
    );
    if (cursor.bytes > roomBytes) {
      const problem = `the cursor needs ${size(cursor.bytes)}, and ${
        size(Math.max(0, Math.floor(roomBytes)))
      } are left for cursors`;
      const wayOut = `load fewer fields, add memory (memoryBytesMax), or ${CLOSE_SOME}`;
      throw new KvError("disk-full", `${OUT_OF_MEMORY}: ${problem}; ${wayOut}`, { reason: "out-of-memory" });
    }
    let id = 0;
    while (id === 0 || this.#cursors.has(id)) id = random.below(CURSOR_ID_MAX + 1);
    this.#cursors.set(id, cursor);
    memory.cursorBytes += cursor.bytes;
    return id;
  }

  /** Rows do not say which keys they come from. So after a change of its rights, a user must be able to read all. */
  #mayStillRead({ options, rights }: Cursor, caller: Caller): boolean {
    if (rights === rightsOf(caller)) return true;
    const prefixes = this.parts.definitionOf(options.index)?.prefixes ?? [""];
    return permissionsOf(caller)?.searchFilter("ft.aggregate", prefixes) === undefined;
  }

  #close(id: number): void {
    const cursor = this.#cursors.get(id)!;
    cursor.cancelExpiry?.();
    this.parts.memory.cursorBytes -= cursor.bytes;
    this.#cursors.delete(id);
  }
}

const CLOSE_SOME = "close unused cursors with FT.CURSOR DEL";

/** A trusted front end calls without a name for Redis' default user, and others with its name. */
function userOf({ name }: Caller): string {
  return name || DEFAULT_USER;
}

function rightsOf(caller: Caller): string {
  const user = permissionsOf(caller)?.user;
  return user === undefined ? "" : JSON.stringify([user.rules, user.acl]);
}

function check(isValid: boolean): asserts isValid {
  if (!isValid) throw new KvError("invalid", "the request about a cursor is malformed");
}
