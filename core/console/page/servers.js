/** The table of servers. At phone width the style sheet turns its rows into cards, which use `data-label`. */

/** @import { NodeRow, Overview, ServerRow, Transfer } from "../api.ts" */
import { find, html, nodeLabel, update } from "./dom.js";
import { count, duration, integer, size } from "./format.js";
import { slotNoun } from "./shards.js";

/** @typedef {ServerRow & Partial<NodeRow>} Row */

/** @param {number | undefined} value @param {(value: number) => string} format */
const known = (value, format) => value === undefined ? undefined : format(value);

/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} [help] in which SLOT stands for what the page calls a slot
 * @property {boolean} [isNumber]
 * @property {(overview: Overview) => boolean} [isShown] by default it always is
 * @property {(row: Row, noun: string) => string | undefined} of
 */

/** @param {Overview} overview */
const hasManySlots = ({ isMachines, slots }) => !isMachines || slots.length > 1;

/** @type {Column[]} */
const COLUMNS = [
  { name: "Address", isShown: ({ isMachines }) => !isMachines, of: ({ address }) => address },
  { name: "Role", of: ({ role }) => role },
  {
    name: "Redis",
    help: "The address for Redis clients",
    isShown: ({ isMachines }) => isMachines,
    of: ({ redis }) => redis,
  },
  {
    name: "Vote",
    help: "A failover needs a majority of the machines that have a vote",
    isShown: ({ nodes, others }) => [...nodes, ...others].some(({ vote }) => vote !== undefined),
    of: ({ vote }) => vote,
  },
  {
    name: "Zone",
    help: "The replicas of a SLOT go to different zones",
    isShown: ({ isMachines, nodes }) =>
      !isMachines || nodes.some(({ address, zone }) => !address.startsWith(`${zone}:`)),
    of: ({ zone }) => zone,
  },
  {
    name: "Owns",
    help: "The SLOTs that it serves",
    isShown: hasManySlots,
    isNumber: true,
    of: ({ owned }, noun) => owned ? count(owned, noun) : undefined,
  },
  {
    name: "Follows",
    help: "The SLOTs of other nodes of which it has an in-sync replica",
    isShown: hasManySlots,
    isNumber: true,
    of: ({ followed }, noun) => followed ? count(followed, noun) : undefined,
  },
  {
    name: "Keys",
    help: "In the SLOTs that it owns",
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
export function showServers(overview) {
  const { isMachines, nodes, others } = overview;
  const noun = slotNoun(overview);
  const columns = COLUMNS.filter(({ isShown }) => isShown?.(overview) ?? true);
  update(find("#servers-title"), isMachines ? "Machines" : "Servers");
  const headings = columns.map(({ name, help, isNumber }) =>
    html(isNumber ? "th.number" : "th", { title: help?.replace("SLOT", noun) }, name)
  );
  update(
    find("#servers"),
    html(
      "thead",
      {},
      html("tr", {}, html("th", {}, isMachines ? "Address" : "Name"), html("th", {}, "State"), ...headings),
    ),
    html("tbody", {}, ...[...nodes, ...others].flatMap((row) => rowsOf(row, columns, noun))),
  );
}

/** @param {Row} row @param {Column[]} columns @param {string} noun */
function rowsOf(row, columns, noun) {
  const { name, color, state, tone, transfer } = row;
  const label = color === undefined ? html("span.node", {}, name) : nodeLabel({ name, color });
  const cells = columns.map(({ name, isNumber, of }) =>
    html(isNumber ? "td.number" : "td", { "data-label": name }, of(row, noun))
  );
  const main = html(
    "tr",
    {},
    html("th", { scope: "row" }, label),
    html("td", {}, html(`span.status.${tone}`, {}, state)),
    ...cells,
  );
  return transfer === undefined ? [main] : [main, transferRow(transfer, columns.length + 2, noun)];
}

/** @param {Transfer} transfer @param {number} colspan @param {string} noun */
function transferRow({ slots, bytesSent, bytesLeft, bytesPerSecond }, colspan, noun) {
  const left = bytesPerSecond > 0 && bytesLeft >= bytesPerSecond
    ? `, ${duration(1000 * bytesLeft / bytesPerSecond)} left`
    : "";
  const words = `receiving ${count(slots, noun)}: ${size(bytesSent)} of ${
    size(bytesSent + bytesLeft)
  }${left}`;
  const bar = html("progress", { max: bytesSent + bytesLeft || 1, value: bytesSent, "aria-label": words });
  return html("tr.transfer", {}, html("td.soft", { colspan }, bar, words));
}
