/** One chart over time, drawn by uPlot: a line for each node, marks for events, and the values under the pointer. */

/** @import UPlot from "uplot" */
/** @import { ClusterEvent } from "../api.ts" */
import { colorClass, html, nodeLabel, update } from "./dom.js";
import { clock } from "./format.js";

/** @typedef {{ name: string, format: (value: number) => string, least: number }} Unit `least` is the lowest top of the axis. */
/** @typedef {{ name: string, color: number | undefined, values: (number | null)[] }} Line A total has no colour. */

/** index.html loads the library before the modules. @type {typeof UPlot} */
const uPlot = Reflect.get(globalThis, "uPlot");

const HEIGHT = 136;
const FONT = "11px Inter, system-ui, sans-serif";
/** The tooltip names the events within this many pixels. */
const NEAR_PX = 8;
const GAP_PX = 14;

/** A canvas knows no style sheet, so an element resolves the colour. @param {string} className */
function colorOf(className) {
  const probe = document.body.appendChild(html(`i.probe.${className}`));
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

export class Chart {
  /** @type {UPlot | undefined} */
  #plot;
  /** The colours that the plot was made with. It is made again if they change. */
  #look = "";
  /** @type {{ timesMs: number[], lines: Line[], events: readonly ClusterEvent[] }} */
  #shown = { timesMs: [], lines: [], events: [] };
  #tooltip = html("div.tooltip", { hidden: "" });

  /** @param {HTMLElement} parent @param {Unit} unit */
  constructor(parent, unit) {
    this.parent = parent;
    this.unit = unit;
    new ResizeObserver(() => this.#draw()).observe(parent);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#draw());
  }

  /** @param {number[]} timesMs @param {Line[]} lines @param {readonly ClusterEvent[]} events */
  show(timesMs, lines, events) {
    this.#shown = { timesMs, lines, events };
    this.#draw();
  }

  #draw() {
    const { timesMs, lines } = this.#shown;
    const width = this.parent.clientWidth;
    if (width === 0 || timesMs.length === 0) return;
    /** @type {UPlot.AlignedData} */
    const data = [timesMs, ...lines.map(({ values }) => values)];
    const colors = lines.map(({ color }) => colorOf(color === undefined ? "total" : colorClass(color)));
    if (this.#plot !== undefined && this.#look === colors.join()) {
      if (this.#plot.width !== width) this.#plot.setSize({ width, height: HEIGHT });
      return this.#plot.setData(data);
    }
    this.#plot?.destroy();
    this.#look = colors.join();
    this.#plot = new uPlot(this.#options(width, colors), data, this.parent);
    this.#plot.over.append(this.#tooltip);
  }

  /** @param {number} width @param {string[]} colors @returns {UPlot.Options} */
  #options(width, colors) {
    const { format, least } = this.unit;
    const axis = { stroke: colorOf("soft"), font: FONT, ticks: { show: false }, gap: 7 };
    const series = colors.map((stroke, i) => {
      const isTotal = this.#shown.lines[i]?.color === undefined;
      const points = { show: false, size: 4, width: 0, fill: stroke, filter: lonePoints };
      return { stroke, width: isTotal ? 1 : 1.5, points, ...isTotal ? { fill: colorOf("wash") } : {} };
    });
    return {
      width,
      height: HEIGHT,
      ms: 1,
      padding: [10, 14, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 }, sync: { key: "charts" } },
      scales: { y: { range: (_plot, _min, max) => [0, Math.max(least, 1.08 * (max ?? 0))] } },
      axes: [
        {
          ...axis,
          size: 24,
          space: 56,
          grid: { show: false },
          incrs: [1, 2, 5, 10, 15, 30].map((minutes) => 60_000 * minutes),
          values: (_, times) => times.map((atMs) => clock(atMs).slice(0, 5)),
        },
        {
          ...axis,
          size: 56,
          space: 24,
          grid: { stroke: colorOf("grid"), width: 1 },
          values: (_, values) => values.map((value) => value === 0 ? "0" : format(value)),
        },
      ],
      series: [{}, ...series],
      hooks: { drawAxes: [(plot) => this.#mark(plot)], setCursor: [(plot) => this.#hover(plot)] },
    };
  }

  /** @param {UPlot} plot */
  #mark(plot) {
    const { ctx, bbox: { left, top, width, height } } = plot;
    const pixel = uPlot.pxRatio;
    const alarm = colorOf("bad");
    const plain = colorOf("faint");
    ctx.save();
    ctx.lineWidth = pixel;
    ctx.setLineDash([2 * pixel, 3 * pixel]);
    for (
      const { atMs, kind } of this.#shown.events.toSorted((a, b) =>
        Number(a.kind === "failover") - Number(b.kind === "failover")
      )
    ) {
      const x = Math.round(Math.min(left + width, plot.valToPos(atMs, "x", true))) + pixel % 2 / 2;
      if (x < left) continue;
      ctx.strokeStyle = ctx.fillStyle = kind === "failover" ? alarm : plain;
      ctx.globalAlpha = kind === "failover" ? 1 : 0.55;
      ctx.stroke(new Path2D(`M${x} ${top}v${height}`));
      ctx.fill(new Path2D(`M${x} ${top}l${-4 * pixel} ${-6 * pixel}h${8 * pixel}z`));
    }
    ctx.restore();
  }

  /** The cursor moves in all charts, and the one under the pointer has the tooltip. @param {UPlot} plot */
  #hover(plot) {
    const { idx, left = -1 } = plot.cursor;
    const { timesMs, lines, events } = this.#shown;
    const atMs = timesMs[idx ?? -1];
    this.#tooltip.hidden = atMs === undefined || left < 0;
    if (atMs === undefined) return;
    const rows = lines.map(({ name, color, values }) => {
      const value = values[idx ?? -1] ?? null;
      const label = color === undefined ? html("span.node.total", {}, name) : nodeLabel({ name, color });
      return html("div", {}, label, html("b", {}, value === null ? "–" : this.unit.format(value)));
    });
    const near = events.filter((event) => Math.abs(plot.valToPos(event.atMs, "x") - left) <= NEAR_PX).slice(
      0,
      4,
    );
    update(
      this.#tooltip,
      html("p.soft", {}, clock(atMs)),
      ...rows,
      ...near.map(({ kind, text }) => html(`p.note.${kind}`, {}, text)),
    );
    // To the right of the pointer, or else to its left, and always inside the window.
    const width = this.#tooltip.offsetWidth;
    const origin = plot.over.getBoundingClientRect().left;
    const fits = origin + left + GAP_PX + width < document.documentElement.clientWidth - GAP_PX;
    this.#tooltip.style.left = `${fits ? left + GAP_PX : Math.max(GAP_PX - origin, left - GAP_PX - width)}px`;
  }
}

/** A value without neighbours is part of no line, so it needs a dot. @param {UPlot} plot @param {number} series */
function lonePoints(plot, series) {
  const values = Array.from(plot.data[series] ?? [], (value) => value ?? undefined);
  return [...values.keys()].filter((i) =>
    values[i] !== undefined && (values[i - 1] ?? values[i + 1]) === undefined
  );
}
