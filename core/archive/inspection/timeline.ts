/** An overview of an archive in a few moments, for `kv archive list` and the console. */

import { holesIn, lostEnds, lostParts } from "./holes.ts";
import type { Moment } from "../format/log.ts";
import type { Catalog, Gap, MarkedMoment } from "../reading/catalog.ts";

/** So many headers are read for each point that is shown, and so many at once. */
const PROBES_PER_POINT = 3;
const PROBES_AT_ONCE = 8;

export interface Timeline {
  readonly url: string;
  readonly clusterId: string;
  readonly isEncrypted: boolean;
  /** Of the whole archive. */
  readonly first: Moment;
  readonly last: Moment;
  /** Oldest first. The moments of all marks and gaps are among them. */
  readonly points: readonly Moment[];
  readonly marks: readonly MarkedMoment[];
  readonly gaps: readonly Gap[];
  /** What is missing or damaged, as far as headers and listings show. */
  readonly problems: readonly string[];
  /** No earlier log object was looked for. */
  readonly checkedFrom: number;
}

export interface Window {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Bounds the work. */
export interface Detail {
  /** Marks and gaps may add more. */
  readonly pointsMax: number;
  /** So many of the window's newest log objects are looked for. */
  readonly checkedObjectsMax: number;
}

/** The moments at which the window begins and ends, or the nearest ones outside it. */
export async function momentsAround(
  catalog: Catalog,
  { fromMs, untilMs }: Window,
): Promise<[Moment, Moment]> {
  const start = await catalog.around(fromMs);
  const end = await catalog.around(untilMs);
  return [start.before ?? start.after!, end.before?.atMs === untilMs ? end.before : end.after ?? end.before!];
}

/** The points lie closer where much was written or deleted, so that a burst stands out with the cut before it. */
export async function timelineOf(
  catalog: Catalog,
  window: Window,
  { pointsMax, checkedObjectsMax }: Detail,
): Promise<Timeline> {
  const [from, to] = await momentsAround(catalog, window);
  const events = await catalog.events(from);
  const marks = events.marks.filter(({ cut }) => cut <= to.cut);
  const gaps = events.gaps.filter(({ after }) => after.cut <= to.cut);
  const pinned = [
    from,
    to,
    ...marks.map(({ moment }) => moment),
    ...gaps.flatMap(({ before, after }) => [before, after]),
  ];
  const weight = weightWithin(from, to);
  const probed = await probe(catalog, inOrder(pinned), weight, PROBES_PER_POINT * pointsMax);
  const checkedFrom = Math.max(from.cut, to.cut - checkedObjectsMax);
  const holes = await holesIn(catalog, checkedFrom, to.cut);
  const others = events.losses.filter((loss) => !holes.some(({ object }) => object === loss.object));
  return {
    url: catalog.archive.store.url,
    clusterId: catalog.head.clusterId,
    isEncrypted: catalog.archive.keys.isEncrypted,
    first: await catalog.first(),
    last: catalog.last,
    points: thinned(probed, new Set(pinned.map(({ cut }) => cut)), weight, pointsMax),
    marks,
    gaps,
    problems: [...await lostEnds(catalog), ...await lostParts(catalog), ...holes, ...others].map((
      { message },
    ) => message),
    checkedFrom,
  };
}

/** How much lies between two moments. */
type Weight = (a: Moment, b: Moment) => number;

/** Adds up the shares that a span has of the window's time, writes and deletes. */
function weightWithin(from: Moment, to: Moment): Weight {
  const measures = ["atMs", "writes", "deletes"] as const;
  return (a, b) =>
    measures.reduce((sum, name) => sum + (b[name] - a[name]) / Math.max(1, to[name] - from[name]), 0);
}

function inOrder(moments: readonly Moment[]): Moment[] {
  return [...new Map(moments.map((moment) => [moment.cut, moment])).values()].sort((a, b) => a.cut - b.cut);
}

/** Halves the heaviest spans, again and again. */
async function probe(catalog: Catalog, points: Moment[], weight: Weight, probes: number): Promise<Moment[]> {
  /** By a point's cut: through which object there is no later cut. */
  const searched = new Map<number, number>();
  const lowOf = ({ cut }: Moment) => searched.get(cut) ?? cut;
  while (probes > 0) {
    const spans = points.slice(1).map((b, i) => ({ a: points[i]!, b })).filter(({ a, b }) =>
      lowOf(a) + 1 < b.cut
    )
      .sort((x, y) => weight(y.a, y.b) - weight(x.a, x.b));
    if (spans.length === 0) break;
    const least = weight(spans[0]!.a, spans[0]!.b) / 2;
    const heaviest = spans.slice(0, PROBES_AT_ONCE).filter(({ a, b }) => weight(a, b) >= least);
    probes -= heaviest.length;
    const found = await Promise.all(heaviest.map(async ({ a, b }) => {
      const middle = Math.floor((lowOf(a) + b.cut) / 2);
      const moment = (await catalog.headerFrom(middle, lowOf(a)))?.moment ?? a;
      searched.set(moment.cut, middle);
      return moment;
    }));
    points = inOrder([...points, ...found]);
  }
  return points;
}

/** Drops the points that separate the lightest spans. */
function thinned(points: Moment[], pinned: ReadonlySet<number>, weight: Weight, pointsMax: number): Moment[] {
  const kept = [...points];
  while (kept.length > Math.max(pointsMax, pinned.size)) {
    const costs = kept.map(({ cut }, i) => pinned.has(cut) ? Infinity : weight(kept[i - 1]!, kept[i + 1]!));
    kept.splice(costs.indexOf(costs.reduce((a, b) => Math.min(a, b))), 1);
  }
  return kept;
}
