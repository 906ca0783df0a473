/** Copies a collection page by page, under a new ID. */

import type { Steps } from "../steps.ts";
import { NARROW } from "./capacity.ts";
import { decodeHead, encodeHead } from "./collection.ts";
import { newId, pageName } from "./names.ts";
import type { Child } from "./page.ts";
import { Pages, type PageSource } from "./pages.ts";
import type { PageWriter } from "./stub.ts";
import { upcomingAfter } from "./upcoming.ts";

/** The least fuel that reading and writing one page takes. */
const COPIED_PAGE_FUEL = 4;

/**
 * Copies a collection's pages under a new ID, and hands each to `write`. Returns the value for the copy's key row. The
 * pages keep their numbers.
 */
export function* copyCollection(value: Uint8Array, source: PageSource, write: PageWriter): Steps<Uint8Array> {
  const head = decodeHead(value);
  if (head.id === "") return value;
  const pages = new Pages(source, NARROW, head.id, head.nextNumber);
  const id = newId(source);
  for (let level = head.roots.flatMap((root) => root.children()); level.length > 0;) {
    source.expect?.(COPIED_PAGE_FUEL * level.length, level.length);
    const below: Child[] = [];
    for (const [i, child] of level.entries()) {
      const page = pages.peek(child, upcomingAfter(level, i));
      write(pageName(id, child.number), pages.rowOf(page.encoded().whole(), write), true);
      below.push(...page.children());
      yield;
    }
    level = below;
  }
  return encodeHead({ ...head, id });
}
