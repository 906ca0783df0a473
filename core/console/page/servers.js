/** The table of servers. At phone width the style sheet turns its rows into cards, which use `data-label`. */

/** @import { NodeRow, Overview, ServerRow, Transfer } from "../api.ts" */
import { find, html, nodeLabel, update } from "./dom.js";
import { count, duration, integer, size } from "./format.js";

/** @typedef {ServerRow & Partial<NodeRow>} Row */

/** @param {number | undefined} value @param {(value: number) => string} format */
const known = (value, format) => value === undefined ? undefined : format(value);

/** @type {{ name: string, help?: string, isNumber?: boolean, of: (row: Row) => string | undefined }[]} */
const COLUMNS = [
  { name: "Address", of: ({ address }) => address },
  { name: "Role", of: ({ role }) => role },
  { name: "Zone", help: "The replicas of a slot go to different zones", of: ({ zone }) => zone },
  {
    name: "Owns",
    help: "Slots that it serves",
    isNumber: true,
    of: ({ owned }) => owned ? count(owned, "slot") : undefined,
  },
  {
    name: "Follows",
    help: "Slots of other nodes of which it has an in-sync replica",
    isNumber: true,
    of: ({ followed }) => followed ? count(followed, "slot") : undefined,
  },
  {
    name: "Keys",
    help: "In the slots that it owns",
    isNumber: true,
    of: ({ keys, owned }) => owned ? known(keys, integer) : undefined,
  },
  {
    name: "Data",
    help: "Keys and values in all its replicas",
    isNumber: true,
    of: ({ storedBytes }) => known(storedBytes, size),
  },
  {
    name: "Memory",
    help: "The share of its memory budget that is in use. At 100 % it refuses writes that add data",
    isNumber: true,
    of: ({ memoryShare }) => known(memoryShare, (share) => `${Math.floor(100 * share)} %`),
  },
  { name: "Free disk", isNumber: true, of: ({ freeBytes }) => known(freeBytes, size) },
  {
    name: "Uptime",
    isNumber: true,
    of: ({ uptimeMs }) => known(uptimeMs, (ms) => duration(ms < 60_000 ? ms : ms - ms % 60_000)),
  },
  { name: "Version", isNumber: true, of: ({ version }) => version },
];

/** @param {Overview} overview */
export function showServers({ nodes, masters }) {
  const headings = COLUMNS.map(({ name, help, isNumber }) =>
    html(isNumber ? "th.number" : "th", { title: help }, name)
  );
  update(
    find("#servers"),
    html("thead", {}, html("tr", {}, html("th", {}, "Name"), html("th", {}, "State"), ...headings)),
    html("tbody", {}, ...[...nodes, ...masters].flatMap(rowsOf)),
  );
}

/** @param {Row} row */
function rowsOf(row) {
  const { name, color, state, tone, transfer } = row;
  const label = color === undefined ? html("span.node", {}, name) : nodeLabel({ name, color });
  const cells = COLUMNS.map(({ name, isNumber, of }) =>
    html(isNumber ? "td.number" : "td", { "data-label": name }, of(row))
  );
  const main = html(
    "tr",
    {},
    html("th", { scope: "row" }, label),
    html("td", {}, html(`span.status.${tone}`, {}, state)),
    ...cells,
  );
  return transfer === undefined ? [main] : [main, transferRow(transfer)];
}

/** @param {Transfer} transfer */
function transferRow({ slots, bytesSent, bytesLeft, bytesPerSecond }) {
  const left = bytesPerSecond > 0 && bytesLeft >= bytesPerSecond
    ? `, ${duration(1000 * bytesLeft / bytesPerSecond)} left`
    : "";
  const words = `receiving ${count(slots, "slot")}: ${size(bytesSent)} of ${
    size(bytesSent + bytesLeft)
  }${left}`;
  const bar = html("progress", { max: bytesSent + bytesLeft || 1, value: bytesSent, "aria-label": words });
  return html("tr.transfer", {}, html("td.soft", { colspan: COLUMNS.length + 2 }, bar, words));
}
