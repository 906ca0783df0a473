/** Which charts there are, and the hour of measures that they show. */

/** @import { ClusterEvent, History, Measure } from "../api.ts" */
/** @import { Line, Unit } from "./chart.js" */
import { Chart } from "./chart.js";
import { choices, find, html, nodeLabel, onButton, update } from "./dom.js";
import { compact, latency, size } from "./format.js";
import { PERIODS_MS } from "./periods.js";
import { get, Poll } from "./poll.js";

/** @typedef {{ title: string, unit: Unit, variants: Record<string, Measure[]>, hasTotal?: boolean }} Spec */

/** @type {Unit} */
const LATENCY = { name: "inside the server", format: latency, least: 0.1 };
/** @type {Spec[]} */
const SPECS = [
  {
    title: "Throughput",
    unit: { name: "ops/s", format: compact, least: 4 },
    variants: { all: ["reads", "writes"], reads: ["reads"], writes: ["writes"] },
    hasTotal: true,
  },
  { title: "Latency p50", unit: LATENCY, variants: { p50: ["p50Ms"] } },
  { title: "Latency p99", unit: LATENCY, variants: { p99: ["p99Ms"] } },
  {
    title: "Errors",
    unit: { name: "failed ops/s", format: compact, least: 1 },
    variants: { errors: ["errors"] },
  },
  {
    title: "Replication lag",
    unit: { name: "records", format: compact, least: 4 },
    variants: { lag: ["lag"] },
  },
  {
    title: "Disk",
    unit: { name: "", format: size, least: 1000 },
    variants: { data: ["storedBytes"], free: ["freeBytes"] },
  },
];
const RANGES = new Map([["5 min", 300_000], ["15 min", 900_000], ["1 h", 3_600_000]]);
/** The server may still fill in this many of the latest steps. */
const OPEN_STEPS = 16;

/** @type {History | undefined} */
let history;
/** @type {readonly ClusterEvent[]} */
let events = [];
/** Until the user chooses, the shortest range that shows all that is known. @type {string | undefined} */
let chosenRange;

const panels = SPECS.map((spec) => {
  const names = Object.keys(spec.variants);
  const buttons = html("div.choice", { role: "group", "aria-label": spec.title });
  const plot = html("div.plot", { role: "img", "aria-label": `Chart: ${spec.title}` });
  const caption = html(
    "figcaption",
    {},
    html("h3", {}, spec.title),
    html("span.soft", {}, spec.unit.name),
    names.length > 1 && buttons,
  );
  find("#charts").append(html("figure", {}, caption, plot));
  const panel = { spec, buttons, chart: new Chart(plot, spec.unit), variant: names[0] ?? "" };
  onButton(buttons, ({ value }) => {
    panel.variant = value;
    draw();
  });
  return panel;
});

onButton(find("#range"), ({ value }) => {
  chosenRange = value;
  draw();
});

export const chartsPoll = new Poll(PERIODS_MS.history, async (signal) => {
  /** @type {History} */
  const recent = await get(`history.json?from=${Math.max(0, (history?.last ?? 0) - OPEN_STEPS)}`, signal);
  history = joined(history, recent);
  draw();
}, () => {
  // The server may come back with another past. The overview's poll tells the user.
  history = undefined;
});

/** @param {readonly ClusterEvent[]} latest */
export function markEvents(latest) {
  const marked = latest.filter(({ kind }) => kind !== "up" && kind !== "down");
  const isSame = JSON.stringify(marked) === JSON.stringify(events);
  events = marked;
  if (!isSame) draw();
}

/** The whole hour: the recent steps, and the older ones that the page has. @param {History | undefined} old @param {History} recent @returns {History} */
function joined(old, recent) {
  const nodes = recent.nodes.map((node) => {
    const before = old?.nodes.find(({ id }) => id === node.id)?.columns;
    const columns = Object.entries(node.columns).map(([measure, values]) => {
      const older = (/** @type {number} */ step) =>
        before?.[/** @type {Measure} */ (measure)][step - (old?.first ?? 0)] ?? null;
      return [measure, [
        ...Array.from({ length: recent.first - recent.oldest }, (_, i) => older(recent.oldest + i)),
        ...values,
      ]];
    });
    return { ...node, columns: Object.fromEntries(columns) };
  });
  return { ...recent, first: recent.oldest, nodes };
}

function draw() {
  if (history === undefined) return;
  const { first, last, stepMs } = history;
  const nodes = history.nodes.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const starts = nodes.map(({ columns }) => columns.reads.findIndex((value) => value !== null)).filter((at) =>
    at >= 0
  );
  const sinceMs = Math.min(...starts.map((at) => (first + at) * stepMs), ...events.map(({ atMs }) => atMs));
  const range = chosenRange ?? [...RANGES].find(([, ms]) => last * stepMs - ms <= sinceMs)?.[0] ?? "1 h";
  const steps = Math.min(last - first, (RANGES.get(range) ?? 0) / stepMs) + 1;
  const timesMs = Array.from({ length: steps }, (_, i) => (last - steps + 1 + i) * stepMs);
  update(find("#range"), ...choices([...RANGES.keys()], range));
  update(
    find("#legend"),
    ...nodes.map((node) => html("li", {}, nodeLabel(node))),
    html("li", {}, html("span.node.total", {}, "total")),
  );
  for (const { spec, buttons, chart, variant } of panels) {
    /** @type {Line[]} */
    const lines = nodes.map(({ name, color, columns }) => (
      {
        name,
        color,
        values: sumOf((spec.variants[variant] ?? []).map((measure) => columns[measure].slice(-steps))),
      }
    ));
    update(buttons, ...choices(Object.keys(spec.variants), variant));
    chart.show(timesMs, spec.hasTotal ? [totalOf(lines), ...lines] : lines, events);
  }
}

/** Step by step; null where no column has a value. @param {(number | null)[][]} columns */
function sumOf(columns) {
  return (columns[0] ?? []).map((_, i) => {
    const values = columns.flatMap((column) => column[i] ?? []);
    return values.length === 0 ? null : values.reduce((sum, value) => sum + value);
  });
}

/** It ends before the steps that some node has yet to report, where it would seem to drop. @param {Line[]} lines @returns {Line} */
function totalOf(lines) {
  const sums = sumOf(lines.map(({ values }) => values));
  const ends = lines.map(({ values }) => values.findLastIndex((value) => value !== null));
  const end = Math.min(...ends.filter((at) => at >= sums.length - 4));
  return { name: "total", color: undefined, values: sums.map((sum, i) => i <= end ? sum : null) };
}
