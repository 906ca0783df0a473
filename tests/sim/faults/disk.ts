/** Disk faults: no space, power loss, corruption, a failed fsync, and the wrong disk. */

import { isBlank } from "../../../core/ring/ring.ts";
import { downMs, type Fault } from "./fault.ts";

export const DISK_FAULTS: readonly Fault[] = [
  {
    name: "disk full",
    group: "disk",
    lastsMs: 1500,
    inject: ({ nodes }, random) => {
      const { disk } = random.pick(nodes);
      disk?.full(random.below(30_000));
      return () => disk?.full(undefined);
    },
  },
  {
    name: "power lost within a disk call",
    group: "disk",
    inject: ({ nodes }, random) => {
      const running = nodes.filter((machine) => machine.alive);
      if (running.length === 0) return undefined;
      random.pick(running).disk?.failPowerWithin(random.pick([5, 50, 500]));
      return true;
    },
  },
  {
    name: "bit rot",
    group: "disk",
    inject: (cluster, random) => {
      if (!random.pick(cluster.nodes).disk?.rot()) return undefined;
      cluster.workload.corrupted = true;
      return true;
    },
  },
  {
    name: "unreadable sector",
    group: "disk",
    inject: (cluster, random) => {
      if (!random.pick(cluster.nodes).disk?.spoil()) return undefined;
      cluster.workload.corrupted = true;
      return true;
    },
  },
  {
    name: "next sync fails",
    group: "disk",
    inject: ({ nodes }, random) => {
      random.pick(nodes).disk?.failNextSync();
      return true;
    },
  },
  {
    name: "started on the folder of another cluster",
    group: "disk",
    inject: (cluster, random) => {
      const machine = random.pick(cluster.nodes);
      const { ring } = cluster.rings;
      // While the ring is blank, a saved ring of another cluster takes precedence.
      if (machine.retired || machine.borrows || ring === undefined || isBlank(ring)) return undefined;
      const version = random.chance(0.5) ? 1 + random.below(2 * ring.version) : undefined;
      machine.kill("process");
      machine.borrows = true;
      const own = machine.putDisk(
        cluster.foreignDisk(machine.random.fork(`foreign ${machine.starts}`), version),
      );
      machine.startIn(50);
      cluster.scheduler.after(downMs(random) + 500, () => {
        machine.kill("process");
        machine.retired = false;
        machine.borrows = false;
        if (own !== undefined) machine.putDisk(own);
        machine.startIn(50);
      });
      return true;
    },
  },
];

/**
 * Storage refuses writes long before such a disk is full. But the node may accept a slot that does not fit twice.
 */
export const DISK_SPACE_FAULTS: readonly Fault[] = [
  {
    name: "node comes back with an empty disk that has little room",
    group: "disk",
    lastsMs: 8000,
    inject: (cluster, random) => {
      const machine = random.pick(cluster.nodes);
      if (!cluster.mayLose(machine)) return undefined;
      cluster.lose(machine);
      const disk = machine.disk!;
      machine.startIn(50);
      // The limit applies after the start, which preallocates the log.
      const freeBytes = cluster.plan.config.reserveBytes + random.below(random.pick([3_000, 30_000]));
      let over = false;
      cluster.scheduler.after(100, () => over || disk.full(freeBytes));
      return () => {
        over = true;
        disk.full(undefined);
      };
    },
  },
];

/** Disks that stay full or slow for long enough that their nodes step aside. */
export const SICK_DISK_FAULTS: readonly Fault[] = [
  {
    name: "disk slow",
    group: "disk",
    lastsMs: 6000,
    inject: ({ nodes }, random) => {
      // Overlapping faults would soon make all disks slow, and few operations would get through.
      if (nodes.some(({ disk }) => disk?.delaysSyncs)) return undefined;
      const { disk } = random.pick(nodes);
      disk?.delaySyncs(random.pick([150, 400, 700]));
      return () => disk?.delaySyncs(0);
    },
  },
  {
    name: "all disks slow",
    group: "disk",
    lastsMs: 2000,
    inject: ({ nodes }) => {
      const disks = nodes.map(({ disk }) => disk);
      if (disks.some((disk) => disk?.delaysSyncs)) return undefined;
      for (const disk of disks) disk?.delaySyncs(150);
      return () => disks.forEach((disk) => disk?.delaySyncs(0));
    },
  },
  {
    name: "disk of the busiest owner filled by another program",
    group: "disk",
    lastsMs: 4000,
    inject: (cluster, random) => {
      const disk = cluster.busiestOwner()?.disk;
      if (disk === undefined || cluster.nodes.some((machine) => machine.disk?.isLimited)) return undefined;
      disk.full(random.below(cluster.plan.config.reserveBytes));
      return () => disk.full(undefined);
    },
  },
];
