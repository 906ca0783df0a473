/** The cluster modes of real libraries at the shard ports, with TLS and a password, while machines join, leave and die. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, KvProcess, runKv, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { allProgress, assertSucceeds } from "../redis/failovers.ts";
import { redisCli, startLibraries } from "../redis/programs.ts";
import { CURRENT_PYTHON, needs } from "../../runner/tools.ts";

const HOSTS = [1, 2, 3, 4].map(ownHost);
/** One more than the founders, so that the fourth machine gets a shard. */
const SHARDS = 4;
const PORT = 7000;
const PASSWORD = "password-of-the-test";
const ROUNDS = 3;
const POLL_MS = 1000;

class Fleet {
  readonly machines = new Map<string, ServerMachine>();
  readonly caFile: string;
  readonly #tls: string;
  readonly #killed = new Map<string, ServerMachine>();

  constructor(private readonly stack: AsyncDisposableStack, private readonly directory: string) {
    this.#tls = `${directory}/certs/node`;
    this.caFile = `${this.#tls}/ca.crt`;
  }

  get hosts(): string[] {
    return [...this.machines.keys()];
  }

  /** The flags by which Redis' tools reach the first machine. */
  get toolFlags(): string[] {
    return ["-h", this.hosts[0]!, "-p", `${PORT}`, "--tls", "--cacert", this.caFile, "-a", PASSWORD];
  }

  async add(hosts: readonly string[]): Promise<void> {
    const peers = [...this.hosts, ...hosts].join();
    for (const host of hosts) {
      const args = [
        ...["--bind", host, "--dir", `${this.directory}/${host}`, "--peers", peers],
        ...["--tls", this.#tls, "--requirepass", PASSWORD, "--memory-bytes-max", "1GiB"],
        ...["--shards", `${SHARDS}`, "--shard-port", `${PORT}`],
      ];
      this.machines.set(host, this.stack.use(new ServerMachine(args)));
    }
    for (const host of hosts) await this.machines.get(host)!.process.ready("redis");
    await this.settle();
  }

  async drain(host: string): Promise<void> {
    const { code, err } = await this.#kv("admin", "drain", `${host}:9666`);
    assertEquals(code, 0, err);
    this.machines.delete(host);
    await this.settle();
  }

  async kill(host: string): Promise<void> {
    const machine = this.machines.get(host)!;
    await machine.process.kill();
    this.machines.delete(host);
    this.#killed.set(host, machine);
  }

  async restart(host: string): Promise<void> {
    const machine = this.#killed.get(host)!;
    machine.start();
    await machine.process.ready("redis");
    this.machines.set(host, machine);
    await this.settle();
  }

  /** Waits until the cluster is healthy, and the machines' shares of the shards differ by at most one. */
  async settle(): Promise<void> {
    await eventually("the masters are spread evenly", async () => {
      const nodes = await redisCli([...this.toolFlags, "cluster", "nodes"]);
      const masters = [...nodes.matchAll(/ (\S+):\d+@0 (?:myself,)?master /g)].map(([, host]) => host);
      assertEquals(new Set(masters), new Set(this.hosts));
      const shares = this.hosts.map((host) => masters.filter((master) => master === host).length);
      assert(Math.max(...shares) - Math.min(...shares) <= 1, nodes);
      assertMatch((await this.#kv("status")).out, /^verdict: healthy/);
      return true;
    }, POLL_MS);
  }

  #kv(...words: string[]) {
    return runKv([...words, "--addr", this.hosts.join(), "--tls", this.#tls]);
  }
}

async function useTools({ toolFlags }: Fleet): Promise<void> {
  for (const key of ["{a}tool", "{b}tool", "{c}tool", "{d}tool"]) {
    assertEquals(await redisCli([...toolFlags, "-c", "set", key, key]), "OK");
    assertEquals(await redisCli([...toolFlags, "-c", "get", key]), key);
  }
  const load = ["--cluster", "-t", "set,get,mset", "-n", "400", "-c", "8", "-P", "10", "-q"];
  const { code, out, err } = await runKv([...toolFlags, ...load], { program: "redis-benchmark" });
  assertEquals(code, 0, out + err);
  assertMatch(out, new RegExp(`Cluster has ${SHARDS} master nodes`));
}

async function checkRestrictions({ hosts: [host], caFile }: Fleet): Promise<void> {
  for (let port = PORT; port < PORT + SHARDS; port++) {
    const address = ["-h", host!, "-p", `${port}`];
    assertMatch(await redisCli([...address, "--tls", "--cacert", caFile, "cluster", "slots"]), /^NOAUTH/);
    const plain = await runKv([...address, "-a", PASSWORD, "ping"], { program: "redis-cli" });
    assert(!plain.out.includes("PONG"), "a shard port serves without TLS");
  }
}

Deno.test(
  "shard ports: cluster clients outlive a join, a drain and a kill",
  needs("zookeeper", "redis", "python-clients"),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    const directory = stack.use(await TempDirectory.make()).path;
    for (const words of [["ca"], ["node", ...HOSTS]]) await runKv(["cert", ...words], { cwd: directory });
    const fleet = new Fleet(stack, directory);
    await fleet.add(HOSTS.slice(0, 3));
    const setup = JSON.stringify({
      hosts: fleet.hosts,
      port: PORT,
      shards: SHARDS,
      password: PASSWORD,
      caFile: fleet.caFile,
    });
    await t.step("Socket.IO's adapters count their servers", async () => {
      await using program = startLibraries("socket_io.mjs", setup, ...HOSTS);
      assertEquals(await program.ended(), 0, program.out + program.err);
    });
    const script = `${import.meta.dirname}/../redis/cluster_clients.py`;
    const js = stack.adopt(startLibraries("cluster_clients.mjs", setup, ...HOSTS), (each) => each.kill());
    const python = stack.adopt(
      new KvProcess([script, setup], { program: CURRENT_PYTHON }),
      (each) => each.kill(),
    );
    const workloads = new Map([["ioredis", js], ["node-redis", js], ["BullMQ", js], ["redis-py", python]]);
    const trouble = () => [js, python].flatMap(({ out }) => out.match(/^(repeated|failed) .*/gm) ?? []);
    const errors = () => trouble().filter((line) => !line.endsWith("is outdated"));
    const step = async (name: string, work: () => Promise<void>) => {
      const hasPassed = await t.step(name, async () => {
        await work();
        await allProgress(workloads, ROUNDS).catch((cause) => {
          throw new Error([...new Set(trouble()), js.err, python.err].join("\n"), { cause });
        });
        await useTools(fleet);
      });
      assert(hasPassed, name);
    };

    await step("the ports ask for TLS and the password", () => checkRestrictions(fleet));
    await step("a machine joins", () => fleet.add(HOSTS.slice(3)));
    await t.step("no client has seen an error so far", () => assertEquals(errors(), []));
    await step("a machine is drained", () => fleet.drain(HOSTS[1]!));
    await step("a machine is killed", () => fleet.kill(HOSTS[2]!));
    await step("the killed machine returns, and gets its share again", () => fleet.restart(HOSTS[2]!));

    for (const program of [js, python]) program.signal("SIGTERM");
    for (const [name, program] of workloads) await t.step(name, () => assertSucceeds(name, program));
  },
);
