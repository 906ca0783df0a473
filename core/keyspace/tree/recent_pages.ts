/** The pages that were used last stay decoded, also between records. */

import { byteAt } from "../../platform/bytes.ts";
import { pageName } from "./names.ts";
import { Page, WIDE_LEAF } from "./page.ts";

/**
 * The number of leaves in the cache, a power of two like that of the inner pages. With their buffers the pages take
 * under 8 MiB of what the memory budget sets aside for the runtime. Leaves have places of their own, or those of a
 * large tree would keep displacing its inner pages.
 */
export const RECENT_LEAVES = 128;
const RECENT_INNER_PAGES = 256;
/** The largest page that is cached. It is also enough for a chunk of a bitmap. */
const KEPT_BYTES_MAX = WIDE_LEAF.bytes;
const BUFFER_BYTES_MAX = 16 << 10;

/**
 * An entry of the cache of decoded pages. It hits only on the identical bytes, which never change, so it cannot be
 * stale.
 */
class RecentPage {
  /**
   * The name of the page's row. It is kept because V8 hashes a string once, so maps find the same one faster than an
   * equal one.
   */
  readonly name: string;
  #page: Page | undefined;
  /**
   * How often the page was decoded. It is cached from its second use on, since most leaves of a large tree are not
   * reused soon.
   */
  #uses = 0;

  constructor(readonly id: string, readonly number: number) {
    this.name = pageName(id, number);
  }

  /** Decodes the page as `Page.decode` does, or returns the cached one. */
  decode(bytes: Uint8Array, height: number): Page {
    if (this.#page?.bytes === bytes && this.#page.height === height) return this.#page;
    const page = Page.decode(bytes, height);
    page.isCold = this.#uses++ === 0;
    if (page.isCold) return page;
    if (bytes.length <= KEPT_BYTES_MAX && bytes.buffer.byteLength <= BUFFER_BYTES_MAX) this.#page = page;
    return page;
  }
}

const recent = new Array<RecentPage | undefined>(RECENT_LEAVES + RECENT_INNER_PAGES).fill(undefined);

/** Returns the page's entry in a direct-mapped cache. IDs are random, so their first byte serves as a hash. */
export function recentPage(id: string, number: number, height: number): RecentPage {
  const mixed = byteAt(id, 0) + number;
  const place = height === 0 ? mixed & RECENT_LEAVES - 1 : RECENT_LEAVES + (mixed & RECENT_INNER_PAGES - 1);
  const known = recent[place];
  return known?.number === number && known.id === id ? known : recent[place] = new RecentPage(id, number);
}
