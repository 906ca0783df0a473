/** What the memory budget allows an ordinary run. core/platform/memory/README.md has the whole picture. */

import { type Context, REPLY_BYTES_MAX, SCRIPT_BYTES_MAX } from "../../keyspace/context.ts";
import { KvError, OUT_OF_MEMORY } from "../../platform/errors.ts";
import { MEMORY_SHARES } from "../../platform/limits.ts";
import { commandBytesMax, requestBytesMax, scaled } from "../../platform/memory/sizes.ts";
import type { MemoryGuard } from "../../platform/ports.ts";
import type { KeyAccess } from "../access.ts";
import type { RunnableUnit } from "../batch.ts";
import type { Overlay } from "./overlay.ts";
import type { NodeParts, SlotParts } from "../slot.ts";
import { finishedBytesMax } from "./thresholds.ts";
import { writeLimitsOf } from "./write_limits.ts";

/**
 * A unit checks for room in the memory budget each time that it has spent this much fuel. A smaller unit never waits
 * for memory.
 */
const CHECK_FUEL = 1024;
/** The size up to which a reply never waits for room in the memory budget. */
export const SMALL_REPLY_BYTES = 16 << 10;
/**
 * The most bytes of memory that a unit is assumed to hold for each 1 of fuel that it has spent. Reading is the work
 * that takes most memory for its fuel, and this many bytes cost 1.
 */
const BYTES_PER_FUEL = 2048;
/** The replies of a batch are copied this many times on their way to the clients. */
const COPIES_OF_REPLY = 3;
/**
 * The bytes by which a reply may exceed the size limit of a request, so that the largest value can be read back with
 * its protocol framing.
 */
const FRAMING_BYTES = 1024;
/**
 * The longest that a unit waits for memory. It outlasts the 10 s after which a front end that is short of memory closes
 * a client that does not read.
 */
const WAIT_MS_MAX = 20_000;

/** What a run's limits depend on. */
export interface LimitParts extends NodeParts {
  readonly owner: Pick<SlotParts["owner"], "slot" | "followerShortage" | "memoryShare">;
}

/**
 * The limits that the commands of a run see.
 *
 * @param mayGoOn whether the run is sliced, and a worker would begin its unit again beyond these limits
 */
export function limitsOf(
  parts: LimitParts,
  mayGoOn = false,
): Context["limits"] & { readonly replyBytesMax: number } {
  const { memoryGuard, engine, owner, config } = parts;
  const replyBytesMax = mayGoOn ? Math.max(REPLY_BYTES_MAX, finishedBytesMax(config)) : REPLY_BYTES_MAX;
  // Spelled out: a spread would cost as much as a short command.
  const limits = writeLimitsOf(parts);
  return {
    keyBytesMax: limits.keyBytesMax,
    valueBytesMax: limits.valueBytesMax,
    pieceBytes: limits.pieceBytes,
    stampKeys: limits.stampKeys,
    documentBytesMax: limits.documentBytesMax,
    databases: limits.databases,
    isShortOfSpace: engine.isShort || owner.followerShortage !== undefined ||
      owner.memoryShare >= MEMORY_SHARES.full,
    replyBytesMax: Math.min(replyBytesMax, requestBytesMax(memoryGuard) + FRAMING_BYTES),
    copiedBytesMax: mayGoOn ? REPLY_BYTES_MAX : Infinity,
    commandBytesMax: commandBytesMax(memoryGuard),
    scriptBytesMax: scaled(SCRIPT_BYTES_MAX, memoryGuard),
  };
}

/**
 * Whether the unit's writes must be refused, because they add data to a slot whose memory budget for keys is full. A
 * unit that also removes data is refused later, so that consumers can drain a queue whose producers are refused.
 */
export function growsFullIndex(
  { owner }: SlotParts,
  { holder }: KeyAccess,
  overlay: Overlay,
  unit: RunnableUnit,
): boolean {
  const share = overlay.highestOfSlots((slot) =>
    slot === owner.slot ? owner.memoryShare : holder.find(slot)?.memoryShare ?? 0
  );
  if (share < MEMORY_SHARES.full) return false;
  // What one command of a bundle removes does not entitle another one to add.
  if (unit.bundled !== undefined) return true;
  const { added, removed } = overlay.change;
  if (share >= MEMORY_SHARES.overfull) return added > removed;
  return added > 0 && removed === 0 && unit.runsWhenFull?.() !== true;
}

/** The amount of memory for which a unit must wait. */
export interface Shortage {
  readonly bytes: number;
  /** Whether `bytes` is only an estimate: the unit was ended early, so it may need more. */
  readonly isGuess: boolean;
}

/** Checks that the process's memory budget has room for the work and the replies of one run's units. */
export class RunMemory {
  /** The memory that the current unit lacks, or undefined while it has found room. */
  shortage: Shortage | undefined;
  /** The keeper of the process's memory budget, or undefined if the current unit never waits for memory. */
  #guard: MemoryGuard | undefined;
  #nextCheckFuel = CHECK_FUEL;
  /** The least memory that commands have held at any check of the current unit. */
  #baseBytes = Infinity;
  /** The most memory that is estimated from a unit's fuel. */
  readonly #estimatedBytesMax: number;

  constructor(private readonly guard: MemoryGuard | undefined, replyBytesMax: number) {
    this.#estimatedBytesMax = Math.min(replyBytesMax, REPLY_BYTES_MAX);
  }

  /**
   * Resets the checks for the next unit. Only Redis commands, which have an encoding, wait for memory; eviction, expiry
   * and native transactions never do.
   */
  beginUnit(unit: RunnableUnit): void {
    this.shortage = undefined;
    this.#guard = unit.encoded === undefined ? undefined : this.guard;
    this.#nextCheckFuel = CHECK_FUEL;
    this.#baseBytes = Infinity;
  }

  /**
   * The unit's fuel at which memory is checked next. Until then, {@link admitsWork} can refuse only a large allocation.
   */
  get nextCheckFuel(): number {
    return this.#nextCheckFuel;
  }

  /** Whether there is memory for the unit to go on after spending `fuel`, and to allocate `bytes`. */
  admitsWork(fuel: number, bytes: number): boolean {
    if (fuel < this.#nextCheckFuel && bytes <= SMALL_REPLY_BYTES) return true;
    this.#nextCheckFuel = fuel + CHECK_FUEL;
    // The unit's next step may copy all that it holds.
    const heldBytes = Math.min(BYTES_PER_FUEL * fuel, this.#estimatedBytesMax);
    if (this.#guard?.hasRoom(heldBytes + bytes) ?? true) return true;
    this.shortage = { bytes: COPIES_OF_REPLY * this.#estimatedBytesMax, isGuess: true };
    return false;
  }

  /**
   * Whether the unit holds so much that its next step could not copy it, so that it belongs in a worker. Its fuel tells
   * little once that would allow for more than the largest reply of a batch, so the growth of the heap is measured instead.
   */
  holdsTooMuch(fuel: number): boolean {
    const guard = this.#guard;
    if (guard === undefined || fuel < CHECK_FUEL) return false;
    this.#baseBytes = Math.min(this.#baseBytes, guard.workingBytes());
    return BYTES_PER_FUEL * fuel > this.#estimatedBytesMax && !guard.hasRoomToCopy(this.#baseBytes);
  }

  /** Whether the unit's reply may join those that its batch has already. */
  admitsReply(replyBytes: number, bytesBefore: number): boolean {
    if (replyBytes <= SMALL_REPLY_BYTES) return true;
    const bytes = COPIES_OF_REPLY * (bytesBefore + replyBytes);
    if (this.#guard?.hasRoom(bytes) ?? true) return true;
    // The next run must make the reply again.
    this.shortage = { bytes: bytes + replyBytes, isGuess: false };
    return false;
  }
}

/** The wait of a long unit for room in the memory budget. */
export class MemoryWait {
  /** The memory that the unit waits for. It is set from a run that has found no room until the next run begins. */
  #shortage: Shortage | undefined;
  /** When the unit's first run found no room, by the monotonic clock. */
  #sinceMs: number | undefined;

  constructor(private readonly guard: MemoryGuard | undefined) {}

  /**
   * Begins a wait for memory. Returns false if the unit has outgrown the room for which it had waited before, and so
   * belongs in a worker.
   */
  begin(shortage: Shortage, nowMs: number): boolean {
    const isRepeated = this.#sinceMs !== undefined;
    this.#shortage = shortage;
    this.#sinceMs ??= nowMs;
    return !(isRepeated && shortage.isGuess);
  }

  /** Whether the memory budget still lacks the room that the unit waits for. */
  get isBlocked(): boolean {
    return this.#shortage !== undefined && this.guard?.hasRoom(this.#shortage.bytes) === false;
  }

  /** Returns the error for a unit that has waited too long for memory, or undefined while it may wait on. */
  refusal(nowMs: number): KvError | undefined {
    if (nowMs - (this.#sinceMs ?? nowMs) < WAIT_MS_MAX) return undefined;
    const problem = "other commands and unread replies fill the node's memory budget";
    return new KvError(
      "too-large",
      `${OUT_OF_MEMORY}: ${problem}; try again, or add memory (memoryBytesMax); nothing was done`,
      { reason: "out-of-memory" },
    );
  }

  /** Ends the wait, because the unit's next run begins. */
  end(): void {
    this.#shortage = undefined;
  }
}
