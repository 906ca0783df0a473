/** A simulated single-slot cluster with one standby, whose buffers are tiny and whose clients never rest. */

import { assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import type { EngineLimits } from "../../../core/storage/options.ts";
import type { ReplicateBatch } from "../../../proto/gen/kv/v1/cluster.ts";
import { Stage } from "../../sim/stories/stage.ts";

export const VALUE = "v".repeat(4000);
export const KEYS = 200;

const SMALL = {
  msn: 1,
  recentBytesMax: 16 << 10,
  spoolMemoryBytesMax: 0,
  segmentBytes: 256 << 10,
  checkpointBytes: 4 << 20,
  reserveBytes: 8 << 20,
  transferBytesPerSecond: 400_000,
};

export class BusySlot {
  readonly stage: Stage;
  /** What the owner has sent. */
  readonly snapshots = { begun: 0, parts: 0, ended: 0 };
  written = 0;
  #writing: Promise<unknown> | undefined;

  private constructor(config: Partial<Config & EngineLimits>) {
    const shape = { masters: 1, dataNodes: 1, standbys: 1, config: { ...SMALL, ...config } };
    this.stage = new Stage({ name: "busy slot", about: "", ...shape, script: () => Promise.resolve() });
    this.stage.cluster.network.onMessage = ({ path, reply, message }) => {
      const part = path.endsWith("/Replicate") && !reply ? (message as ReplicateBatch).part : undefined;
      if (part === undefined) return;
      this.snapshots.parts++;
      if (part.begin !== undefined) this.snapshots.begun++;
      if (part.end !== undefined) this.snapshots.ended++;
    };
  }

  /** The owner has the keys `k0` and up. The standby has not started. */
  static async filled(config: Partial<Config & EngineLimits> = {}): Promise<BusySlot> {
    const slot = new BusySlot(config);
    const { stage, standby } = slot;
    stage.start(...stage.cluster.names.filter((name) => name !== standby.name));
    await stage.until("the slot has an owner", () => stage.inSync(0).length === 1);
    await slot.run(slot.client.putMany(Array.from({ length: KEYS }, (_, i) => [`k${i}`, VALUE])));
    return slot;
  }

  get owner() {
    return this.stage.cluster.dataNodes[0]!;
  }

  get standby() {
    return this.stage.cluster.standbys[0]!;
  }

  get client() {
    return this.stage.cluster.clients[0]!.program!.client;
  }

  get spoolBytes(): number {
    return this.owner.program!.storage.spool.bytes;
  }

  /** Advances the simulation until the promise settles. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    work.then(() => isDone = true, () => isDone = true);
    await this.stage.until("the call returns", () => isDone, 60_000);
    return await work;
  }

  /** Overwrites some of the keys, until {@link finish}. */
  write(pauseMs = 10): void {
    const clock = this.stage.cluster.clients[0]!.clock!;
    this.#writing = (async () => {
      do {
        await this.client.put(`k${this.written++ % 50}`, VALUE + this.written);
        await clock.sleep(pauseMs);
      } while (this.#writing !== undefined);
    })();
    this.#writing.catch(() => {});
  }

  inSync(members: number): Promise<void> {
    return this.stage.until(`${members} replicas are in sync`, () => this.stage.inSync(0).length === members);
  }

  /** Checks that no write has failed, that the replicas are equal, and that the spool is empty. */
  async finish(): Promise<void> {
    const writing = this.#writing;
    this.#writing = undefined;
    await this.run(Promise.resolve(writing));
    await this.stage.pass(1000);
    const [ours, theirs] = [this.owner, this.standby].map(({ program }) => program!.storage);
    assertEquals(theirs!.digestAt(0), ours!.digestAt(0));
    for (const { options: { disk, directory }, spool } of [ours!, theirs!]) {
      assertEquals(
        [spool.bytes, disk.list(`${directory}/spool`), disk.list(`${directory}/incoming`)],
        [0, [], []],
      );
    }
    assertEquals(this.stage.cluster.violations, []);
  }
}
