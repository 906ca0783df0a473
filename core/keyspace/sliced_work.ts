/** Slices for work outside a command that counts fuel, such as a search. They end by fuel as well as by time. */

import { KvError, OUT_OF_MEMORY } from "../platform/errors.ts";
import { Pacer } from "../platform/pacer.ts";
import type { Clock, World } from "../platform/ports.ts";

/** The work lets other clients in after this much fuel. */
const SLICE_FUEL = 2000;
/**
 * A slice ends after this time, even if it has fuel left. While V8 marks the heap, work that allocates can take twenty
 * times as long as usual.
 */
const SLICE_MS_MAX = 8;

/** The ports that sliced work needs. */
export type SlicePorts = Pick<World, "clock" | "memoryGuard">;

/** The part of some long work that runs in one turn. */
export interface Slice {
  /** Whether the work must now let the event loop turn. */
  isOver(): boolean;
}

/** Begins a slice, which is over when `meter` has counted this much more fuel, or when it has taken too long. */
export function beginSlice(clock: Clock, meter: { spent(): number }, fuel: number): Slice {
  const endFuel = meter.spent() + fuel;
  const endMs = clock.monotonicMs() + SLICE_MS_MAX;
  return { isOver: () => meter.spent() >= endFuel || clock.monotonicMs() >= endMs };
}

/** Throws KvError if memory has run out. Work that builds up a result in the heap calls it after each slice. */
export function checkRoomForResult({ memoryGuard }: SlicePorts): void {
  if (memoryGuard?.hasRoom(0) !== false) return;
  const message = `${OUT_OF_MEMORY}: the result does not fit; ask for less, or add memory (memoryBytesMax)`;
  throw new KvError("disk-full", message, { reason: "out-of-memory" });
}

/** The pacer and the fuel account of one job that builds up a result. A pause rejects if memory has run out. */
export class SlicedWork extends Pacer {
  #fuel = 0;
  #dueFuel = SLICE_FUEL;
  readonly spend = (fuel: number): void => void (this.#fuel += fuel);
  readonly spent = (): number => this.#fuel;

  constructor(private readonly ports: SlicePorts) {
    super(ports.clock, SLICE_MS_MAX);
  }

  override get isDue(): boolean {
    return this.#fuel >= this.#dueFuel || super.isDue;
  }

  override async pause(): Promise<void> {
    checkRoomForResult(this.ports);
    await super.pause();
  }

  /** Each run begins a slice, since the job has waited for the network before it. */
  override run<T>(steps: Iterator<unknown, T, void>): Promise<T> {
    this.beginSlice();
    return super.run(steps);
  }

  protected override beginSlice(): void {
    super.beginSlice();
    this.#dueFuel = this.#fuel + SLICE_FUEL;
  }
}
