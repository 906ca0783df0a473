/** The rows that one run has written, private until the run appends them as a record. */

import { type Effect, rowName } from "../keyspace/rows.ts";
import { bytesOf } from "./slot.ts";

interface Written {
  readonly slot: number;
  readonly effect: Effect;
}

/** One command can be rolled back: the one since the last {@link Overlay.savepoint}. */
export class Overlay {
  /** About what the rows take in a record. */
  bytes = 0;
  readonly #rows = new Map<string, Written>();
  #undo: (readonly [id: string, before: Written | undefined])[] = [];
  #savedBytes = 0;

  get size(): number {
    return this.#rows.size;
  }

  get(slot: number, space: number, key: string): Effect | undefined {
    return this.#rows.size === 0 ? undefined : this.#rows.get(idOf(slot, space, key))?.effect;
  }

  set(slot: number, effect: Effect): void {
    const id = idOf(slot, effect.space, effect.key);
    const before = this.#rows.get(id);
    this.#undo.push([id, before]);
    this.#rows.set(id, { slot, effect });
    this.bytes += bytesOf(effect) - (before === undefined ? 0 : bytesOf(before.effect));
  }

  savepoint(): void {
    this.#undo = [];
    this.#savedBytes = this.bytes;
  }

  rollBack(): void {
    for (const [id, before] of this.#undo.reverse()) {
      if (before === undefined) this.#rows.delete(id);
      else this.#rows.set(id, before);
    }
    this.#undo = [];
    this.bytes = this.#savedBytes;
  }

  /** The net effects, on all slots. */
  effects(): Iterable<Effect> {
    return this.#rows.values().map(({ effect }) => effect);
  }

  bySlot(): Map<number, Effect[]> {
    const bySlot = new Map<number, Effect[]>();
    for (const { slot, effect } of this.#rows.values()) {
      (bySlot.get(slot) ?? bySlot.set(slot, []).get(slot)!).push(effect);
    }
    return bySlot;
  }
}

function idOf(slot: number, space: number, key: string): string {
  return String.fromCharCode(slot) + rowName(space, key);
}
