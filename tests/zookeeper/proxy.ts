import { joinAddress } from "../../core/platform/address.ts";
import { systemClock } from "../../core/platform/system.ts";

/**
 * A TCP proxy to one of several servers, that breaks connections on demand: the network between client and servers.
 */
export class Proxy implements AsyncDisposable {
  readonly #listener: Deno.TcpListener;
  readonly #links = new Set<Link>();
  readonly #serving: Promise<void>;
  #cut = false;
  /** How long the servers' replies are held. */
  delayMs = 0;

  constructor(readonly targets: readonly string[], hostname = "127.0.0.1") {
    this.#listener = Deno.listen({ hostname, port: 0 });
    this.#serving = this.#serve();
  }

  get address(): string {
    const { hostname, port } = this.#listener.addr;
    return joinAddress({ host: hostname, port });
  }

  /** While cut, connections are broken and new ones are closed at once. */
  cut(on: boolean): void {
    this.#cut = on;
    if (on) this.break();
  }

  /** Breaks all connections. */
  break(): void {
    for (const link of this.#links) link.close();
  }

  /** From now on the servers' replies are dropped; client requests still arrive. For existing connections only. */
  loseAnswers(): void {
    for (const link of this.#links) link.deaf = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listener.close();
    this.break();
    await this.#serving;
  }

  async #serve(): Promise<void> {
    const running = new Set<Promise<void>>();
    for await (const client of this.#listener) {
      if (this.#cut) {
        client.close();
        continue;
      }
      const done: Promise<void> = this.#link(client).finally(() => running.delete(done));
      running.add(done);
    }
    await Promise.all(running);
  }

  async #link(client: Deno.TcpConn): Promise<void> {
    const target = this.targets[Math.floor(Math.random() * this.targets.length)]!;
    const [hostname, port] = target.split(":");
    let server: Deno.TcpConn;
    try {
      server = await Deno.connect({ hostname: hostname!, port: Number(port) });
    } catch {
      return client.close();
    }
    const link = new Link(client, server, () => this.delayMs);
    this.#links.add(link);
    if (this.#cut) link.close();
    await link.run();
    this.#links.delete(link);
  }
}

class Link {
  deaf = false;
  #closed = false;

  constructor(readonly client: Deno.TcpConn, readonly server: Deno.TcpConn, readonly delayMs: () => number) {}

  async run(): Promise<void> {
    const up = this.#pump(this.client, this.server, () => false);
    const down = this.#pump(this.server, this.client, () => this.deaf);
    await Promise.all([up, down]);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.client.close();
    this.server.close();
  }

  async #pump(from: Deno.TcpConn, to: Deno.TcpConn, drop: () => boolean): Promise<void> {
    const buffer = new Uint8Array(65_536);
    try {
      for (;;) {
        const count = await from.read(buffer);
        if (count === null) break;
        if (from === this.server && this.delayMs() > 0) await systemClock.sleep(this.delayMs());
        for (let sent = 0; sent < count && !drop();) sent += await to.write(buffer.subarray(sent, count));
      }
    } catch {
      // Broken, by one end or by us.
    }
    this.close();
  }
}
