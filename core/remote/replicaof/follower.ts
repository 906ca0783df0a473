/** Keeps a cluster equal to a live Redis, through broken links and outages. See README.md. */

import { applyChunk } from "./apply.ts";
import { CommandLog, type Place } from "./command_log.ts";
import { PsyncLink } from "./link.ts";
import type { PsyncPorts } from "./ports.ts";
import { checkSnapshot, keyCount, loadSnapshot } from "./snapshot.ts";
import type { Status } from "./status.ts";
import { addressOf, type Endpoint } from "../endpoint.ts";
import { RedisError } from "../redis/error.ts";
import { ScratchFile } from "../../bulk/scratch_file.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { isRefusal } from "../../platform/ports.ts";
import { fitMaxmemory } from "../../router/maxmemory.ts";
import { Fenced, isOutage, type Position, type PsyncCheckpoint, type Replayer } from "../../router/replay.ts";

const RETRY_MS = 1000;
/** The delay before a retry when the local disk is full or busy. Each attempt costs the source a snapshot. */
const RETRY_WITHOUT_SPACE_MS = 10_000;
/**
 * The row that records the position in Redis' stream is rewritten this often. That shows this follower to be alive, and
 * tells it when another has fenced it off.
 */
const RENEW_MS = 900;
/**
 * A source that restarts with less than this share of its keys counts as having lost its data. It need not be empty,
 * since clients begin to refill it at once.
 */
const REBORN_SHARE_MIN = 0.1;

export interface PsyncFollowerOptions {
  readonly ports: PsyncPorts;
  readonly replayer: Replayer;
  readonly status: Status;
  /** Returns the source's endpoint. It is called for each connection, since the password may change. */
  readonly endpoint: () => Endpoint;
  readonly signal: AbortSignal;
}

export class PsyncFollower {
  #renewedMs = -Infinity;

  constructor(private readonly options: PsyncFollowerOptions) {}

  /**
   * Follows the source until this writer is fenced off or aborted. Rejects at a fault that a retry would meet again.
   */
  async run(): Promise<void> {
    const { ports, replayer, status, signal } = this.options;
    let retryMs = RETRY_MS;
    for (let problem: string | undefined; !signal.aborted;) {
      try {
        if (!replayer.isSettled) await replayer.takeOver();
        await replayer.commit({ state: "connect", error: problem });
        if (problem !== undefined) await ports.clock.sleep(retryMs);
        await this.#follow(() => problem = undefined);
      } catch (error) {
        if (signal.aborted || replayer.isReplaced) return;
        if (error instanceof Fenced) continue;
        retryMs = isRefusal(error) ? RETRY_WITHOUT_SPACE_MS : RETRY_MS;
        // A wrong password may be mended at either end, and a full $TMPDIR here.
        if (!isOutage(error) && !isRefusal(error) && !(error instanceof RedisError)) {
          await replayer.commit({ state: "stopped", error: messageOf(error) }).catch(() => {});
          throw error;
        }
        if (problem !== messageOf(error)) status.warn(`${problem = messageOf(error)}; trying again`);
      }
    }
  }

  async #follow(onConnected: () => void): Promise<never> {
    const { ports, replayer, status } = this.options;
    const endpoint = this.options.endpoint();
    const toldDialect = await ports.checkSource(endpoint);
    using link = new PsyncLink(ports, endpoint, this.#pulse);
    const start = await link.handshake(replayer.checkpoint.position);
    const source = addressOf(endpoint);
    const { position, jsonDialect } = start.isFull
      ? await this.#synchronize(link, source, start.position)
      : { ...replayer.checkpoint, position: start.position };
    await replayer.commit({
      source,
      position,
      jsonDialect: toldDialect ?? jsonDialect,
      lagBytes: 0,
      isPartial: false,
      state: "connected",
      error: undefined,
    });
    link.acknowledge(position.offset);
    onConnected();
    status.say(`following ${source} from offset ${position.offset}`);
    return await this.#stream(
      link,
      new CommandLog(`the stream of ${source}`, position, endpoint.renames),
      position,
    );
  }

  async #synchronize(
    link: PsyncLink,
    source: string,
    position: Position,
  ): Promise<PsyncCheckpoint & { position: Position }> {
    const { ports, replayer, status } = this.options;
    const { client } = replayer.parts;
    const before = replayer.checkpoint.position;
    if (before !== undefined) {
      status.warn(
        `the source cannot go on at offset ${before.offset}: it has restarted, or repl-backlog-size is too low`,
      );
    }
    status.say("waiting for a snapshot");
    await replayer.commit({ state: "sync", error: undefined });
    using scratch = new ScratchFile(ports.openScratch);
    const file = await link.download(
      scratch,
      (bytes, total) => status.show("receiving", bytes, total, "bytes"),
    );
    const pulseOf = (phase: string, total: number) => (keys: number) => {
      status.show(phase, keys, total, "keys");
      return this.#pulse();
    };
    const snapshot = await checkSnapshot(replayer.parts, file, status.warn, pulseOf("checking", Infinity));
    const isReborn = before !== undefined && before.replicationId !== position.replicationId &&
      (replayer.checkpoint.source ?? source) === source;
    const held = isReborn ? await keyCount(client) : 0;
    if (snapshot.keys < held * REBORN_SHARE_MIN) {
      throw new KvError(
        "refused",
        `the source has come back ${snapshot.keys === 0 ? "empty" : `with only ${snapshot.keys} keys`}, ` +
          `so kv keeps its ${held} keys. To drop them, end the following, and begin anew`,
      );
    }
    await loadSnapshot(replayer, snapshot, ports, pulseOf("loading", snapshot.keys));
    status.say(`${snapshot.keys} keys were loaded`);
    await this.#fitMaxmemory(snapshot.reader.redisBytes);
    return {
      position: { ...position, db: snapshot.reader.streamDb },
      jsonDialect: snapshot.reader.jsonDialect,
    };
  }

  /**
   * Adjusts the cluster's `maxmemory` to a snapshot's data, which took `redisBytes` in Redis. Data that arrives later
   * is allowed for when the cluster stops following Redis.
   */
  async #fitMaxmemory(redisBytes: number | undefined): Promise<void> {
    const { replayer: { parts }, status } = this.options;
    const { maxmemory } = await parts.client.ring();
    if (!maxmemory?.bytes) return;
    try {
      const said = await fitMaxmemory(parts, maxmemory, redisBytes);
      if (said !== undefined) status.warn(said);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      status.warn(`maxmemory is not checked until the following ends: ${error.message}`);
    }
  }

  async #stream(link: PsyncLink, log: CommandLog, start: Position): Promise<never> {
    const { ports, replayer, status } = this.options;
    let readOffset = start.offset;
    let commands = 0;
    const lagAt = ({ offset }: Place) => readOffset + link.unreadBytes - offset;
    const checkpointAt = (place: Place) => ({ position: { ...start, ...place }, lagBytes: lagAt(place) });
    const committed = (place: Place, count: number) => {
      link.acknowledge(place.offset);
      this.#renewedMs = ports.clock.monotonicMs();
      commands += count;
    };
    for (;;) {
      const chunk = await link.read();
      readOffset += chunk.length;
      await applyChunk({ replayer, log, checkpointAt, committed, warn: status.warn }, chunk);
      status.show("following", commands, Infinity, "commands", `, lag ${lagAt(log.place)} bytes`);
    }
  }

  readonly #pulse = async (): Promise<void> => {
    const { ports, replayer, signal } = this.options;
    signal.throwIfAborted();
    if (ports.clock.monotonicMs() - this.#renewedMs < RENEW_MS) return;
    await replayer.commit({});
    this.#renewedMs = ports.clock.monotonicMs();
  };
}
