/** Geo commands. They have keys of their own: Redis' position of a score that no point has is undefined. */

import type { Dice, Words } from "../dice.ts";
import { type Case, type Family, type Sequence, unordered } from "../family.ts";
import { type Resp, show } from "../resp.ts";

const UNITS = { m: 1, KM: 1000, ft: 0.3048, mi: 1609.34 };

/** Places within `spread` degrees of a center, and searches of about that size. */
class Region {
  readonly #center: [number, number];
  readonly #spread: number;

  constructor(private readonly d: Dice) {
    this.#center = [d.chance(0.1) ? 179.99 : d.int(-179, 179), d.int(-55, 55)];
    this.#spread = d.pick([0.001, 0.05, 1, 8]);
  }

  point(): Words {
    const [longitude, latitude] = this.#center.map((at) =>
      at + this.#spread * (this.d.int(-1e6, 1e6) / 1e6 + 1e-7)
    );
    return [(longitude! + 540) % 360 - 180, latitude!];
  }

  /** Now and then no point. */
  center(): Words {
    return this.d.chance(0.04) ? [this.d.float(), this.d.pick([86, -90, "x"])] : this.point();
  }

  member(): string {
    return `p${this.d.below(12)}`;
  }

  /** Lengths, and their unit. */
  lengths(count: number): Words {
    const { d } = this;
    const [unit, meters] = d.pick(Object.entries(UNITS));
    const length = () => d.chance(0.03) ? d.pick([-1, 0, "x"]) : this.#spread * d.int(1, 200_000) / meters;
    return [...d.repeat(count, count, () => [length()]), d.chance(0.02) ? "yards" : unit];
  }

  /** The options of GEOSEARCH; now and then one too few or too many. */
  search(): Words {
    const { d } = this;
    const some = (draw: () => Words) => d.chance(0.95) ? draw() : d.repeat(0, 2, draw);
    return [
      ...some(() => d.chance(0.5) ? ["frommember", this.member()] : ["FROMLONLAT", ...this.center()]),
      ...some(() => d.chance(0.5) ? ["byradius", ...this.lengths(1)] : ["BYBOX", ...this.lengths(2)]),
    ];
  }

  radius(suffix: string): Words {
    const from = this.d.chance(0.5)
      ? [`georadius${suffix}`, "geo", ...this.center()]
      : [`georadiusbymember${suffix}`, "geo", this.member()];
    return [...from, ...this.lengths(1)];
  }
}

/** Which members ANY returns, and the order without ASC, DESC or COUNT, are not specified. */
function searched(d: Dice, words: Words): Words | Case {
  const details = d.options(3, "withdist", "WITHHASH", "withcoord");
  if (d.chance(0.3)) return unordered([...words, ...details, ...d.options(1, "any", ["count", 1000, "any"])]);
  const order = d.pick([["asc"], ["DESC"], ["count", d.integer(0, 5), ...d.maybe("desc")]]);
  return { words: [...words, ...details, ...order], agree: differByOneSwap };
}

/** Now and then two points fall into one cell. They are equally far, so either may come first. */
function differByOneSwap({ items: ours = [] }: Resp, { items: theirs = [] }: Resp): boolean {
  const a = ours.map(show);
  const b = theirs.map(show);
  const at = a.findIndex((item, i) => item !== b[i]);
  return at >= 0 && at + 1 < a.length && a.toSpliced(at, 2, a[at + 1]!, a[at]!).join() === b.join();
}

function visit(d: Dice): Sequence {
  const region = new Region(d);
  const places = Array.from({ length: d.size(0, 10, 10, 300) }, (_, i) => [...region.point(), `p${i}`]);
  const members = () => d.repeat(0, 3, () => region.member());
  const stored = () => d.options(1, ["count", 3], ["count", 2, "desc"], "withdist");
  return {
    steps: [
      ["geoadd", "geo", ...places.flat()],
      ["geoadd", "geo", ...d.options(2, "nx", "XX", "ch"), ...region.center(), region.member()],
      [d.pick(["geopos", "geohash"]), d.chance(0.1) ? d.key("string") : "geo", ...members()],
      ["geodist", "geo", region.member(), region.member(), ...d.options(2, "km", "MI", "ft")],
      searched(d, ["geosearch", "geo", ...region.search()]),
      searched(d, region.radius(d.pick(["", "_ro"]))),
      ["geosearchstore", "found", "geo", ...region.search(), ...stored()],
      [...region.radius(d.chance(0.9) ? "" : "_ro"), "store", "found", ...stored()],
      ["zrange", "found", 0, -1, "withscores"],
      // The last bits of a distance depend on the library's sine, so only the order is compared.
      ["geosearchstore", "found", "geo", ...region.search(), "storedist"],
      [...region.radius(""), "STOREDIST", "found"],
      ["zrange", "found", 0, -1],
      ["del", "geo", "found"],
    ],
  };
}

export default { generators: [visit] } satisfies Family;
