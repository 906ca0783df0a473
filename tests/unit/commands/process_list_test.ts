/** Which words of a command line are hidden from the process list. */

import { assertEquals } from "@std/assert";
import { withoutSecrets } from "../../../commands/framework/process_list.ts";

Deno.test("process list: every form of a password is hidden, and nothing else", () => {
  const cases: [string[], string][] = [
    [["server", "--requirepass", "secret", "--port", "7"], "server --requirepass * --port 7"],
    [["server", "--RequirePass=secret", "--masterauth secret"], "server --RequirePass * --masterauth *"],
    [["server", "--primaryauth", "--secret"], "server --primaryauth *"],
    [["server", "--user", "app", "on", ">secret", "~*", "--dir", "d"], "server --user * --dir d"],
    [["server", "--tls-key-file-pass", "secret"], "server --tls-key-file-pass *"],
    [["import", "rediss://app:se@cr/et@db1:6380/2", "--users"], "import rediss://*@db1:6380/2 --users"],
    [["bench", "check", "--redis=redis://:secret@db1"], "bench check --redis=redis://*@db1"],
    [["user", "set", "app", "on >secret ~*"], "user set app on *"],
    [["user", "set", "app", ">secret"], "user set app *"],
    [["import", "redis://db1", "--source-password-file", "f"], "import redis://db1 --source-password-file f"],
    [["put", "mail", "> ada@example.com"], "put mail > ada@example.com"],
  ];
  for (const [words, shown] of cases) assertEquals(withoutSecrets(words).join(" "), shown);
});
