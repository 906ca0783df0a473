/** The setting `notify-keyspace-events` of one front end. It applies to that front end's subscribers, for all keys. */

import type { Cancel } from "../../platform/ports.ts";
import { ALL_CLASSES, lettersOf } from "../../ring/keyspace_events.ts";
import type { Ring } from "../../ring/ring.ts";

/** Shared by the routers of all users. */
export class KeyspaceEvents {
  /** Each letter once, with `A` spelled out. */
  letters = "";
  readonly #listeners = new Set<() => Promise<void>>();
  /** The newest that any router has seen. */
  #ring: Ring | undefined;
  #wasSet = false;

  /** Takes over a change in the ring. A value that the front end was started with outranks the first ring. */
  adopt(ring: Ring): void {
    const before = this.#ring;
    const { version, keyspaceEvents } = ring;
    if (before !== undefined && version <= before.version) return;
    this.#ring = ring;
    const isNew = before === undefined ? !this.#wasSet : keyspaceEvents !== before.keyspaceEvents;
    if (isNew && keyspaceEvents !== undefined) void this.set(lettersOf(keyspaceEvents));
  }

  /** As CONFIG GET reports it. */
  get text(): string {
    return this.letters.replace(ALL_CLASSES, "A");
  }

  /** Resolves when the owners know. */
  set(text: string): Promise<void> {
    this.letters = lettersOf(text);
    this.#wasSet = true;
    return Promise.all([...this.#listeners].map((listener) => listener())).then(() => {});
  }

  /** The listener resolves when its owners have the new value. */
  onChange(listener: () => Promise<void>): Cancel {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
