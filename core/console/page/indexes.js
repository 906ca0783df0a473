/** Lists the search indexes, and shows the first results of a query. */

/** @import { IndexList, SearchResults } from "../api.ts" */
/** @import { Column } from "./table.js" */
import { fromTyped, inline, toTyped } from "./bytes.js";
import { find, html, update } from "./dom.js";
import { count, integer, size } from "./format.js";
import { parameter, queryOf } from "./location.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll } from "./poll.js";
import { keyLink, showTable } from "./table.js";

/** @type {Column<IndexList["indexes"][number]>[]} */
const INDEXES = [
  [
    "Index",
    ({ name, fields }) => html("div", {}, inline(name), html("div.soft", {}, inline(fields.join(", ")))),
  ],
  ["Keys", ({ on, prefixes }) => inline(`${on} ${prefixes.map((prefix) => `${prefix}*`).join(" ")}`)],
  ["Documents", ({ documents }) => integer(documents), "number"],
  ["Size", ({ bytes }) => size(bytes), "number"],
  ["Failed", ({ failures }) => integer(failures), "number"],
  [
    "Last failure",
    ({ lastFailure }) =>
      lastFailure &&
      html("div", {}, keyLink(0, lastFailure.key), html("div.soft", {}, inline(lastFailure.error))),
  ],
];

/** @type {Column<SearchResults["documents"][number]>[]} */
const DOCUMENTS = [[
  "Document",
  ({ key, fields }) =>
    html(
      "div",
      {},
      keyLink(0, key),
      ...fields.map(([name, value]) => html("div.soft", {}, inline(`${name}: ${value}`))),
    ),
]];

const choice = /** @type {HTMLSelectElement} */ (find("#index-name"));
const input = /** @type {HTMLInputElement} */ (find("#index-query"));

export const indexesPoll = new Poll(
  PERIODS_MS.diagnosis,
  async (signal) => {
    /** @type {IndexList} */
    const { indexes } = await get("indexes.json", signal);
    showTable("#index-list", INDEXES, indexes, "There is no search index. FT.CREATE makes one.");
    update(
      choice,
      ...indexes.map(({ name }) =>
        html("option", { value: name, selected: name === parameter("index") && "" }, inline(name))
      ),
    );
    find("#index-search").hidden = indexes.length === 0;
  },
  (error) =>
    update(find("#index-list"), html("p.soft", {}, `The indexes cannot be listed: ${error.message}`)),
);

let running = new AbortController();

find("#index-form").addEventListener("submit", (event) => {
  event.preventDefault();
  const link = `#/indexes?${queryOf({ index: choice.value, query: fromTyped(input.value) })}`;
  if (location.hash === link) void searchMoved();
  else location.assign(link);
});

/** Runs the search that the URL names. */
export async function searchMoved() {
  const index = parameter("index");
  const query = parameter("query") ?? "";
  running.abort();
  running = new AbortController();
  const { signal } = running;
  input.value = toTyped(query);
  if (index === undefined) {
    find("#index-total").textContent = "";
    return update(find("#index-results"));
  }
  try {
    /** @type {SearchResults} */
    const { total, documents } = await get(
      `search.json?${queryOf({ index, query })}`,
      signal,
    );
    find("#index-total").textContent = count(total, "match", "matches");
    showTable("#index-results", DOCUMENTS, documents, "");
  } catch (error) {
    if (signal.aborted) return;
    find("#index-total").textContent = "";
    update(find("#index-results"), html("p.notice.bad", {}, /** @type {Error} */ (error).message));
  }
}
