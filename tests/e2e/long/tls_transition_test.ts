/** Running clusters turn TLS on one server at a time, while a Redis client writes. */

import { assert, assertEquals, assertMatch, assertNotEquals, assertNotMatch } from "@std/assert";
import { loopbackPlaces, type Peer, Peers } from "../harness/peers.ts";
import { freePort } from "../harness/ports.ts";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { RedisWriter } from "../harness/redis_writer.ts";
import {
  type MadeCertificates,
  makeCertificates,
  plainCall,
  plainConnection,
  plainHttp,
} from "../harness/tls_transition.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";
import { writeConfiguration } from "../../../core/host/zookeeper/configuration.ts";
import { javaCommand } from "../../../core/host/zookeeper/java.ts";
import { JavaProcess } from "../../../core/host/peers/java_process.ts";
import { ZooKeeperConnection } from "../../../core/coordination/zookeeper_connection.ts";
import { Certificates } from "../../../core/tls/certificates.ts";
import { tokenOfPassword } from "../../../core/platform/password_hash.ts";
import { systemClock } from "../../../core/platform/system.ts";

/** Returns the schemes that the ACLs of all znodes below /kv name. */
async function aclSchemes(server: string, { node }: MadeCertificates): Promise<string[]> {
  const certificates = new Certificates(node, { clock: systemClock, log() {} });
  const options = { server, certificates, sessionTimeoutMs: 10_000, clock: systemClock, onRefusal() {} };
  const connection = await ZooKeeperConnection.open(options, 30_000);
  const ask = (method: string, path: string) =>
    // deno-lint-ignore no-explicit-any
    connection.call<any[]>(path, 30_000, (client: any, done) => client[method](path, done));
  const schemesAt = async (path: string): Promise<string[]> => {
    const below = await Promise.all(
      (await ask("getChildren", path)).map((name) => schemesAt(`${path}/${name}`)),
    );
    return [...(await ask("getACL", path)).map(({ id }) => id.scheme), ...below.flat()];
  };
  try {
    return [...new Set(await schemesAt("/kv"))];
  } finally {
    await connection.closeSession(1000);
    connection.drop();
    certificates.close();
  }
}

/** Starts a ZooKeeper that has a port with TLS and one without, as the manual asks for. */
async function startZooKeeper(stack: AsyncDisposableStack, path: string, { node }: MadeCertificates) {
  const secure = freePort();
  const clientPort = freePort();
  const own = { id: 1, host: "127.0.0.1", ports: [secure], directory: `${path}/zk`, tls: node };
  const file = writeConfiguration(own, [], { clientPort, clientPortAddress: own.host, sslQuorum: false });
  const process = new JavaProcess(await javaCommand(own.directory), file, () => {});
  stack.defer(() => process.kill());
  return { plain: `127.0.0.1:${clientPort}`, secure: `127.0.0.1:${secure}` };
}

/** Three machines without TLS, and a client that writes through all of them. */
async function startPeers(stack: AsyncDisposableStack, hasOwnEnsemble = true) {
  const { path } = stack.use(await TempDirectory.make());
  const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory: path, timeoutMs: 5000 }));
  const certificates = await makeCertificates(path, peers.addresses);
  const zk = hasOwnEnsemble ? undefined : await startZooKeeper(stack, path, certificates);
  for (const machine of peers.machines) machine.moreFlags = zk ? ["--zk", zk.plain] : [];
  await peers.start();
  const redis = peers.addresses.map((host) => `${host}:6379`);
  const writer = stack.use(new RedisWriter(redis, [`AUTH ${peers.password}`]));
  const kv = (...args: string[]) => peers.kv(...args, ...certificates.transition);
  const secretsOf = ({ directory }: Peer) => Deno.readTextFileSync(`${directory}/kv-server/secrets`);
  const restart = async (machine: Peer, flags: readonly string[], whileDown = () => {}) => {
    await machine.stop();
    whileDown();
    machine.moreFlags = [
      ...flags,
      "--http",
      `${machine.place.address}:9780`,
      ...zk ? ["--zk", zk.secure] : [],
    ];
    machine.start();
    await machine.process.ready("redis");
    await settles(
      "the cluster is whole",
      async () => assertMatch((await kv("status")).out, /^verdict: healthy/),
      1000,
    );
    await writer.progress();
  };
  const assertRenewed = async (former: string) => {
    for (const machine of peers.machines) {
      assertMatch(secretsOf(machine), /^\w{64}\n$/);
      assertNotEquals(secretsOf(machine), former);
      assertMatch(await plainCall(`${machine.place.address}:9666`, secretsOf(machine).trim()), /it uses TLS/);
      assertMatch(
        await plainCall(`${machine.place.address}:10666`, tokenOfPassword(peers.password)),
        /it uses TLS/,
      );
      const server = zk?.secure ?? `${machine.place.address}:11666`;
      await settles("the ACLs", async () => assertEquals(await aclSchemes(server, certificates), ["x509"]));
    }
  };
  await writer.progress();
  return { peers, redis, writer, kv, secretsOf, restart, assertRenewed, ...certificates };
}

for (const hasOwnEnsemble of [true, false]) {
  const whose = hasOwnEnsemble ? "their own" : "the operator's";
  Deno.test(`TLS transition: peers with ${whose} ZooKeeper`, needs("zookeeper"), async () => {
    await using stack = new AsyncDisposableStack();
    const { peers, redis, writer, kv, secretsOf, restart, assertRenewed, transition } = await startPeers(
      stack,
      hasOwnEnsemble,
    );
    const [first, ...others] = peers.machines as [Peer, ...Peer[]];
    await restart(first, transition);
    assertMatch((await kv("status")).out, /transition to TLS.* Restart \S+ and \S+ with --tls/);
    assertMatch((await kv("admin", "require-tls")).err, /cannot be required yet: \S+ has no TLS/);
    const keys = `http://${first.place.address}:9780/console/keys.json`;
    await settles("the console", async () => assertEquals(await plainHttp(keys, peers.password), 200));
    for (const machine of others) await restart(machine, transition);
    const former = secretsOf(first);
    const connection = await plainConnection(`${first.place.address}:9666`);

    const ended = await kv("admin", "require-tls");
    assertEquals(ended.code, 0, ended.err);
    await connection.closed;
    await assertRenewed(former);

    // An empty machine with the setting learns that the transition is over.
    await restart(first, transition, () => Deno.removeSync(first.directory, { recursive: true }));
    await assertRenewed(former);
    assertEquals(await redisReplies(redis[0]!, `AUTH ${peers.password}`, "SET a 1"), "+OK +OK");
    await writer.check();
    console.log(`longest pause of writes: ${Math.round(writer.longestPauseMs)} ms`);
  });
}

Deno.test("TLS transition: removing the setting from all peers ends it too", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { peers, redis, writer, kv, secretsOf, restart, assertRenewed, transition, node, ca } =
    await startPeers(stack);
  for (const machine of peers.machines) await restart(machine, transition);
  const former = secretsOf(peers.machines[0]!);
  writer.targets = redis.map((address) => ({ address, ca }));
  for (const machine of peers.machines) await restart(machine, ["--tls", node]);
  await eventually(
    "the end",
    () => peers.machines.some(({ log }) => /stage of TLS has changed.*only/.test(log)) || undefined,
  );
  await assertRenewed(former);
  assertNotMatch((await kv("status")).out, /TLS/);
  await writer.check();
  console.log(`longest pause of writes: ${Math.round(writer.longestPauseMs)} ms`);
});

Deno.test("TLS transition: a master, a data node and a standby", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const certificates = await makeCertificates(path);
  const zk = await startZooKeeper(stack, path, certificates);
  const [master, data, standby, ...redis] = [1, 2, 3, 4, 5].map(() => `127.0.0.1:${freePort()}`) as [
    string,
    string,
    string,
    string,
    string,
  ];
  const commands = [
    ["master", "--addr", master],
    ["data", "--addr", data, "--data", `${path}/data`, "--redis", redis[0]],
    ["standby", "--addr", standby, "--data", `${path}/standby`, "--redis", redis[1]],
  ];
  const via = ["env", "KV_REDIS_PASSWORD=pw", `XDG_STATE_HOME=${path}/state`];
  const kv = (...args: string[]) => runKv([...args, "--addr", master, ...certificates.transition], { via });
  const processes: KvProcess[] = [];
  const restart = async (index: number, flags: readonly string[]) => {
    processes[index]?.signal("SIGTERM");
    await processes[index]?.ended();
    processes[index] = stack.use(new KvProcess([...commands[index]!, "--msn", "13", ...flags], { via }));
    await processes[index].ready(index === 0 ? "master" : "redis");
  };
  const inSync = () =>
    settles(
      "in sync",
      async () => assertMatch((await kv("status", "--verbose")).out, /13 of 13 slots in sync/),
      1000,
    );
  for (const index of commands.keys()) await restart(index, ["--zk", zk.plain]);
  const writer = stack.use(new RedisWriter(redis, ["AUTH pw"]));
  await redisReplies(redis[0], "AUTH pw", "ACL SETUSER app on >secret ~a +@all");
  const rightsOfApp = (address: string) =>
    redisReplies(address, "AUTH app secret", "SET a 1", "SET b 1", `EVAL "return redis.call('get','b')" 0`);
  const before = await rightsOfApp(redis[0]);
  assertMatch(before, /^\+OK \+OK -NOPERM.* -\w+ .*(ACL|permission)/);

  const transition = ["--zk", zk.secure, ...certificates.transition];
  for (const index of [2, 0, 1]) {
    await inSync();
    await restart(index, transition);
    await writer.progress();
  }
  await inSync();
  assertEquals(await rightsOfApp(redis[0]), before);
  assert((await aclSchemes(zk.secure, certificates)).includes("world"));

  const ended = await kv("admin", "require-tls");
  assertEquals(ended.code, 0, ended.err);
  // A master keeps no stage on disk.
  await restart(0, transition);
  for (const address of [master, data, standby]) assertMatch(await plainCall(address), /it uses TLS/);
  await settles("the ACLs", async () => assertEquals(await aclSchemes(zk.secure, certificates), ["x509"]));
  for (const address of redis) assertEquals(await rightsOfApp(address), before);
  await writer.check();
  console.log(`longest pause of writes: ${Math.round(writer.longestPauseMs)} ms`);
});
