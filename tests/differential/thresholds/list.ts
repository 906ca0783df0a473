/** The constants at which a command, a record, a queue or a transfer takes another path. All come from the source. */

import * as bundles from "../../../core/bulk/bundles.ts";
import * as joinedParts from "../../../core/bulk/collections/joined_parts.ts";
import * as pageOrder from "../../../core/bulk/collections/page_order.ts";
import * as content from "../../../core/bulk/content.ts";
import * as put from "../../../core/bulk/put.ts";
import * as bundle from "../../../core/frontend/bundle.ts";
import * as databases from "../../../core/frontend/commands/databases.ts";
import * as transactions from "../../../core/frontend/commands/transactions.ts";
import * as inFlight from "../../../core/frontend/flow/in_flight.ts";
import * as readAhead from "../../../core/frontend/flow/read_ahead.ts";
import * as limits from "../../../core/frontend/limits.ts";
import * as output from "../../../core/frontend/output.ts";
import * as parser from "../../../core/frontend/parser.ts";
import * as context from "../../../core/keyspace/context.ts";
import * as streamParser from "../../../core/keyspace/json/stream_parser.ts";
import * as pace from "../../../core/keyspace/pace.ts";
import * as collection from "../../../core/keyspace/redis/collection.ts";
import * as candidates from "../../../core/keyspace/redis/geo/candidates.ts";
import * as lists from "../../../core/keyspace/redis/lists/list.ts";
import * as convert from "../../../core/keyspace/redis/scripting/convert.ts";
import * as rounds from "../../../core/keyspace/redis/search/rounds.ts";
import * as longEntry from "../../../core/keyspace/redis/streams/long_entry.ts";
import * as strings from "../../../core/keyspace/redis/strings/value.ts";
import * as unit from "../../../core/keyspace/redis/unit.ts";
import * as groups from "../../../core/keyspace/search/aggregate/groups.ts";
import * as pipeline from "../../../core/keyspace/search/aggregate/pipeline.ts";
import * as numbers from "../../../core/keyspace/search/index/numbers.ts";
import * as queryScan from "../../../core/keyspace/search/query/scan.ts";
import * as replyBuilder from "../../../core/keyspace/search/results/reply_builder.ts";
import * as top from "../../../core/keyspace/search/results/top.ts";
import * as valueSizes from "../../../core/keyspace/thresholds.ts";
import * as memberMap from "../../../core/keyspace/tree/member_map.ts";
import * as page from "../../../core/keyspace/tree/page.ts";
import * as pages from "../../../core/keyspace/tree/pages.ts";
import * as scan from "../../../core/keyspace/tree/scan.ts";
import * as tree from "../../../core/keyspace/tree/tree.ts";
import * as machine from "../../../core/lua/machine.ts";
import * as messageHistory from "../../../core/node/redis/message_history.ts";
import * as sendBuffer from "../../../core/node/redis/send_buffer.ts";
import * as searchService from "../../../core/node/search/service.ts";
import * as slotScan from "../../../core/node/search/slot_scan.ts";
import * as rdbInput from "../../../core/rdb/input.ts";
import * as heartbeats from "../../../core/replication/heartbeats.ts";
import * as link from "../../../core/replication/link.ts";
import * as snapshotSender from "../../../core/replication/snapshot_sender.ts";
import * as batch from "../../../core/router/batch.ts";
import * as directReads from "../../../core/router/direct_reads.ts";
import * as pendingUnit from "../../../core/router/pending_unit.ts";
import * as unconfirmedReads from "../../../core/router/unconfirmed_reads.ts";
import * as messages from "../../../core/rpc/messages.ts";
import * as rowCache from "../../../core/storage/entries/row_cache.ts";
import * as groupCommit from "../../../core/storage/log/group_commit.ts";
import * as record from "../../../core/storage/log/record.ts";
import * as grantor from "../../../core/txn/delegation/grantor.ts";
import * as holding from "../../../core/txn/delegation/holding.ts";
import * as slotChannel from "../../../core/txn/delegation/slot_channel.ts";
import * as fetches from "../../../core/txn/execution/fetches.ts";
import * as overflow from "../../../core/txn/execution/overflow.ts";
import * as peeker from "../../../core/txn/execution/peeker.ts";
import * as runDatabases from "../../../core/txn/execution/run_databases.ts";
import * as runFuel from "../../../core/txn/execution/run_fuel.ts";
import * as runMemory from "../../../core/txn/execution/run_memory.ts";
import * as runMisses from "../../../core/txn/execution/run_misses.ts";
import * as runSize from "../../../core/txn/execution/run_size.ts";
import * as largeSizes from "../../../core/txn/execution/thresholds.ts";
import * as loggedMessages from "../../../core/txn/messages.ts";
import * as batchPeeker from "../../../core/txn/peeks/batch_peeker.ts";
import * as preload from "../../../core/txn/peeks/preload.ts";
import * as slot from "../../../core/txn/slot.ts";
import * as pieceRunner from "../../../core/txn/staged/piece_runner.ts";
import * as stagedResult from "../../../core/txn/staged/result.ts";
import * as stagedRun from "../../../core/txn/staged/run.ts";
import * as pool from "../../../core/txn/worker/pool.ts";
import * as prefixes from "../../../core/txn/worker/prefixes.ts";
import { defaultConfig } from "../../../core/platform/config.ts";

const config = defaultConfig();
const slicedHeapBytesMax = Math.floor(
  (runFuel.MOVABLE_STEP_FUEL_MAX - machine.SHARED_LIMITS.sliceFuel) / machine.STEP_FUEL_PER_HEAP_BYTE,
);
/** A setting that lowers the largest thresholds to a quarter, so that trials reach them in seconds. */
export const LOWERED = { largeRows: config.largeRows / 2 };

/**
 * What a threshold is compared with: the size of one element, the number of elements, the number of keys that a unit
 * uses, the size of its words or of its reply, the number or the size of the rows that it changes, the size of the messages that it publishes, or its work.
 */
export type Quantity =
  | "elementBytes"
  | "elements"
  | "keys"
  | "requestBytes"
  | "replyBytes"
  | "changedRows"
  | "changedBytes"
  | "publishedBytes"
  | "fuel";

/**
 * The clusters in which a threshold has an effect. `lowered` is a single slot with {@link LOWERED}. In `snapshot` and
 * `redisSnapshot` the data has come from another replica or from Redis. `search`, `messages` and `scripts` are families.
 */
export type Scope =
  | "anywhere"
  | "oneSlot"
  | "manySlots"
  | "twoNodes"
  | "twoReplicas"
  | "snapshot"
  | "redisSnapshot"
  | "search"
  | "messages"
  | "scripts"
  | "lowered";

/** The thresholds, by scope and quantity. A comment says what happens beyond one. */
export const THRESHOLDS: Record<Scope, Partial<Record<Quantity, Record<string, number>>>> = {
  anywhere: {
    elementBytes: {
      LISTED_BYTES_MAX: memberMap.LISTED_BYTES_MAX, // A set or hash is hashed.
      PAGE_BYTES: page.PAGE_BYTES, // It fills a page.
      MEMBER_BYTES_MAX: bundle.MEMBER_BYTES_MAX, // Its command joins no bundle.
      COPIED_BYTES_MAX: rowCache.COPIED_BYTES_MAX, // The cache does not copy it.
      BRIEF_BYTES_MAX: slot.BRIEF_BYTES_MAX, // A brief read leaves it out.
      wideLeafBytesMax: valueSizes.wideLeafBytesMax(config.pieceBytes), // It fills a wide leaf.
      jsonTextBytesMax: valueSizes.jsonTextBytesMax(config.pieceBytes), // JSON is stored item by item.
      rewrittenBytesMax: valueSizes.rewrittenBytesMax(config.pieceBytes), // A changed string is paged.
      SHORT_BYTES_MAX: streamParser.SHORT_BYTES_MAX, // JSON is parsed item by item.
      ROOT_BYTES_MAX: tree.ROOT_BYTES_MAX, // As a separator, it moves the root out of the key's row.
      AT_ONCE_BYTES_MAX: strings.AT_ONCE_BYTES_MAX, // A paged string is read and written in steps.
      PIECE_BYTES: parser.PIECE_BYTES, // It is received in pieces.
      FREE_ELEMENT_BYTES_MAX: collection.FREE_ELEMENT_BYTES_MAX, // It costs fuel for its length.
      wholePageBytesMax: valueSizes.wholePageBytesMax(config.pieceBytes), // Its page is stored in pieces.
      flatBytesMax: valueSizes.flatBytesMax(config.pieceBytes), // Any string is paged.
    },
    elements: {
      BULK_MIN: tree.BULK_MIN, // A tree is changed in bulk.
      MEMBER_WORDS_MAX: bundle.MEMBER_WORDS_MAX, // A command joins no bundle.
      WIDE_LEAF_ENTRIES: page.WIDE_LEAF.entries, // A wide leaf is split.
      BUNDLED_MAX: unit.BUNDLED_MAX, // A pipeline needs a second bundle.
      PRESIZED_WORDS_MAX: parser.PRESIZED_WORDS_MAX, // The array of a request's words grows.
      READ_WHOLE_MAX: candidates.READ_WHOLE_MAX, // A search divides a cell.
      LISTED_MAX: memberMap.LISTED_MAX, // A set or hash is hashed.
      BULK_STEP_TARGETS: tree.BULK_STEP.targets, // A bulk change takes several steps.
      DIRECT_WORDS_MAX: directReads.DIRECT_WORDS_MAX, // A read needs a batch.
      LOOSE_REPLIES_MAX: output.LOOSE_REPLIES_MAX, // Waiting replies are joined.
      IN_FLIGHT_MAX: inFlight.IN_FLIGHT_MAX, // A pipeline waits for its replies.
      UNITS_MAX: unit.UNITS_MAX, // A pipeline needs a second batch.
      SKIMMED_LOOKAHEAD_MIN: scan.SKIMMED_LOOKAHEAD_MIN, // A search skims leaves.
      PUSHED_STEP_ELEMENTS: lists.PUSHED_STEP.elements, // A push takes steps.
      SHORT_MULTI_COMMANDS_MAX: pendingUnit.SHORT_MULTI_COMMANDS_MAX, // A MULTI is long from the start.
      TURN_COMMANDS: unit.TURN_COMMANDS, // A MULTI's replies are decoded in steps.
      ORDINARY_WORDS_MAX: unit.ORDINARY_WORDS_MAX, // An upload is long from the start.
      LOOKAHEAD_MAX: scan.LOOKAHEAD_MAX, // A scan looks no further ahead.
    },
    keys: {
      UNSORTED_MAX: runDatabases.UNSORTED_MAX, // A listing builds the sorted index.
      PAGE_KEYS: databases.PAGE_KEYS, // A listing needs a second request.
      KEYS_MAX: runDatabases.KEYS_MAX, // A unit that lists them is large.
      SLICED_KEYS_MAX: runMisses.SLICED_KEYS_MAX, // The unit is large, or goes on in a single slot.
    },
    requestBytes: {
      SMALL_BYTES: limits.SMALL_BYTES, // It counts against the limit of all connections.
      PUSHED_STEP_BYTES: lists.PUSHED_STEP.bytes, // A push takes steps.
      SHORT_ENTRY_BYTES_MAX: longEntry.SHORT_ENTRY_BYTES_MAX, // An entry of a stream is encoded in steps.
      DIRECT_BYTES_MAX: pendingUnit.DIRECT_BYTES_MAX, // It leaves the direct path.
      ROUTER_BATCH_BYTES: batch.BATCH_BYTES, // It fills a batch.
      IN_FLIGHT_BYTES_MAX: inFlight.IN_FLIGHT_BYTES_MAX, // A pipeline waits for its replies.
      READ_AHEAD_BYTES: readAhead.READ_AHEAD_BYTES, // Its connection stops reading.
      UPLOAD_BYTES: pool.UPLOAD_BYTES, // It reaches a worker in several chunks.
      LONG_COPY_BYTES: runFuel.LONG_COPY.bytes, // The step that copies it may take longer.
      REQUEST_BYTES_MAX: unit.REQUEST_BYTES_MAX, // It is uploaded in parts.
      ORDINARY_BYTES_MAX: unit.ORDINARY_BYTES_MAX, // It is long from the start.
    },
    replyBytes: {
      SMALL_REPLY_BYTES: runMemory.SMALL_REPLY_BYTES, // It needs room in the memory budget.
      WRITE_BYTES: output.WRITE_BYTES, // It takes several writes to the socket.
      EXPECTED_REPLY_BYTES_MAX: bundle.EXPECTED_REPLY_BYTES_MAX, // A bundle of reads ends.
      MESSAGE_BYTES: sendBuffer.MESSAGE_BYTES, // It fills a message to the front end.
      PART_BYTES: sendBuffer.PART_BYTES, // It is sent in parts.
      JOINED_BYTES_MAX: transactions.JOINED_BYTES_MAX, // The replies of a MULTI stay apart.
      UNCONFIRMED_READS_REPLY_BYTES_MAX: unconfirmedReads.REPLY_BYTES_MAX, // Further reads need a batch.
      TURN_BYTES: sendBuffer.TURN_BYTES, // Sending it takes several turns.
      COPIED_PER_TURN_BYTES: stagedRun.COPIED_PER_TURN_BYTES, // A staged unit copies it in several turns.
      REPLY_BYTES_MAX: context.REPLY_BYTES_MAX, // It needs a sliced run, and is copied in steps.
    },
    changedRows: {
      WRITTEN_PER_STEP: pages.WRITTEN_PER_STEP, // Pages are written in steps.
      partRows: largeSizes.partSizeOf(config).partRows, // A large unit needs a second part.
      EVENTS_PER_TURN: stagedResult.EVENTS_PER_TURN, // A large unit sends its notifications in several turns.
      RECORD_ROWS_MAX: runSize.RECORD_ROWS_MAX, // The unit is staged.
    },
    changedBytes: {
      SLAB_BYTES: record.SLAB_BYTES, // The record outgrows a slab.
      RECORD_BYTES_MAX: runSize.RECORD_BYTES_MAX, // The unit needs overflow records, or is staged.
      KEPT_BUFFER_BYTES: groupCommit.KEPT_BUFFER_BYTES, // The log's buffer is not kept.
      OVERFLOW_BYTES_MAX: overflow.OVERFLOW_BYTES_MAX, // The unit is staged.
    },
    fuel: {
      BATCH_FUEL: runFuel.BATCH_FUEL, // It fills a batch.
      AT_ONCE_FUEL_MAX: pace.AT_ONCE_FUEL_MAX, // A command on many keys or members takes steps.
      SHORT_FUEL_MAX: runFuel.SHORT_FUEL_MAX, // It runs in slices.
      PIPELINE_FUEL: runFuel.PIPELINE_FUEL, // A pipeline is cut.
      MOVABLE_STEP_FUEL_MAX: runFuel.MOVABLE_STEP_FUEL_MAX, // It goes to a worker, unless it can pause.
      LONG_COPY_STEP_FUEL_MAX: runFuel.LONG_COPY.stepFuelMax, // The copy of a long value goes to a worker.
      UNIT_FUEL_MAX: runFuel.UNIT_FUEL_MAX, // It needs leave to go on.
    },
  },
  oneSlot: {
    keys: {
      SINGLE_SLOT_KEYS_MAX: runMisses.SINGLE_SLOT_KEYS_MAX, // The unit goes to a worker.
    },
    replyBytes: {
      RESULT_BYTES_MAX: pieceRunner.RESULT_BYTES_MAX, // A unit in pieces goes to a worker.
    },
  },
  manySlots: {
    keys: {
      MANY_NAMES: runMisses.MANY_NAMES, // A unit that needs grants is long.
      DECLARED_MAX: prefixes.DECLARED_MAX, // A large unit locks a prefix.
      SHORT_KEYS_MAX: peeker.SHORT_KEYS_MAX, // A read that peeks is long.
    },
    changedBytes: {
      BACKLOG_BYTES_MAX: holding.BACKLOG_BYTES_MAX, // Later writers wait for the write-back.
      EXCHANGE_BYTES: holding.EXCHANGE_BYTES, // A write-back needs a second exchange.
      OVERLAY_BYTES_MAX: runSize.OVERLAY_BYTES_MAX, // A unit with keys of other slots is stopped.
    },
  },
  twoNodes: {
    replyBytes: {
      CARRIED_BYTES_MAX: batchPeeker.CARRIED_BYTES_MAX, // A pipelined read moves to its key's slot.
      LARGE_BYTES_MAX: preload.LARGE_BYTES_MAX, // A preload leaves long values out.
      PRELOAD_REPLY_BYTES_MAX: preload.REPLY_BYTES_MAX, // A preload ends.
      MESSAGES_WINDOW_BYTES: messages.WINDOW_BYTES, // A stream waits for its window.
    },
    changedBytes: {
      FRAME_BYTES: slotChannel.FRAME_BYTES, // A message has a frame of its own.
      FETCHED_BYTES: grantor.FETCHED_BYTES, // A copy needs a second fetch.
      WAITING_BYTES_MAX: slotChannel.WAITING_BYTES_MAX, // Messages for a blocked stream are dropped.
      FETCHED_BYTES_MAX: fetches.FETCHED_BYTES_MAX, // A unit that copies this much goes to a worker.
    },
  },
  twoReplicas: {
    changedBytes: {
      BACKLOG_BYTES: heartbeats.BACKLOG_BYTES, // Heartbeats take the bypass.
      LINK_BATCH_BYTES: link.BATCH_BYTES, // Replication needs a second batch.
      LINK_WINDOW_BYTES: link.WINDOW_BYTES, // Replication waits for acknowledgements.
    },
  },
  snapshot: {
    elementBytes: {
      GENTLE_PART_BYTES: snapshotSender.GENTLE.partBytes, // It fills a part while clients write.
      SWIFT_PART_BYTES: snapshotSender.SWIFT.partBytes, // It fills any part.
    },
    changedBytes: {
      SWIFT_WINDOW_BYTES: snapshotSender.SWIFT.partsMax * snapshotSender.SWIFT.partBytes, // Parts wait for acknowledgements.
      GROUP_BYTES: snapshotSender.GROUP_BYTES, // Slots are read in several groups.
    },
  },
  redisSnapshot: {
    elementBytes: {
      SHORT_STRING_BYTES: rdbInput.SHORT_STRING_BYTES, // It is read only when it is needed.
      BUNDLED_BYTES_MAX: bundles.BUNDLED_BYTES_MAX, // Its key joins no bundle.
      RDB_WINDOW_BYTES: rdbInput.WINDOW_BYTES, // It outgrows the window on the file.
      LOADED_PIECE_BYTES: content.PIECE_BYTES, // It is loaded in pieces.
    },
    keys: {
      BUNDLE_KEYS_MAX: bundles.BUNDLE_KEYS_MAX, // They need a second bundle.
      BUNDLED_BATCH_KEYS_MAX: put.BUNDLED_BATCH_KEYS_MAX, // They need a second batch.
    },
    changedBytes: {
      BUNDLE_BYTES_MAX: bundles.BUNDLE_BYTES_MAX, // Keys need a second bundle.
      PAGE_ORDER_RUN_BYTES: pageOrder.RUN_BYTES, // Members are sorted in several runs.
      LOADED_BATCH_BYTES_MAX: put.BATCH_BYTES_MAX, // A load needs a second batch.
      JOINED_BYTES: joinedParts.JOINED_BYTES, // A sorted set takes several commands.
    },
  },
  search: {
    elements: {
      SCANNED_ROWS: slotScan.SCANNED_ROWS, // A build lists its keys in steps.
      LEAF_MAX: numbers.LEAF_MAX, // A leaf of numbers is split.
      PAGE_ROWS: pipeline.PAGE_ROWS, // An aggregation takes a second page.
      FOUND_MAX: slotScan.FOUND_MAX, // A build takes no keys from the scans of others.
      NAMED_KEYS_MAX: rounds.NAMED_KEYS_MAX, // Documents are loaded by a second execution.
      SET_MAX: queryScan.SET_MAX, // Candidates are deduplicated by a bitmap.
      PARTITION_GROUPS: groups.PARTITION_GROUPS, // Groups are partitioned.
      RUN_ITEMS: top.RUN_ITEMS, // Results are sorted in several runs.
    },
    replyBytes: {
      REPLY_PART_BYTES: replyBuilder.PART_BYTES, // It is encoded in parts.
      SEARCH_PART_BYTES: searchService.PART_BYTES, // A node's result is sent in parts.
    },
  },
  messages: {
    publishedBytes: {
      PUBLISHED_MESSAGE_BYTES: sendBuffer.MESSAGE_BYTES, // They fill a message to the front end.
      LOGGED_BYTES_MAX: loggedMessages.LOGGED_BYTES_MAX, // A large unit's commit record leaves some out.
      PUBLISHED_RECORD_BYTES_MAX: runSize.RECORD_BYTES_MAX, // The unit is staged.
      HISTORY_BYTES_MAX: messageHistory.BYTES_MAX, // The first are forgotten.
    },
  },
  scripts: {
    replyBytes: {
      PUSHED_AT_ONCE_BYTES_MAX: convert.AT_ONCE_BYTES_MAX, // It is handed to Lua in steps.
      slicedHeapBytesMax, // A script that holds it goes to a worker.
      LUA_HEAP_BYTES_MAX: machine.HEAP_BYTES_MAX, // It outgrows the Lua engine of the event loop.
    },
  },
  lowered: {
    elements: {
      decodedWordsMax: largeSizes.decodedSizeOf(LOWERED).wordsMax, // A worker decodes the request.
      decodedCallsMax: largeSizes.decodedSizeOf(LOWERED).callsMax, // A worker decodes a long MULTI.
    },
    requestBytes: {
      decodedBytesMax: largeSizes.decodedSizeOf(LOWERED).bytesMax, // A worker decodes it.
    },
    replyBytes: {
      slicedReplyBytesMax: largeSizes.finishedBytesMax(LOWERED), // The unit goes to a worker.
    },
    changedRows: {
      finishedRowsMax: largeSizes.finishedRowsMax(LOWERED), // The unit goes to a worker.
    },
    changedBytes: {
      finishedBytesMax: largeSizes.finishedBytesMax(LOWERED), // The unit goes to a worker.
    },
  },
};
