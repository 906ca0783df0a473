/** The calls by which a server asks the others for their secrets: to get them, or to see that they have the present one. */

import { publicPaths } from "./secret_node.ts";
import { type DeniedError, NotAdmittedError, type Session } from "../coordination/coordinator.ts";
import { KvError } from "../platform/errors.ts";
import type { Address, World } from "../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { Trouble } from "../platform/troubles.ts";
import { peers } from "../rpc/server_messages.ts";

export class SecretCalls {
  readonly #trouble: Trouble;
  /** The servers that are known to have this secret. */
  #holders = { secret: "", addresses: new Set<Address>() };

  constructor(
    private readonly world: Pick<World, "clock" | "log" | "transport">,
    private readonly root: string,
  ) {
    this.#trouble = new Trouble(world, "admission");
  }

  /**
   * Gets the secrets from any registered server, which checks this one's password.
   *
   * @throws NotAdmittedError if none gives them
   */
  async fetch(session: Session, denial: DeniedError): Promise<readonly string[]> {
    const lists = await Promise.all(
      publicPaths(this.root).map((path) => session.children(path).catch(() => [])),
    );
    try {
      const secrets = await Promise.any(lists.flat().map((address) => this.#secretsOf(address)));
      this.#trouble.resolve();
      return secrets;
    } catch (error) {
      if (!(error instanceof AggregateError)) throw error;
      throw this.#notAdmitted(error.errors, denial);
    }
  }

  /** Resolves with those of the servers that do not confirm that `secret` is their present one. */
  async lacking(addresses: readonly Address[], secret: string): Promise<Address[]> {
    if (this.#holders.secret !== secret) this.#holders = { secret, addresses: new Set() };
    const holders = this.#holders.addresses;
    await Promise.all(
      addresses.filter((address) => !holders.has(address)).map(async (address) => {
        const secrets = await this.#secretsOf(address).catch(() => undefined);
        if (secrets?.[0] === secret) holders.add(address);
      }),
    );
    return addresses.filter((address) => !holders.has(address));
  }

  async #secretsOf(address: Address): Promise<readonly string[]> {
    return (await this.world.transport.call(address, peers.secrets, {}, RPC_TIMEOUT_MS)).secrets;
  }

  #notAdmitted(errors: readonly unknown[], denial: DeniedError): NotAdmittedError {
    const isRefused = errors.some((error) => error instanceof KvError && error.code === "forbidden");
    const reason = isRefused
      ? "the cluster needs a login, and its servers do not accept that of this one"
      : `no server answers that could give this one the secret. If the cluster has no password: ${denial.message}`;
    this.#trouble.report(reason);
    return new NotAdmittedError(`ZooKeeper refuses this server: ${reason}`);
  }
}
