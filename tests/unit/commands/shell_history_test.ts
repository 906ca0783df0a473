/** The shell's history file. */

import { assertEquals } from "@std/assert";
import { History, historyPath } from "../../../commands/shell/history.ts";

Deno.test("where the history is kept", () => {
  const of = (env: Record<string, string>) => historyPath((name) => env[name]);
  assertEquals(of({ XDG_STATE_HOME: "/s", HOME: "/h" }), "/s/kv/history");
  assertEquals(of({ XDG_STATE_HOME: "", HOME: "/h" }), "/h/.local/state/kv/history");
  assertEquals(of({}), undefined);
});

Deno.test("lines are there in the next run, the oldest first, and readable for the user alone", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const path = `${directory}/deep/kv/history`;
    const history = new History(path);
    assertEquals(history.load(), []);
    for (const line of ["put a 1", "  ", "", "get a"]) history.append(line);
    assertEquals(new History(path).load(), ["put a 1", "get a"]);
    assertEquals(Deno.statSync(path).mode! & 0o777, 0o600);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("the history file is bounded", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const path = `${directory}/history`;
    Deno.writeTextFileSync(path, Array.from({ length: 2001 }, (_, i) => `get ${i}\n`).join(""));
    const kept = new History(path).load();
    assertEquals([kept.length, kept[0], kept.at(-1)], [1000, "get 1001", "get 2000"]);
    assertEquals(Deno.readTextFileSync(path).split("\n").length, 1001);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a history that cannot be written is no error", () => {
  const file = Deno.makeTempFileSync();
  try {
    for (const history of [new History(`${file}/x/history`), new History(undefined)]) {
      history.append("get a");
      assertEquals(history.load(), []);
    }
  } finally {
    Deno.removeSync(file);
  }
});

const WITH_SECRETS = [
  "user set shop 'on >secret ~shop:* +@all'",
  "kv USER set shop on <secret",
  'user set shop "\\x3esecret"',
  "user set shop 'on >secret",
  "user --addr :1 set shop #5e884898",
  "usr set shop >secret",
  "# user set shop >secret",
  "get a # was: user set shop >secret",
  "compare redis://:secret@db1",
  "compare 'rediss://app:my secret@db1'",
  "bench check --redis=redis://:secret@db1",
  "status --addr app:secret@db1",
  "server --requirepass secret",
  "get a --password=secret",
  "KV_TOKEN=secret kv get a",
  "export KV_REDIS_PASSWORD=secret",
  "auth secret",
  "call --db 1 AUTH app secret",
  "call hello 3 auth app secret",
  "ACL SETUSER app on >secret",
  "call config set maxmemory 1 requirepass secret",
  "call migrate db1 6379 a 0 100 AUTH2 app secret",
  "call sentinel set kv auth-pass secret",
  "redis-cli -a secret ping",
];
const WITHOUT_SECRETS = [
  "get auth",
  "put auth on",
  "put mail '> ada@example.com'",
  "put user:7 #fff",
  "user set shop 'on ~shop:* +@all'",
  "user add backup --token",
  "compare redis://db1 --source-password-file f",
  "call config get maxmemory",
];

Deno.test("the history takes no line with a secret, and drops those that its file has", () => {
  const path = Deno.makeTempFileSync();
  try {
    const lines = [...WITH_SECRETS, ...WITHOUT_SECRETS];
    const expected = WITHOUT_SECRETS.join("\n") + "\n";
    assertEquals(lines.filter((line) => new History(path).append(line)), WITHOUT_SECRETS);
    assertEquals(Deno.readTextFileSync(path), expected);

    Deno.writeTextFileSync(path, lines.join("\n"));
    assertEquals(new History(path).load(), WITHOUT_SECRETS);
    assertEquals(Deno.readTextFileSync(path), expected);
  } finally {
    Deno.removeSync(path);
  }
});
