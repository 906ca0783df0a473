/** Visits all pages of one collection, to find out whether it is whole. */

import { decodeHead } from "./collection.ts";
import { DamagedCollection, Page } from "./page.ts";
import { pageName } from "./names.ts";
import { readWholePage } from "./stub.ts";

/**
 * Yields the size of each page, so that the caller can pause.
 *
 * @param root the value of the key's row
 * @throws DamagedCollection if a page is missing, or does not fit its parent
 */
export function* walkPages(
  root: Uint8Array,
  read: (name: string) => Uint8Array | undefined,
): Generator<number> {
  const { id, roots } = decodeHead(root);
  const stack = roots.flatMap((page) => page.children());
  for (let child = stack.pop(); child !== undefined; child = stack.pop()) {
    const bytes = readWholePage(pageName(id, child.number), read);
    if (bytes === undefined) throw new DamagedCollection(`page ${child.number} is missing`);
    const page = Page.decode(bytes, child.height);
    if (page.count !== child.count) {
      throw new DamagedCollection(`page ${child.number} does not fit its parent`);
    }
    stack.push(...page.children());
    yield bytes.length;
  }
}
