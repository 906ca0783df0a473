/** Checks that the pages of a slot are whole trees, and that none has leaked. For tests and the simulation. */

import { OPAQUE, type Subtree, subtreesOf } from "../tree/garbage.ts";
import { auditDocument } from "./documents.ts";
import { type Garbage, mayBeEmpty, type Row, type RowName, RowType } from "../rows.ts";
import { Collection, decodeHead } from "../tree/collection.ts";
import { DamagedCollection, Page } from "../tree/page.ts";
import { ID_BYTES, pageName } from "../tree/names.ts";
import { readWholePage } from "../tree/stub.ts";
import { Deadlines, summaryOf } from "../tree/deadlines.ts";
import { HASHED, Members } from "../tree/member_map.ts";
import { readBinary } from "../../platform/bytes.ts";

/** The stored rows of one slot, for a consistency check. None of its keys may be lent to another slot. */
export interface SlotRows {
  /** The keys' rows of all databases. The name is only used in messages. */
  readonly keys: Iterable<readonly [name: string, row: Pick<Row, "type" | "value">]>;
  readonly pages: ReadonlyMap<string, Uint8Array>;
  readonly garbage: Iterable<Garbage>;
}

/**
 * Checks the pages of a slot, and returns the problems. Counts must add up, keys must ascend, no page may be empty, and
 * exactly one key or garbage row must reach each page.
 */
export function auditPages({ keys, pages, garbage }: SlotRows): string[] {
  const problems: string[] = [];
  const reached = new Set<string>();
  const reach = (name: string) => {
    if (reached.has(name)) throw new DamagedCollection("a page is reached twice");
    if (pages.has(name)) reached.add(name);
    return pages.get(name);
  };
  const visit = (id: string, { number, height, count }: Subtree & { readonly count?: number }): void => {
    const name = pageName(id, number);
    const bytes = height === OPAQUE ? reach(name) : readWholePage(name, reach);
    if (bytes === undefined) throw new DamagedCollection(`page ${number} is missing`);
    if (height === OPAQUE) return;
    const page = Page.decode(bytes, height);
    if (page.length === 0 || page.count !== (count ?? page.count)) {
      throw new DamagedCollection(`page ${number} has ${page.count} entries, and its parent counts ${count}`);
    }
    for (const child of page.children()) visit(id, child);
  };
  const check = (what: string, walk: () => void) => {
    try {
      walk();
    } catch (error) {
      if (!(error instanceof DamagedCollection)) throw error;
      problems.push(`${what}: ${error.message}`);
    }
  };
  for (const [name, { type, value }] of keys) {
    if (type === RowType.String) continue;
    check(`key ${JSON.stringify(name)}`, () => {
      const { id, roots, header } = decodeHead(value);
      // A list has no keys, a small hash or set keeps the order of insertion, and the entries of a document share keys.
      const isSorted = type === RowType.SortedSet || type === RowType.Stream ||
        (type === RowType.Hash ? header[0] === HASHED : header !== "" && type !== RowType.Json);
      if (roots[0].length === 0 && !mayBeEmpty(type)) throw new DamagedCollection("it is empty");
      for (const root of roots) {
        for (const child of root.children()) visit(id, child);
        if (isSorted || root === roots[1]) checkOrder(root.encoded(), id, pages, "", undefined);
      }
      if (type === RowType.Hash) checkDeadlines(value, pages);
      if (type === RowType.Json) auditDocument(collectionOf(value, pages));
    });
  }
  for (const row of garbage) {
    check("a garbage row", () => subtreesOf(row).forEach((each) => visit(row.name.slice(0, ID_BYTES), each)));
  }
  const leaked = pages.size - reached.size;
  return leaked === 0
    ? problems
    : [...problems, `no key or garbage row reaches ${leaked} of ${pages.size} pages`];
}

/**
 * Checks the timers of a slot, and returns the problems. Exactly the hashes with deadlines must have one, due at their
 * first deadline.
 */
export function auditTimers(keys: Iterable<readonly [RowName, Row]>, timers: Iterable<Row>): string[] {
  const times = new Map(Array.from(timers, ({ value, expiresAtMs }) => [readBinary(value), expiresAtMs]));
  const wrong: RowName[] = [];
  for (const [name, row] of keys) {
    if (times.get(name) !== summaryOf(row)?.firstMs) wrong.push(name);
    times.delete(name);
  }
  return [...wrong, ...times.keys()].map((name) =>
    `key ${JSON.stringify(name)}: its timer does not match its fields`
  );
}

function collectionOf(value: Uint8Array, pages: SlotRows["pages"]): Collection {
  return new Collection({
    read: (name) => pages.get(name),
    spend: () => {},
    random: () => 0,
    pieceBytes: Infinity,
  }, value);
}

function checkDeadlines(value: Uint8Array, pages: SlotRows["pages"]): void {
  const hash = collectionOf(value, pages);
  const fields = new Members(hash);
  if (!new Deadlines(hash).isSound((field) => fields.has(field))) {
    throw new DamagedCollection("its deadlines do not match its fields");
  }
}

/** Throws unless all keys at or below the page ascend from `low` to before `high`. The pages below it must exist. */
function checkOrder(
  page: Page,
  id: string,
  pages: SlotRows["pages"],
  low: string,
  high: string | undefined,
): void {
  for (let index = 0; index < page.length; index++) {
    const next = index + 1 < page.length ? page.keyAt(index + 1) : high;
    const key = page.height > 0 && index === 0 ? low : page.keyAt(index);
    if (key < low || (next !== undefined && key >= next)) {
      throw new DamagedCollection("its keys are out of order");
    }
    if (page.height === 0) continue;
    const { number, height } = page.childAt(index);
    const bytes = readWholePage(pageName(id, number), (name) => pages.get(name))!;
    checkOrder(Page.decode(bytes, height), id, pages, key, next);
  }
}
