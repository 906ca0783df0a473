/** The reply of a command that reads a range of a collection. Its elements go from their pages to the client without becoming strings. */

import { newBytes, writeBinary } from "../../platform/bytes.ts";
import { checkReplyBytes, type Context } from "../context.ts";
import type { Steps } from "../steps.ts";
import { DamagedCollection } from "../tree/page.ts";
import { expectStrings, type LeafRange } from "../tree/tree.ts";
import { bulkBytes, frameBulk, headOf, type Protocol, type Reply } from "./reply.ts";

/** What a reply has of each entry: its key, its value, or both. */
export interface Columns {
  /** The key from this byte on; undefined: no key. */
  readonly keyFrom: number | undefined;
  readonly hasValue: boolean;
}

export const VALUES: Columns = { keyFrom: undefined, hasValue: true };

/** A step reads or writes about so many bytes. */
const STEP_BYTES = 32 << 10;

/** It is lazy: pages are read when it is encoded or converted, so the collection must not change before that. Use it once. */
export class RangeReply {
  /** @param isReverse the leaves come in descending order, and so do the entries of each */
  constructor(
    private readonly type: "array" | "map" | "set",
    private readonly leaves: Iterable<LeafRange>,
    private readonly columns: Columns,
    private readonly isReverse = false,
  ) {}

  /** For scripts. */
  toReply(): Reply {
    const { type, columns: { keyFrom, hasValue } } = this;
    const items: string[] = [];
    for (const leaf of this.leaves) {
      expectStrings(leaf);
      for (let n = 0; n < leaf.to - leaf.from; n++) {
        const index = this.#indexOf(leaf, n);
        if (keyFrom !== undefined) items.push(leaf.page.keyAt(index).slice(keyFrom));
        if (hasValue) items.push(leaf.page.valueAt(index));
      }
    }
    return type === "array" ? items : { type, items };
  }

  /** Like `encodeInSteps`. */
  *encode(
    protocol: Protocol,
    context: Pick<Context, "spend" | "limits">,
    bytesBefore: number,
  ): Steps<Uint8Array> {
    const { keyFrom, hasValue } = this.columns;
    const leaves: LeafRange[] = [];
    let entries = 0;
    let length = 0;
    let readBytes = 0;
    for (const leaf of this.leaves) {
      leaves.push(leaf);
      entries += leaf.to - leaf.from;
      length += this.#bytesOf(leaf);
      readBytes += leaf.page.byteLength;
      if (readBytes < STEP_BYTES) continue;
      checkReplyBytes(context, bytesBefore + length);
      readBytes = 0;
      yield;
    }
    const head = headOf(this.type, keyFrom !== undefined && hasValue ? 2 * entries : entries, protocol);
    context.spend(0, length);
    const bytes = newBytes(head.length + length);
    writeBinary(head, bytes, 0);
    let at = head.length;
    let stepStart = 0;
    for (const leaf of leaves) {
      at = this.#write(leaf, bytes, at);
      if (at - stepStart < STEP_BYTES) continue;
      context.spend((at - stepStart) >> 9);
      stepStart = at;
      yield;
    }
    return bytes;
  }

  #indexOf({ from, to }: LeafRange, n: number): number {
    return this.isReverse ? to - 1 - n : from + n;
  }

  #bytesOf(leaf: LeafRange): number {
    const { keyFrom, hasValue } = this.columns;
    const page = leaf.page.encoded();
    let bytes = 0;
    for (let index = leaf.from; index < leaf.to; index++) {
      if (hasValue) bytes += bulkBytes(page.valueLengthAt(index));
      if (keyFrom === undefined) continue;
      const length = page.keyLengthAt(index) - keyFrom;
      if (length < 0) throw new DamagedCollection("a member is malformed");
      bytes += bulkBytes(length);
    }
    return bytes;
  }

  /** Returns where its elements end. */
  #write(leaf: LeafRange, into: Uint8Array, at: number): number {
    const { keyFrom, hasValue } = this.columns;
    const page = leaf.page.encoded();
    for (let n = 0; n < leaf.to - leaf.from; n++) {
      const index = this.#indexOf(leaf, n);
      if (keyFrom !== undefined) {
        at = page.copyKey(index, keyFrom, into, frameBulk(page.keyLengthAt(index) - keyFrom, into, at)) + 2;
      }
      if (hasValue) at = page.copyValue(index, into, frameBulk(page.valueLengthAt(index), into, at)) + 2;
    }
    return at;
  }
}
