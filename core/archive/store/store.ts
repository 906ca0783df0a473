/** The port to the bucket or directory that holds an archive. */

import { Buffer } from "node:buffer";
import { KvError } from "../../platform/errors.ts";

export interface StoredObject {
  readonly name: string;
  readonly bytes: number;
  /** The Unix time at which the object was created, by the store's clock. */
  readonly storedMs: number;
  /** Whether the object lies in cold storage, where it cannot be read unless somebody has thawed it for a while. */
  readonly isCold?: boolean | undefined;
}

/** The rejection of `get` for an object that lies in cold storage. */
export class ColdObject extends KvError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/**
 * Immutable objects by name. A name is ASCII, with `/` between its parts.
 *
 * Every call ends within a bounded time. It rejects with a KvError that names the store: `forbidden` if the store
 * refuses the caller or the kind of request, `disk-full` if it has no room, and otherwise `unavailable`. A missing bucket
 * or directory is an error, never an empty store.
 */
export interface Store {
  /** The store's location, as the user has named it. It contains no secret. */
  readonly url: string;
  /** Whether the store is a directory. While its volume is not mounted, an empty one may stand in its place. */
  readonly isDirectory?: boolean;
  /**
   * Creates the object durably, unless it exists. After a rejection it may exist or not. False may also mean that an
   * earlier attempt of this very call has created it, so the caller must read the object and compare.
   */
  create(name: string, content: Uint8Array): Promise<boolean>;
  /** The object, or its first `bytesMax` bytes. Undefined if there is no such object. */
  get(name: string, bytesMax?: number): Promise<Uint8Array | undefined>;
  /**
   * The first `limit` objects whose names begin with `prefix` and sort after `after`, in order. It returns fewer only
   * if there are no more. The prefix is empty, or ends with `/`.
   */
  list(prefix: string, after: string, limit: number): Promise<StoredObject[]>;
  /**
   * Deletes an object, and also succeeds if there is none. `hidden` means that the store keeps it as an old version, so
   * no space is freed.
   */
  delete(name: string): Promise<"hidden" | void>;
  /** The store's time, in milliseconds since 1970. It may lag by a second, and may need the right to write. */
  nowMs(): Promise<number>;
}

/** The most objects that S3 lists in one reply. */
export const PAGE_OBJECTS = 1000;

/** All objects below the prefix whose names sort after `after`, in order. */
export async function* listAll(store: Store, prefix: string, after = ""): AsyncGenerator<StoredObject> {
  for (;;) {
    const page = await store.list(prefix, after, PAGE_OBJECTS);
    yield* page;
    if (page.length < PAGE_OBJECTS) return;
    after = page.at(-1)!.name;
  }
}

/**
 * Creates an object, and resolves with whether it now has this content: false means that it exists with another. After
 * a rejection, call it again with the same bytes.
 */
export async function createOnce(store: Store, name: string, content: Uint8Array): Promise<boolean> {
  if (await store.create(name, content)) return true;
  const stored = await store.get(name);
  if (stored !== undefined) return Buffer.compare(stored, content) === 0;
  throw new KvError(
    "unavailable",
    `the archive ${store.url} has refused to create ${name}, and does not have it`,
  );
}
