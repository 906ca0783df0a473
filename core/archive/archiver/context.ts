/** What the parts of one session share. */

import type { Pacer } from "../../platform/pacer.ts";
import type { BaseDemand } from "./base_demand.ts";
import type { Lifetime } from "./lifetime.ts";
import type { ArchiverParts } from "./parts.ts";
import type { Report } from "./report.ts";
import type { StoreClock } from "./store_clock.ts";
import type { Client } from "../../client/api.ts";
import { KvError } from "../../platform/errors.ts";
import type { Ring } from "../../ring/ring.ts";

export interface SessionContext extends ArchiverParts {
  readonly client: Client;
  /** Returns the newest ring, which includes the users. */
  readonly ring: () => Ring;
  readonly life: Lifetime;
  /**
   * Runs the compression, encryption and hashing of objects in short slices, so that the event loop can turn. It stops
   * when the archiver's session ends.
   */
  readonly pacer: Pacer;
  readonly report: Report;
  readonly demand: BaseDemand;
  readonly storeClock: StoreClock;
}

/** The error for an archive whose history this cluster does not continue. */
export class ForeignHistory extends KvError {
  constructor(why: string, readonly mayTakeOver: boolean) {
    const ways = mayTakeOver
      ? "Restore from the archive, give --archive a new URL, or run kv archive take-over"
      : "Give --archive a new URL";
    super("refused", `${why}, so nothing is archived. ${ways}`);
  }
}

/**
 * The error for an archive whose newest log object is no longer the one that this archiver has read or written last, as
 * when another process appends.
 */
export class MovedHead extends KvError {
  constructor() {
    super("unavailable", "another process is writing to the archive");
  }
}

/** The error for a directory that has had the archive, and is empty now. */
export class EmptyDirectory extends KvError {
  constructor(url: string) {
    super(
      "unavailable",
      `the directory ${url} has had the archive, and is empty now: mount its volume. ` +
        "If the archive is gone for good, run kv archive take-over to begin a new one",
    );
  }
}

/** What the status says of a store that has lost its newest objects. */
export const SWAPPED = "the store lacks objects that it has just taken, as after a mount or an unmount. " +
  "kv continues the archive that it finds there now";

/** The error for a store that has taken an object, but lacks the one before it. */
export class SwappedStore extends MovedHead {
  override message = SWAPPED;
}

/** Returns the delay before a retry, after this many consecutive failures. */
export function retryDelayMs(failures: number): number {
  return Math.min(2000, 100 * 2 ** failures);
}

/** A snapshot that receives nothing from a slot for this long fails, with an error that names the cause. */
export const SNAPSHOT_TIMEOUT_MS = 30_000;
