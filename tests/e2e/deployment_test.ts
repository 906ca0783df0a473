/** The command lines of the systemd units and of the image. long/deployment_test.ts recovers many keys with them. */

import { assertEquals, assertMatch } from "@std/assert";
import { Machine, startContainer, Unit } from "./harness/deployment.ts";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, runKv, TempDirectory } from "./harness/process.ts";
import { redisReplies } from "./redis/inline.ts";
import { needs } from "../runner/tools.ts";

const becomes = (unit: Unit, path: string, status: number, token?: string) =>
  eventually(`${path} of ${unit.name} is ${status}`, async () => await unit.status(path, token) === status);

Deno.test("units: a node that does not listen yet answers every HTTP path, and stops at a signal", async () => {
  await using directory = await TempDirectory.make();
  const machine = new Machine(directory.path);
  const node = new Unit("kv-node@data", machine);
  // The node waits for this ZooKeeper, which never answers, before it opens its directory.
  using _silent = Deno.listen({ hostname: "127.0.0.1", port: machine.zooKeeperPort });
  Deno.writeTextFileSync(machine.cfg, "sessionTimeoutMs: 60000\ncallTimeoutMs: 30000\n", { append: true });
  await using process = node.start();
  await process.errorLine(/^the cluster on a page/);
  for (const path of ["/", "/livez", "/metrics"]) assertEquals(await node.status(path), 200, path);
  const documents = ["overview.json", "history.json?from=0", "keys.json", "key.json?key=a"];
  for (const path of ["/readyz", "/cluster.json", ...documents.map((name) => `/console/${name}`)]) {
    assertEquals(await node.status(path), 503, path);
  }
  process.signal("SIGTERM");
  assertEquals(await process.ended(), 0, process.err);
});

Deno.test(
  "units: all wait for a late ZooKeeper, and a front end is ready only with a node",
  needs("debian-zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    const machine = new Machine(directory.path);
    await machine.useTls();
    const master = new Unit("kv-master", machine);
    const front = new Unit("kv-redis", machine, master.address);
    const nodes = ["data", "standby"].map((role) => new Unit(`kv-node@${role}`, machine));
    const units = [...nodes, master, front];
    await using zooKeeper = new AsyncDisposableStack();
    await using running = new AsyncDisposableStack();
    const processes = units.map((unit) => running.use(unit.start()));
    for (const unit of units) await becomes(unit, "/readyz", 503);
    assertEquals(
      await nodes[0]!.status("/metrics", "token"),
      503,
      "it cannot tell yet whether a token is wrong",
    );
    await processes[0]!.errorLine(/cannot open a session at the coordinator/);
    zooKeeper.use(machine.startZooKeeper());
    for (const unit of units) await becomes(unit, "/readyz", 200);

    const user = (...words: string[]) =>
      runKv(["user", ...words, "--addr", master.address, "--cfg", machine.cfg]);
    const token = (await user("add", "app", "--token")).out.trim().split("=")[1]!;
    await user("allow", "app", "write");
    const replies = (command: string, wanted: string) =>
      eventually(
        command,
        async () =>
          await redisReplies({ address: front.address, ca: machine.ca! }, `AUTH ${token}`, command) ===
          `+OK ${wanted}`,
      );
    await replies("SET a 7", "+OK");
    await becomes(nodes[0]!, "/cluster.json", 200, token);

    await Promise.all(processes.slice(0, nodes.length).map((process) => process.kill()));
    await becomes(front, "/readyz", 503);
    for (const node of nodes) running.use(node.start());
    await becomes(front, "/readyz", 200);
    await replies("GET a", "$1 7");
  },
);

Deno.test("image: its command serves the exposed ports behind any password, and keeps its keys in the volume", async () => {
  await using volume = await TempDirectory.make();
  const ports = { 6379: freePort(), 9780: freePort() };
  const password = `${crypto.randomUUID()} pä:ss€à`;
  const status = async (path: string, secret = "") => {
    const authorization = `Basic ${new TextEncoder().encode(`me:${secret}`).toBase64()}`;
    const response = await fetch(`http://127.0.0.1:${ports[9780]}${path}`, { headers: { authorization } });
    await response.body?.cancel();
    return response.status;
  };
  const ask = (...commands: string[]) => redisReplies(`127.0.0.1:${ports[6379]}`, ...commands);
  for (const starts of [1, 2]) {
    await using container = startContainer(volume.path, ports, password);
    await eventually("it is ready", async () => await status("/readyz") === 200);
    assertEquals(await ask(`AUTH "${password}"`, "INCR starts"), `+OK :${starts}`);
    assertMatch(await ask(`HELLO 3 AUTH default "${password}"`), /^%/);
    assertMatch(await ask(`AUTH "${password.replace("ä", "ö")}"`), /^-WRONGPASS/);
    assertEquals(await status("/console/keys.json", "guess"), 401);
    await eventually(
      "the console shows keys",
      async () => await status("/console/keys.json", password) === 200,
    );
    container.signal("SIGTERM");
    assertEquals(await container.ended(), 0, container.err);
  }
});

Deno.test("image: a volume of an earlier image keeps its keys", async () => {
  await using volume = await TempDirectory.make();
  {
    await using earlier = new KvProcess(["up", "--redis", "127.0.0.1:", "--addr", "127.0.0.1:"], {
      cwd: volume.path,
    });
    assertEquals(await redisReplies(await earlier.ready("redis"), "SET a 7"), "+OK");
  }
  const ports = { 6379: freePort(), 9780: freePort() };
  const password = crypto.randomUUID();
  await using container = startContainer(volume.path, ports, password);
  await container.ready("redis");
  assertEquals(await redisReplies(`127.0.0.1:${ports[6379]}`, `AUTH ${password}`, "GET a"), "+OK $1 7");
});

Deno.test("refused at the start: HTTP on all addresses without protection, and a password that is not UTF-8", async () => {
  const command = ["redis", "--listen", "127.0.0.1:", "--addr", `:${freePort()}`];
  assertMatch((await runKv([...command, "--http", "0.0.0.0:"])).err, /--insecure/);
  const via = ["sh", "-c", String.raw`KV_REDIS_PASSWORD=$(printf 'secret\344') exec "$0" "$@"`];
  const { code, err } = await runKv(command, { via });
  assertEquals([code, err.includes("KV_REDIS_PASSWORD"), err.includes("secret")], [2, true, false], err);
});
