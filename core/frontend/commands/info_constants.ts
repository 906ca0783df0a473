/**
 * The fields of INFO that never change in kv. They describe parts of Redis that kv does not have, such as forks, the
 * append-only file and the allocator. Monitors read them without a default, so they look as in a Redis that is idle.
 */

import { MODULE_LINES } from "../modules.ts";

/** The names of the INFO fields that are always 0, by section. */
const ZEROS: Readonly<Record<string, string>> = {
  Server: "redis_git_dirty redis_build_id io_threads_active",
  Clients: "cluster_connections clients_in_timeout_table",
  Memory:
    `used_memory_overhead used_memory_startup used_memory_lua used_memory_vm_eval used_memory_scripts_eval
    used_memory_vm_functions used_memory_vm_total used_memory_functions used_memory_scripts allocator_frag_bytes
    allocator_rss_bytes rss_overhead_bytes mem_not_counted_for_evict mem_replication_backlog
    mem_total_replication_buffers mem_clients_slaves mem_cluster_links mem_aof_buffer active_defrag_running
    lazyfree_pending_objects lazyfreed_objects`,
  Persistence:
    `async_loading current_cow_peak current_cow_size current_cow_size_age current_save_keys_processed
    current_save_keys_total rdb_last_cow_size rdb_last_load_keys_expired
    rdb_last_load_keys_loaded aof_rewrite_scheduled aof_last_cow_size module_fork_in_progress
    module_fork_last_cow_size aof_current_size aof_base_size aof_pending_rewrite aof_buffer_length
    aof_rewrite_buffer_length aof_pending_bio_fsync aof_delayed_fsync`,
  Stats: `total_net_repl_input_bytes total_net_repl_output_bytes sync_full sync_partial_ok sync_partial_err
    expired_time_cap_reached_count expire_cycle_cpu_milliseconds latest_fork_usec total_forks migrate_cached_sockets
    slave_expires_tracked_keys active_defrag_hits active_defrag_misses active_defrag_key_hits active_defrag_key_misses
    total_active_defrag_time current_active_defrag_time unexpected_error_replies dump_payload_sanitizations
    io_threaded_reads_processed io_threaded_writes_processed`,
  Replication: "repl_backlog_active repl_backlog_size repl_backlog_first_byte_offset repl_backlog_histlen",
  CPU: "used_cpu_sys_children used_cpu_user_children",
};

/** The constant INFO fields with other values than 0, by section. */
const OTHERS: Readonly<Record<string, Readonly<Record<string, string | number>>>> = {
  Server: { redis_git_sha1: "00000000", arch_bits: 64, multiplexing_api: "tokio", gcc_version: "0.0.0" },
  Memory: {
    used_memory_dataset_perc: "100.00%",
    used_memory_lua_human: "0B",
    used_memory_vm_total_human: "0B",
    used_memory_scripts_human: "0B",
    allocator_frag_ratio: "1.00",
    allocator_rss_ratio: "1.00",
    rss_overhead_ratio: "1.00",
    mem_allocator: "v8",
  },
  Persistence: { current_fork_perc: "0.00", aof_enabled: 1 },
  Stats: {
    instantaneous_input_repl_kbps: "0.00",
    instantaneous_output_repl_kbps: "0.00",
    expired_stale_perc: "0.00",
  },
  Replication: { master_replid2: "0".repeat(40), second_repl_offset: -1 },
};

/** The text of INFO's constant fields, by section. */
export const CONSTANT_LINES: ReadonlyMap<string, string> = new Map<string, string>(
  Object.entries(ZEROS).map(([section, names]) => {
    const fields = [...Object.entries(OTHERS[section] ?? {}), ...names.split(/\s+/).map((name) => [name, 0])];
    return [section, fields.map(([name, value]) => `${name}:${value}\r\n`).join("")];
  }),
).set("Modules", MODULE_LINES);
