/** `kv server --peers` on loopback addresses. long/machines_test.ts runs it on a network, with TLS. */

import { assertEquals, assertMatch } from "@std/assert";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "./harness/servers.ts";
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
