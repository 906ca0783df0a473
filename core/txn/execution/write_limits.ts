/** What commands may store. That follows from the settings, the memory budget and the ring. */

import type { Context } from "../../keyspace/context.ts";
import { DOCUMENT_SHARE } from "../../keyspace/search/engine.ts";
import type { Config } from "../../platform/config.ts";
import type { Ring } from "../../ring/ring.ts";
import { stampKeysOf } from "./stamp_keys.ts";

export type WriteLimits = Omit<
  Context["limits"],
  "replyBytesMax" | "copiedBytesMax" | "commandBytesMax" | "scriptBytesMax"
>;

interface Parts {
  readonly config: Pick<Config, "msn" | "hash" | "keyBytesMax" | "valueBytesMax" | "pieceBytes">;
  readonly engine: { readonly memory: { readonly bytesMax: number } };
  readonly owner: { readonly slot: number };
  readonly ownership: { readonly ring: Pick<Ring, "databases"> | undefined };
}

export function writeLimitsOf({ config, engine, owner, ownership }: Parts): WriteLimits {
  return {
    keyBytesMax: config.keyBytesMax,
    valueBytesMax: config.valueBytesMax,
    pieceBytes: config.pieceBytes,
    stampKeys: stampKeysOf(owner.slot, config),
    documentBytesMax: DOCUMENT_SHARE * engine.memory.bytesMax,
    databases: ownership.ring?.databases,
  };
}
