/** What a front end needs of its process to give out RDB files. */

import type { Client } from "../client/api.ts";

export interface SnapshotRequest {
  readonly client: Client;
  /** Whether the file has this key. It always has the function libraries. */
  readonly hasKey: (key: Uint8Array) => boolean;
  readonly signal?: AbortSignal;
}

/**
 * Whether a stop saves the RDB file. By default it does if there are save points. `saved` is `save` after SHUTDOWN has
 * made that save, so that only the writes since then are missing.
 */
export type SaveWish = "default" | "save" | "saved" | "nosave";

/** The file that SAVE writes. */
export interface DumpFile {
  /** The Unix time at which kv wrote the file. It is 0 if the file is missing, or another server has written it. */
  readonly savedMs: number;
  /** Whether a stop without a save has moved the file aside, so that a save is overdue. */
  readonly isSetAside?: boolean;
  /** Throws if the file must not be replaced. */
  check(): void;
  /**
   * Replaces the file atomically and durably. Calls must not overlap. If another server had written the old file, it
   * resolves with the path at which that is kept.
   */
  save(signal: AbortSignal): Promise<string | undefined>;
}
