/** Copies a collection page by page, under a new ID. */

import { TRANSACTION_BYTES_MAX } from "../../platform/limits.ts";
import { Refusal } from "../context.ts";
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
  let bytes = 0;
  for (let level = head.roots.flatMap((root) => root.children()); level.length > 0;) {
    level = level.flatMap((child, i, all) => {
      const page = pages.peek(child, () => all.slice(i + 1));
      // No record could hold it, so the rest need not be read.
      if ((bytes += page.size) > TRANSACTION_BYTES_MAX) {
        throw new Refusal(
          "too-large",
          `the collection must be copied, and is over the limit of ${TRANSACTION_BYTES_MAX} bytes; move its members in parts`,
        );
      }
      write(pageName(id, child.number), page.bytes);
      return page.children();
    });
  }
  return encodeHead({ ...head, id });
}
