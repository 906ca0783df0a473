/** Integers, durations and sizes as people type them. */

import { assertEquals } from "@std/assert";
import { parseDuration, parseInteger, parseSize } from "../../../core/platform/quantities.ts";

function check(
  parse: (text: string) => number | undefined,
  accepted: Record<string, number>,
  refused: string[],
) {
  for (const [text, value] of Object.entries(accepted)) assertEquals(parse(text), value, text);
  for (const text of refused) assertEquals(parse(text), undefined, text);
}

Deno.test("integers", () => {
  const refused = ["", " ", "1,000", "1.5", "1 2", "9007199254740992"];
  check(parseInteger, { "0": 0, "-3": -3, " +007\r": 7, "9007199254740991": 2 ** 53 - 1 }, refused);
});

Deno.test("durations", () => {
  check(parseDuration, {
    "0s": 0,
    "0.2ms": 1,
    "1.1s": 1100,
    ".5S": 500,
    "5m": 300_000,
    " 5 min ": 300_000,
    "1h30m": 5_400_000,
    "1 hour 30 minutes": 5_400_000,
    "1d2h3m4s5ms": 93_784_005,
    "1w": 604_800_000,
    "1y": 31_536_000_000,
  }, ["", "30", "s", "-5s", "1h30", "1,5s", "1M", "1mo", "1m30m", "30s1h", "1e3s", "5s!", "1:30"]);
});

Deno.test("sizes", () => {
  check(
    parseSize,
    {
      "512B": 512,
      "1 byte": 1,
      "2kB": 2000,
      "64MiB": 2 ** 26,
      "64Mi": 2 ** 26,
      "1.5 gb": 1.5e9,
      "1TiB": 2 ** 40,
    },
    ["", "64", "64M", "-1KiB", "1,5GB", "MiB", "1MiB2KiB", "5s"],
  );
});
