/** The operations that locks are built from. */

import type { CallOptions, Client, Key, Listed } from "../api.ts";
import type { World } from "../../platform/ports.ts";

export interface LockStore extends Pick<Client, "get" | "put" | "delete" | "watch" | "ring"> {
  /** All entries of one slot under a prefix, including the tickets that `Client.list` hides. */
  listSlot(prefix: Key, slot: number, options: CallOptions): Promise<Listed[]>;
}

export interface LockContext extends Pick<World, "clock" | "random" | "log"> {
  readonly store: LockStore;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
}

/** The parameters of one call of `Client.lock`: which lock it wants, under which holder ID, and with which timeouts. */
export interface Claim {
  /** The lock's key. */
  readonly name: string;
  /** A UUID. The lock's key names it while this claim holds the lock: see `content.ts`. */
  readonly holder: string;
  /** The candidate's value in an election, or undefined for a plain lock. */
  readonly value: Uint8Array | undefined;
  readonly ttlMs: number;
  /** The timeout of each single operation. */
  readonly timeoutMs: number;
}
