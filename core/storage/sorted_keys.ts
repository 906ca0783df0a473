/** Lists and counts the committed keys in byte order. */

import { KvError } from "../platform/errors.ts";
import type { Clock } from "../platform/ports.ts";
import type { KeyOrder } from "./entries/key_order.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { Sorter } from "./entries/sorter.ts";

/**
 * Ordered access to the committed keys. A slot's keys are sorted when somebody first asks for that, and are kept sorted
 * from then on.
 */
export class SortedKeys {
  readonly #sorter: Sorter;

  constructor(clock: Clock, private readonly stateOf: (slot: number) => SlotState) {
    this.#sorter = new Sorter(clock);
  }

  /** Whether the slot has its sorted index, which {@link keysFrom} needs. It loses it when its replica is replaced. */
  isOrdered(slot: number, space = 0): boolean {
    return this.stateOf(slot).orderOf(space)?.isComplete ?? false;
  }

  /**
   * Builds the slot's sorted index in the background. Slots are sorted one after the other. If `isWanted` returns false when
   * it is this slot's turn, the promise resolves and the slot stays unsorted.
   */
  order(slot: number, isWanted: () => boolean = () => true, space = 0): Promise<void> {
    return this.#sorter.sort(this.stateOf(slot), space, isWanted);
  }

  /**
   * The keys in [from, until) in byte order; "" means no bound. The iterator is valid for this turn only.
   *
   * @throws KvError `unavailable` if the slot has no sorted index
   */
  keysFrom(slot: number, from: string, until: string, space = 0): Generator<string> {
    return this.#ordered(slot, space).keysFrom(from, until);
  }

  /** The same keys as {@link keysFrom}, from the highest down. */
  keysDown(slot: number, from: string, until: string, space = 0): Generator<string> {
    return this.#ordered(slot, space).keysDown(from, until);
  }

  /**
   * Counts the slot's keys in [from, until), optionally without the tickets of lock waiters. Throws KvError
   * `unavailable` if the slot has no sorted index.
   */
  countKeys(slot: number, from: string, until: string, withoutTickets = false, space = 0): number {
    const order = this.#ordered(slot, space);
    const all = Math.max(0, order.countFrom(from) - (until === "" ? 0 : order.countFrom(until)));
    return withoutTickets ? all - order.countTickets(from, until) : all;
  }

  #ordered(slot: number, space: number): KeyOrder {
    const state = this.stateOf(slot);
    state.checkUsable();
    const order = state.orderOf(space);
    if (order?.isComplete) return order;
    throw new KvError("unavailable", "the node is still sorting its keys; try again", { slot });
  }
}
