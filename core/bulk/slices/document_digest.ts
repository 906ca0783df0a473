/**
 * The digest by which JSON documents are compared. It ignores the order of members, the spelling of the text, and where
 * that text is cut. A short value's digest is its normalized text. A longer one's is made from the digests of its items.
 */

import { type JsonListener, StreamParser } from "../../keyspace/json/stream_parser.ts";
import { CLOSINGS, itemsOf, JsonError, nameOf, type Opening, valueOf } from "../../keyspace/json/text.ts";
import { JSON_TYPE } from "../../keyspace/modules/json.ts";
import { newSha256 } from "../../platform/sha256.ts";

/** A digest that would be longer is replaced by a hash. */
const PLAIN_BYTES_MAX = 16 << 10;

/** Computes the digest of one document from the slices of its text. */
export class DocumentDigest implements JsonListener {
  readonly #parser: StreamParser;
  /** The long values that are open, outermost first. */
  readonly #levels: { readonly name: string | undefined; readonly digest: ValueDigest }[] = [];
  #result = "";
  #problem: string | undefined;

  /** @param shortBytesMax is passed to the parser. The result does not depend on it */
  constructor(shortBytesMax?: number) {
    this.#parser = new StreamParser(this, shortBytesMax);
  }

  add(slice: string): void {
    this.#parse(() => this.#parser.add(slice));
  }

  /** Returns the digest. For a text that is not JSON it returns the reason, which is no document's digest. */
  end(): string {
    this.#parse(() => this.#parser.end());
    return this.#problem ?? this.#result;
  }

  value(name: string | undefined, text: string): void {
    this.#addNormalized(name, JSON_TYPE.comparable([text])[0]!);
  }

  open(name: string | undefined, opening: Opening): void {
    this.#levels.push({ name, digest: new ValueDigest(opening) });
  }

  characters(text: string): void {
    this.#levels.at(-1)!.digest.add(text.slice(1, -1));
  }

  close(): void {
    const { name, digest } = this.#levels.pop()!;
    this.#addDigest(name, digest.end());
  }

  #addNormalized(name: string | undefined, text: string): void {
    if (text.length <= PLAIN_BYTES_MAX) return this.#addDigest(name, text);
    const opening = text[0] as Opening;
    this.open(name, opening);
    if (opening === '"') this.characters(text);
    else if (opening === "[") itemsOf(text).forEach((element) => this.#addNormalized(undefined, element));
    else itemsOf(text).forEach((member) => this.#addNormalized(nameOf(member), valueOf(member)));
    this.close();
  }

  #addDigest(name: string | undefined, digest: string): void {
    const parent = this.#levels.at(-1);
    if (parent === undefined) this.#result = digest;
    else parent.digest.add(name === undefined ? digest : `${name}:${digest}`);
  }

  #parse(step: () => void): void {
    try {
      if (this.#problem === undefined) step();
    } catch (error) {
      if (!(error instanceof JsonError)) throw error;
      this.#problem = error.message;
    }
  }
}

/** Combines the digests of an array's or object's items, or the runs of a string's characters. */
class ValueDigest {
  readonly #separator: string;
  /** The items that are not hashed yet. */
  #items: string[] = [];
  #itemBytes = 0;
  #hasHashed = false;
  readonly #hash = newSha256();
  /** The sum of the hashes of an object's members, which does not depend on their order. */
  #sum = 0n;

  constructor(private readonly opening: Opening) {
    this.#separator = opening === '"' ? "" : ",";
  }

  add(item: string): void {
    this.#items.push(item);
    this.#itemBytes += item.length + this.#separator.length;
    if (this.#itemBytes > PLAIN_BYTES_MAX) this.#hashItems();
  }

  end(): string {
    const { opening } = this;
    if (!this.#hasHashed) {
      if (opening === "{") this.#items.sort();
      return opening + this.#items.join(this.#separator) + CLOSINGS[opening];
    }
    this.#hashItems();
    return `#${opening}${opening === "{" ? this.#sum.toString(16) : this.#hash.digest("hex")}`;
  }

  #hashItems(): void {
    if (this.opening === "{") {
      for (const member of this.#items) this.#sum += BigInt(`0x${newSha256().update(member).digest("hex")}`);
    } else if (this.#items.length > 0) this.#hash.update(this.#items.join(this.#separator) + this.#separator);
    this.#hasHashed = true;
    this.#items = [];
    this.#itemBytes = 0;
  }
}
