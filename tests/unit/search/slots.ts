/** An index over several slots, without a server. */

import { assert, fail } from "@std/assert";
import { JsonDocument } from "../../../core/keyspace/json/document.ts";
import { Collection } from "../../../core/keyspace/tree/collection.ts";
import { decodeAnswers, encodeAnswer } from "../../../core/keyspace/redis/search/answers.ts";
import type { Query } from "../../../core/keyspace/redis/search/messages.ts";
import { type IndexParts, Rounds } from "../../../core/keyspace/redis/search/rounds.ts";
import { atHand } from "../../../core/keyspace/redis/search/tasks.ts";
import type { ReplyBuilder } from "../../../core/keyspace/search/results/reply_builder.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { decodeReply } from "../../../core/keyspace/protocol/reply.ts";
import { joined, readBinary } from "../../../core/platform/bytes.ts";
import {
  BytesBuilder,
  type Definition,
  type Document,
  type Fuel,
  parseCreate,
  planQuery,
  READING_LIMITS,
  SearchIndex,
  type Source,
} from "../../../core/keyspace/search/engine.ts";

/** Counts fuel, without a limit. */
export function meter(): Fuel {
  let spent = 0;
  return { spend: (fuel) => void (spent += fuel), spent: () => spent };
}

/** The blob of a FLOAT32 vector. */
export function floats(numbers: ArrayLike<number>): string {
  return readBinary(new Uint8Array(new Float32Array(numbers).buffer));
}

/** A hash with these fields. */
export function hash(fields: Readonly<Record<string, string | number>>): Document {
  return new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]));
}

/** Encodes and decodes the results of slots, as on their way to a front end. */
function sent<T extends object>(fuel: Fuel, parts: readonly T[]): readonly T[] {
  const lines = finished(encodeAnswer(fuel, { outcome: "done", parts }));
  const [answer] = finished(decodeAnswers<T>(fuel, lines));
  assert(answer?.outcome === "done");
  return answer.parts;
}

export class Slots {
  readonly definition: Definition;
  readonly indexes: SearchIndex[];
  readonly documents = new Map<string, Document | string>();
  readonly fuel = meter();
  source: Source = { load: (key) => this.open(key) };

  /** @param create the words behind the index's name, as a list or separated by blanks */
  constructor(create: string | readonly string[], count = 1, isApproximate = false) {
    this.definition = parseCreate(["i", ...typeof create === "string" ? create.split(" ") : create]);
    this.indexes = Array.from(
      { length: count },
      () => new SearchIndex(this.definition, Infinity, isApproximate),
    );
  }

  put(key: string, document: Document | string): "indexed" | "unchanged" | "excluded" | "failed" {
    this.documents.set(key, document);
    return finished(this.#indexOf(key).put(this.fuel, key, this.open(key)!));
  }

  /** Opens the key's document. A text stands for JSON, which gets the form in which it would be stored. */
  open(key: string): Document | undefined {
    const document = this.documents.get(key);
    if (typeof document !== "string") return document;
    const collection = new Collection(
      { read: () => undefined, spend: this.fuel.spend, random: () => 0, pieceBytes: Infinity },
      undefined,
    );
    const json = new JsonDocument(
      { ...this.fuel, retryAfter: () => fail(), limits: READING_LIMITS },
      collection,
      8 << 10,
    );
    json.root = finished(json.store(document));
    return json;
  }

  delete(key: string): void {
    this.documents.delete(key);
    finished(this.#indexOf(key).delete(this.fuel, key));
  }

  /** The reply in RESP2. */
  run(command: Query["kind"], ...args: string[]): unknown[] {
    const parts = this.replyOf(new BytesBuilder(this.fuel, 2), command, args);
    return decodeReply(readBinary(joined(parts)), (error) => error)![0] as unknown[];
  }

  replyOf<R>(builder: ReplyBuilder<R>, command: Query["kind"], args: string[]): R {
    const { fuel, indexes } = this;
    const plan = planQuery(this.definition, command, args);
    using snapshots = new DisposableStack();
    const near = atHand(
      fuel,
      indexes.map((index) => ({ index: snapshots.use(index.snapshot()), source: this.source })),
      plan,
    );
    const far: IndexParts = {
      ...near,
      *ask(task) {
        return sent(fuel, yield* near.ask<typeof task>(JSON.parse(JSON.stringify(task))));
      },
    };
    return finished(new Rounds(fuel, far, { kind: command, args }, plan).reply(builder));
  }

  /** The keys of all matches in dialect 2, in the order of the reply. */
  keys(query: string, ...options: string[]): string[] {
    const [, ...keys] = this.run(
      "search",
      query,
      "NOCONTENT",
      "LIMIT",
      "0",
      "100000",
      "DIALECT",
      "2",
      ...options,
    );
    return keys as string[];
  }

  #indexOf(key: string): SearchIndex {
    return this.indexes[key.charCodeAt(key.length - 1) % this.indexes.length]!;
  }
}

/** The number of cells in a row of a reply, and whether its total and the order of its rows are fixed. */
export type Shape = readonly [cells: number, total: "total" | "no total", order: "ordered" | "unordered"];

/** A reply as one text for each row, without what may differ: the order of fields, and the last digits of fractions. */
export function comparable([total, ...cells]: readonly unknown[], shape: Shape): string[] {
  const chunks = (items: readonly unknown[], size: number) =>
    Array.from({ length: items.length / size }, (_, i) => items.slice(i * size, (i + 1) * size));
  const valueText = (value: unknown): string => {
    if (Array.isArray(value)) return `[${value.map(valueText).sort()}]`;
    const isFraction = /^-?\d+\.\d{5}/.test(String(value));
    return isFraction ? Number(value).toPrecision(4) : String(value);
  };
  const cellText = (cell: unknown) =>
    Array.isArray(cell)
      ? chunks(cell, 2).map((pair) => pair.map(valueText).join("=")).sort().join()
      : valueText(cell);
  const rows = chunks(cells, shape[0]).map((row) => row.map(cellText).join(" "));
  if (shape[2] === "unordered") rows.sort();
  return shape[1] === "total" ? [String(total), ...rows] : rows;
}
