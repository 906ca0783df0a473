/** The first view, without its charts: the verdict, the totals, the events, and how to connect. */

/** @import { Overview } from "../api.ts" */
import { copyOnClick, find, html, snippet, update } from "./dom.js";
import { clock, compact, count, integer, latency } from "./format.js";
import { showRing } from "./ring.js";
import { showServers } from "./servers.js";
import { showShards } from "./shards.js";

const VERDICTS = {
  healthy: {
    tone: "good",
    name: "Healthy",
    meaning: "All keys can be read and written, and every replica is in sync.",
  },
  degraded: {
    tone: "warn",
    name: "Degraded",
    meaning: "All keys can be read and written, but something needs attention.",
  },
  unavailable: { tone: "bad", name: "Unavailable", meaning: "Some keys cannot be read or written." },
  unknown: { tone: "bad", name: "No answer", meaning: "The state of the cluster is not known." },
};
/** The worst problems come first. The others are folded away. */
const PROBLEMS_SHOWN = 2;

/** @param {Overview} overview */
export function showOverview(overview) {
  showVerdict(overview.verdict);
  showTotals(overview);
  showServers(overview);
  showShards(overview);
  showRing(overview);
  showEvents(overview);
  update(find("#connect"), ...overview.connect.map(({ title, text }) => snippet(title, text)));
  update(find("#version"), `kv ${overview.version}`);
}

/** @param {Omit<Overview["verdict"], "state"> & { state: keyof VERDICTS }} verdict */
export function showVerdict({ state, problems, notes }) {
  const { tone, name, meaning } = VERDICTS[state];
  document.title = `${state === "healthy" ? "" : "! "}kv: ${name}`;
  update(find("#state"), html(`span.status.${tone}`, {}, name));
  find("#summary").dataset.tone = tone;
  update(find("#verdict h1"), name);
  update(find("#verdict p"), meaning);
  update(find("#notes"), ...notes.map((note) => html("li", {}, note)));
  const items = problems.map(({ what, advice }) => {
    const parts = advice.map((part, i) => i % 2 === 0 ? part : html("code", {}, part));
    return html("li", {}, html("p", {}, what), html("p.soft", {}, "To do: ", ...parts));
  });
  const more = items.splice(PROBLEMS_SHOWN);
  find("#problems").hidden = items.length === 0;
  find("#problems details").hidden = more.length === 0;
  update(find("#problems > ul"), ...items);
  update(find("#problems summary"), count(more.length, "more problem"));
  update(find("#problems details ul"), ...more);
}

/** @param {Overview} overview */
function showTotals({ nodes, slots, totals }) {
  const keys = integer(nodes.reduce((sum, node) => sum + (node.keys ?? 0), 0));
  const rate = (/** @type {number} */ value) => compact(value < 10 ? value : Math.round(value));
  const figures = [
    ["keys", slots.every(({ isServed }) => isServed) ? keys : `≥ ${keys}`],
    ["reads/s", rate(totals.reads)],
    ["writes/s", rate(totals.writes)],
    ["p99 latency", totals.p99Ms === 0 ? "–" : latency(totals.p99Ms)],
  ];
  update(
    find("#totals"),
    ...figures.map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))),
  );
}

/** @param {Overview} overview */
function showEvents({ events, nowMs }) {
  const items = events.map(({ atMs, kind, text }) => {
    const minutes = Math.floor((nowMs - atMs) / 60_000);
    const title = minutes < 1 ? "less than a minute ago" : `${count(minutes, "minute")} ago`;
    const time = html("time", { datetime: new Date(atMs).toISOString(), title }, clock(atMs));
    return html(
      `li.event.${kind}`,
      {},
      time,
      html("span", {}, kind === "failover" && html("b", {}, "Failover. "), text),
    );
  });
  update(
    find("#events"),
    ...items,
    items.length === 0 && html("li.soft", {}, "The servers know of no failover, join or move."),
  );
}

copyOnClick(find("#connect"));
