/** The keys of one database below a prefix, one page at a time. */

/** @import { KeyList } from "../api.ts" */
import { fromTyped, inline, toTyped } from "./bytes.js";
import { find, html, update } from "./dom.js";
import { compact, count, duration, memberCount, size, typeName } from "./format.js";
import { here, linkTo, queryOf, visitPage } from "./location.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";
import { hasMembers, pager } from "./value.js";

/** The list always offers this many databases. It offers a higher one if that has keys. */
const LOW_DATABASES = 16;
const TYPING_MS = 250;

const database = /** @type {HTMLSelectElement} */ (find("#db"));
const search = /** @type {HTMLInputElement} */ (find("#prefix"));
/** The query of the page that is shown. */
let shown = "";

function query() {
  const { db, prefix, from } = here();
  return queryOf({ db, prefix, from });
}

export const listPoll = new Poll(PERIODS_MS.list, async (signal) => {
  showList(await get(`keys.json?${query()}`, signal));
}, (error) => {
  if (!(error instanceof Refusal)) return;
  const title = error.status === 503
    ? "The keys cannot be listed now"
    : error.status === 400
    ? "Invalid request"
    : "Access denied";
  show(html("div.empty", { role: "alert" }, html("h3", {}, title), html("p.soft", {}, error.message)));
});

/** The URL has changed. */
export function listMoved() {
  const { db, prefix } = here();
  if (database.length === 0) showDatabases(undefined);
  database.value = db;
  if (fromTyped(search.value) !== prefix) search.value = toTyped(prefix);
  find("#list").ariaBusy = String(query() !== shown);
}

/** @param {KeyList["sizes"]} sizes */
function showDatabases(sizes) {
  const all = Array.from({ length: sizes?.length ?? LOW_DATABASES }, (_, db) => db);
  update(
    database,
    ...all.filter((db) => db < LOW_DATABASES || sizes?.[db]).map(
      (db) => html("option", { value: db }, `db ${db}`, sizes?.[db] ? ` · ${compact(sizes[db])}` : ""),
    ),
  );
}

/** @param {...import("./dom.js").Child} content */
function show(...content) {
  update(find("#list"), crumbs(), ...content);
  if (shown !== query()) {
    find("#list .entries, #list .empty").scrollTop = Number(sessionStorage.getItem(`scroll ${query()}`));
  }
  shown = query();
  find("#list").ariaBusy = "false";
}

/** @param {KeyList} list */
function showList({ user, sizes, entries, next, incomplete }) {
  const { db, prefix, from } = here();
  showDatabases(sizes);
  const following = next === undefined ? undefined : atob(next);
  const before = visitPage(`list ${db} ${prefix}`, from, following);
  const link = (/** @type {string | undefined} */ from) => from === undefined ? undefined : linkTo({ from });
  const nothing = prefix === ""
    ? `Database ${db} has no keys${user && " that you may read"}.`
    : /[*?]/.test(prefix)
    ? "No key begins with this prefix. It is not a pattern, so leave out * and ?."
    : "No key begins with this prefix.";
  show(
    incomplete !== undefined && html("p.notice.warn", {}, `Some keys are missing: ${incomplete}`),
    entries.length === 0
      ? html("div.empty.soft", {}, incomplete === undefined && (from === "" ? nothing : "No more keys."))
      : html("ul.entries", {}, ...entries.map(rowOf)),
    pager(user && `Signed in as ${user}`, link(before), link(following)),
  );
}

/** The prefix through its last separator. */
function directory() {
  return /^[^]*[:/]/.exec(here().prefix)?.[0] ?? "";
}

function crumbs() {
  let prefix = "";
  const links = (directory().match(/[^:/]*[:/]/g) ?? []).map((part) =>
    html("a", { href: linkTo({ prefix: prefix += part, from: "" }) }, inline(part))
  );
  return html(
    "nav.crumbs",
    { "aria-label": "Prefix" },
    html("a", { href: linkTo({ prefix: "", from: "" }) }, "All keys"),
    ...links,
  );
}

/** @param {KeyList["entries"][number]} entry */
function rowOf(entry) {
  const name = (/** @type {string} */ bytes) => inline(bytes.slice(directory().length) || bytes);
  if ("directory" in entry) {
    const prefix = atob(entry.directory);
    const parts = [
      html("span.folder", { role: "img", "aria-label": "prefix" }),
      name(prefix),
      html("span.soft", {}, count(entry.keys, "key")),
    ];
    return html("li", {}, html("a", { href: linkTo({ prefix, from: "" }) }, ...parts));
  }
  const { type, bytes, members, ttlMs } = entry;
  const key = atob(entry.key);
  const facts = [
    ttlMs !== undefined && `TTL ${duration(ttlMs)}`,
    hasMembers(type) ? members !== undefined && memberCount(type, members) : size(bytes),
  ].filter(
    Boolean,
  ).join(" · ");
  const attributes = { href: linkTo({ key, cursor: "" }), "aria-current": key === here().key && "true" };
  return html(
    "li",
    {},
    html(
      "a",
      attributes,
      html(`span.type.${type}`, {}, typeName(type)),
      name(key),
      html("span.soft", {}, facts),
    ),
  );
}

database.addEventListener(
  "change",
  () => location.hash = linkTo({ db: database.value, from: "", key: undefined, cursor: "" }),
);

find("#list").addEventListener("scroll", ({ target }) => {
  sessionStorage.setItem(`scroll ${shown}`, String(/** @type {Element} */ (target).scrollTop));
}, { capture: true });

let typing = 0;
/** The link of the last search. @type {string | undefined} */
let searched;
function searchNow() {
  clearTimeout(typing);
  const link = linkTo({ prefix: fromTyped(search.value), from: "", key: undefined, cursor: "" });
  // One search is one entry of the history, however many letters it has.
  if (location.hash === searched) location.replace(link);
  else location.assign(link);
  searched = link;
}
search.addEventListener("input", () => {
  clearTimeout(typing);
  typing = setTimeout(searchNow, TYPING_MS);
});
find("#search").addEventListener("submit", (event) => {
  event.preventDefault();
  searchNow();
});
