/** The interface of a database that `kv import` reads. A source never writes to its database. */

export interface Source extends Disposable {
  /** Every key, in groups. Values may be left out. */
  inspect(): AsyncIterable<readonly SourceKey[]>;
  /** Every key, in groups of bounded size. A key has its value if `fits` holds for it. */
  read(fits: (key: SourceKey) => boolean): AsyncIterable<readonly SourceKey[]>;
}

export interface SourceKey {
  readonly key: Uint8Array;
  readonly valueBytes: number;
  readonly value?: Uint8Array | undefined;
  /** Above 0. Undefined: no TTL. */
  readonly ttlMs?: number | undefined;
  /** Why no kv cluster can store the key, whatever its limits. */
  readonly obstacle?: string | undefined;
}

export interface SourceOptions {
  /** How long the database may stay silent. */
  readonly timeoutMs: number;
  /** Prints each text once. */
  warn(text: string): void;
}
