/** One key: its facts and its value, which follow its changes. */

/** @import { KeyDetail, Overview } from "../api.ts" */
import { inline } from "./bytes.js";
import { find, html, nodeLabel, onButton, update } from "./dom.js";
import { download } from "./download.js";
import { clock, duration, memberCount, size, typeName } from "./format.js";
import { here, linkTo, queryOf, visitPage } from "./location.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";
import { hasMembers, membersView, pager, stringView } from "./value.js";

const PAUSE_PER_COST = 10;
const PAUSE_MS_MAX = 15_000;

/**
 * @typedef {object} Shown
 * @property {string} query names the key, and the page of its members
 * @property {KeyDetail} [detail] with the content of its version
 * @property {Refusal | undefined} [refusal] of the last request
 * @property {number} [changedMs] when the page last saw the version change
 * @property {string} [format] of a string, if the user has chosen one
 * @property {boolean} [isWhole] the user has asked for long values uncut
 * @property {boolean} [isComplete] `detail` has the content as the user has asked for it
 */

/** @type {Shown} */
let shown = { query: "" };
/** @type {Overview | undefined} */
let overview;
/** Built once for each version and format: a value may be large. @type {{ of: unknown[], node: Node } | undefined} */
let built;

export const keyPoll = new Poll(PERIODS_MS.key, async (signal) => {
  const { query, detail: before, isWhole, isComplete } = shown;
  const known = isComplete ? before?.found?.version ?? 0 : 0;
  const startMs = performance.now();
  /** @type {KeyDetail} */
  const detail = await get(`key.json?${query}&known=${known}&whole=${isWhole ? 1 : 0}`, signal);
  if (before !== undefined && before.found?.version !== detail.found?.version) shown.changedMs = Date.now();
  // A large value that keeps changing is read less often.
  const costMs = known > 0 && detail.content !== undefined ? performance.now() - startMs : 0;
  keyPoll.periodMs = Math.max(PERIODS_MS.key, Math.min(PAUSE_MS_MAX, PAUSE_PER_COST * costMs));
  const content = detail.found && (detail.content ?? before?.content);
  shown = { ...shown, detail: { ...detail, content }, refusal: undefined, isComplete: true };
  show();
}, (error) => {
  if (!(error instanceof Refusal)) return;
  // During an outage the last value stays. After a refusal it must go.
  shown = error.status === 503 ? { ...shown, refusal: error } : { query: shown.query, refusal: error };
  show();
});

/** The URL has changed. */
export function keyMoved() {
  const { db, key, cursor } = here();
  const query = queryOf({ db, key, cursor });
  find("#keys").classList.toggle("has-key", key !== undefined);
  if (query === shown.query) return show();
  shown = { query };
  find("#key").replaceChildren();
  show();
}

/** @param {Overview} latest */
export function showPlacement(latest) {
  overview = latest;
  if (shown.detail !== undefined) show();
}

onButton(find("#key"), (button) => {
  const { value } = button;
  if (value === "download") {
    void download(shown.query, button);
  } else if (value === "whole") {
    shown = { ...shown, isWhole: true, isComplete: false };
    keyPoll.restart(true);
  } else {
    shown.format = value;
    show();
  }
});

function show() {
  const { key } = here();
  const { detail, refusal, changedMs } = shown;
  const found = detail?.found;
  if (key === undefined) {
    return update(
      find("#key"),
      html(
        "div.empty.soft",
        {},
        html("p", {}, "Choose a key to see its value."),
        html("p", {}, "This page only reads."),
      ),
    );
  }
  const live = changedMs === undefined ? "live" : `changed at ${clock(changedMs)}`;
  const title = html(
    "div.title",
    {},
    html("a.back", { href: linkTo({ key: undefined, cursor: "" }) }, "‹ Keys"),
    found && html(`span.type.${found.type}`, {}, typeName(found.type)),
    html("h2", {}, inline(key)),
    detail && !refusal && html("span.status.good", {}, live),
  );
  const why = refusal &&
    html(
      `p.notice.${refusal.status === 503 ? "warn" : "bad"}`,
      { role: "alert" },
      `${refusal.status === 503 ? "Cannot be read now" : "Refused"}: ${refusal.message}`,
    );
  if (find("#key > #head") === null) {
    find("#key").replaceChildren(html("div", { id: "head" }), html("div", { id: "content" }));
  }
  update(find("#head"), title, why, detail && facts(detail));
  const of = [detail?.content, detail === undefined, shown.format, shown.query, location.hash];
  if (built?.of.every((each, i) => each === of[i]) && built.node === find("#content")) return;
  built = { of, node: find("#content") };
  update(find("#content"), ...detail === undefined ? [] : contentOf(detail));
}

/**
 * The size of a key, in words. It is undefined for a value that the server only describes, such as a Bloom filter.
 *
 * @param {NonNullable<KeyDetail["found"]>} found @param {KeyDetail["content"]} content
 */
function extentOf({ type, bytes }, content) {
  if (content === undefined) return size(bytes);
  if ("value" in content) return size(content.value.bytes);
  return hasMembers(type) ? memberCount(type, content.total) : undefined;
}

/** @param {KeyDetail} detail */
function facts({ slot, found, content }) {
  const { owner = -1, followers = [] } = overview?.slots[slot] ?? {};
  const labels = (/** @type {readonly number[]} */ places) =>
    places.flatMap((place) => overview?.nodes[place] ?? []).map(nodeLabel);
  /** @type {(name: string, ...value: import("./dom.js").Child[]) => HTMLElement} */
  const fact = (name, ...value) =>
    html("div", {}, html("dt", {}, name), html("dd", {}, ...value.length > 0 ? value : ["none"]));
  const extent = found && extentOf(found, content);
  return html(
    "dl.facts",
    {},
    extent && fact("Size", extent),
    found && fact("TTL", found.ttlMs === undefined ? "none" : duration(found.ttlMs)),
    found && fact("Version", String(found.version)),
    fact(overview?.slots[slot]?.hashSlots ? "Shard" : "Slot", String(slot)),
    overview && fact("Owner", ...labels([owner])),
    overview && fact("Replicas", ...labels(followers)),
  );
}

/** @param {KeyDetail} detail */
function contentOf({ found, content }) {
  if (found === undefined || content === undefined) {
    return [
      html(
        "div.empty.soft",
        {},
        shown.changedMs === undefined
          ? "This key does not exist."
          : "This key has been deleted, or has expired.",
      ),
    ];
  }
  if ("value" in content) return stringView(content.value, shown.format);
  const { db, key, cursor } = here();
  const link = (/** @type {string | undefined} */ cursor) =>
    cursor === undefined ? undefined : linkTo({ cursor });
  const before = visitPage(`key ${db} ${key}`, cursor, content.next);
  const isPaged = before !== undefined || content.next !== undefined;
  const position = isPaged ? `${content.members.length} of ${content.total.toLocaleString("en")}` : "";
  return [
    ...membersView(found.type, content, shown.isWhole === true),
    pager(position, link(before), link(content.next)),
  ];
}
