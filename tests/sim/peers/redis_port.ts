/** The Redis port of a simulated server: the real front end, on simulated sockets. */

import type { EarlyLogins } from "../../../core/frontend/loading/accounts.ts";
import { type LoadingFrontEnd, startLoading } from "../../../core/frontend/start.ts";
import type { Address, World } from "../../../core/platform/ports.ts";
import { presentToken } from "../../../core/rpc/options.ts";
import type { ClientPort } from "../../../core/server/server.ts";
import type { Announcement } from "../../../proto/gen/kv/v1/kv.ts";
import { transportFor } from "../transactions/front_end.ts";
import { SimSockets } from "../world/sockets.ts";

const PORT = 6379;

export function redisAddress(host: string): Address {
  return `${host}:${PORT}`;
}

export class SimRedisPort implements ClientPort<World> {
  readonly address: Address;
  readonly announcement: Announcement;
  #loading: Promise<LoadingFrontEnd> | undefined;
  #isOpen = false;
  #isStopped = false;

  constructor(
    private readonly world: World,
    host: string,
    private readonly password: string | undefined,
    readonly logins: EarlyLogins,
  ) {
    this.address = redisAddress(host);
    this.announcement = { data: { host, hostname: "", port: PORT, tlsPort: PORT } };
  }

  get isOpen(): boolean {
    return this.#isOpen && !this.#isStopped;
  }

  async listen(): Promise<void> {
    await this.#start();
  }

  listenSoon(): void {
    void this.#start();
  }

  async openBeside(node: Address, { clock, random, log, transport }: World): Promise<void> {
    if (this.#isStopped) return;
    const { frontEnd, accountsOf } = await this.#start();
    if (this.#isStopped) return;
    await frontEnd.open(accountsOf({
      clock,
      random,
      log,
      masters: [node],
      password: this.password,
      transportOf: (token) => transportFor(presentToken(token), transport),
    }));
    this.#isOpen = true;
  }

  async close(): Promise<void> {
    this.#isStopped = true;
    await (await this.#loading)?.frontEnd.stop();
  }

  #start(): Promise<LoadingFrontEnd> {
    const { world, logins, password, address } = this;
    const { clock, random, log } = world;
    const sockets = new SimSockets(world);
    return this.#loading ??= startLoading(
      { clock, random, log, sockets, address, placement: "node" },
      { logins: { ...logins, isNeeded: logins.isNeeded || password !== undefined }, isAlone: false },
    );
  }
}
