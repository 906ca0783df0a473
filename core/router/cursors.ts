/**
 * A front end's side of FT.AGGREGATE's cursors. A node keeps their rows, each as a line of JSON.
 * `core/node/search/README.md` describes the protocol.
 */

import type { CallOptions, Client } from "../client/api.ts";
import { CommandError, encodeReply, headOf, type Protocol } from "../keyspace/protocol/reply.ts";
import { CURSOR_ID_MAX, PIECE_BYTES } from "../keyspace/redis/search/cursors.ts";
import type { Row } from "../keyspace/redis/search/messages.ts";
import {
  addRows,
  type Aggregation,
  BytesBuilder,
  type CursorOptions,
  type Fuel,
} from "../keyspace/search/engine.ts";
import { Pace } from "../keyspace/pace.ts";
import { SlicedWork, type SlicePorts } from "../keyspace/sliced_work.ts";
import type { Steps } from "../keyspace/steps.ts";
import { binaryFromText, bytesFromBinary, joined, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Random } from "../platform/ports.ts";
import { backoffMs } from "../platform/system.ts";
import { slotOfKey } from "../ring/keys.ts";
import { ownerAddress, type Ring } from "../ring/ring.ts";
import type { CursorPiece, CursorReply, CursorRequest, ReadCursor } from "../../proto/gen/kv/v1/databases.ts";

const BYTES_PER_FUEL = 128;
/** A read waits this long for another read of the same cursor to end. */
const LOCK_WAIT_MS = 5000;
const GONE = "it has ended or expired, or its server has stopped";

type Step = CursorRequest["step"];
type Rows = Iterable<{ readonly row: Row }>;

/** The node that keeps a cursor, and its reply to the request that has found it. */
interface Keeper {
  readonly address: string;
  readonly reply: CursorReply;
}

/** The cursors of one index, with the rights of one client. Its methods reject with a CommandError or a KvError. */
export class Cursors {
  constructor(
    private readonly client: Client,
    private readonly ports: SlicePorts,
    private readonly options: Pick<CallOptions, "timeoutMs">,
    private readonly index: string,
  ) {}

  /**
   * Returns the reply with the first page of a result, and has a node keep the rest.
   *
   * @param work the work that has made the result
   */
  async open(
    work: SlicedWork,
    { rows, total }: Aggregation,
    options: CursorOptions,
    protocol: Protocol,
  ): Promise<Uint8Array[]> {
    const { pageRows } = options;
    const page = await work.run(encodePage(work, Iterator.from(rows).take(pageRows), total, protocol));
    if (rows.length <= pageRows) return withCursor(page, 0);
    const pieces = await work.run(piecesOf(work, rows, pageRows));
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    const interrupted = () =>
      new CommandError("TRYAGAIN the cursor's index or server has changed; repeat FT.AGGREGATE");
    const address = this.#homeIn(await this.client.ring(this.options));
    if (address === undefined) throw interrupted();
    const { id } = await this.#ask(address, 0, {
      $case: "open",
      open: { ...options, index: this.index, bytes, total },
    });
    for (let offset = 0; offset < bytes; offset += PIECE_BYTES) {
      const reply = await this.#ask(address, id, { $case: "fill", fill: { offset, piece: pieces.shift()! } });
      if (reply.id === 0) throw interrupted();
    }
    return withCursor(page, id);
  }

  /** Returns the reply with a cursor's next page. If `pageRows` is 0, that has the size of the one before. */
  async read(id: number, pageRows: number, protocol: Protocol, random: Random): Promise<Uint8Array[]> {
    const read: ReadCursor = { reader: 1 + random.below(2 ** 48), pageRows, bytes: 0, rows: 0 };
    const keeper = await this.#find(id, { $case: "read", read });
    if (typeof keeper === "string") throw notFound(id, keeper);
    const advance = { reader: read.reader, bytes: 0 };
    try {
      const pieces = await this.#fetchPage(keeper, read, random);
      const { total, endsCursor } = pieces.at(-1)!;
      const work = new SlicedWork(this.ports);
      const page = await work.run(encodePage(work, rowsIn(work, pieces), total, protocol));
      advance.bytes = pieces.reduce((sum, { bytes }) => sum + bytes.length, 0);
      return withCursor(page, endsCursor ? 0 : id);
    } finally {
      // The page is valid even if this fails. The cursor has then either advanced, or stays locked until it expires.
      await this.#ask(keeper.address, id, { $case: "advance", advance }).catch(() => {});
    }
  }

  async delete(id: number): Promise<void> {
    const keeper = await this.#find(id, { $case: "close", close: {} });
    if (typeof keeper === "string") throw new CommandError("Cursor does not exist");
  }

  /** Returns all pieces of the page that `first` has asked for. */
  async #fetchPage({ address, reply }: Keeper, first: ReadCursor, random: Random): Promise<CursorPiece[]> {
    const { clock } = this.ports;
    const { id } = reply;
    const untilMs = clock.monotonicMs() + LOCK_WAIT_MS;
    const pieces: CursorPiece[] = [];
    let read = first;
    let waits = 0;
    while (reply.id !== 0) {
      const { piece } = reply;
      if (piece === undefined) {
        if (clock.monotonicMs() >= untilMs) throw notFound(id, "an earlier read of it has not finished");
        await clock.sleep(backoffMs(++waits, random));
      } else {
        pieces.push(piece);
        if (piece.endsPage) return pieces;
        read = { ...read, bytes: read.bytes + piece.bytes.length, rows: read.rows + piece.rows };
      }
      reply = await this.#ask(address, id, { $case: "read", read });
    }
    throw notFound(id, GONE);
  }

  /** The node that gets the index's new cursors. They stay there when its slots move. */
  #homeIn(ring: Ring): string | undefined {
    return ownerAddress(ring, slotOfKey(ring.settings, this.index));
  }

  /** Sends a step to the index's home, and then to all other nodes. Returns the cursor's keeper, or why there is none. */
  async #find(id: number, step: Step): Promise<Keeper | string> {
    const ring = await this.client.ring(this.options);
    let problem = GONE;
    if (id < 1 || id > CURSOR_ID_MAX) return problem;
    const ask = async (address: string): Promise<Keeper | undefined> => {
      try {
        const reply = await this.#ask(address, id, step);
        if (reply.id !== 0) return { address, reply };
      } catch (error) {
        if (!(error instanceof KvError) || error.code !== "unavailable") throw error;
        problem = `${GONE}: ${binaryFromText(error.message)}`;
      }
    };
    const home = this.#homeIn(ring);
    const atHome = home === undefined ? undefined : await ask(home);
    const others = [...ring.nodes, ...ring.standbys].map(({ address }) => address).filter((each) =>
      each !== home
    );
    return atHome ?? await firstDefined(others.map(ask)) ?? problem;
  }

  #ask(address: string, id: number, step: Step): Promise<CursorReply> {
    return this.client.databases.cursor(address, { id, step }, this.options).catch((error) => {
      const isOutOfMemory = error instanceof KvError && error.reason === "out-of-memory";
      throw isOutOfMemory ? new CommandError(`OOM ${error.message}`) : error;
    });
  }
}

/** Resolves with the first result that is defined, without waiting for the others. */
function firstDefined<T>(results: readonly Promise<T | undefined>[]): Promise<T | undefined> {
  const none = Promise.all(results).then((all) => all.find((result) => result !== undefined));
  return Promise.race([none, ...results.map(async (result) => await result ?? none)]);
}

/** Libraries look for the first words of this error, which are those of Redis. */
function notFound(id: number, why: string): CommandError {
  return new CommandError(`Cursor not found, id: ${id}; ${why}. Repeat FT.AGGREGATE`);
}

function* encodePage(fuel: Fuel, rows: Rows, total: number, protocol: Protocol): Steps<Uint8Array[]> {
  const builder = new BytesBuilder(fuel, protocol);
  yield* addRows(fuel, rows, builder);
  return yield* builder.finish(total);
}

/** Makes the pair of an encoded page and a cursor's ID, which looks the same in both protocols. */
function withCursor(page: readonly Uint8Array[], id: number): Uint8Array[] {
  const parts = [bytesFromBinary(headOf("array", 2, 2)), ...page, encodeReply(id, 2)];
  return page.length === 1 ? [joined(parts)] : parts;
}

/** Encodes all but the first rows as lines, and cuts those into pieces. */
function* piecesOf(fuel: Fuel, rows: Rows, skipped: number): Steps<Uint8Array[]> {
  const pace = new Pace(fuel);
  const pieces: Uint8Array[] = [];
  let text = "";
  for (const { row } of rows) {
    const line = skipped-- > 0 ? "" : `${JSON.stringify(row)}\n`;
    text += line;
    while (text.length >= PIECE_BYTES) {
      pieces.push(bytesFromBinary(text.slice(0, PIECE_BYTES)));
      text = text.slice(PIECE_BYTES);
      yield;
    }
    if (pace.isDueAfter(1 + line.length / BYTES_PER_FUEL)) yield;
  }
  return text === "" ? pieces : [...pieces, bytesFromBinary(text)];
}

function* rowsIn(fuel: Fuel, pieces: readonly CursorPiece[]): Rows {
  let begun = "";
  for (const { bytes } of pieces) {
    const lines = readBinary(bytes).split("\n");
    lines[0] = begun + lines[0];
    begun = lines.pop()!;
    for (const line of lines) {
      fuel.spend(1 + line.length / BYTES_PER_FUEL);
      yield { row: JSON.parse(line) };
    }
  }
}
