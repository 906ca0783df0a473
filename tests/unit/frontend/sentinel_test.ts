/** The Sentinel port, and a Redis port with and without one beside it. */

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import type { TestClient } from "./front_world.ts";
import { Machines } from "./machines_world.ts";

const ADDRESS = "SENTINEL get-master-addr-by-name mymaster";
const HANDSHAKE = ["CLIENT SETINFO LIB-NAME redis-py", "CLIENT SETNAME app", "CLIENT TRACKING ON OPTIN"];

/** The address and the flags of each instance in a reply. */
function instancesIn(reply: string): string[] {
  return [...reply.matchAll(/ ip (\S+) port (\d+) runid \w+ flags (\S+)/g)].map((match) =>
    match.slice(1).join(" ")
  );
}

Deno.test("Sentinel port: it needs no login, and has no keys", async () => {
  const machines = new Machines({ sentinelPort: 26379, hasUsers: true });
  const client = (await machines.start(2)).sentinel.connect();
  const ask = (...lines: string[]) => machines.ask(client, ...lines);
  assertEquals(await ask(...HANDSHAKE, "PING", "ROLE"), "+OK +OK +OK +PONG *2 sentinel *1 mymaster");
  assertMatch(await ask("HELLO 2"), / mode sentinel modules/);
  assertMatch(
    await ask("INFO"),
    /redis_mode:sentinel .*status=ok,address=10.0.0.1:6379,slaves=2,sentinels=3/,
  );
  assertMatch(await ask("SENTINEL ckquorum mymaster"), /^\+OK 3 usable/);
  assertMatch(await ask("CLIENT LIST", "CLIENT PAUSE 1000"), /^-NOAUTH .* -NOAUTH /);
  await machines.pass(61_000);
  assertMatch(await ask("AUTH root", "GET a", "CONFIG GET *"), /^\+OK -ERR unknown .* -ERR unknown /);
});

Deno.test("Sentinel port: it takes a password of its own, which logs nobody in", async () => {
  for (const hasUsers of [true, false]) {
    const machines = new Machines({ sentinelPort: 26379, hasUsers });
    const { sentinel, redis } = await machines.start(2);
    const client = sentinel.connect();
    assertEquals(await machines.ask(client, "AUTH for-sentinel", ADDRESS), "+OK *2 10.0.0.1 6379");
    assertMatch(await machines.ask(client, "HELLO 3 AUTH watcher for-sentinel"), / mode sentinel /);
    if (hasUsers) assertMatch(await machines.ask(client, "SENTINEL FAILOVER mymaster"), /^-NOAUTH/);
    assertMatch(await machines.ask(redis.connect(), "AUTH default for-sentinel"), /^-WRONGPASS/);
  }
});

Deno.test("Sentinel port: it has several names, and takes the commands of operators", async () => {
  const machines = new Machines({ sentinelPort: 26379, name: "mymaster jobs" });
  const { sentinel } = await machines.start(2);
  const ask = (...lines: string[]) => machines.ask(sentinel.connect(), ...lines);
  assertEquals(await ask("SENTINEL get-master-addr-by-name jobs"), await ask(ADDRESS));
  assertMatch(await ask("SENTINEL masters"), /^\*2 .*name mymaster .*name jobs /);
  assertEquals(
    await ask(
      "SENTINEL reset *",
      "SENTINEL flushconfig",
      "SENTINEL set jobs quorum 2",
      "SENTINEL config get resolve*",
    ),
    ":2 +OK +OK *2 resolve-hostnames yes",
  );
  assertMatch(await ask("SENTINEL config set announce-ip 192.0.2.1"), /^-ERR kv's Sentinel cannot set/);
  const subscriber = sentinel.connect();
  await machines.ask(subscriber, "SUBSCRIBE +switch-master");
  machines.failOver();
  await machines.pass(1000);
  assertMatch(
    await machines.ask(subscriber),
    /mymaster 10.0.0.1 6379 10.0.0.2 .* jobs 10.0.0.1 6379 10.0.0.2 /,
  );
});

Deno.test("Sentinel port: it names the primary, replicas that call themselves so, and the other Sentinels", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  const first = await machines.start(1);
  const { sentinel, redis } = await machines.start(2);
  const ask = (line: string) => machines.ask(sentinel.connect(), line);
  assertEquals(await ask(ADDRESS), "*2 10.0.0.1 6379");
  assertEquals(await machines.ask(sentinel.connect(true), ADDRESS), "*2 10.0.0.1 6380");
  assertEquals(instancesIn(await ask("SENTINEL replicas mymaster")), [
    "10.0.0.2 6379 slave",
    "10.0.0.3 6379 slave",
  ]);
  assertEquals(instancesIn(await ask("SENTINEL sentinels mymaster")), [
    "10.0.0.1 26379 sentinel",
    "10.0.0.3 26379 sentinel",
  ]);
  assertMatch(await machines.ask(first.redis.connect(), "ROLE"), /^\*3 master/);
  assertEquals(
    await machines.ask(redis.connect(), "ROLE", "SET a 1"),
    "*5 slave 10.0.0.1 :6379 connected :1 +OK",
  );
  assertMatch(await machines.ask(redis.connect(), "INFO replication"), /role:slave master_host:10.0.0.1 /);
});

Deno.test("Sentinel port: a failover is published, and the hung machine is not offered to readers", async () => {
  const machines = new Machines({ sentinelPort: 26379, hasUsers: true });
  const { sentinel, redis } = await machines.start(2);
  const subscriber = sentinel.connect();
  assertEquals(await machines.ask(subscriber, "PSUBSCRIBE *"), "*3 psubscribe * :1");
  machines.failOver();
  assertMatch(await machines.ask(redis.connect(), "AUTH root", "ROLE"), /^\+OK \*3 master/);
  assertEquals((await machines.ask(subscriber)).split(/ ?\*4 pmessage \* /).slice(1), [
    "+sdown master mymaster 10.0.0.1 6379",
    "+switch-master mymaster 10.0.0.1 6379 10.0.0.2 6379",
    "+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ mymaster 10.0.0.2 6379",
    "+sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ mymaster 10.0.0.2 6379",
  ]);
  assertEquals(instancesIn(await machines.ask(sentinel.connect(), "SENTINEL replicas mymaster")), [
    "10.0.0.1 6379 s_down,slave,disconnected",
    "10.0.0.3 6379 slave",
  ]);
});

Deno.test("Sentinel port: without a primary it sends its client on to the next Sentinel", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  const client = (await machines.start(2)).sentinel.connect();
  machines.delaysMs.set(1, Infinity);
  await client.ask(ADDRESS);
  await machines.pass(3500);
  assertEquals([await client.ask(), client.isClosed], ["", true]);
});

Deno.test("Redis port: with --sentinel-port, also as 0, it does not pose as a Sentinel", async () => {
  for (const sentinelPort of [26379, 0]) {
    const machines = new Machines({ sentinelPort, hasUsers: true });
    const client = (await machines.start(2)).redis.connect();
    for (const line of ["HELLO 3", "SUBSCRIBE +switch-master", ...HANDSHAKE]) {
      assertMatch(await machines.ask(client, line), /^-NOAUTH/);
    }
    assertMatch(await machines.ask(client, "AUTH root", "SENTINEL masters"), /^\+OK -ERR unknown command/);
    assertMatch(await machines.ask(client, "ROLE"), sentinelPort === 0 ? /master/ : /slave/);
  }
});

Deno.test("Redis port: without the flag it takes a handshake before the login, and keeps its promise to track", async () => {
  const machines = new Machines({ hasUsers: true });
  const client = (await machines.start(2)).redis.connect();
  const ask = (...lines: string[]) => machines.ask(client, ...lines);
  assertNotMatch(await ask("HELLO 2"), /^-/);
  assertEquals(await ask(...HANDSHAKE, ADDRESS), "+OK +OK +OK *2 10.0.0.1 6379");
  assertEquals(await ask("SENTINEL replicas mymaster"), "*0");
  for (const line of ["GET a", "PING", "CLIENT LIST", "HELLO"]) {
    assertMatch(await ask(line), /^-NOAUTH/);
  }
  assertMatch(await ask("AUTH root", "CLIENT TRACKINGINFO", "ROLE"), / on optin .* master/);
  assert(!client.isClosed);
});

Deno.test("Sentinel port: with replica-announced no, it lists no replica, and every machine is a master", async () => {
  const machines = new Machines({ sentinelPort: 26379, announcesReplicas: false });
  const { sentinel, redis } = await machines.start(2);
  assertEquals(await machines.ask(sentinel.connect(), ADDRESS), "*2 10.0.0.1 6379");
  assertEquals(await machines.ask(sentinel.connect(), "SENTINEL replicas mymaster"), "*0");
  assertMatch(await machines.ask(redis.connect(), "INFO replication"), /role:master/);
});

/** What Lettuce subscribes to from 7.8 on. */
const LETTUCE_EVENTS =
  ("+switch-master +slave +sdown -sdown -odown +sentinel +elected-leader +reset-master " +
    "+convert-to-slave +role-change fix-slave-config failover-end failover-end-for-timeout").split(" ");
const SWITCHED = "+switch-master mymaster 10.0.0.1 6379 10.0.0.2 6379";

/** Sends one request as an array, as libraries do. The limit on words does not apply to inline commands. */
function sendArray(client: TestClient, words: readonly string[]): void {
  const text = `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
  client.receiver.data(new TextEncoder().encode(text));
}

for (const sentinelPort of [26379, undefined]) {
  const title = sentinelPort ? "Sentinel port" : "Redis port as a Sentinel";
  const start = async (machines: Machines) => {
    const { sentinel, redis } = await machines.start(2);
    return sentinelPort ? sentinel : redis;
  };
  const options = { hasUsers: true, ...sentinelPort && { sentinelPort } };

  Deno.test(`${title}: Jedis and Lettuce connect and follow without a login, in both protocols`, async () => {
    for (const protocol of [2, 3]) {
      const machines = new Machines(options);
      const client = (await start(machines)).connect();
      assertMatch(await machines.ask(client, `HELLO ${protocol}`), new RegExp(` proto :${protocol} `));
      assertMatch(await machines.ask(client, "CLIENT INFO"), /id=\d+ addr=/);
      assertEquals(await machines.ask(client, ADDRESS), "*2 10.0.0.1 6379");
      sendArray(client, ["SUBSCRIBE", ...LETTUCE_EVENTS]);
      assertMatch(await machines.ask(client), / failover-end-for-timeout :13$/);
      machines.failOver();
      await machines.pass(1000);
      assertEquals((await machines.ask(client)).split(SWITCHED).length, 2);
    }
  });

  Deno.test(`${title}: a late subscriber hears once of a switch, also of one before the start`, async () => {
    for (const wasRunning of [true, false]) {
      const machines = new Machines(options);
      if (!wasRunning) machines.failOver();
      const port = await start(machines);
      if (wasRunning) machines.failOver();
      await machines.pass(40_000);
      const client = port.connect();
      assertEquals(
        await machines.ask(client, "SUBSCRIBE +switch-master"),
        `*3 subscribe +switch-master :1 *3 message ${SWITCHED}`,
      );
      assertEquals(await machines.ask(client, "SUBSCRIBE +sdown"), "*3 subscribe +sdown :2");
      machines.clock.advance(600_000);
      await machines.pass(5000);
      assertNotMatch(await machines.ask(port.connect(), "SUBSCRIBE +switch-master"), /message/);
    }
  });
}

Deno.test("Sentinel port: a client that reconnects at each switch is not kept in a loop", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  machines.failOver();
  const { sentinel } = await machines.start(2);
  const isTold = async (...lines: string[]) => {
    const client = sentinel.connect();
    const heard = await machines.ask(client, ...lines);
    await machines.ask(client, "QUIT");
    return heard.includes(SWITCHED);
  };
  assert(!await isTold("CLIENT SETINFO LIB-NAME ioredis", "SUBSCRIBE +switch-master"));
  let rounds = 0;
  while (rounds < 10 && await isTold("SUBSCRIBE +switch-master")) rounds++;
  assertEquals(rounds, 3);
  assert(await isTold("PSUBSCRIBE *"), "Lettuce on the same host");
});

Deno.test("Redis port: other channels and long requests still need a login", async () => {
  for (const [options, wordsMax] of [[{}, 64], [{ sentinelPort: 26379 }, 10]] as const) {
    const machines = new Machines({ ...options, hasUsers: true });
    const client = (await machines.start(2)).redis.connect();
    sendArray(client, ["SUBSCRIBE", "failover-end", ...Array(wordsMax - 2).fill("news")]);
    assertMatch(await machines.ask(client), /^-NOAUTH/);
    sendArray(client, Array(wordsMax + 1).fill("word"));
    assertMatch(await machines.ask(client), /unauthenticated multibulk length/);
  }
});

Deno.test("roles: a machine that knows no primary is a replica whose link is down", async () => {
  // The former primary, a replica, and a machine whose first lookup has not ended.
  for (const [n, hasStarted] of [[1, true], [2, true], [2, false]] as const) {
    const machines = new Machines({ sentinelPort: 26379 });
    if (!hasStarted) machines.delaysMs.set(1, Infinity);
    const { redis } = await machines.start(n);
    machines.delaysMs.set(1, Infinity);
    if (hasStarted) await machines.pass(5000);
    const ask = (line: string) => machines.ask(redis.connect(), line);
    assertEquals(await ask("ROLE"), "*5 slave ? :0 connect :-1");
    assertMatch(
      await ask("INFO replication"),
      /role:slave .* master_link_status:down .* master_repl_offset:0 /,
    );
    assertMatch(await ask("HELLO 2"), / role replica /);
  }
});

Deno.test("roles: a primary that has hung does not say master before it has looked again", async () => {
  const machines = new Machines({ sentinelPort: 26379 });
  const { redis } = await machines.start(1);
  machines.failOver();
  machines.delaysMs.set(2, 1000);
  machines.clock.advance(10_000);
  const client = redis.connect();
  assertEquals(await machines.ask(client, "ROLE"), "");
  await machines.pass(3000);
  assertMatch(await machines.ask(client), /^\*5 slave 10.0.0.2 /);
});

Deno.test("roles: every machine that serves has an offset above 0, as Lettuce's ReadFrom needs", async () => {
  for (const options of [{ sentinelPort: 26379 }, {}]) {
    const machines = new Machines({ ...options, isCluster: true });
    const { redis } = await machines.start(2);
    assertMatch(await machines.ask(redis.connect(), "INFO replication"), / master_repl_offset:1 /);
  }
});
