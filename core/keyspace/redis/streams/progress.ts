/**
 * How far a group has got: `entries-read` and `lag`. Both count entries that may have been deleted since, so ranks do not give
 * them. They are unknown in the same cases as in Redis 7.0.
 */

import type { Group } from "./group.ts";
import { type Id, ID_MIN } from "./ids.ts";
import type { Stream } from "./stream.ts";

/** For a stream whose entries do not change meanwhile. */
export class Progress {
  readonly #firstId: Id;
  /** The last ID that XDEL has deleted behind the first entry. */
  readonly #lastGap: Id | undefined;

  constructor(private readonly stream: Stream) {
    const { length, maxDeletedId } = stream;
    this.#firstId = stream.firstId;
    this.#lastGap = length > 0 && maxDeletedId !== ID_MIN && maxDeletedId >= this.#firstId
      ? maxDeletedId
      : undefined;
  }

  /** Moves the group on to its next entry. */
  advance(group: Group, id: Id): void {
    const counted = this.#trustedCount(group, id);
    if (counted !== null) group.entriesRead = counted + 1n;
    else if (this.stream.added !== 0n) group.entriesRead = this.#addedUpTo(id);
    group.lastId = id;
  }

  /** The number of entries that have been added and not yet delivered; null if that is unknown. */
  lag(group: Group): bigint | null {
    const { added } = this.stream;
    if (added === 0n) return 0n;
    const read = this.#trustedCount(group, group.lastId) ?? this.#addedUpTo(group.lastId);
    return read === null ? null : BigInt.asIntN(64, added - read);
  }

  /** The group's own count holds while no gap lies ahead of it. */
  #trustedCount({ entriesRead }: Group, at: Id): bigint | null {
    return this.#lastGap !== undefined && this.#lastGap >= at ? null : entriesRead;
  }

  /** It is known only at the two ends of the stream. */
  #addedUpTo(id: Id): bigint | null {
    const { added, length, lastId } = this.stream;
    if (id > lastId) return null;
    if (id === lastId || length === 0) return added;
    if (id > this.#firstId || this.#lastGap !== undefined) return null;
    return added - BigInt(id === this.#firstId ? length - 1 : length);
  }
}
