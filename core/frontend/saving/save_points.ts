/** The saves that no command asks for: those of the directive `save`, and the one at a stop. */

import { Changes } from "./changes.ts";
import { save, Saves } from "./saves.ts";
import type { Server } from "../session.ts";
import type { SaveWish } from "../snapshots.ts";
import { KvError } from "../../platform/errors.ts";
import type { Cancel } from "../../platform/ports.ts";
import { duration } from "../../platform/quantities.ts";
import { Trouble } from "../../platform/troubles.ts";

/** The save points of a Redis without a `save` line. */
export const DEFAULT_POINTS: readonly string[] = ["3600", "1", "300", "100", "60", "10000"];

const CHECK_PERIOD_MS = 500;
/** A save is followed by a rest of this many times its duration, so that saves take at most a tenth of the time. */
const REST_FACTOR = 9;
/** The least time between two attempts, if the first has failed. It is that of Redis. */
const RETRY_MS = 5000;
/** The log says at most this often that the rests stretch a save point. */
const WARN_PERIOD_MS = 600_000;

export class SavePoints {
  readonly #saves: Saves;
  readonly #stopChecks: Cancel;
  readonly #trouble: Trouble;
  /** The number of successful saves at the last check, and the monotonic time from which the save points count. */
  #since: { readonly count: number; readonly atMs: number };
  /** Whether the last stop has left its save out. Every point is then due until there has been one. */
  readonly #beganOverdue: boolean;
  #triedMs = -Infinity;
  #warnedMs = -Infinity;

  /**
   * Begins to obey the save points.
   *
   * @param savedRows the node's changed rows when it had exactly the data of the file, if that is known
   */
  constructor(private readonly server: Server, savedRows: number | undefined) {
    const { clock } = server.world;
    this.#saves = server.shared(Saves);
    this.#trouble = new Trouble(server.world, "rdb-file");
    this.#since = { count: 0, atMs: clock.monotonicMs() };
    this.#beganOverdue = server.process.dumpFile?.isSetAside === true;
    if (savedRows !== undefined) server.shared(Changes).saved ??= { rows: savedRows, items: 0, gaps: 0 };
    this.#stopChecks = clock.every(CHECK_PERIOD_MS, () => this.#check());
  }

  /** Begins no further save, and cancels the running one. It does not wait for that, so it delays no hand-over. */
  stop(): void {
    this.#stopChecks();
    this.#trouble.clear();
    void this.#saves.cancel();
  }

  /** Whether Redis would save at a stop with this wish. */
  savesAtStop(wish: SaveWish): boolean {
    const { parameters, process: { dumpFile } } = this.server;
    return dumpFile !== undefined &&
      (wish === "default" ? parameters.get("save").length > 0 : wish !== "nosave");
  }

  /**
   * Saves for the last time. The writes must have ended.
   *
   * @throws KvError `refused` if the file was not saved
   */
  async saveAtStop(): Promise<void> {
    const { server, server: { process: { dumpFile }, world: { log } } } = this;
    this.stop();
    await this.#saves.cancel();
    if (this.#saves.count > 0 && dumpFile?.savedMs && server.shared(Changes).isNone(server)) return;
    log("info", "saving the RDB file before the stop");
    if (await this.#attempt()) return;
    throw new KvError(
      "refused",
      "the save at the stop has failed, so the RDB file lacks the last writes: do not start Redis on it. " +
        "kv itself has them all. Remove the cause that the log names, start kv, and send SAVE",
    );
  }

  #check(): void {
    const { server, server: { parameters, process: { dumpFile }, world: { clock } } } = this;
    const { running, count, last, hasFailed } = this.#saves;
    const nowMs = clock.monotonicMs();
    // Counting also notes whether the node lacks a slot, which must not go unseen.
    const changes = server.shared(Changes).count(server);
    if (running !== undefined || dumpFile === undefined) return;
    if (count !== this.#since.count) this.#since = { count, atMs: last!.endedMs };
    if (!hasFailed || parameters.get("save").length === 0) this.#trouble.resolve();
    const point = pointsOf(parameters.get("save")).find(({ seconds, changesMin }) =>
      (this.#beganOverdue && count === 0) ||
      (changes >= changesMin && nowMs - this.#since.atMs >= 1000 * seconds)
    );
    if (point === undefined || (hasFailed && nowMs - this.#triedMs < RETRY_MS)) return;
    if (last !== undefined && nowMs - last.endedMs < REST_FACTOR * last.tookMs) {
      return this.#warnOfStretch(point, last.tookMs);
    }
    this.#triedMs = nowMs;
    void this.#attempt();
  }

  /** Resolves with whether the file was saved. The status and INFO report a failure. */
  async #attempt(): Promise<boolean> {
    try {
      await save(this.server, { isAutomatic: true });
      return true;
    } catch (error) {
      // A save that has given way to another has not failed.
      if (this.#saves.hasFailed) this.#trouble.report(error);
      return false;
    }
  }

  #warnOfStretch({ seconds, changesMin }: Point, tookMs: number): void {
    const { clock, log } = this.server.world;
    if (clock.monotonicMs() - this.#warnedMs < WARN_PERIOD_MS) return;
    this.#warnedMs = clock.monotonicMs();
    log("warn", "a save point is stretched, so that saves take at most a tenth of the time", {
      save: `${seconds} ${changesMin}`,
      took: duration(tookMs),
      waits: duration(REST_FACTOR * tookMs),
    });
  }
}

interface Point {
  readonly seconds: number;
  readonly changesMin: number;
}

function pointsOf(words: readonly string[]): Point[] {
  return words.flatMap((word, i) =>
    i % 2 === 0 ? { seconds: Number(word), changesMin: Number(words[i + 1]) } : []
  );
}

/** Returns what the words of SHUTDOWN, or of a directive such as `shutdown-on-sigterm`, say about saving. */
export function wishIn(words: string): SaveWish {
  return /\bnosave\b/i.test(words) ? "nosave" : /\bsave\b/i.test(words) ? "save" : "default";
}
