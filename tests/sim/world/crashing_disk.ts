/** A process's view of a simulated disk, whose power may fail within any call. */

import type { Cancel, Disk, DiskFile } from "../../../core/platform/ports.ts";
import type { SimProcess } from "./scheduler.ts";

/** The disk's current faults, shared by the successive processes that use it. */
export interface DiskTrouble {
  /** The duration of a blocking fsync. */
  syncNowMs(): number;
  /** Whether the power fails during this call. */
  powerFails(): boolean;
  /** Ends the process and loses what was not synced. */
  losePower(): void;
  /** Reports a change, for the counters. */
  renamed(to: string): void;
  removed(path: string): void;
  synced(): void;
}

/** Thrown by a call during which the power failed. The process that catches it is already dead. */
export class PowerFailed extends Error {
  override name = "PowerFailed";
}

/**
 * Blocking fsyncs take time, and the power may fail before or after any change. From then on, the dead process's
 * calls have no effect.
 */
export class CrashingDisk implements Disk {
  constructor(readonly disk: Disk, readonly process: SimProcess, readonly trouble: DiskTrouble) {}

  open(path: string, create: "never" | "new" | "if-missing"): DiskFile {
    const file = this.changing(() => this.disk.open(path, create));
    return new CrashingFile(this, file);
  }

  list(path: string): string[] {
    return this.reading(() => this.disk.list(path));
  }

  exists(path: string): boolean {
    return this.reading(() => this.disk.exists(path));
  }

  prefetch(path: string, offset: number, bytes: number): Promise<void> {
    return this.disk.prefetch(path, offset, bytes);
  }

  isCold(): boolean {
    return this.disk.isCold();
  }

  isShared(path: string): boolean {
    return this.reading(() => this.disk.isShared(path));
  }

  makeDirectory(path: string): void {
    this.changing(() => this.disk.makeDirectory(path));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.changing(() => this.disk.rename(from, to));
    this.trouble.renamed(to);
  }

  renameNow(from: string, to: string): void {
    this.changing(() => this.disk.renameNow(from, to));
    this.trouble.renamed(to);
  }

  remove(path: string): void {
    this.changing(() => this.disk.remove(path));
    this.trouble.removed(path);
  }

  async syncDirectory(path: string): Promise<void> {
    await this.changing(() => this.disk.syncDirectory(path));
    this.trouble.synced();
  }

  syncDirectoryNow(path: string): void {
    this.changing(() => this.disk.syncDirectoryNow(path));
    this.trouble.synced();
  }

  lock(directory: string, warn: (message: string) => void): Cancel {
    return this.reading(() => this.disk.lock(directory, warn));
  }

  freeBytes(path: string): number {
    return this.reading(() => this.disk.freeBytes(path));
  }

  reading<T>(action: () => T): T {
    if (!this.process.alive) throw new PowerFailed();
    return action();
  }

  changing<T>(action: () => T): T {
    if (!this.process.alive) throw new PowerFailed();
    if (this.trouble.powerFails()) this.#fail();
    const result = action();
    if (this.trouble.powerFails()) this.#fail();
    return result;
  }

  #fail(): never {
    this.trouble.losePower();
    throw new PowerFailed();
  }
}

class CrashingFile implements DiskFile {
  constructor(readonly disk: CrashingDisk, readonly file: DiskFile) {}

  get path(): string {
    return this.file.path;
  }

  sizeBytes(): number {
    return this.disk.reading(() => this.file.sizeBytes());
  }

  isDeleted(): boolean {
    return this.disk.reading(() => this.file.isDeleted());
  }

  read(into: Uint8Array, offset: number): number {
    return this.disk.reading(() => this.file.read(into, offset));
  }

  write(bytes: Uint8Array, offset: number): void {
    this.disk.changing(() => this.file.write(bytes, offset));
  }

  truncate(sizeBytes: number): void {
    this.disk.changing(() => this.file.truncate(sizeBytes));
  }

  async sync(): Promise<void> {
    await this.disk.reading(() => this.file.sync());
    this.disk.trouble.synced();
  }

  syncNow(): void {
    this.disk.changing(() => this.file.syncNow());
    this.disk.trouble.synced();
    this.disk.process.block(this.disk.trouble.syncNowMs());
  }

  close(): void {
    if (this.disk.process.alive) this.file.close();
  }
}
