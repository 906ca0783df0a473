/** A simulated file system with the crash semantics of POSIX. */

import {
  type Cancel,
  type Clock,
  type Disk,
  DiskError,
  type DiskFile,
  type Random,
} from "../../../core/platform/ports.ts";
import { SimInode } from "./disk_file.ts";
import type { Choose } from "./sectors.ts";
export type { Choose } from "./sectors.ts";

/** How a simulated disk behaves; all may be changed at any time. */
export interface DiskFaults {
  /** A sync takes a time drawn uniformly from this range. */
  syncMsMin: number;
  syncMsMax: number;
  /** Reads miss the page cache, and take as long as an fsync. */
  isCold: boolean;
  capacityBytes: number;
  /** The unit of atomic writes in a power loss. */
  sectorBytes: number;
  /** Whether opening, reading or writing this file fails with "too many open files". */
  isBusy: (path: string) => boolean;
  /** Whether the sync of this file that is about to end fails. */
  syncFails: (path: string) => boolean;
  /** How many more changes the disk makes before the power goes off in the middle of the next. */
  changesLeft: number;
}

/** A directory change that is not durable yet; undefined: the name was removed. */
interface Entry {
  readonly directory: string;
  readonly names: readonly (readonly [path: string, inode: SimInode | undefined])[];
}

/**
 * The disk of one machine. In a power loss, unsynced writes are lost, kept or torn, in any combination. Created,
 * renamed and removed names are durable only after `syncDirectory`.
 */
export class SimDisk implements Disk {
  readonly faults: DiskFaults = {
    syncMsMin: 0.1,
    syncMsMax: 1,
    isCold: false,
    capacityBytes: Infinity,
    sectorBytes: 512,
    isBusy: () => false,
    syncFails: () => false,
    changesLeft: Infinity,
  };
  /** Changes made so far. */
  changes = 0;
  #directories = new Set<string>([".", "/"]);
  #shown = new Map<string, SimInode>();
  #stable = new Map<string, SimInode>();
  #pending: Entry[] = [];
  #locked = new Set<string>();
  #dead = false;

  constructor(readonly clock: Clock, readonly random: Random) {}

  /** The disk after a power loss; this one is dead from now on. By default chance decides what is left. */
  crash(choose: Choose = byChance(this.random)): SimDisk {
    this.#dead = true;
    return this.afterPowerLoss(choose);
  }

  /** Returns a disk as a power loss at this moment might leave it. This disk goes on. */
  afterPowerLoss(choose: Choose): SimDisk {
    const after = this.#successor();
    const names = new Map(this.#stable);
    for (const entry of this.#pending) if (choose(2) === 1) enter(names, entry);
    const copies = new Map<SimInode, SimInode>();
    for (const [path, inode] of names) {
      let copy = copies.get(inode);
      if (copy === undefined) copies.set(inode, copy = inode.afterPowerLoss(choose, this.faults.sectorBytes));
      after.#shown.set(path, copy);
      after.#stable.set(path, copy);
    }
    return after;
  }

  /** The disk after the process was killed: all that was written is there. This one is dead from now on. */
  kill(): SimDisk {
    this.#dead = true;
    const after = this.#successor();
    after.#shown = this.#shown;
    after.#stable = this.#stable;
    after.#pending = this.#pending;
    return after;
  }

  /** An independent copy of what the page cache shows, all of it on stable storage. */
  copy(clock = this.clock): SimDisk {
    const after = this.#successor(clock);
    for (const [path, inode] of this.#shown) {
      const copy = inode.copy();
      after.#shown.set(path, copy);
      after.#stable.set(path, copy);
    }
    return after;
  }

  /** All files, sorted. */
  paths(): string[] {
    return [...this.#shown.keys()].sort();
  }

  content(path: string): Uint8Array {
    return this.#find(path).shown;
  }

  /** Flips one bit. */
  flip(path: string, offset: number, bit: number): void {
    this.#find(path).flip(offset, bit);
  }

  /** Makes the sector with this byte unreadable until it is rewritten. */
  spoil(path: string, offset: number): void {
    this.#find(path).spoil(offset);
  }

  open(path: string, create: "never" | "new" | "if-missing"): DiskFile {
    this.use(path);
    let inode = this.#shown.get(path);
    if (inode !== undefined && create === "new") throw new DiskError("exists", path, "the file exists");
    if (inode === undefined) {
      if (create === "never") throw new DiskError("not-found", path, "no such file");
      if (!this.#directories.has(parentOf(path))) throw new DiskError("not-found", path, "no such directory");
      inode = new SimInode();
      this.#enter(path, [[path, inode]]);
    }
    return new SimFile(this, path, inode);
  }

  list(path: string): string[] {
    this.#alive(path);
    if (!this.#directories.has(path)) throw new DiskError("not-found", path, "no such directory");
    const names = [...this.#shown.keys(), ...this.#directories].filter((each) =>
      parentOf(each) === path && each !== path
    );
    return names.map((each) => each.slice(path.length + 1)).sort();
  }

  exists(path: string): boolean {
    this.#alive(path);
    return this.#shown.has(path) || this.#directories.has(path);
  }

  leadsTo(path: string, inode: SimInode): boolean {
    this.#alive(path);
    return this.#shown.get(path) === inode;
  }

  prefetch(_path: string, _offset: number, _bytes: number): Promise<void> {
    return this.faults.isCold ? this.syncing() : Promise.resolve();
  }

  isCold(): boolean {
    return this.faults.isCold;
  }

  isShared(path: string): boolean {
    const inode = this.#find(path);
    return [...this.#shown.values()].filter((each) => each === inode).length > 1;
  }

  /** Directories are durable at once: a lost empty one would only be created again. */
  makeDirectory(path: string): void {
    this.change(path);
    for (let each = path; !this.#directories.has(each); each = parentOf(each)) this.#directories.add(each);
  }

  async rename(from: string, to: string): Promise<void> {
    this.renameNow(from, to);
    await Promise.resolve();
  }

  renameNow(from: string, to: string): void {
    const inode = this.#find(from);
    this.#enter(to, [[from, undefined], [to, inode]]);
  }

  remove(path: string): void {
    this.#find(path);
    this.#enter(path, [[path, undefined]]);
  }

  async syncDirectory(path: string): Promise<void> {
    this.use(path);
    this.change(path);
    const entries = this.#pending.filter(({ directory }) => directory === path);
    await this.syncing();
    if (this.#dead) throw new DiskError("io", path, "the power is off");
    this.#settle(entries);
  }

  syncDirectoryNow(path: string): void {
    this.change(path);
    this.#settle(this.#pending.filter(({ directory }) => directory === path));
  }

  /** Resolves when a sync that begins now has ended. */
  syncing(): Promise<void> {
    const { syncMsMin, syncMsMax } = this.faults;
    return this.clock.sleep(syncMsMin + this.random.number() * (syncMsMax - syncMsMin));
  }

  /** Another sync may have settled some of them already. */
  #settle(entries: readonly Entry[]): void {
    for (const entry of entries) if (this.#pending.includes(entry)) enter(this.#stable, entry);
    this.#pending = this.#pending.filter((entry) => !entries.includes(entry));
  }

  lock(path: string): Cancel {
    this.#alive(path);
    if (this.#locked.has(path)) throw new DiskError("locked", path, "another process holds the lock");
    this.#locked.add(path);
    return () => void this.#locked.delete(path);
  }

  freeBytes(): number {
    const { capacityBytes } = this.faults;
    return capacityBytes === Infinity ? Infinity : Math.max(0, capacityBytes - this.usedBytes());
  }

  /** Bytes that the files take. */
  usedBytes(): number {
    let used = 0;
    for (const inode of new Set(this.#shown.values())) used += inode.usedBytes;
    return used;
  }

  /** Counts a change about to be made; throws when the power goes off. */
  change(path: string): void {
    this.#alive(path);
    if (this.faults.changesLeft <= 0) this.#dead = true;
    this.#alive(path);
    this.faults.changesLeft--;
    this.changes++;
  }

  /** Throws when there are too many files. */
  use(path: string): void {
    this.#alive(path);
    if (this.faults.isBusy(path)) throw new DiskError("busy", path, "too many files are open");
  }

  get dead(): boolean {
    return this.#dead;
  }

  #alive(path: string): void {
    if (this.#dead) throw new DiskError("io", path, "the power is off");
  }

  #find(path: string): SimInode {
    this.#alive(path);
    const inode = this.#shown.get(path);
    if (inode === undefined) throw new DiskError("not-found", path, "no such file");
    return inode;
  }

  #enter(path: string, names: Entry["names"]): void {
    this.change(path);
    const entry = { directory: parentOf(path), names };
    enter(this.#shown, entry);
    this.#pending.push(entry);
  }

  #successor(clock = this.clock): SimDisk {
    const after = new SimDisk(clock, this.random);
    Object.assign(after.faults, this.faults, { changesLeft: Infinity });
    after.#directories = new Set(this.#directories);
    return after;
  }
}

class SimFile implements DiskFile {
  constructor(readonly disk: SimDisk, readonly path: string, readonly inode: SimInode) {}

  sizeBytes(): number {
    return this.inode.size;
  }

  isDeleted(): boolean {
    return !this.disk.leadsTo(this.path, this.inode);
  }

  read(into: Uint8Array, offset: number): number {
    this.disk.use(this.path);
    if (!this.inode.isReadable(offset, into.length)) {
      throw new DiskError("io", this.path, "cannot read (input/output error)");
    }
    const found = this.inode.shown.subarray(offset, offset + into.length);
    into.set(found);
    return found.length;
  }

  write(bytes: Uint8Array, offset: number): void {
    this.disk.use(this.path);
    const grows = Math.max(0, offset + bytes.length - this.inode.usedBytes);
    const room = this.disk.freeBytes();
    const fits = grows <= room ? bytes.length : Math.max(0, bytes.length - (grows - room));
    this.disk.change(this.path);
    if (!this.inode.isWritable(offset, fits)) {
      throw new DiskError("io", this.path, "cannot write (input/output error)");
    }
    if (fits > 0) this.inode.write(bytes.subarray(0, fits), offset);
    if (fits < bytes.length) throw new DiskError("full", this.path, "no space left on the device");
  }

  truncate(sizeBytes: number): void {
    if (sizeBytes === this.inode.size) return;
    this.disk.change(this.path);
    if (!this.inode.canBeCut(sizeBytes)) {
      throw new DiskError("io", this.path, "cannot cut (input/output error)");
    }
    this.inode.truncate(sizeBytes);
  }

  async sync(): Promise<void> {
    this.disk.change(this.path);
    const settle = this.inode.startSync();
    await this.disk.syncing();
    if (this.disk.dead) throw new DiskError("io", this.path, "the power is off");
    this.#settle(settle);
  }

  syncNow(): void {
    this.disk.change(this.path);
    this.#settle(this.inode.startSync());
  }

  close(): void {}

  #settle(settle: (fails: boolean) => void): void {
    const fails = this.disk.faults.syncFails(this.path);
    settle(fails);
    if (fails) throw new DiskError("io", this.path, "fdatasync failed");
  }
}

/**
 * Keeps all, none, or a random share of the unsynced sectors. Independent draws would almost never give all or
 * none.
 */
function byChance(random: Random): Choose {
  const kept = [0, 1, random.number(), random.number()][random.below(4)]!;
  return (count) => {
    if (kept > 0 && kept < 1 && random.below(8) === 0) return random.below(count);
    return random.number() < kept ? count - 1 : 0;
  };
}

function enter(names: Map<string, SimInode>, { names: changed }: Entry): void {
  for (const [path, inode] of changed) {
    if (inode === undefined) names.delete(path);
    else names.set(path, inode);
  }
}

function parentOf(path: string): string {
  const slash = path.lastIndexOf("/");
  return slash < 0 ? "." : slash === 0 ? "/" : path.slice(0, slash);
}
