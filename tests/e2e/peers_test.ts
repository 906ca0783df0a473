/** `kv server --peers` on loopback addresses. long/machines_test.ts runs it on a network, with TLS. */

import { assertEquals, assertMatch } from "@std/assert";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "./harness/servers.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const HOSTS = [1, 2, 3].map(ownHost);
const PEERS = ["--peers", HOSTS.join()];
const flagsOf = (path: string, host: string) => ["--bind", host, "--dir", `${path}/${host}`];

Deno.test(
  "peers: a standalone server becomes one of three, and an empty machine replaces it",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const [host, ...otherHosts] = HOSTS as [string, ...string[]];
    const first = stack.use(new ServerMachine([...flagsOf(path, host), "--addr", "127.0.0.1:"]));
    assertEquals(await first.ask("SADD seen alone"), ":1");
    await first.stop();

    // The empty machines start first, and must not found an empty cluster.
    const others = otherHosts.map((host) => stack.use(new ServerMachine([...flagsOf(path, host), ...PEERS])));
    await others[0]!.process.errorLine(new RegExp(`wait.*${host}`));
    first.args = [...flagsOf(path, host), ...PEERS];
    first.start();
    await settledOwner(HOSTS);
    await others[0]!.replies("SADD seen three", /^:/);
    await first.replies(
      "INFO replication",
      /connected_slaves:[12] slave0:ip=127[\d.]+,port=6379,state=online/,
    );
    await first.replies("ROLE", /master :1 \*[12] \*3 \S+ 127[\d.]+ \$4 6379/);

    await first.process.kill();
    await eventually(
      "its ZooKeeper ends",
      () => Deno.listen({ hostname: host, port: 11_666 }).close() ?? true,
    );
    await others[1]!.replies("SADD seen two", /^:/);
    assertMatch((await runKv(["server", ...flagsOf(path, host)])).err, /start it with its --peers/);

    Deno.removeSync(`${path}/${host}`, { recursive: true });
    first.start();
    await settledOwner(HOSTS);
    await others[0]!.stop();
    await first.replies("SCARD seen", /^:3$/);
  },
);

Deno.test(
  "peers: --zk uses an ensemble that exists, --msn shards, and users are shared",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const flags = [...PEERS, "--msn", "13", "--zk", `${stack.use(await Ensemble.start(path, 1)).addresses}`];
    Deno.writeTextFileSync(`${path}/users.acl`, "user app on >pw ~* +@all\n");
    flags.push("--aclfile", `${path}/users.acl`);
    const machines = HOSTS.map((host) =>
      stack.use(new ServerMachine([...flagsOf(path, host), ...flags], { via: ["env", "JAVA_HOME=/none"] }))
    );
    await machines[0]!.replies("MSET a 1 b 2 c 3", /^\+OK$/);
    await eventually(
      "all own slots",
      async () =>
        (await runKv(["status", "--addr", HOSTS.join()])).out.match(
          /^verdict: healthy|^(primary|owner) .* serving/gm,
        )
          ?.length === 4,
      500,
    );
    await Promise.all(machines.map(({ process }) => process.ready("redis")));
    await machines[1]!.replies("ACL SETUSER app -flushall", /^\+OK$/);
    await machines[0]!.process.kill();
    await machines[1]!.replies("EXISTS a b c", /^:3$/);
    machines[0]!.start();
    assertMatch(await machines[0]!.ask("AUTH app pw", "FLUSHALL"), /^\+OK -NOPERM/);
  },
);

Deno.test("peers: a drained machine moves its dump aside before it idles", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const flags = [...PEERS, "--save", "3600 1", "--zk", stack.use(await Ensemble.start(path, 1)).addresses];
  const [first] = HOSTS.map((host) => stack.use(new ServerMachine([...flagsOf(path, host), ...flags])));
  await settledOwner(HOSTS);
  await first!.replies("SAVE", /^\+OK$/);
  const dump = `${path}/${HOSTS[0]}/dump.rdb`;
  const saved = Deno.readFileSync(dump);
  await first!.replies("SET day after", /^\+OK$/);
  const { code, err } = await runKv(["admin", "drain", `${HOSTS[0]}:9666`, "--addr", HOSTS.join()]);
  assertEquals(code, 0, err);
  await first!.process.errorLine(/Only an empty directory can join again/);
  assertMatch(Deno.readTextFileSync(dump), /^kv has stopped without saving/);
  await first!.stop();
  assertEquals(Deno.readFileSync(`${dump}.stale`), saved);
});

Deno.test("peers: what is missing is named", async () => {
  await using directory = await TempDirectory.make();
  const errorOf = async (...flags: string[]) =>
    (await runKv(["server", ...flagsOf(directory.path, HOSTS[0]!), ...flags], {
      via: ["env", "JAVA_HOME=/none"],
    })).err;
  assertMatch(await errorOf(...PEERS), /apt-get install default-jre-headless zookeeper/);
  assertMatch(await errorOf("--peers", HOSTS.slice(0, 2).join()), /needs 3 to/);
  assertMatch(await errorOf(...PEERS, "--bind", ownHost(4)), /which of the machines is this one/);
  assertMatch(await errorOf(...PEERS, "--bind", "*", "--advertise", HOSTS[0]!), /need TLS/);
});
