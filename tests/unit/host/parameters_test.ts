/** Redis' parameters on all their routes: redis.conf, flags, CONFIG GET, CONFIG SET and CONFIG REWRITE. */

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { Serial } from "../../../core/platform/serial.ts";
import { databasesFor } from "../../../core/ring/databases.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { FrontWorld, wire } from "../frontend/front_world.ts";
import { confOf, lastEditOf } from "../../../core/host/conf/conf.ts";
import { renamesOf } from "../../../core/frontend/renames.ts";
import { realName } from "../../../core/keyspace/redis/renames.ts";
import { RedisConfFile } from "../../../core/host/server/conf_file.ts";
import { readDirectives } from "../../../commands/server/arguments.ts";
import { lineOfWords } from "../../../core/host/conf/syntax.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import {
  PARAMETER_NAMES,
  type ParameterName,
  parameterOf,
  SPELLINGS,
} from "../../../core/frontend/config/parameters.ts";
import { binaryFromText, bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";

const NO_USERS = {
  replacementOf: () => undefined,
  rewritten: () => Promise.resolve(),
  commands: new Serial(),
};

async function read(...args: string[]) {
  return confOf(await readDirectives(args, { stdin: () => ReadableStream.from([]) }));
}

/** A front end as `kv server` makes it from these arguments. */
async function started(path: string, ...flags: string[]) {
  const { given } = await read(path, ...flags);
  const world = await FrontWorld.start({}, false, {
    parameters: new ParameterStore(given),
    process: { isServer: true, confFile: new RedisConfFile(path, NO_USERS) },
  });
  const client = world.connect();
  const config = async (...words: string[]) => {
    const reply = await client.send(wire("config", ...words.map(binaryFromText)));
    await NO_USERS.commands.ended();
    return reply || await client.ask();
  };
  const get = async (name: string) => (await config("get", name)).replace(/^\*2 \$\d+ \S+ \$\d+ ?/, "");
  return { world, config, get };
}

/** Between them, these are a valid value of every parameter, other than its default. */
const CANDIDATES = [
  ..."7 300 3145728 yes no optional allchannels warning allkeys-lru relaxed swapdb panic hostname best-effort"
    .split(" "),
  "2",
  "valkey",
  "leased",
  "cn",
  "json",
  "TLSv1.3",
  "Ex",
  "8.4.0",
  "10 20",
  "normal 1048576 0 0 slave 0 0 0 pubsub 0 0 0",
  "0.5",
];

function sampleOf(name: ParameterName): string {
  const { value } = parameterOf(name);
  const sample = CANDIDATES.find((word) => {
    const read = value.read([word], value.default);
    return read !== undefined && value.text(read) !== value.text(value.default);
  });
  assert(sample !== undefined, `no candidate suits ${name}`);
  return sample;
}

const CHANGEABLE = ["front-end", "process", "no-effect"];

Deno.test("parameters: each one, under each name, goes through file, GET, SET and REWRITE", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  for (const [spelling, name] of SPELLINGS) {
    // It has no value that one word could give.
    if (name === "rename-command" || name === "loadmodule") continue;
    // Its value follows from the cluster's state, and roles_test.ts has it.
    if (name === "replica-read-only") continue;
    const { scope, fact, isUnlisted, value } = parameterOf(name);
    const sample = name === "dir" ? directory.path : sampleOf(name);
    Deno.writeTextFileSync(path, `${spelling} ${sample}\n`);
    if (scope === "refused") {
      const directives = await readDirectives([path], { stdin: () => ReadableStream.from([]) });
      assertThrows(() => confOf(directives), Error, `cannot honour ${spelling}`);
    } else {
      const { conf, remarks } = await read(path);
      assertEquals(conf, (await read(`--${spelling}`, ...sample.split(" "))).conf, spelling);
      assertEquals(conf[name], value.read([sample], value.default), spelling);
      if (scope === "ignored") assertMatch(remarks.join(), new RegExp(`^warning: kv ignores ${name}`));
      // The tests of a real server have those that are in the ring.
      if (scope === "cluster" || name === "replicaof" || name === "databases") continue;
      const wanted = isUnlisted ? "*0" : fact ?? (scope === "ignored" ? value.text(value.default) : sample);
      assertEquals(await (await started(path)).get(spelling), wanted, spelling);
    }

    Deno.writeTextFileSync(path, "");
    const { config, get } = await started(path);
    const before = await get(spelling);
    if (!isUnlisted) assertEquals(await config("set", spelling, before), "+OK", spelling);
    if (!CHANGEABLE.includes(scope)) {
      if (sample !== fact) {
        assertMatch(await config("set", spelling, sample), /immutable config: \S/, spelling);
      }
      assertEquals([await config("rewrite"), Deno.readTextFileSync(path)], ["+OK", ""], spelling);
      continue;
    }
    assertEquals(await config("set", spelling, sample), "+OK", spelling);
    assertEquals(await get(name), isUnlisted ? "*0" : sample, spelling);
    assertEquals(await config("rewrite"), "+OK", spelling);
    assertEquals((await read(path)).given, { [name]: value.read([sample], value.default) }, spelling);
  }
});

Deno.test("CONFIG REWRITE keeps a dialect that was set to its default", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  Deno.writeTextFileSync(path, "");
  const { config } = await started(path);
  await config("set", "search-default-dialect", "1");
  assertEquals(await config("rewrite"), "+OK");
  assertEquals((await read(path)).given, { "search-default-dialect": 1 });
});

Deno.test("parameters: rename-command applies line by line, and its errors quote no new name", async () => {
  const renames = async (...pairs: string[]) =>
    renamesOf(
      (await read(...pairs.flatMap((pair) => ["--rename-command", ...pair.split(" ")])))
        .conf["rename-command"],
    );
  const swapped = await renames("GET spare", "set get", "Spare SET", "keys ");
  assertEquals(["GET", "set", "spare", "keys", "del"].map((name) => realName(swapped, name)), [
    "set",
    "get",
    "",
    "",
    "del",
  ]);
  await assertRejects(
    () => renames("get hidden", "set hidden"),
    Error,
    "number 2 is that of another command",
  );
  await assertRejects(() => renames("keys ", "keys hidden"), Error, "number 2 names no command");
});

Deno.test("parameters: the file and CONFIG SET find the same values wrong", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  Deno.writeTextFileSync(path, "");
  const { config } = await started(path);
  for (const name of PARAMETER_NAMES.filter((name) => CHANGEABLE.includes(parameterOf(name).scope))) {
    for (const word of ["banana", "-2", "1.5", ""]) {
      const said = await read(`--${name}`, word).then(({ remarks }) => remarks.join(), String);
      const reply = await config("set", name, word);
      assertEquals(reply !== "+OK", said.includes(`${name} takes`), `${name} ${word}: ${reply}; ${said}`);
    }
  }
  assertMatch(
    await config("set", "hash-max-listpack-entries", "banana"),
    /couldn't be parsed into an integer$/,
  );
  assertMatch(
    await config("set", "lua-time-limit", "1", "busy-reply-threshold", "2"),
    /duplicate parameter$/,
  );
});

Deno.test("parameters: a parameter of another version starts with a warning, and a misspelt one does not", async () => {
  const { remarks } = await read("--list-max-ziplist-entries", "512", "--hz", "fast", "--dynamic-hz", "no");
  assertEquals(remarks, [
    "needless in kv, which logs and syncs every write: dynamic-hz",
    "warning: the command line: kv does not know list-max-ziplist-entries, and ignores it",
    "warning: the command line: hz takes an integer of at least 0",
  ]);
  assertMatch(await read("--maxmemory-client", "1").then(String, String), /did you mean maxmemory-clients/);
});

Deno.test("parameters: more databases than kv can have give a warning, and stop no start", async () => {
  const { conf, remarks } = await read("--databases", "100000");
  assertEquals(remarks, ["warning: the command line: databases: kv has at most 65536"]);
  assertEquals(databasesFor(conf.databases), 65_536);
});

Deno.test("CONFIG REWRITE changes only the lines that it must, and adds the flags", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  const included = `${directory.path}/more.conf`;
  const kept = ["# caf\xe9", "", "  MaxClients   '50'", `include ${included}`];
  const old = ["hz 11", "slave-priority 5", "hz 12", "timeout 1", ...kept, "slaveof 127.0.0.1 1", "save 1 2"];
  Deno.writeFileSync(`${path}.real`, bytesFromBinary(old.join("\r\n")), { mode: 0o640 });
  Deno.symlinkSync(`${path}.real`, path);
  Deno.writeTextFileSync(included, "timeout 2\nsave 3 4\n");
  const { config, get } = await started(path, "--port", "7000");
  assertEquals(await get("save"), "3 4 1 2");
  const password = "pä \"ss'\n\\";
  await config(
    "set",
    "hz",
    "20",
    "replica-priority",
    "6",
    "timeout",
    "3",
    "masterauth",
    password,
    "save",
    "5 6",
  );
  assertEquals([await config("rewrite"), await config("rewrite")], ["+OK", "+OK"]);
  assertEquals(readBinary(Deno.readFileSync(path)).split("\r\n"), [
    "slave-priority 6",
    "hz 20",
    ...kept,
    'save ""',
    "save 5 6",
    "# Generated by CONFIG REWRITE",
    "port 7000",
    "timeout 3",
    binaryFromText(lineOfWords(["masterauth", password])),
    "",
  ]);
  assertEquals((await read(path)).conf.masterauth, password);
  assertEquals([Deno.lstatSync(path).isSymlink, Deno.statSync(path).mode! & 0o777], [true, 0o640]);
  assertEquals([...Deno.readDirSync(directory.path)].length, 3);
});

Deno.test("a password keeps its bytes in a redis.conf with a Latin-1 comment", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  const password = "pä\ufffd\u00a0";
  Deno.writeFileSync(path, bytesFromBinary(`# caf\xe9\n requirepass ${binaryFromText(password)} \t\r\n`));
  assertEquals((await read(path)).conf.requirepass, password);
});

Deno.test("CONFIG REWRITE takes a file in UTF-16, makes a deleted one anew, and leaves a broken one alone", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  Deno.writeFileSync(path, bytesFromBinary(`\xff\xfe${[..."# é\nhz 11\n"].join("\0")}\0`));
  const { config } = await started(path);
  await config("set", "hz", "12");
  assertEquals([await config("rewrite"), Deno.readTextFileSync(path)], ["+OK", "# é\nhz 12\n"]);
  Deno.removeSync(path);
  assertEquals(await config("rewrite"), "+OK");
  assertEquals((await read(path)).given, { hz: 12 });
  Deno.writeTextFileSync(path, 'hz "13\n');
  assertMatch(await config("rewrite"), /^-ERR Rewriting config file: .*line 1: its quotes are unbalanced/);
  assertEquals(Deno.readTextFileSync(path), 'hz "13\n');
});

Deno.test("CONFIG REWRITE leaves the event loop free while it syncs, and the last of several wins", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  Deno.writeTextFileSync(path, "hz 11\n");
  const file = new RedisConfFile(path, NO_USERS);
  const rewrites = [12, 13, 11].map((hz) => file.rewrite({ hz }, []));
  await Promise.resolve();
  assertEquals(Deno.readTextFileSync(path), "hz 11\n");
  await rewrites[0];
  assertEquals(Deno.readTextFileSync(path), "hz 12\n");
  await Promise.all(rewrites);
  assertEquals(Deno.readTextFileSync(path), "hz 11\n");
});

Deno.test("the search module's DEFAULT_DIALECT holds unless a directive overrides it", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  const line = "loadmodule redisearch.so DEFAULT_DIALECT 2\n";
  Deno.writeTextFileSync(path, line);
  assertEquals((await read(path)).remarks, []);
  const { config, get } = await started(path);
  assertEquals(await get("search-default-dialect"), "2");
  assertEquals([await config("rewrite"), Deno.readTextFileSync(path)], ["+OK", line]);
  await config("set", "search-default-dialect", "1");
  await config("rewrite");
  assertEquals((await read(path)).conf["search-default-dialect"], 1);
  assertEquals(Deno.readTextFileSync(path).slice(0, line.length), line);
  Deno.writeTextFileSync(path, line.replace("2", "3"));
  assertMatch(await read(path).then(String, String), /search-default-dialect takes an integer from 1 to 2/);
});

Deno.test("CONFIG REWRITE keeps the user's maxmemory while kv has changed it for a load", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  const text = "maxmemory 1mb\n";
  Deno.writeTextFileSync(path, text);
  const { world, config } = await started(path);
  for (const bytes of [0, 2 ** 21]) {
    const ring = { maxmemory: { bytes, raisedFrom: 2 ** 20, policy: "noeviction" } };
    Object.assign(world.frontEnd.accounts.anonymous!.client, { ring: () => Promise.resolve(ring) });
    assertEquals([await config("rewrite"), Deno.readTextFileSync(path)], ["+OK", text]);
  }
});

Deno.test("a directive has the time at which its own file arrived, and one from the command line has none", async () => {
  await using directory = await TempDirectory.make();
  const included = `${directory.path}/users.conf`;
  const main = `${directory.path}/redis.conf`;
  Deno.writeTextFileSync(included, "user shop on\n");
  // As `cp -p` leaves it.
  Deno.utimeSync(included, 1, 1);
  Deno.writeTextFileSync(main, `include ${included}\nrequirepass p\nmaxmemory 1gb\n`);
  const conf = await read(main, "--maxmemory-policy", "allkeys-lru");
  assertEquals(conf.users[0]!.editedAtMs, Deno.statSync(included).ctime!.getTime());
  assertEquals(lastEditOf(conf, "requirepass"), Deno.statSync(main).ctime!.getTime());
  assertEquals(lastEditOf(conf, "maxmemory", "maxmemory-policy"), undefined);
});

Deno.test("a directive that would change a result stops the start, and one that asks for what kv does is taken", async () => {
  const search = ["--loadmodule", "redisearch.so"];
  for (
    const words of [
      ["--locale-collate", "de_DE.UTF-8"],
      [...search, "MINPREFIX", "3"],
      [...search, "EXTLOAD", "x"],
    ]
  ) {
    assertMatch(await read(...words).then(String, String), /cannot honour.*Remove/, words.join(" "));
  }
  await read("--locale-collate", "C", "--locale-collate", "", ...search, "MINPREFIX", "2", "TIMEOUT", "100");
  const { conf, remarks } = await read(
    "--loadmodule",
    "redisbloom.so",
    "ERROR_RATE",
    "1e-6",
    "INITIAL_SIZE",
    "7",
  );
  assertEquals([conf["bf-error-rate"], conf["bf-initial-size"], remarks], [1e-6, 7, []]);
});
