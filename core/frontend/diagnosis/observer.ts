/** Sees every command of a front end start and finish. This is the hot path of all diagnosis. */

import { Activity } from "./activity.ts";
import type { Call } from "./call.ts";
import { isShownLate, MonitorLines } from "./feed.ts";
import { ScriptLog } from "./script_log.ts";
import { Settings } from "./settings.ts";
import { SlowLog } from "./slow_log.ts";
import { Spikes } from "./spikes.ts";
import { logDenial, logRefusedGrant } from "../acl/log.ts";
import { actorOf } from "./audit.ts";
import { ParameterStore } from "../config/store.ts";
import { NO_BYTES } from "../output.ts";
import { countError } from "./refusals.ts";
import type { Executed } from "../session.ts";
import { logChange } from "../../platform/audit.ts";

/**
 * Reports each command to the statistics, the slow log, the latency monitor and MONITOR. Each front end has one
 * instance.
 */
export class Observer {
  settings = new Settings(new ParameterStore());
  readonly slowLog = new SlowLog();
  /**
   * The latency spikes that LATENCY reports, by the name of their source (in Redis' terms an event), such as `command`.
   */
  readonly spikes = new Map<string, Spikes>();
  readonly activity = new Activity();
  readonly feed = new MonitorLines();
  readonly #scriptLog = new ScriptLog();

  configure(parameters: ParameterStore): void {
    this.settings = new Settings(parameters);
    this.slowLog.trim(this.settings.slowEntries);
  }

  /** Records the start of a command. `joinsBundle` says that it shares its start with the command before it. */
  started(call: Call, joinsBundle = false): void {
    if (!joinsBundle) call.session.stats.sample(call.startMs);
    this.activity.add(call);
    if (this.feed.isWanted) this.feed.started(call);
  }

  /**
   * Records the end of a bundle's commands. Each is charged the bundle's time, and the first reports the hits and
   * misses of all.
   *
   * @param replies one for each call, or none if no reply is an error
   */
  finishedAll(
    calls: readonly Call[],
    endMs: number,
    replies: readonly Uint8Array[],
    executed: Executed | undefined,
  ): void {
    // The slow log takes all but the first as instant.
    const countsRuns = replies.length === 0 && this.settings.slowMs > 0;
    for (let i = 0, times = 1; i < calls.length; i += times) {
      const call = calls[i]!;
      times = 1;
      while (countsRuns && i + times < calls.length && calls[i + times]!.row === call.row) times++;
      this.finished(call, endMs, replies.at(i) ?? NO_BYTES, i === 0 ? executed : undefined, times);
    }
  }

  /**
   * Records the end of a command.
   *
   * @param endMs undefined for a command that may block: its time says nothing about the server, and counts as 0
   * @param times the number of calls of the same command that this one stands for
   */
  finished(
    call: Call,
    endMs: number | undefined,
    reply: Uint8Array,
    executed: Executed | undefined,
    times = 1,
  ): void {
    const { session, row: { command }, startMs } = call;
    const { stats } = session;
    const { settings } = this;
    const counts = stats.called(command, call.args, times);
    const completion = executed?.completion;
    session.userStats.commands += times;
    if (countError(session, command.name, reply)) {
      counts.failed++;
      logRefusedGrant(session, command, call.args, reply);
    }
    if (completion !== undefined) {
      session.server.outageWatch.hasServed = true;
      stats.hits += completion.hits ?? 0;
      stats.misses += completion.misses ?? 0;
      if (completion.script !== undefined) {
        stats.calledByScript(completion.script);
        this.#scriptLog.write(session, completion.script);
        for (const denial of completion.script.denials) logDenial(session, denial, "lua");
        const { flushes } = completion.script;
        if (flushes !== undefined) logChange(session.world.log, actorOf(session), [flushes]);
        if (flushes?.includes("FLUSH")) session.invalidateCaches();
      }
    }
    if (isShownLate(command)) this.feed.finished(call, executed);
    const mayBlock = endMs === undefined;
    const nowMs = mayBlock || endMs < startMs ? startMs : endMs;
    const tookMs = nowMs - startMs;
    counts.totalMs += tookMs * times;
    if (!mayBlock) session.server.stats.latency.observe(tookMs, times);
    if (!mayBlock && settings.tracksLatency) counts.durations.add(tookMs, times);
    // Only the time since the previous command counts, or a slow command's pipeline would push it out of the log.
    const ownMs = mayBlock ? 0 : Math.max(0, Math.min(tookMs, nowMs - session.finishedMs));
    session.finishedMs = nowMs;
    if (ownMs >= settings.slowMs) this.slowLog.add(call, ownMs, settings);
    if (ownMs >= settings.spikeMs) this.#spike(call, ownMs);
  }

  #spike({ session, row }: Call, tookMs: number): void {
    const event = row.command.flags.includes("fast") ? "fast-command" : "command";
    if (!this.spikes.has(event)) this.spikes.set(event, new Spikes());
    this.spikes.get(event)!.add(session.world.clock.wallMs(), tookMs);
  }
}
