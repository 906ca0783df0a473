/**
 * Mutants: bugs that a programmer could plausibly write. `sim mutants` applies each one to a copy of the
 * source, and the simulation must report a violation.
 *
 * The simulation does not detect the following bugs, so it proves nothing about them. Unit tests cover most of them.
 * - A client does not mark a retry as one.
 * - A ring write whose reply was lost counts as successful.
 * - A write is retried under a new client ID.
 * - A snapshot of corrupt data ends the owner's process. Simulated files are so short that a process seldom reads what
 *   was on the disk before it started.
 * - A write that a full disk refused stays in the log.
 * - An orphaned replica is deleted although it has unacknowledged records of its own.
 * - Compaction does not fsync its output.
 * - A slow watch receives further keys before earlier changes.
 * - A list omits the slots that have no owner in a stale ring.
 */

import { AGING_MUTANTS } from "./aging.ts";
import { CATCH_UP_MUTANTS } from "./catch_up.ts";
import { STAGED_MUTANTS } from "./staged.ts";
import { FIRST_LOAD_MUTANTS } from "./first_load.ts";
import { FLUSH_MUTANTS } from "./flushes.ts";
import { SESSION_MUTANTS } from "./sessions.ts";
import { CLIENT_MUTANTS } from "./clients.ts";
import { CLOCK_MUTANTS } from "./clocks.ts";
import { STORAGE_MUTANTS } from "./storage.ts";
import { REPLICATION_MUTANTS } from "./replication.ts";
import { OWNER_MUTANTS } from "./owners.ts";
import { RETRY_MUTANTS } from "./retries.ts";
import { FAILURE_DETECTION_MUTANTS } from "./failure_detection.ts";
import { NATIVE_CALL_MUTANTS } from "./native_calls.ts";
import { COMPATIBILITY_MUTANTS } from "./compatibility.ts";
import { COLLECTION_MUTANTS } from "./collections.ts";
import { COMMAND_LINE_MUTANTS } from "./command_line.ts";
import { COORDINATION_MUTANTS } from "./coordination.ts";
import { COSTLY_TEXT_MUTANTS } from "./costly_texts.ts";
import { DIFFERENCE_MUTANTS } from "./differences.ts";
import { DATABASE_MUTANTS } from "./databases.ts";
import { FIELD_TTL_MUTANTS } from "./field_ttls.ts";
import { HISTORY_MUTANTS } from "./history.ts";
import { JSON_MUTANTS } from "./json.ts";
import { NEXT_PASSWORD_MUTANTS } from "./next_password.ts";
import { LONG_VALUE_MUTANTS } from "./long_values.ts";
import { LONG_NAME_MUTANTS } from "./long_names.ts";
import { LEVEL_MUTANTS } from "./levels.ts";
import { LOSS_MUTANTS } from "./losses.ts";
import { MEMBERSHIP_MUTANTS } from "./membership.ts";
import { MEMORY_MUTANTS } from "./memory.ts";
import type { Mutant } from "./mutant.ts";
import { ROW_MUTANTS } from "./rows.ts";
import { PARTITION_MUTANTS } from "./partitions.ts";
import { PATIENCE_MUTANTS } from "./patience.ts";
import { PRECEDENCE_MUTANTS } from "./precedence.ts";
import { PARAMETER_MUTANTS } from "./parameters.ts";
import { PEEK_MUTANTS } from "./peeks.ts";
import { ROUTER_MUTANTS } from "./router.ts";
import { REDIS_ORDER_MUTANTS } from "./redis_order.ts";
import { SHARD_PORT_MUTANTS } from "./shard_ports.ts";
import { SHARED_CONNECTION_MUTANTS } from "./shared_connections.ts";
import { SECOND_FAULT_MUTANTS } from "./second_faults.ts";
import { SICK_MUTANTS } from "./sick.ts";
import { SIZE_MUTANTS } from "./sizes.ts";
import { TRANSACTION_MUTANTS } from "./transactions.ts";
import { FEATURE_MUTANTS } from "./features.ts";
import { ARCHIVE_READING_MUTANTS } from "./archive_reading.ts";
import { ARCHIVE_TROUBLE_MUTANTS } from "./archive_troubles.ts";
import { ARCHIVER_MUTANTS } from "./archiver.ts";
import { BACKUP_MUTANTS } from "./backups.ts";
import { RESTORE_MUTANTS } from "./restores.ts";
import { EVICTION_MUTANTS } from "./eviction.ts";
import { DIRECT_MUTANTS } from "./direct.ts";
import { FOLLOWER_READ_MUTANTS } from "./follower_reads.ts";
import { FINAL_EXPORT_MUTANTS } from "./final_export.ts";
import { MOVE_MUTANTS } from "./moves.ts";
import { SHARD_MUTANTS } from "./shards.ts";
import { LEASE_MUTANTS } from "./leases.ts";
import { REQUEST_PATH_MUTANTS } from "./request_path.ts";
import { DIRECTIVE_MUTANTS } from "./directives.ts";
import { ABANDONED_MUTANTS } from "./abandoned.ts";
import { ONE_DISK_MUTANTS } from "./one_disk.ts";
import { OVERLOAD_MUTANTS } from "./overload.ts";
import { SECRET_MUTANTS } from "./secrets.ts";
import { SHORTAGE_MUTANTS } from "./shortages.ts";
import { TLS_MUTANTS } from "./tls.ts";
import { TLS_TRANSITION_MUTANTS } from "./tls_transition.ts";
import { CONNECTION_MUTANTS } from "./connections.ts";
import { VECTOR_MUTANTS } from "./vectors.ts";
import { VERDICT_MUTANTS } from "./verdict.ts";
import { FOLLOWING_MUTANTS } from "./following.ts";
import { BULK_MUTANTS } from "./bulk.ts";
import { BLOOM_MUTANTS } from "./bloom.ts";
import { SEARCH_AGREEMENT_MUTANTS } from "./search_agreement.ts";
import { SEARCH_CLIENTS_MUTANTS } from "./search_clients.ts";
import { SEARCH_ROUNDS_MUTANTS } from "./search_rounds.ts";
import { SEARCH_WORDS_MUTANTS } from "./search_words.ts";
import { READ_LEASE_MUTANTS } from "./read_leases.ts";
import { SEARCH_MUTANTS } from "./search.ts";
import { SEARCH_LOAD_MUTANTS } from "./search_load.ts";
import { TROUBLE_MUTANTS } from "./troubles.ts";

export const MUTANTS: readonly Mutant[] = [
  ...TRANSACTION_MUTANTS,
  ...VERDICT_MUTANTS,
  ...COORDINATION_MUTANTS,
  ...PEEK_MUTANTS,
  ...ROUTER_MUTANTS,
  ...ABANDONED_MUTANTS,
  ...OVERLOAD_MUTANTS,
  ...PARAMETER_MUTANTS,
  ...COMPATIBILITY_MUTANTS,
  ...DIRECT_MUTANTS,
  ...FOLLOWER_READ_MUTANTS,
  ...SHARD_MUTANTS,
  ...FINAL_EXPORT_MUTANTS,
  ...MOVE_MUTANTS,
  ...LEASE_MUTANTS,
  ...READ_LEASE_MUTANTS,
  ...REQUEST_PATH_MUTANTS,
  ...DIRECTIVE_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...FIELD_TTL_MUTANTS,
  ...LONG_VALUE_MUTANTS,
  ...JSON_MUTANTS,
  ...BLOOM_MUTANTS,
  ...SEARCH_MUTANTS,
  ...VECTOR_MUTANTS,
  ...SEARCH_CLIENTS_MUTANTS,
  ...SEARCH_ROUNDS_MUTANTS,
  ...SEARCH_WORDS_MUTANTS,
  ...SEARCH_AGREEMENT_MUTANTS,
  ...SEARCH_LOAD_MUTANTS,
  ...DATABASE_MUTANTS,
  ...FLUSH_MUTANTS,
  ...SESSION_MUTANTS,
  ...DIFFERENCE_MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...HISTORY_MUTANTS,
  ...STAGED_MUTANTS,
  ...BULK_MUTANTS,
  ...EVICTION_MUTANTS,
  ...BACKUP_MUTANTS,
  ...ARCHIVER_MUTANTS,
  ...ARCHIVE_TROUBLE_MUTANTS,
  ...ARCHIVE_READING_MUTANTS,
  ...RESTORE_MUTANTS,
  ...FIRST_LOAD_MUTANTS,
  ...FEATURE_MUTANTS,
  ...MEMORY_MUTANTS,
  ...MEMBERSHIP_MUTANTS,
  ...SECRET_MUTANTS,
  ...ROW_MUTANTS,
  ...FOLLOWING_MUTANTS,
  ...TLS_MUTANTS,
  ...TLS_TRANSITION_MUTANTS,
  ...CONNECTION_MUTANTS,
  ...CLIENT_MUTANTS,
  ...SHORTAGE_MUTANTS,
  ...CLOCK_MUTANTS,
  ...SICK_MUTANTS,
  ...ONE_DISK_MUTANTS,
  ...TROUBLE_MUTANTS,
  ...SIZE_MUTANTS,
  ...SECOND_FAULT_MUTANTS,
  ...COSTLY_TEXT_MUTANTS,
  ...COMMAND_LINE_MUTANTS,
  ...NEXT_PASSWORD_MUTANTS,
  ...SHARD_PORT_MUTANTS,
  ...SHARED_CONNECTION_MUTANTS,
  ...REDIS_ORDER_MUTANTS,
  ...STORAGE_MUTANTS,
  ...REPLICATION_MUTANTS,
  ...OWNER_MUTANTS,
  ...RETRY_MUTANTS,
  ...FAILURE_DETECTION_MUTANTS,
  ...NATIVE_CALL_MUTANTS,
  ...LEVEL_MUTANTS,
  ...PARTITION_MUTANTS,
  ...PATIENCE_MUTANTS,
  ...PRECEDENCE_MUTANTS,
  ...LOSS_MUTANTS,
  ...LONG_NAME_MUTANTS,
  ...AGING_MUTANTS,
];
