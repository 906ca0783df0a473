/** A simulated machine: its process, its clock, and a disk that outlives the process. */

import { messageOf } from "../../core/platform/errors.ts";
import type { Clock, Disk, Log, World } from "../../core/platform/ports.ts";
import { SimClock } from "./world/clock.ts";
import { SimCoordinator } from "./world/coordinator.ts";
import { CrashingDisk, type DiskTrouble } from "./world/crashing_disk.ts";
import { SimDisk } from "./world/disk.ts";
import type { SimEnsemble } from "./world/ensemble.ts";
import type { SimNetwork } from "./world/network.ts";
import type { SeededRandom } from "./world/random.ts";
import { type Scheduler, SimProcess } from "./world/scheduler.ts";
import { type Listening, SimTransport } from "./world/transport.ts";

/** State shared by all machines of a run. */
export interface Surroundings {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork<Listening>;
  readonly ensemble: SimEnsemble;
  readonly trace: (text: string) => void;
  /** Unless the run is traced, debug messages are passed on without their fields. */
  readonly isTraced: boolean;
  readonly count: (what: string) => void;
  readonly violated: (what: string) => void;
  /** Called with each log message. */
  readonly said: (machine: string, level: string, text: string) => void;
  /** The machine's process is about to die, possibly in the middle of an event. */
  readonly dying: (machine: Machine<Program>) => void;
  /** The maximum clock rate error: 0.01 is one per cent. */
  readonly clockSkew: number;
  readonly wallApartMs: number;
  readonly timerLateMsMax: number;
}

/** A program that a machine runs. */
export interface Program {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Resolves when it has ended. */
  readonly stopped: Promise<Error | undefined>;
}

/**
 * A machine with a disk, a drifting clock, and at most one process at a time. A process that exits by itself is
 * restarted, unless `mayRestart` forbids it.
 */
export class Machine<P extends Program> {
  process: SimProcess | undefined;
  program: P | undefined;
  /** The ports of its last process. */
  world: World | undefined;
  /** The process sees this clock. */
  clock: SimClock | undefined;
  /** Its last start has succeeded, and it has not ended since. */
  ready = false;
  starts = 0;
  /** Its downtime after the next exit; random if undefined. */
  restartAfterMs: number | undefined;
  /** It temporarily has a foreign disk. */
  borrows = false;
  /** Will not be started again. */
  retired = false;
  /** Called once, before the next process starts. */
  beforeStart: (() => void) | undefined;
  readonly #clockRate: number;
  readonly #wallAheadMs: number;
  #disk: MachineDisk | undefined;
  #restartAtMs = Infinity;

  constructor(
    readonly surroundings: Surroundings,
    readonly name: string,
    readonly random: SeededRandom,
    disk: MachineDisk | undefined,
    readonly make: (world: World, coordinator: SimCoordinator, machine: Machine<Program>) => P,
    readonly mayRestart: (error: Error | undefined) => boolean = () => true,
  ) {
    if (disk !== undefined) this.putDisk(disk);
    this.#clockRate = 1 + random.between(-1, 1) * surroundings.clockSkew;
    this.#wallAheadMs = random.between(-1, 1) * (surroundings.wallApartMs / 2 + 100 * surroundings.clockSkew);
  }

  get disk(): MachineDisk | undefined {
    return this.#disk;
  }

  /** Gives the machine another disk, while no process runs; returns the one that it had. */
  putDisk(disk: MachineDisk): MachineDisk | undefined {
    const before = this.#disk;
    if (before !== undefined) before.powerFailed = () => {};
    disk.powerFailed = () => {
      this.kill("power");
      this.startIn(this.random.between(100, 2000));
    };
    this.#disk = disk;
    return before;
  }

  get alive(): boolean {
    return this.process !== undefined;
  }

  start(): void {
    if (this.process !== undefined || this.retired) return;
    this.#restartAtMs = Infinity;
    const { beforeStart } = this;
    this.beforeStart = undefined;
    beforeStart?.();
    const { scheduler, network, ensemble } = this.surroundings;
    const process = new SimProcess(scheduler, this.name);
    if (ensemble.sessions.some(({ client }) => client === this.name)) {
      this.surroundings.count("restarted within a session's time");
    }
    this.process = process;
    const random = this.random.fork(`start ${++this.starts}`);
    const log: Log = (level, message, fields) => this.#log(level, message, fields);
    const clock = new SimClock(process, random.fork("clock"), {
      rate: this.#clockRate,
      offsetMs: random.below(1_000_000),
      wallAheadMs: this.#wallAheadMs,
      timerLateMsMax: this.surroundings.timerLateMsMax,
    });
    this.clock = clock;
    const transport = new SimTransport(network, process);
    const disk = this.#disk?.mount(process, clock) ?? NO_DISK;
    const processor = { availableCores: (forMs: number) => clock.sleep(forMs).then(() => process.cores) };
    const world = this.world = { clock, random: random.fork("program"), disk, processor, transport, log };
    this.surroundings.trace(`${this.name}: started`);
    const program = this.make(world, new SimCoordinator(ensemble, process, log), this);
    this.program = program;
    program.start().then(
      () => {
        if (this.process === process) this.ready = true;
      },
      (error) => this.#ended(process, error),
    );
    program.stopped.then((error) => this.#ended(process, error));
  }

  /** Kills the process. With "power", unsynced writes may be lost. */
  kill(how: "process" | "power"): void {
    const { process } = this;
    if (process === undefined) return;
    this.surroundings.trace(`${this.name}: killed (${how})`);
    this.surroundings.dying(this);
    this.#forget();
    process.kill();
    this.surroundings.network.killed(process, how);
    if (how === "power") this.disk?.lose();
  }

  /** Starts again in `delayMs`, unless it was started before. */
  startIn(delayMs: number): void {
    const atMs = this.surroundings.scheduler.nowMs + delayMs;
    this.#restartAtMs = atMs;
    this.surroundings.scheduler.at(atMs, () => {
      if (this.#restartAtMs === atMs) this.start();
    });
  }

  /** "suspended": the monotonic clock stops too. "hidden": both clocks stop. */
  pause(how: "paused" | "suspended" | "hidden" = "paused"): void {
    if (this.process === undefined || this.process.paused) return;
    this.surroundings.trace(`${this.name}: ${how}`);
    if (this.name.startsWith("master")) this.surroundings.count("master paused");
    if (how !== "paused") this.clock?.suspend(how === "hidden");
    this.process.pause();
    this.surroundings.network.paused(this.process);
  }

  resume(): void {
    if (!this.process?.paused) return;
    this.surroundings.trace(`${this.name}: goes on`);
    this.clock?.wake();
    this.process.resume();
  }

  #ended(process: SimProcess, error: Error | undefined): void {
    if (this.process !== process) return;
    this.surroundings.trace(`${this.name}: ended${error === undefined ? "" : `: ${messageOf(error)}`}`);
    if (error instanceof TypeError || error instanceof ReferenceError || error instanceof RangeError) {
      this.surroundings.violated(`${this.name} ended by a bug: ${error.stack}`);
    }
    this.kill("process");
    if (this.mayRestart(error)) this.startIn(this.restartAfterMs ?? this.random.between(100, 1000));
    else this.retired = true;
    this.restartAfterMs = undefined;
  }

  #forget(): void {
    this.process = undefined;
    this.program = undefined;
    this.ready = false;
  }

  #log(level: string, message: string, fields: Record<string, unknown> = {}): void {
    if (level === "debug" && !this.surroundings.isTraced) {
      return this.surroundings.said(this.name, level, message);
    }
    // Log messages show which code paths the faults have reached.
    if (level !== "debug") this.surroundings.count(`"${message.replaceAll(/\d+/g, "N")}"`);
    const pairs = Object.entries(fields).map(([name, value]) => ` ${name}=${String(value)}`).join("");
    this.surroundings.trace(`${this.name}: ${level}: ${message}${pairs}`);
    this.surroundings.said(this.name, level, `${message}${pairs}`);
  }
}

/** Starts a machine without a program, and returns the ports of its process. */
export function idleWorld(surroundings: Surroundings, name: string, random: SeededRandom): World {
  const idle = {
    start: () => Promise.resolve(),
    stop: () => Promise.resolve(),
    stopped: new Promise<never>(() => {}),
  };
  const machine = new Machine(surroundings, name, random, undefined, () => idle);
  machine.start();
  return machine.world!;
}

/** For machines whose program must not use a disk. */
const NO_DISK: Disk = new Proxy({} as Disk, {
  get: (_, name) => {
    throw new Error(`this machine has no disk (${String(name)})`);
  },
});

/** The disk of a machine: it outlives the machine's processes, each of which sees it through a mount of its own. */
export class MachineDisk implements DiskTrouble {
  #disk: SimDisk;
  /** The clock of the process that uses the disk at present. */
  #clock: Clock | undefined;
  readonly #sleeps: Clock;
  /** The number of changes until the power fails in the middle of one. */
  #changesLeft = Infinity;
  #syncFailures = 0;
  /** What each fsync takes beyond its usual time. */
  #syncDelayMs = 0;
  /** The fsyncs of files and directories so far. */
  syncs = 0;
  /** Set by the machine: ends its process, and calls {@link lose}. */
  powerFailed: () => void = () => {};

  constructor(
    readonly random: SeededRandom,
    readonly slow: boolean,
    readonly count: (what: string) => void,
  ) {
    const clock: Pick<Clock, "sleep"> = { sleep: (delayMs) => this.#clock!.sleep(delayMs) };
    this.#sleeps = clock as Clock;
    this.#disk = new SimDisk(this.#sleeps, random);
  }

  /** An independent copy of all files. */
  copy(): SimDisk {
    return this.#disk.copy();
  }

  /**
   * The size of the log, the data files and incoming snapshots. It leaves out what does not scale down with the settings: the
   * few other files, and what a segment has grown by to take a large record.
   */
  usedBytes(segmentBytes: number): number {
    const sizeOf = (path: string) =>
      Math.min(this.#disk.content(path).length, path.includes("/log/") ? segmentBytes : Infinity);
    return this.#disk.paths().filter((path) => /\/(log|files|incoming)\//.test(path)).reduce(
      (sum, path) => sum + sizeOf(path),
      0,
    );
  }

  /** The names of the quarantined replicas. */
  aside(): string[] {
    return this.#disk.paths().flatMap((path) => /\/aside\/(slot-\d+-epoch-.*\.jsonl)$/.exec(path)?.[1] ?? []);
  }

  /** Replaces all files with those of the copy. No process may be running. */
  putBack(copy: SimDisk): void {
    this.#succeed(copy.copy(this.#sleeps));
  }

  /**
   * Damages the end of the log, synced or not, by truncation or a bit flip. No process may be running. Returns
   * false if there is no log.
   */
  loseLogEnd(): boolean {
    const written = this.#logs().map((path) => ({ path, end: endOf(this.#disk.content(path)) }));
    const last = written.findLast(({ end }) => end > 0);
    if (last === undefined) return false;
    const back = 1 + this.random.below(this.random.pick([50, 500, 5000]));
    const changed = this.#disk.copy();
    if (this.random.chance(0.3)) {
      changed.flip(last.path, last.end - Math.min(back, 50, last.end), this.random.below(8));
    } else changed.open(last.path, "never").truncate(Math.max(0, last.end - back));
    this.putBack(changed);
    return true;
  }

  /** Removes all log segments. No process may be running. Returns false if there are none. */
  loseLogs(): boolean {
    const logs = this.#logs();
    const changed = this.#disk.copy();
    for (const path of logs) changed.remove(path);
    this.putBack(changed);
    return logs.length > 0;
  }

  /** In the order in which they were written. */
  #logs(): string[] {
    return this.#disk.paths().filter((path) => path.endsWith(".log"));
  }

  /** The disk as a new process sees it: locks and open files of the one before are gone. */
  mount(process: SimProcess, clock: Clock): Disk {
    this.#clock = clock;
    this.#succeed(this.#disk.kill());
    return new CrashingDisk(this.#disk, process, this);
  }

  /** Cuts the power: unsynced writes are randomly kept, lost or torn. */
  lose(): void {
    this.#changesLeft = Infinity;
    this.#succeed(this.#disk.crash());
  }

  /** The power will fail in the middle of one of the next `changes` changes. */
  failPowerWithin(changes: number): void {
    this.#changesLeft = this.random.below(changes);
  }

  get isLimited(): boolean {
    return this.#disk.faults.capacityBytes < Infinity;
  }

  /** Leaves this much free space; undefined: unlimited. */
  full(freeBytes: number | undefined): void {
    this.#disk.faults.capacityBytes = freeBytes === undefined ? Infinity : this.#disk.usedBytes() + freeBytes;
  }

  /**
   * Flips one bit of a data file; false if there is none. Logs are spared, because corruption of the last group is
   * indistinguishable from a torn write.
   */
  rot(): boolean {
    const place = this.#placeInData();
    if (place !== undefined) this.#disk.flip(...place, this.random.below(8));
    return place !== undefined;
  }

  /** Makes a sector of a data file unreadable; false: there is none. */
  spoil(): boolean {
    const place = this.#placeInData();
    if (place !== undefined) this.#disk.spoil(...place);
    return place !== undefined;
  }

  #placeInData(): [path: string, offset: number] | undefined {
    const paths = this.#disk.paths().filter((path) =>
      path.includes("/files/") && this.#disk.content(path).length > 0
    );
    if (paths.length === 0) return undefined;
    const path = this.random.pick(paths);
    return [path, this.random.below(this.#disk.content(path).length)];
  }

  failNextSync(): void {
    this.#syncFailures = 1;
  }

  syncNowMs(): number {
    return this.#syncDelayMs + (this.slow ? this.random.exponential(3) : 0.15);
  }

  get syncDelayMs(): number {
    return this.#syncDelayMs;
  }

  get delaysSyncs(): boolean {
    return this.#syncDelayMs > 0;
  }

  /** Makes every fsync take this much longer; 0 ends that. */
  delaySyncs(delayMs: number): void {
    this.#syncDelayMs = delayMs;
    this.#setSyncTimes(this.#disk);
  }

  #setSyncTimes({ faults }: SimDisk): void {
    faults.syncMsMin = this.#syncDelayMs + 0.1;
    faults.syncMsMax = this.#syncDelayMs + (this.slow ? 10 : 1);
  }

  powerFails(): boolean {
    return this.#changesLeft-- <= 0;
  }

  losePower(): void {
    this.powerFailed();
  }

  renamed(to: string): void {
    if (to.endsWith("/checkpoint")) this.count("checkpoint made");
  }

  removed(path: string): void {
    if (path.includes("/log/")) this.count("log segment released");
    if (path.includes("/files/")) this.count("data file replaced");
  }

  synced(): void {
    this.syncs++;
  }

  #succeed(next: SimDisk): void {
    this.#setSyncTimes(next);
    next.faults.isCold = this.slow;
    next.faults.syncFails = () => {
      const fails = this.#syncFailures > 0;
      this.#syncFailures = 0;
      if (fails) this.count("sync failed");
      return fails;
    };
    this.#disk = next;
  }
}

/** The offset at which the log's preallocated zeros begin. */
function endOf(content: Uint8Array): number {
  return content.findLastIndex((byte) => byte !== 0) + 1;
}
