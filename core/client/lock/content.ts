/**
 * The value of a lock's key.
 *
 * A plain lock has its holder's UUID. The lock of an election has the line `leader UUID TOKEN`, and then the leader's value.
 * The fencing token is the version of the put that takes the lock, so that put stores 0. Renewals, which change the
 * version, store the token. It has a fixed width, so a value that fitted at first fits in every renewal.
 */

import type { Leader, Versioned } from "../api.ts";
import type { Claim } from "./store.ts";
import { bytesFromText, readBinary } from "../../platform/bytes.ts";

const TOKEN_DIGITS = String(Number.MAX_SAFE_INTEGER).length;
const HEADER = /^leader (\S+) (\d+)\n/;
const HEADER_BYTES_MAX = 100;

/** Returns what the claim stores in the lock's key. `token` is 0 until it holds the lock. */
export function contentOf({ holder, value }: Claim, token: number): string | Uint8Array {
  if (value === undefined) return holder;
  const header = `leader ${holder} ${String(token).padStart(TOKEN_DIGITS, "0")}\n`;
  return Buffer.concat([bytesFromText(header), value]);
}

/** Returns the UUID of the holder that a lock's key names. */
export function holderOf(content: Uint8Array): string {
  return headerOf(content)?.[1] ?? readBinary(content);
}

/** Returns the leader that a key names, or undefined if it is not the lock of an election. */
export function leaderIn({ value, version }: Versioned): Leader | undefined {
  const header = headerOf(value);
  if (header === null) return undefined;
  return { token: Number(header[2]) || version, value: value.subarray(header[0].length) };
}

function headerOf(content: Uint8Array): RegExpExecArray | null {
  return HEADER.exec(readBinary(content, 0, Math.min(content.length, HEADER_BYTES_MAX)));
}
