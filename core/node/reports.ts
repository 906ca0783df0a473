/** What a node reports about itself: its fitness to the master, and its status to operators. */

import type { Membership } from "./membership.ts";
import type { NodeSlots } from "./slots.ts";
import { STATUS_STEPS } from "./traffic.ts";
import { waitingKeys } from "./waiting_keys.ts";
import type { ServerOptions } from "../cluster/session.ts";
import { type SettingsCommand, settingsStatus } from "../cluster/settings.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import type { Address, Caller } from "../platform/ports.ts";
import { RunQueue } from "../overload/run_queue.ts";
import { VERSION } from "../platform/version.ts";
import { whyUnusable } from "../replication/ownership.ts";
import { isBlank, type Ring } from "../ring/ring.ts";
import { refusesRecords } from "../storage/disk_reserve.ts";
import { troublesStatus } from "../platform/troubles.ts";
import type { InspectReply, InspectRequest } from "../../proto/gen/kv/v1/cluster.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** The options of a node that its status shows. */
export interface ReportedOptions extends ServerOptions {
  /** The data directory. */
  readonly directory: string;
  /** The address of the Redis port in the same process. */
  readonly redisAddress?: () => Address | undefined;
  readonly announcement?: () => StatusReply["announcement"];
  /** How the process was started. */
  readonly launch?: () => StatusReply["launch"];
  readonly peer?: { status(): StatusReply["machine"] } | undefined;
}

/** A node at the moment of a request for its status. */
interface ReportedNode {
  readonly options: ReportedOptions;
  readonly slots: NodeSlots;
  readonly ring: Ring | undefined;
  readonly membership: Membership | undefined;
  /** The node's reply to a ping, which the status includes. */
  readonly ping: Pick<StatusReply, "role" | "active" | "ringVersion" | "node">;
  readonly address: Address;
  /** The monotonic time of the node's start. */
  readonly startedMs: number;
}

/**
 * Reports the node's disk, memory, links and replicas. The master asks for that before it gives the node anything.
 */
export function inspectionOf(
  slots: NodeSlots,
  ring: Ring | undefined,
  request: InspectRequest,
): InspectReply {
  const { engine, ownership } = slots;
  // A blank ring is not reported, since it cannot contradict the master's: see `contradiction`.
  const { clusterId = "", version = 0, nonce = "" } = ring === undefined || isBlank(ring) ? {} : ring;
  const entries = ring?.slots ?? [];
  const numbers = [...entries.keys()];
  const { unbuiltSlots } = slots.builds;
  return {
    stuck: engine.failure !== undefined || slots.disk.isStuck(),
    disk: slots.disk.report(request.probeDisk ?? false),
    cpu: slots.cpu.report(request),
    delays: { followers: slots.replicator.delays(), pinged: slots.peers.delays() },
    memoryShare: engine.memory.share,
    unusable: numbers.filter((slot) => whyUnusable(engine.slot(slot)) !== ""),
    unbuilt: unbuiltSlots.length === 0 ? undefined : { slots: unbuiltSlots },
    succession: ownership.succession,
    withLostValues: numbers.filter((slot) => engine.mending.lostValues(slot) > 0),
    unconfirmed: numbers.filter((slot) =>
      !ownership.isConfirmed(slot) && entries[slot]!.isr.some(({ id }) => id === engine.nodeId)
    ),
    clusterId,
    ringVersion: version,
    ringNonce: nonce,
    links: slots.peers.links,
    pausedMs: slots.replica.watch.time.pausedMs,
  };
}

/** Reports the node's part of `kv status`. */
export function statusOf(node: ReportedNode, caller: Caller): StatusReply {
  const { options, slots, ring, membership } = node;
  const { config, world: { clock } } = options;
  const { minInSync, transferBytesPerSecond } = config;
  const { replica, replicator, engine: { memory, freeBytes, limits } } = slots;
  const ends = slots.outOfSync(ring);
  return {
    ...node.ping,
    address: node.address,
    coordinator: membership?.sessionState ?? "suspended",
    slots: slots.status(ring),
    uptimeMs: clock.monotonicMs() - node.startedMs,
    wallMs: clock.wallMs(),
    version: VERSION,
    writer: ring?.writer ?? "",
    followers: replicator.followers(),
    mismatches: replicator.mismatches(),
    keyBytesMax: config.keyBytesMax,
    valueBytesMax: config.valueBytesMax,
    waiting: waitingKeys(slots.transactions.overdue(), caller, clock.monotonicMs()),
    refusesWrites: slots.engine.shortage || memory.shortage,
    isOutOfMemory: memory.shortage === "" ? undefined : slots.engine.shortage === "",
    refusesRecords: refusesRecords(freeBytes, limits.reserveBytes) || slots.engine.hasLostFiles || undefined,
    isAtMaxmemory: slots.eviction.share >= MEMORY_SHARES.full || undefined,
    ...Number.isFinite(memory.bytesMax) &&
      { memoryBytes: memory.usedBytes, memoryBytesMax: memory.bytesMax },
    aside: slots.engine.rescue.aside(),
    minInSync: slots.ownership.minInSync,
    isMinInSyncAuto: minInSync === "auto" || undefined,
    outOfSync: ends.length === 0 ? undefined : { ends },
    transferBytesPerSecond,
    longestPauseMs: replica.watch.time.longestPauseMs,
    waitingClients: RunQueue.of(clock).overload.waitingClients(clock.monotonicMs()) || undefined,
    traffic: slots.senders.metrics.traffic.read(clock.monotonicMs(), STATUS_STEPS),
    name: options.directory.split("/").findLast((part) => part !== "" && part !== "."),
    freeBytes,
    syncMs: slots.disk.syncMs,
    storedBytes: slots.storedBytes(),
    redis: options.redisAddress?.(),
    announcement: options.announcement?.(),
    machine: options.peer?.status(),
    launch: options.launch?.(),
    masters: [...membership?.masters ?? []],
    halted: "",
    indexes: slots.builds.status(caller),
    links: slots.peers.links,
    ...settingsStatus(options, commandOf(options)),
    // It comes last, since the check of the disk above may find one.
    troubles: troublesStatus(clock),
  };
}

/** The command whose settings the node reports. If a master shares its process, those of the master count too. */
export function commandOf({ launch }: ReportedOptions): SettingsCommand {
  return launch === undefined ? "data" : "server";
}
