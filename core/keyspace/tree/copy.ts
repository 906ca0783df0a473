/** Copies a collection page by page, under a new ID. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import { decodeHead, encodeHead } from "./collection.ts";
import { newCollectionId, pageName, Pages, type PageSource } from "./pages.ts";

/** Hands each page of the copy to `write`, and returns the value of the copy's row. The pages keep their numbers. */
export function copyCollection(
  value: Uint8Array,
  source: PageSource,
  write: (name: string, page: Uint8Array) => void,
): Uint8Array {
  const head = decodeHead(value);
  if (head.id === "") return value;
  const [pages, id] = [new Pages(source, head.id, head.nextNumber), newCollectionId(source)];
  for (let level = head.roots.flatMap((root) => root.children()); level.length > 0;) {
    level = level.flatMap((child, i, all) => {
      const page = pages.peek(child, () => all.slice(i + 1));
      write(pageName(id, child.number), bytesFromBinary(page.text));
      return page.children();
    });
  }
  return encodeHead({ ...head, id });
}
