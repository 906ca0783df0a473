/** Collects the units that front ends send in parts. */

import { Refusal } from "../../keyspace/context.ts";
import { isLargeRequest, ORDINARY_WORDS_MAX, UPLOAD_BYTES_MAX } from "../../keyspace/redis/unit.ts";
import { KvError } from "../../platform/errors.ts";
import type { RunnableUnit } from "../../txn/batch.ts";
import { RunnableRedisUnit } from "./runnable_unit.ts";
import type { RunningTimes } from "./running_times.ts";
import { RedisUnit, type UnitPart } from "../../../proto/gen/kv/v1/redis.ts";
import { Reader } from "../../../proto/wire.ts";

/**
 * The memory limit for the units that a node is receiving in several parts. It applies to ordinary and to large units
 * separately. A single unit may exceed it.
 */
const RESERVED_BYTES_MAX = 256 << 20;
/**
 * The least memory that is reserved for a unit which arrives in parts. The unit may have about one part for each
 * multiple of this size.
 */
const GRAIN_BYTES = 64 << 10;

/**
 * The bytes that all streams of a node have reserved for units which arrive in parts. Ordinary and large units are
 * counted apart, so that the former do not wait for the latter.
 */
export type UploadTotals = Record<"ordinary" | "large", number>;

interface Upload {
  readonly kind: keyof UploadTotals;
  /** The upload's announced size. All of it is reserved with the first part, so uploads cannot deadlock. */
  readonly reservedBytes: number;
  readonly parts: Uint8Array[];
  bytes: number;
}

/**
 * Collects the units that one front end's stream sends in several parts, by request ID. The memory of each stays
 * reserved until its batch is over.
 */
export class Uploads {
  readonly #byId = new Map<number, Upload>();

  constructor(private readonly totals: UploadTotals, private readonly times?: RunningTimes) {}

  /** Adds a part to the upload of this request. Throws KvError `overloaded` or `invalid`. */
  add(id: number, part: UnitPart): void {
    const upload = this.#byId.get(id) ?? this.#begin(id, part);
    upload.bytes += part.data.length;
    if (upload.bytes > upload.reservedBytes || upload.parts.length * GRAIN_BYTES > upload.reservedBytes) {
      throw new KvError("invalid", "a unit has more parts or bytes than its first part has announced");
    }
    upload.parts.push(part.data);
  }

  /**
   * Returns the unit that the request has uploaded, or undefined if it had no parts. Throws KvError `invalid` if they
   * are malformed.
   */
  unitOf(id: number, { connection, age, stay }: RedisUnit): RunnableUnit | undefined {
    const upload = this.#byId.get(id);
    if (upload === undefined) return undefined;
    const parts = upload.parts.splice(0);
    if (upload.kind === "ordinary") return new RunnableRedisUnit(decode(parts), this.times);
    return {
      keys: [],
      connection,
      age,
      stay,
      isLong: true,
      isLarge: true,
      encoded: () => parts,
      run: refuse,
      ranLarge: (ms) => this.times?.addLarge(undefined, ms),
    };
  }

  release(id: number): void {
    const upload = this.#byId.get(id);
    if (upload === undefined) return;
    this.#byId.delete(id);
    this.totals[upload.kind] -= upload.reservedBytes;
  }

  close(): void {
    for (const id of this.#byId.keys()) this.release(id);
  }

  #begin(id: number, { unitBytes, words }: UnitPart): Upload {
    if (unitBytes > UPLOAD_BYTES_MAX) {
      throw new KvError("invalid", `a unit has at most ${UPLOAD_BYTES_MAX} bytes`);
    }
    const kind = isLargeRequest(unitBytes, words) ? "large" : "ordinary";
    const upload: Upload = { kind, reservedBytes: Math.max(unitBytes, GRAIN_BYTES), parts: [], bytes: 0 };
    if (this.totals[kind] > 0 && this.totals[kind] + upload.reservedBytes > RESERVED_BYTES_MAX) {
      throw new KvError(
        "overloaded",
        `too many large requests at once (limit: ${RESERVED_BYTES_MAX >> 20} MiB per node)`,
      );
    }
    this.totals[kind] += upload.reservedBytes;
    this.#byId.set(id, upload);
    return upload;
  }
}

function decode(parts: readonly Uint8Array[]): RedisUnit {
  try {
    // Calls, scripts and awaited keys are elements too.
    return RedisUnit.decode(new Reader(Buffer.concat(parts), 3 * ORDINARY_WORDS_MAX));
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new KvError("invalid", `the parts make no unit: ${error.message}`);
  }
}

/** Refuses to run a large unit on the event loop. Only a worker decodes one. */
function refuse(): never {
  throw new Refusal("too-large", "the request is too large to run on the node's event loop");
}
