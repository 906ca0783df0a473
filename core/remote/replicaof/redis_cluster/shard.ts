/** Keeps the hash slots of one shard of a Redis Cluster equal to its master, whichever node that is. */

import { type Checkpoints, replicationIdsOf } from "./checkpoints.ts";
import type { Definitions } from "./definitions.ts";
import { NeedsSnapshot, shardFilter } from "./filter.ts";
import type { SourceMaster, Surveyor } from "./survey.ts";
import type { CommandFilter } from "../command_log.ts";
import { type FollowerParts, mayPass, retryMsAfter } from "../retries.ts";
import { type Download, type Mirror, PsyncSession } from "../session.ts";
import {
  checkNotEmptied,
  checkSnapshot,
  keyCount,
  loadKeys,
  type Pulse,
  type Snapshot,
  writeAll,
} from "../snapshot.ts";
import type { Status } from "../status.ts";
import { addressOf, type Endpoint } from "../../endpoint.ts";
import { keysIn, type ListedKey } from "../../../bulk/listing.ts";
import type { Args } from "../../../keyspace/protocol/args.ts";
import { readBinary } from "../../../platform/bytes.ts";
import { messageOf } from "../../../platform/errors.ts";
import type { Serial } from "../../../platform/serial.ts";
import { slotOfBytes } from "../../../ring/keys.ts";
import type { ShardCheckpoint } from "../../../router/replay.ts";

/** How many of kv's keys are listed before those of the shard among them are counted or deleted. */
const PAGE_KEYS = 1000;

/** What the followers of all shards share. */
export interface SharedParts extends FollowerParts {
  /** The login and the certificates for all nodes. */
  readonly endpoint: Endpoint;
  readonly surveyor: Surveyor;
  readonly checkpoints: Checkpoints;
  readonly definitions: Definitions;
  /** Snapshots are loaded one at a time, since each load keeps kv busy, and takes memory for sorting. */
  readonly loads: Serial;
  readonly links: number;
  /** Returns the index of the shard that has the key. */
  shardOfKey(key: string): number;
}

export class ShardFollower implements Mirror {
  readonly filter: CommandFilter;
  /** How many commands of the stream have been applied. */
  commands = 0;
  readonly #status: Status;
  #session: PsyncSession | undefined;

  constructor(
    private readonly shared: SharedParts,
    private readonly index: number,
    private master: SourceMaster,
  ) {
    this.#status = shared.status.about(`master ${index + 1} of ${shared.links}`);
    this.filter = shardFilter({
      hasKey: this.#hasKey,
      definesIndexes: index === 0,
      onDefinition: () => shared.definitions.isStale = true,
    });
  }

  get checkpoint(): ShardCheckpoint {
    return this.shared.checkpoints.cluster.shards[this.index]!;
  }

  /** Follows the shard through faults of the source. Rejects at an abort, and at a fault that concerns all links. */
  async run(): Promise<never> {
    const { ports, replayer, signal } = this.shared;
    for (let problem: string | undefined;;) {
      try {
        await this.#follow(() => problem = undefined);
      } catch (error) {
        if (signal.aborted || !replayer.isSettled) throw error;
        if (error instanceof NeedsSnapshot) {
          this.#status.say(error.message);
          await this.commit({ position: undefined, state: "sync" });
          continue;
        }
        if (!mayPass(error)) throw error;
        if (problem !== messageOf(error)) this.#status.warn(`${messageOf(error)}; trying again`);
        problem = messageOf(error);
        await this.commit({ state: "connect", error: problem });
        await ports.clock.sleep(retryMsAfter(error));
      }
    }
  }

  /** Takes note of the shard's present master. A former one may be frozen, and so never close its link. */
  turnTo(master: SourceMaster): void {
    if (addressOf(master) !== addressOf(this.master)) this.disconnect(`${addressOf(master)} has taken over`);
    this.master = master;
  }

  disconnect(reason: string): void {
    this.#session?.disconnect(reason);
  }

  commit(change: Partial<ShardCheckpoint>, db?: number, calls?: readonly Args[]): Promise<string[]> {
    return this.shared.checkpoints.commitShard(this.index, { ...change, nodeId: this.master.id }, db, calls);
  }

  applied(commands: number): void {
    this.commands += commands;
  }

  load(download: Download): Promise<Snapshot> {
    return this.shared.loads.run(() => this.#load(download));
  }

  async #follow(onConnected: () => void): Promise<void> {
    const { shared, master } = this;
    shared.signal.throwIfAborted();
    const modules = await shared.surveyor.nodes.settingsOf(master);
    await shared.surveyor.checkMaster(master);
    if (addressOf(master) !== addressOf(this.master)) return;
    const endpoint = { ...shared.endpoint, host: master.host, port: master.port };
    using session = new PsyncSession({ ...shared, endpoint, mirror: this, status: this.#status });
    this.#session = session;
    await session.run(modules, onConnected);
  }

  async #load({ file, source, replicationId, pulseOf }: Download): Promise<Snapshot> {
    const { ports, replayer, checkpoints, definitions, signal } = this.shared;
    signal.throwIfAborted();
    const checking = pulseOf("checking", Infinity);
    const snapshot = await checkSnapshot(replayer.parts, file, this.#status.warn, checking, this.#hasKey);
    if (!checkpoints.cluster.hasBegun) {
      await checkpoints.begin();
      // The new keys may need the memory of the old ones.
      await keyCount(replayer.parts.client);
    }
    const { isEmpty } = this.checkpoint;
    if (!isEmpty && !replicationIdsOf(checkpoints.cluster).includes(replicationId)) {
      let held = 0;
      for await (const page of this.#heldKeys(pulseOf("counting", Infinity))) held += page.length;
      checkNotEmptied(`the master ${source}`, snapshot, held);
    }
    await this.commit({ position: undefined, isPartial: true, isEmpty: undefined });
    if (!isEmpty) await this.#deleteKeys(pulseOf("deleting", Infinity));
    await loadKeys(replayer, snapshot, ports, pulseOf("loading", snapshot.keys));
    definitions.isStale = true;
    if (this.index === 0) await definitions.takeIndexes(snapshot);
    return snapshot;
  }

  async #deleteKeys(pulse: Pulse): Promise<void> {
    const { replayer } = this.shared;
    const { settings } = await replayer.parts.client.ring();
    for await (const page of this.#heldKeys(pulse)) {
      const groups = Map.groupBy(page, ({ space, key }) => `${space} ${slotOfBytes(settings, key)}`);
      const units = [...groups.values()].map((keys) => ({
        db: keys[0]!.space,
        calls: [["unlink", ...keys.map(({ key }) => readBinary(key))]],
      }));
      await writeAll(replayer, units);
    }
  }

  /** Yields kv's keys in the shard's hash slots, expired ones included. */
  async *#heldKeys(pulse: Pulse): AsyncGenerator<ListedKey[]> {
    const everything = { prefix: new Uint8Array(), db: undefined };
    const page: ListedKey[] = [];
    let listed = 0;
    let held = 0;
    const options = { keysOnly: true, takesPartialCopy: true };
    for await (const each of keysIn(this.shared.replayer.parts, everything, options)) {
      if (this.#hasKey(readBinary(each.key))) page.push(each);
      if (++listed % PAGE_KEYS !== 0) continue;
      held += page.length;
      yield page.splice(0);
      await pulse(held);
    }
    yield page;
  }

  readonly #hasKey = (key: string): boolean => this.shared.shardOfKey(key) === this.index;
}
