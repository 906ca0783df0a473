/** Thousands of mostly idle clients, and an idle cluster. */

import { startCluster } from "../cluster.ts";
import { usedUs } from "../cpu_time.ts";
import { buildGo } from "../program.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync } from "../../e2e/harness/health.ts";
import { openObserver } from "../../e2e/harness/load.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { Ensemble } from "../../e2e/harness/zookeepers.ts";
import { fnv1a32, slotOf } from "../../../core/ring/keys.ts";
import { addressOf, type Ring } from "../../../core/ring/ring.ts";
import { kv } from "../../../core/rpc/messages.ts";
import { Operation, OperationBatch, OperationKind } from "../../../proto/gen/kv/v1/kv.ts";
import { messageWith } from "../../unit/rpc/messages.ts";

/** All connect within this time. */
const OPEN_SECONDS = 10;
/** How long the servers' CPU time is measured with idle clients. */
const IDLE_SECONDS = 5;
const OPERATE_SECONDS = 10;

/** Figures of many clients that each do little. */
export interface ConnectionFigures {
  readonly answeredPerSecond: number;
  readonly failed: number;
  /** From an operation's scheduled time. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly longestMs: number;
  /** CPU time of all servers per idle client and second. */
  readonly idleClientUs: number;
  /** CPU time of all servers per operation. */
  readonly operationUs: number;
}

/**
 * Each client follows the rings of the master, and has a connection to the data node of its key. It does an operation
 * per second, one in five a put. There are a master, a data node and a standby, each a process.
 */
export async function measureConnections(clients = 5000): Promise<ConnectionFigures> {
  await using directory = await TempDirectory.make();
  const program = await buildGo(
    "steady/connections.go",
    directory.path,
    "golang-golang-x-net-dev",
    "golang-google-protobuf-dev",
  );
  await using ensemble = await Ensemble.start(directory.path, 1);
  const options = { zk: ensemble.addresses, directory: directory.path, masters: 1, data: 1, standbys: 1 };
  await using cluster = await Cluster.start(options);
  using observer = openObserver(cluster.masterAddresses);
  await inSync(observer, cluster.nodes, 2);
  const ring = await observer.client.ring();

  const servers = [...cluster.masters, ...cluster.nodes].map(({ process: { pid } }) => ({ pid }));
  const used = async (act: () => Promise<unknown>) => {
    const before = usedUs(servers).reduce((sum, us) => sum + us);
    await act();
    return usedUs(servers).reduce((sum, us) => sum + us) - before;
  };
  const rest = () => used(() => new Promise((resolve) => setTimeout(resolve, IDLE_SECONDS * 1000)));
  await using many = new Clients(program, cluster.masterAddresses[0]!);
  await many.tell(Array.from({ length: clients }, (_, i) => clientLine(ring, `client-${i}`)));
  const aloneUs = await rest();
  await many.ask(`open ${OPEN_SECONDS}`);
  const connectedUs = await rest();
  let found: Answer | undefined;
  const operatingUs = await used(async () => found = await many.ask(`operate ${OPERATE_SECONDS}`));
  if ((await observer.client.ring()).version !== ring.version) {
    throw new Error("the ring changed meanwhile, and these clients go on asking the former owners");
  }
  const { Answered, Failed, P50Ms, P99Ms, MostMs } = found!;
  return {
    answeredPerSecond: Answered / OPERATE_SECONDS,
    failed: Failed,
    p50Ms: P50Ms,
    p99Ms: P99Ms,
    longestMs: MostMs,
    idleClientUs: (connectedUs - aloneUs) / IDLE_SECONDS / clients,
    operationUs: operatingUs / (Answered + Failed),
  };
}

/** The share of a core that an idle `kv up` takes. */
export async function measureIdle(seconds = 30): Promise<number> {
  await using cluster = await startCluster(["up"]);
  // Let V8 finish compiling, to measure the steady state.
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  const before = usedUs([cluster])[0]!;
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
  return (usedUs([cluster])[0]! - before) / seconds / 1e6;
}

/** The data node of the key, a get and a put, as `connections.go` wants them. */
function clientLine(ring: Ring, name: string): string {
  const key = new TextEncoder().encode(name);
  const { owner } = ring.slots[slotOf(fnv1a32(key), ring.settings.msn)]!;
  const message = (kind: OperationKind, value: Uint8Array) => {
    const operation = messageWith(Operation, { id: 1, kind, key, value });
    return kv.operate.encodeRequest(messageWith(OperationBatch, { operations: [operation] })).toBase64();
  };
  const get = message(OperationKind.GET, new Uint8Array(0));
  return `${addressOf(ring, owner!)} ${get} ${message(OperationKind.PUT, new Uint8Array(100))}`;
}

/** Figures of `connections.go`. */
interface Answer {
  readonly Answered: number;
  readonly Failed: number;
  readonly P50Ms: number;
  readonly P99Ms: number;
  readonly MostMs: number;
}

/** The process with all clients. */
class Clients implements AsyncDisposable {
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;

  constructor(program: string, master: string) {
    const pipes = { stdin: "piped", stdout: "piped", stderr: "inherit" } as const;
    this.#process = new Deno.Command(program, { args: [master], ...pipes }).spawn();
    this.#input = this.#process.stdin.getWriter();
    this.#output = this.#process.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  async tell(lines: readonly string[]): Promise<void> {
    await this.#input.write(new TextEncoder().encode(lines.map((line) => `${line}\n`).join("")));
  }

  /** Sends a request. Each reply is one short line. */
  async ask(question: string): Promise<Answer> {
    await this.tell([question]);
    const { value, done } = await this.#output.read();
    if (done) throw new Error(`the clients have ended before they replied: ${question}`);
    return JSON.parse(value);
  }

  /** The program exits at the end of its input. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.#output.cancel();
    await this.#process.status;
  }
}
