/** An archive in MinIO on its worst days: three machines under load are killed, flushed, and at last all lost. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { Bank } from "../harness/bank.ts";
import { Jobs } from "../harness/jobs.ts";
import { Minio } from "../harness/minio.ts";
import { loopbackPlaces, type Peer, Peers, PEERS_LAYOUTS, type PeersLayout } from "../harness/peers.ts";
import { eventually, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { range } from "../../releases/connection.ts";
import { needs } from "../../runner/tools.ts";
import { Written } from "../../unit/archive/written.ts";
import { openStore } from "../../../core/archive/open.ts";

/** Three archiving machines, with a bank and BullMQ at `kv redis`. */
class Production {
  private constructor(
    readonly minio: Minio,
    readonly peers: Peers,
    readonly bank: Bank,
    readonly jobs: Jobs,
  ) {}

  static async start(stack: AsyncDisposableStack, layout: PeersLayout): Promise<Production> {
    const { path: directory } = stack.use(await TempDirectory.make());
    const minio = stack.use(await Minio.start());
    const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory, ...layout, via: minio.via }));
    for (const machine of peers.machines) machine.moreFlags = ["--archive", minio.url("first")];
    await peers.start();
    const proxy = await stack.use(peers.startProxy()).ready("redis");
    const bank = stack.use(new Bank(peers.password));
    bank.open(proxy);
    return new Production(minio, peers, bank, stack.use(new Jobs(peers, proxy, "mail")));
  }

  get url(): string {
    return this.minio.url("first");
  }

  async served(): Promise<void> {
    await Promise.all([this.bank.served(), this.jobs.served()]);
  }

  /** Resolves with what it has printed on standard error. */
  async kv(...args: string[]): Promise<string> {
    const { code, err } = await this.peers.kv(...args);
    assertEquals(code, 0, err);
    return err;
  }

  /** The others must serve without it. */
  async killAndReturn(machine: Peer): Promise<void> {
    await machine.kill();
    await this.served();
    machine.start();
    await this.peers.whole();
  }

  async audit(): Promise<void> {
    await this.bank.audit(this.jobs.proxy);
    assertEquals(await this.jobs.missing(), []);
    await this.jobs.completed();
  }
}

/** Resolves with the number of transfers that were acknowledged before the mark `under-load`. */
async function surviveKills(production: Production): Promise<number> {
  const { peers, minio, bank } = production;
  await production.served();
  await production.killAndReturn(peers.owners(await peers.whole())[0]!);
  await production.killAndReturn(peers.master(await peers.whole())!);
  await minio.kill();
  await production.served();
  await minio.startAgain();
  const transfers = bank.acknowledged.length;
  await production.kv("archive", "mark", "under-load");
  await production.served();
  return transfers;
}

async function undoFlush(production: Production): Promise<void> {
  const { peers, bank, jobs, url } = production;
  await Promise.all([bank.close(), jobs.stopAdding()]);
  await jobs.completed();
  await jobs[Symbol.asyncDispose]();
  const replies = await redisReplies(jobs.proxy, `AUTH ${peers.password}`, "FLUSHALL", "DBSIZE");
  assertEquals(replies, "+OK +OK :0");
  await eventually("the flush is in the archive", async () => {
    return (await peers.kv("archive", "list", url)).out.includes("before-flush");
  }, 1000);
  assertStringIncludes(await production.kv("restore", url, "--at", "before-flush"), "to undo this restore");
  await production.audit();
}

/** The machines are empty, and still have the flags of the lost cluster. Their first loader is killed. */
async function restartFrom(peers: Peers, url: string, nextUrl: string): Promise<void> {
  for (const machine of peers.machines) machine.start();
  const founder = peers.machines[0]!.process;
  assertEquals(await founder.ended(), 6);
  assertStringIncludes(founder.err, `--restore-from ${url}`);
  await Promise.all(peers.machines.map((machine) => machine.kill()));

  for (const machine of peers.machines) {
    machine.moreFlags = ["--restore-from", url, "--archive", nextUrl];
    machine.start();
  }
  const isLoading = ({ process }: Peer) => process.err.includes("reading cut");
  const loader = await eventually("a machine begins to load", () => peers.machines.find(isLoading));
  await loader.kill();
  loader.start();
  await peers.whole();
}

async function loseAllMachines(production: Production, stack: AsyncDisposableStack): Promise<void> {
  const { peers, minio, bank, jobs, url } = production;
  bank.open(jobs.proxy);
  await bank.served();
  await bank.close();
  await production.kv("archive", "mark", "last");
  await Promise.all(peers.machines.map((machine) => machine.kill()));
  for (const { directory } of peers.machines) Deno.removeSync(directory, { recursive: true });

  await restartFrom(peers, url, minio.url("second"));
  jobs.proxy = await stack.use(peers.startProxy()).ready("redis");
  await production.audit();
  await production.kv("archive", "mark", "restored");
  await production.kv("archive", "verify", minio.url("second"));
}

/** A standalone server has a single slot, whatever the archive's layout. */
async function auditMomentUnderLoad(
  { peers, minio, bank, url }: Production,
  transfers: number,
): Promise<void> {
  await using directory = await TempDirectory.make();
  const place = ["--bind", ownHost(4), "--addr", "127.0.0.1:", "--dir", directory.path];
  const source = ["--restore-from", url, "--at", "under-load", "--requirepass", peers.password];
  await using copy = new ServerMachine([...place, ...source], { via: minio.via });
  await bank.audit(await copy.process.ready("redis"), transfers);
  assertMatch(copy.process.err, /\d+ keys were restored/);
}

Deno.test(
  "archive: three sharded machines load the directory of a single slot",
  needs("zookeeper"),
  async () => {
    await using source = await TempDirectory.make();
    await using next = await TempDirectory.make();
    await using directory = await TempDirectory.make();
    await new Written(openStore(source.path)).round(Object.fromEntries(range(2000).map((i) => [i, `${i}`])));
    await using peers = await Peers.prepare(loopbackPlaces(), { directory: directory.path, msn: 137 });
    for (const machine of peers.machines) machine.moreFlags = ["--archive", source.path];
    await restartFrom(peers, source.path, next.path);
    const replies = await redisReplies(
      `${peers.addresses[0]}:6379`,
      `AUTH ${peers.password}`,
      "DBSIZE",
      "GET 77",
    );
    assertEquals(replies, "+OK :2000 $2 77");
  },
);

for (const [name, layout] of Object.entries(PEERS_LAYOUTS)) {
  Deno.test(
    `archive: every sum is right after kills, a flush and the loss of all machines (${name})`,
    needs("zookeeper", "minio"),
    async () => {
      await using stack = new AsyncDisposableStack();
      const production = await Production.start(stack, layout);
      const transfers = await surviveKills(production);
      await undoFlush(production);
      await loseAllMachines(production, stack);
      await auditMomentUnderLoad(production, transfers);
    },
  );
}
