/** INFO. All but the section `keyspace` describe this front end. */

import { keyspaceInfo } from "./databases.ts";
import { REDIS_VERSION } from "./connection.ts";
import { verbatim } from "./subcommands.ts";
import type { ClientSession, SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import type { Reply } from "../../keyspace/redis/reply.ts";
import { splitAddress } from "../../platform/address.ts";
import { maxmemoryOf, usageOf } from "./maxmemory.ts";

type Fields = Readonly<Record<string, string | number>>;

/** What stays the same from one INFO to the next. */
class Memo {
  runId: string | undefined = undefined;
  peakBytes = 0;
}

function serverFields(session: ClientSession): Fields {
  const { server, world: { clock, random } } = session, memo = session.shared(Memo);
  const seconds = Math.floor((clock.monotonicMs() - server.startedMs) / 1000);
  memo.runId ??= Array.from(random.bytes(20), (byte) => byte.toString(16).padStart(2, "0")).join("");
  return {
    redis_version: REDIS_VERSION,
    kv_version: server.process.version,
    redis_mode: "standalone",
    arch_bits: 64,
    process_id: server.process.id,
    run_id: memo.runId,
    tcp_port: splitAddress(server.address).port,
    server_time_usec: Math.floor(clock.wallMs() * 1000),
    uptime_in_seconds: seconds,
    uptime_in_days: Math.floor(seconds / 86_400),
  };
}

function clientFields({ server: { sessions, limits } }: ClientSession): Fields {
  return {
    connected_clients: sessions.size,
    maxclients: limits.connections,
    blocked_clients: [...sessions.values()].filter((each) => each.isBlocked).length,
    tracking_clients: 0,
  };
}

async function memoryFields(session: ClientSession): Promise<Fields> {
  const [{ usedBytes }, limit] = await Promise.all([usageOf(session), maxmemoryOf(session)]);
  // Monitors divide by it.
  const bytes = Math.max(1, usedBytes), memo = session.shared(Memo);
  const human = (size: number) => `${(size / 2 ** 20).toFixed(2)}M`;
  memo.peakBytes = Math.max(memo.peakBytes, bytes);
  return {
    used_memory: bytes,
    used_memory_human: human(bytes),
    used_memory_rss: session.server.process.memoryBytes(),
    used_memory_peak: memo.peakBytes,
    used_memory_peak_human: human(memo.peakBytes),
    maxmemory: limit.bytes,
    maxmemory_human: limit.bytes === 0 ? "0B" : human(limit.bytes),
    maxmemory_policy: limit.policy,
  };
}

async function statsFields(session: ClientSession): Promise<Fields> {
  const { evictedKeys } = await usageOf(session), { stats, sessions } = session.server;
  const distinct = (topic: "channel" | "pattern") =>
    new Set([...sessions.values()].flatMap(({ subscriptions }) => [...subscriptions[topic]])).size;
  return {
    total_connections_received: stats.accepted,
    total_commands_processed: stats.commands.values().reduce((sum, { calls }) => sum + calls, 0),
    total_net_input_bytes: stats.inputBytes,
    rejected_connections: stats.refused,
    evicted_keys: evictedKeys,
    evicted_clients: stats.evicted,
    pubsub_channels: distinct("channel"),
    pubsub_patterns: distinct("pattern"),
    total_error_replies: stats.errors.values().reduce((sum, count) => sum + count, 0),
  };
}

function cpuFields({ server }: ClientSession): Fields {
  const { user, system } = server.process.cpuMicroseconds();
  return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
}

function commandFields({ server: { stats } }: ClientSession): Fields {
  return Object.fromEntries([...stats.commands].map(([name, { calls, totalMs, rejected, failed }]) => [
    `cmdstat_${name}`,
    `calls=${calls},usec=${Math.round(totalMs * 1000)},` +
    `usec_per_call=${(totalMs * 1000 / Math.max(1, calls)).toFixed(2)},` +
    `rejected_calls=${rejected},failed_calls=${failed}`,
  ]));
}

function errorFields({ server: { stats } }: ClientSession): Fields {
  return Object.fromEntries(
    [...stats.errors].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]),
  );
}

/** In Redis' order. */
const SECTIONS: Readonly<Record<string, (session: ClientSession) => Fields | Promise<Fields>>> = {
  Server: serverFields,
  Clients: clientFields,
  Memory: memoryFields,
  Persistence: () => ({ loading: 0, async_loading: 0, rdb_bgsave_in_progress: 0, aof_enabled: 1 }),
  Stats: statsFields,
  Replication: () => ({ role: "master", connected_slaves: 0, master_repl_offset: 0 }),
  CPU: cpuFields,
  Modules: () => ({}),
  Commandstats: commandFields,
  Errorstats: errorFields,
  Cluster: () => ({ cluster_enabled: 0 }),
  Keyspace: keyspaceInfo,
};

async function info(session: ClientSession, args: Args): Promise<Reply> {
  const asked = new Set(args.length > 1 ? args.slice(1).map((word) => word.toLowerCase()) : ["default"]);
  const isAsked = (title: string) =>
    asked.has(title.toLowerCase()) || asked.has("all") || asked.has("everything") ||
    asked.has("default") && title !== "Commandstats";
  const texts: string[] = [];
  for (const [title, fieldsOf] of Object.entries(SECTIONS)) {
    if (!isAsked(title)) continue;
    const lines = Object.entries(await fieldsOf(session)).map(([name, value]) => `${name}:${value}\r\n`);
    texts.push(`# ${title}\r\n${lines.join("")}`);
  }
  return verbatim(texts.join("\r\n"));
}

/** The row. */
export const INFO_COMMAND: SessionCommand = {
  name: "info",
  arity: -1,
  flags: [],
  group: "server",
  run: info,
};
