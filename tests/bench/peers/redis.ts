/**
 * Redis: a primary and a replica that both fsync every write, and three sentinels.
 *
 * The client is written for this benchmark. ioredis and node-redis send one WAIT per write, which blocks the next
 * write. This one sends one WAIT per batch, which is many times faster.
 */

import { Buffer } from "node:buffer";
import { connect, type Socket } from "node:net";
import { setImmediate } from "node:timers";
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
const DOWN_AFTER_MS = 1000;

export const redis: Peer = {
  name: "redis",
  async prepare() {
    const version = await versionOf("redis-server", "redis-server");
    return { title: `Redis ${version}, 2 replicas`, start };
  },
};

async function start(directory: string): Promise<RunningPeer> {
  await using parts = new AsyncDisposableStack();
  const [port, replicaPort, ...sentinelPorts] = freePorts(2 + SENTINELS);
  const run = (port: number, settings: readonly string[]) => {
    const dir = `${directory}/${port}`;
    Deno.mkdirSync(dir);
    const lines = [`port ${port}`, "bind 127.0.0.1", `dir ${dir}`, ...settings];
    Deno.writeTextFileSync(`${dir}/conf`, lines.join("\n"));
    const mode = settings[0]!.startsWith("sentinel") ? ["--sentinel"] : [];
    return parts.use(startServer("redis-server", [`${dir}/conf`, ...mode]));
  };
  const durable = ["appendonly yes", "appendfsync always", 'save ""', "repl-diskless-sync-delay 0"];
  const owner = run(port!, durable);
  const replica = run(replicaPort!, [...durable, `replicaof 127.0.0.1 ${port}`]);
  let client = parts.use(new RedisClient(port!, 1));
  await writable((key) => client.put(key));
  for (const each of sentinelPorts) {
    const settings = [`monitor peers 127.0.0.1 ${port} 2`, `down-after-milliseconds peers ${DOWN_AFTER_MS}`];
    run(each, settings.map((setting) => `sentinel ${setting}`));
  }
  for (const each of sentinelPorts) await knowsAll(each);
  const running = parts.move();
  return {
    processes: { client: [Deno.pid], owner: [owner.pid], "each follower": [replica.pid] },
    load: loadOf({
      put: (key) => client.put(key),
      get: (key) => client.get(key),
      add: () => client.add(),
    }),
    put: (key) => client.put(key),
    killOwner() {
      // The replica refuses writes until the sentinels promote it.
      client = running.use(new RedisClient(replicaPort!, 0));
      return killServer(owner);
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

/** Waits until a sentinel knows the replica and the other sentinels. */
async function knowsAll(port: number): Promise<void> {
  using connection = new Connection(port);
  await eventually("a sentinel knows the others", async () => {
    const [info] = await connection.send("INFO sentinel\r\n", 1);
    return info!.includes(`slaves=1,sentinels=${SENTINELS}`);
  });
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

  constructor(private readonly port: number) {}

  /** Sends commands, and resolves with their replies. Wait for them before the next call. */
  send(commands: string, replies: number): Promise<Reply[]> {
    [this.#replies, this.#expected, this.#answer] = [[], replies, Promise.withResolvers()];
    this.#socket ??= this.#open();
    this.#socket.write(commands, "latin1");
    return this.#answer.promise;
  }

  #open(): Socket {
    const socket = connect({ port: this.port, host: "127.0.0.1", noDelay: true });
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
