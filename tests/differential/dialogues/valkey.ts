/** The commands and options that only Valkey has. */

import { Dice } from "../dice.ts";
import { unordered } from "../family.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";
import { expand } from "./conditions.ts";

const TRIANGLE = "bypolygon 3 0 0 4 0 2 4";
const POLYGONS = 40;

/** Each starts without the keys `k` and `to`. */
const CASES = [
  "{set k a,set to a,hset k a b}; delifeq k {a,b}; exists k",
  "hset {k,to} f old; hsetex k {nx,xx,xx xx,nx xx} {,fnx,fxx} fields 1 f new; hgetall k",
  "set {k,to} foobar; bitcount k {1,-1,9,x}",
  "zadd k 1 a 2 b; zscan k 0 {noscores,match a noscores,novalues}",
  "hset k f v; hscan k 0 noscores",
  `geoadd k 1 1 a 2 2 b 3.1 1 c 5 5 d; geosearch k ${TRIANGLE} {asc,desc count 2} {,withdist withhash}`,
  `geoadd k 1 1 a; geosearch k {frommember a,fromlonlat 1 1,byradius 1 m} ${TRIANGLE}`,
  `geoadd k 1 1 a; geosearch k ${TRIANGLE} {frommember a,fromlonlat 1 1,bybox 1 1 m}`,
  "geoadd k 1 1 a; geosearch k bypolygon {2,x,4,-3,3} 0 0 4 0 2 {4,400}",
  `geoadd k 1 1 a 2 2 b 5 5 d; geosearchstore to k ${TRIANGLE}; zrange to 0 -1 withscores`,
];

/** Their corners come in any order, so that edges cross. */
async function drawnPolygons(ask: Ask): Promise<void> {
  const dice = new Dice(1);
  const point = () => [dice.int(1000, 3000) / 100, dice.int(4000, 6000) / 100];
  await ask(["geoadd", "places", ...Array.from({ length: 60 }, (_, i) => [...point(), `p${i}`]).flat()]);
  for (let i = 0; i < POLYGONS; i++) {
    const count = dice.int(3, 7);
    await ask(
      unordered(["geosearch", "places", "bypolygon", count, ...dice.repeat(count, count, point), "withdist"]),
    );
  }
}

export const VALKEY_ONLY: Dialogue = {
  name: "valkey",
  isOfValkey: true,
  async play(ask) {
    for (const text of CASES.flatMap(expand)) await say(ask, `del k to; ${text}`);
    await drawnPolygons(ask);
  },
};
