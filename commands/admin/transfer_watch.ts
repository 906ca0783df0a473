/** Follows the bytes that the nodes copy to each other, and their index builds, for a command that waits until slots have moved. */

import type { Client, ClusterStatus } from "../../core/client/api.ts";

/** Only one in this many polls requests the cluster's status, because that asks every server. */
const POLLS_PER_STATUS = 10;

export class TransferWatch {
  /** The bytes that all transfers have yet to send, as last reported. */
  bytesLeft = 0;
  /** Whether a node builds search indexes for which hand-overs wait. It reports that only while it makes progress. */
  isBuilding = false;
  #bytesSent = 0;
  #hasAdvanced = false;
  #polls = 0;
  #isAsking = false;

  constructor(private readonly client: Pick<Client, "status">) {}

  /** Reports whether there was progress since the last poll. It does not wait for the status, which a dead server delays. */
  poll(): "advanced" | "still" {
    if (++this.#polls % POLLS_PER_STATUS === 0 && !this.#isAsking) void this.#ask();
    const outcome = this.#hasAdvanced ? "advanced" : "still";
    this.#hasAdvanced = false;
    return outcome;
  }

  async #ask(): Promise<void> {
    this.#isAsking = true;
    // Without a status, only the ring shows progress.
    const status = await this.client.status().catch(() => undefined);
    this.#isAsking = false;
    if (status !== undefined) this.#note(status);
  }

  #note({ servers }: ClusterStatus): void {
    const followers = servers.flatMap(({ reply }) => reply?.followers ?? []);
    const transfers = followers.flatMap(({ transfer }) => transfer ?? []);
    const bytesSent = transfers.reduce((sum, transfer) => sum + transfer.bytesSent, 0);
    this.isBuilding = servers.some(({ reply }) => (reply?.indexes?.awaitedSlots.length ?? 0) > 0);
    // The sum falls when a transfer ends, which is progress too.
    if (bytesSent !== this.#bytesSent || this.isBuilding) this.#hasAdvanced = true;
    this.#bytesSent = bytesSent;
    this.bytesLeft = transfers.reduce((sum, transfer) => sum + transfer.bytesLeft, 0);
  }
}
