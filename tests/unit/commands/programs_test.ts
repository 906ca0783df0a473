/** `kv lock`, `kv put` and `kv watch` with a program of the user's, and `kv del` with several keys. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { parseCommandLine } from "../../../commands/framework/command_line.ts";
import { watchCommand } from "../../../commands/listing.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { needs } from "../../runner/tools.ts";
import { FakeClient, kv, run } from "./fake.ts";

Deno.test("a command begins only at a -- after all arguments", () => {
  const parsed = (line: string) => {
    const { args, userCommand } = parseCommandLine(line.split(" "), watchCommand, []);
    return [args, userCommand];
  };
  assertEquals(parsed("-- -p"), [["-p"], undefined]);
  assertEquals(parsed("--limit 1 -- p"), [["p"], undefined]);
  assertEquals(parsed("p --limit 1 -- ls --help -- x"), [["p"], ["ls", "--help", "--", "x"]]);
  assertEquals(parsed("-- -p -- ls"), [["-p"], ["ls"]]);
});

Deno.test("lock hands over its token, returns the command's exit code, and releases the lock", async () => {
  const client = new FakeClient();
  assertEquals(await run(client, "lock", "a", "--", "sh", "-c", 'exit "4$KV_LOCK_TOKEN"'), [41, "", ""]);
  assertEquals((await run(client, "lock", "a", "--", "/no/such/program"))[0], 127);
  assertEquals((await run(client, "lock", "a", "--"))[0], 2);
  assertEquals(client.entries.size, 0);
});

Deno.test("put --session returns its command's exit code, and runs none if its condition fails", async () => {
  const client = new FakeClient();
  const exit7 = ["--", "sh", "-c", "exit 7"];
  assertEquals(await run(client, "put", "a", "1", "--session", ...exit7), [7, "", ""]);
  assertEquals(client.entries.size, 0);
  assertEquals(await run(client, "put", "a", "1", "--"), [0, "created\n", ""]);
  assertEquals((await run(client, "put", "a", "2", "--session", "--if-absent", ...exit7))[0], 1);
  for (const words of [exit7, ["--session", "--"], ["--session", "--keep-ttl"]]) {
    assertEquals((await run(client, "put", "a", "2", ...words))[0], 2);
  }
  assertStringIncludes((await kv(client, ["shell"], "put a 2 --session")).stderr, "outside of the shell");
  assertEquals(await run(client, "get", "a"), [0, "1\n", ""]);
});

Deno.test("a lost lock kills the command's whole process group", async () => {
  const directory = Deno.makeTempDirSync();
  const client = new FakeClient();
  const loss = new AbortController();
  const release = () => Promise.resolve();
  client.lock = () =>
    Promise.resolve({ token: 1, lost: loss.signal, release, [Symbol.asyncDispose]: release });
  try {
    // The pipe ends only when the command's child, which holds it open, has died.
    const pipe = `${directory}/pipe`;
    await new Deno.Command("mkfifo", { args: [pipe] }).output();
    const running = kv(client, ["lock", "a", "--", "sh", "-c", 'sleep 9999 > "$0" & wait', pipe]);
    using reader = await Deno.open(pipe);
    loss.abort(new KvError("refused", "the lock is lost"));
    const { code, stderr } = await running;
    assertEquals([code, stderr], [4, "kv: the lock is lost. The command was killed\n"]);
    assertEquals(await reader.read(new Uint8Array(1)), null);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("watch gives keys and values to its command as data, and ends when that fails", async () => {
  const path = Deno.makeTempFileSync();
  const client = new FakeClient();
  await client.put("a $(exit 9)", "'; exit 9\n\0");
  await client.put("a\xff\0", "");
  try {
    const script =
      '{ echo "$KV_WATCH_EVENT,$KV_WATCH_KEY,$KV_WATCH_KEY_BASE64,$KV_WATCH_VERSION"; cat; } >> "$0"';
    assertEquals(await run(client, "watch", "a", "--limit=2", "--", "sh", "-c", script, path), [0, "", ""]);
    assertEquals(
      Deno.readTextFileSync(path),
      "put,a $(exit 9),YSAkKGV4aXQgOSk=,1\n'; exit 9\n\0put,,YcO/AA==,2\n",
    );
    assertEquals((await run(client, "watch", "a", "--", "sh", "-c", "exit 8"))[0], 8);
    assertStringIncludes((await kv(client, ["shell"], "watch a -- true")).stderr, "starts no programs");
  } finally {
    Deno.removeSync(path);
  }
});

Deno.test("del takes several keys, and says which it has deleted", async () => {
  const client = new FakeClient();
  await client.putMany(["a", "b", "c", "d", "e"].map((key) => [key, "1"]));
  assertEquals(await run(client, "del", "a", "b", "a"), [0, "a\tdeleted\nb\tdeleted\n", ""]);
  assertEquals(await run(client, "del", "a", "c"), [1, "a\tnot found\nc\tdeleted\n", ""]);
  assertEquals((await run(client, "del", "d", "e", "--if-version=4"))[0], 2);
  client.failing.set("d", new KvError("unavailable", "no owner"));
  assertEquals(await run(client, "del", "d", "e"), [
    5,
    "e\tdeleted\n",
    "kv: stopped after deleting 1 key: no owner\n",
  ]);
  assert(client.entries.has("d"));
});

/** A script that exits with 7 and leaves a worker behind, which runs `work` once the script is gone. */
function leavingWorker(work: string): string[] {
  return ["--", "sh", "-c", `{ while kill -0 $$; do sleep 0.05; done 2> /dev/null; ${work}; } & exit 7`];
}

Deno.test("a lock or a session is held until the command's process group is empty", async () => {
  for (const words of [["lock", "a"], ["put", "a", "1", "--session"]]) {
    const path = Deno.makeTempFileSync();
    try {
      const [code] = await run(
        new FakeClient(),
        ...words,
        ...leavingWorker('sleep 0.3; echo done > "$0"'),
        path,
      );
      assertEquals([code, Deno.readTextFileSync(path)], [7, "done\n"]);
    } finally {
      Deno.removeSync(path);
    }
  }
});

Deno.test("a signal and a lost lock reach a worker whose script has exited", async () => {
  const directory = Deno.makeTempDirSync();
  const pipe = `${directory}/pipe`;
  await new Deno.Command("mkfifo", { args: [pipe] }).output();
  const codeAfter = async (end: (loss: AbortController) => void) => {
    const client = new FakeClient();
    const loss = new AbortController();
    const release = () => Promise.resolve();
    client.lock = () =>
      Promise.resolve({ token: 1, lost: loss.signal, release, [Symbol.asyncDispose]: release });
    const running = kv(client, ["lock", "a", ...leavingWorker('exec sleep 9999 > "$0"'), pipe]);
    using reader = await Deno.open(pipe);
    end(loss);
    assertEquals(await reader.read(new Uint8Array(1)), null);
    return (await running).code;
  };
  // A real signal would also reach the other tests of this process.
  const { addSignalListener } = Deno;
  const listeners = new Map<Deno.Signal, () => void>();
  Deno.addSignalListener = (signal, listener) => {
    listeners.set(signal, listener);
    addSignalListener(signal, listener);
  };
  try {
    assertEquals(await codeAfter(() => listeners.get("SIGTERM")!()), 7);
    assertEquals(await codeAfter((loss) => loss.abort(new KvError("refused", "the lock is lost"))), 4);
  } finally {
    Deno.addSignalListener = addSignalListener;
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test(
  "a zombie that nobody reaps does not keep a lock",
  needs("procfs"),
  async () => {
    const path = Deno.makeTempFileSync();
    // The parent leaves the group, and never waits for its child.
    const script = `sh -c 'echo $$ > "$0"; sleep 0.2 & exec setsid sleep 9999' "$0" > /dev/null 2>&1 &`;
    try {
      assertEquals((await run(new FakeClient(), "lock", "a", "--", "sh", "-c", script, path))[0], 0);
      Deno.kill(Number(Deno.readTextFileSync(path)), "SIGKILL");
    } finally {
      Deno.removeSync(path);
    }
  },
);
