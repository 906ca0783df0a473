/** What a front end says of its role and its version, and how clients that remember roles learn of a new one. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld } from "./front_world.ts";
import { Machines } from "./machines_world.ts";

const STACK_EXCHANGE = "CLIENT SETINFO LIB-NAME SE.Redis";
const REMEMBERING = [
  STACK_EXCHANGE,
  "CLIENT SETINFO LIB-NAME SE.Redis-aspnet-DC",
  "CLIENT SETINFO LIB-NAME NRedisStack(.NET_v8.0.1)",
  "CLIENT SETNAME web1(SE.Redis-v2.6.66)",
];
const OTHERS = ["PING", "CLIENT SETINFO LIB-NAME ioredis", "CLIENT SETINFO LIB-NAME rueidis"];
const ANNOUNCING = [{ sentinelPort: 26379 }, { isCluster: true }];

/** Moves the primary from machine 1 to 2, and returns the greetings of the clients that machine `n` has closed. */
async function closedBySwitch(machines: Machines, n: number): Promise<string[]> {
  const { redis } = await machines.start(n);
  const clients = [...REMEMBERING, ...OTHERS].map((greeting) => ({ greeting, client: redis.connect() }));
  for (const { greeting, client } of clients) await machines.ask(client, greeting, "ROLE");
  machines.owner = 2;
  await machines.pass(1500);
  const later = redis.connect();
  await machines.ask(later, "ROLE", STACK_EXCHANGE);
  await machines.pass(3000);
  assert(!later.isClosed, "a client that has read the new role stays");
  return clients.filter(({ client }) => client.isClosed).map(({ greeting }) => greeting);
}

Deno.test("roles: only a promoted port closes connections, and only those that remember roles", async () => {
  for (const options of ANNOUNCING) {
    assertEquals(await closedBySwitch(new Machines(options), 2), REMEMBERING);
    assertEquals(await closedBySwitch(new Machines(options), 1), []);
    assertEquals(await closedBySwitch(new Machines(options), 3), []);
    assertEquals(await closedBySwitch(new Machines({ ...options, announcesReplicas: false }), 2), []);
    assertEquals(await closedBySwitch(new Machines({ ...options, hasOthers: false }), 2), []);
  }
  assertEquals(await closedBySwitch(new Machines({}), 2), []);
});

Deno.test("roles: the end of following a Redis is a promotion too", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  machines.following = { source: "10.0.0.9:6379", runner: "server", writer: "1" };
  const client = (await machines.start(1)).redis.connect();
  assertMatch(await machines.ask(client, STACK_EXCHANGE, "HELLO"), / role replica /);
  await machines.pass(1500);
  assert(!client.isClosed);
  machines.following = undefined;
  await machines.pass(1500);
  assert(client.isClosed);
});

Deno.test("roles: the Redis port is promoted by the time that its Sentinel port names it", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  const { redis, sentinel } = await machines.start(2);
  const client = redis.connect();
  const asker = sentinel.connect();
  await client.ask(STACK_EXCHANGE);
  await asker.ask(STACK_EXCHANGE);
  machines.owner = 2;
  assertMatch(await asker.ask("SENTINEL get-master-addr-by-name mymaster"), /10\.0\.0\.2/);
  assertEquals([client.isClosed, asker.isClosed], [true, false]);
  assertMatch(await redis.connect().ask("HELLO"), / master /);
});

Deno.test("roles: in cluster mode, all statements agree, unless replica-announced is no", async () => {
  for (const announcesReplicas of [true, false]) {
    const machines = new Machines({ isCluster: true, announcesReplicas });
    for (const n of [1, 2]) {
      const { redis } = await machines.start(n);
      const ask = (line: string) => machines.ask(redis.connect(), line);
      const isMaster = n === 1 || !announcesReplicas;
      assertMatch(await ask("CLUSTER NODES"), n === 1 ? /myself,master/ : /myself,slave/);
      assertMatch(await ask("INFO replication"), isMaster ? /role:master/ : /role:slave .*slave_read_only:0/);
      assertMatch(await ask("ROLE"), isMaster ? /^\*3 master / : /^\*5 slave 10.0.0.1 /);
      assertMatch(await ask("HELLO"), isMaster ? / role master / : / role replica /);
      assertMatch(await ask("SENTINEL replicas mymaster"), announcesReplicas ? /^\*2 / : /^\*0$/);
      assertEquals(await ask("SET a 1"), "+OK");
    }
  }
});

Deno.test("roles: replica-read-only is yes only while kv follows a Redis", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const statements = () => client.ask("CONFIG GET replica-read-only", "CONFIG GET slave-read-only", "HELLO");
  assertMatch(await statements(), / no .* no .* master /);
  for (const word of ["yes", "no"]) {
    assertEquals(await client.ask(`CONFIG SET replica-read-only ${word}`), "+OK");
  }

  const ring = () => Promise.resolve({ following: { source: "10.0.0.9:6379" } });
  Object.assign(world.frontEnd.accounts.anonymous!.client, { ring });
  assertMatch(await statements(), / yes .* yes .* replica /);
  assertMatch(await client.ask("CONFIG SET replica-read-only no"), /refuses writes while it follows/);
});

Deno.test("redis-version sets the version that all ports report", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  const { redis, sentinel } = await machines.start(1);
  const client = redis.connect();
  assertMatch(await machines.ask(client, "INFO server"), /redis_version:7\.4\.0 /);
  for (const word of ["8", "6.2", "8.4.0.1", "8.4-rc1", "8.256"]) {
    assertMatch(await client.ask(`CONFIG SET redis-version ${word}`), /must be a version from 7.0 on/);
  }
  assertEquals(await client.ask("CONFIG SET redis-version 8.4"), "+OK");
  for (const each of [client, sentinel.connect()]) {
    assertMatch(
      await machines.ask(each, "HELLO", "INFO server"),
      / version 8\.4\.0 .*redis_version:8\.4\.0 /,
    );
  }
  assertMatch(await client.ask("LOLWUT"), /Redis ver\. 8\.4\.0/);
});
