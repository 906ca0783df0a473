/** The real clock, random numbers and log; identifiers and backoff derived from them. */

import { KvError } from "./errors.ts";
import { inMicrotask } from "./microtask.ts";
import type { Cancel, Clock, Log, LogLevel, Random } from "./ports.ts";
import { SliceQueue } from "./slice_queue.ts";
import { printable } from "./text.ts";
import { withoutUserData } from "./user_data.ts";
import { ZeroTimers } from "./zero_timers.ts";

/**
 * The longest delay of the runtime's timers. One with a longer delay would fire at once, so longer delays are a chain
 * of timers.
 */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The clock of the machine. */
export const systemClock: Clock = clockWith((delayMs, fire) => {
  // Deno cuts off fractions, which would halve a short delay. It prints a warning for a negative one.
  const timer = setTimeout(fire, Math.max(0, Math.ceil(delayMs)));
  return () => clearTimeout(timer);
});

/**
 * The clock of short-lived commands. Before the first `setTimeout` Deno loads parts of Node, which takes longer than such
 * a command runs.
 */
export const shortLivedClock: Clock = clockWith((delayMs, fire) => {
  const signal = AbortSignal.timeout(Math.ceil(delayMs));
  signal.addEventListener("abort", fire);
  return () => signal.removeEventListener("abort", fire);
});

/**
 * Builds a clock on a timer function. Repeating timers fire at multiples of their periods, and share one real timer.
 * The process then wakes up far less often, and setting a timer costs more than what most of them do.
 */
function clockWith(setTimer: Clock["after"]): Clock {
  const after: Clock["after"] = (delayMs, fire) => {
    if (!(delayMs > TIMER_MS_MAX)) return setTimer(delayMs, fire);
    let cancel: Cancel = setTimer(TIMER_MS_MAX, () => cancel = after(delayMs - TIMER_MS_MAX, fire));
    return () => cancel();
  };
  const repeated = new Set<{ readonly periodMs: number; readonly fire: () => void; expiresAtMs: number }>();
  /** The one real timer. It expires no later than any repeating timer is due. */
  let timer: { readonly expiresAtMs: number; readonly cancel: Cancel } | undefined;
  const nextDueMs = (periodMs: number, nowMs: number) => (Math.round(nowMs / periodMs) + 1) * periodMs;
  const wakeAt = (expiresAtMs: number) => {
    timer?.cancel();
    const delayMs = Math.max(0, Math.ceil(expiresAtMs - performance.now()));
    timer = expiresAtMs === Infinity
      ? undefined
      : { expiresAtMs, cancel: after(delayMs, () => tick(expiresAtMs)) };
  };
  const tick = (expiresAtMs: number) => {
    const nowMs = Math.max(expiresAtMs, performance.now());
    const due = [];
    let firstMs = Infinity;
    for (const each of repeated) {
      if (each.expiresAtMs <= nowMs) {
        due.push(each);
        each.expiresAtMs = nextDueMs(each.periodMs, nowMs);
      }
      firstMs = Math.min(firstMs, each.expiresAtMs);
    }
    wakeAt(firstMs);
    for (const each of due) if (repeated.has(each)) each.fire();
  };
  /**
   * The latest reading of the monotonic clock, which `recentMs` reuses while `isRecent`. That lasts from its first call
   * until the microtasks queued by then have run.
   */
  const latest = { nowMs: NaN, isRecent: false };
  const age = () => void (latest.isRecent = false);
  const clock: Clock = {
    monotonicMs: () => latest.nowMs = performance.now(),
    recentMs() {
      if (latest.isRecent) return latest.nowMs;
      inMicrotask(age);
      latest.nowMs = clock.monotonicMs();
      latest.isRecent = true;
      return latest.nowMs;
    },
    wallMs: () => Date.now(),
    after: (delayMs, fire) => delayMs === 0 ? zeroTimers.add(fire) : after(delayMs, fire),
    afterTurn: (fire) => void setImmediate(fire),
    sleep: (delayMs) => new Promise((resolve) => clock.after(delayMs, resolve)),
    inSlice: (fire) => slices.add(fire),
    nextSlice: () => new Promise((resolve) => slices.add(resolve)),
    every(periodMs, fire) {
      const added = { periodMs, fire, expiresAtMs: nextDueMs(periodMs, performance.now()) };
      repeated.add(added);
      if (added.expiresAtMs < (timer?.expiresAtMs ?? Infinity)) wakeAt(added.expiresAtMs);
      return () => {
        if (repeated.delete(added) && repeated.size === 0) wakeAt(Infinity);
      };
    },
  };
  const slices = new SliceQueue(clock);
  const zeroTimers = new ZeroTimers({ ...clock, after });
  return clock;
}

/** The random numbers of the machine. */
export const systemRandom: Random = {
  number: () => Math.random(),
  below: (bound: number) => Math.floor(Math.random() * bound),
  bytes: (length: number) => crypto.getRandomValues(new Uint8Array(length)),
  uuid: () => crypto.randomUUID(),
};

/**
 * A UUID version 7 (RFC 9562, section 5.7) as 16 bytes: 48 bits of wall-clock milliseconds, then random bits. So a
 * later identifier is greater, unless the clocks disagree. The time is at least `leastMs`.
 */
export function uuidV7(clock: Clock, random: Random, leastMs = 0): Uint8Array {
  const bytes = random.bytes(16);
  let ms = Math.max(clock.wallMs(), leastMs);
  for (let i = 5; i >= 0; i--) {
    bytes[i] = ms % 256;
    ms = Math.floor(ms / 256);
  }
  bytes[6] = 0x70 | (bytes[6]! & 0x0f);
  bytes[8] = 0x80 | (bytes[8]! & 0x3f);
  return bytes;
}

/** The milliseconds in a UUID version 7. */
export function timeOfUuidV7(id: Uint8Array): number {
  return id.subarray(0, 6).reduce((ms, byte) => ms * 256 + byte, 0);
}

/** An environment variable without surrounding whitespace or a byte order mark; undefined if that leaves nothing. */
export function environment(name: string): string | undefined {
  try {
    // Deno has `process`, too, but loads much of Node for it.
    const value = "Deno" in globalThis ? Deno.env.get(name) : globalThis.process.env[name];
    return value?.trim() || undefined;
  } catch (error) {
    if (!(error instanceof Error && error.name === "InvalidData")) throw error;
    // Deno's own message quotes the value, which may be a secret.
    throw new KvError("invalid", `the environment variable ${name} is not UTF-8: set it in that encoding`);
  }
}

const ORDER: readonly LogLevel[] = ["debug", "info", "warn", "error"];

let writeLine = (line: string): void => console.error(line);

/** Redirects all logs of the process from standard error to `write`. */
export function redirectLogs(write: (line: string) => void): void {
  writeLine = write;
}

let overridingLevel: LogLevel | undefined;

/** Sets a level that overrides those of all logs of the process. */
export function overrideLogLevel(least: LogLevel): void {
  overridingLevel = least;
}

export type LogFormat = "legacy" | "logfmt" | "json";

let logFormat: LogFormat = "legacy";

/** Sets the format of all logs of the process. */
export function setLogFormat(format: LogFormat): void {
  logFormat = format;
}

/** The names of the levels in the structured formats, which are Valkey's where it has one. */
const STRUCTURED_LEVELS = { debug: "debug", info: "notice", warn: "warning", error: "error" } as const;

function logLine(level: LogLevel, role: string, text: string): string {
  const timestamp = new Date().toISOString();
  const message = printable(text);
  if (logFormat === "legacy") return `${timestamp} ${level} ${printable(role)}: ${message}`;
  const entry = { pid: globalThis.process.pid, role, timestamp, level: STRUCTURED_LEVELS[level], message };
  if (logFormat === "json") return JSON.stringify(entry);
  const { message: _, ...plain } = entry;
  const pairs = Object.entries(plain).map(([key, value]) => `${key}=${formatValue(value)}`);
  return `${pairs.join(" ")} message=${JSON.stringify(message)}`;
}

/** Returns a server's remark for people as it is, or as an entry if the log that it shares has a structured format. */
export function remarkLine(text: string): string {
  if (logFormat === "legacy") return text;
  return logLine(text.startsWith("warning:") ? "warn" : "info", "server", text);
}

/**
 * Writes lines of `least` level and above to standard error, by default as
 * `2026-01-31T12:00:00.000Z warn data: message a=1`.
 */
export function stderrLog(least: LogLevel, name: string): Log {
  return (level, message, fields = {}) => {
    if (ORDER.indexOf(level) < ORDER.indexOf(overridingLevel ?? least)) return;
    const pairs = Object.entries(fields).map(([key, value]) => ` ${key}=${formatValue(value)}`).join("");
    try {
      writeLine(logLine(level, name, withoutUserData(message + pairs)));
    } catch {
      // Standard error is closed, or the disk is full. That is no reason for a server to exit.
    }
  };
}

function formatValue(value: unknown): string {
  const text = typeof value === "string"
    ? value
    : value instanceof Error
    ? value.message
    : JSON.stringify(value);
  return /[\s"]/.test(text ?? "") ? JSON.stringify(text) : String(text);
}

const FIRST_MS = 20;
const MOST_MS = 250;

/**
 * The backoff before the next attempt after `failures` (1 or more) in a row. It doubles from 20 to 250 ms. Up to
 * half of it is jitter, so that clients that failed together do not retry together.
 */
export function backoffMs(failures: number, random: Random): number {
  const fullMs = Math.min(MOST_MS, FIRST_MS * 2 ** Math.min(failures - 1, 10));
  return fullMs * (0.5 + 0.5 * random.number());
}
