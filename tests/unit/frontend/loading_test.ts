/** Connections that arrive while the server loads. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, TestClient, wire } from "./front_world.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { ALL_COMMANDS } from "../../../core/frontend/catalog.ts";
import { reportedFlags } from "../../../core/frontend/docs/hints.ts";
import { FrontEnd } from "../../../core/frontend/front_end.ts";
import { LoadingAccounts, type LoadingOptions } from "../../../core/frontend/loading/accounts.ts";

const LOADING = "-LOADING Redis is loading the dataset in memory";

/** With users, the server's own files know `root`, `probe`, and `gone`, whom the cluster does not have. */
async function starting(hasUsers = false, options: Partial<LoadingOptions> = {}) {
  const stops: string[] = [];
  const world = await FrontWorld.start({}, hasUsers, { process: { shutdown: () => stops.push("shutdown") } });
  const rulesOf = (name: string) =>
    name === "probe" ? ["on", "+ping"] : ["on", "nopass", "~*", "&*", "+@all"];
  const accounts = new LoadingAccounts({
    isAlone: true,
    progress: { totalBytes: 1000, share: 0.25 },
    logins: {
      isNeeded: hasUsers,
      accepts: (user, password) => user === password && ["root", "probe", "gone"].includes(user),
      knows: (user) => ["root", "probe", "gone"].includes(user),
      userOf: (name) => userWith(name, rulesOf(name)),
    },
    ...options,
  });
  const frontEnd = await FrontEnd.start({ ...world.frontEnd.world, accounts });
  const connect = (commonName?: string) => {
    const client = new TestClient("127.0.0.1:1000");
    if (commonName !== undefined) {
      frontEnd.parameters.set({ "tls-auth-clients-user": "cn" });
      Object.assign(client, { certifiedNames: () => ({ cn: [commonName], uri: [] }) });
    }
    client.receiver = frontEnd.accept(client);
    return client;
  };
  return { world, stops, connect, open: () => frontEnd.open(world.frontEnd.accounts) };
}

Deno.test("loading: commands get LOADING, and the connection goes on with what its handshake has set", async () => {
  const { world, connect, open } = await starting(true);
  const client = connect();
  assertMatch(await client.ask("PING"), /^-NOAUTH/);
  assertMatch(await client.ask("HELLO 3 AUTH root root SETNAME app"), /^%7 /);
  assertEquals(await client.ask("CLIENT SETINFO LIB-NAME lib", "SELECT 2"), "+OK +OK");
  assertEquals(await client.ask("PING", "SET a 1"), `${LOADING} ${LOADING}`);
  const request = wire("SET", "b", "2");
  assertEquals(await client.send(request.slice(0, 9)), "");
  await open();
  assertEquals(await client.send(request.slice(9)), "+OK");
  assertEquals(world.units.map(({ db, calls }) => [db, calls]), [[2, [["SET", "b", "2"]]]]);
  assertMatch(await client.ask("CLIENT INFO"), /name=app .* user=root .*resp=3 lib-name=lib /);
  assertEquals(await connect().ask("AUTH ann ann", "PING"), "+OK +PONG");
});

Deno.test("loading: a client with a certificate is answered, and the cluster decides on its login afterwards", async () => {
  const { world, stops, connect, open } = await starting(true);
  const { accounts } = world.frontEnd;
  accounts.assume = (name) => accounts.login(name, name);
  const root = connect("root");
  const ann = connect("ann");
  const gone = connect("gone");
  const stranger = connect("stranger");
  for (const client of [root, ann, gone, stranger]) {
    assertEquals(await client.ask("SELECT 1", "PING", "SET a 1"), `+OK ${LOADING} ${LOADING}`);
  }
  assertMatch(await root.ask("INFO persistence"), /loading:1/);
  assertEquals(await connect("stranger").ask("INFO"), "");
  assertMatch(await connect("probe").ask("INFO"), /^-NOPERM/);
  assertMatch(await root.ask("CONFIG GET maxclients"), /maxclients/);
  assertMatch(await stranger.ask("SHUTDOWN"), /^-NOPERM/);
  assertEquals(stops, []);
  await open();
  assertMatch(await root.ask("CLIENT INFO"), / db=1 .* user=root /);
  assertMatch(await ann.ask("CLIENT INFO"), / user=ann /);
  assertMatch(await stranger.ask("PING"), /^-NOAUTH/);
  assert(gone.isClosed);
});

Deno.test("loading: what Redis answers meanwhile is answered", async () => {
  const { stops, connect } = await starting();
  const client = connect();
  const info = await client.ask("INFO");
  for (
    const field of [
      "redis_mode:standalone",
      "loading:1",
      "loading_loaded_perc:25.00",
      "role:master",
      "cluster_enabled:0",
    ]
  ) {
    assert(info.includes(` ${field} `), field);
  }
  assertMatch(
    await client.ask("ECHO hi", "ROLE", "TIME", "COMMAND COUNT"),
    /^\$2 hi \*3 \$6 master .* :\d+$/,
  );
  assertEquals(await client.ask("CONFIG GET databases"), "*2 $9 databases $2 16");
  assertEquals([await client.ask("SHUTDOWN SAVE"), client.isClosed, stops], ["", true, ["shutdown"]]);
});

Deno.test("loading: a machine with peers does not call itself the master", async () => {
  const { connect } = await starting(false, { isAlone: false });
  const client = connect();
  assertMatch(await client.ask("INFO replication"), / role:slave .* master_link_status:down /);
  assertEquals(await client.ask("ROLE"), "*5 $5 slave $1 ? :0 $7 connect :-1");
});

Deno.test("loading: a command is refused exactly if it lacks the flag, and none ends the process", async () => {
  const { connect } = await starting();
  for (const [name, { command }] of ALL_COMMANDS) {
    for (const [subcommand, { arity }] of command.subcommands ?? [["", command] as const]) {
      const words = [name, subcommand].filter(Boolean);
      const hasFlag = reportedFlags(command, subcommand).includes("loading");
      const reply = await connect().ask(
        [...words, ...Array(Math.abs(arity) - words.length).fill("1")].join(" "),
      );
      assertEquals(reply === LOADING, !hasFlag, words.join(" "));
    }
  }
});

Deno.test("loading: a subscriber is confirmed, gets messages, and stays", async () => {
  const { world, connect, open } = await starting();
  const subscriber = connect();
  const publisher = connect();
  assertMatch(
    await subscriber.ask("SUBSCRIBE news old", "PSUBSCRIBE n*", "UNSUBSCRIBE old"),
    /unsubscribe \$3 old :2$/,
  );
  world.clock.advance(3_600_000);
  assertEquals(await publisher.ask("PUBLISH news hi"), ":2");
  assertMatch(await subscriber.ask(), /^\*3 \$7 message .* hi \*4 \$8 pmessage .* hi$/);
  await open();
  assertEquals(
    [subscriber.isClosed, world.lanes.map(({ subscribed }) => [...subscribed])],
    [false, [[
      "news",
      "n*",
    ]]],
  );
});

Deno.test("loading: what needs the cluster waits, however long, unless its client has gone", async () => {
  const { world, connect, open } = await starting(false, { isAlone: false });
  const subscriber = connect();
  const watcher = connect();
  const probe = connect();
  assertEquals([await subscriber.ask("SUBSCRIBE news"), await watcher.ask("WATCH a", "PING")], ["", ""]);
  await probe.ask("CLIENT LIST");
  probe.receiver.ended!();
  world.clock.advance(3_600_000);
  assertEquals([subscriber.isClosed, watcher.isClosed, probe.isClosed], [false, false, true]);
  await open();
  assertEquals([await subscriber.ask(), await watcher.ask()], ["*3 $9 subscribe $4 news :1", "+OK +PONG"]);
});

Deno.test("loading: a client that leaves while its login is repeated at the cluster ends nothing", async () => {
  const { connect, open } = await starting();
  const probe = connect();
  const opened = open();
  const sent = probe.send(wire("SET", "a", "1"));
  probe.receiver.ended!();
  await Promise.all([opened, sent]);
  assertEquals(await connect().ask("PING"), "+PONG");
});

Deno.test("loading: a transaction queues what is allowed meanwhile", async () => {
  const { connect, open } = await starting();
  const client = connect();
  assertEquals(await client.ask("MULTI", "SELECT 1"), "+OK +QUEUED");
  await open();
  assertEquals(await client.ask("EXEC"), "*1 +OK");
});

Deno.test("loading: the cluster decides on every login", async () => {
  const { world, connect, open } = await starting(true);
  const known = connect();
  const wrong = connect();
  const gone = connect();
  assertEquals(await known.ask("AUTH ann ann", "PING"), "");
  assertEquals(await wrong.ask("AUTH ann guess", "PING"), "");
  assertEquals(await gone.ask("AUTH gone gone", "WATCH a", "SET a 1"), "+OK");
  world.clock.advance(120_000);
  await open();
  assertEquals(await known.ask(), "+OK +PONG");
  assertMatch(await wrong.ask(), /^-WRONGPASS .* -NOAUTH/);
  assertEquals([await gone.ask(), gone.isClosed, world.units], ["", true, []]);
});

Deno.test("loading: only a user with the right stops the server", async () => {
  const known = await starting(true);
  assertMatch(
    await known.connect().ask("SHUTDOWN", "AUTH probe probe", "SHUTDOWN"),
    /^-NOAUTH .* \+OK -NOPERM /,
  );
  const unsure = await starting(false, { hasUsers: () => true });
  assertEquals(await unsure.connect().ask("PING", "SHUTDOWN"), LOADING);
  assertEquals([known.stops, unsure.stops], [[], []]);
});

Deno.test("loading: a transaction that began during the load has no effect", async () => {
  const { world, connect, open } = await starting();
  const multi = connect();
  assertMatch(await multi.ask("MULTI", "SET a 1", "EXEC"), /^\+OK -LOADING .* -EXECABORT /);
  assertEquals(await multi.ask("MULTI", "SET a 1"), `+OK ${LOADING}`);
  await open();
  assertMatch(await multi.ask("SET b 1", "EXEC", "PING"), /^\+QUEUED -EXECABORT .* \+PONG$/);
  assertEquals(world.units, []);
});
