/** Writes the RDB file, one save at a time, and remembers how that went. */

import { Changes } from "./changes.ts";
import type { Server } from "../session.ts";
import type { DumpFile } from "../snapshots.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { KvError, messageOf } from "../../platform/errors.ts";

const NO_FILE = "ERR only kv server writes an RDB file, if it has a dbfilename. " +
  "Every acknowledged write is on disk already: use kv backup or redis-cli --rdb for a backup";

/** How long a save for a shard port waits for the same command at the other ports. */
const GATHER_MS = 100;

interface Running {
  /** The monotonic time at which the save began. */
  readonly sinceMs: number;
  /** Whether a save point has begun it. Such a save gives way to one that a client asks for. */
  readonly isAutomatic: boolean;
  readonly stop: AbortController;
}

export class Saves {
  /**
   * The shards whose ports have asked for the running save, while further ones can join it. A cluster client asks all
   * masters at once, and a machine has only one file. Each port may join once, so the save ends.
   */
  readonly shards = new Set<number>();
  /** Settles when the latest save has ended. */
  ended: Promise<void> = Promise.resolve();
  running: Running | undefined;
  /** The number of successful saves. */
  count = 0;
  /** When the last attempt ended by the monotonic clock, and how long it took. */
  last: { readonly endedMs: number; readonly tookMs: number } | undefined;
  /** The Unix time of the last successful save. */
  savedMs: number | undefined;
  hasFailed = false;

  /** Ends the running save, if there is one. Resolves when it has ended. */
  cancel(): Promise<void> {
    this.running?.stop.abort();
    return this.ended.catch(() => {});
  }
}

export interface SaveRequest {
  /** The shard of the port that asks, if it is a shard port. */
  readonly shard?: number | undefined;
  readonly isAutomatic?: boolean;
}

/** Writes the RDB file. If the save cannot begin, it throws at once instead of rejecting. */
export function save(server: Server, request: SaveRequest = {}): Promise<void> {
  const { process: { dumpFile }, world: { clock, log } } = server;
  const { shard, isAutomatic = false } = request;
  const saves = server.shared(Saves);
  if (shard !== undefined && saves.shards.size > 0 && !saves.shards.has(shard)) {
    saves.shards.add(shard);
    return saves.ended;
  }
  if (saves.running?.isAutomatic) return saves.cancel().then(() => save(server, request));
  if (saves.running !== undefined) throw new CommandError("ERR Background save already in progress");
  try {
    if (dumpFile === undefined) throw new CommandError(NO_FILE);
    dumpFile.check();
  } catch (error) {
    // redis-cli exits with 0 after an error reply, so only INFO and the log may tell.
    saves.hasFailed = true;
    log("warn", "the RDB file was not saved", { error: messageOf(error) });
    throw error;
  }
  // LASTSAVE must not read the time of the new file before the save has ended.
  saves.savedMs = lastSaveMs(server);
  const running = saves.running = { sinceMs: clock.monotonicMs(), isAutomatic, stop: new AbortController() };
  return saves.ended = run(server, dumpFile, running, shard);
}

async function run(
  server: Server,
  dumpFile: DumpFile,
  running: Running,
  shard: number | undefined,
): Promise<void> {
  const { clock, log } = server.world;
  const { sinceMs, stop: { signal } } = running;
  const saves = server.shared(Saves);
  const changes = server.shared(Changes);
  const before = changes.read(server);
  const write = async () => {
    const keptAt = await dumpFile.save(signal);
    if (keptAt !== undefined) log("info", "the RDB file that Redis wrote is kept", { path: keptAt });
  };
  try {
    await (shard === undefined ? write() : writeForShardPorts(server, shard, write));
    // Whoever has cancelled this save waits for a newer file, and may watch LASTSAVE for it.
    signal.throwIfAborted();
    changes.saved = before;
    saves.hasFailed = false;
    saves.savedMs = clock.wallMs();
    saves.count++;
    log("info", "DB saved on disk");
  } catch (cause) {
    if (!signal.aborted) {
      saves.hasFailed = true;
      log("error", "the RDB file was not saved", { error: messageOf(cause) });
    }
    throw new KvError("refused", `the RDB file was not saved: ${messageOf(cause)}`, {}, { cause });
  } finally {
    const endedMs = clock.monotonicMs();
    saves.running = undefined;
    saves.last = { endedMs, tookMs: endedMs - sinceMs };
  }
}

/** Writes the file for a shard port, and again if another has joined meanwhile: it must be newer than every request. */
async function writeForShardPorts(server: Server, first: number, write: () => Promise<void>): Promise<void> {
  const { shards } = server.shared(Saves);
  shards.add(first);
  try {
    let served = 0;
    while (served < shards.size) {
      await server.world.clock.sleep(GATHER_MS);
      served = shards.size;
      await write();
    }
  } finally {
    shards.clear();
  }
}

/** Returns the Unix time of the last save. Before the first, that is the time of the start, as in Redis. */
export function lastSaveMs(server: Server): number {
  const { clock } = server.world;
  const startMs = () => clock.wallMs() - (clock.monotonicMs() - server.startedMs);
  return server.shared(Saves).savedMs ??= server.process.dumpFile?.savedMs || startMs();
}
