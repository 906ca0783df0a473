/** `kv status`: a verdict on the cluster, and a row or a line for each server. */

import { clientFlags, type Command, type Context, ExitCode, flag, outputFlag } from "./framework/command.ts";
import { countOf, duration, size } from "../core/platform/quantities.ts";
import { type Io, jsonLine, painted } from "./framework/io.ts";
import { masterState, replacedBy, roleOf, serverTable } from "./status/table.ts";
import type { ServerStatus, SyncSummary } from "../core/client/api.ts";
import { type Health, healthOf } from "../core/health/health.ts";
import { adviceParts, withClientFlags } from "../core/health/commands.ts";
import { statusDocuments } from "../core/health/status_documents.ts";
import { wrap } from "../core/platform/config.ts";
import { UnreachableError } from "../core/platform/errors.ts";
import type { Ring } from "../core/ring/ring.ts";
import type { FollowerStatus, SlotStatus, TransferStatus } from "../proto/gen/kv/v1/kv.ts";
import { shardTable } from "./status/shards.ts";

const TABLE_WIDTH_MAX = 100;

export const statusCommand: Command = {
  summary: "show the health of the cluster and its servers",
  usage: "status [flags]",
  description: `Prints a verdict on the cluster, each problem, and what to do about it:
  healthy      the cluster survives the failures that it is built for
  degraded     all keys can be read and written, but something needs repair
  unavailable  some keys cannot be read or written; the exit code is 3
A table follows, with a row for each machine of kv server, or else for each server:
  ROLE         of a machine: the primary, to which Sentinel clients are sent; the owner of other
               slots; a replica; or a spare, which has no data
  ADDRESS      what kv admin and --addr take. REDIS is the address for Redis clients
  STANDS IN FOR
               the failed data node whose slots a standby has taken over
  VOTE         whether the machine has a vote. A failover needs a majority of the votes
  FAILOVERS    whether the machine is the one that runs them, or is ready to
  SLOTS        the slots that it serves, of those that it owns
  KEYS, SIZE   in those slots: keys of all types and databases, and their bytes
  REPLICAS     the replicas of those slots that are in sync, its own included
  FOLLOWS      the slots of other nodes of which it has a replica in sync
A cluster of shards has a second table, with the hash slots, the owner and the size of each shard.
The first has at most 100 columns, and leaves out what does not fit. With --verbose each server gets a
detailed line instead, and each data node a line for each follower, with its lag.
The line "ring level" says which formats the cluster uses. The level rises when an upgrade has ended.

With --output json it prints {"verdict": {"state", "problems": [{"state", "what", "todo", "slots",
"kind", "commands"}], "notes"}, "level", "forced"}, and then a document for each server. "forced"
lists the latest times that an operator forced an owner on slots; it is absent if none has.`,
  examples: ["kv status", "kv status --verbose", "kv status --output json --addr :9666,:9667"],
  isShortLived: true,
  flags: [
    ...clientFlags,
    outputFlag,
    flag("verbose", "print all details instead of the table"),
  ],
  async run({ io, flags, typed, connect }) {
    const status = await (await connect()).status();
    const health = healthOf(status.ring, status.servers);
    if (flags.required("output") === "json") {
      io.out(statusDocuments(status).map(jsonLine).join(""));
    } else {
      const isVerbose = flags.boolean("verbose");
      // A terminal of unknown size reports 0 columns. In a pipe, each problem stays on one line.
      const width = Math.min(io.columns || Infinity, TABLE_WIDTH_MAX);
      const columns = isVerbose ? io.columns : io.columns && width;
      io.out(healthText(io, health, clientFlagsIn(typed), columns));
      io.out(
        isVerbose
          ? fitting(status.servers.map((server) => serverText(status.ring, server)).join(""), columns)
          : serverTable(status, width),
      );
      io.out(shardTable(status));
      if (status.ring !== undefined) io.out(`ring level ${status.ring.level}\n`);
      io.out(fitting(health.notes.map((note) => `${note}\n`).join(""), columns));
    }
    return health.state === "unavailable" ? ExitCode.unavailable : ExitCode.done;
  },
};

/** The shortest event loop pause that the status shows. Clients notice a pause of this length. */
const PAUSE_SHOWN_MS = 100;

/**
 * Formats a server for --verbose, as in `master 127.0.0.1:9666 active, up 12 s, ring 4, coordinator connected, kv
 * 0.10.0`, with a line for each follower.
 */
function serverText(ring: Ring | undefined, server: ServerStatus): string {
  const { address, node, reply, error, sync } = server;
  const role = roleOf(ring, server);
  const replaced = replacedBy(server);
  const marks = `${node?.leaving ? " leaving" : ""}${
    replaced === undefined ? "" : ` stands in for ${replaced}`
  }`;
  const label = node === undefined ? "" : ` label ${node.label}${marks}`;
  if (reply === undefined) {
    const reason = error instanceof UnreachableError ? error.absence ?? "no reply in time" : error?.message;
    return `${role} ${address}${label} does not answer (${reason})\n`;
  }
  const { ringVersion, coordinator, uptimeMs, version, slots, followers, longestPauseMs } = reply;
  const parts = [
    `${role} ${address}${role === "master" ? ` ${masterState(reply)}` : label}`,
    ...(slots.length === 0 ? [] : slotsText(slots)),
    ...(sync === undefined ? [] : syncText(sync)),
    ...(reply.memoryBytesMax
      ? [`memory ${size(reply.memoryBytes ?? 0)} of ${size(reply.memoryBytesMax)}`]
      : []),
    ...(longestPauseMs < PAUSE_SHOWN_MS ? [] : [`longest recent pause ${duration(longestPauseMs)}`]),
    `up ${duration(uptimeMs)}`,
    `ring ${ringVersion}`,
    `coordinator ${coordinator}`,
    `kv ${version}`,
  ];
  return `${parts.join(", ")}\n${followers.map(followerText).join("")}`;
}

function slotsText(slots: readonly SlotStatus[]): string[] {
  const sum = (of: (slot: SlotStatus) => number) => slots.reduce((total, slot) => total + of(slot), 0);
  const reasons = new Set(slots.filter((slot) => !slot.serving).map((slot) => slot.reason));
  const others = sum(({ otherKeys = 0 }) => otherKeys);
  const why = reasons.size === 0 ? "" : ` (${[...reasons].join("; ")})`;
  return [
    `${sum(({ serving }) => serving ? 1 : 0)} of ${slots.length} slots served${why}`,
    countOf(sum(({ keys }) => keys), "key") + (others === 0 ? "" : ` (${others} outside database 0)`),
    size(sum(({ bytes }) => bytes)),
    `LSN sum ${sum(({ lastLsn }) => lastLsn)}`,
  ];
}

/**
 * Describes a node's replication: `2 to 3 replicas in sync` for the slots that it owns, and `in sync with 137 slots`
 * for those of others.
 */
function syncText({ owned, copiesLeast, copiesMost, followed }: SyncSummary): string[] {
  const range = copiesLeast === copiesMost ? copiesMost : `${copiesLeast} to ${copiesMost}`;
  const copies = owned === 0 ? [] : [`${range} ${copiesMost === 1 ? "replica" : "replicas"} in sync`];
  return [...copies, ...(followed > 0 || owned === 0 ? [`in sync with ${followed} slots of others`] : [])];
}

/** Formats a follower as a line such as `  replicated to 127.0.0.1:9801: 136 of 137 slots in sync, lag 12 records`. */
function followerText(follower: FollowerStatus): string {
  const { address, slots, inSync, lag, transfer } = follower;
  const behind = lag === 0 ? "" : `, lag ${countOf(lag, "record")}${backlogText(follower)}`;
  const transferring = transfer === undefined ? "" : `; ${transferText(transfer)}`;
  return `  replicated to ${address}: ${inSync} of ${slots} slots in sync${behind}${transferring}\n`;
}

/** Describes the backlog of a follower that gets no snapshot, such as ` (68 MiB, 70 s to catch up)`. */
function backlogText({ lagBytes, catchUpMs, transfer }: FollowerStatus): string {
  if (!lagBytes || transfer !== undefined) return "";
  return ` (${size(lagBytes)}${catchUpMs === undefined ? "" : `, ${duration(catchUpMs)} to catch up`})`;
}

function transferText({ slots, bytesSent, bytesLeft, bytesPerSecond }: TransferStatus): string {
  const left = bytesPerSecond > 0 ? `, ${duration(1000 * bytesLeft / bytesPerSecond)} to go` : "";
  return `${countOf(slots, "slot")} in transfer: ${size(bytesSent)} sent, ${size(bytesLeft)} left, ` +
    `${size(bytesPerSecond)}/s${left}`;
}

const COLORS = { healthy: "green", degraded: "yellow", unavailable: "red" } as const;

/**
 * Returns the typed flags that choose the cluster. A command that the status suggests needs them too, to reach the same
 * cluster.
 */
function clientFlagsIn(typed: Context["typed"]): string[] {
  return ["addr", "tls", "tls-transition", "cfg"].flatMap((name) =>
    name in typed ? [`--${name}`, String(typed[name])] : []
  );
}

function healthText(
  io: Io,
  { state, problems }: Health,
  flags: readonly string[],
  columns: number | undefined,
): string {
  const lines = problems.map(({ what, todo }) =>
    fitting(`  ${what}\n`, columns) + adviceText(withClientFlags(todo, flags), columns)
  );
  return `verdict: ${painted(io, COLORS[state], state)}\n${lines.join("")}`;
}

/**
 * Formats the advice for a problem, wrapped to the width. A command in it is never wrapped, so that it can be copied.
 */
function adviceText(todo: string, columns: number | undefined): string {
  const parts = adviceParts(todo).map((part, i) => i % 2 === 0 ? part : part.replaceAll(" ", UNBREAKABLE));
  return fitting(`    to do: ${parts.join("")}\n`, columns).replaceAll(UNBREAKABLE, " ");
}

/** The placeholder for a space at which a line must not be wrapped. */
const UNBREAKABLE = "\0";

/** Wraps long lines with a hanging indent, if there is a width. */
function fitting(text: string, columns: number | undefined): string {
  if (!columns) return text;
  return text.replaceAll(/^( *)(.+)$/gm, (_, indent: string, line: string) => {
    const [first, ...rest] = wrap(line, Math.max(MIN_WIDTH, columns - indent.length - 4), "");
    return [indent + first, ...rest.map((more) => `${indent}    ${more}`)].join("\n");
  });
}

const MIN_WIDTH = 30;
