/** What the patches of all types share. */

import type { Versions } from "./tree_diff.ts";
import type { Stored } from "../collections/stored.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { inRuns, type Item } from "../../keyspace/transit/parts.ts";
import { Collection } from "../../keyspace/tree/collection.ts";
import { readBinary } from "../../platform/bytes.ts";
import { sha1Hex } from "../../platform/sha1.ts";

/**
 * Yields the commands that update a key. It returns false, perhaps after some commands, if the key must be copied
 * whole.
 */
export type Patch = Generator<Args, boolean>;

export const member = (...words: string[]): Item => ({ section: "members", words });

/** Yields commands that begin with `start`, and together have the words of all items. */
export function* batched(start: Args, items: Iterable<Item>): Generator<Args> {
  for (const run of inRuns(items)) yield [...start, ...run.flatMap(({ words }) => words)];
}

export function opened({ root, page }: Stored): Collection {
  return new Collection({ read: page, spend: () => {}, random: () => 0, pieceBytes: Infinity }, root);
}

/**
 * Returns a word that a patch may put into the key for a moment. It is a hash of both versions' rows, which have a random
 * ID, so no client has written it.
 */
export function markerOf({ old, now }: Versions): string {
  return `kv-export:${sha1Hex(readBinary(old.root) + readBinary(now.root))}`;
}
