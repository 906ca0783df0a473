/** Puts the directives `maxmemory` and `maxmemory-policy` into the ring, where they hold for the whole cluster. */

import { isOlder, overridesCluster } from "./directives.ts";
import { recordIfPossible, ringOf } from "./parts.ts";
import type { DataNode } from "../node/data_node.ts";
import { bytesFromText } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { readWhole, replaceFile } from "../platform/replace_file.ts";
import { NO_MAXMEMORY, withMaxmemory } from "../ring/maxmemory.ts";
import { ownerAddress, type Ring } from "../ring/ring.ts";
import { Trouble } from "../platform/troubles.ts";
import type { SetMaxmemoryRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Maxmemory } from "../../proto/gen/kv/v1/ring.ts";

/**
 * The name of the file that has this machine's directives, as they were when the cluster last took them or passed them
 * over.
 */
const RECORD = "declared-maxmemory";
/** How long a starting server waits for a master to store its `maxmemory` directives. */
const PATIENCE_MS = 30_000;
const POLL_MS = 500;

/** The `maxmemory` directives of a machine. One that is not given is undefined. */
export interface DeclaredMaxmemory extends Pick<SetMaxmemoryRequest, "bytes" | "policy"> {
  /** When a file with one of the directives was last written. */
  readonly editedAtMs?: number | undefined;
}

export interface DirectiveParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly node: Pick<DataNode, "ring" | "address">;
  readonly directory: string;
  readonly isAlone: boolean;
  readonly set: (change: SetMaxmemoryRequest) => Promise<unknown>;
}

/**
 * Applies a machine's `maxmemory` directives to the cluster. A standalone server does so at each start, as Redis does.
 * One of several follows `directives.ts`, and acts only once it is the primary. So the restart of a follower changes
 * nothing, and a rolling restart does.
 */
export class MaxmemoryDirectives {
  #isStopped = false;

  constructor(private readonly declared: DeclaredMaxmemory, private readonly parts: DirectiveParts) {}

  /**
   * Applies the directives, or waits in the background to become the primary. Resolves when the server may serve, with
   * a function that stops that wait.
   */
  async start(): Promise<() => Promise<void>> {
    const { isAlone, log } = this.parts;
    const failure = new Trouble(this.parts, "maxmemory-directives");
    const ring = this.#ring;
    const change = sparingRaise(isAlone ? this.#all(ring) : this.#edited(ring), ring.maxmemory);
    if (withMaxmemory(ring, change) === ring) {
      await this.#record();
      if (!isAlone) this.#warnIfPassedOver(ring);
    } else if (isAlone || this.#isPrimary) await this.#apply(change);
    else {
      log(
        "info",
        "the maxmemory directives take effect when this machine becomes the primary; CONFIG SET acts at once",
      );
      this.#applyAsPrimary(change, ring.maxmemory).catch(async (error) => {
        failure.report(error);
        while (!this.#isStopped && this.#isStill(ring.maxmemory)) await this.parts.clock.sleep(POLL_MS);
        failure.clear();
      });
    }
    return () => {
      this.#isStopped = true;
      failure.clear();
      return Promise.resolve();
    };
  }

  get #ring(): Ring {
    return ringOf(this.parts);
  }

  get #isPrimary(): boolean {
    return ownerAddress(this.#ring, 0) === this.parts.node.address;
  }

  get #isConfigured(): boolean {
    return this.declared.bytes !== undefined || this.declared.policy !== undefined;
  }

  /**
   * Returns the request that applies both `maxmemory` and its policy from the directives. Without such directives, a
   * limit from CONFIG SET stays, but one that came from earlier directives is removed, so that nothing is evicted
   * unasked.
   */
  #all({ maxmemory }: Ring): SetMaxmemoryRequest {
    if (!this.#isConfigured && !maxmemory?.isConfigured) return {};
    const { bytes = NO_MAXMEMORY.bytes, policy = NO_MAXMEMORY.policy } = this.declared;
    return { bytes, policy, isConfigured: this.#isConfigured };
  }

  #edited(ring: Ring): SetMaxmemoryRequest {
    const before = this.#recorded();
    const directives = textOf(this.declared);
    const overrides = overridesCluster({
      hasRecord: before !== undefined,
      isEdited: before === undefined || textOf(before) !== directives,
      isSpent: ring.maxmemory?.directives === directives,
      isOvertaken: isOlder(this.declared.editedAtMs, ring.maxmemory?.setAtMs),
      wasEverSet: ring.maxmemory !== undefined,
    });
    const all = this.#all(ring);
    if (!overrides || all.isConfigured === undefined) return {};
    if (before === undefined) return { ...all, directives };
    const bytes = before.bytes === this.declared.bytes ? undefined : all.bytes;
    const policy = before.policy === this.declared.policy ? undefined : all.policy;
    return { ...all, bytes, policy, directives };
  }

  /**
   * Applies the change once this machine is the primary. A change that the cluster gets meanwhile is newer, and voids
   * this one.
   */
  async #applyAsPrimary(change: SetMaxmemoryRequest, atStart: Maxmemory | undefined): Promise<void> {
    for (; !this.#isStopped; await this.parts.clock.sleep(POLL_MS)) {
      if (!this.#isStill(atStart)) return await this.#record();
      if (this.#isPrimary) return await this.#apply(change);
    }
  }

  /** Whether the cluster's setting is still this one. */
  #isStill(before: Maxmemory | undefined): boolean {
    return JSON.stringify(this.#ring.maxmemory) === JSON.stringify(before);
  }

  async #apply(change: SetMaxmemoryRequest): Promise<void> {
    const { clock } = this.parts;
    for (const untilMs = clock.monotonicMs() + PATIENCE_MS;;) {
      try {
        await this.parts.set(change);
        return await this.#record();
      } catch (error) {
        if (!(error instanceof KvError) || clock.monotonicMs() >= untilMs || this.#isStopped) throw error;
      }
      await clock.sleep(POLL_MS);
    }
  }

  #warnIfPassedOver(ring: Ring): void {
    if (withMaxmemory(ring, sparingRaise(this.declared, ring.maxmemory)) === ring) return;
    const { bytes, policy } = ring.maxmemory ?? NO_MAXMEMORY;
    const text =
      "the cluster keeps its own maxmemory and policy, unlike this machine's directives. CONFIG SET changes them";
    this.parts.log("warn", text, { bytes, policy });
  }

  /** Reads the directives of the last start. Returns undefined if the file is missing or damaged. */
  #recorded(): DeclaredMaxmemory | undefined {
    const { disk, directory } = this.parts;
    const text = new TextDecoder().decode(readWhole(disk, `${directory}/${RECORD}`));
    const [, bytes, policy] = /^bytes=(\d*) policy=(\S*)\n$/.exec(text) ?? [];
    if (bytes === undefined) return undefined;
    return { bytes: bytes === "" ? undefined : Number(bytes), policy: policy || undefined };
  }

  async #record(): Promise<void> {
    const before = this.#recorded();
    const text = textOf(this.declared);
    if (before !== undefined && textOf(before) === text) return;
    const { disk, directory } = this.parts;
    await recordIfPossible(
      this.parts,
      () => replaceFile(disk, directory, RECORD, [bytesFromText(`${text}\n`)]),
    );
  }
}

function textOf({ bytes, policy }: DeclaredMaxmemory): string {
  return `bytes=${bytes ?? ""} policy=${policy ?? ""}`;
}

/**
 * Drops the new `maxmemory` from a change if it would undo kv's own raise of that limit, which made room for imported
 * or restored data. The new value stays if it is above the raised limit, or below the original one.
 */
function sparingRaise(
  change: SetMaxmemoryRequest,
  { bytes, raisedFrom }: Maxmemory = NO_MAXMEMORY,
): SetMaxmemoryRequest {
  if (change.bytes === undefined || raisedFrom === undefined) return change;
  return raisedFrom <= change.bytes && change.bytes <= bytes ? { ...change, bytes: undefined } : change;
}
