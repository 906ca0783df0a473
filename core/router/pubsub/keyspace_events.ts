/** The setting `notify-keyspace-events` of one front end. It applies to that front end's subscribers, for all keys. */

import type { Client } from "../../client/api.ts";
import type { Cancel } from "../../platform/ports.ts";
import { Serial } from "../../platform/serial.ts";
import { eventsText, lettersOf } from "../../ring/keyspace_events.ts";
import type { Ring } from "../../ring/ring.ts";

/** A front end's setting `notify-keyspace-events`, which the routers of all its users share. */
export class KeyspaceEvents {
  /** The setting's flags, each letter once, with `A` spelled out. */
  letters = "";
  readonly #listeners = new Set<() => Promise<void>>();
  /** The newest ring that any router has seen. */
  #ring: Ring | undefined;
  #newestVersion = -1;
  #wasSet = false;
  /** The number of calls of `store` so far, and the outcome of the last one. */
  #storeCount = 0;
  #lastStore: Promise<void> | undefined;
  readonly #stores = new Serial();

  /**
   * Returns a callback for each new ring of one router, which takes `notify-keyspace-events` from that ring. A falling
   * version means that the cluster was rolled back, so that ring is accepted too.
   */
  follower(): (ring: Ring) => void {
    let last: Ring | undefined;
    return (ring) => {
      if (last !== undefined && ring.version <= last.version) this.#newestVersion = 0;
      last = ring;
      this.adopt(ring);
    };
  }

  /**
   * Takes `notify-keyspace-events` from the ring if it has changed there. A value that the front end was started with
   * outranks that of the first ring that it sees.
   */
  adopt(ring: Ring): void {
    const before = this.#ring;
    const { version, keyspaceEvents } = ring;
    if (version <= this.#newestVersion) return;
    this.#newestVersion = version;
    this.#ring = ring;
    const isNew = before === undefined ? !this.#wasSet : keyspaceEvents !== before.keyspaceEvents;
    if (isNew && keyspaceEvents !== undefined) void this.set(keyspaceEvents);
  }

  /** Whether the newest known ring has this value already. */
  isStored(text: string): boolean {
    const stored = this.#ring?.keyspaceEvents;
    return stored !== undefined && eventsText(lettersOf(stored)) === eventsText(lettersOf(text));
  }

  /**
   * Has the master store a value of `notify-keyspace-events` in the ring. Calls run one at a time, so that a slow one
   * cannot undo a later one. A waiting call that a later one supersedes is not sent, and has the outcome of that one.
   *
   * Resolves when the ring has taken the value, and this setting follows the ring.
   */
  store(text: string, client: Client): Promise<void> {
    const number = ++this.#storeCount;
    const sending = this.#stores.run(async () => {
      if (number < this.#storeCount) return false;
      await this.#send(text, client);
      return true;
    });
    return this.#lastStore = sending.then((isSent) => isSent ? undefined : this.#lastStore);
  }

  async #send(text: string, client: Client): Promise<void> {
    this.adopt(await client.ring());
    // The master is asked even if the value seems to hold already, since this front end may have missed a change.
    this.adopt(await client.admin.setKeyspaceEvents(text));
    // The newest ring may already hold a later change by another front end.
    void this.set(this.#ring!.keyspaceEvents ?? text);
  }

  /** The setting as CONFIG GET reports it. */
  get text(): string {
    return eventsText(this.letters);
  }

  /** Changes the setting in this front end, and resolves when the owners know the new value. */
  set(text: string): Promise<void> {
    this.letters = lettersOf(text);
    this.#wasSet = true;
    return Promise.all([...this.#listeners].map((listener) => listener())).then(() => {});
  }

  /** Registers a listener for changes of the setting. It must resolve when its router's owners have the new value. */
  onChange(listener: () => Promise<void>): Cancel {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
