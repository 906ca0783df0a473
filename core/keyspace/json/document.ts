/** A JSON document in its stored form. This file opens its values, prints them, and moves them into nodes and out again. */

import { TEXT_BYTES_MAX } from "../../platform/limits.ts";
import { checkReplyBytes, type Context, Refusal, REPLY_BYTES_MAX, ReplyTooLong } from "../context.ts";
import { isLongCopy, Pace } from "../pace.ts";
import type { Steps } from "../steps.ts";
import type { Collection } from "../tree/collection.ts";
import { type Container, TextContainer } from "./containers.ts";
import { Node, Nodes } from "./nodes.ts";
import {
  CLOSINGS,
  endOfItem,
  endOfString,
  isContainer,
  isReference,
  type Json,
  REFERENCE,
  SCANNED_BYTES_PER_FUEL,
  unquoted,
  unquotedLength,
} from "./text.ts";
import type { Surroundings } from "./surroundings.ts";

/** The elements or members of a long JSON value are inserted into its tree in batches of about this many bytes. */
const BATCH_BYTES = 32 << 10;
/** The approximate overhead, in bytes, of the tree entry that stores one element or member of a long JSON value. */
const ENTRY_BYTES = 8;
const ITEM_FUEL = 0.25;
const COPIED_BYTES_PER_FUEL = 512;
/**
 * A long JSON string is stored in parts. An append extends the last part if that stays within this many bytes, and
 * otherwise adds a part. An extended part is logged again in full.
 */
const JOINED_PART_BYTES_MAX = 1024;
/**
 * The number of fragments of JSON output that are collected before they are joined into one string, so that their list
 * stays short.
 */
const JOINED_PARTS = 1024;

/** Collects a text from its parts, within the limits of a reply. */
export class TextBuilder {
  #text = "";
  #parts: string[] = [];
  #length = 0;

  constructor(private readonly context: Pick<Context, "limits">) {}

  add(part: string): void {
    checkReplyBytes(this.context, this.#length += part.length);
    // A string cannot be joined in steps, so a long one is left to a worker.
    if (isLongCopy(this.context, this.#length)) throw new ReplyTooLong(REPLY_BYTES_MAX);
    if (this.#length > TEXT_BYTES_MAX) {
      throw new Refusal("too-large", `the JSON text exceeds ${TEXT_BYTES_MAX} bytes; read it in slices`);
    }
    if (this.#parts.push(part) === JOINED_PARTS) this.#text += this.#parts.splice(0).join("");
  }

  get text(): string {
    return this.#text + this.#parts.join("");
  }
}

/** Takes the parts of a text, in order. */
export type TextSink = Pick<TextBuilder, "add">;

/** A JSON document in a collection, whose header is the root value. */
export class JsonDocument {
  readonly pace: Pace;
  readonly #nodes: Nodes;

  /** @param textBytesMax a longer array, object or string is stored as a node; reading does not depend on it */
  constructor(
    readonly context: Surroundings & Pick<Context, "limits">,
    private readonly collection: Collection,
    private readonly textBytesMax: number,
  ) {
    this.pace = new Pace(context);
    this.#nodes = new Nodes(collection);
  }

  get root(): Json {
    return this.collection.header;
  }

  /** Replaces the root. The caller must have dropped the former root, or have made the new one from it. */
  set root(value: Json) {
    this.collection.header = value;
  }

  /** Opens an array or an object. If the caller changes it, it must {@link close} it. */
  open(value: Json): Container {
    return isReference(value) ? new Node(this.#nodes, value) : new TextContainer(this.context, value);
  }

  /** Stores a container that has been changed, and returns its new value. */
  *close(container: Container): Steps<Json> {
    if (container instanceof Node) return container.reference;
    const items = [...container.items(0, container.length)];
    const opening = container.isObject ? "{" : "[";
    const bytes = items.reduce((sum, item) => sum + item.length + 1, 1);
    this.context.spend(1 + (items.length >> 5) + bytes / COPIED_BYTES_PER_FUEL);
    if (bytes <= this.textBytesMax) {
      const text = opening + items.join(",") + CLOSINGS[opening];
      if (!text.includes(REFERENCE)) return text;
    }
    const batch = new Batch(this.#nodes.create(opening));
    for (const item of items) {
      batch.add(item);
      if (this.pace.isDueAfter(ITEM_FUEL)) yield;
    }
    return batch.finish();
  }

  /** The canonical text of a value. */
  *textOf(value: Json): Steps<string> {
    if (!isReference(value)) return value;
    const builder = new TextBuilder(this.context);
    yield* this.print(value, builder);
    return builder.text;
  }

  /** Hands the canonical text of a value to the sink. */
  *print(value: Json, sink: TextSink): Steps<void> {
    if (!isReference(value)) return sink.add(value);
    const node = new Node(this.#nodes, value);
    const opening = value[REFERENCE.length]!;
    const hasCommas = isContainer(value);
    let isFirst = true;
    sink.add(opening);
    for (const { text: item, count } of node.runs()) {
      if (hasCommas && !isFirst) sink.add(",");
      isFirst = false;
      const referenceAt = item.indexOf(REFERENCE);
      if (referenceAt < 0) sink.add(item);
      else {
        sink.add(item.slice(0, referenceAt));
        yield* this.print(item.slice(referenceAt), sink);
      }
      if (this.pace.isDueAfter(count * ITEM_FUEL)) yield;
    }
    sink.add(CLOSINGS[opening]!);
  }

  /** The bytes of a string. */
  *bytesOf(string: Json): Steps<string> {
    const text = yield* this.textOf(string);
    this.context.spend(text.length / COPIED_BYTES_PER_FUEL);
    return unquoted(text);
  }

  /** The length of a string in bytes. */
  lengthOf(string: Json): number {
    if (isReference(string)) return new Node(this.#nodes, string).stringBytes;
    this.context.spend(string.length / SCANNED_BYTES_PER_FUEL);
    return unquotedLength(string);
  }

  /**
   * Converts canonical JSON text to its stored form: the text itself or, if it is long, a reference to tree entries
   * that this writes. The caller must put the result into exactly one place of the document.
   */
  *store(text: string): Steps<Json> {
    this.context.spend(text.length / COPIED_BYTES_PER_FUEL, text.length);
    if (!this.#needsNode(text, 0, text.length)) return text;
    return (yield* this.#spread(text, 0)).reference;
  }

  /** Appends the string `text`, given as canonical text, to a string of the document, and returns its new value. */
  *append(string: Json, text: string): Steps<Json> {
    if (!isReference(string)) return yield* this.store(string.slice(0, -1) + text.slice(1));
    yield* this.#extend(new Node(this.#nodes, string), text);
    return string;
  }

  /**
   * Deletes the tree entries that store a long JSON value and the long values within it. Call it when the value leaves
   * the document.
   */
  *drop(value: Json): Steps<void> {
    if (!isReference(value)) return;
    const node = new Node(this.#nodes, value);
    if (isContainer(value)) yield* this.dropItems(node, 0, node.length);
    node.delete();
  }

  /**
   * Deletes the separately stored long values within a container's elements or members, from `from` to before `to`. The
   * caller removes those elements or members.
   */
  *dropItems(container: Container, from: number, to: number): Steps<void> {
    const references: Json[] = [];
    for (const item of container.items(from, to)) {
      if (item.includes(REFERENCE)) references.push(container.valueIn(item));
      if (this.pace.isDueAfter(ITEM_FUEL)) yield;
    }
    for (const reference of references) yield* this.drop(reference);
  }

  /** Deletes the tree entries of all long values in the document, without reading them. */
  dropAll(): void {
    this.#nodes.clear();
  }

  #needsNode(text: string, at: number, end: number): boolean {
    return end - at > this.textBytesMax && text[at]! in CLOSINGS;
  }

  /**
   * Stores the long JSON value that begins at `at` as tree entries, and returns a reference to it and the end of its
   * text. It looks ahead only by a short value's length, so it takes one pass.
   */
  *#spread(text: string, at: number): Steps<{ reference: Json; end: number }> {
    const node = this.#nodes.create(text[at]!);
    if (text[at] === '"') {
      const end = endOfString(text, at);
      yield* this.#extend(node, text.slice(at, end));
      return { reference: node.reference, end };
    }
    const batch = new Batch(node);
    const closing = CLOSINGS[text[at]!];
    for (at++; text[at] !== closing;) {
      const valueAt = node.isObject ? endOfString(text, at) + 1 : at;
      let end = endOfItem(text, valueAt, valueAt + this.textBytesMax + 1);
      const fuel = ITEM_FUEL + (end - at) / SCANNED_BYTES_PER_FUEL;
      if (this.#needsNode(text, valueAt, end)) {
        const inner = yield* this.#spread(text, valueAt);
        batch.add(text.slice(at, valueAt) + inner.reference);
        end = inner.end;
      } else batch.add(text.slice(at, end));
      at = text[end] === "," ? end + 1 : end;
      if (this.pace.isDueAfter(fuel)) yield;
    }
    return { reference: batch.finish(), end: at + 1 };
  }

  /** Appends a string, given as canonical text, to the node of a string. */
  *#extend(node: Node, text: string): Steps<void> {
    node.stringBytes += this.lengthOf(text);
    const added = text.slice(1, -1);
    if (node.length > 0 && added.length < JOINED_PART_BYTES_MAX) {
      const joined = node.itemAt(node.length - 1) + added;
      if (joined.length <= JOINED_PART_BYTES_MAX) return node.setValue(node.length - 1, joined);
    }
    const batch = new Batch(node);
    for (let at = 0; at < added.length; at += this.textBytesMax) {
      batch.add(added.slice(at, at + this.textBytesMax));
      if (this.pace.isDueAfter(this.textBytesMax / COPIED_BYTES_PER_FUEL)) yield;
    }
    batch.finish();
  }
}

/** Collects elements or members for a long JSON array or object, and inserts them into its tree many at a time. */
class Batch {
  #items: string[] = [];
  #bytes = 0;

  constructor(private readonly node: Node) {}

  add(item: string): void {
    this.#items.push(item);
    this.#bytes += ENTRY_BYTES + item.length;
    if (this.#bytes >= BATCH_BYTES) this.finish();
  }

  /** Inserts the collected items into the node, and returns the node's reference. */
  finish(): Json {
    this.node.insert(this.node.length, this.#items);
    this.#items = [];
    this.#bytes = 0;
    return this.node.reference;
  }
}
