/** How long other nodes have been asked in vain. All waits of a process for a missing node share this, and so overlap. */

import type { OwnTime } from "./own_time.ts";

/** What is known of one node. All times are {@link OwnTime}, so the pauses of this process count for nothing. */
interface Contact {
  /** When the first call began that has got no answer at all, from the node or from anybody at its address. */
  silentSinceMs: number | undefined;
  /** When the latest call in that silence failed. Later time does not count, since the node may not have been asked. */
  failedMs: number;
  /** When anybody at its address last answered, and when the node itself did. */
  answeredMs: number;
  heardMs: number;
}

/** A wait for nodes that are missing. */
export interface Wait {
  isOverFor(nodeId: string): boolean;
}

/** The silences of other nodes, by node ID. An answer of any incarnation counts. */
export class Silences {
  readonly #contacts = new Map<string, Contact>();
  /** When a node last answered for the first time. */
  #arrivalMs = -Infinity;

  constructor(private readonly time: Pick<OwnTime, "nowMs">) {}

  /** Notes that a call to the node, which began at `askedMs`, has got no answer. The caller goes on asking. */
  unanswered(nodeId: string, askedMs: number): void {
    const contact = this.#contactOf(nodeId);
    contact.silentSinceMs ??= Math.max(askedMs, contact.answeredMs);
    contact.failedMs = this.time.nowMs();
  }

  /** Notes a sign of life from the node itself. */
  heard(nodeId: string): void {
    const contact = this.#contactOf(nodeId);
    const nowMs = this.time.nowMs();
    if (contact.heardMs === -Infinity) this.#arrivalMs = nowMs;
    contact.heardMs = nowMs;
    this.answeredFor(nodeId);
  }

  /** Notes an answer from the node's address that may not be the node's: a refusal, or the reply of another node. */
  answeredFor(nodeId: string): void {
    const contact = this.#contactOf(nodeId);
    contact.silentSinceMs = undefined;
    contact.answeredMs = this.time.nowMs();
  }

  /** Forgets all other nodes than these, which are no longer asked. */
  keepOnly(nodeIds: readonly string[]): void {
    for (const id of this.#contacts.keys()) if (!nodeIds.includes(id)) this.#contacts.delete(id);
  }

  /** For how long the node has been asked, without any answer. */
  silentMs(nodeId: string): number {
    const contact = this.#contacts.get(nodeId);
    return contact?.silentSinceMs === undefined ? 0 : contact.failedMs - contact.silentSinceMs;
  }

  /** The time since a node last answered for the first time; Infinity if none has. */
  get sinceArrivalMs(): number {
    return this.time.nowMs() - this.#arrivalMs;
  }

  /**
   * Begins a wait, during which the caller asks the nodes itself. A node's silence so far counts towards it, and each
   * sign of life from the node restarts it. If somebody else answers at its address, only the earlier time is void:
   * that may be a replacement on an empty disk, which would answer for ever.
   */
  begin(waitMs: number): Wait {
    const startMs = this.time.nowMs();
    return {
      isOverFor: (nodeId) => {
        const sinceMs = Math.max(startMs, this.#contacts.get(nodeId)?.heardMs ?? startMs);
        return Math.max(this.silentMs(nodeId), this.time.nowMs() - sinceMs) >= waitMs;
      },
    };
  }

  #contactOf(nodeId: string): Contact {
    const contact = this.#contacts.get(nodeId) ??
      { silentSinceMs: undefined, failedMs: -Infinity, answeredMs: -Infinity, heardMs: -Infinity };
    this.#contacts.set(nodeId, contact);
    return contact;
  }
}
