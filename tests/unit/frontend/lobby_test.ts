/** Connections that arrive while the server starts. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, TestClient, wire } from "./front_world.ts";
import { Lobby } from "../../../core/frontend/lobby.ts";

const LOADING = "-LOADING Redis is loading the dataset in memory";

/** With users, the server's own files know `root`, and `gone`, whom the cluster does not have. */
async function starting(hasUsers = false) {
  const world = await FrontWorld.start({}, hasUsers);
  const lobby = new Lobby(world.clock, {
    isNeeded: hasUsers,
    accepts: (user, password) => user === password && ["root", "gone"].includes(user),
  });
  const connect = () => {
    const client = new TestClient("127.0.0.1:1000");
    client.receiver = lobby.accept(client);
    return client;
  };
  return { world, connect, open: () => lobby.open(world.frontEnd) };
}

Deno.test("lobby: commands get LOADING, and the connection goes on with what its handshake has set", async () => {
  const { world, connect, open } = await starting(true);
  const client = connect();
  assertMatch(await client.ask("PING"), /^-NOAUTH/);
  assertMatch(await client.ask("HELLO 3 AUTH root root SETNAME app"), /^%7 /);
  assertEquals(await client.ask("CLIENT SETINFO LIB-NAME lib", "SELECT 2"), "+OK +OK");
  assertEquals(await client.ask("PING", "SET a 1"), `${LOADING} ${LOADING}`);
  assertMatch(await client.ask("INFO"), / loading:1/);
  const request = wire("SET", "b", "2");
  assertEquals(await client.send(request.slice(0, 9)), "");
  open();
  assertEquals(await client.send(request.slice(9)), "+OK");
  assertEquals(world.units.map(({ db, calls }) => [db, calls]), [[2, [["SET", "b", "2"]]]]);
  assertMatch(await client.ask("CLIENT INFO"), /name=app .* user=root .*resp=3 lib-name=lib /);
  assertEquals(await connect().ask("AUTH ann ann", "PING"), "+OK +PONG");
});

Deno.test("lobby: the front end decides on every login", async () => {
  const { world, connect, open } = await starting(true);
  const known = connect();
  const wrong = connect();
  const gone = connect();
  assertEquals(await known.ask("AUTH ann ann", "PING"), "");
  assertEquals(await wrong.ask("AUTH ann guess", "PING"), "");
  assertEquals(await gone.ask("AUTH gone gone", "SUBSCRIBE news", "SET a 1"), "+OK");
  open();
  assertEquals(await known.ask(), "+OK +PONG");
  assertMatch(await wrong.ask(), /^-WRONGPASS .* -NOAUTH/);
  assertEquals([await gone.ask(), gone.isClosed, world.units], ["", true, []]);
});

Deno.test("lobby: a transaction or a long request that began during the load has no effect", async () => {
  const { world, connect, open } = await starting();
  const multi = connect();
  const long = connect();
  const request = wire("SET", "a", "x".repeat(1 << 20));
  assertEquals(await multi.ask("MULTI", "SET a 1"), `+OK ${LOADING}`);
  assertEquals(await long.send(request.slice(0, 1000)), "");
  open();
  assertMatch(await multi.ask("SET b 1", "EXEC", "PING"), /^-LOADING .* -EXECABORT .* \+PONG$/);
  assertEquals(await long.send(`${request.slice(1000)}PING\r\n`), `${LOADING} +PONG`);
  assertEquals(world.units, []);
});

Deno.test("lobby: it closes a connection that waits too long, or speaks another protocol", async () => {
  const { world, connect } = await starting();
  const waiting = connect();
  const browser = connect();
  const broken = connect();
  assertEquals(await waiting.ask("SUBSCRIBE news"), "");
  assertEquals(await browser.ask("POST / HTTP/1.1"), "");
  assertMatch(await broken.send("*x\r\n"), /^-ERR Protocol error/);
  assert(waiting.isPaused && !waiting.isClosed && browser.isClosed && broken.isClosed);
  await world.clock.advance(10_000);
  assert(waiting.isClosed);
});
