/** The values of expressions at their edges: nulls, texts that spell numbers, times, and rounding. */

import { assertEquals, assertThrows } from "@std/assert";
import { hash, Slots } from "./slots.ts";

function valueOf(expression: string): unknown {
  const slots = new Slots("SCHEMA n NUMERIC");
  slots.put("a", hash({ n: 3 }));
  return (slots.run("aggregate", "*", "LOAD", "1", "n", "APPLY", expression, "AS", "r")[1] as unknown[])[3];
}

function check(cases: Record<string, string | null>): void {
  for (const [expression, value] of Object.entries(cases)) {
    assertEquals(valueOf(expression), value, expression);
  }
}

/** The keys that each filter admits. */
function checkFilters(
  schema: string,
  documents: Record<string, object>,
  cases: Record<string, string>,
): void {
  const on = schema.startsWith("$") ? "JSON" : "HASH";
  for (const [filter, keys] of Object.entries(cases)) {
    const slots = new Slots(["ON", on, "FILTER", filter, "SCHEMA", ...schema.split(" ")]);
    for (const [key, fields] of Object.entries(documents)) {
      slots.put(key, on === "JSON" ? JSON.stringify(fields) : hash({ ...fields }));
    }
    assertEquals(slots.keys("*").join(" "), keys, filter);
  }
}

Deno.test("a filter gets a hash's NUMERIC field as text", () => {
  checkFilters(
    "code NUMERIC",
    { a: { code: "4711" }, b: { code: "0" }, c: { code: "047" } },
    {
      'startswith(@code, "47")': "a",
      "strlen(@code) == 3": "c",
      "@code": "a b c",
      "@code && 1": "a b c",
      "!(!@code)": "a b c",
      '@code != "47"': "a b c",
      "@code == 47": "c",
      "@code > 100": "a",
      "@code - 47": "a b",
    },
  );
});

Deno.test("a filter takes a NUMERIC field for a text beside a field and under a negation, and for a number as a position", () => {
  const documents = { a: { low: 9, high: 10, cap: 10 }, b: { low: 0, high: 0, cap: 0 }, c: { cap: 1 } };
  checkFilters("low NUMERIC high NUMERIC", documents, {
    "@low > @high": "a",
    "@low > @cap": "a",
    "to_number(@low) < to_number(@high)": "a",
    "!@low": "",
    "!(@low || @high)": "c",
    'substr("xy", @low, 1) == "x"': "b",
  });
});

Deno.test("a null exists, and is less than every number", () => {
  const documents = { a: { n: null }, b: { n: -5 }, c: {} };
  checkFilters("$.n AS n NUMERIC", documents, { "exists(@n)": "a b", "@n < -9": "a", "@n >= -9": "b" });
  for (const count of [1, 3]) {
    const slots = new Slots("ON JSON SCHEMA $.n AS n NUMERIC", count);
    for (const [key, document] of Object.entries(documents)) slots.put(key, JSON.stringify(document));
    const rows = (stages: string) => slots.run("aggregate", "*", ...stages.split(" ")).slice(1);
    assertEquals(rows("LOAD 2 __key n FILTER !exists(@n)"), [["__key", "c"]]);
    assertEquals(rows("GROUPBY 1 @n FILTER exists(@n)&&@n<-9"), [["n", null]]);
  }
  check({ "exists(lower(@n))": "1", "exists((@n))": "1" });
});

Deno.test("a number may follow blanks, and nan is one only in calculations", () => {
  check({ 'to_number("  7")': "7", '" 7" * @n': "21", 'to_number("NaN")': "nan", '"Nan" == @n': "0" });
  assertThrows(() => valueOf('to_number("7 ")'), Error, "cannot convert");
  assertThrows(() => valueOf('to_number(" ")'), Error, "cannot convert");
});

Deno.test("an exact half at the twelfth digit rounds to even", () => {
  check({
    "1234567890.125": "1234567890.12",
    "-1234567890.625": "-1234567890.62",
    "1234567890.375": "1234567890.38",
    "1234567890.1250002": "1234567890.13",
    "100000000000.5": "100000000000",
    "999999999999.5": "1e+12",
    "1 / 262144": "3.81469726562e-06",
    "0.001": "0.001",
  });
});

Deno.test("timefmt takes times before 1970, and all letters of strftime", () => {
  check({
    'timefmt(-14182940, "%F %T %j")': "1969-07-20 20:17:40 201",
    "timefmt(-1.5)": "1969-12-31T23:59:59Z",
    "year(-0.5)": null,
    'timefmt(0, "")': null,
    'timefmt(1609459200, "%G-W%V-%u %U %W %g %C %w")': "2020-W53-5 00 00 20 20 5",
    'timefmt(1609506300, "%I:%M %p|%l%P|%e|%-d|%_m|%^b|%5y")': "01:05 PM| 1pm| 1|1| 1|JAN|00021",
    'timefmt(0, "%c|%D|%R|%r|%z|%Z")': "Thu Jan  1 00:00:00 1970|01/01/70|00:00|12:00:00 AM|+0000|GMT",
    'timefmt(0, "%%d %Q %")': "%d %Q %",
  });
});
