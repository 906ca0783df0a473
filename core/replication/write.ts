/** A write as it reaches the owner of its slot, and the caller that waits for its result. */

import type { WriteArguments, WriteCommand } from "../keyspace/native/command.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError } from "../platform/errors.ts";
import { mix } from "../storage/entries/sessions.ts";

/** Identifies a write across its attempts; see `WriteId` in kv.proto. */
export interface WriteIdentity {
  /** A binary string of 16 characters; "" if the caller does without deduplication. */
  readonly clientId: string;
  readonly sequence: number;
  readonly lowestUnfinished: number;
  /** An earlier attempt may have taken effect, or still may. */
  readonly retry: boolean;
}

export const NO_IDENTITY: WriteIdentity = { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false };

export interface WriteRequest extends WriteArguments, WriteIdentity {
  readonly command: WriteCommand;
  /** A binary string. */
  readonly key: string;
  readonly hash: number;
  /** Bounds the value that the command makes, which may be longer than its argument. */
  readonly valueBytesMax?: number;
  /** It takes or renews a lock. See `Space.Locks`. */
  readonly isLock?: boolean;
}

/** Why the value cannot be stored; undefined if it can. */
export function valueFault({ length }: Uint8Array, bytesMax = Infinity): KvError | undefined {
  if (length <= bytesMax) return undefined;
  return new KvError("too-large", `the value has ${length} bytes, over the limit of ${bytesMax}`);
}

/** Exactly one of the two is called, once. */
export interface Waiter {
  /** @param reply see `Decision.reply` */
  done(outcome: number, version: number, epoch: number, reply?: Uint8Array): void;
  failed(error: KvError): void;
}

/**
 * Tells a retry from another write under the same ID. It is stored with the result, so it must never change for a released
 * command. 0 for a write without an ID, which is never compared.
 */
export function requestHash({ command, hash, value, condition, clientId, ttlMs }: WriteRequest): number {
  if (clientId === "") return 0;
  const required = condition === undefined ? 0 : "absent" in condition ? 1 : 2 + condition.version;
  const content = crc32(value, hash);
  const { hashTag, code } = command;
  const request = hashTag === undefined
    ? mix(mix(content, code), required)
    : mix(content, 3 * required + hashTag);
  return ttlMs === 0 ? request : mix(request, ttlMs);
}
