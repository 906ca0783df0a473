/** Keeps messages in order while the patterns of one of them take too long to match for one turn. */

import { Pacer, SLICE_MS } from "../../platform/pacer.ts";
import type { Clock } from "../../platform/ports.ts";
import type { PatternSearch } from "./pattern_index.ts";

/** The fuel for matching that each message has by itself. Ordinary patterns need less, so their messages never wait. */
const OWN_FUEL = 10;
/** The fuel beyond that, which the messages of one turn share. */
const TURN_FUEL = 5000;
const STEP_FUEL = 500;
/**
 * When the waiting deliveries take this much memory, writes are slowed down, and a pattern that takes more than one step
 * by itself is given up.
 */
const CROWDED_BYTES = 4 << 20;
/** Once a message has cost this much, patterns that take far more than ordinary ones count as costly too. */
const MESSAGE_FUEL = 20_000;
const ORDINARY_PATTERN_FUEL = 5;
/** When the waiting deliveries take this much memory, the oldest must go at once. */
const WAITING_BYTES_MAX = 16 << 20;
/** What a waiting delivery takes in memory, besides its texts. */
const DELIVERY_BYTES = 512;

/** The sending of one message. */
export interface Delivery {
  /** Finds the patterns that match its channel, if any could. */
  readonly search?: PatternSearch | undefined;
  /** The size of its channel and payload. */
  readonly bytes: number;
  /**
   * Sends it to the subscribers of its channel, and of the patterns that the search has found. Those of the patterns
   * that it has skipped get a gap.
   */
  send(): void;
}

/** Sends each message at once if it can, and otherwise in slices. */
export class Deliveries {
  /** The deliveries that wait, oldest first. The search of the first one may have begun. */
  readonly #waiting = new Set<Delivery>();
  #waitingBytes = 0;
  #isWorking = false;
  /** What is left of `TURN_FUEL`. */
  #turnFuel = TURN_FUEL;

  constructor(private readonly clock: Clock) {}

  /** Whether some messages have committed, and are not sent yet. */
  get isBehind(): boolean {
    return this.#waiting.size > 0;
  }

  /** Whether so many messages wait that their publishers should slow down. */
  get isCrowded(): boolean {
    return this.#waitingBytes > CROWDED_BYTES;
  }

  add(delivery: Delivery): void {
    if (!this.isBehind && this.#endsNow(delivery.search)) return delivery.send();
    this.#makeRoom();
    this.#waiting.add(delivery);
    this.#waitingBytes += DELIVERY_BYTES + delivery.bytes;
    if (!this.#isWorking) void this.#work();
  }

  #endsNow(search: PatternSearch | undefined): boolean {
    if (search === undefined) return true;
    search.advance(OWN_FUEL);
    if (search.isDone || this.#turnFuel <= 0) return search.isDone;
    if (this.#turnFuel === TURN_FUEL) this.clock.afterTurn(() => this.#turnFuel = TURN_FUEL);
    this.#turnFuel -= Math.max(1, search.advance(this.#turnFuel));
    return search.isDone;
  }

  /** Sends the oldest messages if too many wait. That holds their publishers up, as without a queue. */
  #makeRoom(): void {
    for (const delivery of this.#waiting) {
      if (this.#waitingBytes <= WAITING_BYTES_MAX) return;
      while (delivery.search?.isDone === false) this.#step(delivery.search);
      this.#send(delivery);
    }
  }

  #step(search: PatternSearch): void {
    const patternFuelMax = search.fuel > MESSAGE_FUEL ? ORDINARY_PATTERN_FUEL : STEP_FUEL;
    search.advance(STEP_FUEL, this.isCrowded ? patternFuelMax : Infinity);
  }

  #send(delivery: Delivery): void {
    this.#waiting.delete(delivery);
    this.#waitingBytes -= DELIVERY_BYTES + delivery.bytes;
    delivery.send();
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    const pacer = new Pacer(this.clock, SLICE_MS);
    await pacer.pause();
    for (const delivery of this.#waiting) {
      const { search } = delivery;
      while (search?.isDone === false && this.#waiting.has(delivery)) {
        this.#step(search);
        if (pacer.isDue) await pacer.pause();
      }
      if (this.#waiting.has(delivery)) this.#send(delivery);
      if (pacer.isDue) await pacer.pause();
    }
    this.#isWorking = false;
  }
}
