import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { parseCommandLine } from "../../../commands/framework/command_line.ts";
import { upCommand } from "../../../commands/up.ts";
import {
  holdDirectory,
  howToReach,
  masterAddresses,
  planOf,
  StartedCluster,
} from "../../../commands/up/cluster.ts";
import { isFree } from "../../../core/rpc/port_trial.ts";
import { openEnsemble } from "../../../commands/up/processes.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { FakeClient, kv, recordingIo } from "./fake.ts";

const free = () => true;
const takenPorts = (...ports: number[]) => (address: string) =>
  !ports.includes(Number(address.split(":")[1]));

Deno.test("masters listen on the ports from --addr upwards", () => {
  assertEquals(masterAddresses(":9666", 2, false, free), ["127.0.0.1:9666", "127.0.0.1:9667"]);
  assertEquals(masterAddresses("[::1]:80", 1, false, free), ["[::1]:80"]);
  assertEquals(masterAddresses(":", 2, false, () => false), ["127.0.0.1:0", "127.0.0.1:0"]);
});

Deno.test("a port that is taken is named with the way out, or skipped with --auto-port", () => {
  const error = assertThrows(
    () => masterAddresses(":9666", 2, false, takenPorts(9667)),
    KvError,
    "port 9667",
  );
  assertEquals([error.code, error.message.includes("--auto-port")], ["refused", true]);
  assertEquals(masterAddresses(":9666", 3, true, takenPorts(9667, 9668)), [
    "127.0.0.1:9666",
    "127.0.0.1:9669",
    "127.0.0.1:9670",
  ]);
  assertThrows(() => masterAddresses(":65535", 2, true, free), KvError, "no 2 free ports");
  assertThrows(() => masterAddresses(":1", 1, true, () => false), KvError, "no 1 free ports");
});

Deno.test("whether a port is free is found out by trying", () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${listener.addr.port}`;
  assertEquals(isFree(address), false);
  listener.close();
  assertEquals(isFree(address), true);
});

function plan(words: string[]) {
  const io = recordingIo();
  const { flags, typed } = parseCommandLine(["--addr", ":0", ...words], upCommand, ["log-level"]);
  return { io, plan: planOf({ io, flags, typed, config: defaultConfig() }) };
}

Deno.test("the nodes of a directory are all started again, new ones are told apart", () => {
  const directory = Deno.makeTempDirSync();
  const names = (nodes: readonly { readonly name: string; readonly directory: string }[]) =>
    nodes.map(({ name, directory: own }) => {
      assertEquals(own.split("/").at(-1), name);
      return name;
    });
  try {
    const { plan: fresh } = plan(["--dir", `${directory}/new/`]);
    assertEquals(names(fresh.fresh), ["data1", "data2", "sb1", "sb2"]);
    assertEquals(fresh.fresh.map(({ role }) => role), ["data", "data", "standby", "standby"]);
    assertEquals([fresh.fresh[0]?.directory, fresh.present], [`${directory}/new/data1`, []]);
    for (const name of ["data1", "data2", "data3", "data", "datax9", "coordinator", "sb1"]) {
      Deno.mkdirSync(`${directory}/${name}`);
    }
    const { plan: found, io } = plan(["--dir", directory]);
    assertEquals(names(found.present), ["data1", "data2", "data3", "sb1"]);
    assertEquals(names(found.fresh), ["sb2"]);
    assertEquals(io.stderr(), `${directory} has 3 data nodes: starting all of them\n`);
    Deno.removeSync(`${directory}/data2`);
    const { plan: gap } = plan(["--dir", directory, "--data", "4", "--standbys", "1"]);
    assertEquals([names(gap.present), names(gap.fresh)], [["data1", "data3", "sb1"], ["data4", "data5"]]);
    assertEquals(plan(["--dir", directory]).io.stderr(), "", "two are there, and two are wanted");
    Deno.mkdirSync(`${directory}/data2`);
    assertEquals(names(plan(["--dir", directory, "--data", "4", "--standbys", "0"]).plan.fresh), ["data4"]);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("what was started last is stopped first", async () => {
  const stopped: number[] = [];
  const started = new StartedCluster();
  for (const number of [1, 2, 3]) {
    started.add(() => {
      stopped.push(number);
      return Promise.resolve();
    });
  }
  await started.stop();
  await started.stop();
  assertEquals(stopped, [3, 2, 1]);
});

for (
  const [words, message] of [
    [["--zk", "127.0.0.1:2181"], "--zk needs --zookeeper"],
    [["--root", "/other"], "--root needs --zookeeper"],
    [["--session-timeout-ms", "5000"], "--session-timeout-ms needs --zookeeper"],
    [
      ["--data", "14", "--msn", "13"],
      "--data 14 is too many: with --msn 13 a cluster has at most 13 data nodes",
    ],
    [["--addr", "0.0.0.0:9666"], "means all addresses of this machine"],
  ] as const
) {
  Deno.test(`kv up ${words.join(" ")}: ${message}`, async () => {
    const directory = Deno.makeTempDirSync();
    const { code, stdout, stderr } = await kv(new FakeClient(), ["up", "--dir", directory, ...words]);
    Deno.removeSync(directory, { recursive: true });
    assertEquals([code, stdout], [2, ""]);
    assertStringIncludes(stderr, message);
  });
}

Deno.test("a second kv up on a directory reports that, and not that ports are taken", async () => {
  const directory = Deno.makeTempDirSync();
  const release = holdDirectory(directory);
  using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const addr = `127.0.0.1:${taken.addr.port}`;
  const { code, stderr } = await kv(new FakeClient(), ["up", "--dir", directory, "--addr", addr]);
  assertEquals(
    [code, stderr],
    [
      6,
      `kv: kv up is already running on ${directory}. Use it with kv shell, stop it, or give another directory with --dir\n`,
    ],
  );
  release();
  holdDirectory(directory)();
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("kv up --zookeeper starts no ensemble in the place of one that --zk names", async () => {
  const { plan: planned } = plan(["--dir", "/nonexistent/kv-data"]);
  const config = { ...defaultConfig(), zk: ["127.0.0.1:1"], callTimeoutMs: 100 };
  const error = await assertRejects(
    () => openEnsemble({ ...planned, config }, new StartedCluster()),
    KvError,
  );
  assertEquals(error.code, "unavailable");
  assertStringIncludes(error.message, "Start it, or name another with --zk");
});

Deno.test("the hint for another terminal is quoted for sh", () => {
  assertStringIncludes(
    howToReach(["[::1]:7"], "/a b/it's"),
    String.raw`KV_ADDR='[::1]:7' KV_TLS='/a b/it'\''s';`,
  );
});
