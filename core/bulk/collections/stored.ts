/** Reads a collection from its stored rows, as a backup and a quarantine file have them, by running kv's own commands. */

import type { CollectionType, Part } from "./parts.ts";
import { readCollection } from "./read.ts";
import { type Call, valueOf } from "../../router/calls.ts";
import type { Context, Rows } from "../../keyspace/context.ts";
import { encodeReply } from "../../keyspace/redis/reply.ts";
import { openSession } from "../../keyspace/redis/session.ts";
import { type RowType, TYPE_NAMES } from "../../keyspace/rows.ts";
import { DamagedCollection } from "../../keyspace/tree/page.ts";
import { walkPages } from "../../keyspace/tree/walk.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../platform/limits.ts";

/** One command reads this much at most. The reader then asks for fewer items. */
const READ_BYTES_MAX = 16 << 20;

export interface Stored {
  readonly type: CollectionType;
  /** The value of the key's row. */
  readonly root: Uint8Array;
  /** By the name of a page of the key's slot. */
  readonly page: (name: string) => Uint8Array | undefined;
}

/** Whether all its pages are there, and fit together. */
export function isWhole({ root, page }: Stored): boolean {
  try {
    for (const _ of walkPages(root, page));
    return true;
  } catch (error) {
    if (error instanceof DamagedCollection) return false;
    throw error;
  }
}

/** The collection must be whole. */
export function readStored({ type, root, page }: Stored, nowMs: number): AsyncGenerator<Part> {
  const row = { type: TYPE_NAMES.indexOf(type) as RowType, value: root, expiresAtMs: 0 };
  let bytes = 0;
  const readPage: Rows["readPage"] = (_space, _key, name) => {
    const found = page(name);
    if ((bytes += found?.length ?? 0) > READ_BYTES_MAX) {
      throw new KvError("too-large", "an item is too large");
    }
    return found;
  };
  const context: Context = {
    rows: { ...NO_ROWS, read: () => row, readPage },
    limits: { keyBytesMax: KEY_BYTES_MAX, valueBytesMax: VALUE_BYTES_MAX },
    ...{
      nowMs,
      random: () => 0,
      spend: () => {},
      spent: () => 0,
      publish: refuse,
      notify: refuse,
      retryAfter: refuse,
    },
  };
  const session = openSession(context, 0, 2);
  const call: Call = (...words) =>
    Promise.try(() => {
      bytes = 0;
      return valueOf(readBinary(encodeReply(session.call(words), 2)));
    });
  return readCollection({ call, key: "key", type, nowMs: () => nowMs });
}

function refuse(): never {
  throw new Error("a stored collection can only be read");
}

const NO_ROWS: Rows = {
  ...{ read: refuse, head: refuse, write: refuse, readPage: refuse, writePage: refuse, writeGarbage: refuse },
  missCount: () => 0,
  ...{ shareSlot: refuse, clock: refuse, version: refuse, position: refuse, isUnchangedSince: refuse },
};
