/** The console's page: switches between its views, and runs the polls that the visible one needs. */

/** @import { Overview } from "../api.ts" */
import { archivePoll } from "./archive.js";
import { chartsPoll, markEvents } from "./charts.js";
import { diagnosisPoll } from "./diagnosis.js";
import { find } from "./dom.js";
import { duration } from "./format.js";
import { indexesPoll, searchMoved } from "./indexes.js";
import { keyMoved, keyPoll, showPlacement } from "./key.js";
import { listMoved, listPoll } from "./key_list.js";
import { wantScan } from "./large_keys.js";
import { here, view, VIEWS } from "./location.js";
import { showOverview, showVerdict } from "./overview.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";

/** The page counts as stale once its server has left a request unanswered for this long. */
const PATIENCE_MS = 4000;

let answeredMs = Date.now();

const overviewPoll = new Poll(PERIODS_MS.overview, async (signal) => {
  const late = setTimeout(() => showStale("does not answer"), PATIENCE_MS);
  /** @type {Overview} */
  const overview = await get("overview.json", signal).finally(() => clearTimeout(late));
  answeredMs = Date.now();
  find("#gone").hidden = true;
  document.body.classList.remove("stale");
  showOverview(overview);
  markEvents(overview.events);
  showPlacement(overview);
}, (error) => showStale(error instanceof Refusal ? `says: ${error.message}` : "does not answer"));

/** @param {string} why */
function showStale(why) {
  const age = duration(Date.now() - answeredMs);
  find("#gone").textContent = `The server of this page ${why}. The data shown is ${age} old.`;
  find("#gone").hidden = false;
  document.body.classList.add("stale");
  showVerdict({ state: "unknown", problems: [], notes: [] });
}

function route() {
  const isVisible = !document.hidden;
  const atKeys = view() === "keys";
  const atOverview = view() === "overview";
  for (const name of VIEWS) {
    find(`#${name}`).hidden = name !== view();
    find(`#to-${name}`).ariaCurrent = name === view() ? "page" : null;
  }
  if (atKeys) {
    listMoved();
    keyMoved();
  }
  // A hidden page asks nothing, so its tab can vouch for nothing.
  if (!isVisible) document.title = "kv";
  if (view() === "indexes") searchMoved();
  overviewPoll.periodMs = atOverview ? PERIODS_MS.overview : PERIODS_MS.overviewBesideKeys;
  overviewPoll.restart(isVisible);
  chartsPoll.restart(isVisible && atOverview);
  diagnosisPoll.restart(isVisible && view() === "diagnosis");
  wantScan(isVisible && view() === "diagnosis");
  indexesPoll.restart(isVisible && view() === "indexes");
  archivePoll.restart(isVisible && view() === "archive");
  listPoll.restart(isVisible && atKeys);
  keyPoll.restart(isVisible && atKeys && here().key !== undefined);
}

addEventListener("hashchange", route);
document.addEventListener("visibilitychange", route);
route();
