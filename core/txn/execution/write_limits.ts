/** What commands may store. That follows from the settings, and from what the oldest node of the cluster can read. */

import type { Context } from "../../keyspace/context.ts";
import { DOCUMENT_SHARE } from "../../keyspace/search/engine.ts";
import type { Config } from "../../platform/config.ts";
import { keyBytesMaxAt } from "../../ring/key_limit.ts";
import {
  LARGE_LEVEL,
  LIBRARY_STAMPS_LEVEL,
  LONG_KEYS_LEVEL,
  OPTION_LIKE_FIELDS_LEVEL,
  type Ring,
  SEARCH_OPTIONS_LEVEL,
  SHORT_CURSORS_LEVEL,
  STREAM_EXTENSIONS_LEVEL,
  WIDE_TAGS_LEVEL,
} from "../../ring/ring.ts";
import { stampKeysOf } from "./stamp_keys.ts";

export type WriteLimits = Omit<Context["limits"], "replyBytesMax" | "scriptBytesMax">;

interface Parts {
  readonly config: Pick<Config, "msn" | "hash" | "keyBytesMax" | "valueBytesMax" | "pieceBytes">;
  readonly engine: { readonly memory: { readonly bytesMax: number } };
  readonly owner: { readonly slot: number };
  readonly ownership: { readonly ring: Pick<Ring, "level" | "databases"> | undefined };
}

export function writeLimitsOf({ config, engine, owner, ownership }: Parts): WriteLimits {
  const level = ownership.ring?.level ?? 0;
  return {
    keyBytesMax: Math.min(config.keyBytesMax, keyBytesMaxAt(level)),
    valueBytesMax: config.valueBytesMax,
    pieceBytes: level >= LARGE_LEVEL ? config.pieceBytes : undefined,
    lacksLongKeys: level < LONG_KEYS_LEVEL,
    lacksStreamExtensions: level < STREAM_EXTENSIONS_LEVEL,
    lacksShortCursors: level < SHORT_CURSORS_LEVEL,
    stampKeys: level >= LIBRARY_STAMPS_LEVEL ? stampKeysOf(owner.slot, config) : undefined,
    lacksWideTags: level < WIDE_TAGS_LEVEL,
    lacksOptionLikeFields: level < OPTION_LIKE_FIELDS_LEVEL,
    lacksSearchOptions: level < SEARCH_OPTIONS_LEVEL,
    documentBytesMax: DOCUMENT_SHARE * engine.memory.bytesMax,
    databases: ownership.ring?.databases,
  };
}
