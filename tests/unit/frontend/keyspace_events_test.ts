/** CONFIG SET notify-keyspace-events, with a master that is slow or absent. */

import { assertEquals } from "@std/assert";
import { FrontWorld, settled } from "./front_world.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Ring } from "../../../core/ring/ring.ts";

/** A front end whose calls to the master wait until the test ends them. */
async function withSlowMaster() {
  const world = await FrontWorld.start();
  const client = world.connect();
  const events = world.keyspaceEvents;
  const calls: ({ classes: string } & PromiseWithResolvers<Ring>)[] = [];
  const first = { version: 1, keyspaceEvents: "gK" } as Ring;
  let ring = first;
  events.adopt(ring);
  Object.assign(world.frontEnd.accounts.anonymous!.client, {
    ring: () => Promise.resolve(first),
    admin: {
      setKeyspaceEvents(classes: string) {
        calls.push({ classes, ...Promise.withResolvers<Ring>() });
        return calls.at(-1)!.promise;
      },
    },
  });
  return {
    client,
    events,
    calls,
    stored: () => ring.keyspaceEvents,
    store: (keyspaceEvents: string) => ring = { ...ring, version: ring.version + 1, keyspaceEvents },
    async set(classes: string) {
      const early = await client.ask(`config set notify-keyspace-events ${classes}`);
      await world.clock.advance(1000);
      assertEquals(early + await client.ask(), "+OK");
    },
  };
}

Deno.test("the value can be set without a master", async () => {
  const { client, events, calls } = await withSlowMaster();
  await client.ask("config set notify-keyspace-events xE");
  calls[0]!.reject(new KvError("unavailable", "no active master answers"));
  assertEquals([await client.ask(), events.text], ["+OK", "xE"]);
});

Deno.test("the value that seems to hold goes to the master too, and is accepted without its reply", async () => {
  const { events, calls, set } = await withSlowMaster();
  await set("gK");
  assertEquals(events.text, "gK");
  assertEquals(calls.map(({ classes }) => classes), ["gK"]);
});

Deno.test("a change that is stored late does not undo a later one", async () => {
  for (const last of ["zE", "gK"]) {
    const { events, calls, set, store, stored } = await withSlowMaster();
    for (const classes of ["xE", "lE", last]) await set(classes);
    while (calls.length > 0) {
      const newest = calls.pop()!;
      newest.resolve(store(newest.classes));
      await settled();
      assertEquals(events.text, last);
    }
    assertEquals(stored(), last);
  }
});

Deno.test("after a failed call, only the newest waiting change is sent", async () => {
  const { calls, set } = await withSlowMaster();
  for (const classes of ["xE", "lE", "zE"]) await set(classes);
  calls[0]!.reject(new KvError("unavailable", "no active master answers"));
  await settled();
  assertEquals(calls.map(({ classes }) => classes), ["xE", "zE"]);
});

Deno.test("the master's reply does not undo a later change by another front end", async () => {
  const { client, events, calls, store } = await withSlowMaster();
  await client.ask("config set notify-keyspace-events xE");
  const reply = store("xE");
  events.adopt(store("zE"));
  calls[0]!.resolve(reply);
  assertEquals([await client.ask(), events.text], ["+OK", "zE"]);
});
