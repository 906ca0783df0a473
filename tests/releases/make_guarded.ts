/**
 * Makes fixtures of `guarded_cluster.ts` with the released programs. A name is a release and a kind, as in `0.8-tls`:
 *
 *     scripts/deno run --allow-all tests/releases/make_guarded.ts NAME...
 */

import { assertEquals } from "@std/assert";
import { filesIn, type Fixture, saveFixture } from "./fixtures.ts";
import { CHANGED_PASSWORD, DELETED_USER, OUTDATED_CONF, startGuarded } from "./guarded_cluster.ts";
import type { Release } from "./releases.ts";
import { PASSWORD, PEER_HOSTS, reservePeerHosts } from "./server_data.ts";
import { checkOut } from "./sources.ts";
import { runKv, settles, TempDirectory } from "../e2e/harness/process.ts";
import { makeCertificates } from "../e2e/harness/tls_transition.ts";
import { Ensemble } from "../e2e/harness/zookeepers.ts";
import { redisReplies } from "../e2e/redis/inline.ts";

/** The machines have no TLS and their own ZooKeepers, or TLS, or the operator's ZooKeeper. */
type Kind = "plain" | "tls" | "zk";

/**
 * Runs the three machines, revokes the logins of their file, and stops them. The fixture has no certificates, because
 * they would expire. With `zk`, it has the data of the operator's ZooKeeper.
 */
async function guardedCluster(
  tree: string,
  cwd: string,
  kind: Kind,
): Promise<Fixture> {
  const options = { program: `${tree}/scripts/kv`, via: ["env", `KV_REDIS_PASSWORD=${PASSWORD}`] };
  const parent = `${cwd}/machines`;
  Deno.mkdirSync(parent);
  Deno.writeTextFileSync(`${parent}/redis.conf`, OUTDATED_CONF);
  await using running = new AsyncDisposableStack();
  running.use(await reservePeerHosts());
  const certificates = kind === "tls" ? await makeCertificates(cwd, PEER_HOSTS) : undefined;
  const ensemble = kind === "zk" ? running.use(await Ensemble.start(cwd, 1)) : undefined;
  const tls = certificates ? ["--tls", certificates.node] : [];
  const flags = [...tls, ...ensemble ? ["--zk", ensemble.addresses] : []];
  const machines = PEER_HOSTS.map((host) => running.use(startGuarded(parent, host, flags, options)));
  const [address] = await Promise.all(machines.map(({ process }) => process.ready("redis")));
  await settles("three replicas are in sync", async () => {
    const { out } = await runKv(["status", "--verbose", "--addr", PEER_HOSTS.join(), ...tls], options);
    assertEquals([out.startsWith("verdict: healthy"), /3 \w+ in sync/.test(out)], [true, true], out);
  }, 500);

  const replies = await redisReplies(
    certificates ? { address: address!, ca: certificates.ca } : address!,
    `AUTH ${PASSWORD}`,
    "SET key value",
    `ACL DELUSER ${DELETED_USER}`,
    `ACL SETUSER default resetpass >${CHANGED_PASSWORD}`,
  );
  assertEquals(replies, "+OK +OK :1 +OK");
  for (const machine of machines) await machine.stop();
  await ensemble?.stop();
  const files = { ...filesIn(parent), ...ensemble && filesIn(`${cwd}/zk/1/data`, "zk/1/data/") };
  return { files, flags: [], entries: [], deleted: [], notes: {} };
}

for (const name of Deno.args) {
  const [release, kind] = name.split("-") as [Release, Kind];
  await using directory = await TempDirectory.make();
  saveFixture(name, await guardedCluster(await checkOut(release, directory.path), directory.path, kind));
}
