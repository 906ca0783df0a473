/** Rounding does not move a vector away from itself. */

import { assert, assertEquals } from "@std/assert";
import { vectorOf } from "../../../core/keyspace/search/index/elements.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { Slots } from "./slots.ts";

const ELEMENT_BYTES = { FLOAT32: 4, FLOAT64: 8, FLOAT16: 2, BFLOAT16: 2, INT8: 1, UINT8: 1 };

Deno.test("the cosine distance of a vector from itself is 0", () => {
  for (const [type, bytes] of Object.entries(ELEMENT_BYTES)) {
    for (const dimensions of [3, 8, 384]) {
      const shape = `TYPE ${type} DIM ${dimensions} DISTANCE_METRIC COSINE`;
      const slots = new Slots(`ON JSON SCHEMA $.v AS v VECTOR FLAT 6 ${shape}`, 2);
      const vectors = Array.from(
        { length: 12 },
        (_, i) => Array.from({ length: dimensions }, (_, j) => 1 + (i + 3) ** 2 * (j + 5) ** 3 % 113),
      );
      vectors.forEach((v, i) => slots.put(`k${i}`, JSON.stringify({ v })));
      for (const [i, vector] of vectors.entries()) {
        const unscaled = vectorOf({ ...slots.definition.fields[0]!.vector!, metric: "L2" }, vector)!;
        const blob = readBinary(unscaled.bytes.subarray(0, bytes * dimensions));
        const search = (query: string) =>
          slots.run("search", query, "PARAMS", "2", "q", blob, ..."SORTBY d RETURN 1 d DIALECT 2".split(" "));
        const nearest = search("*=>[KNN 10 @v $q AS d]");
        assertEquals(nearest[nearest.indexOf(`k${i}`) + 1], ["d", "0"], shape);
        assertEquals(nearest[2], ["d", "0"], shape);
        assert(Number((nearest.at(-1) as string[])[1]) > 0, shape);
        assert(search("@v:[VECTOR_RANGE 0 $q]=>{$yield_distance_as: d}").includes(`k${i}`), shape);
      }
    }
  }
});
