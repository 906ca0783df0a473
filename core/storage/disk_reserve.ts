/** Keeps a reserve of disk space, so that a checkpoint always fits. */

import { KvError } from "../platform/errors.ts";
import type { Clock, Disk } from "../platform/ports.ts";

const CHECK_EVERY_BYTES = 1 << 20;
const RECHECK_MS = 100;

/**
 * Refuses writes while the disk has less free space than a checkpoint may need. Deletes may use half of that reserve,
 * because otherwise a user could not free any space.
 */
export class DiskReserve {
  /** Bytes that were admitted and must be written once more: incoming snapshots are spooled, then copied. */
  #reservedBytes = 0;
  /** The free space at the last check, less what was admitted since. */
  #free = 0;
  #untilCheck = 0;
  #checkedAtMs = 0;
  #refusedAtMs: number | undefined;
  /** The free space that the last refused put would have needed. */
  #neededBytes = 0;

  constructor(
    readonly clock: Clock,
    readonly disk: Disk,
    readonly directory: string,
    readonly reserveBytes: number,
    /** Called for each refusal. */
    readonly refused: () => void,
  ) {}

  /** Whether space was too low for some writes at the last check. */
  get isShort(): boolean {
    return this.#refusedAtMs !== undefined || this.#free < this.reserveBytes;
  }

  /** Checks the disk space now. Returns why some writes are refused, or "". */
  get shortage(): string {
    const free = this.freeBytes;
    return free < Math.max(this.reserveBytes, this.#neededBytes) ? this.#shortageOf(free) : "";
  }

  /** Throws KvError `disk-full` if `bytes` more may not be logged. */
  admit(bytes: number, isDelete: boolean): void {
    const reserve = isDelete ? this.reserveBytes / 2 : this.reserveBytes;
    if (this.#refusedAtMs !== undefined) this.#recheck(this.#refusedAtMs);
    else if (this.#untilCheck < bytes || this.#free - 2 * bytes < reserve && this.#isStale) this.#check();
    // Each byte is written twice: to the log and to a data file.
    if (this.#free - 2 * bytes < reserve) {
      this.#neededBytes = reserve + 2 * bytes;
      this.#refuse();
    }
    this.#free -= 2 * bytes;
    this.#untilCheck -= bytes;
  }

  /** Reserves space for an incoming snapshot. A negative number releases it. */
  owe(bytes: number): void {
    this.#reservedBytes += bytes;
    if (bytes < 0) [this.#refusedAtMs, this.#untilCheck] = [undefined, 0];
  }

  /** Notes that a write failed because the disk is full. */
  full(): void {
    this.#free = 0;
    this.#refusedAtMs = this.clock.monotonicMs();
    this.refused();
  }

  #refuse(): never {
    this.#refusedAtMs ??= this.clock.monotonicMs();
    this.refused();
    const why = this.#shortageOf(this.#free);
    throw new KvError("disk-full", `${why}; free some space, and writes resume automatically`);
  }

  #shortageOf(free: number): string {
    const mib = (bytes: number) => `${(bytes / (1 << 20)).toFixed(1)} MiB`;
    const reserve = mib(this.reserveBytes);
    const owed = this.#reservedBytes > 0 ? `, ${mib(this.#reservedBytes)} for incoming snapshots` : "";
    return `the disk of ${this.directory} is full: ${mib(free)} free, ${reserve} are kept in reserve${owed}`;
  }

  #recheck(refusedAtMs: number): void {
    if (this.clock.monotonicMs() - refusedAtMs < RECHECK_MS) return;
    this.#refusedAtMs = undefined;
    this.#check();
  }

  /** A check forgets the bytes that were admitted but are not written yet, so a recent figure stands. */
  get #isStale(): boolean {
    return this.clock.monotonicMs() - this.#checkedAtMs >= RECHECK_MS;
  }

  #check(): void {
    this.#checkedAtMs = this.clock.monotonicMs();
    this.#free = this.freeBytes;
    this.#untilCheck = CHECK_EVERY_BYTES;
  }

  /** The free space, less what is reserved for incoming snapshots. */
  get freeBytes(): number {
    return Math.max(0, this.disk.freeBytes(this.directory) - this.#reservedBytes);
  }
}
