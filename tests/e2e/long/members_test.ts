/** Machines with real ZooKeepers join and leave, and the primary is switched, while a client counts. */

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import net from "node:net";
import type { Client } from "../../../core/client/api.ts";
import { connect } from "../../../core/client/connect.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { CLIENT_TIMEOUT_MS, KvProcess, pause, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { Ensemble } from "../harness/zookeepers.ts";
import { needs } from "../../runner/tools.ts";

const HOSTS = [1, 2, 3, 4, 5].map(ownHost);
const PASSWORD = crypto.randomUUID();
const AUTH = `AUTH ${PASSWORD}`;
const HTTP_PORT = 9780;
const DRAINED = /Only an empty directory can join again/;

class Cluster {
  readonly machines = new Map<string, ServerMachine>();
  /** The hosts that should be members. */
  members: string[] = [];

  constructor(private readonly stack: AsyncDisposableStack, readonly path: string, readonly msn: number) {}

  argsOf(host: string): string[] {
    return ["--bind", host, "--dir", `${this.path}/${host}`, "--msn", `${this.msn}`];
  }

  async add(hosts: readonly string[]): Promise<void> {
    this.members = [...this.members, ...hosts];
    for (const host of hosts) {
      const args = [...this.argsOf(host), "--peers", this.members.join(), "--http", `${host}:${HTTP_PORT}`];
      this.machines.set(host, this.stack.use(new ServerMachine(args)));
    }
    for (const host of hosts) await this.machines.get(host)!.process.ready("redis");
    await this.settle();
  }

  /** Returns what the command has printed. */
  async admin(...words: string[]): Promise<string> {
    const { code, out, err } = await runKv(["admin", ...words, "--addr", this.members.join()]);
    assertEquals(code, 0, err);
    return out;
  }

  async drain(host: string): Promise<void> {
    assertEquals(await this.admin("drain", `${host}:9666`), `drained ${host}:9666\n`);
    this.members = this.members.filter((member) => member !== host);
    await this.settle();
  }

  /** Waits until the cluster is healthy, and has just its members, the right voters and even shares. */
  settle(): Promise<void> {
    return settles("the cluster has settled", async () => {
      const client = connect(this.members.join(), { password: PASSWORD });
      const { ring, servers } = await client.status().finally(() => client.close());
      const nodes = this.members.map((host) => `${host}:9666`);
      assertEquals(ring && membersOf(ring).map(({ address }) => address).toSorted(), nodes);
      for (const { voters } of servers.flatMap(({ reply }) => reply?.machine ?? [])) {
        assertEquals(voters.filter((voter) => nodes.includes(voter)).length, nodes.length < 5 ? 3 : 5);
        assert(voters.every((voter) => nodes.includes(voter)), voters.join());
      }
      const shares = servers.flatMap(({ node, sync }) => node === undefined ? [] : [sync!.owned]);
      assert(Math.max(...shares) - Math.min(...shares) <= 1, shares.join());
      assertMatch((await runKv(["status", "--addr", this.members.join()])).out, /^verdict: healthy/);
    }, 1000);
  }

  ask(command: string): Promise<string> {
    return redisReplies(`${this.members[0]}:6379`, AUTH, command);
  }

  async primary(): Promise<string> {
    return /127\.[\d.]+/.exec(await this.ask("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"))![0];
  }
}

/** Increments a counter until the returned function is called. That resolves with all replies. */
function count(address: string): () => Promise<string[]> {
  const replies: string[] = [];
  let isStopped = false;
  const counting = (async () => {
    for (; !isStopped; await pause(50)) replies.push(await redisReplies(address, AUTH, "INCR counter"));
  })();
  counting.catch(() => {});
  return () => {
    isStopped = true;
    return counting.then(() => replies);
  };
}

async function httpStatus(host: string, path: string): Promise<number> {
  const response = await fetch(`http://${host}:${HTTP_PORT}${path}`);
  await response.body?.cancel();
  return response.status;
}

async function switchInAllWays(cluster: Cluster): Promise<void> {
  let heard = "";
  const subscriber = net.connect({ host: cluster.members[1]!, port: 6379 });
  using _ = { [Symbol.dispose]: () => subscriber.destroy() };
  subscriber.on("data", (data) => heard += data).write("SUBSCRIBE +switch-master\r\n");
  await settles("the subscription is confirmed", () => assertMatch(heard, /subscribe/));
  assertMatch(await redisReplies(`${cluster.members[0]}:6379`, "SENTINEL FAILOVER mymaster"), /^-NOAUTH/);
  assertMatch(await cluster.ask("FAILOVER ABORT"), /No failover in progress/);
  assertMatch(await cluster.ask(`FAILOVER TO ${await cluster.primary()} 6379`), /is not a replica/);
  const ways: ((target: string) => Promise<string>)[] = [
    (target) => cluster.admin("switch-primary", `${target}:9666`),
    (target) => cluster.ask(`FAILOVER TO ${target} 6379 TIMEOUT 60000`),
    () => cluster.admin("switch-primary"),
    () => cluster.ask("FAILOVER"),
    () => cluster.ask("SENTINEL FAILOVER mymaster"),
  ];
  for (const way of ways) {
    const before = await cluster.primary();
    const target = cluster.members.findLast((host) => host !== before)!;
    heard = "";
    assertMatch(await way(target), /^(\+OK \+OK|the primary is \S+\n)$/);
    await settles(
      "+switch-master is published",
      () => assert(heard.includes(`mymaster ${before} 6379 `), heard),
    );
    await settles("the switch is over", async () => {
      assertMatch(await cluster.ask("INFO replication"), /master_failover_state:no-failover/);
      if (way.length > 0) assertEquals(await cluster.primary(), target);
      assertNotEquals(await cluster.primary(), before);
    });
  }
}

for (const msn of [1, 137]) {
  Deno.test(
    `members: three machines become five, three and one: ${msn} slots`,
    needs("zookeeper"),
    async (t) => {
      await using stack = new AsyncDisposableStack();
      Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);
      const cluster = new Cluster(stack, stack.use(await TempDirectory.make()).path, msn);
      const step = async (name: string, work: () => Promise<void>) => assert(await t.step(name, work));
      const [first, second, , fourth, fifth] = HOSTS as [string, string, string, string, string];
      await cluster.add(HOSTS.slice(0, 3));
      const proxyArgs = ["redis", "--listen", `${ownHost(6)}:6379`, "--addr", cluster.members.join()];
      const stopCounting = count(await stack.use(new KvProcess(proxyArgs)).ready("redis"));
      stack.defer(() => stopCounting().then(() => {}, () => {}));

      await step("the primary is switched", () => switchInAllWays(cluster));
      await step("two machines join, and all five vote", () => cluster.add([fourth, fifth]));
      await step("a live machine is drained, and stays idle after a restart", async () => {
        await cluster.drain(first);
        const machine = cluster.machines.get(first)!;
        await machine.process.errorLine(DRAINED);
        await machine.stop();
        machine.start();
        await machine.process.errorLine(DRAINED);
        assertEquals([await httpStatus(first, "/livez"), await httpStatus(first, "/readyz")], [200, 503]);
        await machine.stop();
        const standalone = await runKv([
          "admin",
          "recover",
          "--dir",
          `${cluster.path}/${first}`,
          "--accept-data-loss",
        ]);
        assertMatch(standalone.err, DRAINED);
      });
      await step("a dead machine is drained, and learns that when it returns", async () => {
        const machine = cluster.machines.get(second)!;
        await machine.process.kill();
        await cluster.drain(second);
        machine.start();
        await machine.process.errorLine(DRAINED);
        await machine.stop();
      });
      await step("one machine is kept, and has every increment", async () => {
        const primary = await cluster.primary();
        const kept = cluster.members.find((host) => host !== primary)!;
        assertMatch(await cluster.admin("keep-only", `${kept}:9666`, "--yes"), /^kept only /);
        for (const host of cluster.members.filter((host) => host !== kept)) {
          await cluster.machines.get(host)!.process.errorLine(DRAINED);
        }
        const replies = await stopCounting();
        assertEquals(replies, replies.map((_, i) => `+OK :${i + 1}`));
        await cluster.machines.get(kept)!.stop();
        const standalone = stack.use(new ServerMachine([...cluster.argsOf(kept), "--addr", "127.0.0.1:"]));
        assertEquals(await standalone.ask(AUTH, "INCR counter"), `+OK :${replies.length + 1}`);
      });
    },
  );
}

Deno.test("members: keep-only gathers the slots of four machines, with TLS", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  Deno.env.delete("KV_REDIS_PASSWORD");
  const { path } = stack.use(await TempDirectory.make());
  for (const kind of ["ca", "node"]) await runKv(["cert", kind, "--dir", path]);
  const hosts = HOSTS.slice(0, 4);
  const tls = ["--tls", `${path}/node`];
  const argsOf = (host: string) => ["--bind", host, "--dir", `${path}/${host}`, "--msn", "13", ...tls];
  const machines = hosts.map((host) =>
    stack.use(new ServerMachine([...argsOf(host), "--peers", hosts.join()]))
  );
  for (const { process } of machines) await process.ready("redis");
  const kv = (...words: string[]) => runKv([...words, "--addr", hosts.join(), ...tls]);
  await settles(
    "it is healthy",
    async () => assertMatch((await kv("status")).out, /^verdict: healthy/),
    1000,
  );
  const keys = Array.from({ length: 100 }, (_, i) => `key${i}`);
  const withClient = async <T>(work: (client: Client) => Promise<T>) => {
    const client = connect(`${hosts[3]}:9666`, { tls: `${path}/node`, timeoutMs: CLIENT_TIMEOUT_MS });
    return await work(client).finally(() => client.close());
  };
  await withClient((client) => Promise.all(keys.map((key) => client.put(key, key))));

  const { code, err } = await kv("admin", "keep-only", hosts[3]!, "--yes");
  assertEquals(code, 0, err);
  for (const { process } of machines.slice(0, 3)) await process.errorLine(DRAINED);
  assertMatch((await kv("status")).out, /start it without --peers/);
  await machines[3]!.process.kill();
  // It keeps its address, so the client needs no other.
  const standalone = stack.use(new ServerMachine(argsOf(hosts[3]!)));
  await standalone.process.ready("redis");
  await withClient(async (client) => {
    for (const key of keys) assertNotEquals(await client.get(key), undefined, key);
    assertEquals((await client.ring()).forced, undefined);
  });
});

Deno.test("members: with --zk, a drained machine stays idle too", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  Deno.env.delete("KV_REDIS_PASSWORD");
  const { path } = stack.use(await TempDirectory.make());
  const hosts = HOSTS.slice(0, 3);
  const shared = ["--peers", hosts.join(), "--zk", `${stack.use(await Ensemble.start(path, 1)).addresses}`];
  const machines = hosts.map((host) =>
    stack.use(new ServerMachine(["--bind", host, "--dir", `${path}/${host}`, ...shared]))
  );
  const drain = (host: string) => runKv(["admin", "drain", host, "--addr", hosts.join()]);
  const primary = hosts.indexOf(await settledOwner(hosts));
  const other = (primary + 1) % hosts.length;
  await machines[other]!.replies("SET a 1", /^\+OK$/);
  assertEquals((await drain(hosts[primary]!)).code, 0);
  await machines[primary]!.process.errorLine(DRAINED);
  const refused = await drain(hosts[other]!);
  assertEquals(refused.code, 6);
  assertMatch(refused.err, /a write needs 2 servers/);
  await machines[other]!.replies("INCR a", /^:2$/);

  const spare = HOSTS[3]!;
  const flags = ["--bind", spare, "--dir", `${path}/${spare}`, ...shared.with(1, [...hosts, spare].join())];
  const dead = stack.use(new ServerMachine(flags));
  await dead.replies("GET a", /2/);
  await dead.process.kill();
  assertEquals((await drain(spare)).code, 0);
  await stack.use(new ServerMachine(flags)).process.errorLine(DRAINED);
});
