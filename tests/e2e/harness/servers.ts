/** Machines that run `kv server`. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./ports.ts";
import { eventually, KvProcess, runKv, settles, type SpawnOptions, TempDirectory } from "./process.ts";
import { redisReplies } from "../redis/inline.ts";

/** A server's ports lie far apart. So it gets a loopback address that no other test process uses. */
export function ownHost(n: number): string {
  return `127.${Deno.pid % 250 + 1}.${(Deno.pid >> 8) % 256}.${n}`;
}

/** One `kv server`, which can be killed and started again. */
export class ServerMachine implements AsyncDisposable {
  process: KvProcess;

  constructor(public args: readonly string[], private readonly options: SpawnOptions = {}) {
    this.process = new KvProcess(["server", ...args], options);
  }

  start(): void {
    this.process = new KvProcess(["server", ...this.args], this.options);
  }

  async ask(...commands: string[]): Promise<string> {
    return await redisReplies(await this.process.ready("redis"), ...commands);
  }

  /** Repeats the command, as after a failover. */
  replies(command: string, wanted: RegExp): Promise<void> {
    return settles(command, async () => assertMatch(await this.ask(command), wanted));
  }

  async stop(): Promise<void> {
    this.process.signal("SIGTERM");
    assertEquals(await this.process.ended(), 0, this.process.err);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.process.kill();
  }
}

/** Waits for a healthy single slot with three replicas, whose active master is not beside its owner. Returns the owner's host. */
export function settledOwner(hosts: readonly string[], flags: readonly string[] = []): Promise<string> {
  return eventually("three replicas are in sync", async () => {
    const { out } = await runKv(["status", "--verbose", "--addr", hosts.join(), ...flags]);
    const [owner, master] = [
      /^\w+ (\S+):\d+ label.* 1 of 1 slots served.* 3 replicas in sync/m,
      /^master (\S+):\d+ active/m,
    ].map((line) => line.exec(out)?.[1]);
    assertEquals(
      [out.startsWith("verdict: healthy"), owner !== undefined, owner !== master],
      [true, true, true],
      out,
    );
    return owner;
  }, 500);
}

/** A standalone server, with its Redis port and the address for kv's commands. */
export interface Standalone {
  readonly server: ServerMachine;
  readonly port: string;
  readonly addr: string;
}

export async function startStandalone(stack: AsyncDisposableStack, ...layout: string[]): Promise<Standalone> {
  const port = `${freePort()}`;
  const addr = `127.0.0.1:${freePort()}`;
  const dir = stack.use(await TempDirectory.make()).path;
  const flags = ["--bind", "127.0.0.1", "--port", port, "--addr", addr, "--dir", dir, ...layout];
  const server = stack.use(new ServerMachine(flags));
  await server.process.ready("redis");
  return { server, port, addr };
}
