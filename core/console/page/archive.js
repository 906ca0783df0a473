/** The view of the archive: a timeline, its moments, and the command that restores the chosen one. */

/** @import { ArchiveMoment, ArchiveTimeline } from "../api.ts" */
/** @import { Column } from "./table.js" */
import { choices, copyOnClick, find, html, onButton, snippet, update } from "./dom.js";
import { count, dayAndClock, duration, integer } from "./format.js";
import { queryOf } from "./location.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll, Refusal } from "./poll.js";
import { showTable } from "./table.js";
import { timelineParts } from "./timeline.js";

/** The lengths of the timeline. 0 is the whole archive. */
const RANGES = new Map([["10 min", "600000"], ["1 h", "3600000"], ["1 d", "86400000"], ["All", "0"]]);
const ZOOM = 8;
const LENGTH_MS_MIN = 30_000;

/** @typedef {{ length: string, end: string, cut: string }} Place */
/** @typedef {{ moment: ArchiveMoment, next: ArchiveMoment | undefined, notes: string }} Row */

/** @returns {Place} */
function here() {
  const field = (/** @type {string} */ name) =>
    new RegExp(`[?&]${name}=(\\d+)`).exec(location.hash)?.[1] ?? "";
  return { length: field("length") || "3600000", end: field("end"), cut: field("cut") };
}

/** @param {Partial<Place>} changes */
function linkTo(changes) {
  return `#/archive?${queryOf({ ...here(), ...changes })}`;
}

/** @param {ArchiveMoment} moment */
const linkToCut = ({ cut }) => linkTo({ cut: String(cut) });

/** @param {"writes" | "deletes"} name @returns {(row: Row) => string} */
const untilNext = (name) => ({ moment, next }) =>
  next ? ((next.listedAt ?? 0) > moment.cut ? "≥ " : "") + integer(next[name] - moment[name]) : "";

/** @type {Column<Row>[]} */
const COLUMNS = [
  ["Time", ({ moment, notes }) => {
    const isChosen = String(moment.cut) === here().cut;
    const link = html(
      "a",
      { href: linkToCut(moment), "aria-current": isChosen && "true" },
      dayAndClock(moment.atMs),
    );
    return html("span", {}, link, notes && html("span.soft", {}, ` ${notes}`));
  }],
  ["Cut", ({ moment }) => String(moment.cut), "number"],
  ["Writes after it", untilNext("writes"), "number"],
  ["Deletes after it", untilNext("deletes"), "number"],
  ["Keys", ({ moment }) => integer(moment.keys), "number"],
];

/** @type {ArchiveTimeline | null} */
let shown = null;

export const archivePoll = new Poll(PERIODS_MS.archive, async (signal) => {
  update(find("#archive-range"), ...choices([...RANGES.keys()], rangeName()));
  shown = await get(`archive.json?${queryOf(here())}`, signal);
  show(shown);
}, (error) => {
  showNotes([error instanceof Refusal ? error.message : "The archive does not answer."]);
  find("#archive-chosen").hidden = true;
});

function rangeName() {
  const { length, end } = here();
  return [...RANGES].find(([, value]) => value === length && end === "")?.[0] ?? "";
}

/** @param {readonly string[]} notes */
function showNotes(notes) {
  update(find("#archive-notes"), ...notes.map((note) => html("p.notice.warn", {}, note)));
  find("#archive-notes").hidden = notes.length === 0;
}

/** @param {ArchiveTimeline | null} timeline null if the server has no archive */
function show(timeline) {
  for (const card of document.querySelectorAll("#archive > .card")) {
    card.toggleAttribute("hidden", timeline === null);
  }
  if (timeline === null) {
    return showNotes([
      "The server of this page has no archive. The timeline needs one that was started with --archive URL.",
    ]);
  }
  const { url, nowMs, first, last, points, problems } = timeline;
  showNotes(problems);
  const age = duration(Math.max(1000, nowMs - last.atMs));
  update(find("#archive-reach"), `${url} reaches from ${dayAndClock(first.atMs)} to ${age} ago`);
  drawTimeline();
  showChosen(timeline);
  const rows = points.map((moment, i) => ({
    moment,
    next: points[i + 1],
    notes: notesOn(moment, timeline),
  }));
  showTable("#moments", COLUMNS, rows.reverse(), "");
}

function drawTimeline() {
  const element = find("#timeline");
  if (shown !== null) update(element, ...timelineParts(shown, linkToCut, element.clientWidth));
}

/** @param {ArchiveMoment} moment @param {ArchiveTimeline} timeline */
function notesOn({ cut }, { marks, gaps }) {
  return [
    ...gaps.filter(({ after }) => after.cut === cut)
      .map(({ before, after, isBreak }) =>
        isBreak ? "after a break" : `after a gap of ${duration(after.atMs - before.atMs)}`
      ),
    ...marks.filter(({ moment }) => moment.cut === cut).map(({ name }) => `mark ${name}`),
  ].join(", ");
}

/** @param {ArchiveTimeline} timeline */
function showChosen({ chosen, points, nowMs }) {
  const card = find("#archive-chosen");
  if (chosen === undefined) {
    return update(
      card,
      html(
        "p.soft",
        {},
        "Choose a bar, a mark or a row. A bar or a row stands for the moment before its changes.",
      ),
    );
  }
  const { cut, atMs, keys } = chosen.moment;
  const shownMs = (points.at(-1)?.atMs ?? 0) - (points[0]?.atMs ?? 0);
  const lengthMs = Math.max(LENGTH_MS_MIN, Math.round(shownMs / ZOOM));
  const zoom = linkTo({ length: String(lengthMs), end: String(Math.round(atMs + lengthMs / 2)) });
  const facts = `cut ${cut}, ${count(keys, "key")}, ${duration(Math.max(1000, nowMs - atMs))} ago`;
  update(
    card,
    html(
      "div.heading",
      {},
      html("h2", {}, `${dayAndClock(atMs)} `, html("small", {}, facts)),
      html("a.button", { href: zoom }, "Zoom in"),
    ),
    html("p.notice.warn", {}, `This deletes every write that came after this moment. ${chosen.needs}`),
    snippet(
      "Go back to this moment. Add --dry-run to see what would change, or --only PREFIX for some keys",
      chosen.command,
    ),
  );
}

onButton(
  find("#archive-range"),
  ({ value }) => location.hash = linkTo({ length: RANGES.get(value) ?? "", end: "" }),
);
copyOnClick(find("#archive-chosen"));
new ResizeObserver(drawTimeline).observe(find("#timeline"));
