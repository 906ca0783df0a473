/** The list of all faults, their injector, and the coverage report. */

import type { Cluster } from "./cluster.ts";
import { AIMED_FAULTS } from "./faults/aimed.ts";
import { BUSY_FAULTS } from "./faults/busy.ts";
import { COORDINATOR_FAULTS } from "./faults/coordinator.ts";
import { DISK_FAULTS, DISK_SPACE_FAULTS, SICK_DISK_FAULTS } from "./faults/disk.ts";
import type { Fault } from "./faults/fault.ts";
import { MEMBERSHIP_FAULTS } from "./faults/membership.ts";
import { NETWORK_FAULTS } from "./faults/network.ts";
import { PEOPLE_FAULTS, RESTORE } from "./faults/people.ts";
import { HIDDEN_PAUSES, PROCESS_FAULTS, SEEN_PAUSES } from "./faults/process.ts";
import { READER_FAULTS } from "./faults/readers.ts";
import { LATE_FAULTS, RETURN_FAULTS } from "./faults/returns.ts";
import { ROLLBACK_FAULTS } from "./faults/rollback.ts";
import { SHUTDOWN_FAULTS } from "./faults/shutdown.ts";
import { STALL_FAULTS } from "./faults/stalls.ts";
import { TRANSACTION_FAULTS } from "./faults/transactions.ts";
import { LOCAL_READS } from "./readers.ts";
import { UPGRADE_COUNTS } from "./upgrade.ts";
import type { SeededRandom } from "./world/random.ts";

/** Every kind of fault that a run may have. */
export const FAULTS: readonly Fault[] = [
  ...NETWORK_FAULTS,
  ...PROCESS_FAULTS,
  ...COORDINATOR_FAULTS,
  ...DISK_FAULTS,
  ...MEMBERSHIP_FAULTS,
  ...AIMED_FAULTS,
  ...PEOPLE_FAULTS,
  ...RETURN_FAULTS,
  // New faults go last, so that existing seeds keep their plans.
  ...HIDDEN_PAUSES,
  ...BUSY_FAULTS,
  ...SEEN_PAUSES,
  ...LATE_FAULTS,
  ...DISK_SPACE_FAULTS,
  RESTORE,
  ...TRANSACTION_FAULTS,
  ...SICK_DISK_FAULTS,
  ...ROLLBACK_FAULTS,
  ...SHUTDOWN_FAULTS,
  ...READER_FAULTS,
  ...STALL_FAULTS,
];

/** Injects the faults of the plan until it is stopped. */
export class FaultInjector {
  readonly #endings = new Set<() => void>();
  #stopped = false;

  constructor(readonly cluster: Cluster, readonly random: SeededRandom) {
    for (const fault of FAULTS) {
      const everyMs = cluster.plan.faultEveryMs.get(fault.name);
      if (everyMs !== undefined) this.#next(fault, everyMs, random.fork(fault.name));
    }
  }

  /** Ends all lasting faults, and injects no more. */
  stop(): void {
    this.#stopped = true;
    for (const end of [...this.#endings]) end();
  }

  #next(fault: Fault, everyMs: number, random: SeededRandom): void {
    const { scheduler } = this.cluster;
    scheduler.after(random.exponential(everyMs), () => {
      if (this.#stopped) return;
      this.#inject(fault, random);
      this.#next(fault, everyMs, random);
    });
  }

  #inject(fault: Fault, random: SeededRandom): void {
    const { cluster } = this;
    const undo = fault.inject(cluster, random);
    if (undo === undefined) return;
    cluster.count(fault.name);
    cluster.trace(`fault: ${fault.name}`);
    if (undo === true) return;
    const end = () => {
      if (!this.#endings.delete(end)) return;
      cluster.trace(`fault ends: ${fault.name}`);
      undo();
    };
    this.#endings.add(end);
    cluster.scheduler.after(random.exponential(fault.lastsMs ?? 0), end);
  }
}

interface Pitfall {
  /** A short description. */
  readonly line: string;
  /** Counter names. The pitfall was exercised if one counter of each inner list is above zero. */
  readonly by: readonly (readonly string[])[];
}

/**
 * Ways in which similar systems have failed. A run proves nothing about a pitfall whose counters stay at zero.
 *
 * Tested elsewhere: the real libraries (tests/zookeeper, tests/e2e); many masters that wait for one lock
 * (core/coordination/lock.ts); an oversized ring, and ZooKeeper restored from an old backup
 * (tests/unit/ring/document_test.ts); standbys that all catch up at once
 * (tests/unit/replication/snapshot_test.ts); a dump while slots move (tests/unit/client/calls_test.ts); two
 * processes on one directory (tests/unit/storage/sync_test.ts).
 */
const PITFALLS: readonly Pitfall[] = [
  { line: "a lease from the coordinator", by: [["coordinator session expired behind a follower cut off"]] },
  {
    line: "a paused master writes",
    by: [["master paused"], ["coordinator write refused to an ended session"]],
  },
  {
    line: "connection loss taken for expiry",
    by: [["coordinator connection lost after the call"], ["session expired", "all sessions expired"]],
  },
  { line: "the old session's node is still there", by: [["restarted within a session's time"]] },
  { line: "one-shot watches miss changes", by: [["coordinator server lags"], ["coordinator cut off"]] },
  {
    line: "connection loss on a create or on the ring's write",
    by: [["coordinator connection lost after the call"], ["coordinator connection lost before the call"]],
  },
  { line: "a stale read by a new master", by: [["coordinator server lags", "coordinator follower cut off"]] },
  { line: "every session has expired", by: [["all sessions expired"]] },
  { line: "the coordinator has no quorum", by: [["coordinator outage"]] },
  {
    line: "a zombie owner after a pause",
    by: [["owner went on after the ring had replaced it"]],
  },
  { line: "an owner stops waiting for a listed follower", by: [["member left the in-sync set"]] },
  {
    line: "an emptied replica, a late request",
    by: [["node comes back with an empty disk"], ["call handled twice: Propose"]],
  },
  {
    line: "diverged logs",
    by: [["log cut", "diverged log repaired"]],
  },
  { line: "old messages", by: [["call handled twice"], ["latency spike", "slow links"]] },
  {
    line: "a new owner's uncommitted tail",
    by: [["owner began to serve after replicating its uncommitted tail"]],
  },
  { line: "an orphaned replica", by: [["replica dropped"]] },
  { line: "a slow standby", by: [["slow links"], ["member left the in-sync set"]] },
  { line: "catching up by a snapshot", by: [["replica replaced"]] },
  {
    line: "a master changes in the middle of a promotion",
    by: [["ring writer changed at a promotion"]],
  },
  { line: "a promotion", by: [["promotion"], ["node relisted"]] },
  { line: "a rolling upgrade", by: [[UPGRADE_COUNTS.raisedUnderLoad]] },
  { line: "a hand-over", by: [["hand-over"]] },
  { line: "a stale read at a follower", by: [[LOCAL_READS], ["reader rejects at a hand-over"]] },
  { line: "a node that leaves", by: [["node is drained, and that is undone"]] },
  { line: "a retry runs twice", by: [["retry that changed nothing was logged"]] },
  { line: "replicas that differ", by: [["replicas compared"]] },
  { line: "a client forgotten", by: [["client forgotten"]] },
  { line: "a failed sync", by: [["sync failed"]] },
  { line: "rot", by: [["bit rot"]] },
  { line: "an unreadable sector", by: [["unreadable sector"]] },
  { line: "power loss", by: [["node without power"], ["power lost within a disk call"]] },
  { line: "a full disk", by: [["disk full"]] },
  { line: "a sick machine", by: [['"changed which nodes are unfit, or moved their slots"']] },
  { line: "a master that is deposed", by: [['"deposed the active master, which does not answer"']] },
  { line: "the directory of another cluster", by: [["started on the folder of another cluster"]] },
  {
    line: "a replica that returns with less data",
    by: [
      ["came back without the end of its log"],
      ["came back without its log"],
      ["came back with an older folder"],
      ["in sync by the ring, came back without acknowledged writes"],
    ],
  },
  { line: "a suspended machine", by: [["machine suspended"]] },
  {
    line: "a suspended machine whose clocks know nothing",
    by: [[
      "pause that no clock sees",
      "owner paused behind its clocks, and asked by a client with an old ring",
    ]],
  },
];

/** The server log messages among the counters. Their counter names are quoted. */
export const COUNTED_MESSAGES = PITFALLS.flatMap(({ by }) => by.flat())
  .flatMap((name) => /^"(.*)"$/.exec(name)?.[1] ?? []);

/** Lists the faults and pitfalls that runs with these counts have not exercised. */
export function neverHit(counts: ReadonlyMap<string, number>): string[] {
  const missing = (name: string) => !counts.get(name);
  const faults = FAULTS.filter(({ name }) => missing(name));
  const lines = PITFALLS.filter(({ by }) => by.some((names) => names.every(missing)));
  return [
    ...faults.map(({ name }) => `fault: ${name}`),
    ...lines.map(({ line, by }) => `pitfall: ${line} (${by.map((names) => names.join(" or ")).join("; ")})`),
  ];
}
