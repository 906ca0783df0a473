/** Ends an export so that the target has every acknowledged write, although clients still try to write. */

import type { HeavyKey } from "./heavy_keys.ts";
import { nextVersion, versionFloor } from "../backup/versions.ts";
import { servedSlots } from "../served_slots.ts";
import { abortable, onAbort } from "../../client/abort.ts";
import type { Client, Cut } from "../../client/api.ts";
import { KvError } from "../../platform/errors.ts";
import type { Cancel, Clock } from "../../platform/ports.ts";
import type { Ring } from "../../ring/ring.ts";

/** The copy has caught up when a round takes less than this. */
const SHORT_ROUND_MS = 1000;
/**
 * A final export gives front ends this long to return the elements that they have popped for blocked clients which have
 * since gone.
 */
const PUSH_BACK_MS = 2000;
/** A seal is lifted when it has lasted this many times the longest pause that the user allows. */
const OVERRUN_FACTOR = 3;
/** While the pause would be too long, the export says so this often. It also waits this long after lifting a seal. */
const PATIENCE_MS = 10_000;
/** The least time between two rehearsals of the last checks. An exact count of the keys slows transactions down. */
const REHEARSAL_GAP_MS = 2000;

/** A target that is itself kv, and so gives its keys versions. */
export interface VersionedTarget {
  /** The version above which the target numbers its writes. */
  readonly versionsAbove: number;
  /** Makes the target give all further writes versions higher than `above`, and resolves when that holds. */
  raiseVersions(above: number): Promise<void>;
}

/** Hears of the steps of a final export. `pauseMs` is how long the rest is expected to take under a seal. */
export interface FinalListener {
  /** The pause would be too long, so the copy goes on. */
  waiting(pauseMs: number): void;
  /** A round after the first has taken too long, and much of it went to this key. */
  heldUp(key: HeavyKey): void;
  /** Blocking pops are about to be stopped. */
  sealing(pauseMs: number): void;
  sealed(): void;
  /** The pause has turned out too long, so clients may write again, and the copy goes on. */
  postponed(): void;
}

/** What must be checked under the seal, after the last round. */
export interface LastChecks {
  /** Does the same work while clients still write, which shows how long it takes. */
  rehearse(): Promise<void>;
  /** Rejects if the move must not end. */
  run(): Promise<void>;
}

export interface FinalParts {
  readonly client: Client;
  readonly clock: Clock;
  /** A random ID of this attempt. */
  readonly exporter: string;
  /** The target's address, for messages. */
  readonly target: string;
  /** How long to wait until all slots' owners confirm that they refuse writes. */
  readonly timeoutMs: number;
  /** A signal that calls off the move to the target. */
  readonly signal: AbortSignal;
  /** The longest pause of writes to accept. Without it, the export seals when its rounds stop getting shorter. */
  readonly pauseMaxMs?: number | undefined;
  readonly checks: LastChecks;
  readonly listener: FinalListener;
}

/** What the cluster refuses: nothing, blocking pops, or all writes. A phase lasts at least until its `untilMs`. */
type Phase =
  | { readonly name: "open" | "closing"; readonly untilMs: number }
  | { readonly name: "sealed"; readonly seal: number; readonly sinceMs: number };

/**
 * One attempt at a final export, which seals the cluster against writes. Unless {@link finish} has succeeded, call
 * {@link undo}.
 */
export class FinalExport {
  /** Whether this export may have been recorded in the ring. */
  #hasBegun = false;
  #phase: Phase = { name: "open", untilMs: -Infinity };
  /** When the last round ended, or the export began. */
  #roundEndMs: number;
  /** How long the last two rounds took, the later one first. That includes the wait for their cuts. */
  #roundsMs: readonly [number, number] = [Infinity, Infinity];
  /** How long the last checks took when they were last rehearsed. */
  #checksMs = 0;
  #toldMs = -Infinity;
  /** Keeps a signal from lifting the seal, once this attempt has ended. */
  readonly #ignoreSignal: Cancel;
  #cancelOverrun = () => {};
  /** The request that lifts a seal which has lasted too long. No other request may overtake it. */
  #lifting: Promise<void> = Promise.resolve();
  /**
   * The version above which the target numbers all writes of this export. It is Infinity until the target's versions
   * are raised.
   */
  #versionsAbove = Infinity;

  constructor(private readonly parts: FinalParts) {
    this.#roundEndMs = parts.clock.monotonicMs();
    // Clients must not wait until the round has been wound up. The caller's own `undo` reports a failure.
    this.#ignoreSignal = onAbort(parts.signal, () => {
      if (this.#hasBegun) this.#request("undo").catch(() => {});
    });
  }

  /** Whether the cluster refuses any commands for this export. */
  get holdsClientsUp(): boolean {
    return this.#phase.name !== "open";
  }

  /**
   * Raises the target's versions above the source's. Call it before the first round, so that no copied key gets a
   * version that a client knows from the source.
   */
  async raiseVersions(target: VersionedTarget): Promise<void> {
    const { client, clock } = this.parts;
    const versions = await nextVersion(client);
    const nowMs = Math.floor(clock.wallMs());
    // Each raise skips many versions, so a needless one would put the target's versions ahead of the clock.
    const isRaised = target.versionsAbove > versions;
    this.#versionsAbove = isRaised ? target.versionsAbove : versionFloor({ versions, atMs: nowMs }, nowMs);
    await target.raiseVersions(this.#versionsAbove);
  }

  /** Takes the next step, once the target has all changes up to this cut, and decides whether the copy is complete. */
  async afterRound(cut: Cut, heavyKeys: readonly HeavyKey[]): Promise<"go on" | "complete"> {
    const { clock, timeoutMs } = this.parts;
    await this.#lifting;
    this.#checkSignal();
    const phase = this.#phase;
    const nowMs = clock.monotonicMs();
    this.#roundsMs = [nowMs - this.#roundEndMs, this.#roundsMs[0]];
    this.#nameIfSlow(heavyKeys);
    if (phase.name !== "sealed") {
      if (nowMs >= phase.untilMs) {
        await (phase.name === "open" ? this.#closeIfCaughtUp() : this.#sealIfInTime());
      }
    } else if (cut.seal === phase.seal) {
      this.#checkVersions(cut);
      await this.#during(phase, this.parts.checks.run());
      if (this.#phase === phase) {
        this.#cancelOverrun();
        return "complete";
      }
    } else {
      // This fails if the operator has unsealed the cluster.
      await this.#during(phase, this.#request("seal"));
      if (nowMs - phase.sinceMs >= timeoutMs) {
        throw new KvError("refused", "some owners have not stopped their writes in time: see kv status");
      }
    }
    this.#roundEndMs = clock.monotonicMs();
    return "go on";
  }

  /**
   * Confirms that the cluster has refused writes ever since this export sealed it, and records that the move has ended.
   * Rejects if the export has been cancelled.
   */
  async finish(): Promise<void> {
    this.#checkSignal();
    try {
      const { finalExport } = await this.#request("seal");
      if (finalExport!.isUnfinished) await this.#request("finish");
    } finally {
      // A signal lifts the seal, and so is also the cause if a request has been refused.
      this.#checkSignal();
    }
    this.#ignoreSignal();
  }

  /** Removes this export's seal, and no other. */
  async undo(): Promise<"unsealed" | "never sealed"> {
    this.#cancelOverrun();
    this.#ignoreSignal();
    if (!this.#hasBegun) return "never sealed";
    await this.#request("undo");
    return "unsealed";
  }

  /** Awaits work that needs the seal. Its failure means nothing if this export has lifted the seal meanwhile. */
  async #during(phase: Phase, work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (this.#phase === phase || !(error instanceof KvError)) throw error;
    }
  }

  /** Whether each of the last two rounds, with checks of this length, keeps to the longest pause, if there is one. */
  #isInTime(checksMs: number): boolean {
    return Math.max(...this.#roundsMs) + checksMs <= (this.parts.pauseMaxMs ?? Infinity);
  }

  async #closeIfCaughtUp(): Promise<void> {
    const { checks, client, clock, listener, pauseMaxMs, signal } = this.parts;
    const [lastMs, formerMs] = this.#roundsMs;
    if (pauseMaxMs === undefined && lastMs >= SHORT_ROUND_MS && lastMs < formerMs) return;
    if (!this.#isInTime(0)) {
      // Rounds that still get shorter say little of the pause.
      if (lastMs >= formerMs) this.#tellOfWait(lastMs);
      return;
    }
    const startMs = clock.monotonicMs();
    await checks.rehearse();
    this.#checkSignal();
    this.#checksMs = clock.monotonicMs() - startMs;
    if (!this.#isInTime(this.#checksMs)) {
      this.#phase = { name: "open", untilMs: clock.monotonicMs() + REHEARSAL_GAP_MS };
      return this.#tellOfWait(Math.max(lastMs, formerMs) + this.#checksMs);
    }
    listener.sealing(lastMs + this.#checksMs);
    this.#hasBegun = true;
    const { version } = await this.#request("begin");
    await abortable(servedSlots(client, clock, version), signal);
    this.#phase = { name: "closing", untilMs: clock.monotonicMs() + PUSH_BACK_MS };
    this.#watchForOverrun(PUSH_BACK_MS);
  }

  #nameIfSlow(heavyKeys: readonly HeavyKey[]): void {
    const { listener, pauseMaxMs = SHORT_ROUND_MS } = this.parts;
    const [lastMs, formerMs] = this.#roundsMs;
    if (formerMs === Infinity || lastMs + this.#checksMs <= pauseMaxMs) return;
    for (const key of heavyKeys) listener.heldUp(key);
  }

  #tellOfWait(pauseMs: number): void {
    const { clock, listener } = this.parts;
    if (clock.monotonicMs() - this.#toldMs < PATIENCE_MS) return;
    this.#toldMs = clock.monotonicMs();
    listener.waiting(pauseMs);
  }

  async #sealIfInTime(): Promise<void> {
    const { clock, listener } = this.parts;
    this.#cancelOverrun();
    if (!this.#isInTime(this.#checksMs)) return this.#postpone();
    const { finalExport } = await this.#request("seal");
    this.#phase = { name: "sealed", seal: finalExport!.seal!, sinceMs: clock.monotonicMs() };
    this.#watchForOverrun(0);
    listener.sealed();
  }

  /** Postpones the move if the phase that begins now, and must last `leastMs`, overruns the longest pause. */
  #watchForOverrun(leastMs: number): void {
    const { clock, pauseMaxMs } = this.parts;
    if (pauseMaxMs === undefined) return;
    this.#cancelOverrun = clock.after(leastMs + OVERRUN_FACTOR * pauseMaxMs, () => this.#postpone());
  }

  #postpone(): void {
    const { clock, listener } = this.parts;
    this.#phase = { name: "open", untilMs: clock.monotonicMs() + PATIENCE_MS };
    this.#lifting = this.#request("undo").then(() => listener.postponed());
    // The end of the round reports a failure.
    this.#lifting.catch(() => {});
  }

  /**
   * Throws if the source's versions have jumped past the target's during the copy. The next attempt raises those of the
   * target again.
   */
  #checkVersions({ positions }: Cut): void {
    if (positions.every(({ lsn }) => lsn <= this.#versionsAbove)) return;
    throw new KvError("unavailable", "the versions of this cluster have overtaken those of the target");
  }

  #checkSignal(): void {
    if (this.parts.signal.aborted) throw new KvError("refused", "it was interrupted");
  }

  #request(step: "begin" | "seal" | "finish" | "undo"): Promise<Ring> {
    const { client, exporter, target } = this.parts;
    return client.admin.finalExport({ step, exporter, target, willFinish: true });
  }
}
