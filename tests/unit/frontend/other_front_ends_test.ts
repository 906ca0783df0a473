/** A command that changes something at all front ends reports success only if all have confirmed it. */

import { assertEquals, assertMatch } from "@std/assert";
import { tryAgain } from "../../../core/router/errors.ts";
import type { Attendance } from "../../../proto/gen/kv/v1/redis.ts";
import { Answer } from "../../../proto/gen/kv/v1/survey.ts";
import { FrontWorld } from "./front_world.ts";

const CHANGES = ["client pause 0", "client unpause", "config set timeout 900"];
const COUNTS = ["client kill type pubsub", "client kill id 999", "client unblock 999"];

/** A user's router at the front end `far`. Without items, it has not answered. */
function routerOf(user: string, items?: string[]): Attendance {
  const answer = items && Answer.encode({ lines: [], lineCount: 0, tap: "", result: { items } }).finish();
  return { frontEnd: "far", address: "far:6379", user, answer };
}

async function amongOthers(survey: FrontWorld["survey"]) {
  const world = await FrontWorld.start();
  Object.assign(world.frontEnd.world, { asksOthers: true });
  world.survey = survey;
  return { world, client: world.connect() };
}

Deno.test("other front ends: one that is silent makes the outcome unknown", async () => {
  const { client } = await amongOthers(() => Promise.resolve([routerOf("default")]));
  for (const command of [...CHANGES, ...COUNTS]) {
    assertMatch(await client.ask(command), /^-UNKNOWN .*far:6379 has not confirmed/, command);
  }
  assertMatch(await client.ask("config get timeout"), /900/);
  assertMatch(await client.ask("client list"), /^\$\d+ id=/);
});

Deno.test("other front ends: the outcome is unknown if they cannot be asked", async () => {
  const refused = await amongOthers(() => Promise.reject(tryAgain("slot 0 has no owner")));
  assertMatch(await refused.client.ask("client pause 0"), /^-UNKNOWN .*slot 0 has no owner/);
  const { world, client } = await amongOthers(() => new Promise(() => {}));
  assertEquals(await client.ask("client kill type pubsub"), "");
  world.clock.advance(2000);
  assertMatch(await client.ask(), /^-UNKNOWN .*slot 0 does not reply/);
});

Deno.test("other front ends: any router confirms a change, but each answers for its own clients", async () => {
  const { client } = await amongOthers(() =>
    Promise.resolve([routerOf("default", ["999"]), routerOf("ann")])
  );
  for (const command of CHANGES) assertEquals(await client.ask(command), "+OK", command);
  assertEquals(await client.ask("client kill id 999"), ":1");
  assertMatch(await client.ask("client kill type pubsub"), /^-UNKNOWN/);
});

Deno.test("other front ends: a front end does not wait for its own routers", async () => {
  const { world, client } = await amongOthers(() => Promise.resolve([own]));
  const own: Attendance = { ...routerOf("default"), frontEnd: world.frontEnd.id };
  assertEquals(await client.ask("client kill type pubsub"), ":0");
});
