/** What a front end needs of its process to give out RDB files. */

import type { Client } from "../client/api.ts";

export interface SnapshotRequest {
  readonly client: Client;
  /** False: only the function libraries. */
  readonly hasKeys: boolean;
  /** Is told of each key that the file cannot have exactly. */
  readonly warn: (text: string) => void;
  readonly signal?: AbortSignal;
}

/** The file that SAVE writes. */
export interface DumpFile {
  /** Unix time. 0 unless it exists, and kv has written it. */
  readonly savedMs: number;
  /** Throws if it must not be replaced. */
  check(): void;
  /**
   * Replaces it atomically and durably. One call at a time. If another server had written it, the result is the path at
   * which that file is kept.
   */
  save(warn: SnapshotRequest["warn"]): Promise<string | undefined>;
}
