/** Numbers the different values that an aggregation meets, outside the JavaScript heap. */

import { Arena } from "../index/arena.ts";
import { Dictionary } from "../index/dictionary.ts";
import { type Fuel, refuse } from "../words.ts";

const BYTES_PER_FUEL = 64;

/** Gives each result of `identityOf` a number, from 0 on, in the order in which they are first seen. */
export class Identities {
  readonly #arena = new Arena();
  readonly #dictionary = new Dictionary(this.#arena);

  constructor(private readonly fuel: Fuel) {}

  get size(): number {
    return this.#dictionary.size;
  }

  /** Returns the identity's number, after giving it the next one if it had none. */
  numberOf(identity: string): number {
    if (this.#arena.isFull) refuse("the different values of an aggregation take over 6 GiB; narrow it");
    this.fuel.spend(identity.length / BYTES_PER_FUEL);
    return this.#dictionary.intern(identity) - 1;
  }

  at(number: number): string {
    const identity = this.#dictionary.texts.get(number + 1);
    this.fuel.spend(identity.length / BYTES_PER_FUEL);
    return identity;
  }
}
