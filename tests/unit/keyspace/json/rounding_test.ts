/** A client's floats are rounded as in Redis, and stored floats never change. */

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { floatText } from "../../../../core/keyspace/json/numbers.ts";
import { roundedAsInRedis, spelledForRedis } from "../../../../core/keyspace/json/rounding.ts";
import { JSON_TYPE, jsonCallForRedis } from "../../../../core/keyspace/modules/json.ts";
import type { SeededRandom } from "../../../sim/world/random.ts";
import { fuzz } from "../../fuzz.ts";
import { MemoryKeyspace } from "../memory.ts";

/** A float that Redis does not round to the nearest double, and what it prints for it. */
const GIVEN = "1798796453715.5261";
const STORED = "1798796453715.526";

/** The canonical text of a random double. Half are of an everyday size. */
function randomFloat(random: SeededRandom): string {
  const power = random.chance(0.5) ? random.below(60) - 20 : random.below(2098) - 1074;
  const mantissa = 1 + random.below(2 ** 26) / 2 ** 26 + random.below(2 ** 26) / 2 ** 52;
  return floatText(random.pick([1, -1]) * mantissa * 2 ** power);
}

function randomDocument(random: SeededRandom, floats: number): string {
  return `{"text":"\\"${GIVEN}","floats":[${Array.from({ length: floats }, () => randomFloat(random))}]}`;
}

Deno.test("JSON: a float keeps the digits that fit into 64 bits, and is then scaled", () => {
  assertEquals(roundedAsInRedis(GIVEN), Number(STORED));
  assertEquals(roundedAsInRedis(`-0.000${"1".repeat(40)}E+2`), -Number("1".repeat(20)) / 1e21);
  assertEquals(roundedAsInRedis(`0.${"7".repeat(40)}`), Number("7".repeat(19)) / 1e19);
  assertEquals(roundedAsInRedis("7".repeat(60)), Number("7".repeat(19)) * 1e41);
  assertEquals(roundedAsInRedis("123e-310"), 123 / 1e308 / 100);
  assertEquals(roundedAsInRedis(`1e-${"9".repeat(400)}`), 0);
  assertEquals(roundedAsInRedis("0e999"), 0);
  assertEquals(roundedAsInRedis("1e309"), Infinity);
});

Deno.test("JSON: every command rounds a client's floats as Redis does", () => {
  const writes = [
    `json.set k $ [${GIVEN}]`,
    `json.set k $[0] ${GIVEN}`,
    `json.mset k $[0] ${GIVEN}`,
    `json.merge k $[0] ${GIVEN}`,
    `json.arrinsert k $ 0 ${GIVEN}`,
    `json.numincrby k $[0] ${GIVEN}`,
  ];
  for (const write of writes) {
    const kv = new MemoryKeyspace();
    kv.call("json.set k $ [0]");
    kv.call(write);
    assertEquals(kv.call("json.get k $[0]"), `[${STORED}]`, write);
    assertEquals(kv.call(`json.arrindex k . ${GIVEN}`), 0);
  }
});

Deno.test("JSON: copies and edits never change a stored float", () =>
  fuzz(20, (random) => {
    const kv = new MemoryKeyspace();
    const text = randomDocument(random, random.pick([50, 1000]));
    kv.call(...JSON_TYPE.writeCalls("k", [text])[0]!);
    const edits = ["json.set k $.a [1]", 'json.merge k $ {"b":1}', "json.arrinsert k $.floats 0 1"];
    const undoings = ["json.del k $.b", "json.del k $.a", "json.arrpop k $.floats 0"];
    for (const call of [...edits, ...undoings, "copy k copied", "rename copied renamed"]) kv.call(call);
    kv.call("restore", "restored", "0", kv.call("dump k") as string);
    for (const key of ["k", "renamed", "restored"]) assertEquals(kv.call("json.get", key), text, key);
  }));

Deno.test("JSON: each double that a Redis can hold is spelled so that it gets that double", () =>
  fuzz(5000, (random) => {
    const held = roundedAsInRedis(randomFloat(random));
    const spelled = spelledForRedis(floatText(held));
    assertMatch(spelled, /[.e]/);
    assertEquals(roundedAsInRedis(spelled), held);
  }));

Deno.test("JSON: the search for a spelling skips no neighboring double", () => {
  for (const held of [-3.1457419858652333e-273, 3.1612223597985493e-80, 1.8454407481396898e205]) {
    assertEquals(roundedAsInRedis(spelledForRedis(floatText(held))), held);
  }
});

Deno.test("JSON: a document that is exported to a Redis compares as equal, and another float does not", () =>
  fuzz(20, (random) => {
    const text = randomDocument(random, 500);
    const call = jsonCallForRedis(JSON_TYPE.writeCalls("k", [text])[0]!);
    assert(!call.includes("EXACT"));
    const redis = new MemoryKeyspace();
    redis.call(...call);
    assertEquals(redis.call("json.get k .text"), `"\\"${GIVEN}"`);
    assertEquals(JSON_TYPE.comparable([redis.call("json.get k") as string]), JSON_TYPE.comparable([text]));
    assertNotEquals(JSON_TYPE.comparable(["0.30000000000000004"]), JSON_TYPE.comparable(["0.3"]));
  }));
