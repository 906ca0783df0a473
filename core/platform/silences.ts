/** How long other nodes have been asked in vain. All waits of a process for a missing node share this, and so overlap. */

import type { OwnTime } from "./own_time.ts";

/**
 * If nobody answers for longer than this, the process may itself be cut off, and that time is no silence of the others.
 * A node that reaches anybody gets an answer about twice a second.
 */
const ISOLATED_MS = 1500;

/** What is known of one node. All times are {@link OwnTime}, so the pauses of this process count for nothing. */
interface Contact {
  /**
   * When the first call began that has got no answer at all, from the node or from anybody at its address. It moves
   * forward by the time for which this process has been isolated since.
   */
  silentSinceMs: number | undefined;
  /** When the latest call in that silence failed. Later time does not count, since the node may not have been asked. */
  failedMs: number;
  /** When anybody at its address last answered. */
  answeredMs: number;
  /** When the last answer came that was the node's own, or may have been. */
  aliveMs: number;
  /** Whether the node itself has ever answered. */
  hasArrived: boolean;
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
  /** When anybody last answered. Later silence does not count yet, since this process may be isolated. */
  #reachedMs = -Infinity;

  constructor(private readonly time: Pick<OwnTime, "nowMs">) {}

  /** Notes that a call to the node, which began at `askedMs`, has got no answer. The caller goes on asking. */
  unanswered(nodeId: string, askedMs: number): void {
    const contact = this.#contactOf(nodeId);
    contact.silentSinceMs ??= Math.max(askedMs, contact.answeredMs);
    contact.failedMs = this.time.nowMs();
  }

  /** Notes a sign of life from the node itself, to this process or to a third node. */
  heard(nodeId: string): void {
    const contact = this.#contactOf(nodeId);
    if (!contact.hasArrived) this.#arrivalMs = this.time.nowMs();
    contact.hasArrived = true;
    this.mayHaveHeard(nodeId);
  }

  /** Notes an answer from the node's address that does not tell whose it is: a refusal of TLS, or of the login. */
  mayHaveHeard(nodeId: string): void {
    this.#contactOf(nodeId).aliveMs = this.time.nowMs();
    this.answeredFor(nodeId);
  }

  /** Notes any answer from the node's address, such as that of another node or another program. */
  answeredFor(nodeId: string): void {
    const nowMs = this.time.nowMs();
    if (nowMs - this.#reachedMs > ISOLATED_MS) this.#skipIsolation(nowMs);
    this.#reachedMs = nowMs;
    const contact = this.#contactOf(nodeId);
    contact.silentSinceMs = undefined;
    contact.answeredMs = nowMs;
  }

  /** Lets each silence go on from the length that it had when anybody last answered. */
  #skipIsolation(nowMs: number): void {
    for (const [id, contact] of this.#contacts) {
      if (contact.silentSinceMs === undefined) continue;
      contact.silentSinceMs = nowMs - this.silentMs(id);
      contact.failedMs = nowMs;
    }
  }

  /** Forgets all other nodes than these, which are no longer asked. */
  keepOnly(nodeIds: readonly string[]): void {
    for (const id of this.#contacts.keys()) if (!nodeIds.includes(id)) this.#contacts.delete(id);
  }

  /** For how long the node has been asked without any answer, while somebody else answered. */
  silentMs(nodeId: string): number {
    const contact = this.#contacts.get(nodeId);
    if (contact?.silentSinceMs === undefined) return 0;
    return Math.max(0, Math.min(contact.failedMs, this.#reachedMs) - contact.silentSinceMs);
  }

  /** The time since a node last answered for the first time; Infinity if none has. */
  get sinceArrivalMs(): number {
    return this.time.nowMs() - this.#arrivalMs;
  }

  /**
   * Begins a wait, during which the caller asks the nodes itself. A node's silence so far counts towards it, and each
   * answer that may be the node's restarts it. If somebody else answers at its address, only the earlier time is void:
   * that may be a replacement on an empty disk, which would answer for ever. The time since the wait began counts even
   * if nobody answers, since there may be no third node.
   */
  begin(waitMs: number): Wait {
    const startMs = this.time.nowMs();
    return {
      isOverFor: (nodeId) => {
        const sinceMs = Math.max(startMs, this.#contacts.get(nodeId)?.aliveMs ?? startMs);
        return Math.max(this.silentMs(nodeId), this.time.nowMs() - sinceMs) >= waitMs;
      },
    };
  }

  #contactOf(nodeId: string): Contact {
    const contact = this.#contacts.get(nodeId) ?? {
      silentSinceMs: undefined,
      failedMs: -Infinity,
      answeredMs: -Infinity,
      aliveMs: -Infinity,
      hasArrived: false,
    };
    this.#contacts.set(nodeId, contact);
    return contact;
  }
}
