/** A write as it reaches the owner of its slot, and the caller that waits for its result. */

import type { WriteArguments, WriteCommand } from "../keyspace/native/command.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError } from "../platform/errors.ts";
import { mix } from "../storage/entries/sessions.ts";

/** Identifies a write across its attempts; see `WriteId` in kv.proto. */
export interface WriteIdentity {
  /** The client's ID as a binary string of 16 characters, or "" if the caller does without deduplication. */
  readonly clientId: string;
  readonly sequence: number;
  readonly lowestUnfinished: number;
  /** Whether an earlier attempt may have taken effect, or still may. */
  readonly retry: boolean;
}

export const NO_IDENTITY: WriteIdentity = { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false };

export interface WriteRequest extends WriteArguments, WriteIdentity {
  readonly command: WriteCommand;
  /** The key's database. Default: 0. */
  readonly db?: number;
  /** The key, as a binary string. */
  readonly key: string;
  readonly hash: number;
  /** The size limit for the value that the command produces, which may be longer than its argument. */
  readonly valueBytesMax?: number;
  /** Whether the write takes or renews a lock. See `Space.Locks`. */
  readonly isLock?: boolean;
  /** The ID of the session to which a put attaches its key, as a binary string. */
  readonly session?: string | undefined;
}

/** Why the value cannot be stored; undefined if it can. */
export function valueFault({ length }: Uint8Array, bytesMax = Infinity): KvError | undefined {
  if (length <= bytesMax) return undefined;
  return new KvError("too-large", `the value has ${length} bytes, over the limit of ${bytesMax}`);
}

/** A caller that waits for the result of a write. Exactly one of its methods is called, once. */
export interface Waiter {
  /** Delivers the write's result. `reply` is the command's `Decision.reply`, if it has one. */
  done(outcome: number, version: number, epoch: number, reply?: Uint8Array): void;
  failed(error: KvError): void;
}

/**
 * Returns the hash that tells a retry from another write under the same ID, or 0 for a write without an ID. It is
 * stored with the result, so it must never change for a released command.
 */
export function requestHash(
  { command, db = 0, hash, value, condition, clientId, ttlMs }: WriteRequest,
): number {
  if (clientId === "") return 0;
  const required = condition === undefined ? 0 : "absent" in condition ? 1 : 2 + condition.version;
  const content = crc32(value, db === 0 ? hash : mix(hash, db));
  const { hashTag, code } = command;
  const request = hashTag === undefined
    ? mix(mix(content, code), required)
    : mix(content, 3 * required + hashTag);
  return ttlMs === 0 ? request : mix(request, ttlMs);
}
