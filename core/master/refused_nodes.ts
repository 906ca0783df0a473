/** Keeps the master's refusals of nodes in the status. A refused node stops, and so cannot report that itself. */

import type { Address, World } from "../platform/ports.ts";
import { Trouble } from "../platform/troubles.ts";
import { membersOf, type NodeRef, type Ring, sameRef } from "../ring/ring.ts";

/** The most refusals that are kept. A pod may come back at a new address each time. */
const REFUSALS_MAX = 8;

/** The latest refusals, one for each address. */
export class RefusedNodes {
  /** The refusals by address, oldest first. */
  readonly #all = new Map<Address, Trouble>();

  constructor(private readonly world: Pick<World, "clock" | "log">) {}

  refused(address: Address, reason: string): void {
    this.#forget(address);
    if (this.#all.size === REFUSALS_MAX) this.#forget(this.#all.keys().next().value!);
    const trouble = new Trouble(this.world, "refused-node");
    trouble.report(`${address}: ${reason}`);
    this.#all.set(address, trouble);
  }

  /** Ends the refusal of each address at which the ring now lists a registered process. */
  review(ring: Ring, registered: readonly { readonly address: Address; readonly ref: NodeRef }[]): void {
    for (const { address, ref } of registered.filter(({ address }) => this.#all.has(address))) {
      const isListed = membersOf(ring).some((member) =>
        member.address === address && sameRef(member.ref, ref)
      );
      if (isListed) this.#forget(address);
    }
  }

  stop(): void {
    for (const address of this.#all.keys()) this.#forget(address);
  }

  #forget(address: Address): void {
    this.#all.get(address)?.clear();
    this.#all.delete(address);
  }
}
