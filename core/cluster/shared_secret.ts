/**
 * Shares the secret among machines that use the operator's ZooKeeper (`--zk`). Such a cluster has no generations of its
 * own ensemble to carry the secret, so it is kept in a znode.
 */

import type { RingKeeper } from "./rings.ts";
import { SECRET_BYTES, type Secrets } from "./secrets.ts";
import { type Coordinator, hasFault, type Session } from "../coordination/coordinator.ts";
import { KvError } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";

const POLL_MS = 1000;
/** A former secret stays valid this long, so that every machine that reaches the coordinator has the new one. */
const OVERLAP_MS = 3 * POLL_MS;

export interface SharedSecretOptions extends Pick<World, "clock" | "random" | "log"> {
  readonly coordinator: Coordinator;
  readonly root: string;
  readonly secrets: Secrets;
  readonly rings: Pick<RingKeeper, "ring">;
}

export class SharedSecret {
  readonly #path: string;
  #session: Session | undefined;
  /**
   * The secret that the cluster's machines share, as last read from the coordinator, and when this process first saw
   * it.
   */
  #read: { readonly secret: string; readonly atMs: number } | undefined;
  #isStopped = false;

  constructor(private readonly options: SharedSecretOptions) {
    this.#path = `${options.root}/secret`;
  }

  /** Polls the coordinator for the secret and adopts it, until {@link stop} is called. */
  async run(): Promise<void> {
    const trouble = new Trouble(this.options, "secret");
    while (!this.#isStopped) {
      await this.#step().then(() => trouble.resolve(), (error) => trouble.report(error));
      await this.options.clock.sleep(POLL_MS);
    }
    trouble.clear();
    await this.#session?.close();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#session?.close();
  }

  /** Replaces the secret. Resolves when the machines that reach the coordinator no longer accept the former one. */
  async rotate(): Promise<void> {
    const session = this.#session;
    const stored = session?.state === "connected" ? await session.get(this.#path) : undefined;
    if (session === undefined || stored === undefined) {
      const why = "ZooKeeper is out of reach, or the cluster has no secret yet";
      throw new KvError("refused", `the secret cannot change now: ${why}. See kv status`);
    }
    await session.set(this.#path, this.#newSecret(), stored.stat.version);
    await this.options.clock.sleep(OVERLAP_MS + 3 * POLL_MS);
  }

  async #step(): Promise<void> {
    const { coordinator, secrets, clock } = this.options;
    if (this.#session === undefined || this.#session.state === "expired") {
      this.#session = await coordinator.open();
    }
    const secret = (await this.#session.get(this.#path))?.data ?? await this.#create(this.#session);
    if (secret === undefined || this.#isStopped) return;
    secrets.adopt(secret);
    if (this.#read?.secret !== secret) this.#read = { secret, atMs: clock.monotonicMs() };
    if (clock.monotonicMs() - this.#read.atMs >= OVERLAP_MS) secrets.retireFormer();
  }

  /**
   * Creates the secret's znode if it is missing, and returns the secret. Returns undefined until this machine
   * has a ring, because machines that are founding their cluster know each other only by the password.
   */
  async #create(session: Session): Promise<string | undefined> {
    if (this.options.rings.ring === undefined) return undefined;
    try {
      await session.create(this.#path, this.#newSecret(), "persistent");
    } catch (error) {
      if (!hasFault(error, "node-exists")) throw error;
    }
    return (await session.get(this.#path))?.data;
  }

  #newSecret(): string {
    return this.options.random.bytes(SECRET_BYTES).toHex();
  }
}
