/** The one writer of a cluster that follows a Redis: how it takes over, commits with its offset, and ends. */

import type { Backend } from "./backend.ts";
import { ReplyError, valueOf } from "./calls.ts";
import { usedBytesOf } from "./maxmemory.ts";
import type { Client } from "../client/api.ts";
import type { JsonDialect } from "../keyspace/json/dialect.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { TYPE_DEFAULTS } from "../keyspace/redis/type_defaults.ts";
import type { Window } from "../keyspace/serial/window.ts";
import { newUnit } from "../keyspace/redis/unit.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError, reasonOf } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import { recordsFollowing } from "../ring/features.ts";
import { lossMarkOf, OTHER_WRITER } from "../ring/following.ts";
import type { SetFollowingRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { Completion, RedisUnit, Replay } from "../../proto/gen/kv/v1/redis.ts";
import type { Following } from "../../proto/gen/kv/v1/ring.ts";

/** How long the master and the owners may take for a change of the ring. */
const CHANGE_MS = 60_000;
const POLL_MS = 10;
const RETRY_MS = 250;
/**
 * The process that applies a followed Redis's stream counts as dead if it has not renewed its checkpoint for this long.
 * A live one renews it every second.
 */
export const SILENT_MS = 10_000;

const MAY_LACK_WRITES = "kv may have lost writes of the source, by an unclean election or a forced owner. " +
  "To start over, run kv import --unfollow, and follow again with --replace";

export interface ReplayParts extends Pick<World, "clock" | "random"> {
  readonly client: Client;
  readonly backend: Backend;
}

/** A place between two transactions of a replication stream. */
export interface Position {
  readonly replicationId: string;
  readonly offset: number;
  /** The database that the replication stream has selected at this position. */
  readonly db: number;
}

/** How far the cluster has applied the replication stream of one Redis server. */
export interface LinkCheckpoint {
  /** The position in the source's stream. If it is defined, the cluster's keys are those that the source had there. */
  readonly position?: Position | undefined;
  /** The address of the Redis that `position` refers to. */
  readonly source?: string;
  /** The JSON module of that Redis, if it is known. */
  readonly jsonDialect?: JsonDialect | undefined;
  /** The deduplication window that its parameters give to streams, if it is known. */
  readonly streamWindow?: Window | undefined;
  /** Whether the old keys are being replaced by a snapshot, so that the data are incomplete. */
  readonly isPartial?: boolean;
  /** The state of the link, as ROLE names it, or `stopped` after a fault that a retry would meet again. */
  readonly state?: "connect" | "sync" | "connected" | "stopped";
  readonly error?: string | undefined;
  /** The bytes of the stream that have been received, and not yet applied. */
  readonly lagBytes?: number;
}

/** The link to one master of a Redis Cluster. Its position speaks only of the keys in that master's hash slots. */
export interface ShardCheckpoint extends LinkCheckpoint {
  /** A digest of those hash slots. */
  readonly shard: string;
  /** The master's ID in the Redis Cluster. */
  readonly nodeId: string;
  /** Whether kv is known to have no key in those hash slots. */
  readonly isEmpty?: true | undefined;
}

export interface ClusterCheckpoint {
  /** The address of the node that the user has named. */
  readonly seed: string;
  /** The links, in the order of their hash slots. */
  readonly shards: readonly ShardCheckpoint[];
  /** Whether kv's former data have been deleted, so that all its keys are from this source. */
  readonly hasBegun: boolean;
  /** The replication IDs of earlier positions. They are kept until all links have a position again. */
  readonly formerIds: readonly string[];
  /**
   * A counter. Each step confirms that kv has all writes that the masters had when the step before it committed, and
   * that no hash slot has moved.
   */
  readonly confirmations: number;
  /**
   * The last step of `confirmations`, and the `layoutOf` the masters whose offsets it has confirmed. Only a switch of
   * 0.9 reads `number`.
   */
  readonly confirmed?: { readonly number: number; readonly layout: string };
  readonly lastSurvey?: LastSurvey;
}

/** The import's answer to a switch that has fenced its links off. */
export interface LastSurvey {
  /** The writer ID of the switch. */
  readonly askedBy: string;
  /** The import's writer ID. It applies nothing of the source under this one. */
  readonly writer: string;
  /** Why kv may lack keys, or undefined if it has them all. */
  readonly doubt: string | undefined;
}

/** How far the cluster has applied the writes of the source that it follows. It is stored as JSON. */
export interface PsyncCheckpoint extends LinkCheckpoint {
  /** It is defined if the source is a Redis Cluster. The other fields then sum up its links, without a position. */
  readonly cluster?: ClusterCheckpoint | undefined;
  /** When the checkpoint was written, in Unix time. A writer that is alive renews it. */
  readonly atMs?: number;
  /** The ring's `lossMarkOf` when the following began. */
  readonly lossMark?: number;
}

/**
 * The error for a `Replayer` that another one has replaced as the writer of a followed Redis's stream, in the ring or
 * in the checkpoint. Nothing was done.
 */
export class Fenced extends KvError {
  constructor() {
    super("refused", OTHER_WRITER, { reason: "other-writer" });
  }
}

export class Replayer {
  /**
   * Whether this replayer knows the cluster's state: it has taken over as the only writer of the followed Redis's
   * stream, and since then none of its units was fenced off or had an unknown outcome.
   */
  isSettled = false;
  /** Whether another replayer has taken over applying the followed Redis's stream, so that this one cannot go on. */
  isReplaced = false;
  /**
   * The checkpoint (how far the followed Redis's stream has been applied) as JSON. While `isSettled` is true, it equals
   * the one that the cluster stores.
   */
  #stored = "";
  #writer: string;
  /**
   * Whether the ring, as long as it names `#writer`, says that the copy is partial. It says so before a key goes, and
   * until all are back.
   */
  #isPartial: boolean;
  /**
   * The entry with which this replayer has asked to become the cluster's only writer, while the outcome is unknown. The
   * next {@link takeOver} uses it again.
   */
  #proposed: Following | undefined;

  /**
   * Creates a replayer, which applies a followed Redis's stream to the cluster. It may write only after {@link
   * takeOver}.
   *
   * @param replaced the ring's entry for the present writer, as the caller has seen it
   */
  constructor(
    readonly parts: ReplayParts,
    private readonly role: {
      readonly source: string;
      readonly runner: "import" | "server" | "switch" | "none";
    },
    replaced: Following | undefined,
  ) {
    this.#writer = replaced?.writer ?? "";
    this.#isPartial = replaced?.isPartial === true;
  }

  get writer(): string {
    return this.#writer;
  }

  get checkpoint(): PsyncCheckpoint {
    return JSON.parse(this.#stored || "{}");
  }

  /**
   * Makes this replayer the cluster's only writer, and reads how far the followed Redis's stream has been applied. That
   * fences off all earlier units, including its own.
   */
  async takeOver(): Promise<void> {
    const isFirst = this.#writer === "";
    await this.#renewWriter(this.#isPartial);
    this.#stored = await storedText(this.parts.backend);
    // Clients have written since the cluster last followed, so a checkpoint that a lost write has left is void.
    if (isFirst && this.#stored !== "") await this.#swap("", 0, []);
    this.isSettled = true;
  }

  /** Enters a new ID into the ring. `isPartial` changes only with the ID, so that no late request can undo a change. */
  async #renewWriter(isPartial: boolean): Promise<void> {
    const { role, parts } = this;
    const following = this.#proposed ??= {
      ...role,
      writer: parts.random.uuid(),
      ...isPartial && { isPartial },
    };
    try {
      await changeRing(parts, { following, replaces: this.#writer });
    } catch (error) {
      this.isSettled = false;
      this.isReplaced = reasonOf(error) === "other-writer";
      throw error;
    }
    this.#writer = following.writer;
    this.#isPartial = following.isPartial === true;
    this.#proposed = undefined;
  }

  /** Waits until the ring no longer names this writer. Resolves with what it says instead. */
  async successor(): Promise<Following | undefined> {
    for (const { client, clock } = this.parts;; await clock.sleep(POLL_MS)) {
      const { following } = await client.ring();
      if (following?.writer !== this.#writer) return following;
    }
  }

  /** Lets the next {@link takeOver} replace the switch that has fenced this writer off. */
  reclaimFrom({ writer, isPartial = false }: Following): void {
    this.#writer = writer;
    this.#isPartial = isPartial;
    this.#proposed = undefined;
    this.isReplaced = false;
  }

  /**
   * Runs commands of the followed Redis, and atomically applies `change` to the stored checkpoint of its stream. Only
   * one commit may be in flight at a time. Resolves with warnings of the search indexes that are left out.
   * Owners refuse reads before a checkpoint says that the copy is partial, and answer them before one says otherwise.
   *
   * @throws KvError `refused` if the cluster may have lost writes since the following began, unless `change` stops it
   */
  async commit(change: PsyncCheckpoint, db = 0, calls: readonly Args[] = []): Promise<string[]> {
    const ring = await this.parts.client.ring();
    const lossMark = lossMarkOf(ring);
    const next = { lossMark, ...this.checkpoint, ...change, atMs: Math.floor(this.parts.clock.wallMs()) };
    if (lossMark > next.lossMark && change.state !== "stopped") throw new KvError("refused", MAY_LACK_WRITES);
    const { isPartial = false } = next;
    if (isPartial !== this.#isPartial && recordsFollowing(ring)) {
      await this.#renewWriter(isPartial);
    }
    return await this.#swap(JSON.stringify(next).replaceAll(/[^ -~]/g, "?"), db, calls, next);
  }

  /**
   * Runs commands of the followed Redis atomically, without reading or changing the stored checkpoint (how far its
   * stream has been applied). Resolves with warnings, as {@link commit} does.
   */
  write(db: number, calls: readonly Args[]): Promise<string[]> {
    return this.#run({}, newUnit(calls, db));
  }

  /** Ends the following of the Redis, and resolves when all owners take the writes of clients again. */
  async end(): Promise<void> {
    const { maxmemory } = await this.parts.client.ring();
    const usedBytes = maxmemory?.bytes ? await usedBytesOf(this.parts) : undefined;
    await this.#swap("", 0, []);
    await changeRing(this.parts, { replaces: this.#writer, usedBytes });
  }

  async #swap(
    checkpoint: string,
    db: number,
    calls: readonly Args[],
    { jsonDialect, streamWindow }: LinkCheckpoint = {},
  ): Promise<string[]> {
    const typeDefaults = streamWindow &&
      { ...TYPE_DEFAULTS, idmpSeconds: streamWindow.seconds, idmpCount: streamWindow.count };
    const unit = { ...newUnit(calls, db), typeDefaults };
    const warnings = await this.#run({ expected: this.#stored, checkpoint, jsonDialect }, unit);
    this.#stored = checkpoint;
    return warnings;
  }

  async #run(replay: Omit<Replay, "writer">, unit: RedisUnit): Promise<string[]> {
    try {
      const { replies } = await run(this.parts.backend, { ...replay, writer: this.#writer }, unit);
      return unit.calls.length === 0 ? [] : replies.map((reply) => String(valueOf(readBinary(reply))));
    } catch (error) {
      if (error instanceof Fenced || isOutage(error)) this.isSettled = false;
      throw error;
    }
  }
}

/**
 * Waits some seconds for the process that follows a Redis to apply the replication stream that it has received so far.
 * That Redis may be lost, and these writes with it. Resolves with the number of those bytes that are still not applied.
 */
export async function awaitBacklog({ backend, clock }: ReplayParts): Promise<number> {
  let goal: number | undefined;
  for (const untilMs = clock.monotonicMs() + SILENT_MS;; await clock.sleep(POLL_MS)) {
    const { position, state, lagBytes = 0, atMs = 0 } = await readCheckpoint(backend);
    if (position === undefined || state !== "connected" || clock.wallMs() - atMs >= SILENT_MS) return 0;
    goal ??= position.offset + lagBytes;
    if (position.offset >= goal) return 0;
    if (clock.monotonicMs() > untilMs) return goal - position.offset;
  }
}

/**
 * If the source is a Redis Cluster, waits some seconds until kv has every write that its masters have now. Resolves with
 * the reason if that is not confirmed.
 */
export async function awaitMasters({ backend, clock }: ReplayParts): Promise<string | undefined> {
  let goal: number | undefined;
  for (const untilMs = clock.monotonicMs() + SILENT_MS;; await clock.sleep(POLL_MS)) {
    const { cluster, isPartial, state, error, atMs = 0 } = await readCheckpoint(backend);
    if (cluster === undefined) return undefined;
    // The next confirmation may rest on offsets that were read before this call.
    goal ??= cluster.confirmations + 2;
    if (cluster.confirmations >= goal && !isPartial) return undefined;
    if (state === "stopped" || clock.wallMs() - atMs >= SILENT_MS) return error ?? "the import does not run";
    if (clock.monotonicMs() > untilMs) return error ?? "the import has not caught up with all masters";
  }
}

/** Returns the offset that kv has reached in the source's stream, or the sum over the streams of a Redis Cluster. */
export function offsetOf({ position, cluster }: PsyncCheckpoint): number | undefined {
  return cluster?.shards.reduce((sum, shard) => sum + (shard.position?.offset ?? 0), 0) ?? position?.offset;
}

/**
 * Makes the cluster stop following a Redis, whichever writer does that now. Resolves with the last checkpoint, or
 * undefined if the cluster followed nothing.
 */
export async function unfollow(parts: ReplayParts): Promise<PsyncCheckpoint | undefined> {
  const { following } = await parts.client.admin.latestRing();
  if (following === undefined) return undefined;
  const replayer = new Replayer(parts, { source: following.source, runner: "none" }, following);
  try {
    await replayer.takeOver();
  } catch (error) {
    if (!replayer.isReplaced) throw error;
    await parts.clock.sleep(RETRY_MS);
    return await unfollow(parts);
  }
  const { checkpoint } = replayer;
  await replayer.end();
  return checkpoint;
}

export async function readCheckpoint(backend: Backend): Promise<PsyncCheckpoint> {
  return JSON.parse(await storedText(backend) || "{}");
}

/** Whether the error is transient, so that a later retry may succeed. */
export function isOutage(error: unknown): boolean {
  return error instanceof KvError &&
    ["unavailable", "unreachable", "overloaded", "outcome-unknown"].includes(error.code);
}

async function storedText(backend: Backend): Promise<string> {
  return readBinary((await run(backend, { writer: "" }, newUnit([]))).replies[0]!);
}

function run(backend: Backend, replay: Replay, unit: RedisUnit): Promise<Completion> {
  const lane = backend.open({ message: () => {}, gap: () => {} });
  return new Promise<Completion>((resolve, reject) =>
    lane.run({ ...unit, multi: true, replay }, (result) => {
      if (result instanceof CommandError) reject(new ReplyError(result.message));
      else if (result.aborted) reject(new Fenced());
      else resolve(result);
    })
  ).finally(() => lane.close());
}

/**
 * Changes the ring's entry for the followed Redis, and resolves when the owners of all slots have the change. Any later
 * owner has a later ring.
 */
async function changeRing({ client, clock }: ReplayParts, request: SetFollowingRequest): Promise<void> {
  let version: number | undefined;
  let reason = "some owners do not reply";
  for (const untilMs = clock.monotonicMs() + CHANGE_MS; clock.monotonicMs() < untilMs;) {
    try {
      const wanted = version ??= (await client.admin.setFollowing(request)).version;
      const ring = await client.ring();
      const owners = await client.databases.usage();
      const informed = new Set(
        owners.flatMap(({ ringVersion, slots }) => ringVersion >= wanted ? slots : []),
      );
      if (ring.version >= wanted && informed.size === ring.slots.length) return;
      await clock.sleep(POLL_MS);
    } catch (error) {
      if (!isOutage(error)) throw error;
      reason = (error as KvError).message;
      await clock.sleep(RETRY_MS);
    }
  }
  throw new KvError(
    "outcome-unknown",
    `the cluster has not confirmed what it follows: ${reason}. See kv status`,
  );
}
