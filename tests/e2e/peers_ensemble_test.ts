/** `kv server --peers --zk`: three machines on loopback addresses, with an ensemble that exists. */

import { assertEquals, assertMatch } from "@std/assert";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "./harness/servers.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const HOSTS = [1, 2, 3].map(ownHost);
const PEERS = ["--peers", HOSTS.join()];
const flagsOf = (path: string, host: string) => ["--bind", host, "--dir", `${path}/${host}`];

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
