/** The setting `notify-keyspace-events` of one front end. It applies to that front end's subscribers, for all keys. */

import { CommandError } from "../keyspace/redis/reply.ts";
import type { Cancel } from "../platform/ports.ts";

/** The classes that `A` stands for. */
const ALL = "g$lshzxetd";
/** In the order in which Redis prints them. */
const LETTERS = `${ALL}nKEm`;

export function isEventClasses(text: string): boolean {
  return [...text].every((letter) => `A${LETTERS}`.includes(letter));
}

/** Shared by the routers of all users. */
export class KeyspaceEvents {
  /** Each letter once, with `A` spelled out. */
  letters = "";
  readonly #listeners = new Set<() => Promise<void>>();

  /** As CONFIG GET reports it. */
  get text(): string {
    return this.letters.replace(ALL, "A");
  }

  /** Resolves when the owners know. Throws `CommandError` at once for an unknown letter. */
  set(text: string): Promise<void> {
    const given = text.replaceAll("A", () => ALL);
    if (!isEventClasses(text)) {
      throw new CommandError(
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - " +
          "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
      );
    }
    this.letters = [...LETTERS].filter((letter) => given.includes(letter)).join("");
    return Promise.all([...this.#listeners].map((listener) => listener())).then(() => {});
  }

  /** The listener resolves when its owners have the new value. */
  onChange(listener: () => Promise<void>): Cancel {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
