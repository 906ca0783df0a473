/** Fetches corrupt values from other replicas. */

import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { spaceNumber, spaceWithNumber } from "../platform/spaces.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import type { Ownership } from "./ownership.ts";
import { followersOf, placementOf } from "../ring/placement.ts";
import { addressOf, checkMeant, type NodeRef, type Ring } from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Engine } from "../storage/engine.ts";
import type { CorruptRow } from "../storage/entries/corrupt_row.ts";
import type { FetchRowReply, FetchRowRequest } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * The delay between rounds of asking for corrupt rows. It is long enough for a follower to apply what the owner had
 * committed.
 */
const RETRY_MS = 500;

interface MenderParts extends Pick<World, "clock" | "log" | "transport"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "ring" | "onRing">;
}

/**
 * Asks other replicas for corrupt rows, in rounds, as long as any row is corrupt. A row counts as lost after two
 * rounds, or if there is nobody to ask.
 */
export class Mender {
  readonly #askedInVain = new WeakSet<CorruptRow>();
  /** Cancels the timer of the next round. It is defined while a round is due or running. */
  #cancel: Cancel | undefined;
  #isStopped = false;

  constructor(private readonly parts: MenderParts) {
    parts.engine.mending.onCorrupt(() => this.#schedule(0));
    parts.ownership.onRing(() => this.#schedule(0));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  answer({ node, slot, space, key, version }: FetchRowRequest): FetchRowReply {
    const { self, engine } = this.parts;
    checkMeant(node, self);
    if (slot >= engine.options.settings.msn) throw new KvError("invalid", `there is no slot ${slot}`);
    return {
      record: engine.mending.record(slot, { space: spaceWithNumber(space), key: readBinary(key), version }) ??
        new Uint8Array(0),
    };
  }

  #schedule(afterMs: number): void {
    const { clock, engine, ownership: { ring } } = this.parts;
    if (this.#isStopped || this.#cancel !== undefined || ring === undefined) return;
    const slots = [...ring.slots.keys()].filter((slot) => {
      const { corruptRows, damage } = engine.slot(slot);
      return corruptRows.size > 0 && damage === undefined;
    });
    if (slots.length === 0) return;
    this.#cancel = clock.after(afterMs, async () => {
      await Promise.all(slots.map((slot) => this.#mendSlot(ring, slot)));
      this.#cancel = undefined;
      this.#schedule(RETRY_MS);
    });
  }

  async #mendSlot(ring: Ring, slot: number): Promise<void> {
    const { engine, self } = this.parts;
    const { owner } = ring.slots[slot]!;
    const isOther = ({ id }: NodeRef) => id !== self.id;
    const sources = [...owner ? [owner] : [], ...followersOf(ring, slot, placementOf(ring))].filter(isOther);
    const asked = new Set(engine.slot(slot).corruptRows.values());
    for (const node of sources) await this.#fetchFrom(ring, node, slot);
    if (this.#isStopped) return;
    for (const row of engine.slot(slot).corruptRows.values().filter((each) => asked.has(each))) {
      row.isLost = sources.length === 0 || this.#askedInVain.has(row);
      this.#askedInVain.add(row);
    }
  }

  async #fetchFrom(ring: Ring, node: NodeRef, slot: number): Promise<void> {
    const { engine, log, transport } = this.parts;
    const address = addressOf(ring, node);
    if (address === undefined) return;
    let rows = 0;
    try {
      for (const row of [...engine.slot(slot).corruptRows.values()]) {
        if (this.#isStopped) return;
        const request = {
          node,
          slot,
          space: spaceNumber(row.space),
          key: bytesFromBinary(row.key),
          version: row.version,
        };
        const { record } = await transport.call(address, cluster.fetchRow, request, RPC_TIMEOUT_MS);
        if (!this.#isStopped && engine.mending.mend(slot, row, record)) rows++;
      }
    } catch (error) {
      log("debug", "a replica did not send a row", { slot, from: address, error: messageOf(error) });
    }
    if (rows === 0 || this.#isStopped) return;
    log("info", "corrupt values were mended from another replica", { slot, rows, from: address });
    engine.checkpoint().catch((error) => log("debug", "mended values are not durable yet", { error }));
  }
}
