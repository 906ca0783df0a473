/** Follows one Redis server for as long as one connection lasts: a snapshot if it is needed, and then the stream. */

import { applyChunk } from "./apply.ts";
import { type CommandFilter, CommandLog, type Place } from "./command_log.ts";
import { PsyncLink } from "./link.ts";
import type { PsyncPorts, SourceModules } from "./ports.ts";
import type { Pulse, Snapshot } from "./snapshot.ts";
import type { Status } from "./status.ts";
import { addressOf, type Endpoint } from "../endpoint.ts";
import type { RdbFile } from "../../bulk/rdb/reader.ts";
import { ScratchFile } from "../../bulk/scratch_file.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import type { LinkCheckpoint, Position } from "../../router/replay.ts";

/**
 * The row that records the position in Redis' stream is rewritten this often. That shows this follower to be alive, and
 * tells it when another has fenced it off.
 */
const RENEW_MS = 900;

/** A snapshot that has arrived, and has not been checked yet. */
export interface Download {
  readonly file: RdbFile;
  /** The address of the server that has sent it. */
  readonly source: string;
  readonly replicationId: string;
  /** Returns the callback for a phase of long work on `total` keys. */
  pulseOf(phase: string, total: number): Pulse;
}

/** The part of kv that copies one Redis server: all keys, or the hash slots of one master. */
export interface Mirror {
  readonly checkpoint: LinkCheckpoint;
  readonly filter?: CommandFilter;
  /** See `Replayer.commit`. */
  commit(change: LinkCheckpoint, db?: number, calls?: readonly Args[]): Promise<string[]>;
  /** Checks the snapshot, and replaces the mirror's data by it. It leaves them marked as partial. */
  load(download: Download): Promise<Snapshot>;
  /** Reports that so many further commands have been applied. */
  applied(commands: number, lagBytes: number): void;
}

export interface SessionOptions {
  readonly ports: PsyncPorts;
  readonly mirror: Mirror;
  readonly status: Status;
  readonly endpoint: Endpoint;
  readonly signal: AbortSignal;
  /** How many links share the memory of this process. */
  readonly links: number;
}

export class PsyncSession implements Disposable {
  readonly #link: PsyncLink;
  #renewedMs = -Infinity;

  constructor(private readonly options: SessionOptions) {
    this.#link = new PsyncLink(options.ports, options.endpoint, () => this.#pulse(), options.links);
  }

  /** Rejects when the link has failed, and all that it has received is applied; or at any other fault. */
  async run(told: SourceModules, onConnected: () => void): Promise<never> {
    const { mirror, status, endpoint } = this.options;
    const start = await this.#link.handshake(mirror.checkpoint.position);
    const source = addressOf(endpoint);
    const { position, jsonDialect } = start.isFull
      ? await this.#synchronize(source, start.position)
      : { ...mirror.checkpoint, position: start.position };
    await mirror.commit({
      source,
      position,
      jsonDialect: told.jsonDialect ?? jsonDialect,
      streamWindow: told.streamWindow ?? endpoint.streamWindow,
      lagBytes: 0,
      isPartial: false,
      state: "connected",
      error: undefined,
    });
    this.#link.acknowledge(position.offset);
    onConnected();
    status.say(`following ${source} from offset ${position.offset}`);
    const conf = { ...endpoint, bloomDefaults: { ...endpoint.bloomDefaults, ...told.bloomDefaults } };
    const log = new CommandLog(`the stream of ${source}`, position, conf, mirror.filter);
    return await this.#stream(log, position);
  }

  /** Closes the connection. What has been received is still applied. */
  disconnect(reason: string): void {
    this.#link.fail(reason);
  }

  [Symbol.dispose](): void {
    this.#link[Symbol.dispose]();
  }

  async #synchronize(source: string, position: Position): Promise<LinkCheckpoint & { position: Position }> {
    const { ports, mirror, status } = this.options;
    const before = mirror.checkpoint.position;
    if (before !== undefined) {
      status.warn(
        `the source cannot go on at offset ${before.offset}: it has restarted, or repl-backlog-size is too low`,
      );
    }
    status.say("waiting for a snapshot");
    await mirror.commit({ state: "sync", error: undefined });
    using scratch = new ScratchFile(ports.openScratch);
    const file = await this.#link.download(
      scratch,
      (bytes, total) => status.show("receiving", bytes, total, "bytes"),
    );
    const pulseOf = (phase: string, total: number) => (keys: number) => {
      status.show(phase, keys, total, "keys");
      return this.#pulse();
    };
    const snapshot = await mirror.load({ file, source, replicationId: position.replicationId, pulseOf });
    status.say(`${snapshot.keys} keys were loaded`);
    return {
      position: { ...position, db: snapshot.reader.streamDb },
      jsonDialect: snapshot.reader.jsonDialect,
    };
  }

  async #stream(log: CommandLog, start: Position): Promise<never> {
    const { ports, mirror, status } = this.options;
    const link = this.#link;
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
      await applyChunk({ replayer: mirror, log, checkpointAt, committed, warn: status.warn }, chunk);
      mirror.applied(commands, lagAt(log.place));
      commands = 0;
    }
  }

  async #pulse(): Promise<void> {
    const { ports, mirror, signal } = this.options;
    signal.throwIfAborted();
    if (ports.clock.monotonicMs() - this.#renewedMs < RENEW_MS) return;
    await mirror.commit({});
    this.#renewedMs = ports.clock.monotonicMs();
  }
}
