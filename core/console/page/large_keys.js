/** Scans all databases once for the largest keys. The scan rests while its view is hidden. */

/** @import { LargeKeys } from "../api.ts" */
/** @import { Column } from "./table.js" */
import { find, html } from "./dom.js";
import { clock, memberCount, size, typeName } from "./format.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";
import { keyLink, showTable } from "./table.js";

const RANKED = 20;
const START = { db: 0, slot: 0, position: 0 };

/** @type {Column<LargeKeys["keys"][number]>[]} */
const COLUMNS = [
  ["Key", ({ db, key }) => keyLink(db, atob(key))],
  ["Type", ({ type }) => html(`div.type.${type}`, {}, typeName(type))],
  ["Length", ({ type, members }) => members !== undefined && memberCount(type, members), "number"],
  ["Size", ({ bytes }) => size(bytes), "number"],
];

/** The ranking so far, and where the scan goes on. @type {LargeKeys} */
let scan = { keys: [], next: START };
/** When the scan sent its first request. It may have missed any later write. @type {number | undefined} */
let begunMs;

/** @type {Poll} */
const poll = new Poll(PERIODS_MS.scan, async (signal) => {
  begunMs ??= Date.now();
  poll.periodMs = PERIODS_MS.scan;
  const { db, slot, position } = scan.next ?? START;
  const least = (scan.keys[RANKED - 1]?.bytes ?? -1) + 1;
  find("#scan-state").textContent = `Scanning database ${db} …`;
  /** @type {LargeKeys} */
  const { keys, next } = await get(
    `large.json?db=${db}&slot=${slot}&position=${position}&least=${least}`,
    signal,
  );
  scan = { keys: [...scan.keys, ...keys].sort((a, b) => b.bytes - a.bytes).slice(0, RANKED), next };
  showTable("#large", COLUMNS, scan.keys, next === undefined ? "There are no keys." : "");
  if (next !== undefined) return;
  find("#scan-state").textContent = `As of ${clock(begunMs)}`;
  poll.restart(false);
}, (error) => {
  const why = error instanceof Refusal ? error.message : "the server does not answer";
  find("#scan-state").textContent = `This ranking is incomplete: ${why}`;
  poll.periodMs = PERIODS_MS.diagnosis;
});

/** @param {boolean} isWanted */
export function wantScan(isWanted) {
  poll.restart(isWanted && scan.next !== undefined);
}

find("#scan").addEventListener("click", () => {
  scan = { keys: [], next: START };
  begunMs = undefined;
  wantScan(true);
});
