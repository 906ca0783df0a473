/** The texts of scripts and libraries at one front end. */

import { LruCache } from "../platform/lru_cache.ts";
import { type Budgeted, scaled } from "../platform/memory/sizes.ts";

/** Of each of the three caches. */
export const TEXT_BYTES_MAX = 16 * 1024 * 1024;

/** The texts that this front end knows, by SHA-1. */
export class Texts {
  /** From SCRIPT LOAD. They have their own cache, so that a flood of generated EVALs does not evict them. */
  readonly loaded = new LruCache<string>(TEXT_BYTES_MAX, (text) => text.length);
  readonly evaluated: LruCache<string>;
  readonly libraries = new LruCache<string>(TEXT_BYTES_MAX, (text) => text.length);
  flushes = 0;

  /** @param base if given, this is a draft: it holds a transaction's changes to those texts */
  constructor(private readonly base?: Texts, budgeted?: Budgeted) {
    this.evaluated = new LruCache(scaled(TEXT_BYTES_MAX, budgeted), (text) => text.length);
  }

  /** A script that has been both loaded and evaluated may count twice. */
  get count(): number {
    return this.loaded.count + this.evaluated.count;
  }

  flush(): void {
    this.loaded.clear();
    this.evaluated.clear();
    this.flushes++;
  }

  script(sha: string): string | undefined {
    return this.loaded.get(sha) ?? this.evaluated.get(sha) ??
      (this.flushes > 0 ? undefined : this.base?.script(sha));
  }
}
