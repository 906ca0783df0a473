/** CONFIG SET notify-keyspace-events, with a master that is slow or absent. */

import { assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, settled } from "./front_world.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Ring } from "../../../core/ring/ring.ts";

const NO_MASTER = new KvError("unavailable", "no active master answers");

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
    clock: world.clock,
    /** Sends each value on a connection of its own, and returns the connections. */
    async send(...values: string[]) {
      const clients = values.map(() => world.connect());
      for (const [i, each] of clients.entries()) {
        await each.ask(`config set notify-keyspace-events ${values[i]}`);
      }
      return clients;
    },
    stored: () => ring.keyspaceEvents,
    store: (keyspaceEvents: string) => ring = { ...ring, version: ring.version + 1, keyspaceEvents },
    async set(classes: string) {
      const early = await client.ask(`config set notify-keyspace-events ${classes}`);
      await world.clock.advance(1000);
      assertEquals(early + await client.ask(), "+OK");
    },
  };
}

Deno.test("a new value is not confirmed, and does not hold, unless a master stores it", async () => {
  const { client, events, calls, clock } = await withSlowMaster();
  const early = await client.ask("config set notify-keyspace-events xE");
  await clock.advance(1000);
  assertEquals(early + await client.ask(), "");
  calls[0]!.reject(NO_MASTER);
  assertMatch(await client.ask(), /^-.*no active master/);
  assertEquals(events.text, "gK");
});

Deno.test("the value that seems to hold goes to the master too, and is accepted without its reply", async () => {
  const { events, calls, set } = await withSlowMaster();
  await set("gK");
  assertEquals(events.text, "gK");
  assertEquals(calls.map(({ classes }) => classes), ["gK"]);
});

Deno.test("a change that is stored late does not undo a later one", async () => {
  for (const last of ["zE", "gK"]) {
    const { events, calls, send, store, stored } = await withSlowMaster();
    const clients = await send("xE", "lE", last);
    while (calls.length > 0) {
      const newest = calls.pop()!;
      newest.resolve(store(newest.classes));
      await settled();
    }
    for (const client of clients) assertEquals(await client.ask(), "+OK");
    assertEquals([stored(), events.text], [last, last]);
  }
});

Deno.test("after a failed call, only the newest waiting change is sent, and the others share its outcome", async () => {
  const { calls, send } = await withSlowMaster();
  const clients = await send("xE", "lE", "zE");
  calls[0]!.reject(NO_MASTER);
  await settled();
  assertEquals(calls.map(({ classes }) => classes), ["xE", "zE"]);
  calls[1]!.reject(NO_MASTER);
  for (const client of clients) assertMatch(await client.ask(), /^-.*no active master/);
});

Deno.test("the master's reply does not undo a later change by another front end", async () => {
  const { client, events, calls, store } = await withSlowMaster();
  await client.ask("config set notify-keyspace-events xE");
  const reply = store("xE");
  events.adopt(store("zE"));
  calls[0]!.resolve(reply);
  assertEquals([await client.ask(), events.text], ["+OK", "zE"]);
});
