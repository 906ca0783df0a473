/** `kv up`: a cluster by one command, and again on the same directory. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { networkTest } from "./harness/network.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

/** Waits until the cluster serves; returns the address of its active master. */
async function serving(up: KvProcess, dataNodes = 2): Promise<string> {
  const address = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  // These lines come in another pipe, which may be read later. A failover adds some, so each node's last one counts.
  await settles("the data nodes are ready", () => {
    const lines = up.out.matchAll(/^ready (data|standby) (\S+)\n/gm);
    const roles = new Map(lines.map(([, role, node]) => [node, role] as const));
    assertEquals([...roles.values()].filter((role) => role === "data").length, dataNodes, up.out);
  });
  return address;
}

Deno.test("kv up: says that it is ready after everything else", async () => {
  await using directory = await TempDirectory.make();
  const args = ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`, "--data", "3"];
  await using up = new KvProcess(args, { merged: true });
  await up.line(/^kv is ready/);
  const ready = up.out.split("\n").filter((line) => /^(ready data|ready master|kv is ready)/.test(line));
  assertEquals(ready.map((line) => line.split(" ")[1]), ["master", "data", "data", "data", "is"], up.out);
  assertEquals(up.out.match(/Z info .*/), null, "no routine log lines");
});

Deno.test("kv up: put, stop, up again on the same directory, get", async () => {
  await using directory = await TempDirectory.make();
  const args = ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`];
  {
    await using up = new KvProcess(args);
    const addr = await serving(up);
    const { code, out, err } = await runKv(["shell", "--addr", addr], { stdin: "put a 1\nget a\n" });
    assertEquals({ code, out }, { code: 0, out: "created\n1\n" }, err);
    up.signal("SIGTERM");
    assertEquals(await up.ended(), 0, up.err);
  }
  await using up = new KvProcess(args);
  const addr = await serving(up);
  const { code, out, err } = await runKv(["shell", "--addr", addr], { stdin: "get a\n" });
  assertEquals({ code, out }, { code: 0, out: "1\n" }, err);
});

Deno.test("kv up: a stop without its directory is an error", async () => {
  await using directory = await TempDirectory.make();
  await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`]);
  const addr = await serving(up);
  Deno.renameSync(`${directory.path}/cluster`, `${directory.path}/moved`);
  await settles("the status names the loss", async () => {
    assertMatch((await runKv(["status", "--addr", addr])).out, /has\s+been\s+deleted,\s+moved/);
  });
  up.signal("SIGTERM");
  assert(await up.ended() !== 0, up.err);
  assertMatch(up.err, /a restart will not find/);
});

Deno.test("kv up: a kill -9 loses nothing that was acknowledged", async () => {
  await using directory = await TempDirectory.make();
  const args = ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`, "--data", "3"];
  const lines = Array.from({ length: 200 }, (_, i) => `put key-${i} value-${i}\n`).join("");
  {
    await using up = new KvProcess(args);
    const { code, err } = await runKv(["shell", "--addr", await serving(up, 3)], { stdin: lines });
    assertEquals(code, 0, err);
    await up.kill();
  }
  await using up = new KvProcess(args);
  const reads = Array.from({ length: 200 }, (_, i) => `get key-${i}\n`).join("");
  const { out, err } = await runKv(["shell", "--addr", await serving(up, 3)], { stdin: reads });
  assertEquals(out, Array.from({ length: 200 }, (_, i) => `value-${i}\n`).join(""), err);
});

Deno.test("kv up: it ends when it cannot save the ring any more, and says so; nothing is lost", async () => {
  await using directory = await TempDirectory.make();
  const args = ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`];
  const obstacle = `${directory.path}/cluster/coordinator/coordinator.new`;
  {
    await using up = new KvProcess(args);
    const addr = await serving(up);
    assertEquals((await runKv(["put", "a", "1", "--addr", addr])).code, 0);
    await eventually("no ring is being saved", async () => {
      await Deno.mkdir(obstacle);
      return true;
    });
    await runKv(["admin", "rebalance", "--yes", "--no-wait", "--addr", addr]);
    assertEquals(await up.ended(), 3, up.err);
    assertMatch(up.err, /^kv: the state of the cluster cannot be saved: .*start the cluster again$/m);
  }
  await Deno.remove(obstacle);
  await using up = new KvProcess(args);
  assertEquals((await runKv(["get", "a", "--addr", await serving(up)])).out, "1\n");
});

Deno.test("kv up: on a copy of a directory whose cluster runs it ends, and that cluster goes on", async () => {
  await using directory = await TempDirectory.make();
  const argsFor = (dir: string) => ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/${dir}`];
  await using original = new KvProcess(argsFor("original"));
  const addr = await serving(original);
  const before = await runKv(["put", "a", "before", "--addr", addr]);
  assertEquals(before.code, 0, before.err);
  // Files that change during the copy would not fit together.
  original.signal("SIGSTOP");
  await settles(
    "the directory is copied",
    () => cpSync(`${directory.path}/original`, `${directory.path}/copy`, { recursive: true }),
  );
  original.signal("SIGCONT");
  const after = await runKv(["put", "a", "after", "--addr", addr]);
  assertEquals(after.code, 0, after.err);
  const refused = async () => {
    const copy = await runKv(argsFor("copy"));
    assertEquals(copy.code, 6, copy.err);
    assertMatch(copy.err, /one of the two directories is a copy of the other/);
  };
  await refused();
  // Now the original has a ring that the copy does not know.
  const rebalanced = await runKv(["admin", "rebalance", "--yes", "--addr", addr]);
  assertEquals(rebalanced.code, 0, rebalanced.err);
  await refused();
  const { code, out, err } = await runKv(["get", "a", "--addr", addr]);
  assertEquals({ code, out }, { code: 0, out: "after\n" }, err);
});

Deno.test("kv up: ports taken are an error, or the next free with --auto-port", async () => {
  await using directory = await TempDirectory.make();
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const addr = `127.0.0.1:${(taken.addr as Deno.NetAddr).port}`;
  const refused = await runKv(["up", "--addr", addr, "--dir", `${directory.path}/refused`]);
  assertEquals({ code: refused.code, out: refused.out }, { code: 6, out: "" }, refused.err);
  assertMatch(refused.err, /is taken.*--auto-port/);
  await using up = new KvProcess(["up", "--addr", addr, "--auto-port", "--dir", `${directory.path}/cluster`]);
  assert(await serving(up) !== addr);
});

Deno.test("kv up --zookeeper: a process for each role, all ended with it", needs("zookeeper"), async () => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  const args = [
    "up",
    "--zookeeper",
    "--zk",
    ensemble.addresses,
    "--addr",
    "127.0.0.1:",
    "--dir",
    `${directory.path}/cluster`,
  ];
  await using up = new KvProcess(args);
  const addr = await serving(up);
  const { out, err } = await runKv(["shell", "--addr", addr], { stdin: "put a 1\nget a\n" });
  assertEquals(out, "created\n1\n", err);
  const [, url] = await up.errorLine(/^the cluster on a page: (\S+)$/);
  await settles("all processes report their metrics", async () => {
    const metrics = await (await fetch(`${url}metrics`)).text();
    assertMatch(metrics, /^kv_operations_total\{server="\S+",operation="put",outcome="created"\} 1$/m);
    assertEquals(metrics.match(/^kv_event_loop_delay_seconds/gm)?.length, 6);
  });
  assertEquals(up.err.match(/^(master|data|sb)[12] +127\.0\.0\.1:\d+ +\d+$/gm)?.length, 6, up.err);
  const [, pid] = await up.errorLine(/^data1 +\S+ +(\d+)$/);
  Deno.kill(Number(pid), "SIGKILL");
  await up.errorLine(
    /^data1 exited with code 137\. To start it again.* data .*--data \S+\/cluster\/data1 .*--zk=/,
  );
  up.signal("SIGTERM");
  assertEquals(await up.ended(), 0, up.err);
  assertEquals(up.err.match(/Z info |standard input has ended/), null);
  assertEquals((await runKv(["get", "a", "--addr", addr, "--timeout-ms", "600"])).code, 3);
});

Deno.test(
  "kv up: its cluster moves to ZooKeeper, which knows nothing of it, with all that it has",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    const args = ["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`];
    {
      await using up = new KvProcess(args);
      const { code, err } = await runKv(["put", "a", "1", "--addr", await serving(up)]);
      assertEquals(code, 0, err);
      up.signal("SIGTERM");
      assertEquals(await up.ended(), 0, up.err);
    }
    await using ensemble = await Ensemble.start(directory.path, 1);
    await using up = new KvProcess([...args, "--zookeeper", "--zk", ensemble.addresses]);
    const addr = await up.ready("master");
    await up.errorLine(/writes nothing until kv admin accept-ring.* has ring \d+ of cluster/);
    await settles("the status says why", async () => {
      const stopped = await runKv(["status", "--addr", addr]);
      assertMatch(
        stopped.out,
        /^verdict: unavailable\n {2}master .* has stopped its work.*\n.*kv admin accept-ring/m,
      );
    });
    const { code, out, err } = await runKv(["admin", "accept-ring", "--yes", "--addr", addr]);
    assertEquals(code, 0, err);
    assertMatch(out, /^accepted, as ring \d+$/m);
    await serving(up);
    assertEquals((await runKv(["get", "a", "--addr", addr])).out, "1\n");
  },
);

Deno.test(
  "kv up --zookeeper: killed, its processes end by themselves and keep their slots",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    const place = ["--zk", ensemble.addresses, "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`];
    const args = ["up", "--zookeeper", ...place, "--masters", "1", "--standbys", "0"];
    {
      await using up = new KvProcess(args);
      const { code, err } = await runKv(["put", "a", "1", "--addr", await serving(up)]);
      assertEquals(code, 0, err);
      // The master, too, has these addresses among its arguments; the ensemble itself has not.
      const processes = () => running(ensemble.addresses);
      assertEquals((await processes()).length, 4, "kv up, a master, two data nodes");
      await up.kill();
      await eventually("the end of all processes", async () => (await processes()).length === 0 || undefined);
    }
    await using up = new KvProcess(args);
    const addr = await serving(up);
    assertEquals((await runKv(["get", "a", "--addr", addr])).out, "1\n");
    await eventually("each data node serves its share", async () => {
      const { out } = await runKv(["status", "--verbose", "--addr", addr]);
      assertMatch(out, /label 0,.* 69 of 69 slots served[^]*label 68,.* 68 of 68 slots served/, out);
      return true;
    });
  },
);

// ZooKeeper's default ports are free only in a network of the test's own.
networkTest("kv up --zookeeper starts an ensemble if none runs, and stops it", import.meta.url, async () => {
  await using directory = await TempDirectory.make();
  const args = [
    "up",
    "--zookeeper",
    "--dir",
    directory.path,
    "--masters",
    "1",
    "--data",
    "1",
    "--standbys",
    "0",
  ];
  const { code, out, err } = await runKv(args, { stdin: "put a hello\nget a\n" });
  assertEquals(code, 0, err);
  assertMatch(out, /hello/);
  assertEquals(await running(`${directory.path}/zookeeper`), []);
});

/**
 * The processes, below /proc, that have this text among their arguments. By grep, which any machine has and may
 * read there.
 */
async function running(text: string): Promise<string[]> {
  const script = 'printf "%s" "$TEXT" | grep -lsF -f - /proc/[0-9]*/cmdline';
  const { stdout } = await new Deno.Command("sh", { args: ["-c", script], env: { TEXT: text } }).output();
  return new TextDecoder().decode(stdout).split("\n").filter((line) => line !== "");
}

Deno.test("kv up runs the commands on its input, prints only their results, and ends", async () => {
  await using directory = await TempDirectory.make();
  const args = ["--dir", `${directory.path}/cluster`, "up", "--addr", "127.0.0.1:", "--replicas", "1"];
  const stdin = "# a script\r\nput a 1\r\nget a\r\nput a 2 --if-absent\r\n";
  // A script that comes late follows the servers' lines. A file is there at once.
  await Deno.writeTextFile(`${directory.path}/script`, stdin);
  const via = ["sh", "-c", 'exec "$@" <"$0"', `${directory.path}/script`];
  const { code, out, err } = await runKv([...args, "--timeout-ms", "60000"], { via });
  assertEquals(
    [code, out.replace(/version \d+/, "version N")],
    [1, "created\n1\nnot written: the value has version N\n"],
    err,
  );
});
