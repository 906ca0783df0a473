/**
 * Redis: a primary and a replica that both fsync every write, and three sentinels.
 *
 * The client is written for this benchmark. ioredis and node-redis send one WAIT per write, which blocks the next
 * write. This one sends one WAIT per batch, which is many times faster.
 */

import { Buffer } from "node:buffer";
import { connect, type Socket } from "node:net";
import { setImmediate } from "node:timers";
import type { Host, Network } from "../../e2e/harness/network.ts";
import { eventually } from "../../e2e/harness/process.ts";
import {
  freePorts,
  killServer,
  loadOf,
  type Peer,
  type RunningPeer,
  startServer,
  VALUE,
  versionOf,
  writable,
} from "./peer.ts";

const SENTINELS = 3;
/** Sentinels fail over after this much silence. Their default is 30 s; etcd's election timeout is 1 s. */
export const DOWN_AFTER_MS = 1000;
/** What the sentinels call the primary. */
export const MASTER_NAME = "peers";

export const redis: Peer = {
  name: "redis",
  async prepare() {
    const version = await versionOf("redis-server", "redis-server");
    return { title: `Redis ${version}, 2 replicas`, start };
  },
};

/** A Redis server or a sentinel. */
export interface RedisServer {
  readonly process: Deno.ChildProcess;
  readonly address: { readonly host: string; readonly port: number };
  /** In a network. */
  readonly host: Host | undefined;
}

/** Resolves when the replica is in sync, and the sentinels know all. In a network the sentinels share a third host. */
export async function startRedis(
  parts: AsyncDisposableStack,
  directory: string,
  network?: Network,
): Promise<{ primary: RedisServer; replica: RedisServer; sentinels: RedisServer[] }> {
  const ports = freePorts(2 + SENTINELS);
  const run = (host: Host | undefined, settings: readonly string[]): RedisServer => {
    const address = { host: host?.address ?? "127.0.0.1", port: ports.pop()! };
    const dir = `${directory}/${address.port}`;
    Deno.mkdirSync(dir);
    const lines = [`port ${address.port}`, `bind ${address.host}`, `dir ${dir}`, ...settings];
    if (host !== undefined) lines.push("protected-mode no");
    Deno.writeTextFileSync(`${dir}/conf`, lines.join("\n"));
    const mode = settings[0]!.startsWith("sentinel") ? ["--sentinel"] : [];
    const [program, ...args] = [...host?.enter ?? [], "redis-server", `${dir}/conf`, ...mode];
    return { process: parts.use(startServer(program!, args)), address, host };
  };
  const durable = ["appendonly yes", "appendfsync always", 'save ""', "repl-diskless-sync-delay 0"];
  const primary = run(network?.addHost("primary"), durable);
  const where = `${primary.address.host} ${primary.address.port}`;
  const replica = run(network?.addHost("replica"), [...durable, `replicaof ${where}`]);
  await reports(replica, "master_link_status:up");
  await reports(primary, "state=online");
  const settings = [
    `monitor ${MASTER_NAME} ${where} 2`,
    `down-after-milliseconds ${MASTER_NAME} ${DOWN_AFTER_MS}`,
  ];
  const host = network?.addHost("sentinels");
  const sentinels = Array.from(
    { length: SENTINELS },
    () => run(host, settings.map((each) => `sentinel ${each}`)),
  );
  for (const each of sentinels) await reports(each, `slaves=1,sentinels=${SENTINELS}`);
  return { primary, replica, sentinels };
}

async function infoOf({ address }: RedisServer): Promise<string> {
  using connection = new Connection(address.port, address.host);
  return String((await connection.send("INFO\r\n", 1))[0]);
}

async function reports(server: RedisServer, text: string): Promise<void> {
  await eventually(`Redis reports ${text}`, async () => (await infoOf(server)).includes(text) || undefined);
}

/** The bytes of the commands that it has replicated. Its log gets the same. */
export async function replicatedBytes(primary: RedisServer): Promise<number> {
  return Number(/master_repl_offset:(\d+)/.exec(await infoOf(primary))![1]);
}

async function start(directory: string): Promise<RunningPeer> {
  await using parts = new AsyncDisposableStack();
  const { primary, replica } = await startRedis(parts, directory);
  let client = parts.use(new RedisClient(primary.address.port, 1));
  await writable((key) => client.put(key));
  const running = parts.move();
  return {
    processes: { client: [Deno.pid], owner: [primary.process.pid], "each follower": [replica.process.pid] },
    load: loadOf({
      put: (key) => client.put(key),
      get: (key) => client.get(key),
      add: () => client.add(),
    }),
    put: (key) => client.put(key),
    killOwner() {
      // The replica refuses writes until the sentinels promote it.
      client = running.use(new RedisClient(replica.address.port, 0));
      return killServer(primary.process);
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

class RedisClient implements Disposable {
  readonly #puts: Batches;
  readonly #gets: Batches;

  /** `replicas`: how many must have a write before it is acknowledged. */
  constructor(port: number, replicas: number) {
    this.#puts = new Batches(port, replicas === 0 ? undefined : `WAIT ${replicas} 0\r\n`);
    this.#gets = new Batches(port, undefined);
  }

  async put(key: string): Promise<void> {
    const command = `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${VALUE.length}\r\n${VALUE}\r\n`;
    const reply = await this.#puts.add(command);
    if (reply !== "+OK") throw new Error(`Redis did not write ${key}: ${reply}`);
  }

  add(): Promise<unknown> {
    return this.#puts.add("*2\r\n$4\r\nINCR\r\n$6\r\nnumber\r\n");
  }

  get(key: string): Promise<unknown> {
    return this.#gets.add(`*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`);
  }

  [Symbol.dispose](): void {
    this.#puts[Symbol.dispose]();
    this.#gets[Symbol.dispose]();
  }
}

/**
 * Pipelines the commands of one event loop turn. Of two connections, one fills while the server works on the
 * other.
 */
class Batches implements Disposable {
  readonly #connections: readonly Connection[];
  readonly #free: Connection[];
  #commands = "";
  #callers: PromiseWithResolvers<Reply>[] = [];
  #scheduled = false;

  /** `last`: a command that ends each batch. The others resolve with its reply. */
  constructor(port: number, private readonly last: string | undefined) {
    this.#connections = [new Connection(port), new Connection(port)];
    this.#free = [...this.#connections];
  }

  add(command: string): Promise<Reply> {
    const caller = Promise.withResolvers<Reply>();
    this.#commands += command;
    this.#callers.push(caller);
    this.#schedule();
    return caller.promise;
  }

  #schedule(): void {
    if (this.#scheduled || this.#callers.length === 0 || this.#free.length === 0) return;
    this.#scheduled = true;
    setImmediate(() => this.#send());
  }

  async #send(): Promise<void> {
    const connection = this.#free.pop()!;
    const [callers, commands] = [this.#callers, this.#commands];
    [this.#callers, this.#commands, this.#scheduled] = [[], "", false];
    try {
      const count = callers.length + (this.last === undefined ? 0 : 1);
      const replies = await connection.send(commands + (this.last ?? ""), count);
      callers.forEach(({ resolve }, i) => resolve(replies[i]!));
    } catch (error) {
      callers.forEach(({ reject }) => reject(error));
    }
    this.#free.push(connection);
    this.#schedule();
  }

  [Symbol.dispose](): void {
    for (const connection of this.#connections) connection[Symbol.dispose]();
  }
}

/** A value, or a line such as "+OK" or "-ERR ...". */
type Reply = Buffer | string;

const CR = 0x0d;

/** A connection that connects and reconnects on demand. */
class Connection implements Disposable {
  #socket: Socket | undefined;
  #unread: Buffer | undefined;
  #replies: Reply[] = [];
  #expected = 0;
  #answer = Promise.withResolvers<Reply[]>();

  constructor(private readonly port: number, private readonly host = "127.0.0.1") {}

  /** Sends commands, and resolves with their replies. Wait for them before the next call. */
  send(commands: string, replies: number): Promise<Reply[]> {
    [this.#replies, this.#expected, this.#answer] = [[], replies, Promise.withResolvers()];
    this.#socket ??= this.#open();
    this.#socket.write(commands, "latin1");
    return this.#answer.promise;
  }

  #open(): Socket {
    const socket = connect({ port: this.port, host: this.host, noDelay: true });
    socket.on("data", (data: Buffer) => this.#read(data));
    socket.on("error", () => {});
    socket.on("close", () => {
      this.#socket = this.#unread = undefined;
      this.#answer.reject(new Error("the connection to Redis has broken"));
    });
    return socket;
  }

  #read(data: Buffer): void {
    const bytes = this.#unread === undefined ? data : Buffer.concat([this.#unread, data]);
    let at = 0;
    for (let end = bytes.indexOf(CR); end >= 0; end = bytes.indexOf(CR, at)) {
      const line = bytes.toString("latin1", at, end);
      const size = line.startsWith("$") ? Number(line.slice(1)) : -1;
      const next = end + 2 + (size < 0 ? 0 : size + 2);
      if (next > bytes.length) break;
      this.#replies.push(size < 0 ? line : bytes.subarray(end + 2, next - 2));
      at = next;
    }
    this.#unread = at === bytes.length ? undefined : bytes.subarray(at);
    if (this.#replies.length === this.#expected) this.#answer.resolve(this.#replies);
  }

  [Symbol.dispose](): void {
    this.#socket?.destroy();
  }
}
