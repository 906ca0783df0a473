/** The connections of a front end: order, transactions, subscriptions, authentication, and the limits. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { tableOf } from "../../../core/keyspace/redis/command.ts";
import { FrontWorld, settled, wire } from "./front_world.ts";
import { fuzz } from "../fuzz.ts";
import { SMALL_BYTES } from "../../../core/frontend/limits.ts";
import { Output } from "../../../core/frontend/output.ts";
import { bytesFromBinary, joined, readBinary } from "../../../core/platform/bytes.ts";
import type { ByteStream } from "../../../core/platform/sockets.ts";
import { DEMOTED } from "../../../core/router/backend.ts";
import { textOf } from "../../../core/platform/metrics.ts";
import { BusySessions } from "../../../core/frontend/diagnosis/busy_sessions.ts";
import { DATABASE_COMMANDS } from "../../../core/frontend/commands/databases.ts";
import { FLUSH_COMMANDS } from "../../../core/frontend/commands/flush.ts";
import { SEARCH_COMMANDS } from "../../../core/frontend/commands/search.ts";

Deno.test("replies keep the order of the requests, whichever completes first", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const held = world.held = [] as (() => void)[];
  assertEquals(
    await client.ask("incrby a 1", "ping", "select 2", "incrby b 2", "nope", "client getname", "get c"),
    "",
  );
  assertEquals(world.units.map(({ db }) => db), [0, 2], "CLIENT waits for the commands before it");
  held.pop()!();
  assertEquals(await client.ask(), "");
  held.pop()!();
  assertEquals(
    await client.ask(),
    ":1 +PONG +OK :2 -ERR unknown command 'nope' $-1",
  );
  assertEquals(held.length, 1);
});

Deno.test("the commands of a client that has closed still run", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const held = world.held = [] as (() => void)[];
  await client.ask(...Array(600).fill("incr n"));
  assert(held.length < 600, "the commands in flight are bounded");
  client.receiver.closed(undefined);
  while (held.length > 0) held.shift()!();
  assertEquals([world.keyspace.call("get n"), world.frontEnd.sessions.size], ["600", 0]);
  assertEquals(world.frontEnd.totals, { requestBytes: 0, unreadBytes: 0 });
});

Deno.test("a client that has only stopped sending gets its replies", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const held = world.held = [] as (() => void)[];
  await client.ask("incr n", "echo done");
  client.receiver.ended!();
  assertEquals([await client.ask(), client.isClosed], ["", false]);
  held.pop()!();
  assertEquals([await client.ask(), client.isClosed], [":1 $4 done", true]);
});

Deno.test("a blocking command holds back the next ones, and ends with its client", async () => {
  const world = await FrontWorld.start();
  const [command] = tableOf([{ name: "block", arity: 1, flags: ["write", "blocking"], group: "list" }]);
  const commands = new Map<string, unknown>(world.frontEnd.commands).set("block", {
    where: "owner",
    command,
  });
  Object.assign(world.frontEnd, { commands });
  const client = world.connect();
  const other = world.connect();
  world.held = [];
  assertEquals([await client.ask("ping", "block", "incr n"), world.units.length], ["+PONG", 1]);
  const lane = world.lanes[0]!;
  lane.isBlocked = true;
  assertStringIncludes(await other.ask("info clients"), "blocked_clients:1 ");
  client.receiver.ended!();
  assertStringIncludes(await other.ask("info clients"), "blocked_clients:0 ");
  assertEquals([lane.isClosed, client.isClosed, world.units.length], [true, true, 1]);
});

Deno.test("XREAD and XREADGROUP hold back the next commands only with BLOCK", async () => {
  const world = await FrontWorld.start();
  for (const [option, started] of [["", 3], ["Block 5 ", 1]] as const) {
    const held: (() => void)[] = world.held = [];
    await world.connect().ask(`XREADGROUP GROUP g c ${option}STREAMS s >`, "XREAD STREAMS s 0", "GET a");
    assertEquals(held.length, started);
  }
});

Deno.test("a transaction is one unit, and the front end's commands take their places in its reply", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  await client.ask("multi", "set a 1", "echo hi", "select 3", "incr a", "client setname me");
  assertEquals([await client.ask("exec", "get a", "client getname")], ["*5 +OK $2 hi +OK :1 +OK $1 1 $2 me"]);
  assertEquals(world.units[0]!.calls.map(([name]) => name), ["set", "select", "incr"]);
  assertEquals(world.units[1]!.db, 3);
  await client.ask("multi", "set b 1", "get");
  assertMatch(await client.ask("exec", "get b"), /^-EXECABORT .* \$-1$/);
});

Deno.test("WATCH keeps the first position of a key, and a WATCH that failed aborts the transaction", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  const other = world.connect();
  await client.ask("watch a");
  await other.ask("set a 1");
  assertEquals(await client.ask("watch a", "multi", "exec"), "+OK +OK *-1");
  assertEquals(await client.ask("watch a", "multi", "incr a", "exec"), "+OK +OK +QUEUED *1 :2");
  world.isDown = true;
  assertMatch(
    await client.ask("watch a", "multi", "incr a", "exec", "get a"),
    /^-TRYAGAIN .* -EXECABORT .* \$1 2$/,
  );
});

Deno.test("a JSON write that changes nothing still aborts its own connection's transaction on that key", async () => {
  const client = (await FrontWorld.start()).connect();
  await client.ask("json.set a $ 1");
  assertEquals(await client.ask("watch a", "json.set a $ 2 nx", "multi", "exec"), "+OK $-1 +OK *-1");
  assertEquals(await client.ask("watch b", "json.set a $ 2 nx", "multi", "exec"), "+OK $-1 +OK *0");
  assertEquals(await client.ask("watch a", "multi", "json.set a $ 2", "exec"), "+OK +OK +QUEUED *1 +OK");
});

Deno.test("a subscription does not wait for an earlier one, and other commands do", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  await client.ask("subscribe a");
  const confirms: ((result: undefined) => void)[] = [];
  world.lanes[0]!.subscribe = (_topic, _names, done) => void confirms.push(done);
  assertEquals(
    [await client.ask("subscribe b", "unsubscribe a", "subscribe c", "ping"), confirms.length],
    ["", 2],
  );
  for (const done of confirms) done(undefined);
  assertMatch(await client.ask(), /subscribe \$1 b :2 .*unsubscribe \$1 a :1 .*subscribe \$1 c :2 .*pong/);
});

Deno.test("a subscriber gets counts and messages, and in RESP2 may send little else", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  assertEquals(
    await client.ask("subscribe a a", "psubscribe b*", "ssubscribe s"),
    "*3 $9 subscribe $1 a :1 *3 $9 subscribe $1 a :1 *3 $10 psubscribe $2 b* :2 *3 $10 ssubscribe $1 s :1",
  );
  const { listener, subscribed } = world.lanes[0]!;
  listener.message("pattern", "b*", "bx", "hi");
  assertMatch(await client.ask("get a"), /^\*4 \$8 pmessage \$2 b\* \$2 bx \$2 hi -ERR Can't execute 'get'/);
  assertEquals(
    await client.ask("unsubscribe", "unsubscribe"),
    "*3 $11 unsubscribe $1 a :1 *3 $11 unsubscribe $-1 :1",
  );
  assertEquals([...subscribed], ["b*", "s"]);
  world.isDown = true;
  assertMatch(await client.ask("subscribe c", "unsubscribe"), /^-TRYAGAIN .* \$-1 :1$/);
  listener.gap("a node has gone");
  await settled();
  assert(client.isClosed && world.lanes[0]!.isClosed);
});

Deno.test("commands run with the rights of the user who has authenticated", async () => {
  const world = await FrontWorld.start({}, true);
  const ann = world.connect();
  const root = world.connect();
  assertMatch(await ann.ask("get a", "auth guess", "get a"), /^-NOAUTH .* -WRONGPASS .* -NOAUTH /);
  assertEquals(await ann.send(wire("auth", "ann") + wire("set", "a", "x".repeat(20_000))), "+OK +OK");
  await root.ask("auth ann", "get b", "auth root", "get b");
  assertEquals(world.lanes.map(({ user, isClosed }) => [user, isClosed]), [
    ["ann", false],
    ["ann", true],
    ["root", false],
  ]);
  assertEquals((await ann.ask("client list")).match(/user=\w+/g), ["user=ann"]);
  assertEquals((await root.ask("client list")).match(/user=\w+/g), ["user=ann", "user=root"]);
  assertMatch(
    await ann.ask("client kill id 2", "client pause 9", "config set save 1"),
    /^:0 -NOPERM .* -NOPERM /,
  );
  assertMatch(await ann.ask("reset", "get a"), /^\+RESET -NOAUTH/);
  assertEquals([await root.ask("client kill id 1"), ann.isClosed], [":1", true]);
});

Deno.test("a connection that does not authenticate is closed only when connections are scarce", async () => {
  const world = await FrontWorld.start({ connections: 3 }, true);
  const silent = world.connect();
  const ann = world.connect();
  await ann.ask("auth ann");
  world.clock.advance(600_000);
  assertEquals(await silent.ask(), "");
  assert(!silent.isClosed);

  await world.connect().ask("auth ann");
  world.clock.advance(60_000);
  assertMatch(await silent.ask(), /^-ERR no AUTH within 60 s, and connections are scarce/);
  assert(silent.isClosed);
  assert(!ann.isClosed);
});

Deno.test("at the limit, the oldest connection without a login makes room for a new one", async () => {
  const world = await FrontWorld.start({ connections: 3 }, true);
  const ann = world.connect();
  const older = world.connect();
  const newer = world.connect();
  await ann.ask("auth ann");
  assertMatch(await world.connect().ask(), /^-ERR max number of clients/);
  world.clock.advance(1000);
  assertEquals(await world.connect().ask("auth ann"), "+OK");
  assertMatch(await older.ask(), /^-ERR no AUTH yet/);
  assertEquals([ann.isClosed, older.isClosed, newer.isClosed], [false, true, false]);
});

Deno.test("an HTTP request ends the connection before its body runs", async () => {
  const world = await FrontWorld.start();
  for (const head of ["POST / HTTP/1.1", "GET /x HTTP/1.0", "PROPFIND / HTTP/1.1\r\nhost: a"]) {
    const client = world.connect();
    assertEquals([await client.ask(head, "", "set a 1"), client.isClosed], ["", true]);
  }
  const grpc = world.connect();
  assertMatch(await grpc.ask("PRI * HTTP/2.0", "", "set a 1"), /^-ERR this is a Redis port[^-]*$/);
  assert(grpc.isClosed);
  assertEquals(world.units, []);
});

Deno.test("a request, a transaction or subscriptions beyond their limits are refused, and the connection stays", async () => {
  const world = await FrontWorld.start({ requestBytes: 1000, subscriptionBytes: 100 });
  const client = world.connect();
  const set = (bytes: number) => wire("set", "a", "x".repeat(bytes));
  assertEquals(
    await client.send(set(2000)),
    "-ERR the request has 2029 bytes (limit: 1000 bytes); nothing was done",
  );
  assertMatch(
    await client.send(wire("multi") + set(600) + set(600) + wire("exec")),
    /^\+OK \+QUEUED -ERR the transaction is too large \(limit: 1000 bytes\) -EXECABORT/,
  );
  assertMatch(
    await client.ask("subscribe a b", "ping"),
    /^-ERR too many subscriptions \(limit: 100 .* \+PONG$/,
  );
  assertEquals(world.units, []);
  const refusals = JSON.stringify(
    world.frontEnd.metrics().find(({ name }) => name.includes("limit_refusals")),
  );
  assertStringIncludes(refusals, '[{"limit":"request"},2],[{"limit":"subscriptions"},1]');
});

Deno.test("connections and their unfinished requests are bounded together", async () => {
  const world = await FrontWorld.start({ connections: 4, allRequestBytes: 100_000 });
  const [first, second, third, small, extra] = [1, 2, 3, 4, 5].map(() => world.connect());
  assertEquals(
    [await extra!.ask(), extra!.isClosed],
    ["-ERR max number of clients reached (limit: 4)", true],
  );
  const whole = wire("set", "a", "x".repeat(200_000));
  const half = whole.slice(0, 60_000);
  for (const client of [first, second, third]) assertEquals(await client!.send(half), "");
  assertEquals([second!.isPaused, third!.isPaused], [false, true]);
  assertEquals(await second!.send(whole.slice(half.length)), "+OK");
  world.clock.advance(100);
  assert(!third!.isPaused, "the overdraft has passed on");
  await second!.send(half);
  world.clock.advance(61_000);
  assertStringIncludes(
    await second!.ask(),
    "too many large requests at once (limit: 100000 bytes in all)",
  );
  assertEquals([await small!.ask("ping"), await world.connect().ask("ping")], ["+PONG", "+PONG"]);
  assertEquals([first!.isClosed, second!.isClosed], [false, true]);
});

Deno.test("a client that is unblocked because the server has become a replica is closed", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  await client.ask("get a");
  world.lanes[0]!.run = (_, done) => done(DEMOTED);
  assertMatch(await client.ask("blpop jobs 0", "ping"), /^-UNBLOCKED [^+]*$/);
  assert(client.isClosed);
});

Deno.test("a subscriber that falls behind is closed", async () => {
  const world = await FrontWorld.start({ unreadBytes: 200_000 });
  const client = world.connect();
  client.isReading = false;
  await client.ask("subscribe a");
  for (let i = 0; i < 5; i++) world.lanes[0]!.listener.message("channel", "a", "a", "x".repeat(50_000));
  assertStringIncludes(await client.ask(), "-ERR too many unread replies");
  assert(client.isClosed);
});

Deno.test("a transaction that waits for the end of a pause, with more input behind it, leaves the server idle", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  assertEquals(
    await client.ask("client pause 100 write", "multi", "incr n", "exec", "get n"),
    "+OK +OK +QUEUED",
  );
  assertEquals(await world.connect().ask("exists n"), ":0");
  world.clock.advance(100);
  assertEquals(await client.ask(), "*1 :1 $1 1");
});

Deno.test("before any node has joined, a high database is not refused for good", async () => {
  const client = (await FrontWorld.start()).connect();
  assertMatch(await client.ask("select 314", "set k 1"), /^-TRYAGAIN the number of databases [^+]*$/);
  assert(client.isClosed);
});

Deno.test("CLIENT REPLY, CLIENT PAUSE, WAIT and CONFIG", async () => {
  const world = await FrontWorld.start();
  const client = world.connect();
  assertEquals(
    await client.ask("client reply skip", "incr n", "incr n", "client reply off", "nope", "incr n"),
    ":2",
  );
  assertEquals(
    await client.ask("client reply on", "client pause 100 write", "get n", "incr n"),
    "+OK +OK $1 3",
  );
  world.clock.advance(100);
  assertEquals([await client.ask("wait 1 0"), world.clock.monotonicMs()], [":4 :1", 100]);
  assertEquals([await client.ask("wait 2 500"), world.clock.monotonicMs()], [":1", 600]);
  assertMatch(
    await client.ask('config set save "9 1" databases 5', "config get save"),
    /'databases'.* immutable config.* \*2 \$4 save \$0$/,
  );
  assertEquals(
    await client.ask("config set notify-keyspace-events Ex", "config get notify*"),
    "+OK *2 $22 notify-keyspace-events $2 xE",
  );
  assertMatch(await client.ask("config set notify-keyspace-events Kq"), /^-ERR .*Invalid event class/);
});

Deno.test("metrics count commands, errors and connections", async () => {
  const world = await FrontWorld.start();
  await world.connect().ask("set a x", "incr a", "nope", "multi", "set b 1", "exec");
  const text = textOf(world.frontEnd.metrics());
  const samples = [
    'commands_total{command="set"} 2',
    'errors_total{code="ERR"} 2',
    "command_duration_seconds_count 4",
    "connections 1",
  ];
  for (const sample of samples) assertStringIncludes(text, `kv_redis_${sample}\n`);
});

Deno.test("fuzz: no sequence of the front end's commands fails unexpectedly, or leaks memory", async () => {
  const words = ("0 1 3 -1 a * on off skip id type list kill info get set help setname getkeys docs auth " +
    "unblock reply filterby pattern __proto__ constructor \0 99999999999999999999").split(" ");
  await fuzz(150, async (random) => {
    const world = await FrontWorld.start({}, random.chance(0.2));
    const client = world.connect();
    const names = [...world.frontEnd.commands].filter(([name, { where }]) =>
      where === "here" &&
      ![...DATABASE_COMMANDS, ...FLUSH_COMMANDS, ...SEARCH_COMMANDS].some((each) => each.name === name) &&
      !["quit", "wait", "info"].includes(name)
    ).map(([name]) => name).concat("client", "command", "config", "multi", "exec", "incr");
    const command = () =>
      wire(random.pick(names), ...Array.from({ length: random.below(4) }, () => random.pick(words)));
    await client.send(Array.from({ length: 60 }, command).join(""));
    client.receiver.closed(undefined);
    await settled();
    assertEquals(
      [world.frontEnd.sessions.size, world.frontEnd.totals],
      [0, {
        requestBytes: 0,
        unreadBytes: 0,
      }],
    );
  });
});

Deno.test("INFO looks only at the connections that are not at rest, and misses none that wakes", async () => {
  const world = await FrontWorld.start();
  const [admin, ...clients] = Array.from({ length: 20 }, () => world.connect());
  const figures = async (...names: string[]) => {
    const text = await admin!.ask("info clients");
    return names.map((name) => Number(new RegExp(`${name}:(\\d+)`).exec(text)![1]));
  };
  const names = ["connected_clients", "pubsub_clients", "watching_clients", "tracking_clients"];
  const busy = world.frontEnd.shared(BusySessions);
  for (const client of clients) await client.ask("ping");
  assertEquals([await figures(...names), busy.list().length], [[20, 0, 0, 0], 0]);
  await clients[0]!.ask("subscribe news");
  await clients[1]!.ask("watch k");
  await clients[2]!.ask("client tracking on");
  await clients[3]!.send("*2\r\n$4\r\necho\r\n$9000\r\n" + "x".repeat(8000));
  for (let pass = 0; pass < 2; pass++) assertEquals(await figures(...names), [20, 1, 1, 1]);
  assert((await figures("max_input_buffer"))[0]! >= 8000);
  clients[0]!.receiver.closed(undefined);
  await clients[1]!.ask("unwatch");
  assertEquals([await figures(...names), busy.list().length], [[19, 0, 0, 1], 2]);
});

Deno.test("a long reply of EXEC goes out in pieces, whole and in order, also before an eviction", async () => {
  const world = await FrontWorld.start();
  const value = "v".repeat(600_000);
  world.keyspace.call("set", "k", value);
  const transaction = ["multi", "get k", "set a 1", "get k", "set a 2", "exec"];
  const expected = `+OK${" +QUEUED".repeat(4)} *4${` $600000 ${value} +OK`.repeat(2)}`;
  assert(await world.connect().ask(...transaction, "ping") === `${expected} +PONG`);
  const slow = world.connect();
  await slow.ask(...transaction.slice(0, -1));
  slow.isReading = false;
  const start = await slow.ask("exec", "ping");
  assert(start.length < value.length && world.frontEnd.totals.unreadBytes > value.length);
  [...world.frontEnd.sessions.values()].at(-1)!.link.evict("too slow");
  const rest = await slow.ask();
  assert(rest.endsWith(`${value} +OK -ERR too slow; closing the connection`), rest.slice(-100));
  assertEquals([rest.split("$600000").length, world.frontEnd.totals.unreadBytes], [3, 0]);
});

Deno.test("short replies that wait for a slow client are joined, and arrive whole and in order", () => {
  const written: Uint8Array[] = [];
  let isReading = false;
  const stream = { write: (bytes: Uint8Array) => written.push(bytes) > 0 && isReading } as ByteStream;
  const totals = { unreadBytes: 0 };
  const output = new Output(stream, totals, () => {});
  const replies = Array.from(
    { length: 5000 },
    (_, i) => bytesFromBinary(i % 900 === 7 ? "x".repeat(70_000) : `:${i}`),
  );
  const expected = readBinary(joined(replies));
  for (const reply of replies) output.fill(output.reserve(), reply);
  output.drained();
  // A short reply that was joined is a copy by now, so a change of the original cannot show.
  for (const reply of replies.slice(10)) if (reply.length < 10) reply.fill(0);
  isReading = true;
  output.drained();
  assert(readBinary(joined(written)) === expected);
  assertEquals(totals.unreadBytes, 0);
});

Deno.test("a client that has not logged in, and does not read, makes the server hold few replies", async () => {
  const world = await FrontWorld.start({}, true);
  const client = world.connect();
  client.isReading = false;
  const count = 20_000;
  let replies = await client.ask(...Array(count).fill("ping"));
  for (let turns = 0; turns < 10; turns++) replies += await client.ask();
  assert(world.frontEnd.totals.unreadBytes < 2 * SMALL_BYTES, `${world.frontEnd.totals.unreadBytes} bytes`);
  assert(client.isPaused);
  client.isReading = true;
  client.receiver.drained!();
  for (let more; (more = await client.ask()) !== "";) replies += more;
  assertEquals(replies.match(/NOAUTH/g)?.length, count);
});
