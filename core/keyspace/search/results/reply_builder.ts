/** Builds the reply of FT.SEARCH, FT.AGGREGATE or FT.TAGVALS from its results, as a value or as bytes. */

import { bytesFromBinary, joined } from "../../../platform/bytes.ts";
import { encodeReply, headOf, partsOf, type Protocol, type Reply } from "../../protocol/reply.ts";
import type { Steps } from "../../steps.ts";
import { status } from "../info.ts";
import type { Fuel } from "../words.ts";

/** The size of the parts of an encoded reply, unless one value is longer. Each takes a write to the socket. */
export const PART_BYTES = 128 << 10;

/** Takes the results of a query in their order, and makes a reply of type `R`. */
export interface ReplyBuilder<R> {
  readonly protocol: Protocol;
  /** Adds an item to the list of results. It is already laid out for the protocol. */
  add(item: Reply): void;
  /** Does the work that the items so far have left, and yields at least once. */
  pause(): Steps<void>;
  finish(total: number): R | Steps<R>;
  /** Finishes a reply that is just the set of its items. */
  finishSet(): R | Steps<R>;
}

/** The members of a RESP3 reply that stand before its list of results. */
const LEADING_MEMBERS: readonly Reply[] = [
  status("attributes"),
  [],
  status("format"),
  status("STRING"),
  status("results"),
];

function trailingMembers(total: number): Reply[] {
  return [status("total_results"), total, status("warning"), []];
}

/** Makes the reply as a value, which a script or a transaction needs. */
export class ValueBuilder implements ReplyBuilder<Reply> {
  readonly #items: Reply[] = [];

  constructor(readonly protocol: Protocol) {}

  add(item: Reply): void {
    this.#items.push(item);
  }

  *pause(): Steps<void> {
    yield;
  }

  finishSet(): Reply {
    return { type: "set", items: this.#items };
  }

  finish(total: number): Reply {
    if (this.protocol === 2) return [total, ...this.#items];
    return { type: "map", items: [...LEADING_MEMBERS, this.#items, ...trailingMembers(total)] };
  }
}

/**
 * Encodes the results as they come, so that a long reply never exists as objects. It returns the reply in parts,
 * since joining them could not pause.
 */
export class BytesBuilder implements ReplyBuilder<Uint8Array[]> {
  /** The finished parts. The first lacks the reply's header, which needs the number of results. */
  readonly #parts: Uint8Array[] = [];
  /** The encoded items behind the last part. `#tailBytes` is the sum of their lengths. */
  #tail: Uint8Array[] = [];
  #tailBytes = 0;
  readonly #unencoded: Reply[] = [];
  #count = 0;

  constructor(private readonly fuel: Fuel, readonly protocol: Protocol) {}

  add(item: Reply): void {
    this.#unencoded.push(item);
    this.#count++;
  }

  *pause(): Steps<void> {
    for (const { bytes, items } of partsOf(this.#unencoded.splice(0), this.protocol)) {
      this.fuel.spend(items / 8 + bytes.length / 512);
      if (this.#tailBytes + bytes.length > PART_BYTES) this.#closeTail();
      this.#tail.push(bytes);
      this.#tailBytes += bytes.length;
      yield;
    }
  }

  *finish(total: number): Steps<Uint8Array[]> {
    if (this.protocol === 3) this.#unencoded.push(...trailingMembers(total));
    return yield* this.#partsBehind(this.#header(total));
  }

  finishSet(): Steps<Uint8Array[]> {
    return this.#partsBehind([bytesFromBinary(headOf("set", this.#count, this.protocol))]);
  }

  *#partsBehind(header: readonly Uint8Array[]): Steps<Uint8Array[]> {
    yield* this.pause();
    this.#closeTail();
    return this.#parts.with(0, joined([...header, this.#parts[0]!]));
  }

  #closeTail(): void {
    this.#parts.push(joined(this.#tail));
    this.#tail = [];
    this.#tailBytes = 0;
  }

  /** All that stands before the first result. */
  #header(total: number): Uint8Array[] {
    const { protocol } = this;
    const head = (type: "array" | "map", items: number) => bytesFromBinary(headOf(type, items, protocol));
    if (protocol === 2) return [head("array", 1 + this.#count), encodeReply(total, protocol)];
    return [
      head("map", LEADING_MEMBERS.length + 1 + trailingMembers(total).length),
      ...LEADING_MEMBERS.map((member) => encodeReply(member, protocol)),
      head("array", this.#count),
    ];
  }
}
