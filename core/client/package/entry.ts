/** The entries and changes that the package hands out. They share no memory with the client or with each other. */

import type { Change as InternalChange, Leader as InternalLeader, Versioned } from "../api.ts";
import type { Change, Entry as PublicEntry } from "../package.d.ts";
import { bytesOfName, type Namespace } from "./keys.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** A key with its value, as the package returns it. `package.d.ts` documents its members. */
export class Entry implements PublicEntry {
  readonly bytes: Uint8Array;
  readonly version: number;
  declare readonly ttlMs?: number;

  constructor(readonly key: string, { value, version, ttlMs }: Versioned) {
    this.bytes = new Uint8Array(value);
    this.version = version;
    if (ttlMs !== undefined) this.ttlMs = ttlMs;
  }

  get keyBytes(): Uint8Array {
    return bytesOfName(this.key);
  }

  text(): string {
    return decoder.decode(this.bytes);
  }

  json<T>(): T {
    return JSON.parse(this.text().replace(/^\ufeff/, ""));
  }

  toString(): string {
    return this.text();
  }

  /**
   * Returns what `console.log` prints: a value that is UTF-8 appears as text. Node, Deno and Bun all call this method.
   */
  [INSPECT](): object {
    const { key, bytes, version, ttlMs } = this;
    const text = this.text();
    const value = text.includes("\ufffd") ? { bytes } : { text };
    return { key, ...value, version, ...ttlMs === undefined ? {} : { ttlMs } };
  }
}

/** The leader of an election, as the package returns it. */
export type Leader = Pick<Entry, "bytes" | "text" | "json"> & { readonly token: number };

export function publicLeader({ token, value }: InternalLeader): Leader {
  const entry = new Entry("", { value, version: token });
  return { token, bytes: entry.bytes, text: () => entry.text(), json: () => entry.json() };
}

/** The change as the caller of `watch` sees it. */
export function changeOf(change: InternalChange, namespace: Namespace): Change {
  if (change.type === "ready" || change.type === "gap") return { type: change.type };
  const key = namespace.nameOf(change.key);
  if (change.type === "put") return { type: "put", entry: new Entry(key, change) };
  const { type, version, expired } = change;
  // Not enumerable, as on an entry: it is neither printed nor serialized.
  const keyBytes = { get: () => bytesOfName(key) };
  return Object.defineProperty({ type, key, version, expired }, "keyBytes", keyBytes) as Change;
}
