/** The active master's part in turning TLS on: it asks the servers for their modes, and advances the ring's stage. */

import { protectTree } from "../cluster/registry.ts";
import type { ServerOptions } from "../cluster/session.ts";
import { known } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { Address, Cancel } from "../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import { type TlsMode, tlsModeOf } from "../tls/transition.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import { nextTlsStage, type TlsChange, tlsStageOf } from "../ring/tls.ts";
import { routing } from "../rpc/messages.ts";
import { Trouble } from "../platform/troubles.ts";

const POLL_MS = 500;

export interface TlsStagesOptions extends Pick<ServerOptions, "world" | "coordinator" | "config"> {
  /** Replaces the secret that the servers share, if they have one. `endId` is the same when it is tried again. */
  readonly renewSecret?: ((endId: string) => Promise<void>) | undefined;
}

/** What the stages need of their master. */
interface Host {
  /** Returns the newest ring, or undefined unless the master is the active one. */
  ring(): Ring | undefined;
  masters(): readonly Address[];
  change(change: TlsChange): Promise<Ring>;
}

export class TlsStages {
  /** Cancels the next step. It is defined from when a step is scheduled until that has ended. */
  #cancel: Cancel | undefined;
  /** The `endId` for which this master has renewed the secrets. */
  #renewed: string | undefined;
  #isStopped = false;

  readonly #trouble: Trouble;

  constructor(private readonly options: TlsStagesOptions, private readonly host: Host) {
    this.#trouble = new Trouble(options.world, "tls-transition");
  }

  /** Begins to poll the servers, unless the ring's stage is settled. Call it for each new ring. */
  wake(ring: Ring): void {
    if (this.#cancel !== undefined) return;
    if (this.#isStopped || !this.#mayAdvance(ring)) return this.#trouble.clear();
    const { clock } = this.options.world;
    this.#cancel = clock.after(POLL_MS, async () => {
      await this.#step().then(() => this.#trouble.resolve(), (error) => this.#trouble.report(error));
      this.#cancel = undefined;
      this.wake(this.host.ring() ?? ring);
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
    this.#trouble.clear();
  }

  /**
   * Ends the transition. Resolves with the ring in which the end has begun.
   *
   * @throws KvError `refused` if that would cut a server off
   */
  async require(ring: Ring): Promise<Ring> {
    const from = tlsStageOf(ring);
    if (from !== undefined && from !== "transition") return ring;
    const modes = await this.#modes(ring);
    for (const [address, mode] of modes) {
      if (mode !== undefined && mode !== "off") continue;
      const why = mode === "off"
        ? "has no TLS. Restart it with --tls and --tls-transition yes"
        : "does not answer. Start it, or remove it with kv admin drain";
      throw new KvError("refused", `TLS cannot be required yet: ${address} ${why}`);
    }
    const hadNoTransition = from === undefined && modes.values().every((mode) => mode === "only");
    return await this.host.change({ from, to: hadNoTransition ? "only" : "ending" });
  }

  /** Whether the stage can change without a restart of this master. In most clusters it cannot, and nothing is polled. */
  #mayAdvance(ring: Ring): boolean {
    const stage = tlsStageOf(ring);
    const own = tlsModeOf(this.options.world.certificates);
    return own === "off" ? stage !== undefined : own !== stage;
  }

  async #step(): Promise<void> {
    const ring = this.host.ring();
    if (ring === undefined || membersOf(ring).length === 0) return;
    const from = tlsStageOf(ring);
    const to = nextTlsStage(from, [...(await this.#modes(ring)).values()]);
    if (to === from) return;
    if (to === "clients") await this.#renew(known(ring.tls?.endId, "the ID of a transition's end"));
    // ZooKeeper may still be restarting.
    if (this.host.ring() === undefined) return;
    await this.host.change({ from, to });
    this.options.world.log("info", "the stage of TLS has changed", { stage: to ?? "off" });
  }

  /** Renews what plain connections may have revealed. The ACLs come first, because a znode may hold the new secret. */
  async #renew(endId: string): Promise<void> {
    if (this.#renewed === endId) return;
    const { coordinator, config, renewSecret } = this.options;
    const session = await coordinator.open();
    await protectTree(session, config.root).finally(() => session.close());
    await renewSecret?.(endId);
    this.#renewed = endId;
  }

  /** Asks all nodes and masters for their modes. That of a server which does not answer is undefined. */
  async #modes(ring: Ring): Promise<Map<Address, TlsMode | undefined>> {
    const { transport } = this.options.world;
    const addresses = [...membersOf(ring).map(({ address }) => address), ...this.host.masters()];
    return new Map(
      await Promise.all(addresses.map(async (address) => {
        const reply = await transport.call(address, routing.status, {}, RPC_TIMEOUT_MS).catch(() =>
          undefined
        );
        return [address, reply?.tls as TlsMode | undefined] as const;
      })),
    );
  }
}
