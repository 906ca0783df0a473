/** Transfers by MULTI, by script and by `transact` among four accounts, while real nodes fail, join and leave. */

import { createClient, ErrorReply } from "@redis/client";
import { assert, assertEquals } from "@std/assert";
import type { Client, Transaction } from "../../core/client/api.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { fnv1a32Binary, slotOf } from "../../core/ring/keys.ts";
import type { Ring } from "../../core/ring/ring.ts";
import { Cluster } from "./harness/cluster.ts";
import { inSync, statusOf } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { networkTest } from "./harness/network.ts";
import {
  eventually,
  KvProcess,
  PATIENCE_MS,
  pause,
  runKv,
  type Server,
  TempDirectory,
} from "./harness/process.ts";
import { ZooKeepers } from "./harness/zookeepers.ts";

/** How often each fault occurs. The long tier sets it. */
const ROUNDS = Number(Deno.env.get("KV_TRANSFER_ROUNDS") ?? 1);
const CLIENTS = 16;
/** The transfers and reads that every client must complete during each fault, and after it. */
const STEPS_PER_PHASE = 2;
/** The load leaves processor time for the servers to catch up. */
const PAUSE_MS = 20;
/** A client that has done its steps of a phase pauses this long, or until the next phase. */
const REST_MS = 3000;

const TRANSFER_SCRIPT = `
local from, to = tonumber(redis.call('GET', KEYS[1]) or 0), tonumber(redis.call('GET', KEYS[2]) or 0)
redis.call('SET', KEYS[1], from - ARGV[1])
redis.call('SET', KEYS[2], to + ARGV[1])
return redis.call('INCR', KEYS[3])`;
const READ_SCRIPT = `
local all = {}
for i, key in ipairs(KEYS) do all[i] = redis.call('GET', key) or '0' end
return all`;

/** One way to run transactions. A transfer also increments its client's counter, and resolves with that. */
interface Teller {
  transfer(from: string, to: string, amount: number, counter: string): Promise<number>;
  balances(accounts: string[]): Promise<unknown[]>;
}

function nativeTeller(client: Client): Teller {
  const read = async (tx: Transaction, key: string) => {
    const found = await tx.get(key);
    return found === undefined ? 0 : Number(readBinary(found.value));
  };
  const add = async (tx: Transaction, key: string, amount: number) => {
    const sum = await read(tx, key) + amount;
    tx.put(key, String(sum));
    return sum;
  };
  return {
    transfer: (from, to, amount, counter) =>
      client.transact(async (tx) => {
        await add(tx, from, -amount);
        await add(tx, to, amount);
        return await add(tx, counter, 1);
      }),
    balances: (accounts) => client.transact((tx) => Promise.all(accounts.map((key) => read(tx, key)))),
  };
}

async function redisTeller(address: string, way: string, cleanup: AsyncDisposableStack): Promise<Teller> {
  const redis = createClient({
    url: `redis://${address}`,
    commandOptions: { timeout: 0 },
    socket: { reconnectStrategy: false, connectTimeout: 0 },
  });
  await redis.connect();
  cleanup.defer(() => redis.destroy());
  if (way === "MULTI") {
    return {
      transfer: async (from, to, amount, counter) =>
        Number((await redis.multi().decrBy(from, amount).incrBy(to, amount).incr(counter).exec())[2]),
      balances: (accounts) => redis.mGet(accounts),
    };
  }
  return {
    transfer: async (from, to, amount, counter) =>
      Number(await redis.eval(TRANSFER_SCRIPT, { keys: [from, to, counter], arguments: [String(amount)] })),
    balances: async (keys) => await redis.eval(READ_SCRIPT, { keys }) as unknown[],
  };
}

/** What an error says about its transaction; undefined if no fault explains it. */
function outcomeOf(error: unknown): "not done" | "unknown" | undefined {
  const word = error instanceof KvError
    ? error.code
    : error instanceof ErrorReply && error.message.split(" ")[0];
  if (word === "unavailable" || word === "TRYAGAIN") return "not done";
  return word === "outcome-unknown" || word === "UNKNOWN" ? "unknown" : undefined;
}

/** A client that transfers and reads in turn, and checks each result. */
class Customer {
  readonly violations: string[] = [];
  steps = 0;
  goal = 0;
  failures = 0;
  isStopping = false;
  readonly stopped: Promise<void>;
  #acknowledged = 0;
  #unknown = 0;

  constructor(readonly name: string, private readonly teller: Teller, private readonly accounts: string[]) {
    this.stopped = this.#work();
  }

  async #work(): Promise<void> {
    for (; !this.isStopping; await this.#rest()) {
      try {
        await this.#transfer();
        const balances = (await this.teller.balances(this.accounts)).map(Number);
        assertEquals(balances.reduce((a, b) => a + b), 0, `the sum of ${balances}`);
        this.steps++;
      } catch (error) {
        if (outcomeOf(error) === undefined) {
          return void this.violations.push(`${this.name}: ${messageOf(error)}`);
        }
        this.failures++;
      }
    }
  }

  async #rest(): Promise<void> {
    let leftMs = REST_MS * Math.random();
    do await pause(PAUSE_MS); while (this.steps >= this.goal && (leftMs -= PAUSE_MS) > 0);
  }

  async #transfer(): Promise<void> {
    const below = (limit: number) => Math.floor(Math.random() * limit);
    const from = below(4);
    const to = (from + 1 + below(3)) % 4;
    const transfer = this.teller.transfer(
      this.accounts[from]!,
      this.accounts[to]!,
      1 + below(100),
      this.name,
    );
    const count = await transfer.catch((error) => {
      if (outcomeOf(error) === "unknown") this.#unknown++;
      throw error;
    });
    const least = ++this.#acknowledged;
    const most = this.#acknowledged + this.#unknown;
    assert(count >= least && count <= most, `${count} transfers were applied, not ${least} to ${most}`);
  }
}

function ownerOf({ slots, settings }: Ring, key: string): string | undefined {
  return slots[slotOf(fnv1a32Binary(key), settings.msn)]!.owner?.id;
}

networkTest("transfers keep the sum, and no client starves", import.meta.url, async (network, t) => {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.use(await TempDirectory.make()).path;
  const zk = cleanup.use(await ZooKeepers.start(network, directory, 1)).addresses;
  // Few slots, so that the nodes catch up quickly after each fault.
  const flags = ["--msn", "31"];
  const shape = { masters: 1, data: 4, masterFlags: flags, nodeFlags: flags };
  const cluster = cleanup.use(await Cluster.start({ zk, directory, network, ...shape }));
  const observer = cleanup.use(openObserver(cluster.masterAddresses));
  const addr = ["--addr", cluster.masterAddresses.join()];
  // As patient as the native clients. A command that times out loses its age, and with it its place in the queue.
  const frontEnd = ["redis", "--listen", "127.0.0.1:", "--timeout-ms", String(PATIENCE_MS), ...addr];
  const redis = await cleanup.use(new KvProcess(frontEnd)).ready("redis");
  const healed = () => inSync(observer, cluster.nodes, 3);
  const ring = await healed();

  const names = Array.from({ length: 1000 }, (_, i) => `account${i}`);
  const accounts = ring.nodes.map(({ ref }) => names.find((key) => ownerOf(ring, key) === ref.id)!);
  assertEquals(new Set(accounts).size, 4);

  const customers: Customer[] = [];
  cleanup.defer(async () => {
    for (const customer of customers) customer.isStopping = true;
    await Promise.all(customers.map(({ stopped }) => stopped));
  });
  for (let i = 0; i < CLIENTS; i++) {
    const way = ["transact", "MULTI", "script"][i % 3]!;
    const teller = way === "transact"
      ? nativeTeller(observer.client)
      : await redisTeller(redis, way, cleanup);
    customers.push(new Customer(`${way}-${i}`, teller, accounts));
  }

  const everybodyProceeds = async () => {
    for (const customer of customers) customer.goal = customer.steps + STEPS_PER_PHASE;
    await eventually("every client proceeds", () => {
      const starving = customers.filter(({ steps, goal, violations }) =>
        steps < goal && violations.length === 0
      );
      if (starving.length > 0) throw new Error(`waiting: ${starving.map(({ name }) => name).join(", ")}`);
      return true;
    });
    assertEquals(customers.flatMap(({ violations }) => violations), []);
  };
  let victims = 0;
  /** The owner of each account in turn. */
  const nextVictim = async () => {
    const id = ownerOf(await observer.client.ring(), accounts[victims++ % 4]!);
    return await eventually("the owner of an account reports its status", async () => {
      const replies = await Promise.all(cluster.nodes.map((node) => statusOf(observer, node)));
      return cluster.nodes.find((_, i) => replies[i]?.node?.id === id);
    });
  };
  const phase = (name: string, fault: (victim: Server) => unknown, repair?: (victim: Server) => unknown) =>
    t.step(name, async () => {
      const victim = await nextVictim();
      // The fault meets all clients at work.
      for (const customer of customers) customer.goal = Infinity;
      await pause(10 * PAUSE_MS);
      await fault(victim);
      await everybodyProceeds();
      await repair?.(victim);
      await healed();
      await everybodyProceeds();
    });
  const drain = async (victim: Server) => {
    const { code, err } = await runKv(["admin", "drain", victim.address, ...addr]);
    assertEquals([code, await victim.process.ended()], [0, 0], err);
    cluster.retire(victim);
  };

  await everybodyProceeds();
  for (let round = 0; round < ROUNDS; round++) {
    const passed =
      await phase("a node is killed", ({ process }) => process.kill(), (node) => cluster.restart(node)) &&
      await phase(
        "a node is paused",
        ({ process }) => process.signal("SIGSTOP"),
        ({ process }) => process.signal("SIGCONT"),
      ) &&
      await phase("a node is cut off", ({ host }) => host!.cut(), ({ host }) => host!.join()) &&
      await phase("a node is added", () => cluster.addData()) &&
      await phase("a node is drained", drain);
    if (!passed) break;
  }
  console.log(
    customers.map(({ name, steps, failures }) => `${name}: ${steps} done, ${failures} failed`).join("\n"),
  );
});
