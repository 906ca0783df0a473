/** Whether a load balancer should send clients to a front end, and whether that front end reaches an owner. */

import type { Accounts } from "../accounts.ts";
import { UnreachableError } from "../../platform/errors.ts";
import type { Address, Log, Transport } from "../../platform/ports.ts";
import { membersOf, ownerAddress } from "../../ring/ring.ts";
import { health } from "../../rpc/server_messages.ts";
import { HealthCheckResponse_ServingStatus as ServingStatus } from "../../../proto/gen/grpc/health/v1/health.ts";

const RING_TIMEOUT_MS = 200;
const CHECK_TIMEOUT_MS = 2000;

/**
 * A front end is ready while it reaches a node that is ready. One is enough: if some slots are unavailable, no other front
 * end does better. With TLS only users may read the ring, so until one has logged in, `servers` stand in for the nodes.
 */
export class Readiness {
  /** The readiness check in progress. Concurrent probes share it, because anybody can send them without a token. */
  #checking: Promise<boolean> | undefined;
  /** The owner that has answered last. It is asked first, so that a probe is usually one call. */
  #lastOwner: Address | undefined;
  /** Whether a wrong port or a mismatch of TLS is worth logging. That ends once an owner has answered. */
  #mayBeMisdirected = true;
  /** The mismatches that are logged. A later connection may tell more than the first, so there can be several. */
  readonly #logged = new Set<string>();

  /** Creates the check. `transport` needs no identity, and is closed with this object. */
  constructor(
    private readonly accounts: Pick<Accounts, "ring">,
    private readonly servers: readonly Address[],
    private readonly transport: Transport,
    private readonly log: Log,
  ) {}

  check(): Promise<boolean> {
    return this.#checking ??= this.#reachAny().then(() => true, () => false).finally(() => {
      this.#checking = undefined;
    });
  }

  /**
   * Resolves with whether an owner is ready. Unlike `check`, it does not count a standby, which is ready even while
   * nobody serves the keys.
   */
  async reachesOwner(): Promise<boolean> {
    try {
      await this.#reachOwner();
      this.#mayBeMisdirected = false;
      return true;
    } catch (error) {
      if (this.#mayBeMisdirected) this.#warnOfMismatch(error);
      return false;
    }
  }

  close(): void {
    this.transport.close();
  }

  /** Logs a failure that only another address, or other TLS settings, can cure. */
  #warnOfMismatch(error: unknown): void {
    const causes: unknown[] = error instanceof AggregateError ? error.errors : [(error as Error).cause];
    const mismatch = causes.filter((cause) => cause instanceof UnreachableError)
      .find(({ isTlsMismatch, isWrongPort }) => isTlsMismatch || isWrongPort);
    if (mismatch === undefined || this.#logged.has(mismatch.message)) return;
    this.#logged.add(mismatch.message);
    this.log("warn", mismatch.message, {});
  }

  async #reachAny(): Promise<void> {
    const ring = await this.accounts.ring(RING_TIMEOUT_MS);
    const addresses = ring === undefined ? this.servers : membersOf(ring).map(({ address }) => address);
    await this.#firstReady(addresses);
  }

  async #reachOwner(): Promise<void> {
    const ring = await this.accounts.ring(RING_TIMEOUT_MS);
    const owners = new Set(
      ring === undefined ? this.servers : ring.slots.flatMap((_, slot) => ownerAddress(ring, slot) ?? []),
    );
    const last = this.#lastOwner;
    this.#lastOwner = undefined;
    this.#lastOwner = await this.#firstReady(last !== undefined && owners.has(last) ? [last] : [...owners]);
  }

  /** Resolves with the first of these servers that reports itself ready. Rejects if none does. */
  #firstReady(addresses: readonly Address[]): Promise<Address> {
    return Promise.any(addresses.map(async (address) => {
      const { status } = await this.transport.call(address, health.check, { service: "" }, CHECK_TIMEOUT_MS);
      if (status !== ServingStatus.SERVING) throw new Error(`${address} is not ready`);
      return address;
    }));
  }
}
