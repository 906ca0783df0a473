/** INFO. Figures on keys are of the cluster, and all others of this front end. A shard port reports its share. */

import { isOutage } from "../errors.ts";
import { modeOf } from "./cluster.ts";
import { keyspaceInfo } from "./databases.ts";
import { BusySessions } from "../diagnosis/busy_sessions.ts";
import { Texts } from "../scripts/texts.ts";
import { verbatim } from "./subcommands.ts";
import { Observer } from "../diagnosis/observer.ts";
import { LastRunningTimes, runningTimesOf, runningTimesSince } from "../diagnosis/running_times.ts";
import type { LoadProgress } from "../loading/accounts.ts";
import { traitsOf } from "../topology/libraries.ts";
import { NO_BYTES } from "../output.ts";
import type { SummedStats } from "../diagnosis/port_stats.ts";
import { type ClientSession, Encoded, type SessionCommand } from "../session.ts";
import { reportedStats, reports, reportsClusterCounters, shareOfLimit, shareOfProcess } from "../shares.ts";
import type { Topic } from "../../router/backend.ts";
import type { ClusterCounter } from "../diagnosis/stats.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { CommandError, type Reply } from "../../keyspace/protocol/reply.ts";
import { splitAddress } from "../../platform/address.ts";
import { sha1Hex } from "../../platform/sha1.ts";
import { isArchiveHealthy } from "../../ring/archiving.ts";
import { BRIEFLY, briefRing, maxmemoryOf, unlessUnavailable, usageOf } from "./maxmemory.ts";
import { failoverState } from "./failover.ts";
import { CONSTANT_LINES } from "./info_constants.ts";
import { replicasOf, zoneField } from "./replicas.ts";
import { roleInfo } from "./replication.ts";
import { rewriteFields } from "./rewrite.ts";
import { saveFields } from "./save.ts";
import { sentinelFields } from "./sentinel.ts";
import { looking } from "../../platform/assert.ts";

/**
 * The fields of one section of INFO, by name. V8 builds a literal several times faster without a spread, so
 * `info_constants.ts` has the fields that never change.
 */
type Fields = Readonly<Record<string, string | number>>;
/** Returns the cluster's usage figures. It asks the cluster only once for all sections of an INFO. */
type Usage = () => ReturnType<typeof usageOf>;

const NOT_BY_DEFAULT = ["Commandstats", "Latencystats", "Runstats"];

/** Formats a size as INFO's `_human` fields do, such as `1.50M`. */
function human(bytes: number): string {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 2)}${"BKMGTP"[power]}`;
}

/** What a front end remembers between calls of INFO: its `run_id`, and its peak memory use. */
class Memo {
  runId: string | undefined = undefined;
  /** The highest `used_memory` that each port has reported, by its shard. */
  readonly peakBytes = new Map<number | undefined, number>();
}

function serverFields(session: ClientSession): Fields {
  const { server, world: { clock, random } } = session;
  const memo = session.shared(Memo);
  const seconds = Math.floor((clock.monotonicMs() - server.startedMs) / 1000);
  memo.runId ??= random.bytes(20).toHex();
  return {
    redis_version: server.parameters.get("redis-version"),
    kv_version: server.process.version,
    redis_mode: modeOf(session),
    ...server.process.about,
    ...zoneField(server),
    process_id: server.process.id,
    run_id: memo.runId,
    tcp_port: splitAddress(session.shard === undefined ? server.address : session.link.local).port,
    server_time_usec: Math.floor(clock.wallMs() * 1000),
    uptime_in_seconds: seconds,
    uptime_in_days: Math.floor(seconds / 86_400),
    hz: server.parameters.get("hz"),
    configured_hz: server.parameters.get("hz"),
    lru_clock: Math.floor(clock.wallMs() / 1000) % 2 ** 24,
  };
}

/**
 * Returns the section `server` for the Sentinel port. That port asks for no login, so the paths of the server's files
 * are left out.
 */
function sentinelServerFields(session: ClientSession): Fields {
  return { ...serverFields(session), executable: "", config_file: "" };
}

function busySessionsOf(asker: ClientSession): ClientSession[] {
  return asker.shared(BusySessions).list().filter((each) => reports(asker, each));
}

function countClients(asker: ClientSession): number {
  const { sessions } = asker.server;
  if (asker.shard === undefined) return sessions.size;
  return sessions.values().reduce((count, each) => count + Number(reports(asker, each)), 0);
}

function clientFields(session: ClientSession): Fields {
  const { limits, paused } = session.server;
  const busy = busySessionsOf(session);
  const most = { input: 0, output: 0 };
  const counts = { subscribed: 0, watching: 0, blocked: 0, tracking: 0 };
  for (const { link, isSubscribed, watches, isBlocked, tracking } of busy) {
    most.input = Math.max(most.input, link.requestBytes);
    most.output = Math.max(most.output, link.unreadBytes);
    if (isSubscribed) counts.subscribed++;
    if (watches !== undefined) counts.watching++;
    if (isBlocked || link.isHeldByPause) counts.blocked++;
    if (tracking !== undefined) counts.tracking++;
  }
  return {
    connected_clients: countClients(session),
    client_recent_max_input_buffer: most.input,
    client_recent_max_output_buffer: most.output,
    pubsub_clients: counts.subscribed,
    watching_clients: counts.watching,
    paused_actions: paused,
    maxclients: limits.connections,
    blocked_clients: counts.blocked,
    tracking_clients: counts.tracking,
    total_blocking_keys: countDistinct(busy, ({ awaitedKeys }) => awaitedKeys),
  };
}

function countDistinct(
  sessions: readonly ClientSession[],
  namesOf: (session: ClientSession) => Iterable<string>,
): number {
  const names = new Set<string>();
  for (const session of sessions) for (const name of namesOf(session)) names.add(name);
  return names.size;
}

/** Returns the fields of INFO's section `memory`. */
export async function memoryFields(session: ClientSession, usage: Usage): Promise<Fields> {
  const [{ usedBytes, bytesOf }, limit] = await Promise.all([usage(), maxmemoryOf(session)]);
  const { shard } = session;
  const { totals: { requestBytes, unreadBytes } } = session.server;
  const memo = session.shared(Memo);
  // Monitoring tools divide by this figure, so it is never 0.
  const used = Math.max(1, shard === undefined ? usedBytes : bytesOf(shard));
  const resident = shareOfProcess(session, session.server.process.memoryBytes());
  const total = session.server.process.totalMemoryBytes ?? 0;
  const limitBytes = shareOfLimit(session, limit.bytes);
  const peak = Math.max(memo.peakBytes.get(shard) ?? 0, used);
  memo.peakBytes.set(shard, peak);
  return {
    used_memory: used,
    used_memory_human: human(used),
    used_memory_rss: resident,
    used_memory_rss_human: human(resident),
    used_memory_peak: peak,
    used_memory_peak_human: human(peak),
    used_memory_peak_perc: `${(100 * used / peak).toFixed(2)}%`,
    used_memory_dataset: used,
    allocator_allocated: resident,
    allocator_active: resident,
    allocator_resident: resident,
    total_system_memory: total,
    total_system_memory_human: human(total),
    number_of_cached_scripts: session.shared(Texts).count,
    maxmemory: limitBytes,
    maxmemory_human: human(limitBytes),
    maxmemory_policy: limit.policy,
    mem_fragmentation_ratio: (resident / used).toFixed(2),
    mem_fragmentation_bytes: resident - used,
    mem_clients_normal: shareOfProcess(session, requestBytes + unreadBytes),
  };
}

const SILENT_ARCHIVER: Fields = {
  kv_archive_last_cut: 0,
  kv_archive_age_ms: -1,
  kv_archive_status: "err",
  kv_archive_trouble: "the active master does not answer",
};

/** Returns the fields of INFO's section `persistence`. */
async function persistenceFields(session: ClientSession, usage: Usage): Promise<Fields> {
  const { loading } = session.server;
  return {
    loading: Number(loading !== undefined),
    ...saveFields(session),
    ...rewriteFields(session),
    aof_last_write_status: (await usage()).isDiskFull ? "err" : "ok",
    ...loading === undefined
      ? await archiveFields(session)
      : loadingFields(session, loading.options.progress),
  };
}

/**
 * Returns INFO's fields on the progress of a load. As in Redis, the remaining time is 1 while it cannot be estimated.
 */
function loadingFields(
  { server, world: { clock } }: ClientSession,
  progress: Readonly<LoadProgress> | undefined,
): Fields {
  const { totalBytes = 0, share = 0 } = progress ?? {};
  const passedMs = clock.monotonicMs() - server.startedMs;
  return {
    loading_start_time: Math.floor((clock.wallMs() - passedMs) / 1000),
    loading_total_bytes: totalBytes,
    loading_loaded_bytes: Math.floor(share * totalBytes),
    loading_loaded_perc: (100 * share).toFixed(2),
    loading_eta_seconds: share === 0 ? 1 : Math.ceil(passedMs * (1 - share) / share / 1000),
  };
}

/**
 * Returns INFO's fields on the archive, or none if the cluster has no archive. The age is -1 if the archiver does not
 * answer.
 */
async function archiveFields({ account: { client } }: ClientSession): Promise<Fields> {
  try {
    const archive = await client.admin.archiveStatus(BRIEFLY.timeoutMs);
    if (archive === undefined) return {};
    const { cut, ageMs, trouble, loss, warnings } = archive;
    return {
      kv_archive_last_cut: cut,
      kv_archive_age_ms: Math.round(ageMs),
      kv_archive_status: isArchiveHealthy(archive) ? "ok" : "err",
      kv_archive_trouble: (trouble || loss || warnings[0] || "").replaceAll(/[^ -~]/g, "?"),
    };
  } catch (error) {
    unlessUnavailable(error);
    return (await client.ring(BRIEFLY).catch(unlessUnavailable))?.archiving ? SILENT_ARCHIVER : {};
  }
}

async function clusterFields(session: ClientSession): Promise<Fields> {
  const ring = await briefRing(session);
  return {
    cluster_enabled: Number(modeOf(session) === "cluster"),
    kv_slots: ring?.slots.length ?? 0,
    ...ring?.settings.hash === "crc16" && { kv_shards: ring.slots.length },
    ...ring?.versionsAbove !== undefined && { kv_versions_above: ring.versionsAbove },
  };
}

async function statsFields(session: ClientSession, usage: Usage): Promise<Fields> {
  const { server, server: { trackingBudget }, world } = session;
  const ofCluster = await reportsClusterCounters(session) ? await usage() : undefined;
  const since = (counter: ClusterCounter) =>
    ofCluster === undefined ? 0 : server.stats.since(counter, ofCluster[counter]);
  const stats = reportedStats(session);
  const denied = stats.counts("denied");
  const busy = busySessionsOf(session);
  const distinct = (topic: Topic) => countDistinct(busy, ({ subscriptions }) => subscriptions[topic]);
  const nowMs = world.clock.monotonicMs();
  return {
    total_connections_received: stats.count("accepted"),
    total_commands_processed: stats.count("calls"),
    instantaneous_ops_per_sec: Math.round(stats.rate("calls", nowMs)),
    total_net_input_bytes: stats.count("inputBytes"),
    total_net_output_bytes: stats.count("outputBytes"),
    instantaneous_input_kbps: (stats.rate("inputBytes", nowMs) / 1024).toFixed(2),
    instantaneous_output_kbps: (stats.rate("outputBytes", nowMs) / 1024).toFixed(2),
    rejected_connections: stats.count("refused"),
    expired_subkeys: since("expiredFields"),
    expired_keys: since("expiredKeys"),
    evicted_keys: since("evictedKeys"),
    evicted_clients: stats.count("evicted"),
    keyspace_hits: stats.count("hits"),
    keyspace_misses: stats.count("misses"),
    pubsub_channels: distinct("channel"),
    pubsub_patterns: distinct("pattern"),
    pubsubshard_channels: distinct("shard"),
    tracking_total_keys: shareOfProcess(session, trackingBudget.total("keys")),
    tracking_total_items: shareOfProcess(session, trackingBudget.total("items")),
    tracking_total_prefixes: countDistinct(busy, ({ tracking }) => tracking?.tracker.prefixes ?? []),
    total_error_replies: stats.counts("errors").values().reduce((sum, count) => sum + count, 0),
    acl_access_denied_auth: denied.get("auth") ?? 0,
    acl_access_denied_cmd: denied.get("command") ?? 0,
    acl_access_denied_key: denied.get("key") ?? 0,
    acl_access_denied_channel: denied.get("channel") ?? 0,
    kv_dropped_commands: stats.count("dropped"),
    kv_undelivered_replies: stats.count("undelivered"),
    ...followerReadFields(stats),
  };
}

/** Returns the counts of reads at this node as a follower. A reason for forwarding has a field once it has occurred. */
function followerReadFields(stats: SummedStats): Fields {
  const forwarded = stats.forwardedReads().filter(({ count }) => count > 0);
  return {
    kv_follower_reads_local: stats.count("localReads"),
    kv_follower_reads_forwarded: forwarded.reduce((sum, { count }) => sum + count, 0),
    ...Object.fromEntries(
      forwarded.map(({ reason, count }) => [`kv_follower_reads_forwarded_${reason}`, count]),
    ),
  };
}

async function replicationFields(session: ClientSession): Promise<Fields> {
  const [role, { count, listed }, failover, ring] = await Promise.all([
    roleInfo(session),
    replicasOf(session),
    failoverState(session),
    briefRing(session),
  ]);
  const inSync = `state=online,offset=${role.master_repl_offset},lag=0`;
  return {
    ...role,
    connected_slaves: count,
    ...Object.fromEntries(listed.map(([ip, port], i) => [`slave${i}`, `ip=${ip},port=${port},${inSync}`])),
    master_failover_state: failover,
    // All machines of a cluster have one history, and so one ID.
    master_replid: sha1Hex(ring?.clusterId ?? ""),
  };
}

function cpuFields(session: ClientSession): Fields {
  const { user, system } = session.server.process.cpuMicroseconds();
  return {
    used_cpu_sys: (shareOfProcess(session, system) / 1e6).toFixed(6),
    used_cpu_user: (shareOfProcess(session, user) / 1e6).toFixed(6),
  };
}

function commandFields(session: ClientSession): Fields {
  return Object.fromEntries(
    [...reportedStats(session).commands()].map((
      [name, { calls, scriptCalls, totalMs, rejected, failed }],
    ) => [
      `cmdstat_${name}`,
      `calls=${calls + scriptCalls},usec=${Math.round(totalMs * 1000)},` +
      `usec_per_call=${(totalMs * 1000 / Math.max(1, calls + scriptCalls)).toFixed(2)},` +
      `rejected_calls=${rejected},failed_calls=${failed}`,
    ]),
  );
}

function errorFields(session: ClientSession): Fields {
  return Object.fromEntries(
    [...reportedStats(session).counts("errors")].map((
      [code, count],
    ) => [`errorstat_${code}`, `count=${count}`]),
  );
}

function latencyFields(session: ClientSession): Fields {
  const { percentiles, tracksLatency } = session.shared(Observer).settings;
  if (!tracksLatency || percentiles.length === 0) return {};
  const timed = [...reportedStats(session).commands()].filter(([, { durations }]) => durations.count > 0);
  return Object.fromEntries(timed.map(([name, { durations }]) => [
    `latency_percentiles_usec_${name}`,
    percentiles.map((percent) => `p${percent}=${durations.percentile(percent).toFixed(3)}`).join(),
  ]));
}

async function runningTimeFields(session: ClientSession): Promise<Fields> {
  const { server, account } = session;
  if (server.loading !== undefined || !await reportsClusterCounters(session)) return {};
  const sums = await runningTimesOf(account, server.shared(LastRunningTimes), BRIEFLY);
  const times = runningTimesSince(server.stats.runningTimesBefore, sums);
  return Object.fromEntries(times.map(({ command, runs, microseconds }) => [
    `runstat_${command}`,
    `runs=${runs},usec=${microseconds},usec_per_run=${(microseconds / runs).toFixed(2)}`,
  ]));
}

type Sections = Readonly<Record<string, (session: ClientSession, usage: Usage) => Fields | Promise<Fields>>>;

/** The sections of INFO, in Redis' order. `Runstats` is kv's own. */
const SECTIONS: Sections = {
  Server: serverFields,
  Clients: clientFields,
  Memory: memoryFields,
  Persistence: persistenceFields,
  Stats: statsFields,
  Replication: replicationFields,
  CPU: cpuFields,
  Modules: () => ({}),
  Commandstats: commandFields,
  Errorstats: errorFields,
  Latencystats: latencyFields,
  Runstats: runningTimeFields,
  Cluster: clusterFields,
  Keyspace: (session) => session.server.loading === undefined ? keyspaceInfo(session) : {},
};

/** The sections of INFO at a Sentinel port. None of them needs a login. */
const SENTINEL_SECTIONS: Sections = {
  Server: sentinelServerFields,
  Clients: clientFields,
  CPU: cpuFields,
  Sentinel: sentinelFields,
};

function isAsked(args: Args, title: string): boolean {
  const asked = args.length > 1 ? args.slice(1).map((word) => word.toLowerCase()) : ["default"];
  const isByDefault = asked.includes("default") && !NOT_BY_DEFAULT.includes(title);
  return isByDefault || [title.toLowerCase(), "all", "everything"].some((word) => asked.includes(word));
}

/**
 * Answers INFO, but fails during an outage if the section `server` is asked for, as health checks do. The other
 * sections stay available for diagnosis.
 */
async function checkedInfo(session: ClientSession, args: Args): Promise<Reply | Encoded> {
  if (!isAsked(args, "Server")) return await info(session, args, SECTIONS);
  try {
    const { outageWatch } = session.server;
    const refusal = outageWatch.isOutage ? await outageWatch.refusal() : undefined;
    if (refusal !== undefined) throw refusal;
    // An outage may also begin while the sections wait for the cluster.
    return await info(session, args, SECTIONS);
  } catch (error) {
    const isTransient = error instanceof CommandError && isOutage(error.message);
    if (!isTransient || !traitsOf(session).failsQueueAfterInfoError) throw error;
    session.link.quit();
    return new Encoded(NO_BYTES);
  }
}

async function info(session: ClientSession, args: Args, sections: Sections): Promise<Reply> {
  let known: ReturnType<Usage> | undefined;
  const usage = () => known ??= usageOf(session);
  const texts: string[] = [];
  for (const [title, fieldsOf] of Object.entries(sections)) {
    if (!isAsked(args, title)) continue;
    const fields = await looking(() => fieldsOf(session, usage));
    let text = `# ${title}\r\n`;
    for (const name in fields) text += `${name}:${fields[name]}\r\n`;
    texts.push(text + (CONSTANT_LINES.get(title) ?? ""));
  }
  return verbatim(texts.join("\r\n"));
}

/** The command table's row for INFO. */
export const INFO_COMMAND: SessionCommand = {
  name: "info",
  arity: -1,
  flags: [],
  group: "server",
  run: checkedInfo,
  runInMulti: (session, args) => info(session, args, SECTIONS),
  needsNoCluster: () => true,
};

/** The row for INFO in a Sentinel port's command table. */
export const SENTINEL_INFO_COMMAND: SessionCommand = {
  ...INFO_COMMAND,
  run: (session, args) => info(session, args, SENTINEL_SECTIONS),
};
