/** The hint by which a scan tells which pages it will read next. See `Rows.readPage`. */

/**
 * Returns the hint for the pages that follow `pages[index]`. A fetch takes only a few of them, so they come lazily: a
 * copy at each miss would make a long scan quadratic.
 */
export function upcomingAfter<T>(pages: readonly T[], index: number): () => IteratorObject<T> {
  return () => itemsFrom(pages, index + 1);
}

function* itemsFrom<T>(items: readonly T[], from: number): Generator<T, undefined> {
  for (let i = from; i < items.length; i++) yield items[i]!;
}
