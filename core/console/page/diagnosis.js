/** What the front ends report: slow commands, hot keys and clients. */

/** @import { ClientRow, Diagnosis, FrontEndFigures, HotRow, Origin, RunningRow, SlowRow } from "../api.ts" */
/** @import { Column } from "./table.js" */
import { inline } from "./bytes.js";
import { find, html } from "./dom.js";
import { compact, duration, integer, latency, size } from "./format.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";
import { keyLink, showTable } from "./table.js";

/** @param {number} value */
const rate = (value) =>
  value === 0 ? "–" : value < 0.1 ? "< 0.1" : compact(Number(value.toFixed(value < 10 ? 1 : 0)));
/** @param {Origin} origin */
const client = ({ name, address }) =>
  html("span", {}, name && `${name} `, html(name ? "span.soft" : "span", {}, address));

/** @type {Column<Origin>[]} */
const ORIGIN = [["User", ({ user }) => user], ["Front end", ({ frontEnd }) => frontEnd]];

/** @type {Column<SlowRow>[]} */
const SLOW = [
  [
    "Command",
    ({ words }) => html("div.command", { tabindex: 0 }, ...words.flatMap((word) => [inline(word), " "])),
  ],
  ["Took", ({ tookMs }) => html("b", {}, latency(tookMs)), "number"],
  ["When", ({ agoMs }) => `${duration(Math.max(1000, agoMs))} ago`, "number"],
  ["Client", ({ name, address }) => html("span.client", { title: `${name} ${address}` }, name || address)],
  ...ORIGIN,
];

/** @type {Column<RunningRow>[]} */
const RUNNING = [
  ["Command", ({ command }) => command.toUpperCase()],
  ["Share", ({ share }) => html("b", {}, `${(100 * share).toFixed(1)} %`), "number"],
  ["In all", ({ totalMs }) => totalMs < 60_000 ? latency(totalMs) : duration(totalMs), "number"],
  ["Runs", ({ runs }) => compact(runs), "number"],
  ["Each", ({ runs, totalMs }) => latency(totalMs / runs), "number"],
];

/** @type {Column<HotRow>[]} */
const HOT = [
  ["Key", ({ db, key }) => keyLink(db, key)],
  ["Reads/s", ({ reads }) => rate(reads), "number"],
  ["Writes/s", ({ writes }) => rate(writes), "number"],
];

/** @type {Column<ClientRow>[]} */
const CLIENTS = [
  ["Client", client],
  ["Commands/s", ({ commandsPerSecond }) => rate(commandsPerSecond), "number"],
  ["Last command", ({ lastCommand }) => lastCommand !== "NULL" && lastCommand.toUpperCase()],
  ["State", ({ state }) => state],
  ["Waits for", ({ waitsFor }) => waitsFor],
  ["Unread", ({ unreadBytes }) => unreadBytes > 0 && size(unreadBytes), "number"],
  ["Age", ({ ageMs }) => duration(ageMs), "number"],
  ...ORIGIN,
];

/** @typedef {Column<Diagnosis["frontEnds"][number]>} FrontEndColumn */
/** @param {string} name @param {(figures: FrontEndFigures) => string} of @returns {FrontEndColumn} */
const figure = (name, of) => [name, ({ figures }) => figures && of(figures), "number"];

/** @type {FrontEndColumn[]} */
const FRONT_ENDS = [
  ["Address", ({ address }) => address],
  [
    "State",
    ({ figures }) =>
      figures ? html("span.status.good", {}, "serving") : html("span.status.bad", {}, "no answer"),
  ],
  figure("Clients", ({ connections }) => integer(connections)),
  figure("Commands/s", ({ commandsPerSecond }) => rate(commandsPerSecond)),
  figure(
    "Hit rate",
    ({ hits, misses }) => hits + misses === 0 ? "–" : `${compact(100 * hits / (hits + misses))} %`,
  ),
  figure("Slow log", ({ slowMs }) => slowMs < 0 ? "off" : `from ${latency(slowMs)}`),
  figure("Memory", ({ memoryBytes }) => size(memoryBytes)),
  figure("Uptime", ({ uptimeMs }) => duration(uptimeMs)),
  figure("Version", ({ version }) => version),
];

/** @param {FrontEndFigures} figures */
const followerReads = ({ localReads, forwardedReads }) =>
  forwardedReads.reduce((sum, { count }) => sum + count, localReads);
/** @param {number} count @param {FrontEndFigures} figures */
const shareOfReads = (count, figures) => `${(100 * count / followerReads(figures)).toFixed(1)} %`;

/**
 * The columns that are added once a follower has tried to answer a read.
 * @type {FrontEndColumn[]}
 */
const FOLLOWER_READS = [
  figure(
    "Local reads",
    (figures) => followerReads(figures) === 0 ? "–" : shareOfReads(figures.localReads, figures),
  ),
  ["Forwarded for", ({ figures }) =>
    figures?.forwardedReads.toSorted((a, b) => b.count - a.count)
      .map(({ reason, count }) => `${reason.replaceAll("_", " ")} ${shareOfReads(count, figures)}`).join(
        ", ",
      )],
];

/** @param {string} text */
function note(text) {
  find("#diagnosis-note").textContent = text;
  find("#diagnosis-note").hidden = text === "";
}

export const diagnosisPoll = new Poll(PERIODS_MS.diagnosis, async (signal) => {
  /** @type {Diagnosis} */
  const { onlyOf, frontEnds, slow, running, hot, clients } = await get("diagnosis.json", signal);
  note(
    onlyOf === undefined ? "" : `Only the commands and clients of ${onlyOf} are shown. An admin sees all.`,
  );
  showTable("#slow", SLOW, slow, "The slow logs are empty.");
  showTable(
    "#running",
    RUNNING,
    running,
    onlyOf === undefined ? "No command has run, or an owner does not answer." : "Only an admin sees these.",
  );
  showTable("#hot", HOT, hot, "No command has named a key lately.");
  showTable("#clients", CLIENTS, clients, "No Redis client is connected.");
  const hasFollowerReads = frontEnds.some(({ figures }) => figures && followerReads(figures) > 0);
  showTable(
    "#front-ends",
    hasFollowerReads ? [...FRONT_ENDS, ...FOLLOWER_READS] : FRONT_ENDS,
    frontEnds,
    "None is connected. One with passwords connects at its first login.",
  );
}, (error) => {
  const why = error instanceof Refusal ? error.message : "the server does not answer";
  note(`These figures are not current, because the front ends cannot be asked: ${why}`);
});
