/** Three machines with real ZooKeepers lose disks, move, and are recovered. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { cpSync } from "node:fs";
import tls from "node:tls";
import { reconfigure } from "../../../core/coordination/zookeeper_reconfig.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { eventually, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "../harness/servers.ts";
import { needs } from "../../runner/tools.ts";

const HOSTS = [1, 2, 3].map(ownHost);
const OTHER_HOSTS = [4, 5, 6].map(ownHost);

function machinesAt(stack: AsyncDisposableStack, path: string, hosts: readonly string[], ...flags: string[]) {
  const argsOf = (host: string) => ["--bind", host, "--dir", `${path}/${host}`, "--peers", hosts.join()];
  return hosts.map((host) => stack.use(new ServerMachine([...argsOf(host), ...flags])));
}

/** The words of the command that the status names, without `kv`. */
function namedRecovery(hosts: readonly string[]): Promise<string[]> {
  return eventually("the status names kv admin recover", async () => {
    const { out } = await runKv(["status", "--addr", hosts.join()]);
    return /kv (admin recover \S+ --accept-data-loss)/.exec(out)?.[1]?.split(" ");
  }, 500);
}

Deno.test(
  "recover: one survivor refills two empty machines, when it is told to",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const machines = machinesAt(stack, path, HOSTS);
    await settledOwner(HOSTS);
    await machines[2]!.replies("SADD seen first", /^:/);
    const early = await runKv(["admin", "recover", HOSTS[2]!, "--accept-data-loss", "--yes"]);
    assertEquals(early.code, 6, early.err);
    assertMatch(early.err, /needs no recovery/);

    await Promise.all(machines.map(({ process }) => process.kill()));
    for (const host of HOSTS.slice(0, 2)) Deno.removeSync(`${path}/${host}`, { recursive: true });
    for (const machine of machines) machine.start();
    const command = await namedRecovery(HOSTS);
    assertEquals(command[2], `${HOSTS[2]}:9666`);
    assertEquals((await runKv(command.slice(0, 3))).code, 2);
    const { code, err } = await runKv([...command, "--yes"]);
    assertEquals(code, 0, err);
    assertMatch(err, /cannot know whether it is stale/);

    await settledOwner(HOSTS);
    await machines[2]!.process.kill();
    await machines[0]!.replies("SADD seen second", /^:/);
    await machines[1]!.replies("SCARD seen", /^:2$/);
  },
);

Deno.test(
  "recover: copies of all volumes become a cluster, and one becomes a standalone server",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const originals = machinesAt(stack, path, HOSTS);
    await settledOwner(HOSTS);
    await originals[0]!.replies("SET origin old", /^\+OK$/);
    await Promise.all(originals.map(({ process }) => process.kill()));
    for (const [i, host] of HOSTS.entries()) {
      cpSync(`${path}/${host}`, `${path}/${OTHER_HOSTS[i]}`, { recursive: true });
    }
    cpSync(`${path}/${HOSTS[1]}`, `${path}/snapshot`, { recursive: true });
    for (const machine of originals) machine.start();

    const copies = machinesAt(stack, path, OTHER_HOSTS);
    await settledOwner(OTHER_HOSTS);
    await copies[0]!.replies("APPEND origin +copy", /^:/);
    await Promise.all(copies.map(({ process }) => process.kill()));

    const standaloneArgs = ["--bind", ownHost(7), "--addr", "127.0.0.1:", "--dir", `${path}/snapshot`];
    assertMatch((await runKv(["server", ...standaloneArgs])).err, /kv admin recover --dir/);
    const recovered = await runKv([
      "admin",
      "recover",
      "--dir",
      `${path}/snapshot`,
      "--accept-data-loss",
      "--yes",
    ]);
    assertEquals(recovered.code, 0, recovered.err);
    const standalone = stack.use(new ServerMachine(standaloneArgs));
    await standalone.replies("APPEND origin +lone", /^:8$/);
    await standalone.stop();
    standalone.start();
    await standalone.replies("GET origin", /old\+lone$/);

    await settledOwner(HOSTS);
    await originals[1]!.replies("GET origin", /old$/);
  },
);

Deno.test(
  "recover: --alone forgets the ring from before the server had peers",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const standaloneArgs = ["--bind", HOSTS[0]!, "--addr", "127.0.0.1:", "--dir", `${path}/${HOSTS[0]}`];
    const standalone = stack.use(new ServerMachine(standaloneArgs));
    await standalone.replies("SADD seen alone", /^:1$/);
    await standalone.stop();
    const [survivor, ...others] = machinesAt(stack, path, HOSTS);
    await settledOwner(HOSTS);
    await survivor!.replies("SADD seen three", /^:/);
    await survivor!.replies("CONFIG SET maxmemory 123456789", /^\+OK$/);
    await Promise.all(others.map(({ process }) => process.kill()));

    const { code, err } = await runKv([...await namedRecovery(HOSTS), "--alone", "--yes"]);
    assertEquals(code, 0, err);
    await survivor!.stop();
    assertMatch((await runKv(["server", ...survivor!.args])).err, /Start it once without --peers/);
    standalone.start();
    await standalone.replies("SADD seen again", /^:/);
    await standalone.replies("SCARD seen", /^:3$/);
    await standalone.replies("CONFIG GET maxmemory", /123456789$/);
  },
);

Deno.test(
  "recover: a survivor keeps its port, and two machines that return learn there that they must not serve",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const [survivor, ...pair] = machinesAt(stack, path, HOSTS);
    await settledOwner(HOSTS);
    await Promise.all([...pair, survivor!].map(({ process }) => process.kill()));
    const directory = `${path}/${HOSTS[0]}`;
    const { code, err } = await runKv([
      "admin",
      "recover",
      "--dir",
      directory,
      "--accept-data-loss",
      "--yes",
    ]);
    assertEquals(code, 0, err);
    const standalone = stack.use(new ServerMachine(["--bind", HOSTS[0]!, "--dir", directory]));
    await standalone.replies("SET side alone", /^\+OK$/);
    assertMatch((await runKv(["get", "side", "--addr", HOSTS[0]!])).out, /alone/);

    for (const machine of pair) machine.start();
    for (const { process } of pair) await process.errorLine(/another machine has gone on alone/);
    assertMatch((await runKv(["status", "--addr", HOSTS[1]!])).out, /serves nothing, because an operator/);

    // With peers again, the survivor's data wins.
    await standalone.stop();
    survivor!.start();
    await pair[0]!.replies("GET side", /alone$/);
  },
);

Deno.test("voters: a change names the version that it replaces", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  machinesAt(stack, path, HOSTS);
  await settledOwner(HOSTS);
  const founders = `${path}/${HOSTS[0]}/kv-server/zookeeper/zoo.cfg.dynamic.100000000`;
  const onlyFounder = Deno.readTextFileSync(founders).trim().split("\n");
  const [secret = ""] = Deno.readTextFileSync(`${path}/${HOSTS[0]}/kv-server/secrets`).split("\n");
  const options = {
    clock: systemClock,
    sessionTimeoutMs: 10_000,
    login: { secrets: () => [secret], isRequired: () => true },
  };
  await settles("a late change is refused", async () => {
    await assertRejects(
      () => reconfigure(options, `${HOSTS[0]}:11666`, onlyFounder, 0x100000000),
      Error,
      "bad-version",
    );
  });
});

Deno.test("voters: the election port admits only its own certificate", needs("zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  for (const words of [["ca"], ["node"], ["user", "alice"]]) await runKv(["cert", ...words, "--dir", path]);
  machinesAt(stack, path, HOSTS, "--tls", `${path}/node`);
  await settledOwner(HOSTS, ["--tls", `${path}/node`]);
  // In TLS 1.2, a client learns of a refusal within the handshake.
  const isAdmitted = (cert: string, key: string) =>
    new Promise<boolean>((resolve) => {
      const options = { cert, key, maxVersion: "TLSv1.2", rejectUnauthorized: false } as const;
      const socket = tls.connect({ host: HOSTS[0], port: 13_666, ...options }, () => resolve(true));
      socket.on("secureConnect", () => socket.destroy()).on("error", () => resolve(false));
    });
  const read = (name: string) => Deno.readTextFileSync(`${path}/${name}`);
  const { certificate, key } = JSON.parse(read(`${HOSTS[0]}/kv-server/member.json`)).generation;
  assertEquals(await isAdmitted(certificate, key), true);
  assertEquals(await isAdmitted(read("alice/tls.crt"), read("alice/tls.key")), false);
  assertEquals(Deno.statSync(`${path}/${HOSTS[0]}/kv-server/member.json`).mode! & 0o777, 0o600);
});
