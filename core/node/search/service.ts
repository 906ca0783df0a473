/** Serves the calls of `Databases` about search, and fetches the catalog where this node has no replica of it. */

import { encodeAnswer } from "../../keyspace/redis/search/answers.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { decodeCatalog } from "../../keyspace/redis/search/catalog.ts";
import type { Answer, Question } from "../../keyspace/redis/search/messages.ts";
import { INDEXES_KEY } from "../../keyspace/redis/search/row.ts";
import { Space } from "../../keyspace/rows.ts";
import { SlicedWork } from "../../keyspace/sliced_work.ts";
import { bytesFromBinary, joined, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { counter, gauge, type Metric } from "../../platform/metrics.ts";
import type { Call, Caller, Cancel, Services, World } from "../../platform/ports.ts";
import { Serial } from "../../platform/serial.ts";
import { checkWholeCopy } from "../../ring/following.ts";
import { checkSlots } from "../../ring/keys.ts";
import { ownerAddress } from "../../ring/ring.ts";
import { databases } from "../../rpc/messages.ts";
import { patienceOf } from "../databases.ts";
import { IndexDropped, NodeQuery, type QueryParts } from "./query.ts";
import type { IndexesReply, SearchReply, SearchRequest } from "../../../proto/gen/kv/v1/databases.ts";

/** The encoded result of a search is sent in parts of this size if it is longer. */
export const PART_BYTES = 2 << 20;
/** After each part of a long search result, the node keeps the unsent rest for this long, for the caller to fetch. */
const KEPT_MS = 5000;
/** How often a node without a replica of the definitions asks whether an index has been created or dropped. */
const REFRESH_MS = 5000;
const FETCH_TIMEOUT_MS = 2000;

type Parts = QueryParts & Pick<World, "transport" | "random">;

/** The rest of an answer, until its caller has fetched it. */
interface Kept {
  readonly pieces: Uint8Array[];
  readonly user: string;
  readonly cancel: Cancel;
}

export class SearchService {
  readonly #parts: Parts;
  /** The unsent rest of each long search result, by the number with which its caller fetches the next part. */
  readonly #kept = new Map<number, Kept>();
  /**
   * The fetches of the index definitions from the owner of their slot. They run one after the other, so older
   * definitions never replace newer ones.
   */
  readonly #fetches = new Serial();
  #cancelRefresh: Cancel | undefined;
  /** Whether a periodic fetch of the definitions has ended, well or not. */
  #hasRefreshed = false;
  #questions = 0;
  #isStopped = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  bind(services: Services): void {
    services.unary(databases.indexes, (_, __, call) => this.#catalog(call));
    services.unary(databases.search, (request, caller, call) => this.#search(request, caller, call));
    services.unary(databases.cursor, (request, caller) => this.#parts.indexes.cursors.serve(request, caller));
  }

  /**
   * Schedules a fetch of the search index definitions after a new ring. That ring may have given this node replicas,
   * whose indexes it should build before it becomes their owner.
   */
  ringChanged(): void {
    this.#planRefresh();
  }

  /** Whether the node may have to build indexes of which it does not know yet. */
  get awaitsCatalog(): boolean {
    return !this.#hasRefreshed && this.#cancelRefresh !== undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRefresh?.();
    for (const { cancel } of this.#kept.values()) cancel();
    this.#parts.indexes.stop();
  }

  metrics(): Metric[] {
    const { engine, indexes } = this.#parts;
    const all = indexes.all.flatMap(({ slots }) => slots);
    const statistics = all.filter(({ isEmpty }) => !isEmpty).map(({ index }) => index.statistics());
    const sum = (numbers: number[]) => numbers.reduce((total, each) => total + each, 0);
    return [
      gauge("kv_search_indexes", "Search indexes that this node keeps.", indexes.all.length),
      gauge("kv_search_bytes", "Memory of the search indexes.", engine.memory.searchBytes),
      gauge(
        "kv_search_documents",
        "Indexed documents, in all replicas.",
        sum(statistics.map((each) => each.documents)),
      ),
      gauge(
        "kv_search_failures",
        "Times that a bad field has kept a document out of an index.",
        sum(statistics.map((each) => each.failures)),
      ),
      gauge(
        "kv_search_stale_keys",
        "Changed keys that wait to be indexed.",
        sum(all.map(({ backlog }) => backlog)),
      ),
      gauge(
        "kv_search_building",
        "Indexes that are being built from the stored keys.",
        indexes.all.filter(({ slots }) => slots.some((each) => each.isBuilding && !each.isRenewing)).length,
      ),
      gauge("kv_search_cursors", "Open cursors of FT.AGGREGATE.", indexes.cursors.size),
      gauge("kv_search_cursor_bytes", "Memory of the open cursors.", engine.memory.cursorBytes),
      counter("kv_search_requests_total", "Requests of front ends to search an index.", this.#questions),
    ];
  }

  async #catalog(call: Call): Promise<IndexesReply> {
    const { indexes, transactions, ownership, engine, clock } = this.#parts;
    const slot = indexes.catalogSlot;
    const range = { space: Space.System, from: INDEXES_KEY, until: `${INDEXES_KEY}\0` };
    await transactions.settle(slot, range, patienceOf(call, clock));
    await new Promise<void>((resolve, failed) => ownership.ownerAt(slot).confirm({ failed }, resolve));
    ownership.ownerAt(slot).checkServing();
    return { catalog: bytesFromBinary(indexes.storedCatalog()), lsn: engine.slot(slot).committedLsn };
  }

  #fetchCatalog(): Promise<void> {
    const { indexes, ownership, transport } = this.#parts;
    return this.#fetches.run(async () => {
      const address = ownership.ring && ownerAddress(ownership.ring, indexes.catalogSlot);
      if (address === undefined) {
        throw new KvError("unavailable", "the definitions of the indexes have no owner");
      }
      const { catalog, lsn } = await transport.call(address, databases.indexes, {}, FETCH_TIMEOUT_MS);
      indexes.adoptFetched(decodeCatalog(readBinary(catalog)), lsn);
    });
  }

  #planRefresh(): void {
    const { clock, indexes, ownership, engine } = this.#parts;
    const hasReplica = ownership.ring?.slots[indexes.catalogSlot]?.isr.some(({ id }) => id === engine.nodeId);
    if (this.#isStopped || hasReplica === true || engine.options.settings.msn === 1) return;
    this.#cancelRefresh ??= clock.after(this.#hasRefreshed ? REFRESH_MS : 0, async () => {
      // The next fetch makes up for one that fails.
      await this.#fetchCatalog().catch(() => {});
      this.#hasRefreshed = true;
      this.#cancelRefresh = undefined;
      this.#planRefresh();
    });
  }

  async #search(
    { slots, question, ticket }: SearchRequest,
    caller: Caller,
    call: Call,
  ): Promise<SearchReply> {
    if (ticket !== 0) return this.#firstPart(this.#take(ticket, caller), caller);
    checkSlots(slots, this.#parts.engine.options.settings.msn);
    checkWholeCopy(this.#parts.ownership.ring);
    this.#questions++;
    const encode = (answer: Answer<object>) => {
      const work = new SlicedWork(this.#parts);
      return work.run(encodeAnswer(work, answer));
    };
    const answer = this.#answer(slots, parseQuestion(question), caller, call);
    return this.#firstPart(await answer.then(encode).catch((error) => encode(refusalOf(error))), caller);
  }

  async #answer(
    slots: number[],
    { id, task }: Question,
    caller: Caller,
    call: Call,
  ): Promise<Answer<object>> {
    const { indexes } = this.#parts;
    if (indexes.find(id) === undefined) await this.#fetchCatalog();
    const target = indexes.find(id);
    if (target === undefined) return { outcome: "dropped" };
    const parts: object[] = await new NodeQuery(this.#parts, target, task, caller, call).run(slots);
    if (task.phase === "info") {
      parts[0] &&= { ...parts[0], cursors: indexes.cursors.countsFor(target.entry.name) };
    }
    return { outcome: "done", parts };
  }

  /** Takes the next part off the front of `pieces`, and keeps the rest for the caller to fetch. */
  #firstPart(pieces: Uint8Array[], caller: Caller): SearchReply {
    const answer = takeBytes(pieces, PART_BYTES);
    if (pieces.length === 0) return { answer, ticket: 0 };
    const { clock, random } = this.#parts;
    const ticket = 1 + random.below(2 ** 48);
    const cancel = clock.after(KEPT_MS, () => this.#kept.delete(ticket));
    this.#kept.set(ticket, { pieces, user: caller.name, cancel });
    return { answer, ticket };
  }

  #take(ticket: number, caller: Caller): Uint8Array[] {
    const kept = this.#kept.get(ticket);
    if (kept?.user !== caller.name) {
      throw new KvError("refused", "the rest of the search's result is no longer kept; search again");
    }
    kept.cancel();
    this.#kept.delete(ticket);
    return kept.pieces;
  }
}

/** Returns the answer for an error that asking again would not help. Throws any other error. */
function refusalOf(error: unknown): Answer<object> {
  if (error instanceof IndexDropped) return { outcome: "dropped" };
  if (error instanceof CommandError) return { outcome: "error", text: error.message };
  const isOutOfMemory = error instanceof KvError && error.reason === "out-of-memory";
  if (isOutOfMemory) return { outcome: "error", text: `OOM ${error.message}` };
  throw error;
}

/** Removes at most this many bytes from the front of the pieces, and returns them joined. */
function takeBytes(pieces: Uint8Array[], count: number): Uint8Array {
  const taken: Uint8Array[] = [];
  for (let room = count; room > 0 && pieces.length > 0; room -= taken.at(-1)!.length) {
    const piece = pieces.shift()!;
    if (piece.length > room) pieces.unshift(piece.subarray(room));
    taken.push(piece.subarray(0, room));
  }
  return joined(taken);
}

function parseQuestion(text: string): Question {
  try {
    const question: Question = JSON.parse(text);
    if (typeof question.id === "string" && typeof question.task.phase === "string") return question;
  } catch {
    // It is reported below.
  }
  throw new KvError("invalid", "the question about an index is malformed");
}
