/** The constants at which a command, a record, a queue or a transfer takes another path. All come from the source. */

import { IN_FLIGHT_MAX } from "../../../core/frontend/flow/in_flight.ts";
import { REPLY_BYTES_MAX } from "../../../core/keyspace/context.ts";
import * as unit from "../../../core/keyspace/redis/unit.ts";
import * as values from "../../../core/keyspace/thresholds.ts";
import { LISTED_MAX } from "../../../core/keyspace/tree/member_map.ts";
import { PAGE_BYTES } from "../../../core/keyspace/tree/page.ts";
import { BULK_MIN, LOOKAHEAD_MAX, SKIMMED_LOOKAHEAD_MIN } from "../../../core/keyspace/tree/tree.ts";
import { PART_BYTES } from "../../../core/node/redis/send_buffer.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { WINDOW_BYTES } from "../../../core/replication/link.ts";
import { BATCH_BYTES } from "../../../core/router/batch.ts";
import { DIRECT_WORDS_MAX } from "../../../core/router/direct_reads.ts";
import { DIRECT_BYTES_MAX, SHORT_MULTI_COMMANDS_MAX } from "../../../core/router/pending_unit.ts";
import { EXCHANGE_BYTES } from "../../../core/txn/delegation/holding.ts";
import { FETCHED_BYTES_MAX } from "../../../core/txn/execution/fetches.ts";
import { OVERFLOW_BYTES_MAX } from "../../../core/txn/execution/overflow.ts";
import { SHORT_KEYS_MAX } from "../../../core/txn/execution/peeker.ts";
import * as fuel from "../../../core/txn/execution/run_fuel.ts";
import { SMALL_REPLY_BYTES } from "../../../core/txn/execution/run_memory.ts";
import { MANY_NAMES, SLICED_KEYS_MAX } from "../../../core/txn/execution/run_misses.ts";
import {
  OVERLAY_BYTES_MAX,
  RECORD_BYTES_MAX,
  RECORD_ROWS_MAX,
} from "../../../core/txn/execution/run_size.ts";
import { finishedBytesMax, finishedRowsMax, partSizeOf } from "../../../core/txn/execution/thresholds.ts";
import { RESULT_BYTES_MAX } from "../../../core/txn/staged/piece_runner.ts";
import { DECLARED_MAX } from "../../../core/txn/worker/prefixes.ts";

const config = defaultConfig();

/** The thresholds, by the quantity that each is compared with. A comment says what happens beyond it. */
export const THRESHOLDS = {
  /** The size of one element. */
  elementBytes: {
    PAGE_BYTES, // It has a page of its own.
    jsonTextBytesMax: values.jsonTextBytesMax(config.pieceBytes), // JSON is stored item by item.
    rewrittenBytesMax: values.rewrittenBytesMax(config.pieceBytes), // A changed string is paged.
    wholePageBytesMax: values.wholePageBytesMax(config.pieceBytes), // Its page is stored in pieces.
    flatBytesMax: values.flatBytesMax(config.pieceBytes), // Any string is paged.
  },
  /** The number of elements. */
  elements: {
    BULK_MIN, // A tree is changed in bulk.
    BUNDLED_MAX: unit.BUNDLED_MAX, // A pipeline needs a second bundle.
    LISTED_MAX, // A set or hash is hashed.
    DIRECT_WORDS_MAX, // A read needs a batch.
    IN_FLIGHT_MAX, // A pipeline waits for its replies.
    SKIMMED_LOOKAHEAD_MIN, // A search skims leaves.
    SHORT_MULTI_COMMANDS_MAX, // A MULTI is long from the start.
    ORDINARY_WORDS_MAX: unit.ORDINARY_WORDS_MAX, // An upload is decoded by a worker.
    LOOKAHEAD_MAX, // A scan looks no further ahead.
  },
  /** The number of keys that a unit uses. */
  keys: {
    MANY_NAMES, // A unit that needs grants is long.
    DECLARED_MAX, // A large unit locks a prefix.
    SHORT_KEYS_MAX, // A read that peeks is long.
    SLICED_KEYS_MAX, // The unit goes to a worker.
  },
  /** The size of a unit's words. */
  requestBytes: {
    DIRECT_BYTES_MAX, // It leaves the direct path.
    BATCH_BYTES, // It fills a batch.
    REQUEST_BYTES_MAX: unit.REQUEST_BYTES_MAX, // It is uploaded in parts.
    ORDINARY_BYTES_MAX: unit.ORDINARY_BYTES_MAX, // It is decoded by a worker.
  },
  /** The size of a unit's reply. */
  replyBytes: {
    SMALL_REPLY_BYTES, // It needs room in the memory budget.
    PART_BYTES, // It is sent in parts.
    RESULT_BYTES_MAX, // A unit in pieces goes to a worker.
    REPLY_BYTES_MAX, // The unit goes to a worker.
  },
  /** The number of keys and pages that a unit changes. */
  changedRows: {
    partRows: partSizeOf(config).partRows, // A large unit needs a second part.
    RECORD_ROWS_MAX, // The unit is staged.
    finishedRowsMax: finishedRowsMax(config), // The unit goes to a worker.
  },
  /** The size of the rows that a unit changes. */
  changedBytes: {
    EXCHANGE_BYTES, // A write-back needs a second exchange.
    RECORD_BYTES_MAX, // The unit needs overflow records, or is staged.
    WINDOW_BYTES, // Replication waits for acknowledgements.
    OVERFLOW_BYTES_MAX, // The unit is staged.
    OVERLAY_BYTES_MAX, // A unit with keys of other slots is stopped, and goes to a worker.
    FETCHED_BYTES_MAX, // So is one that copies this much from another slot.
    finishedBytesMax: finishedBytesMax(config), // Any unit goes to a worker.
  },
  /** A unit's work. */
  fuel: {
    BATCH_FUEL: fuel.BATCH_FUEL, // It fills a batch.
    SHORT_FUEL_MAX: fuel.SHORT_FUEL_MAX, // It runs in slices.
    MOVABLE_STEP_FUEL_MAX: fuel.MOVABLE_STEP_FUEL_MAX, // It goes to a worker, unless it can pause.
    UNIT_FUEL_MAX: fuel.UNIT_FUEL_MAX, // It needs leave to go on.
  },
} as const satisfies Record<string, Record<string, number>>;

export type Quantity = keyof typeof THRESHOLDS;
