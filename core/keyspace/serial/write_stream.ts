/** Encodes a stream for an RDB file; `read_stream.ts` has the layout. */

import type { Item } from "./parts.ts";
import { known } from "../../platform/assert.ts";
import { EntryFlag, UNKNOWN_COUNT, ValueType } from "../../rdb/format.ts";
import { bigEndian, encodeLength, encodeString, littleEndian } from "../../rdb/output.ts";
import { encodeListpack } from "../../rdb/packed.ts";

/** Takes the items of one collection, in order. */
export interface Encoder {
  /** Its `ValueType`. */
  readonly code: number;
  /** What precedes all that has been encoded, and counts it. */
  readonly head: string;
  encode(items: readonly Item[]): string;
}

/** Redis' default, by which it also trims. */
const NODE_ENTRIES_MAX = 100;

/** Its strings are encoded. */
interface Group {
  readonly head: string;
  readonly pending: string[];
  /** By name, with their pending IDs. */
  readonly consumers: Map<string, { readonly seen: string; readonly ids: string[] }>;
}

/** It keeps the groups until the stream's last item. */
export class StreamEncoder implements Encoder {
  readonly code = ValueType.StreamWithCounters;
  #nodes = 0;
  #length = 0;
  #firstId: string | undefined;
  readonly #groups = new Map<string, Group>();

  /** @param nowMs when the consumers count as last seen, unless their items say */
  constructor(private readonly nowMs: number) {}

  get head(): string {
    return encodeLength(this.#nodes);
  }

  encode(items: readonly Item[]): string {
    const entries = items.filter(({ section }) => section === "entries").map(({ words }) => words);
    this.#length += entries.length;
    this.#firstId ??= entries[0]?.[0];
    let text = "";
    for (let at = 0; at < entries.length; at += NODE_ENTRIES_MAX, this.#nodes++) {
      text += encodeNode(entries.slice(at, at + NODE_ENTRIES_MAX));
    }
    for (const { section, words, seenMs = this.nowMs } of items) {
      if (section === "groups") this.#addGroup(words);
      else if (section === "consumers" || section === "pending") this.#addToGroup(words, seenMs);
      else if (section === "state") text += this.#end(words);
    }
    return text;
  }

  #addGroup([name, lastId, read]: readonly string[]): void {
    const head = encodeString(name!) + encodeId(lastId!) + encodeLength(read ? BigInt(read) : UNKNOWN_COUNT);
    this.#groups.set(name!, { head, pending: [], consumers: new Map() });
  }

  #addToGroup([group, consumer, id, atMs, deliveries]: readonly string[], seenMs: number): void {
    const { pending, consumers } = known(this.#groups.get(group!), "the group of a consumer");
    const own = consumers.get(consumer!) ?? { seen: littleEndian(Math.floor(seenMs), 8), ids: [] };
    consumers.set(consumer!, own);
    if (id === undefined) return;
    own.ids.push(rawId(id));
    pending.push(rawId(id) + littleEndian(BigInt(atMs!), 8) + encodeLength(BigInt(deliveries!)));
  }

  #end([lastId, added, maxDeletedId]: readonly string[]): string {
    const groups = [...this.#groups.values()].map(({ head, pending, consumers }) =>
      head + counted(pending) +
      counted([...consumers].map(([name, { seen, ids }]) => encodeString(name) + seen + counted(ids)))
    );
    const ids = [lastId, this.#firstId, maxDeletedId].map((id) => encodeId(id || "0-0")).join("");
    return encodeLength(this.#length) + ids + encodeLength(BigInt(added || this.#length)) + counted(groups);
  }
}

/** An entry is its ID, then fields and values. */
function encodeNode(entries: readonly (readonly string[])[]): string {
  const fieldsOf = (entry: readonly string[]) => entry.filter((_, i) => i % 2 === 1);
  const first = entries[0]!;
  const base = halvesOf(first[0]!);
  const shared = fieldsOf(first);
  const words = entries.flatMap((entry) => {
    const fields = fieldsOf(entry);
    const offsets = halvesOf(entry[0]!).map((half, i) => half - base[i]!);
    const own = fields.length === shared.length && fields.every((field, i) => field === shared[i])
      ? [EntryFlag.SameFields, ...offsets, ...entry.filter((_, i) => i > 0 && i % 2 === 0)]
      : [0, ...offsets, fields.length, ...entry.slice(1)];
    return [...own, own.length];
  });
  const node = encodeListpack([entries.length, 0, shared.length, ...shared, 0, ...words]);
  return encodeString(rawId(first[0]!)) + encodeString(node);
}

function counted(encoded: readonly string[]): string {
  return encodeLength(encoded.length) + encoded.join("");
}

function halvesOf(id: string): bigint[] {
  return id.split("-").map(BigInt);
}

function encodeId(id: string): string {
  return halvesOf(id).map(encodeLength).join("");
}

function rawId(id: string): string {
  return halvesOf(id).map((half) => bigEndian(half, 8)).join("");
}
