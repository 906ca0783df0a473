/** The tables of the diagnosis and the archive. At phone width the style sheet turns their rows into cards, which use `data-label`. */

import { inline } from "./bytes.js";
import { find, html, update } from "./dom.js";
import { linkTo } from "./location.js";

/**
 * @template Row
 * @typedef {[name: string, of: (row: Row) => import("./dom.js").Child, kind?: "number"]} Column
 */

/**
 * @template Row
 * @param {string} selector
 * @param {readonly Column<Row>[]} columns the first takes the spare width
 * @param {readonly Row[]} rows
 * @param {string} ifEmpty
 */
export function showTable(selector, columns, rows, ifEmpty) {
  const head = html("tr", {}, ...columns.map(([name, , kind]) => html("th", { class: kind }, name)));
  const body = rows.map((row) =>
    html(
      "tr",
      {},
      ...columns.map(([name, of, kind]) => html("td", { class: kind, "data-label": name }, of(row))),
    )
  );
  const table = html("table", {}, html("thead", {}, head), html("tbody", {}, ...body));
  update(find(selector), rows.length === 0 ? html("p.soft", {}, ifEmpty) : table);
}

/** @param {number} db @param {string} key */
export function keyLink(db, key) {
  const href = linkTo({ db: String(db), prefix: /^[^]*[:/]/.exec(key)?.[0] ?? "", key });
  return html("a", { href }, inline(key), db > 0 && html("span.soft", {}, ` db\u00a0${db}`));
}
