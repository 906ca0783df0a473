/** Collects the units that front ends send in parts. */

import { Refusal } from "../../keyspace/context.ts";
import { isLongRequest, ORDINARY_WORDS_MAX, UPLOAD_BYTES_MAX } from "../../keyspace/redis/unit.ts";
import type { Config } from "../../platform/config.ts";
import { KvError } from "../../platform/errors.ts";
import { type Budgeted, requestBytesMax } from "../../platform/memory/sizes.ts";
import type { RunnableUnit } from "../../txn/batch.ts";
import { decodedSizeOf } from "../../txn/execution/thresholds.ts";
import { RunnableRedisUnit } from "./runnable_unit.ts";
import type { RunningTimes } from "./running_times.ts";
import { UnitDecoder } from "./unit_decoder.ts";
import type { RedisUnit, UnitPart } from "../../../proto/gen/kv/v1/redis.ts";

/** About what a decoded word takes in memory, beside its bytes. */
const WORD_BYTES = 64;
/**
 * The memory limit for the units that a node is receiving in several parts. It applies to ordinary and to long units
 * separately. A single unit may exceed it.
 */
const RESERVED_BYTES_MAX = 256 << 20;
/**
 * The least memory that is reserved for a unit which arrives in parts. The unit may have about one part for each
 * multiple of this size.
 */
const GRAIN_BYTES = 64 << 10;

/**
 * The bytes that all streams of a node have reserved for units which arrive in parts. Ordinary and long units are
 * counted apart, so that the former do not wait for the latter.
 */
export type UploadTotals = Record<"ordinary" | "long", number>;

interface UploadParts extends Pick<Config, "largeRows"> {
  readonly uploadTotals: UploadTotals;
  readonly runningTimes?: RunningTimes;
  readonly memoryGuard?: Budgeted;
}

interface Upload {
  readonly kind: keyof UploadTotals;
  /** The upload's announced size. All of it is reserved with the first part, so uploads cannot deadlock. */
  readonly reservedBytes: number;
  readonly words: number;
  /** Undefined if only a worker decodes the unit. */
  decoder: UnitDecoder | undefined;
  /** The encoded unit, for a worker. */
  readonly parts: Uint8Array[];
  bytes: number;
}

/**
 * Collects the units that one front end's stream sends in several parts, by request ID. The memory of each stays
 * reserved until its batch is over.
 */
export class Uploads {
  readonly #byId = new Map<number, Upload>();

  constructor(private readonly parts: UploadParts) {}

  /** Adds a part to the upload of this request. Throws KvError `overloaded` or `invalid`. */
  add(id: number, part: UnitPart): void {
    const upload = this.#byId.get(id) ?? this.#begin(id, part);
    upload.bytes += part.data.length;
    if (upload.bytes > upload.reservedBytes || upload.parts.length * GRAIN_BYTES > upload.reservedBytes) {
      throw new KvError("invalid", "a unit has more parts or bytes than its first part has announced");
    }
    upload.parts.push(part.data);
    decoding(() => upload.decoder?.add(part.data));
  }

  /**
   * Returns the unit that the request has uploaded, or undefined if it had no parts. Throws KvError `invalid` if they
   * are malformed.
   */
  unitOf(id: number, { connection, age, stay }: RedisUnit): RunnableUnit | undefined {
    const upload = this.#byId.get(id);
    if (upload === undefined) return undefined;
    const parts = upload.parts.splice(0);
    const unit = decoding(() => decoded(upload, decodedSizeOf(this.parts).callsMax));
    if (unit !== undefined) return new RunnableRedisUnit(unit, this.parts.runningTimes, parts);
    return {
      keys: [],
      connection,
      age,
      stay,
      isLong: true,
      isLarge: true,
      encoded: () => parts,
      run: refuse,
      ranLarge: (ms) => this.parts.runningTimes?.addLarge(undefined, ms),
    };
  }

  release(id: number): void {
    const upload = this.#byId.get(id);
    if (upload === undefined) return;
    this.#byId.delete(id);
    this.parts.uploadTotals[upload.kind] -= upload.reservedBytes;
  }

  close(): void {
    for (const id of this.#byId.keys()) this.release(id);
  }

  #begin(id: number, { unitBytes, words }: UnitPart): Upload {
    if (unitBytes > UPLOAD_BYTES_MAX) {
      throw new KvError("invalid", `a unit has at most ${UPLOAD_BYTES_MAX} bytes`);
    }
    const kind = isLongRequest(unitBytes, words) ? "long" : "ordinary";
    // A call is an element too.
    const decoder = kind === "ordinary" || this.#mayDecode(unitBytes, words)
      ? new UnitDecoder(2 * Math.max(words, ORDINARY_WORDS_MAX))
      : undefined;
    const reservedBytes = Math.max(unitBytes, GRAIN_BYTES);
    const upload: Upload = { kind, reservedBytes, words, decoder, parts: [], bytes: 0 };
    const totals = this.parts.uploadTotals;
    if (totals[kind] > 0 && totals[kind] + upload.reservedBytes > RESERVED_BYTES_MAX) {
      throw new KvError(
        "overloaded",
        `too many large requests at once (limit: ${RESERVED_BYTES_MAX >> 20} MiB per node)`,
      );
    }
    totals[kind] += upload.reservedBytes;
    this.#byId.set(id, upload);
    return upload;
  }

  /** Whether a long request is decoded here. That takes about twice the copies that a worker needs. */
  #mayDecode(bytes: number, words: number): boolean {
    const { bytesMax, wordsMax } = decodedSizeOf(this.parts);
    return bytes <= bytesMax && words <= wordsMax &&
      2 * (bytes + WORD_BYTES * words) <= requestBytesMax(this.parts.memoryGuard);
  }
}

/** Takes the unit from the upload's decoder. Returns undefined if it is left to a worker. */
function decoded(upload: Upload, callsMax: number): RedisUnit | undefined {
  const { decoder, kind, words } = upload;
  if (decoder === undefined) return undefined;
  upload.decoder = undefined;
  decoder.end();
  // The other words are watched keys, which would be decoded in one step.
  const hasManyWatched = words - decoder.words > ORDINARY_WORDS_MAX;
  if (kind === "long" && (hasManyWatched || decoder.callCount > callsMax)) return undefined;
  // Scripts and awaited keys are elements too.
  return decoder.unit(3 * ORDINARY_WORDS_MAX);
}

function decoding<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new KvError("invalid", `the parts make no unit: ${error.message}`);
  }
}

/** Refuses to run a large unit on the event loop. Only a worker decodes one. */
function refuse(): never {
  throw new Refusal("too-large", "the request is too large to run on the node's event loop");
}
