// Generated from core/client/package.ts by "scripts/build gen". Do not edit.
"use strict";
const lendsRequire = (() => {
  try {
    require("node:process");
    return false;
  } catch {
    globalThis.require = (name) => process.getBuiltinModule(name);
    return true;
  }
})();
var __create = Object.create;
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __getProtoOf = Object.getPrototypeOf;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toESM = (mod, isNodeMode, target) => (target = mod != null ? __create(__getProtoOf(mod)) : {}, __copyProps(
  // If the importer is in node compatibility mode or this is not an ESM
  // file that has been converted to a CommonJS file using a Babel-
  // compatible transform (i.e. "__esModule" has not been set), then set
  // "default" to the CommonJS "module.exports" for node compatibility.
  1 ? __defProp(target, "default", { value: mod, enumerable: true }) : target,
  mod
));
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);

// core/client/package.ts
var package_exports = {};
__export(package_exports, {
  KvError: () => KvError2,
  connect: () => connect2
});
module.exports = __toCommonJS(package_exports);

// core/platform/assert.ts
var Bug = class extends Error {
  name = "Bug";
};
function assert(condition, what) {
  if (!condition) end(`this must be true, and is not: ${what}`);
}
function known(value, what) {
  if (value === void 0 || value === null) end(`this must be known, and is not: ${what}`);
  return value;
}
var isLooking = false;
function end(message) {
  const bug = new Bug(message);
  if (!isLooking) reportError(bug);
  throw bug;
}

// core/platform/bytes.ts
var BYTE_BY_BYTE_MAX = 64;
var ASCII_MAX = 127;
var encoder = new TextEncoder();
var codeArrays = new Array(BYTE_BY_BYTE_MAX + 1);
function readBinary(bytes, from = 0, to = bytes.length) {
  if (from === to) return "";
  if (to - from > BYTE_BY_BYTE_MAX) {
    if (bytes instanceof Buffer) return bytes.toString("latin1", from, to);
    return Buffer.from(bytes.buffer, bytes.byteOffset + from, to - from).toString("latin1");
  }
  const codes = codeArrays[to - from] ??= Array.from({ length: to - from }, () => 0);
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[from + i];
  return String.fromCharCode.apply(null, codes);
}
function byteAt(text, at) {
  return String.prototype.charCodeAt.call(text, at);
}
function writeBinary(text, into, at) {
  const { length } = text;
  if (length < VIEWED_BYTES_MIN || !writeAscii(text, into.subarray(at, at + length))) {
    writeLatin1(text, into, at);
  }
}
function bytesFromBinary(text) {
  const { length } = text;
  const bytes = newBytes(length);
  if (length <= BYTE_BY_BYTE_MAX || !writeAscii(text, bytes)) writeLatin1(text, bytes, 0);
  return bytes;
}
var VIEWED_BYTES_MIN = 80;
var PROBED_BYTES = 6;
var BASE64_BYTES_MIN = 1024;
var BASE64_STEP_BYTES = 24 << 10;
function writeAscii(text, ofItsLength) {
  for (let i = 0; i < PROBED_BYTES; i++) if (byteAt(text, i) > ASCII_MAX) return false;
  return encoder.encodeInto(text, ofItsLength).read === text.length;
}
function writeLatin1(text, into, at) {
  const { length } = text;
  if (length < BASE64_BYTES_MIN || /[\u0100-\uffff]/.test(text)) {
    for (let i = 0; i < length; i++) into[at + i] = byteAt(text, i);
    return;
  }
  const buffer = Buffer.from(into.buffer, into.byteOffset + at, length);
  for (let from = 0; from < length; from += BASE64_STEP_BYTES) {
    buffer.write(btoa(text.slice(from, from + BASE64_STEP_BYTES)), from, "base64");
  }
}
var SLAB_BYTES = 16 * 1024;
var SHARED_BYTES_MAX = 4096;
var slab = new ArrayBuffer(SLAB_BYTES);
var used = 0;
function newBytes(length) {
  assert(Number.isInteger(length) && length >= 0, "the length of new bytes is an integer, 0 or more");
  if (length > SHARED_BYTES_MAX) return new Uint8Array(length);
  if (used + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES);
    used = 0;
  }
  used += length;
  return new Uint8Array(slab, used - length, length);
}
function copyOf(bytes) {
  const copy = newBytes(bytes.length);
  copy.set(bytes);
  return copy;
}
function lengthOf(parts) {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
function joined(parts) {
  const whole = newBytes(lengthOf(parts));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
function bytesFromText(text) {
  const { length } = text;
  const bytes = newBytes(length);
  if (length > BYTE_BY_BYTE_MAX) {
    return encoder.encodeInto(text, bytes).read === length ? bytes : encoder.encode(text);
  }
  for (let i = 0; i < length; i++) {
    const code = byteAt(text, i);
    if (code > ASCII_MAX) return encoder.encode(text);
    bytes[i] = code;
  }
  return bytes;
}
function binaryFromText(text) {
  return readBinary(bytesFromText(text));
}

// core/platform/errors.ts
var ERROR_REASONS = [
  "read-only",
  "loading",
  "too-few-replicas",
  "out-of-memory",
  "stale-history",
  "other-loader",
  "other-writer"
];
var KvError = class _KvError extends Error {
  code;
  fields;
  name;
  constructor(code, message, fields = {}, options) {
    super(message, options);
    this.code = code;
    this.fields = fields;
    this.name = "KvError";
    const reason = fields.reason ?? (options?.cause instanceof _KvError ? options.cause.reason : void 0);
    if (reason !== void 0) this.reason = reason;
  }
};
var UnreachableError = class extends KvError {
  name = "UnreachableError";
  /** Set if no server is at the address, with a reason such as "connection refused". Then nothing was sent. */
  absence;
  /**
   * Whether the connection failed because the two sides disagree about TLS: only one uses it, or a certificate is
   * refused.
   */
  isTlsMismatch;
  /** Whether something listens at the address that is not a gRPC port of kv, such as a Redis port. */
  isWrongPort;
  constructor(message, options = {}) {
    super("unreachable", message, {}, options);
    this.absence = options.absence;
    this.isTlsMismatch = options.isTlsMismatch ?? false;
    this.isWrongPort = options.isWrongPort ?? false;
  }
};
function messageOf(error) {
  if (!(error instanceof Error)) return String(error);
  const path = error.name === "NotCapable" && /^Requires all access to "(.*)"/.exec(error.message)?.[1];
  return path ? `Deno keeps kv out of /dev, /proc and /sys, and so of ${path}. Choose a path elsewhere` : error.message;
}
function partialCopyText(source) {
  return `Redis is loading the dataset in memory: kv has only a part of the keys of ${source} so far. Try again later, or run kv import --unfollow`;
}
function quietly(attempt) {
  try {
    return attempt();
  } catch {
    return void 0;
  }
}

// core/platform/microtask.ts
var RESOLVED = Promise.resolve();
function inMicrotask(work) {
  void RESOLVED.then(work);
}

// core/platform/polling.ts
var POLL_MS = 1;
function afterPolling(clock, fire) {
  clock.afterTurn(() => clock.after(POLL_MS, fire));
}

// core/platform/slice_queue.ts
var ROUND_MS_MAX = 4;
var ROUND_SLICES_MAX = 64;
var SliceQueue = class {
  clock;
  /** The requests, oldest first. While there are any, `#isRunning` holds. */
  #waiting;
  #isRunning;
  constructor(clock) {
    this.clock = clock;
    this.#waiting = /* @__PURE__ */ new Set();
    this.#isRunning = false;
  }
  add(fire) {
    const request = { fire };
    this.#waiting.add(request);
    if (!this.#isRunning) this.#scheduleRound();
    return () => void this.#waiting.delete(request);
  }
  /** Starts a round after the next poll, if any request is waiting at the end of this turn. */
  #scheduleRound() {
    this.#isRunning = true;
    this.clock.afterTurn(() => {
      this.#isRunning = this.#waiting.size > 0;
      if (this.#isRunning) this.clock.after(POLL_MS, () => this.#runRound());
    });
  }
  #runRound() {
    const { clock } = this;
    let endMs;
    for (const request of this.#waiting.values().take(ROUND_SLICES_MAX)) {
      clock.afterTurn(() => {
        const nowMs = clock.monotonicMs();
        endMs ??= nowMs + ROUND_MS_MAX;
        if (nowMs < endMs && this.#waiting.delete(request)) request.fire();
      });
    }
    this.#scheduleRound();
  }
};

// core/platform/text.ts
var EXCERPT_CHARACTERS = 80;
var strict = new TextDecoder("utf-8", {
  fatal: true,
  ignoreBOM: true
});
var UNPRINTABLE = String.raw`\p{Cc}\p{Cs}\p{Bidi_Control}\u2028\u2029`;
var ANY_UNPRINTABLE = new RegExp(`[${UNPRINTABLE}]`, "gu");
function printable(text, kept = "") {
  return text.replace(ANY_UNPRINTABLE, (found) => kept.includes(found) ? found : `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
function excerpt(text) {
  const at = text.lastIndexOf("@");
  const scheme = /^\w+:\/\//.exec(text)?.[0] ?? "";
  const hasCredentials = at >= 0 && text.lastIndexOf(":", at) >= 0;
  const safe = hasCredentials ? `${scheme}***${text.slice(at)}` : text;
  return printable(safe.slice(0, EXCERPT_CHARACTERS)) + (safe.length > EXCERPT_CHARACTERS ? "..." : "");
}

// core/platform/user_data.ts
var REDACTED = "(redacted)";
var isHidden = false;
function withoutUserData(text) {
  return isHidden ? text.replace(/(?<!\w)'.*'/s, REDACTED) : text;
}

// core/platform/zero_timers.ts
var UNPOLLED_MS_MAX = 10;
var ZeroTimers = class {
  clock;
  /** The timers that wait for the next poll; undefined if none is arranged. */
  #held;
  #polledMs;
  /** `clock.after` must be the runtime's own timer. */
  constructor(clock) {
    this.clock = clock;
    this.#polledMs = -Infinity;
  }
  add(fire) {
    const { clock } = this;
    const mayPass = this.#held === void 0 && clock.monotonicMs() - this.#polledMs < UNPOLLED_MS_MAX;
    if (mayPass) return clock.after(0, fire);
    const held = this.#held ??= this.#arrangePoll();
    const timer = { fire };
    held.add(timer);
    return () => void held.delete(timer);
  }
  #arrangePoll() {
    const { clock } = this;
    const held = /* @__PURE__ */ new Set();
    const release = () => {
      this.#held = void 0;
      this.#polledMs = clock.monotonicMs();
      for (const timer of held) clock.afterTurn(() => held.delete(timer) && timer.fire());
    };
    afterPolling(clock, release);
    return held;
  }
};

// core/platform/system.ts
var TIMER_MS_MAX = 2 ** 31 - 1;
var systemClock = clockWith((delayMs, fire) => {
  const timer = setTimeout(fire, Math.max(0, Math.ceil(delayMs)));
  return () => clearTimeout(timer);
});
var shortLivedClock = clockWith((delayMs, fire) => {
  const signal = AbortSignal.timeout(Math.ceil(delayMs));
  signal.addEventListener("abort", fire);
  return () => signal.removeEventListener("abort", fire);
});
function clockWith(setTimer) {
  const after = (delayMs, fire) => {
    if (!(delayMs > TIMER_MS_MAX)) return setTimer(delayMs, fire);
    let cancel = setTimer(TIMER_MS_MAX, () => cancel = after(delayMs - TIMER_MS_MAX, fire));
    return () => cancel();
  };
  const repeated = /* @__PURE__ */ new Set();
  let timer;
  const nextDueMs = (periodMs, nowMs) => (Math.round(nowMs / periodMs) + 1) * periodMs;
  const wakeAt = (expiresAtMs) => {
    timer?.cancel();
    const delayMs = Math.max(0, Math.ceil(expiresAtMs - performance.now()));
    timer = expiresAtMs === Infinity ? void 0 : {
      expiresAtMs,
      cancel: after(delayMs, () => tick(expiresAtMs))
    };
  };
  const tick = (expiresAtMs) => {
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
  const latest = {
    nowMs: NaN,
    isRecent: false
  };
  const age = () => void (latest.isRecent = false);
  const clock = {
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
      const added = {
        periodMs,
        fire,
        expiresAtMs: nextDueMs(periodMs, performance.now())
      };
      repeated.add(added);
      if (added.expiresAtMs < (timer?.expiresAtMs ?? Infinity)) wakeAt(added.expiresAtMs);
      return () => {
        if (repeated.delete(added) && repeated.size === 0) wakeAt(Infinity);
      };
    }
  };
  const slices = new SliceQueue(clock);
  const zeroTimers = new ZeroTimers({
    ...clock,
    after
  });
  return clock;
}
var systemRandom = {
  number: () => Math.random(),
  below: (bound) => Math.floor(Math.random() * bound),
  bytes: (length) => crypto.getRandomValues(new Uint8Array(length)),
  uuid: () => crypto.randomUUID()
};
function uuidV7(clock, random, leastMs = 0) {
  const bytes = random.bytes(16);
  let ms = Math.max(clock.wallMs(), leastMs);
  for (let i = 5; i >= 0; i--) {
    bytes[i] = ms % 256;
    ms = Math.floor(ms / 256);
  }
  bytes[6] = 112 | bytes[6] & 15;
  bytes[8] = 128 | bytes[8] & 63;
  return bytes;
}
function environment(name) {
  try {
    const value = "Deno" in globalThis ? Deno.env.get(name) : globalThis.process.env[name];
    return value?.trim() || void 0;
  } catch (error) {
    if (!(error instanceof Error && error.name === "InvalidData")) throw error;
    throw new KvError("invalid", `the environment variable ${name} is not UTF-8: set it in that encoding`);
  }
}
var ORDER = [
  "debug",
  "info",
  "warn",
  "error"
];
var writeLine = (line) => console.error(line);
var overridingLevel;
var logFormat = "legacy";
var STRUCTURED_LEVELS = {
  debug: "debug",
  info: "notice",
  warn: "warning",
  error: "error"
};
function logLine(level, role, text) {
  const timestamp = (/* @__PURE__ */ new Date()).toISOString();
  const message = printable(text);
  if (logFormat === "legacy") return `${timestamp} ${level} ${printable(role)}: ${message}`;
  const entry = {
    pid: globalThis.process.pid,
    role,
    timestamp,
    level: STRUCTURED_LEVELS[level],
    message
  };
  if (logFormat === "json") return JSON.stringify(entry);
  const { message: _, ...plain } = entry;
  const pairs = Object.entries(plain).map(([key, value]) => `${key}=${formatValue(value)}`);
  return `${pairs.join(" ")} message=${JSON.stringify(message)}`;
}
function stderrLog(least, name) {
  return (level, message, fields = {}) => {
    if (ORDER.indexOf(level) < ORDER.indexOf(overridingLevel ?? least)) return;
    const pairs = Object.entries(fields).map(([key, value]) => ` ${key}=${formatValue(value)}`).join("");
    try {
      writeLine(logLine(level, name, withoutUserData(message + pairs)));
    } catch {
    }
  };
}
function formatValue(value) {
  const text = typeof value === "string" ? value : value instanceof Error ? value.message : JSON.stringify(value);
  return /[\s"]/.test(text ?? "") ? JSON.stringify(text) : String(text);
}
var FIRST_MS = 20;
var MOST_MS = 250;
function backoffMs(failures, random) {
  const fullMs = Math.min(MOST_MS, FIRST_MS * 2 ** Math.min(failures - 1, 10));
  return fullMs * (0.5 + 0.5 * random.number());
}

// core/platform/password.ts
var DEFAULT_USER = "default";
var NO_PASSWORD = "-";
function passwordOfEnvironment() {
  return environment("KV_REDIS_PASSWORD");
}
function loginToken(name, password) {
  return `${encoded(name)}:${encoded(password)}`;
}
function actingToken(name, own = "") {
  return `@${encoded(name)}@${own}`;
}
function loaderToken(loader, own = "") {
  return `!${loader}!${own}`;
}
function encoded(binary) {
  return binary.replace(/[^\w.-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

// core/client/login.ts
function credentialsOf({ user, password, token }, tls3) {
  if (user !== void 0 && tls3 === void 0) {
    throw invalid("the option user needs TLS, since without it this port has no users: set the option tls or KV_TLS, or give only the server's password");
  }
  if (password === void 0) {
    if (user !== void 0) throw invalid("the option user needs the option password");
    return { token };
  }
  if (token !== void 0) {
    throw invalid("the options password and token cannot be combined: give one of them");
  }
  if (tls3 === void 0) return { password };
  if (tls3.isServer) {
    throw invalid("a server's certificate has all rights, whoever logs in: give tls a directory with only ca.crt, or leave user and password out");
  }
  return { token: loginToken(binaryFromText(user ?? DEFAULT_USER), binaryFromText(password)) };
}
function invalid(message) {
  return new KvError("invalid", message);
}

// core/client/abort.ts
function abortedError({ reason }) {
  return reason instanceof KvError && reason.code !== "outcome-unknown" ? reason : new KvError("unavailable", "the call was aborted");
}
function closedError() {
  return new KvError("unavailable", "the client was closed");
}
var subscriptions = /* @__PURE__ */ new WeakMap();
function onAbort(signal, callback) {
  if (signal?.aborted) callback();
  if (signal === void 0 || signal.aborted) return () => {
  };
  let subscription = subscriptions.get(signal);
  if (subscription === void 0) {
    const callbacks2 = /* @__PURE__ */ new Set();
    subscription = {
      callbacks: callbacks2,
      listener: () => callbacks2.forEach((each) => each())
    };
    subscriptions.set(signal, subscription);
    signal.addEventListener("abort", subscription.listener);
  }
  const { callbacks, listener } = subscription;
  const own = () => callback();
  callbacks.add(own);
  return () => {
    if (!callbacks.delete(own) || callbacks.size > 0) return;
    subscriptions.delete(signal);
    signal.removeEventListener("abort", listener);
  };
}
function abortable(work, signal) {
  return new Promise((resolve, reject) => {
    const cancel = onAbort(signal, () => reject(abortedError(signal)));
    work.then(resolve, reject).finally(cancel);
  });
}
var Scope = class {
  #controller = new AbortController();
  signal = this.#controller.signal;
  #links;
  constructor(parent, caller) {
    this.#links = [onAbort(parent, () => this.abort(parent.reason)), onAbort(caller, () => this.abort(abortedError(caller)))];
  }
  abort(reason) {
    this.#controller.abort(reason);
  }
  /** Detaches the scope from the parent's and the caller's signals, which may live much longer. */
  close() {
    for (const cancel of this.#links) cancel();
  }
};

// core/platform/limits.ts
var SINGLE_SLOT = 1;
var MSN_MIN = 13;
var MSN_MAX = 1021;
var SHARDS_MAX = 64;
function layoutSetting({ msn, hash }) {
  return `${hash === "crc16" ? "shards" : "msn"} ${msn}`;
}
var LEVELS_MAX = 4;
var KEY_BYTES_MAX = 60 << 10;
var SESSION_ID_BYTES = 16;
var USUAL_KEY_BYTES_MAX = 4 << 10;
var CHANNEL_NAME_BYTES_MAX = 4 << 10;
var TEXT_BYTES_MAX = 2 ** 29 - 24;
var STRING_BYTES_MAX = 2 ** 29;
var VALUE_BYTES_MAX = 2 ** 21;
var TRANSACTION_BYTES_MAX = 3 * 2 ** 20;
var TTL_MS_MAX = 100 * 366 * 24 * 36e5;
var SESSION_TTL_MS_MAX = 24 * 36e5;
var PROMISE_MS_MIN = 100;
var UNTAKEN_MAX = 16;
function isPrime(value) {
  if (!Number.isSafeInteger(value) || value < 2) return false;
  for (let divisor = 2; divisor * divisor <= value; divisor++) {
    if (value % divisor === 0) return false;
  }
  return true;
}
function msnProblem(msn) {
  const isPrimeInRange = msn >= MSN_MIN && msn <= MSN_MAX && isPrime(msn);
  if (msn === SINGLE_SLOT || isPrimeInRange) return void 0;
  const primes = Array.from({ length: MSN_MAX - MSN_MIN + 1 }, (_, i) => MSN_MIN + i).filter(isPrime);
  const all = [SINGLE_SLOT, ...primes];
  const below = all.findLast((other) => other < msn);
  const above = all.find((other) => other > msn);
  const near = below === void 0 || above === void 0 ? "" : `: the nearest are ${below} and ${above}`;
  return `is neither ${SINGLE_SLOT} nor a prime from ${MSN_MIN} to ${MSN_MAX}${near}`;
}

// core/platform/names.ts
var NAME_BYTES_MAX = 24;
var CACHE_BITS = 8;
var cachedTexts = new Array(1 << CACHE_BITS).fill("");
var cachedBytes = new Uint8Array(NAME_BYTES_MAX << CACHE_BITS);
function readName(bytes, from = 0, to = bytes.length) {
  const length = to - from;
  if (length === 0 || length > NAME_BYTES_MAX) return readBinary(bytes, from, to);
  const sample = bytes[from] << 24 | bytes[from + (length >> 1)] << 16 | bytes[to - 1] << 8 | length;
  const place = Math.imul(sample, 2654435761) >>> 32 - CACHE_BITS;
  const known2 = cachedTexts[place];
  const at = NAME_BYTES_MAX * place;
  let isSame2 = known2.length === length;
  for (let i = 0; isSame2 && i < length; i++) isSame2 = cachedBytes[at + i] === bytes[from + i];
  if (isSame2) return known2;
  for (let i = 0; i < length; i++) cachedBytes[at + i] = bytes[from + i];
  return cachedTexts[place] = readBinary(bytes, from, to);
}

// proto/wire.ts
var EMPTY_BYTES = new Uint8Array(0);
var SHARED_BYTES = 64 << 10;
var SLACK_BYTES = 1 << 10;
var VARINT_BYTES_MAX = 10;
var UINT32_MAX = 4294967295;
var INT32_END = 2 ** 31;
var SHORT_TEXT = 64;
var GROUP_DEPTH_MAX = 100;
var WireType = {
  Varint: 0,
  Fixed64: 1,
  Delimited: 2,
  GroupStart: 3,
  GroupEnd: 4,
  Fixed32: 5
};
var shared = new Uint8Array(SHARED_BYTES);
var used2 = 0;
var doubleView = new DataView(new ArrayBuffer(8));
var encoder2 = new TextEncoder();
var decoder = new TextDecoder("utf-8", {
  fatal: true,
  ignoreBOM: true
});
var recentTexts = new Array(256).fill("");
var Writer = class _Writer {
  #bytes = shared;
  #start = used2;
  #at = used2;
  /** For each open nested message: the offset of its length prefix, and the bytes reserved for that prefix. */
  #forks = [];
  /** Size of the last length prefix. The next nested message often needs the same. */
  #lengthBytes = 1;
  static create() {
    return new _Writer();
  }
  uint32(value) {
    if (!(value >= 0 && value <= UINT32_MAX)) throw outOfRange("uint32", value);
    this.#reserve(VARINT_BYTES_MAX);
    this.#at = putVarint(this.#bytes, this.#at, value >>> 0);
    return this;
  }
  int32(value) {
    if (!(value >= -INT32_END && value < INT32_END)) throw outOfRange("int32", value);
    return value >= 0 ? this.uint32(value) : this.int64(value);
  }
  uint64(value) {
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER)) throw outOfRange("uint64", value);
    this.#reserve(VARINT_BYTES_MAX);
    this.#at = putVarint(this.#bytes, this.#at, value);
    return this;
  }
  int64(value) {
    if (!(Math.abs(value) <= Number.MAX_SAFE_INTEGER)) throw outOfRange("int64", value);
    if (value >= 0) return this.uint64(value);
    this.#reserve(VARINT_BYTES_MAX);
    let rest = BigInt.asUintN(64, BigInt(Math.trunc(value)));
    for (; rest > 127n; rest >>= 7n) this.#bytes[this.#at++] = Number(rest & 127n) | 128;
    this.#bytes[this.#at++] = Number(rest);
    return this;
  }
  bool(value) {
    return this.uint32(value ? 1 : 0);
  }
  fixed32(value) {
    this.#reserve(4);
    new DataView(this.#bytes.buffer).setUint32(this.#at, value, true);
    this.#at += 4;
    return this;
  }
  double(value) {
    this.#reserve(8);
    doubleView.setFloat64(0, value, true);
    for (let i = 0; i < 8; i++) this.#bytes[this.#at++] = doubleView.getUint8(i);
    return this;
  }
  bytes(value) {
    this.#reserve(VARINT_BYTES_MAX + value.length);
    const at = putVarint(this.#bytes, this.#at, value.length);
    this.#bytes.set(value, at);
    this.#at = at + value.length;
    return this;
  }
  /** Writes a `bytes` field from a string with one character per byte. */
  binary(value) {
    this.#reserve(VARINT_BYTES_MAX + value.length);
    const at = putVarint(this.#bytes, this.#at, value.length);
    writeBinary(value, this.#bytes, at);
    this.#at = at + value.length;
    return this;
  }
  /** Writes content behind a {@link fieldHead}, from a string with one character per byte. */
  raw(value) {
    this.#reserve(value.length);
    writeBinary(value, this.#bytes, this.#at);
    this.#at += value.length;
    return this;
  }
  /** The bytes written so far. */
  get length() {
    return this.#at - this.#start;
  }
  /** Copies short ASCII strings, such as ids and addresses, itself: that is faster than calling TextEncoder. */
  string(value) {
    if (value.length > SHORT_TEXT) return this.bytes(encoder2.encode(value));
    this.#reserve(VARINT_BYTES_MAX + value.length);
    let at = putVarint(this.#bytes, this.#at, value.length);
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code > 127) return this.bytes(encoder2.encode(value));
      this.#bytes[at++] = code;
    }
    this.#at = at;
    return this;
  }
  /** Begins a nested message. */
  fork() {
    this.#reserve(VARINT_BYTES_MAX);
    this.#forks.push(this.#at - this.#start, this.#lengthBytes);
    this.#at += this.#lengthBytes;
    return this;
  }
  /** What has been written of the innermost nested message. */
  copyOfNested() {
    return this.#bytes.slice(this.#start + this.#forks.at(-2) + this.#forks.at(-1), this.#at);
  }
  /** Ends a nested message, and writes its length prefix. */
  ldelim() {
    this.#reserve(VARINT_BYTES_MAX);
    const left = this.#forks.pop();
    const at = this.#start + this.#forks.pop();
    const length = this.#at - at - left;
    const lengthBytes = varintBytes(length);
    if (lengthBytes !== left) {
      this.#bytes.copyWithin(at + lengthBytes, at + left, this.#at);
      this.#at += lengthBytes - left;
      this.#lengthBytes = lengthBytes;
    }
    putVarint(this.#bytes, at, length);
    return this;
  }
  /** Returns the message. Its memory is never reused. */
  finish() {
    if (this.#bytes === shared) used2 = this.#at;
    return this.#bytes.subarray(this.#start, this.#at);
  }
  #reserve(bytes) {
    if (this.#at + bytes > this.#bytes.length) this.#grow(bytes);
  }
  #grow(bytes) {
    const written = this.#bytes.subarray(this.#start, this.#at);
    const needed = 2 * written.length + bytes + SLACK_BYTES;
    const memory = new Uint8Array(Math.max(SHARED_BYTES, needed));
    memory.set(written);
    if (needed <= SHARED_BYTES) {
      shared = memory;
      used2 = 0;
    }
    this.#bytes = memory;
    this.#start = 0;
    this.#at = written.length;
  }
};
function putVarint(bytes, at, value) {
  while (value > 4294967295) {
    bytes[at++] = value % 128 | 128;
    value = Math.floor(value / 128);
  }
  while (value > 127) {
    bytes[at++] = value & 127 | 128;
    value >>>= 7;
  }
  bytes[at++] = value;
  return at;
}
function varintBytes(value) {
  let bytes = 1;
  for (let rest = value; rest > 127; rest >>>= 7) bytes++;
  return bytes;
}
var Reader = class _Reader {
  buf;
  elementsMax;
  pos;
  len;
  #elements;
  /** @param elementsMax bounds all repeated fields together, at any depth */
  constructor(buf, elementsMax = Infinity) {
    this.buf = buf;
    this.elementsMax = elementsMax;
    this.pos = 0;
    this.#elements = 0;
    this.len = buf.length;
  }
  /** Called before each element of a repeated field. One of 2 bytes can take a hundred times that in memory. */
  countElement() {
    if (++this.#elements <= this.elementsMax) return;
    throw new RangeError(`its repeated fields have more than ${this.elementsMax} elements; send less at once`);
  }
  static create(bytes) {
    return new _Reader(bytes);
  }
  /** Decodes a nested message from other bytes than this reader's. Its elements count here. */
  decodeApart(bytes, codec) {
    const reader = new _Reader(bytes, this.elementsMax);
    reader.#elements = this.#elements;
    const message = codec.decode(reader);
    this.#elements = reader.#elements;
    return message;
  }
  /** Reads the tag of the next field: its number times 8, plus its wire type. */
  tag() {
    const tag = this.uint32();
    if (tag < 8) throw new RangeError("a field has the number 0");
    return tag;
  }
  /** Checks that the last field of a nested message or a packed list ended exactly at its `end`. */
  expectEnd(end2) {
    if (this.pos !== end2) throw new RangeError("a field runs past the end of its message");
  }
  uint32() {
    const first = this.buf[this.pos];
    if (first < 128) {
      this.pos++;
      return first;
    }
    const value = this.#varint();
    if (value > UINT32_MAX) throw outOfRange("uint32", value);
    return value >>> 0;
  }
  /** A negative value takes 10 bytes. Some encoders write only its low 32 bits. */
  int32() {
    if (this.buf[this.pos] < 128) return this.buf[this.pos++];
    const value = this.int64();
    if (value < -INT32_END || value > UINT32_MAX) throw outOfRange("int32", value);
    return value | 0;
  }
  uint64() {
    const value = this.#varint();
    if (value <= Number.MAX_SAFE_INTEGER) return value;
    throw new RangeError(`an integer is above ${Number.MAX_SAFE_INTEGER}`);
  }
  int64() {
    const from = this.pos;
    const unsigned = this.#varint();
    if (unsigned <= Number.MAX_SAFE_INTEGER) return unsigned;
    let bits = 0n;
    for (let at = this.pos - 1; at >= from; at--) bits = bits << 7n | BigInt(this.buf[at] & 127);
    const value = Number(BigInt.asIntN(64, bits));
    if (Number.isSafeInteger(value)) return value;
    throw new RangeError(`an integer is beyond \xB1${Number.MAX_SAFE_INTEGER}`);
  }
  bool() {
    return this.#varint() !== 0;
  }
  fixed32() {
    return this.#view(4).getUint32(0, true);
  }
  double() {
    for (let i = 0, from = this.#take(8); i < 8; i++) doubleView.setUint8(i, this.buf[from + i]);
    return doubleView.getFloat64(0, true);
  }
  /** Returns a view into the message, not a copy. */
  bytes() {
    const length = this.uint32();
    if (length === 0) return EMPTY_BYTES;
    const from = this.#take(length);
    return this.buf.subarray(from, from + length);
  }
  /** Reads a `bytes` field as a string with one character per byte. */
  binary() {
    const from = this.#take(this.uint32());
    return readBinary(this.buf, from, this.pos);
  }
  /** Like {@link binary}, for one of a few words that come again and again. */
  name() {
    const from = this.#take(this.uint32());
    return readName(this.buf, from, this.pos);
  }
  string() {
    const { buf } = this;
    const length = this.uint32();
    const from = this.#take(length);
    if (length === 0 || length > SHORT_TEXT) return textOf(buf.subarray(from, this.pos));
    const place = (31 * buf[from] + 7 * buf[from + (length >> 1)] + buf[this.pos - 1]) % recentTexts.length;
    const recent = recentTexts[place];
    if (recent.length === length && isAsciiAt(recent, buf, from)) return recent;
    return recentTexts[place] = textOf(buf.subarray(from, this.pos));
  }
  /** Skips an unknown field whose tag has been read. A group is skipped with all that it contains. */
  skip(tag, depth = 0) {
    if ((tag & 7) !== WireType.GroupStart) return this.skipType(tag & 7);
    if (depth === GROUP_DEPTH_MAX) throw new RangeError(`groups are nested more than ${depth} deep`);
    const endTag = tag - WireType.GroupStart + WireType.GroupEnd;
    for (let inner = this.tag(); inner !== endTag; inner = this.tag()) this.skip(inner, depth + 1);
  }
  /** Skips the value of a field that is not a group. */
  skipType(wireType) {
    if (wireType === WireType.Varint) this.#varint();
    else if (wireType === WireType.Fixed64) this.#take(8);
    else if (wireType === WireType.Delimited) this.#take(this.uint32());
    else if (wireType === WireType.Fixed32) this.#take(4);
    else throw new RangeError(`a field has the unexpected wire type ${wireType}`);
  }
  /** Reads up to 64 bits. The result is exact up to 2^53, and rounded above. */
  #varint() {
    const { buf } = this;
    let value = 0;
    for (let count2 = 1, scale = 1; this.pos < this.len; count2++, scale *= 128) {
      const byte = buf[this.pos++];
      if (count2 === VARINT_BYTES_MAX && byte > 1) throw new RangeError("an integer has more than 64 bits");
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    throw cutOff();
  }
  #view(bytes) {
    const { buffer, byteOffset } = this.buf;
    return new DataView(buffer, byteOffset + this.#take(bytes), bytes);
  }
  /** Consumes `bytes` bytes, and returns their offset. */
  #take(bytes) {
    const from = this.pos;
    if (from + bytes > this.len) throw cutOff();
    this.pos = from + bytes;
    return from;
  }
};
function isAsciiAt(text, bytes, from) {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 127 || code !== bytes[from + i]) return false;
  }
  return true;
}
function cutOff() {
  return new RangeError("the message is cut off");
}
function outOfRange(type, value) {
  return new RangeError(`${value} is out of range for a field of type ${type}`);
}
function textOf(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    throw new RangeError("a string is not valid UTF-8");
  }
}
var SHIFTS = [
  0,
  -1,
  1
];
var StableList = class {
  codec;
  #encoded;
  /** The list that is being decoded, and the one before it. */
  #latest;
  #before;
  constructor(codec) {
    this.codec = codec;
    this.#encoded = /* @__PURE__ */ new WeakMap();
    this.#latest = [];
    this.#before = [];
  }
  /** Writes the element after its tag. */
  write(writer, element) {
    const bytes = this.#encoded.get(element);
    if (bytes !== void 0) return void writer.bytes(bytes);
    this.codec.encode(element, writer.fork());
    this.#encoded.set(element, writer.copyOfNested());
    writer.ldelim();
  }
  /** Reads the element that has this index in its list. */
  read(reader, index) {
    if (index === 0) {
      this.#before = this.#latest;
      this.#latest = [];
    }
    const bytes = reader.bytes();
    let element = this.#find(bytes, index);
    if (element === void 0) {
      const copy = new Uint8Array(bytes);
      element = reader.decodeApart(copy, this.codec);
      this.#encoded.set(element, copy);
    }
    this.#latest.push(element);
    return element;
  }
  #find(bytes, index) {
    for (const shift of SHIFTS) {
      const element = this.#before.at(index + shift);
      if (element !== void 0 && areEqual(this.#encoded.get(element), bytes)) return element;
    }
    return void 0;
  }
};
function areEqual(a, b) {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

// proto/gen/kv/v1/ring.ts
var KeyAccess = /* @__PURE__ */ function(KeyAccess2) {
  KeyAccess2[KeyAccess2["NONE"] = 0] = "NONE";
  KeyAccess2[KeyAccess2["READ"] = 1] = "READ";
  KeyAccess2[KeyAccess2["WRITE"] = 2] = "WRITE";
  return KeyAccess2;
}({});
function keyAccessFromJSON(object) {
  switch (object) {
    case 0:
    case "NONE":
      return KeyAccess.NONE;
    case 1:
    case "READ":
      return KeyAccess.READ;
    case 2:
    case "WRITE":
      return KeyAccess.WRITE;
    default:
      throw new globalThis.Error("Unrecognized enum value " + object + " for enum KeyAccess");
  }
}
function keyAccessToJSON(object) {
  switch (object) {
    case KeyAccess.NONE:
      return "NONE";
    case KeyAccess.READ:
      return "READ";
    case KeyAccess.WRITE:
      return "WRITE";
    default:
      throw new globalThis.Error("Unrecognized enum value " + object + " for enum KeyAccess");
  }
}
function createBaseNodeRef() {
  return {
    id: "",
    incarnation: 0
  };
}
var NodeRef = {
  encode(message, writer = new Writer()) {
    if (message.id !== "") {
      writer.uint32(10).string(message.id);
    }
    if (message.incarnation !== 0) {
      writer.uint32(16).uint64(message.incarnation);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseNodeRef();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.id = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.incarnation = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      id: isSet(object.id) ? globalThis.String(object.id) : "",
      incarnation: isSet(object.incarnation) ? globalThis.Number(object.incarnation) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.id !== "") {
      obj.id = message.id;
    }
    if (message.incarnation !== 0) {
      obj.incarnation = Math.round(message.incarnation);
    }
    return obj;
  }
};
function createBaseRingNode() {
  return {
    ref: void 0,
    address: "",
    label: 0,
    leaving: false,
    standIn: false,
    zone: "",
    unfit: void 0,
    standsInFor: void 0
  };
}
var RingNode = {
  encode(message, writer = new Writer()) {
    if (message.ref !== void 0) {
      NodeRef.encode(message.ref, writer.uint32(10).fork()).ldelim();
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.label !== 0) {
      writer.uint32(24).uint32(message.label);
    }
    if (message.leaving !== false) {
      writer.uint32(32).bool(message.leaving);
    }
    if (message.standIn !== false) {
      writer.uint32(40).bool(message.standIn);
    }
    if (message.zone !== "") {
      writer.uint32(50).string(message.zone);
    }
    if (message.unfit !== void 0) {
      writer.uint32(58).string(message.unfit);
    }
    if (message.standsInFor !== void 0) {
      writer.uint32(98).string(message.standsInFor);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRingNode();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.ref = NodeRef.decode(reader, reader.uint32(), message.ref);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.label = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.leaving = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.standIn = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.zone = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.unfit = reader.string();
          continue;
        }
        case 12: {
          if (tag !== 98) {
            break;
          }
          message.standsInFor = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      ref: isSet(object.ref) ? NodeRef.fromJSON(object.ref) : void 0,
      address: isSet(object.address) ? globalThis.String(object.address) : "",
      label: isSet(object.label) ? globalThis.Number(object.label) : 0,
      leaving: isSet(object.leaving) ? globalThis.Boolean(object.leaving) : false,
      standIn: isSet(object.standIn) ? globalThis.Boolean(object.standIn) : false,
      zone: isSet(object.zone) ? globalThis.String(object.zone) : "",
      unfit: isSet(object.unfit) ? globalThis.String(object.unfit) : void 0,
      standsInFor: isSet(object.standsInFor) ? globalThis.String(object.standsInFor) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.ref !== void 0) {
      obj.ref = NodeRef.toJSON(message.ref);
    }
    if (message.address !== "") {
      obj.address = message.address;
    }
    if (message.label !== 0) {
      obj.label = Math.round(message.label);
    }
    if (message.leaving !== false) {
      obj.leaving = message.leaving;
    }
    if (message.standIn !== false) {
      obj.standIn = message.standIn;
    }
    if (message.zone !== "") {
      obj.zone = message.zone;
    }
    if (message.unfit !== void 0) {
      obj.unfit = message.unfit;
    }
    if (message.standsInFor !== void 0) {
      obj.standsInFor = message.standsInFor;
    }
    return obj;
  }
};
function createBaseRingStandby() {
  return {
    ref: void 0,
    address: "",
    leaving: false,
    zone: "",
    unfit: void 0
  };
}
var RingStandby = {
  encode(message, writer = new Writer()) {
    if (message.ref !== void 0) {
      NodeRef.encode(message.ref, writer.uint32(10).fork()).ldelim();
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.leaving !== false) {
      writer.uint32(24).bool(message.leaving);
    }
    if (message.zone !== "") {
      writer.uint32(34).string(message.zone);
    }
    if (message.unfit !== void 0) {
      writer.uint32(42).string(message.unfit);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRingStandby();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.ref = NodeRef.decode(reader, reader.uint32(), message.ref);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.leaving = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.zone = reader.string();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.unfit = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      ref: isSet(object.ref) ? NodeRef.fromJSON(object.ref) : void 0,
      address: isSet(object.address) ? globalThis.String(object.address) : "",
      leaving: isSet(object.leaving) ? globalThis.Boolean(object.leaving) : false,
      zone: isSet(object.zone) ? globalThis.String(object.zone) : "",
      unfit: isSet(object.unfit) ? globalThis.String(object.unfit) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.ref !== void 0) {
      obj.ref = NodeRef.toJSON(message.ref);
    }
    if (message.address !== "") {
      obj.address = message.address;
    }
    if (message.leaving !== false) {
      obj.leaving = message.leaving;
    }
    if (message.zone !== "") {
      obj.zone = message.zone;
    }
    if (message.unfit !== void 0) {
      obj.unfit = message.unfit;
    }
    return obj;
  }
};
function createBaseSlotRun() {
  return {
    first: 0,
    last: 0,
    owner: void 0,
    epoch: 0,
    isr: [],
    isrSeq: 0,
    lineage: 0,
    alone: []
  };
}
var SlotRun = {
  encode(message, writer = new Writer()) {
    if (message.first !== 0) {
      writer.uint32(8).uint32(message.first);
    }
    if (message.last !== 0) {
      writer.uint32(16).uint32(message.last);
    }
    if (message.owner !== void 0) {
      NodeRef.encode(message.owner, writer.uint32(26).fork()).ldelim();
    }
    if (message.epoch !== 0) {
      writer.uint32(32).uint64(message.epoch);
    }
    for (const v of message.isr) {
      NodeRef.encode(v, writer.uint32(42).fork()).ldelim();
    }
    if (message.isrSeq !== 0) {
      writer.uint32(48).uint64(message.isrSeq);
    }
    if (message.lineage !== 0) {
      writer.uint32(80).uint64(message.lineage);
    }
    for (const v of message.alone) {
      LoneStart.encode(v, writer.uint32(90).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSlotRun();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.first = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.last = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.owner = NodeRef.decode(reader, reader.uint32(), message.owner);
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          reader.countElement();
          message.isr.push(NodeRef.decode(reader, reader.uint32()));
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.isrSeq = reader.uint64();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.lineage = reader.uint64();
          continue;
        }
        case 11: {
          if (tag !== 90) {
            break;
          }
          reader.countElement();
          message.alone.push(LoneStart.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      first: isSet(object.first) ? globalThis.Number(object.first) : 0,
      last: isSet(object.last) ? globalThis.Number(object.last) : 0,
      owner: isSet(object.owner) ? NodeRef.fromJSON(object.owner) : void 0,
      epoch: isSet(object.epoch) ? globalThis.Number(object.epoch) : 0,
      isr: globalThis.Array.isArray(object?.isr) ? object.isr.map((e) => NodeRef.fromJSON(e)) : [],
      isrSeq: isSet(object.isrSeq) ? globalThis.Number(object.isrSeq) : 0,
      lineage: isSet(object.lineage) ? globalThis.Number(object.lineage) : 0,
      alone: globalThis.Array.isArray(object?.alone) ? object.alone.map((e) => LoneStart.fromJSON(e)) : []
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.first !== 0) {
      obj.first = Math.round(message.first);
    }
    if (message.last !== 0) {
      obj.last = Math.round(message.last);
    }
    if (message.owner !== void 0) {
      obj.owner = NodeRef.toJSON(message.owner);
    }
    if (message.epoch !== 0) {
      obj.epoch = Math.round(message.epoch);
    }
    if (message.isr?.length) {
      obj.isr = message.isr.map((e) => NodeRef.toJSON(e));
    }
    if (message.isrSeq !== 0) {
      obj.isrSeq = Math.round(message.isrSeq);
    }
    if (message.lineage !== 0) {
      obj.lineage = Math.round(message.lineage);
    }
    if (message.alone?.length) {
      obj.alone = message.alone.map((e) => LoneStart.toJSON(e));
    }
    return obj;
  }
};
function createBaseLoneStart() {
  return {
    epoch: 0,
    lastEpoch: 0,
    lastLsn: 0
  };
}
var LoneStart = {
  encode(message, writer = new Writer()) {
    if (message.epoch !== 0) {
      writer.uint32(8).uint64(message.epoch);
    }
    if (message.lastEpoch !== 0) {
      writer.uint32(16).uint64(message.lastEpoch);
    }
    if (message.lastLsn !== 0) {
      writer.uint32(24).uint64(message.lastLsn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLoneStart();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lastEpoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lastLsn = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      epoch: isSet(object.epoch) ? globalThis.Number(object.epoch) : 0,
      lastEpoch: isSet(object.lastEpoch) ? globalThis.Number(object.lastEpoch) : 0,
      lastLsn: isSet(object.lastLsn) ? globalThis.Number(object.lastLsn) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.epoch !== 0) {
      obj.epoch = Math.round(message.epoch);
    }
    if (message.lastEpoch !== 0) {
      obj.lastEpoch = Math.round(message.lastEpoch);
    }
    if (message.lastLsn !== 0) {
      obj.lastLsn = Math.round(message.lastLsn);
    }
    return obj;
  }
};
function createBaseForcedOwner() {
  return {
    slots: [],
    from: void 0,
    to: void 0,
    by: "",
    atMs: 0,
    ringVersion: 0
  };
}
var ForcedOwner = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.from !== void 0) {
      NodeRef.encode(message.from, writer.uint32(18).fork()).ldelim();
    }
    if (message.to !== void 0) {
      NodeRef.encode(message.to, writer.uint32(26).fork()).ldelim();
    }
    if (message.by !== "") {
      writer.uint32(34).string(message.by);
    }
    if (message.atMs !== 0) {
      writer.uint32(40).uint64(message.atMs);
    }
    if (message.ringVersion !== 0) {
      writer.uint32(48).uint64(message.ringVersion);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseForcedOwner();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.from = NodeRef.decode(reader, reader.uint32(), message.from);
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.to = NodeRef.decode(reader, reader.uint32(), message.to);
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.by = reader.string();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.atMs = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      slots: globalThis.Array.isArray(object?.slots) ? object.slots.map((e) => globalThis.Number(e)) : [],
      from: isSet(object.from) ? NodeRef.fromJSON(object.from) : void 0,
      to: isSet(object.to) ? NodeRef.fromJSON(object.to) : void 0,
      by: isSet(object.by) ? globalThis.String(object.by) : "",
      atMs: isSet(object.atMs) ? globalThis.Number(object.atMs) : 0,
      ringVersion: isSet(object.ringVersion) ? globalThis.Number(object.ringVersion) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.slots?.length) {
      obj.slots = message.slots.map((e) => Math.round(e));
    }
    if (message.from !== void 0) {
      obj.from = NodeRef.toJSON(message.from);
    }
    if (message.to !== void 0) {
      obj.to = NodeRef.toJSON(message.to);
    }
    if (message.by !== "") {
      obj.by = message.by;
    }
    if (message.atMs !== 0) {
      obj.atMs = Math.round(message.atMs);
    }
    if (message.ringVersion !== 0) {
      obj.ringVersion = Math.round(message.ringVersion);
    }
    return obj;
  }
};
function createBaseDeparture() {
  return {
    id: "",
    address: "",
    isDrained: false
  };
}
var Departure = {
  encode(message, writer = new Writer()) {
    if (message.id !== "") {
      writer.uint32(10).string(message.id);
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.isDrained !== false) {
      writer.uint32(24).bool(message.isDrained);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDeparture();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.id = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isDrained = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      id: isSet(object.id) ? globalThis.String(object.id) : "",
      address: isSet(object.address) ? globalThis.String(object.address) : "",
      isDrained: isSet(object.isDrained) ? globalThis.Boolean(object.isDrained) : false
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.id !== "") {
      obj.id = message.id;
    }
    if (message.address !== "") {
      obj.address = message.address;
    }
    if (message.isDrained !== false) {
      obj.isDrained = message.isDrained;
    }
    return obj;
  }
};
function createBaseAssignedRun() {
  return {
    first: 0,
    last: 0,
    label: 0
  };
}
var AssignedRun = {
  encode(message, writer = new Writer()) {
    if (message.first !== 0) {
      writer.uint32(8).uint32(message.first);
    }
    if (message.last !== 0) {
      writer.uint32(16).uint32(message.last);
    }
    if (message.label !== 0) {
      writer.uint32(24).uint32(message.label);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAssignedRun();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.first = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.last = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.label = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      first: isSet(object.first) ? globalThis.Number(object.first) : 0,
      last: isSet(object.last) ? globalThis.Number(object.last) : 0,
      label: isSet(object.label) ? globalThis.Number(object.label) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.first !== 0) {
      obj.first = Math.round(message.first);
    }
    if (message.last !== 0) {
      obj.last = Math.round(message.last);
    }
    if (message.label !== 0) {
      obj.label = Math.round(message.label);
    }
    return obj;
  }
};
function createBaseClusterSettings() {
  return {
    msn: 0,
    hash: "",
    levels: 0
  };
}
var ClusterSettings = {
  encode(message, writer = new Writer()) {
    if (message.msn !== 0) {
      writer.uint32(8).uint32(message.msn);
    }
    if (message.hash !== "") {
      writer.uint32(18).string(message.hash);
    }
    if (message.levels !== 0) {
      writer.uint32(24).uint32(message.levels);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseClusterSettings();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.msn = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.hash = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.levels = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      msn: isSet(object.msn) ? globalThis.Number(object.msn) : 0,
      hash: isSet(object.hash) ? globalThis.String(object.hash) : "",
      levels: isSet(object.levels) ? globalThis.Number(object.levels) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.msn !== 0) {
      obj.msn = Math.round(message.msn);
    }
    if (message.hash !== "") {
      obj.hash = message.hash;
    }
    if (message.levels !== 0) {
      obj.levels = Math.round(message.levels);
    }
    return obj;
  }
};
function createBaseRule() {
  return {
    prefix: EMPTY_BYTES,
    access: 0
  };
}
var Rule = {
  encode(message, writer = new Writer()) {
    if (message.prefix.length !== 0) {
      writer.uint32(10).bytes(message.prefix);
    }
    if (message.access !== 0) {
      writer.uint32(16).int32(message.access);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRule();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.prefix = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.access = reader.int32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      prefix: isSet(object.prefix) ? bytesFromBase64(object.prefix) : EMPTY_BYTES,
      access: isSet(object.access) ? keyAccessFromJSON(object.access) : 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.prefix.length !== 0) {
      obj.prefix = base64FromBytes(message.prefix);
    }
    if (message.access !== 0) {
      obj.access = keyAccessToJSON(message.access);
    }
    return obj;
  }
};
function createBaseUser() {
  return {
    name: "",
    tokenHash: "",
    admin: false,
    rules: [],
    acl: void 0,
    serverWide: void 0
  };
}
var User = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.tokenHash !== "") {
      writer.uint32(18).string(message.tokenHash);
    }
    if (message.admin !== false) {
      writer.uint32(24).bool(message.admin);
    }
    for (const v of message.rules) {
      Rule.encode(v, writer.uint32(34).fork()).ldelim();
    }
    if (message.acl !== void 0) {
      Acl.encode(message.acl, writer.uint32(42).fork()).ldelim();
    }
    if (message.serverWide !== void 0) {
      writer.uint32(50).string(message.serverWide);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUser();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.tokenHash = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.admin = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          reader.countElement();
          message.rules.push(Rule.decode(reader, reader.uint32()));
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.acl = Acl.decode(reader, reader.uint32(), message.acl);
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.serverWide = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      name: isSet(object.name) ? globalThis.String(object.name) : "",
      tokenHash: isSet(object.tokenHash) ? globalThis.String(object.tokenHash) : "",
      admin: isSet(object.admin) ? globalThis.Boolean(object.admin) : false,
      rules: globalThis.Array.isArray(object?.rules) ? object.rules.map((e) => Rule.fromJSON(e)) : [],
      acl: isSet(object.acl) ? Acl.fromJSON(object.acl) : void 0,
      serverWide: isSet(object.serverWide) ? globalThis.String(object.serverWide) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.name !== "") {
      obj.name = message.name;
    }
    if (message.tokenHash !== "") {
      obj.tokenHash = message.tokenHash;
    }
    if (message.admin !== false) {
      obj.admin = message.admin;
    }
    if (message.rules?.length) {
      obj.rules = message.rules.map((e) => Rule.toJSON(e));
    }
    if (message.acl !== void 0) {
      obj.acl = Acl.toJSON(message.acl);
    }
    if (message.serverWide !== void 0) {
      obj.serverWide = message.serverWide;
    }
    return obj;
  }
};
function createBasePassword() {
  return {
    hash: "",
    tokenHash: "",
    machines: []
  };
}
var Password = {
  encode(message, writer = new Writer()) {
    if (message.hash !== "") {
      writer.uint32(10).string(message.hash);
    }
    if (message.tokenHash !== "") {
      writer.uint32(18).string(message.tokenHash);
    }
    for (const v of message.machines) {
      writer.uint32(26).string(v);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePassword();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.hash = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.tokenHash = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.machines.push(reader.string());
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      hash: isSet(object.hash) ? globalThis.String(object.hash) : "",
      tokenHash: isSet(object.tokenHash) ? globalThis.String(object.tokenHash) : "",
      machines: globalThis.Array.isArray(object?.machines) ? object.machines.map((e) => globalThis.String(e)) : []
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.hash !== "") {
      obj.hash = message.hash;
    }
    if (message.tokenHash !== "") {
      obj.tokenHash = message.tokenHash;
    }
    if (message.machines?.length) {
      obj.machines = message.machines;
    }
    return obj;
  }
};
function createBasePasswords() {
  return {
    isRequired: false,
    known: []
  };
}
var Passwords = {
  encode(message, writer = new Writer()) {
    if (message.isRequired !== false) {
      writer.uint32(8).bool(message.isRequired);
    }
    for (const v of message.known) {
      Password.encode(v, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePasswords();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.isRequired = reader.bool();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.known.push(Password.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      isRequired: isSet(object.isRequired) ? globalThis.Boolean(object.isRequired) : false,
      known: globalThis.Array.isArray(object?.known) ? object.known.map((e) => Password.fromJSON(e)) : []
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.isRequired !== false) {
      obj.isRequired = message.isRequired;
    }
    if (message.known?.length) {
      obj.known = message.known.map((e) => Password.toJSON(e));
    }
    return obj;
  }
};
function createBaseLoginHistory() {
  return {
    users: [],
    revoked: [],
    isPartial: false,
    isRestored: false,
    version: 0,
    superseded: void 0
  };
}
var LoginHistory = {
  encode(message, writer = new Writer()) {
    for (const v of message.users) {
      PastUser.encode(v, writer.uint32(10).fork()).ldelim();
    }
    for (const v of message.revoked) {
      RevokedPassword.encode(v, writer.uint32(18).fork()).ldelim();
    }
    if (message.isPartial !== false) {
      writer.uint32(24).bool(message.isPartial);
    }
    if (message.isRestored !== false) {
      writer.uint32(32).bool(message.isRestored);
    }
    if (message.version !== 0) {
      writer.uint32(40).uint64(message.version);
    }
    if (message.superseded !== void 0) {
      writer.uint32(50).string(message.superseded);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLoginHistory();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.users.push(PastUser.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.revoked.push(RevokedPassword.decode(reader, reader.uint32()));
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isPartial = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.isRestored = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.superseded = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      users: globalThis.Array.isArray(object?.users) ? object.users.map((e) => PastUser.fromJSON(e)) : [],
      revoked: globalThis.Array.isArray(object?.revoked) ? object.revoked.map((e) => RevokedPassword.fromJSON(e)) : [],
      isPartial: isSet(object.isPartial) ? globalThis.Boolean(object.isPartial) : false,
      isRestored: isSet(object.isRestored) ? globalThis.Boolean(object.isRestored) : false,
      version: isSet(object.version) ? globalThis.Number(object.version) : 0,
      superseded: isSet(object.superseded) ? globalThis.String(object.superseded) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.users?.length) {
      obj.users = message.users.map((e) => PastUser.toJSON(e));
    }
    if (message.revoked?.length) {
      obj.revoked = message.revoked.map((e) => RevokedPassword.toJSON(e));
    }
    if (message.isPartial !== false) {
      obj.isPartial = message.isPartial;
    }
    if (message.isRestored !== false) {
      obj.isRestored = message.isRestored;
    }
    if (message.version !== 0) {
      obj.version = Math.round(message.version);
    }
    if (message.superseded !== void 0) {
      obj.superseded = message.superseded;
    }
    return obj;
  }
};
function createBasePastUser() {
  return {
    name: "",
    line: void 0,
    changedAtMs: void 0
  };
}
var PastUser = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.line !== void 0) {
      writer.uint32(18).string(message.line);
    }
    if (message.changedAtMs !== void 0) {
      writer.uint32(24).uint64(message.changedAtMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePastUser();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.line = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.changedAtMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      name: isSet(object.name) ? globalThis.String(object.name) : "",
      line: isSet(object.line) ? globalThis.String(object.line) : void 0,
      changedAtMs: isSet(object.changedAtMs) ? globalThis.Number(object.changedAtMs) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.name !== "") {
      obj.name = message.name;
    }
    if (message.line !== void 0) {
      obj.line = message.line;
    }
    if (message.changedAtMs !== void 0) {
      obj.changedAtMs = Math.round(message.changedAtMs);
    }
    return obj;
  }
};
function createBaseRevokedPassword() {
  return {
    hash: "",
    isByCommand: false,
    atMs: void 0
  };
}
var RevokedPassword = {
  encode(message, writer = new Writer()) {
    if (message.hash !== "") {
      writer.uint32(10).string(message.hash);
    }
    if (message.isByCommand !== false) {
      writer.uint32(16).bool(message.isByCommand);
    }
    if (message.atMs !== void 0) {
      writer.uint32(24).uint64(message.atMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRevokedPassword();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.hash = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isByCommand = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.atMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      hash: isSet(object.hash) ? globalThis.String(object.hash) : "",
      isByCommand: isSet(object.isByCommand) ? globalThis.Boolean(object.isByCommand) : false,
      atMs: isSet(object.atMs) ? globalThis.Number(object.atMs) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.hash !== "") {
      obj.hash = message.hash;
    }
    if (message.isByCommand !== false) {
      obj.isByCommand = message.isByCommand;
    }
    if (message.atMs !== void 0) {
      obj.atMs = Math.round(message.atMs);
    }
    return obj;
  }
};
function createBaseSavedLogins() {
  return {
    history: void 0,
    passwords: void 0
  };
}
var SavedLogins = {
  encode(message, writer = new Writer()) {
    if (message.history !== void 0) {
      LoginHistory.encode(message.history, writer.uint32(10).fork()).ldelim();
    }
    if (message.passwords !== void 0) {
      Passwords.encode(message.passwords, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSavedLogins();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.history = LoginHistory.decode(reader, reader.uint32(), message.history);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.passwords = Passwords.decode(reader, reader.uint32(), message.passwords);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      history: isSet(object.history) ? LoginHistory.fromJSON(object.history) : void 0,
      passwords: isSet(object.passwords) ? Passwords.fromJSON(object.passwords) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.history !== void 0) {
      obj.history = LoginHistory.toJSON(message.history);
    }
    if (message.passwords !== void 0) {
      obj.passwords = Passwords.toJSON(message.passwords);
    }
    return obj;
  }
};
function createBaseAcl() {
  return { rules: [] };
}
var Acl = {
  encode(message, writer = new Writer()) {
    for (const v of message.rules) {
      writer.uint32(10).string(v);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAcl();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.rules.push(reader.string());
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return { rules: globalThis.Array.isArray(object?.rules) ? object.rules.map((e) => globalThis.String(e)) : [] };
  },
  toJSON(message) {
    const obj = {};
    if (message.rules?.length) {
      obj.rules = message.rules;
    }
    return obj;
  }
};
function createBaseRing() {
  return {
    version: 0,
    clusterId: "",
    settings: void 0,
    nodes: [],
    slots: [],
    writer: "",
    nonce: "",
    previousNonce: "",
    standbys: [],
    copies: 0,
    replicas: void 0,
    promiseMs: 0,
    assigned: [],
    forced: [],
    users: [],
    level: 0,
    versionsAbove: 0,
    maxmemory: void 0,
    following: void 0,
    followed: void 0,
    keyspaceEvents: void 0,
    passwords: void 0,
    loginHistory: void 0,
    departed: [],
    lastMember: void 0,
    formerPrimary: void 0,
    peakNodes: void 0,
    archiving: void 0,
    loading: void 0,
    finalExport: void 0,
    maxmemorySuspendedAtMs: void 0,
    databases: void 0,
    tls: void 0
  };
}
var Ring = {
  encode(message, writer = new Writer()) {
    if (message.version !== 0) {
      writer.uint32(8).uint64(message.version);
    }
    if (message.clusterId !== "") {
      writer.uint32(18).string(message.clusterId);
    }
    if (message.settings !== void 0) {
      ClusterSettings.encode(message.settings, writer.uint32(26).fork()).ldelim();
    }
    for (const v of message.nodes) {
      RingNode.encode(v, writer.uint32(34).fork()).ldelim();
    }
    for (const v of message.slots) {
      SlotRun.encode(v, writer.uint32(42).fork()).ldelim();
    }
    if (message.writer !== "") {
      writer.uint32(50).string(message.writer);
    }
    if (message.nonce !== "") {
      writer.uint32(58).string(message.nonce);
    }
    if (message.previousNonce !== "") {
      writer.uint32(66).string(message.previousNonce);
    }
    for (const v of message.standbys) {
      RingStandby.encode(v, writer.uint32(74).fork()).ldelim();
    }
    if (message.copies !== 0) {
      writer.uint32(128).uint32(message.copies);
    }
    if (message.replicas !== void 0) {
      writer.uint32(80).uint32(message.replicas);
    }
    if (message.promiseMs !== 0) {
      writer.uint32(88).uint32(message.promiseMs);
    }
    for (const v of message.assigned) {
      AssignedRun.encode(v, writer.uint32(114).fork()).ldelim();
    }
    for (const v of message.forced) {
      ForcedOwner.encode(v, writer.uint32(122).fork()).ldelim();
    }
    for (const v of message.users) {
      USERS.write(writer.uint32(138), v);
    }
    if (message.level !== 0) {
      writer.uint32(144).uint32(message.level);
    }
    if (message.versionsAbove !== 0) {
      writer.uint32(152).uint64(message.versionsAbove);
    }
    if (message.maxmemory !== void 0) {
      Maxmemory.encode(message.maxmemory, writer.uint32(194).fork()).ldelim();
    }
    if (message.following !== void 0) {
      Following.encode(message.following, writer.uint32(202).fork()).ldelim();
    }
    if (message.followed !== void 0) {
      writer.uint32(1050).string(message.followed);
    }
    if (message.keyspaceEvents !== void 0) {
      writer.uint32(210).string(message.keyspaceEvents);
    }
    if (message.passwords !== void 0) {
      Passwords.encode(message.passwords, writer.uint32(242).fork()).ldelim();
    }
    if (message.loginHistory !== void 0) {
      LoginHistory.encode(message.loginHistory, writer.uint32(250).fork()).ldelim();
    }
    for (const v of message.departed) {
      Departure.encode(v, writer.uint32(322).fork()).ldelim();
    }
    if (message.lastMember !== void 0) {
      writer.uint32(330).string(message.lastMember);
    }
    if (message.formerPrimary !== void 0) {
      writer.uint32(338).string(message.formerPrimary);
    }
    if (message.peakNodes !== void 0) {
      writer.uint32(344).uint32(message.peakNodes);
    }
    if (message.archiving !== void 0) {
      Archiving.encode(message.archiving, writer.uint32(482).fork()).ldelim();
    }
    if (message.loading !== void 0) {
      Loading.encode(message.loading, writer.uint32(562).fork()).ldelim();
    }
    if (message.finalExport !== void 0) {
      FinalExport.encode(message.finalExport, writer.uint32(570).fork()).ldelim();
    }
    if (message.maxmemorySuspendedAtMs !== void 0) {
      writer.uint32(576).uint64(message.maxmemorySuspendedAtMs);
    }
    if (message.databases !== void 0) {
      writer.uint32(720).uint32(message.databases);
    }
    if (message.tls !== void 0) {
      TlsState.encode(message.tls, writer.uint32(978).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRing();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.clusterId = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.settings = ClusterSettings.decode(reader, reader.uint32(), message.settings);
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          reader.countElement();
          message.nodes.push(RingNode.decode(reader, reader.uint32()));
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          reader.countElement();
          message.slots.push(SlotRun.decode(reader, reader.uint32()));
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.writer = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.nonce = reader.string();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.previousNonce = reader.string();
          continue;
        }
        case 9: {
          if (tag !== 74) {
            break;
          }
          reader.countElement();
          message.standbys.push(RingStandby.decode(reader, reader.uint32()));
          continue;
        }
        case 16: {
          if (tag !== 128) {
            break;
          }
          message.copies = reader.uint32();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.replicas = reader.uint32();
          continue;
        }
        case 11: {
          if (tag !== 88) {
            break;
          }
          message.promiseMs = reader.uint32();
          continue;
        }
        case 14: {
          if (tag !== 114) {
            break;
          }
          reader.countElement();
          message.assigned.push(AssignedRun.decode(reader, reader.uint32()));
          continue;
        }
        case 15: {
          if (tag !== 122) {
            break;
          }
          reader.countElement();
          message.forced.push(ForcedOwner.decode(reader, reader.uint32()));
          continue;
        }
        case 17: {
          if (tag !== 138) {
            break;
          }
          reader.countElement();
          message.users.push(USERS.read(reader, message.users.length));
          continue;
        }
        case 18: {
          if (tag !== 144) {
            break;
          }
          message.level = reader.uint32();
          continue;
        }
        case 19: {
          if (tag !== 152) {
            break;
          }
          message.versionsAbove = reader.uint64();
          continue;
        }
        case 24: {
          if (tag !== 194) {
            break;
          }
          message.maxmemory = Maxmemory.decode(reader, reader.uint32(), message.maxmemory);
          continue;
        }
        case 25: {
          if (tag !== 202) {
            break;
          }
          message.following = Following.decode(reader, reader.uint32(), message.following);
          continue;
        }
        case 131: {
          if (tag !== 1050) {
            break;
          }
          message.followed = reader.string();
          continue;
        }
        case 26: {
          if (tag !== 210) {
            break;
          }
          message.keyspaceEvents = reader.string();
          continue;
        }
        case 30: {
          if (tag !== 242) {
            break;
          }
          message.passwords = Passwords.decode(reader, reader.uint32(), message.passwords);
          continue;
        }
        case 31: {
          if (tag !== 250) {
            break;
          }
          message.loginHistory = LoginHistory.decode(reader, reader.uint32(), message.loginHistory);
          continue;
        }
        case 40: {
          if (tag !== 322) {
            break;
          }
          reader.countElement();
          message.departed.push(Departure.decode(reader, reader.uint32()));
          continue;
        }
        case 41: {
          if (tag !== 330) {
            break;
          }
          message.lastMember = reader.string();
          continue;
        }
        case 42: {
          if (tag !== 338) {
            break;
          }
          message.formerPrimary = reader.string();
          continue;
        }
        case 43: {
          if (tag !== 344) {
            break;
          }
          message.peakNodes = reader.uint32();
          continue;
        }
        case 60: {
          if (tag !== 482) {
            break;
          }
          message.archiving = Archiving.decode(reader, reader.uint32(), message.archiving);
          continue;
        }
        case 70: {
          if (tag !== 562) {
            break;
          }
          message.loading = Loading.decode(reader, reader.uint32(), message.loading);
          continue;
        }
        case 71: {
          if (tag !== 570) {
            break;
          }
          message.finalExport = FinalExport.decode(reader, reader.uint32(), message.finalExport);
          continue;
        }
        case 72: {
          if (tag !== 576) {
            break;
          }
          message.maxmemorySuspendedAtMs = reader.uint64();
          continue;
        }
        case 90: {
          if (tag !== 720) {
            break;
          }
          message.databases = reader.uint32();
          continue;
        }
        case 122: {
          if (tag !== 978) {
            break;
          }
          message.tls = TlsState.decode(reader, reader.uint32(), message.tls);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      version: isSet(object.version) ? globalThis.Number(object.version) : 0,
      clusterId: isSet(object.clusterId) ? globalThis.String(object.clusterId) : "",
      settings: isSet(object.settings) ? ClusterSettings.fromJSON(object.settings) : void 0,
      nodes: globalThis.Array.isArray(object?.nodes) ? object.nodes.map((e) => RingNode.fromJSON(e)) : [],
      slots: globalThis.Array.isArray(object?.slots) ? object.slots.map((e) => SlotRun.fromJSON(e)) : [],
      writer: isSet(object.writer) ? globalThis.String(object.writer) : "",
      nonce: isSet(object.nonce) ? globalThis.String(object.nonce) : "",
      previousNonce: isSet(object.previousNonce) ? globalThis.String(object.previousNonce) : "",
      standbys: globalThis.Array.isArray(object?.standbys) ? object.standbys.map((e) => RingStandby.fromJSON(e)) : [],
      copies: isSet(object.copies) ? globalThis.Number(object.copies) : 0,
      replicas: isSet(object.replicas) ? globalThis.Number(object.replicas) : void 0,
      promiseMs: isSet(object.promiseMs) ? globalThis.Number(object.promiseMs) : 0,
      assigned: globalThis.Array.isArray(object?.assigned) ? object.assigned.map((e) => AssignedRun.fromJSON(e)) : [],
      forced: globalThis.Array.isArray(object?.forced) ? object.forced.map((e) => ForcedOwner.fromJSON(e)) : [],
      users: globalThis.Array.isArray(object?.users) ? object.users.map((e) => User.fromJSON(e)) : [],
      level: isSet(object.level) ? globalThis.Number(object.level) : 0,
      versionsAbove: isSet(object.versionsAbove) ? globalThis.Number(object.versionsAbove) : 0,
      maxmemory: isSet(object.maxmemory) ? Maxmemory.fromJSON(object.maxmemory) : void 0,
      following: isSet(object.following) ? Following.fromJSON(object.following) : void 0,
      followed: isSet(object.followed) ? globalThis.String(object.followed) : void 0,
      keyspaceEvents: isSet(object.keyspaceEvents) ? globalThis.String(object.keyspaceEvents) : void 0,
      passwords: isSet(object.passwords) ? Passwords.fromJSON(object.passwords) : void 0,
      loginHistory: isSet(object.loginHistory) ? LoginHistory.fromJSON(object.loginHistory) : void 0,
      departed: globalThis.Array.isArray(object?.departed) ? object.departed.map((e) => Departure.fromJSON(e)) : [],
      lastMember: isSet(object.lastMember) ? globalThis.String(object.lastMember) : void 0,
      formerPrimary: isSet(object.formerPrimary) ? globalThis.String(object.formerPrimary) : void 0,
      peakNodes: isSet(object.peakNodes) ? globalThis.Number(object.peakNodes) : void 0,
      archiving: isSet(object.archiving) ? Archiving.fromJSON(object.archiving) : void 0,
      loading: isSet(object.loading) ? Loading.fromJSON(object.loading) : void 0,
      finalExport: isSet(object.finalExport) ? FinalExport.fromJSON(object.finalExport) : void 0,
      maxmemorySuspendedAtMs: isSet(object.maxmemorySuspendedAtMs) ? globalThis.Number(object.maxmemorySuspendedAtMs) : void 0,
      databases: isSet(object.databases) ? globalThis.Number(object.databases) : void 0,
      tls: isSet(object.tls) ? TlsState.fromJSON(object.tls) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.version !== 0) {
      obj.version = Math.round(message.version);
    }
    if (message.clusterId !== "") {
      obj.clusterId = message.clusterId;
    }
    if (message.settings !== void 0) {
      obj.settings = ClusterSettings.toJSON(message.settings);
    }
    if (message.nodes?.length) {
      obj.nodes = message.nodes.map((e) => RingNode.toJSON(e));
    }
    if (message.slots?.length) {
      obj.slots = message.slots.map((e) => SlotRun.toJSON(e));
    }
    if (message.writer !== "") {
      obj.writer = message.writer;
    }
    if (message.nonce !== "") {
      obj.nonce = message.nonce;
    }
    if (message.previousNonce !== "") {
      obj.previousNonce = message.previousNonce;
    }
    if (message.standbys?.length) {
      obj.standbys = message.standbys.map((e) => RingStandby.toJSON(e));
    }
    if (message.copies !== 0) {
      obj.copies = Math.round(message.copies);
    }
    if (message.replicas !== void 0) {
      obj.replicas = Math.round(message.replicas);
    }
    if (message.promiseMs !== 0) {
      obj.promiseMs = Math.round(message.promiseMs);
    }
    if (message.assigned?.length) {
      obj.assigned = message.assigned.map((e) => AssignedRun.toJSON(e));
    }
    if (message.forced?.length) {
      obj.forced = message.forced.map((e) => ForcedOwner.toJSON(e));
    }
    if (message.users?.length) {
      obj.users = message.users.map((e) => User.toJSON(e));
    }
    if (message.level !== 0) {
      obj.level = Math.round(message.level);
    }
    if (message.versionsAbove !== 0) {
      obj.versionsAbove = Math.round(message.versionsAbove);
    }
    if (message.maxmemory !== void 0) {
      obj.maxmemory = Maxmemory.toJSON(message.maxmemory);
    }
    if (message.following !== void 0) {
      obj.following = Following.toJSON(message.following);
    }
    if (message.followed !== void 0) {
      obj.followed = message.followed;
    }
    if (message.keyspaceEvents !== void 0) {
      obj.keyspaceEvents = message.keyspaceEvents;
    }
    if (message.passwords !== void 0) {
      obj.passwords = Passwords.toJSON(message.passwords);
    }
    if (message.loginHistory !== void 0) {
      obj.loginHistory = LoginHistory.toJSON(message.loginHistory);
    }
    if (message.departed?.length) {
      obj.departed = message.departed.map((e) => Departure.toJSON(e));
    }
    if (message.lastMember !== void 0) {
      obj.lastMember = message.lastMember;
    }
    if (message.formerPrimary !== void 0) {
      obj.formerPrimary = message.formerPrimary;
    }
    if (message.peakNodes !== void 0) {
      obj.peakNodes = Math.round(message.peakNodes);
    }
    if (message.archiving !== void 0) {
      obj.archiving = Archiving.toJSON(message.archiving);
    }
    if (message.loading !== void 0) {
      obj.loading = Loading.toJSON(message.loading);
    }
    if (message.finalExport !== void 0) {
      obj.finalExport = FinalExport.toJSON(message.finalExport);
    }
    if (message.maxmemorySuspendedAtMs !== void 0) {
      obj.maxmemorySuspendedAtMs = Math.round(message.maxmemorySuspendedAtMs);
    }
    if (message.databases !== void 0) {
      obj.databases = Math.round(message.databases);
    }
    if (message.tls !== void 0) {
      obj.tls = TlsState.toJSON(message.tls);
    }
    return obj;
  }
};
function createBaseTlsState() {
  return {
    stage: "",
    endId: void 0
  };
}
var TlsState = {
  encode(message, writer = new Writer()) {
    if (message.stage !== "") {
      writer.uint32(10).string(message.stage);
    }
    if (message.endId !== void 0) {
      writer.uint32(18).string(message.endId);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTlsState();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.stage = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.endId = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      stage: isSet(object.stage) ? globalThis.String(object.stage) : "",
      endId: isSet(object.endId) ? globalThis.String(object.endId) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.stage !== "") {
      obj.stage = message.stage;
    }
    if (message.endId !== void 0) {
      obj.endId = message.endId;
    }
    return obj;
  }
};
function createBaseMaxmemory() {
  return {
    bytes: 0,
    policy: "",
    isConfigured: void 0,
    raisedFrom: void 0,
    directives: void 0,
    setAtMs: void 0
  };
}
var Maxmemory = {
  encode(message, writer = new Writer()) {
    if (message.bytes !== 0) {
      writer.uint32(8).uint64(message.bytes);
    }
    if (message.policy !== "") {
      writer.uint32(18).string(message.policy);
    }
    if (message.isConfigured !== void 0) {
      writer.uint32(24).bool(message.isConfigured);
    }
    if (message.raisedFrom !== void 0) {
      writer.uint32(32).uint64(message.raisedFrom);
    }
    if (message.directives !== void 0) {
      writer.uint32(42).string(message.directives);
    }
    if (message.setAtMs !== void 0) {
      writer.uint32(48).uint64(message.setAtMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseMaxmemory();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.policy = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isConfigured = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.raisedFrom = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.directives = reader.string();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.setAtMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      bytes: isSet(object.bytes) ? globalThis.Number(object.bytes) : 0,
      policy: isSet(object.policy) ? globalThis.String(object.policy) : "",
      isConfigured: isSet(object.isConfigured) ? globalThis.Boolean(object.isConfigured) : void 0,
      raisedFrom: isSet(object.raisedFrom) ? globalThis.Number(object.raisedFrom) : void 0,
      directives: isSet(object.directives) ? globalThis.String(object.directives) : void 0,
      setAtMs: isSet(object.setAtMs) ? globalThis.Number(object.setAtMs) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.bytes !== 0) {
      obj.bytes = Math.round(message.bytes);
    }
    if (message.policy !== "") {
      obj.policy = message.policy;
    }
    if (message.isConfigured !== void 0) {
      obj.isConfigured = message.isConfigured;
    }
    if (message.raisedFrom !== void 0) {
      obj.raisedFrom = Math.round(message.raisedFrom);
    }
    if (message.directives !== void 0) {
      obj.directives = message.directives;
    }
    if (message.setAtMs !== void 0) {
      obj.setAtMs = Math.round(message.setAtMs);
    }
    return obj;
  }
};
function createBaseFollowing() {
  return {
    source: "",
    writer: "",
    runner: "",
    isPartial: void 0
  };
}
var Following = {
  encode(message, writer = new Writer()) {
    if (message.source !== "") {
      writer.uint32(10).string(message.source);
    }
    if (message.writer !== "") {
      writer.uint32(18).string(message.writer);
    }
    if (message.runner !== "") {
      writer.uint32(26).string(message.runner);
    }
    if (message.isPartial !== void 0) {
      writer.uint32(32).bool(message.isPartial);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFollowing();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.source = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.writer = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.runner = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.isPartial = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      source: isSet(object.source) ? globalThis.String(object.source) : "",
      writer: isSet(object.writer) ? globalThis.String(object.writer) : "",
      runner: isSet(object.runner) ? globalThis.String(object.runner) : "",
      isPartial: isSet(object.isPartial) ? globalThis.Boolean(object.isPartial) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.source !== "") {
      obj.source = message.source;
    }
    if (message.writer !== "") {
      obj.writer = message.writer;
    }
    if (message.runner !== "") {
      obj.runner = message.runner;
    }
    if (message.isPartial !== void 0) {
      obj.isPartial = message.isPartial;
    }
    return obj;
  }
};
function createBaseLoading() {
  return {
    source: "",
    cut: 0,
    cutHash: "",
    loader: ""
  };
}
var Loading = {
  encode(message, writer = new Writer()) {
    if (message.source !== "") {
      writer.uint32(10).string(message.source);
    }
    if (message.cut !== 0) {
      writer.uint32(16).uint64(message.cut);
    }
    if (message.cutHash !== "") {
      writer.uint32(26).string(message.cutHash);
    }
    if (message.loader !== "") {
      writer.uint32(34).string(message.loader);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLoading();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.source = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.cut = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.cutHash = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.loader = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      source: isSet(object.source) ? globalThis.String(object.source) : "",
      cut: isSet(object.cut) ? globalThis.Number(object.cut) : 0,
      cutHash: isSet(object.cutHash) ? globalThis.String(object.cutHash) : "",
      loader: isSet(object.loader) ? globalThis.String(object.loader) : ""
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.source !== "") {
      obj.source = message.source;
    }
    if (message.cut !== 0) {
      obj.cut = Math.round(message.cut);
    }
    if (message.cutHash !== "") {
      obj.cutHash = message.cutHash;
    }
    if (message.loader !== "") {
      obj.loader = message.loader;
    }
    return obj;
  }
};
function createBaseFinalExport() {
  return {
    exporter: "",
    target: "",
    seal: void 0,
    isUnfinished: void 0
  };
}
var FinalExport = {
  encode(message, writer = new Writer()) {
    if (message.exporter !== "") {
      writer.uint32(10).string(message.exporter);
    }
    if (message.target !== "") {
      writer.uint32(18).string(message.target);
    }
    if (message.seal !== void 0) {
      writer.uint32(24).uint64(message.seal);
    }
    if (message.isUnfinished !== void 0) {
      writer.uint32(32).bool(message.isUnfinished);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFinalExport();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.exporter = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.target = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.seal = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.isUnfinished = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      exporter: isSet(object.exporter) ? globalThis.String(object.exporter) : "",
      target: isSet(object.target) ? globalThis.String(object.target) : "",
      seal: isSet(object.seal) ? globalThis.Number(object.seal) : void 0,
      isUnfinished: isSet(object.isUnfinished) ? globalThis.Boolean(object.isUnfinished) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.exporter !== "") {
      obj.exporter = message.exporter;
    }
    if (message.target !== "") {
      obj.target = message.target;
    }
    if (message.seal !== void 0) {
      obj.seal = Math.round(message.seal);
    }
    if (message.isUnfinished !== void 0) {
      obj.isUnfinished = message.isUnfinished;
    }
    return obj;
  }
};
function createBaseArchiving() {
  return {
    seal: void 0,
    directory: void 0
  };
}
var Archiving = {
  encode(message, writer = new Writer()) {
    if (message.seal !== void 0) {
      writer.uint32(8).uint64(message.seal);
    }
    if (message.directory !== void 0) {
      writer.uint32(18).string(message.directory);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseArchiving();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.seal = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.directory = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  },
  fromJSON(object) {
    return {
      seal: isSet(object.seal) ? globalThis.Number(object.seal) : void 0,
      directory: isSet(object.directory) ? globalThis.String(object.directory) : void 0
    };
  },
  toJSON(message) {
    const obj = {};
    if (message.seal !== void 0) {
      obj.seal = Math.round(message.seal);
    }
    if (message.directory !== void 0) {
      obj.directory = message.directory;
    }
    return obj;
  }
};
function bytesFromBase64(b64) {
  if (globalThis.Buffer) {
    return Uint8Array.from(globalThis.Buffer.from(b64, "base64"));
  } else {
    const bin = globalThis.atob(b64);
    const arr = new Uint8Array(bin.length);
    for (let i = 0; i < bin.length; ++i) {
      arr[i] = bin.charCodeAt(i);
    }
    return arr;
  }
}
function base64FromBytes(arr) {
  if (globalThis.Buffer) {
    return globalThis.Buffer.from(arr).toString("base64");
  } else {
    const bin = [];
    arr.forEach((byte) => {
      bin.push(globalThis.String.fromCharCode(byte));
    });
    return globalThis.btoa(bin.join(""));
  }
}
function isSet(value) {
  return value !== null && value !== void 0;
}
var USERS = new StableList(User);

// proto/gen/kv/v1/kv.ts
var ErrorCode = /* @__PURE__ */ function(ErrorCode2) {
  ErrorCode2[ErrorCode2["ERROR_CODE_UNSPECIFIED"] = 0] = "ERROR_CODE_UNSPECIFIED";
  ErrorCode2[ErrorCode2["WRONG_OWNER"] = 1] = "WRONG_OWNER";
  ErrorCode2[ErrorCode2["UNAVAILABLE"] = 2] = "UNAVAILABLE";
  ErrorCode2[ErrorCode2["TOO_LARGE"] = 3] = "TOO_LARGE";
  ErrorCode2[ErrorCode2["INVALID"] = 4] = "INVALID";
  ErrorCode2[ErrorCode2["OUTCOME_UNKNOWN"] = 5] = "OUTCOME_UNKNOWN";
  ErrorCode2[ErrorCode2["CLIENT_FORGOTTEN"] = 6] = "CLIENT_FORGOTTEN";
  ErrorCode2[ErrorCode2["DISK_FULL"] = 7] = "DISK_FULL";
  ErrorCode2[ErrorCode2["DAMAGED"] = 8] = "DAMAGED";
  ErrorCode2[ErrorCode2["NOT_AUTHORISED"] = 9] = "NOT_AUTHORISED";
  ErrorCode2[ErrorCode2["REFUSED"] = 10] = "REFUSED";
  ErrorCode2[ErrorCode2["INTERNAL"] = 11] = "INTERNAL";
  ErrorCode2[ErrorCode2["UNREACHABLE"] = 12] = "UNREACHABLE";
  ErrorCode2[ErrorCode2["OVERLOADED"] = 13] = "OVERLOADED";
  ErrorCode2[ErrorCode2["FORBIDDEN"] = 14] = "FORBIDDEN";
  return ErrorCode2;
}({});
var Outcome = /* @__PURE__ */ function(Outcome2) {
  Outcome2[Outcome2["OUTCOME_UNSPECIFIED"] = 0] = "OUTCOME_UNSPECIFIED";
  Outcome2[Outcome2["CREATED"] = 1] = "CREATED";
  Outcome2[Outcome2["UPDATED"] = 2] = "UPDATED";
  Outcome2[Outcome2["DELETED"] = 3] = "DELETED";
  Outcome2[Outcome2["NOT_FOUND"] = 4] = "NOT_FOUND";
  Outcome2[Outcome2["CONDITION_FAILED"] = 5] = "CONDITION_FAILED";
  Outcome2[Outcome2["ADDED"] = 6] = "ADDED";
  Outcome2[Outcome2["EXPIRED"] = 7] = "EXPIRED";
  Outcome2[Outcome2["DONE"] = 8] = "DONE";
  return Outcome2;
}({});
var OperationKind = /* @__PURE__ */ function(OperationKind2) {
  OperationKind2[OperationKind2["OPERATION_KIND_UNSPECIFIED"] = 0] = "OPERATION_KIND_UNSPECIFIED";
  OperationKind2[OperationKind2["GET"] = 1] = "GET";
  OperationKind2[OperationKind2["PUT"] = 2] = "PUT";
  OperationKind2[OperationKind2["DELETE"] = 3] = "DELETE";
  OperationKind2[OperationKind2["ADD_NUMBER"] = 4] = "ADD_NUMBER";
  OperationKind2[OperationKind2["TRANSACTION"] = 5] = "TRANSACTION";
  OperationKind2[OperationKind2["READ_TRANSACTION"] = 6] = "READ_TRANSACTION";
  OperationKind2[OperationKind2["EXPIRE"] = 7] = "EXPIRE";
  OperationKind2[OperationKind2["PUT_KEEPING_TTL"] = 8] = "PUT_KEEPING_TTL";
  OperationKind2[OperationKind2["OPEN_SESSION"] = 9] = "OPEN_SESSION";
  OperationKind2[OperationKind2["RENEW_SESSION"] = 10] = "RENEW_SESSION";
  OperationKind2[OperationKind2["CLOSE_SESSION"] = 11] = "CLOSE_SESSION";
  return OperationKind2;
}({});
function createBaseErrorDetail() {
  return {
    code: 0,
    message: "",
    slot: void 0,
    ringVersion: void 0,
    clientIdAboveMs: void 0,
    isNotActiveMaster: void 0,
    reason: void 0
  };
}
var ErrorDetail = {
  encode(message, writer = new Writer()) {
    if (message.code !== 0) {
      writer.uint32(8).int32(message.code);
    }
    if (message.message !== "") {
      writer.uint32(18).string(message.message);
    }
    if (message.slot !== void 0) {
      writer.uint32(24).uint32(message.slot);
    }
    if (message.ringVersion !== void 0) {
      writer.uint32(32).uint64(message.ringVersion);
    }
    if (message.clientIdAboveMs !== void 0) {
      writer.uint32(40).uint64(message.clientIdAboveMs);
    }
    if (message.isNotActiveMaster !== void 0) {
      writer.uint32(48).bool(message.isNotActiveMaster);
    }
    if (message.reason !== void 0) {
      writer.uint32(58).string(message.reason);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseErrorDetail();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.code = reader.int32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.message = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.clientIdAboveMs = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.isNotActiveMaster = reader.bool();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.reason = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCondition() {
  return { kind: void 0 };
}
var Condition = {
  encode(message, writer = new Writer()) {
    switch (message.kind?.$case) {
      case "absent":
        writer.uint32(8).bool(message.kind.absent);
        break;
      case "version":
        writer.uint32(16).uint64(message.kind.version);
        break;
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCondition();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.kind = {
            $case: "absent",
            absent: reader.bool()
          };
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.kind = {
            $case: "version",
            version: reader.uint64()
          };
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWriteId() {
  return {
    clientId: EMPTY_BYTES,
    sequence: 0,
    lowestUnfinished: 0,
    retry: false
  };
}
var WriteId = {
  encode(message, writer = new Writer()) {
    if (message.clientId.length !== 0) {
      writer.uint32(10).bytes(message.clientId);
    }
    if (message.sequence !== 0) {
      writer.uint32(16).uint64(message.sequence);
    }
    if (message.lowestUnfinished !== 0) {
      writer.uint32(24).uint64(message.lowestUnfinished);
    }
    if (message.retry !== false) {
      writer.uint32(32).bool(message.retry);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWriteId();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.clientId = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.sequence = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lowestUnfinished = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.retry = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseGetRequest() {
  return {
    key: EMPTY_BYTES,
    passedOn: void 0
  };
}
var GetRequest = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.passedOn !== void 0) {
      writer.uint32(80).bool(message.passedOn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseGetRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.passedOn = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseGetReply() {
  return {
    found: false,
    value: EMPTY_BYTES,
    version: 0,
    ttlMs: 0
  };
}
var GetReply = {
  encode(message, writer = new Writer()) {
    if (message.found !== false) {
      writer.uint32(8).bool(message.found);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.version !== 0) {
      writer.uint32(24).uint64(message.version);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(32).uint64(message.ttlMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseGetReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.found = reader.bool();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePutRequest() {
  return {
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    condition: void 0,
    writeId: void 0,
    ttlMs: 0,
    atMostOnce: void 0,
    passedOn: void 0
  };
}
var PutRequest = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.condition !== void 0) {
      Condition.encode(message.condition, writer.uint32(26).fork()).ldelim();
    }
    if (message.writeId !== void 0) {
      WriteId.encode(message.writeId, writer.uint32(34).fork()).ldelim();
    }
    if (message.ttlMs !== 0) {
      writer.uint32(40).uint64(message.ttlMs);
    }
    if (message.atMostOnce !== void 0) {
      writer.uint32(72).bool(message.atMostOnce);
    }
    if (message.passedOn !== void 0) {
      writer.uint32(80).bool(message.passedOn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePutRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.condition = Condition.decode(reader, reader.uint32(), message.condition);
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.writeId = WriteId.decode(reader, reader.uint32(), message.writeId);
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.atMostOnce = reader.bool();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.passedOn = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDeleteRequest() {
  return {
    key: EMPTY_BYTES,
    condition: void 0,
    writeId: void 0,
    atMostOnce: void 0,
    passedOn: void 0
  };
}
var DeleteRequest = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.condition !== void 0) {
      Condition.encode(message.condition, writer.uint32(18).fork()).ldelim();
    }
    if (message.writeId !== void 0) {
      WriteId.encode(message.writeId, writer.uint32(26).fork()).ldelim();
    }
    if (message.atMostOnce !== void 0) {
      writer.uint32(72).bool(message.atMostOnce);
    }
    if (message.passedOn !== void 0) {
      writer.uint32(80).bool(message.passedOn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDeleteRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.condition = Condition.decode(reader, reader.uint32(), message.condition);
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.writeId = WriteId.decode(reader, reader.uint32(), message.writeId);
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.atMostOnce = reader.bool();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.passedOn = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseAddRequest() {
  return {
    key: EMPTY_BYTES,
    by: 0,
    writeId: void 0,
    ttlMs: 0,
    atMostOnce: void 0,
    passedOn: void 0
  };
}
var AddRequest = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.by !== 0) {
      writer.uint32(16).int64(message.by);
    }
    if (message.writeId !== void 0) {
      WriteId.encode(message.writeId, writer.uint32(26).fork()).ldelim();
    }
    if (message.ttlMs !== 0) {
      writer.uint32(32).uint64(message.ttlMs);
    }
    if (message.atMostOnce !== void 0) {
      writer.uint32(72).bool(message.atMostOnce);
    }
    if (message.passedOn !== void 0) {
      writer.uint32(80).bool(message.passedOn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAddRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.by = reader.int64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.writeId = WriteId.decode(reader, reader.uint32(), message.writeId);
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.atMostOnce = reader.bool();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.passedOn = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseAddReply() {
  return {
    sum: 0,
    version: 0
  };
}
var AddReply = {
  encode(message, writer = new Writer()) {
    if (message.sum !== 0) {
      writer.uint32(8).int64(message.sum);
    }
    if (message.version !== 0) {
      writer.uint32(16).uint64(message.version);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAddReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.sum = reader.int64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTxnRequest() {
  return {
    conditions: [],
    writes: [],
    reads: [],
    writeId: void 0,
    age: 0,
    reserve: false,
    atMostOnce: void 0,
    passedOn: void 0
  };
}
var TxnRequest = {
  encode(message, writer = new Writer()) {
    for (const v of message.conditions) {
      KeyCondition.encode(v, writer.uint32(10).fork()).ldelim();
    }
    for (const v of message.writes) {
      TxnWrite.encode(v, writer.uint32(18).fork()).ldelim();
    }
    for (const v of message.reads) {
      writer.uint32(26).bytes(v);
    }
    if (message.writeId !== void 0) {
      WriteId.encode(message.writeId, writer.uint32(34).fork()).ldelim();
    }
    if (message.age !== 0) {
      writer.uint32(40).uint64(message.age);
    }
    if (message.reserve !== false) {
      writer.uint32(48).bool(message.reserve);
    }
    if (message.atMostOnce !== void 0) {
      writer.uint32(72).bool(message.atMostOnce);
    }
    if (message.passedOn !== void 0) {
      writer.uint32(80).bool(message.passedOn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTxnRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.conditions.push(KeyCondition.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.writes.push(TxnWrite.decode(reader, reader.uint32()));
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.reads.push(reader.bytes());
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.writeId = WriteId.decode(reader, reader.uint32(), message.writeId);
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.age = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.reserve = reader.bool();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.atMostOnce = reader.bool();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.passedOn = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseKeyCondition() {
  return {
    key: EMPTY_BYTES,
    condition: void 0
  };
}
var KeyCondition = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.condition !== void 0) {
      Condition.encode(message.condition, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseKeyCondition();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.condition = Condition.decode(reader, reader.uint32(), message.condition);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTxnWrite() {
  return {
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    ttlMs: 0,
    delete: false
  };
}
var TxnWrite = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(24).uint64(message.ttlMs);
    }
    if (message.delete !== false) {
      writer.uint32(32).bool(message.delete);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTxnWrite();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.delete = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTxnReply() {
  return {
    outcome: 0,
    failed: [],
    values: [],
    age: 0
  };
}
var TxnReply = {
  encode(message, writer = new Writer()) {
    if (message.outcome !== 0) {
      writer.uint32(8).int32(message.outcome);
    }
    for (const v of message.failed) {
      FailedCondition.encode(v, writer.uint32(18).fork()).ldelim();
    }
    for (const v of message.values) {
      GetReply.encode(v, writer.uint32(26).fork()).ldelim();
    }
    if (message.age !== 0) {
      writer.uint32(32).uint64(message.age);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTxnReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.outcome = reader.int32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.failed.push(FailedCondition.decode(reader, reader.uint32()));
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.values.push(GetReply.decode(reader, reader.uint32()));
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.age = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFailedCondition() {
  return {
    index: 0,
    version: 0
  };
}
var FailedCondition = {
  encode(message, writer = new Writer()) {
    if (message.index !== 0) {
      writer.uint32(8).uint32(message.index);
    }
    if (message.version !== 0) {
      writer.uint32(16).uint64(message.version);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFailedCondition();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.index = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWriteReply() {
  return {
    outcome: 0,
    version: 0,
    epoch: 0,
    value: void 0
  };
}
var WriteReply = {
  encode(message, writer = new Writer()) {
    if (message.outcome !== 0) {
      writer.uint32(8).int32(message.outcome);
    }
    if (message.version !== 0) {
      writer.uint32(16).uint64(message.version);
    }
    if (message.epoch !== 0) {
      writer.uint32(24).uint64(message.epoch);
    }
    if (message.value !== void 0) {
      writer.uint32(34).bytes(message.value);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWriteReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.outcome = reader.int32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseOperation() {
  return {
    id: 0,
    kind: 0,
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    condition: void 0,
    sequence: 0,
    retry: false,
    timeLeftMs: 0,
    ttlMs: 0,
    isLock: void 0,
    session: void 0,
    db: void 0
  };
}
var Operation = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint32(message.id);
    }
    if (message.kind !== 0) {
      writer.uint32(16).int32(message.kind);
    }
    if (message.key.length !== 0) {
      writer.uint32(26).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(34).bytes(message.value);
    }
    if (message.condition !== void 0) {
      Condition.encode(message.condition, writer.uint32(42).fork()).ldelim();
    }
    if (message.sequence !== 0) {
      writer.uint32(48).uint64(message.sequence);
    }
    if (message.retry !== false) {
      writer.uint32(56).bool(message.retry);
    }
    if (message.timeLeftMs !== 0) {
      writer.uint32(64).uint32(message.timeLeftMs);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(72).uint64(message.ttlMs);
    }
    if (message.isLock !== void 0) {
      writer.uint32(80).bool(message.isLock);
    }
    if (message.session !== void 0) {
      writer.uint32(90).bytes(message.session);
    }
    if (message.db !== void 0) {
      writer.uint32(120).uint32(message.db);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseOperation();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.kind = reader.int32();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.condition = Condition.decode(reader, reader.uint32(), message.condition);
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.sequence = reader.uint64();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.retry = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.timeLeftMs = reader.uint32();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.isLock = reader.bool();
          continue;
        }
        case 11: {
          if (tag !== 90) {
            break;
          }
          message.session = reader.bytes();
          continue;
        }
        case 15: {
          if (tag !== 120) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseOperationBatch() {
  return {
    operations: [],
    clientId: EMPTY_BYTES,
    lowestUnfinished: 0
  };
}
var OperationBatch = {
  encode(message, writer = new Writer()) {
    for (const v of message.operations) {
      Operation.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.clientId.length !== 0) {
      writer.uint32(18).bytes(message.clientId);
    }
    if (message.lowestUnfinished !== 0) {
      writer.uint32(24).uint64(message.lowestUnfinished);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseOperationBatch();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.operations.push(Operation.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.clientId = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lowestUnfinished = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseReply() {
  return {
    id: 0,
    outcome: 0,
    found: false,
    value: EMPTY_BYTES,
    version: 0,
    epoch: 0,
    error: void 0,
    ttlMs: 0
  };
}
var Reply = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint32(message.id);
    }
    if (message.outcome !== 0) {
      writer.uint32(16).int32(message.outcome);
    }
    if (message.found !== false) {
      writer.uint32(24).bool(message.found);
    }
    if (message.value.length !== 0) {
      writer.uint32(34).bytes(message.value);
    }
    if (message.version !== 0) {
      writer.uint32(40).uint64(message.version);
    }
    if (message.epoch !== 0) {
      writer.uint32(48).uint64(message.epoch);
    }
    if (message.error !== void 0) {
      ErrorDetail.encode(message.error, writer.uint32(58).fork()).ldelim();
    }
    if (message.ttlMs !== 0) {
      writer.uint32(64).uint64(message.ttlMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.outcome = reader.int32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.found = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.error = ErrorDetail.decode(reader, reader.uint32(), message.error);
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseReplyBatch() {
  return {
    replies: [],
    nodeId: ""
  };
}
var ReplyBatch = {
  encode(message, writer = new Writer()) {
    for (const v of message.replies) {
      Reply.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.nodeId !== "") {
      writer.uint32(18).string(message.nodeId);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseReplyBatch();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.replies.push(Reply.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.nodeId = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseListRequest() {
  return {
    slots: [],
    from: EMPTY_BYTES,
    until: EMPTY_BYTES,
    limit: 0,
    keysOnly: false,
    types: void 0,
    withoutWaiters: void 0,
    roots: void 0,
    reverse: void 0,
    takesPartialCopy: void 0,
    withoutSessions: void 0,
    db: void 0
  };
}
var ListRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.from.length !== 0) {
      writer.uint32(18).bytes(message.from);
    }
    if (message.until.length !== 0) {
      writer.uint32(26).bytes(message.until);
    }
    if (message.limit !== 0) {
      writer.uint32(32).uint32(message.limit);
    }
    if (message.keysOnly !== false) {
      writer.uint32(40).bool(message.keysOnly);
    }
    if (message.types !== void 0) {
      writer.uint32(48).bool(message.types);
    }
    if (message.withoutWaiters !== void 0) {
      writer.uint32(56).bool(message.withoutWaiters);
    }
    if (message.roots !== void 0) {
      writer.uint32(64).bool(message.roots);
    }
    if (message.reverse !== void 0) {
      writer.uint32(72).bool(message.reverse);
    }
    if (message.takesPartialCopy !== void 0) {
      writer.uint32(80).bool(message.takesPartialCopy);
    }
    if (message.withoutSessions !== void 0) {
      writer.uint32(88).bool(message.withoutSessions);
    }
    if (message.db !== void 0) {
      writer.uint32(120).uint32(message.db);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseListRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.from = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.until = reader.bytes();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.limit = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.keysOnly = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.types = reader.bool();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.withoutWaiters = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.roots = reader.bool();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.reverse = reader.bool();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.takesPartialCopy = reader.bool();
          continue;
        }
        case 11: {
          if (tag !== 88) {
            break;
          }
          message.withoutSessions = reader.bool();
          continue;
        }
        case 15: {
          if (tag !== 120) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseListedEntry() {
  return {
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    version: 0,
    ttlMs: 0,
    type: void 0,
    space: void 0,
    expiresAtMs: void 0,
    isKept: void 0
  };
}
var ListedEntry = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.version !== 0) {
      writer.uint32(24).uint64(message.version);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(32).uint64(message.ttlMs);
    }
    if (message.type !== void 0) {
      writer.uint32(42).string(message.type);
    }
    if (message.space !== void 0) {
      writer.uint32(48).uint32(message.space);
    }
    if (message.expiresAtMs !== void 0) {
      writer.uint32(57).double(message.expiresAtMs);
    }
    if (message.isKept !== void 0) {
      writer.uint32(64).bool(message.isKept);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseListedEntry();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.type = reader.string();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.space = reader.uint32();
          continue;
        }
        case 7: {
          if (tag !== 57) {
            break;
          }
          message.expiresAtMs = reader.double();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.isKept = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseListReply() {
  return {
    entries: [],
    next: EMPTY_BYTES,
    refused: []
  };
}
var ListReply = {
  encode(message, writer = new Writer()) {
    for (const v of message.entries) {
      ListedEntry.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.next.length !== 0) {
      writer.uint32(18).bytes(message.next);
    }
    for (const v of message.refused) {
      ErrorDetail.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseListReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.entries.push(ListedEntry.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.next = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.refused.push(ErrorDetail.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCountReply() {
  return {
    keys: 0,
    refused: []
  };
}
var CountReply = {
  encode(message, writer = new Writer()) {
    if (message.keys !== 0) {
      writer.uint32(8).uint64(message.keys);
    }
    for (const v of message.refused) {
      ErrorDetail.encode(v, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCountReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.keys = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.refused.push(ErrorDetail.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWatchRequest() {
  return {
    from: EMPTY_BYTES,
    until: EMPTY_BYTES,
    places: [],
    taken: 0,
    anyOrder: false,
    types: void 0,
    rows: void 0,
    pages: void 0,
    db: void 0,
    longValues: void 0,
    cut: void 0,
    storedDeadlines: void 0,
    wideTags: void 0,
    resumable: void 0
  };
}
var WatchRequest = {
  encode(message, writer = new Writer()) {
    if (message.from.length !== 0) {
      writer.uint32(10).bytes(message.from);
    }
    if (message.until.length !== 0) {
      writer.uint32(18).bytes(message.until);
    }
    for (const v of message.places) {
      WatchPlace.encode(v, writer.uint32(26).fork()).ldelim();
    }
    if (message.taken !== 0) {
      writer.uint32(32).uint64(message.taken);
    }
    if (message.anyOrder !== false) {
      writer.uint32(40).bool(message.anyOrder);
    }
    if (message.types !== void 0) {
      writer.uint32(48).bool(message.types);
    }
    if (message.rows !== void 0) {
      writer.uint32(56).bool(message.rows);
    }
    if (message.pages !== void 0) {
      writer.uint32(64).bool(message.pages);
    }
    if (message.db !== void 0) {
      writer.uint32(72).uint32(message.db);
    }
    if (message.longValues !== void 0) {
      writer.uint32(80).bool(message.longValues);
    }
    if (message.cut !== void 0) {
      writer.uint32(88).uint64(message.cut);
    }
    if (message.storedDeadlines !== void 0) {
      writer.uint32(96).bool(message.storedDeadlines);
    }
    if (message.wideTags !== void 0) {
      writer.uint32(104).bool(message.wideTags);
    }
    if (message.resumable !== void 0) {
      writer.uint32(112).bool(message.resumable);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWatchRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.from = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.until = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.places.push(WatchPlace.decode(reader, reader.uint32()));
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.taken = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.anyOrder = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.types = reader.bool();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.rows = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.pages = reader.bool();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.longValues = reader.bool();
          continue;
        }
        case 11: {
          if (tag !== 88) {
            break;
          }
          message.cut = reader.uint64();
          continue;
        }
        case 12: {
          if (tag !== 96) {
            break;
          }
          message.storedDeadlines = reader.bool();
          continue;
        }
        case 13: {
          if (tag !== 104) {
            break;
          }
          message.wideTags = reader.bool();
          continue;
        }
        case 14: {
          if (tag !== 112) {
            break;
          }
          message.resumable = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWatchPlace() {
  return {
    slot: 0,
    lsn: 0,
    below: EMPTY_BYTES,
    asking: 0,
    cursor: void 0,
    term: void 0,
    namesThrough: void 0
  };
}
var WatchPlace = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.lsn !== 0) {
      writer.uint32(16).uint64(message.lsn);
    }
    if (message.below.length !== 0) {
      writer.uint32(26).bytes(message.below);
    }
    if (message.asking !== 0) {
      writer.uint32(32).uint32(message.asking);
    }
    if (message.cursor !== void 0) {
      writer.uint32(40).uint64(message.cursor);
    }
    if (message.term !== void 0) {
      writer.uint32(50).string(message.term);
    }
    if (message.namesThrough !== void 0) {
      writer.uint32(56).uint64(message.namesThrough);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWatchPlace();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lsn = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.below = reader.bytes();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.asking = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.cursor = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.term = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.namesThrough = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWatchReply() {
  return {
    number: 0,
    news: []
  };
}
var WatchReply = {
  encode(message, writer = new Writer()) {
    if (message.number !== 0) {
      writer.uint32(8).uint64(message.number);
    }
    for (const v of message.news) {
      SlotNews.encode(v, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWatchReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.number = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.news.push(SlotNews.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSlotNews() {
  return {
    place: void 0,
    changes: [],
    stretch: void 0,
    refused: void 0,
    resumption: void 0,
    cut: void 0,
    isUpToDate: void 0
  };
}
var SlotNews = {
  encode(message, writer = new Writer()) {
    if (message.place !== void 0) {
      WatchPlace.encode(message.place, writer.uint32(10).fork()).ldelim();
    }
    for (const v of message.changes) {
      Change.encode(v, writer.uint32(18).fork()).ldelim();
    }
    if (message.stretch !== void 0) {
      Stretch.encode(message.stretch, writer.uint32(26).fork()).ldelim();
    }
    if (message.refused !== void 0) {
      ErrorDetail.encode(message.refused, writer.uint32(34).fork()).ldelim();
    }
    if (message.resumption !== void 0) {
      Resumption.encode(message.resumption, writer.uint32(42).fork()).ldelim();
    }
    if (message.cut !== void 0) {
      CutNote.encode(message.cut, writer.uint32(50).fork()).ldelim();
    }
    if (message.isUpToDate !== void 0) {
      writer.uint32(56).bool(message.isUpToDate);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSlotNews();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.place = WatchPlace.decode(reader, reader.uint32(), message.place);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.changes.push(Change.decode(reader, reader.uint32()));
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.stretch = Stretch.decode(reader, reader.uint32(), message.stretch);
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.refused = ErrorDetail.decode(reader, reader.uint32(), message.refused);
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.resumption = Resumption.decode(reader, reader.uint32(), message.resumption);
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.cut = CutNote.decode(reader, reader.uint32(), message.cut);
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.isUpToDate = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseResumption() {
  return {
    isContained: false,
    isSameEpoch: false
  };
}
var Resumption = {
  encode(message, writer = new Writer()) {
    if (message.isContained !== false) {
      writer.uint32(8).bool(message.isContained);
    }
    if (message.isSameEpoch !== false) {
      writer.uint32(16).bool(message.isSameEpoch);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseResumption();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.isContained = reader.bool();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isSameEpoch = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCutNote() {
  return {
    id: 0,
    lsn: 0,
    slot: void 0,
    offsetMs: 0,
    wallMs: 0,
    waitedMs: 0,
    failure: void 0
  };
}
var CutNote = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint64(message.id);
    }
    if (message.lsn !== 0) {
      writer.uint32(16).uint64(message.lsn);
    }
    if (message.slot !== void 0) {
      SlotCut.encode(message.slot, writer.uint32(26).fork()).ldelim();
    }
    if (message.offsetMs !== 0) {
      writer.uint32(33).double(message.offsetMs);
    }
    if (message.wallMs !== 0) {
      writer.uint32(41).double(message.wallMs);
    }
    if (message.waitedMs !== 0) {
      writer.uint32(49).double(message.waitedMs);
    }
    if (message.failure !== void 0) {
      ErrorDetail.encode(message.failure, writer.uint32(58).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCutNote();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lsn = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.slot = SlotCut.decode(reader, reader.uint32(), message.slot);
          continue;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.offsetMs = reader.double();
          continue;
        }
        case 5: {
          if (tag !== 41) {
            break;
          }
          message.wallMs = reader.double();
          continue;
        }
        case 6: {
          if (tag !== 49) {
            break;
          }
          message.waitedMs = reader.double();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.failure = ErrorDetail.decode(reader, reader.uint32(), message.failure);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSlotCut() {
  return {
    term: void 0,
    keys: 0,
    seal: void 0
  };
}
var SlotCut = {
  encode(message, writer = new Writer()) {
    if (message.term !== void 0) {
      writer.uint32(10).string(message.term);
    }
    if (message.keys !== 0) {
      writer.uint32(16).uint64(message.keys);
    }
    if (message.seal !== void 0) {
      writer.uint32(24).uint64(message.seal);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSlotCut();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.term = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.keys = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.seal = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseChange() {
  return {
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    version: 0,
    deleted: false,
    expired: false,
    ttlMs: 0,
    type: void 0,
    space: void 0,
    expiresAtMs: void 0
  };
}
var Change = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.version !== 0) {
      writer.uint32(24).uint64(message.version);
    }
    if (message.deleted !== false) {
      writer.uint32(32).bool(message.deleted);
    }
    if (message.expired !== false) {
      writer.uint32(40).bool(message.expired);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(48).uint64(message.ttlMs);
    }
    if (message.type !== void 0) {
      writer.uint32(58).string(message.type);
    }
    if (message.space !== void 0) {
      writer.uint32(64).uint32(message.space);
    }
    if (message.expiresAtMs !== void 0) {
      writer.uint32(73).double(message.expiresAtMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseChange();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.deleted = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.expired = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.type = reader.string();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.space = reader.uint32();
          continue;
        }
        case 9: {
          if (tag !== 73) {
            break;
          }
          message.expiresAtMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseStretch() {
  return {
    from: EMPTY_BYTES,
    until: EMPTY_BYTES,
    entries: []
  };
}
var Stretch = {
  encode(message, writer = new Writer()) {
    if (message.from.length !== 0) {
      writer.uint32(10).bytes(message.from);
    }
    if (message.until.length !== 0) {
      writer.uint32(18).bytes(message.until);
    }
    for (const v of message.entries) {
      ListedEntry.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseStretch();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.from = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.until = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.entries.push(ListedEntry.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDumpRequest() {
  return {
    slots: [],
    keysOnly: false
  };
}
var DumpRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.keysOnly !== false) {
      writer.uint32(16).bool(message.keysOnly);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDumpRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.keysOnly = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDumpEntry() {
  return {
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    version: 0,
    slot: 0
  };
}
var DumpEntry = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    if (message.version !== 0) {
      writer.uint32(24).uint64(message.version);
    }
    if (message.slot !== 0) {
      writer.uint32(32).uint32(message.slot);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDumpEntry();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDumpPage() {
  return { entries: [] };
}
var DumpPage = {
  encode(message, writer = new Writer()) {
    for (const v of message.entries) {
      DumpEntry.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDumpPage();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.entries.push(DumpEntry.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseGetRingRequest() {
  return { knowsShards: void 0 };
}
var GetRingRequest = {
  encode(message, writer = new Writer()) {
    if (message.knowsShards !== void 0) {
      writer.uint32(8).bool(message.knowsShards);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseGetRingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.knowsShards = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWatchRingRequest() {
  return {
    aboveVersion: 0,
    knowsShards: void 0
  };
}
var WatchRingRequest = {
  encode(message, writer = new Writer()) {
    if (message.aboveVersion !== 0) {
      writer.uint32(8).uint64(message.aboveVersion);
    }
    if (message.knowsShards !== void 0) {
      writer.uint32(16).bool(message.knowsShards);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWatchRingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.aboveVersion = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.knowsShards = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseGetSlotRequest() {
  return { key: EMPTY_BYTES };
}
var GetSlotRequest = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseGetSlotRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseGetSlotReply() {
  return {
    hash: 0,
    slot: 0,
    epoch: 0,
    ringVersion: 0,
    owner: void 0
  };
}
var GetSlotReply = {
  encode(message, writer = new Writer()) {
    if (message.hash !== 0) {
      writer.uint32(8).uint32(message.hash);
    }
    if (message.slot !== 0) {
      writer.uint32(16).uint32(message.slot);
    }
    if (message.epoch !== 0) {
      writer.uint32(24).uint64(message.epoch);
    }
    if (message.ringVersion !== 0) {
      writer.uint32(32).uint64(message.ringVersion);
    }
    if (message.owner !== void 0) {
      RingNode.encode(message.owner, writer.uint32(42).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseGetSlotReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.hash = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.owner = RingNode.decode(reader, reader.uint32(), message.owner);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePingRequest() {
  return {};
}
var PingRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePingReply() {
  return {
    role: "",
    active: false,
    ringVersion: 0,
    node: void 0,
    isStopping: void 0
  };
}
var PingReply = {
  encode(message, writer = new Writer()) {
    if (message.role !== "") {
      writer.uint32(10).string(message.role);
    }
    if (message.active !== false) {
      writer.uint32(16).bool(message.active);
    }
    if (message.ringVersion !== 0) {
      writer.uint32(24).uint64(message.ringVersion);
    }
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(34).fork()).ldelim();
    }
    if (message.isStopping !== void 0) {
      writer.uint32(40).bool(message.isStopping);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePingReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.role = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.active = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.isStopping = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseIdentifyRequest() {
  return { knowsAcl: void 0 };
}
var IdentifyRequest = {
  encode(message, writer = new Writer()) {
    if (message.knowsAcl !== void 0) {
      writer.uint32(8).bool(message.knowsAcl);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseIdentifyRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.knowsAcl = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseIdentity() {
  return {
    user: "",
    admin: false,
    rights: void 0,
    ringVersion: void 0
  };
}
var Identity = {
  encode(message, writer = new Writer()) {
    if (message.user !== "") {
      writer.uint32(10).string(message.user);
    }
    if (message.admin !== false) {
      writer.uint32(16).bool(message.admin);
    }
    if (message.rights !== void 0) {
      User.encode(message.rights, writer.uint32(26).fork()).ldelim();
    }
    if (message.ringVersion !== void 0) {
      writer.uint32(32).uint64(message.ringVersion);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseIdentity();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.user = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.admin = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.rights = User.decode(reader, reader.uint32(), message.rights);
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseStatusRequest() {
  return {};
}
var StatusRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseStatusRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSlotStatus() {
  return {
    slot: 0,
    epoch: 0,
    lastLsn: 0,
    committedLsn: 0,
    keys: 0,
    bytes: 0,
    serving: false,
    reason: "",
    damaged: false,
    otherKeys: void 0,
    functionRows: void 0,
    lostValues: void 0,
    lacksLease: void 0,
    forceable: void 0,
    lacksMajority: void 0,
    stalled: void 0,
    awaited: void 0
  };
}
var SlotStatus = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.epoch !== 0) {
      writer.uint32(16).uint64(message.epoch);
    }
    if (message.lastLsn !== 0) {
      writer.uint32(24).uint64(message.lastLsn);
    }
    if (message.committedLsn !== 0) {
      writer.uint32(32).uint64(message.committedLsn);
    }
    if (message.keys !== 0) {
      writer.uint32(40).uint64(message.keys);
    }
    if (message.bytes !== 0) {
      writer.uint32(48).uint64(message.bytes);
    }
    if (message.serving !== false) {
      writer.uint32(56).bool(message.serving);
    }
    if (message.reason !== "") {
      writer.uint32(66).string(message.reason);
    }
    if (message.damaged !== false) {
      writer.uint32(96).bool(message.damaged);
    }
    if (message.otherKeys !== void 0) {
      writer.uint32(104).uint64(message.otherKeys);
    }
    if (message.functionRows !== void 0) {
      writer.uint32(112).uint64(message.functionRows);
    }
    if (message.lostValues !== void 0) {
      writer.uint32(120).uint64(message.lostValues);
    }
    if (message.lacksLease !== void 0) {
      writer.uint32(160).bool(message.lacksLease);
    }
    if (message.forceable !== void 0) {
      NodeRef.encode(message.forceable, writer.uint32(130).fork()).ldelim();
    }
    if (message.lacksMajority !== void 0) {
      writer.uint32(176).bool(message.lacksMajority);
    }
    if (message.stalled !== void 0) {
      NodeRef.encode(message.stalled, writer.uint32(138).fork()).ldelim();
    }
    if (message.awaited !== void 0) {
      NodeRef.encode(message.awaited, writer.uint32(170).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSlotStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lastLsn = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.committedLsn = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.keys = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.serving = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.reason = reader.string();
          continue;
        }
        case 12: {
          if (tag !== 96) {
            break;
          }
          message.damaged = reader.bool();
          continue;
        }
        case 13: {
          if (tag !== 104) {
            break;
          }
          message.otherKeys = reader.uint64();
          continue;
        }
        case 14: {
          if (tag !== 112) {
            break;
          }
          message.functionRows = reader.uint64();
          continue;
        }
        case 15: {
          if (tag !== 120) {
            break;
          }
          message.lostValues = reader.uint64();
          continue;
        }
        case 20: {
          if (tag !== 160) {
            break;
          }
          message.lacksLease = reader.bool();
          continue;
        }
        case 16: {
          if (tag !== 130) {
            break;
          }
          message.forceable = NodeRef.decode(reader, reader.uint32(), message.forceable);
          continue;
        }
        case 22: {
          if (tag !== 176) {
            break;
          }
          message.lacksMajority = reader.bool();
          continue;
        }
        case 17: {
          if (tag !== 138) {
            break;
          }
          message.stalled = NodeRef.decode(reader, reader.uint32(), message.stalled);
          continue;
        }
        case 21: {
          if (tag !== 170) {
            break;
          }
          message.awaited = NodeRef.decode(reader, reader.uint32(), message.awaited);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLogEnds() {
  return { ends: [] };
}
var LogEnds = {
  encode(message, writer = new Writer()) {
    for (const v of message.ends) {
      LogEnd.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLogEnds();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.ends.push(LogEnd.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLogEnd() {
  return {
    slot: 0,
    lastEpoch: 0,
    lastLsn: 0
  };
}
var LogEnd = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.lastEpoch !== 0) {
      writer.uint32(16).uint64(message.lastEpoch);
    }
    if (message.lastLsn !== 0) {
      writer.uint32(24).uint64(message.lastLsn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLogEnd();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lastEpoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lastLsn = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTransferStatus() {
  return {
    slots: 0,
    bytesSent: 0,
    bytesLeft: 0,
    bytesPerSecond: 0
  };
}
var TransferStatus = {
  encode(message, writer = new Writer()) {
    if (message.slots !== 0) {
      writer.uint32(8).uint32(message.slots);
    }
    if (message.bytesSent !== 0) {
      writer.uint32(16).uint64(message.bytesSent);
    }
    if (message.bytesLeft !== 0) {
      writer.uint32(24).uint64(message.bytesLeft);
    }
    if (message.bytesPerSecond !== 0) {
      writer.uint32(33).double(message.bytesPerSecond);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTransferStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slots = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.bytesSent = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.bytesLeft = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.bytesPerSecond = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFollowerStatus() {
  return {
    node: void 0,
    address: "",
    slots: 0,
    inSync: 0,
    lag: 0,
    transfer: void 0,
    lagBytes: void 0,
    catchUpMs: void 0
  };
}
var FollowerStatus = {
  encode(message, writer = new Writer()) {
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(10).fork()).ldelim();
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.slots !== 0) {
      writer.uint32(24).uint32(message.slots);
    }
    if (message.inSync !== 0) {
      writer.uint32(32).uint32(message.inSync);
    }
    if (message.lag !== 0) {
      writer.uint32(40).uint64(message.lag);
    }
    if (message.transfer !== void 0) {
      TransferStatus.encode(message.transfer, writer.uint32(50).fork()).ldelim();
    }
    if (message.lagBytes !== void 0) {
      writer.uint32(57).double(message.lagBytes);
    }
    if (message.catchUpMs !== void 0) {
      writer.uint32(65).double(message.catchUpMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFollowerStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.slots = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.inSync = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.lag = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.transfer = TransferStatus.decode(reader, reader.uint32(), message.transfer);
          continue;
        }
        case 7: {
          if (tag !== 57) {
            break;
          }
          message.lagBytes = reader.double();
          continue;
        }
        case 8: {
          if (tag !== 65) {
            break;
          }
          message.catchUpMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseMismatchStatus() {
  return {
    slot: 0,
    lsn: 0,
    wrong: [],
    agoMs: 0
  };
}
var MismatchStatus = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.lsn !== 0) {
      writer.uint32(16).uint64(message.lsn);
    }
    for (const v of message.wrong) {
      NodeRef.encode(v, writer.uint32(26).fork()).ldelim();
    }
    if (message.agoMs !== 0) {
      writer.uint32(33).double(message.agoMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseMismatchStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lsn = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.wrong.push(NodeRef.decode(reader, reader.uint32()));
          continue;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.agoMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseForeignNodes() {
  return { nodes: [] };
}
var ForeignNodes = {
  encode(message, writer = new Writer()) {
    for (const v of message.nodes) {
      ForeignNode.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseForeignNodes();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.nodes.push(ForeignNode.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseForeignNode() {
  return {
    node: void 0,
    address: "",
    clusterId: ""
  };
}
var ForeignNode = {
  encode(message, writer = new Writer()) {
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(10).fork()).ldelim();
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.clusterId !== "") {
      writer.uint32(26).string(message.clusterId);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseForeignNode();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.clusterId = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseStatusReply() {
  return {
    role: "",
    address: "",
    node: void 0,
    active: false,
    ringVersion: 0,
    coordinator: "",
    slots: [],
    uptimeMs: 0,
    version: "",
    writer: "",
    followers: [],
    minInSync: 0,
    isMinInSyncAuto: void 0,
    outOfSync: void 0,
    transferBytesPerSecond: 0,
    masters: [],
    mismatches: [],
    refusesWrites: "",
    isOutOfMemory: void 0,
    isAtMaxmemory: void 0,
    refusesRecords: void 0,
    aside: [],
    halted: "",
    foreign: void 0,
    longestPauseMs: 0,
    waitingClients: void 0,
    traffic: void 0,
    keyBytesMax: void 0,
    valueBytesMax: void 0,
    machine: void 0,
    waiting: void 0,
    name: void 0,
    freeBytes: void 0,
    storedBytes: void 0,
    redis: void 0,
    announcement: void 0,
    memoryBytes: void 0,
    memoryBytesMax: void 0,
    archive: void 0,
    links: void 0,
    syncMs: void 0,
    wallMs: void 0,
    launch: void 0,
    indexes: void 0,
    tls: void 0,
    sharedSettings: void 0,
    troubles: void 0,
    leftOpen: void 0
  };
}
var StatusReply = {
  encode(message, writer = new Writer()) {
    if (message.role !== "") {
      writer.uint32(10).string(message.role);
    }
    if (message.address !== "") {
      writer.uint32(18).string(message.address);
    }
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(26).fork()).ldelim();
    }
    if (message.active !== false) {
      writer.uint32(32).bool(message.active);
    }
    if (message.ringVersion !== 0) {
      writer.uint32(40).uint64(message.ringVersion);
    }
    if (message.coordinator !== "") {
      writer.uint32(50).string(message.coordinator);
    }
    for (const v of message.slots) {
      SlotStatus.encode(v, writer.uint32(58).fork()).ldelim();
    }
    if (message.uptimeMs !== 0) {
      writer.uint32(65).double(message.uptimeMs);
    }
    if (message.version !== "") {
      writer.uint32(74).string(message.version);
    }
    if (message.writer !== "") {
      writer.uint32(82).string(message.writer);
    }
    for (const v of message.followers) {
      FollowerStatus.encode(v, writer.uint32(90).fork()).ldelim();
    }
    if (message.minInSync !== 0) {
      writer.uint32(96).uint32(message.minInSync);
    }
    if (message.isMinInSyncAuto !== void 0) {
      writer.uint32(384).bool(message.isMinInSyncAuto);
    }
    if (message.outOfSync !== void 0) {
      LogEnds.encode(message.outOfSync, writer.uint32(394).fork()).ldelim();
    }
    if (message.transferBytesPerSecond !== 0) {
      writer.uint32(104).uint64(message.transferBytesPerSecond);
    }
    for (const v of message.masters) {
      writer.uint32(114).string(v);
    }
    for (const v of message.mismatches) {
      MismatchStatus.encode(v, writer.uint32(122).fork()).ldelim();
    }
    if (message.refusesWrites !== "") {
      writer.uint32(130).string(message.refusesWrites);
    }
    if (message.isOutOfMemory !== void 0) {
      writer.uint32(960).bool(message.isOutOfMemory);
    }
    if (message.isAtMaxmemory !== void 0) {
      writer.uint32(368).bool(message.isAtMaxmemory);
    }
    if (message.refusesRecords !== void 0) {
      writer.uint32(376).bool(message.refusesRecords);
    }
    if (message.aside.length !== 0) {
      writer.uint32(138).fork();
      for (const v of message.aside) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.halted !== "") {
      writer.uint32(162).string(message.halted);
    }
    if (message.foreign !== void 0) {
      ForeignNodes.encode(message.foreign, writer.uint32(882).fork()).ldelim();
    }
    if (message.longestPauseMs !== 0) {
      writer.uint32(169).double(message.longestPauseMs);
    }
    if (message.waitingClients !== void 0) {
      writer.uint32(1128).uint32(message.waitingClients);
    }
    if (message.traffic !== void 0) {
      Traffic.encode(message.traffic, writer.uint32(178).fork()).ldelim();
    }
    if (message.keyBytesMax !== void 0) {
      writer.uint32(240).uint32(message.keyBytesMax);
    }
    if (message.valueBytesMax !== void 0) {
      writer.uint32(248).uint32(message.valueBytesMax);
    }
    if (message.machine !== void 0) {
      MachineStatus.encode(message.machine, writer.uint32(482).fork()).ldelim();
    }
    if (message.waiting !== void 0) {
      WaitingKeys.encode(message.waiting, writer.uint32(258).fork()).ldelim();
    }
    if (message.name !== void 0) {
      writer.uint32(266).string(message.name);
    }
    if (message.freeBytes !== void 0) {
      writer.uint32(273).double(message.freeBytes);
    }
    if (message.storedBytes !== void 0) {
      writer.uint32(280).uint64(message.storedBytes);
    }
    if (message.redis !== void 0) {
      writer.uint32(290).string(message.redis);
    }
    if (message.announcement !== void 0) {
      Announcement.encode(message.announcement, writer.uint32(762).fork()).ldelim();
    }
    if (message.memoryBytes !== void 0) {
      writer.uint32(296).uint64(message.memoryBytes);
    }
    if (message.memoryBytesMax !== void 0) {
      writer.uint32(304).uint64(message.memoryBytesMax);
    }
    if (message.archive !== void 0) {
      ArchiveStatus.encode(message.archive, writer.uint32(642).fork()).ldelim();
    }
    if (message.links !== void 0) {
      Links.encode(message.links, writer.uint32(322).fork()).ldelim();
    }
    if (message.syncMs !== void 0) {
      writer.uint32(361).double(message.syncMs);
    }
    if (message.wallMs !== void 0) {
      writer.uint32(561).double(message.wallMs);
    }
    if (message.launch !== void 0) {
      Launch.encode(message.launch, writer.uint32(498).fork()).ldelim();
    }
    if (message.indexes !== void 0) {
      IndexesStatus.encode(message.indexes, writer.uint32(874).fork()).ldelim();
    }
    if (message.tls !== void 0) {
      writer.uint32(978).string(message.tls);
    }
    if (message.sharedSettings !== void 0) {
      ServerSettings.encode(message.sharedSettings, writer.uint32(986).fork()).ldelim();
    }
    if (message.troubles !== void 0) {
      Troubles.encode(message.troubles, writer.uint32(1282).fork()).ldelim();
    }
    if (message.leftOpen !== void 0) {
      writer.uint32(1370).string(message.leftOpen);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseStatusReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.role = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.address = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.active = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.coordinator = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          reader.countElement();
          message.slots.push(SlotStatus.decode(reader, reader.uint32()));
          continue;
        }
        case 8: {
          if (tag !== 65) {
            break;
          }
          message.uptimeMs = reader.double();
          continue;
        }
        case 9: {
          if (tag !== 74) {
            break;
          }
          message.version = reader.string();
          continue;
        }
        case 10: {
          if (tag !== 82) {
            break;
          }
          message.writer = reader.string();
          continue;
        }
        case 11: {
          if (tag !== 90) {
            break;
          }
          reader.countElement();
          message.followers.push(FollowerStatus.decode(reader, reader.uint32()));
          continue;
        }
        case 12: {
          if (tag !== 96) {
            break;
          }
          message.minInSync = reader.uint32();
          continue;
        }
        case 48: {
          if (tag !== 384) {
            break;
          }
          message.isMinInSyncAuto = reader.bool();
          continue;
        }
        case 49: {
          if (tag !== 394) {
            break;
          }
          message.outOfSync = LogEnds.decode(reader, reader.uint32(), message.outOfSync);
          continue;
        }
        case 13: {
          if (tag !== 104) {
            break;
          }
          message.transferBytesPerSecond = reader.uint64();
          continue;
        }
        case 14: {
          if (tag !== 114) {
            break;
          }
          reader.countElement();
          message.masters.push(reader.string());
          continue;
        }
        case 15: {
          if (tag !== 122) {
            break;
          }
          reader.countElement();
          message.mismatches.push(MismatchStatus.decode(reader, reader.uint32()));
          continue;
        }
        case 16: {
          if (tag !== 130) {
            break;
          }
          message.refusesWrites = reader.string();
          continue;
        }
        case 120: {
          if (tag !== 960) {
            break;
          }
          message.isOutOfMemory = reader.bool();
          continue;
        }
        case 46: {
          if (tag !== 368) {
            break;
          }
          message.isAtMaxmemory = reader.bool();
          continue;
        }
        case 47: {
          if (tag !== 376) {
            break;
          }
          message.refusesRecords = reader.bool();
          continue;
        }
        case 17: {
          if (tag === 136) {
            reader.countElement();
            message.aside.push(reader.uint32());
            continue;
          }
          if (tag === 138) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.aside.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 20: {
          if (tag !== 162) {
            break;
          }
          message.halted = reader.string();
          continue;
        }
        case 110: {
          if (tag !== 882) {
            break;
          }
          message.foreign = ForeignNodes.decode(reader, reader.uint32(), message.foreign);
          continue;
        }
        case 21: {
          if (tag !== 169) {
            break;
          }
          message.longestPauseMs = reader.double();
          continue;
        }
        case 141: {
          if (tag !== 1128) {
            break;
          }
          message.waitingClients = reader.uint32();
          continue;
        }
        case 22: {
          if (tag !== 178) {
            break;
          }
          message.traffic = Traffic.decode(reader, reader.uint32(), message.traffic);
          continue;
        }
        case 30: {
          if (tag !== 240) {
            break;
          }
          message.keyBytesMax = reader.uint32();
          continue;
        }
        case 31: {
          if (tag !== 248) {
            break;
          }
          message.valueBytesMax = reader.uint32();
          continue;
        }
        case 60: {
          if (tag !== 482) {
            break;
          }
          message.machine = MachineStatus.decode(reader, reader.uint32(), message.machine);
          continue;
        }
        case 32: {
          if (tag !== 258) {
            break;
          }
          message.waiting = WaitingKeys.decode(reader, reader.uint32(), message.waiting);
          continue;
        }
        case 33: {
          if (tag !== 266) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 34: {
          if (tag !== 273) {
            break;
          }
          message.freeBytes = reader.double();
          continue;
        }
        case 35: {
          if (tag !== 280) {
            break;
          }
          message.storedBytes = reader.uint64();
          continue;
        }
        case 36: {
          if (tag !== 290) {
            break;
          }
          message.redis = reader.string();
          continue;
        }
        case 95: {
          if (tag !== 762) {
            break;
          }
          message.announcement = Announcement.decode(reader, reader.uint32(), message.announcement);
          continue;
        }
        case 37: {
          if (tag !== 296) {
            break;
          }
          message.memoryBytes = reader.uint64();
          continue;
        }
        case 38: {
          if (tag !== 304) {
            break;
          }
          message.memoryBytesMax = reader.uint64();
          continue;
        }
        case 80: {
          if (tag !== 642) {
            break;
          }
          message.archive = ArchiveStatus.decode(reader, reader.uint32(), message.archive);
          continue;
        }
        case 40: {
          if (tag !== 322) {
            break;
          }
          message.links = Links.decode(reader, reader.uint32(), message.links);
          continue;
        }
        case 45: {
          if (tag !== 361) {
            break;
          }
          message.syncMs = reader.double();
          continue;
        }
        case 70: {
          if (tag !== 561) {
            break;
          }
          message.wallMs = reader.double();
          continue;
        }
        case 62: {
          if (tag !== 498) {
            break;
          }
          message.launch = Launch.decode(reader, reader.uint32(), message.launch);
          continue;
        }
        case 109: {
          if (tag !== 874) {
            break;
          }
          message.indexes = IndexesStatus.decode(reader, reader.uint32(), message.indexes);
          continue;
        }
        case 122: {
          if (tag !== 978) {
            break;
          }
          message.tls = reader.string();
          continue;
        }
        case 123: {
          if (tag !== 986) {
            break;
          }
          message.sharedSettings = ServerSettings.decode(reader, reader.uint32(), message.sharedSettings);
          continue;
        }
        case 160: {
          if (tag !== 1282) {
            break;
          }
          message.troubles = Troubles.decode(reader, reader.uint32(), message.troubles);
          continue;
        }
        case 171: {
          if (tag !== 1370) {
            break;
          }
          message.leftOpen = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTroubles() {
  return { all: [] };
}
var Troubles = {
  encode(message, writer = new Writer()) {
    for (const v of message.all) {
      TroubleStatus.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTroubles();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.all.push(TroubleStatus.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTroubleStatus() {
  return {
    name: "",
    kind: "",
    weight: "",
    what: "",
    cause: "",
    todo: ""
  };
}
var TroubleStatus = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.kind !== "") {
      writer.uint32(18).string(message.kind);
    }
    if (message.weight !== "") {
      writer.uint32(26).string(message.weight);
    }
    if (message.what !== "") {
      writer.uint32(34).string(message.what);
    }
    if (message.cause !== "") {
      writer.uint32(42).string(message.cause);
    }
    if (message.todo !== "") {
      writer.uint32(50).string(message.todo);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTroubleStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.kind = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.weight = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.what = reader.string();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.cause = reader.string();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.todo = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseServerSettings() {
  return { values: [] };
}
var ServerSettings = {
  encode(message, writer = new Writer()) {
    for (const v of message.values) {
      SettingValue.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseServerSettings();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.values.push(SettingValue.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSettingValue() {
  return {
    name: "",
    value: ""
  };
}
var SettingValue = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.value !== "") {
      writer.uint32(18).string(message.value);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSettingValue();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePod() {
  return {
    name: "",
    namespace: "",
    helmRelease: ""
  };
}
var Pod = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.namespace !== "") {
      writer.uint32(18).string(message.namespace);
    }
    if (message.helmRelease !== "") {
      writer.uint32(26).string(message.helmRelease);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePod();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.namespace = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.helmRelease = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLaunch() {
  return {
    kind: "",
    master: "",
    directory: "",
    redis: "",
    isRedisOpen: false,
    sentinelName: "",
    hostMemoryBytes: void 0,
    pod: void 0
  };
}
var Launch = {
  encode(message, writer = new Writer()) {
    if (message.kind !== "") {
      writer.uint32(10).string(message.kind);
    }
    if (message.master !== "") {
      writer.uint32(18).string(message.master);
    }
    if (message.directory !== "") {
      writer.uint32(26).string(message.directory);
    }
    if (message.redis !== "") {
      writer.uint32(34).string(message.redis);
    }
    if (message.isRedisOpen !== false) {
      writer.uint32(40).bool(message.isRedisOpen);
    }
    if (message.sentinelName !== "") {
      writer.uint32(50).string(message.sentinelName);
    }
    if (message.hostMemoryBytes !== void 0) {
      writer.uint32(56).uint64(message.hostMemoryBytes);
    }
    if (message.pod !== void 0) {
      Pod.encode(message.pod, writer.uint32(66).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLaunch();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.kind = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.master = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.directory = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.redis = reader.string();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.isRedisOpen = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.sentinelName = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.hostMemoryBytes = reader.uint64();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.pod = Pod.decode(reader, reader.uint32(), message.pod);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseAnnouncement() {
  return {
    data: void 0,
    cluster: void 0,
    sentinelPort: void 0,
    shards: void 0,
    keyspaceEvents: void 0
  };
}
var Announcement = {
  encode(message, writer = new Writer()) {
    if (message.data !== void 0) {
      Endpoint.encode(message.data, writer.uint32(10).fork()).ldelim();
    }
    if (message.cluster !== void 0) {
      Endpoint.encode(message.cluster, writer.uint32(18).fork()).ldelim();
    }
    if (message.sentinelPort !== void 0) {
      writer.uint32(24).uint32(message.sentinelPort);
    }
    if (message.shards !== void 0) {
      Endpoint.encode(message.shards, writer.uint32(34).fork()).ldelim();
    }
    if (message.keyspaceEvents !== void 0) {
      writer.uint32(42).string(message.keyspaceEvents);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAnnouncement();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.data = Endpoint.decode(reader, reader.uint32(), message.data);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.cluster = Endpoint.decode(reader, reader.uint32(), message.cluster);
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.sentinelPort = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.shards = Endpoint.decode(reader, reader.uint32(), message.shards);
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.keyspaceEvents = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseEndpoint() {
  return {
    host: "",
    hostname: "",
    port: 0,
    tlsPort: 0
  };
}
var Endpoint = {
  encode(message, writer = new Writer()) {
    if (message.host !== "") {
      writer.uint32(10).string(message.host);
    }
    if (message.hostname !== "") {
      writer.uint32(18).string(message.hostname);
    }
    if (message.port !== 0) {
      writer.uint32(24).uint32(message.port);
    }
    if (message.tlsPort !== 0) {
      writer.uint32(32).uint32(message.tlsPort);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseEndpoint();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.host = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.hostname = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.port = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.tlsPort = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseMachineStatus() {
  return {
    voters: [],
    serves: false,
    problem: void 0,
    isLastMember: void 0,
    blockedVoters: [],
    reached: []
  };
}
var MachineStatus = {
  encode(message, writer = new Writer()) {
    for (const v of message.voters) {
      writer.uint32(10).string(v);
    }
    if (message.serves !== false) {
      writer.uint32(16).bool(message.serves);
    }
    if (message.problem !== void 0) {
      MachineProblem.encode(message.problem, writer.uint32(26).fork()).ldelim();
    }
    if (message.isLastMember !== void 0) {
      writer.uint32(80).bool(message.isLastMember);
    }
    for (const v of message.blockedVoters) {
      writer.uint32(90).string(v);
    }
    for (const v of message.reached) {
      writer.uint32(98).string(v);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseMachineStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.voters.push(reader.string());
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.serves = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.problem = MachineProblem.decode(reader, reader.uint32(), message.problem);
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.isLastMember = reader.bool();
          continue;
        }
        case 11: {
          if (tag !== 90) {
            break;
          }
          reader.countElement();
          message.blockedVoters.push(reader.string());
          continue;
        }
        case 12: {
          if (tag !== 98) {
            break;
          }
          reader.countElement();
          message.reached.push(reader.string());
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseMachineProblem() {
  return {
    what: "",
    todo: "",
    isWaiting: false,
    isCertain: void 0
  };
}
var MachineProblem = {
  encode(message, writer = new Writer()) {
    if (message.what !== "") {
      writer.uint32(10).string(message.what);
    }
    if (message.todo !== "") {
      writer.uint32(18).string(message.todo);
    }
    if (message.isWaiting !== false) {
      writer.uint32(24).bool(message.isWaiting);
    }
    if (message.isCertain !== void 0) {
      writer.uint32(32).bool(message.isCertain);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseMachineProblem();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.what = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.todo = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isWaiting = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.isCertain = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWaitingKeys() {
  return {
    count: 0,
    slots: [],
    holders: [],
    named: []
  };
}
var WaitingKeys = {
  encode(message, writer = new Writer()) {
    if (message.count !== 0) {
      writer.uint32(8).uint32(message.count);
    }
    if (message.slots.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.holders.length !== 0) {
      writer.uint32(26).fork();
      for (const v of message.holders) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    for (const v of message.named) {
      WaitingKey.encode(v, writer.uint32(34).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWaitingKeys();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.count = reader.uint32();
          continue;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag === 24) {
            reader.countElement();
            message.holders.push(reader.uint32());
            continue;
          }
          if (tag === 26) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.holders.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          reader.countElement();
          message.named.push(WaitingKey.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseWaitingKey() {
  return {
    key: EMPTY_BYTES,
    isPrefix: false,
    database: 0,
    waitedMs: 0
  };
}
var WaitingKey = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.isPrefix !== false) {
      writer.uint32(16).bool(message.isPrefix);
    }
    if (message.database !== 0) {
      writer.uint32(24).uint32(message.database);
    }
    if (message.waitedMs !== 0) {
      writer.uint32(33).double(message.waitedMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseWaitingKey();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isPrefix = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.database = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.waitedMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLinks() {
  return {
    broken: [],
    isCutOff: false,
    narrow: []
  };
}
var Links = {
  encode(message, writer = new Writer()) {
    for (const v of message.broken) {
      BrokenLink.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.isCutOff !== false) {
      writer.uint32(16).bool(message.isCutOff);
    }
    for (const v of message.narrow) {
      NodeRef.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLinks();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.broken.push(BrokenLink.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isCutOff = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.narrow.push(NodeRef.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseBrokenLink() {
  return {
    to: void 0,
    reachedBy: void 0
  };
}
var BrokenLink = {
  encode(message, writer = new Writer()) {
    if (message.to !== void 0) {
      NodeRef.encode(message.to, writer.uint32(10).fork()).ldelim();
    }
    if (message.reachedBy !== void 0) {
      NodeRef.encode(message.reachedBy, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseBrokenLink();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.to = NodeRef.decode(reader, reader.uint32(), message.to);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.reachedBy = NodeRef.decode(reader, reader.uint32(), message.reachedBy);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseTraffic() {
  return {
    stepMs: 0,
    reads: [],
    writes: [],
    slowMs: [],
    medianMs: [],
    errors: [],
    endedAgoMs: void 0
  };
}
var Traffic = {
  encode(message, writer = new Writer()) {
    if (message.stepMs !== 0) {
      writer.uint32(9).double(message.stepMs);
    }
    if (message.reads.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.reads) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.writes.length !== 0) {
      writer.uint32(26).fork();
      for (const v of message.writes) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.slowMs.length !== 0) {
      writer.uint32(34).fork();
      for (const v of message.slowMs) {
        writer.double(v);
      }
      writer.ldelim();
    }
    if (message.medianMs.length !== 0) {
      writer.uint32(42).fork();
      for (const v of message.medianMs) {
        writer.double(v);
      }
      writer.ldelim();
    }
    if (message.errors.length !== 0) {
      writer.uint32(50).fork();
      for (const v of message.errors) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.endedAgoMs !== void 0) {
      writer.uint32(57).double(message.endedAgoMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseTraffic();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 9) {
            break;
          }
          message.stepMs = reader.double();
          continue;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.reads.push(reader.uint32());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.reads.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag === 24) {
            reader.countElement();
            message.writes.push(reader.uint32());
            continue;
          }
          if (tag === 26) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.writes.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 4: {
          if (tag === 33) {
            reader.countElement();
            message.slowMs.push(reader.double());
            continue;
          }
          if (tag === 34) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slowMs.push(reader.double());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 5: {
          if (tag === 41) {
            reader.countElement();
            message.medianMs.push(reader.double());
            continue;
          }
          if (tag === 42) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.medianMs.push(reader.double());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 6: {
          if (tag === 48) {
            reader.countElement();
            message.errors.push(reader.uint32());
            continue;
          }
          if (tag === 50) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.errors.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 7: {
          if (tag !== 57) {
            break;
          }
          message.endedAgoMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseArchiveStatus() {
  return {
    url: "",
    isRunning: false,
    cut: 0,
    atMs: 0,
    ageMs: 0,
    trouble: "",
    isRefused: false,
    loss: "",
    warnings: [],
    queuedBytes: 0,
    baseAtMs: 0
  };
}
var ArchiveStatus = {
  encode(message, writer = new Writer()) {
    if (message.url !== "") {
      writer.uint32(10).string(message.url);
    }
    if (message.isRunning !== false) {
      writer.uint32(16).bool(message.isRunning);
    }
    if (message.cut !== 0) {
      writer.uint32(24).uint64(message.cut);
    }
    if (message.atMs !== 0) {
      writer.uint32(33).double(message.atMs);
    }
    if (message.ageMs !== 0) {
      writer.uint32(41).double(message.ageMs);
    }
    if (message.trouble !== "") {
      writer.uint32(50).string(message.trouble);
    }
    if (message.isRefused !== false) {
      writer.uint32(56).bool(message.isRefused);
    }
    if (message.loss !== "") {
      writer.uint32(66).string(message.loss);
    }
    for (const v of message.warnings) {
      writer.uint32(74).string(v);
    }
    if (message.queuedBytes !== 0) {
      writer.uint32(80).uint64(message.queuedBytes);
    }
    if (message.baseAtMs !== 0) {
      writer.uint32(89).double(message.baseAtMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseArchiveStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.url = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isRunning = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.cut = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.atMs = reader.double();
          continue;
        }
        case 5: {
          if (tag !== 41) {
            break;
          }
          message.ageMs = reader.double();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.trouble = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.isRefused = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.loss = reader.string();
          continue;
        }
        case 9: {
          if (tag !== 74) {
            break;
          }
          reader.countElement();
          message.warnings.push(reader.string());
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.queuedBytes = reader.uint64();
          continue;
        }
        case 11: {
          if (tag !== 89) {
            break;
          }
          message.baseAtMs = reader.double();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseIndexesStatus() {
  return {
    unready: [],
    awaitedSlots: [],
    leftOut: []
  };
}
var IndexesStatus = {
  encode(message, writer = new Writer()) {
    for (const v of message.unready) {
      UnreadyIndex.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.awaitedSlots.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.awaitedSlots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    for (const v of message.leftOut) {
      LeftOutDocuments.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseIndexesStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.unready.push(UnreadyIndex.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.awaitedSlots.push(reader.uint32());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.awaitedSlots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.leftOut.push(LeftOutDocuments.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLeftOutDocuments() {
  return {
    name: "",
    documents: 0,
    cause: ""
  };
}
var LeftOutDocuments = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.documents !== 0) {
      writer.uint32(16).uint64(message.documents);
    }
    if (message.cause !== "") {
      writer.uint32(26).string(message.cause);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLeftOutDocuments();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.documents = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.cause = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseUnreadyIndex() {
  return {
    name: "",
    share: 0,
    problem: ""
  };
}
var UnreadyIndex = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    if (message.share !== 0) {
      writer.uint32(17).double(message.share);
    }
    if (message.problem !== "") {
      writer.uint32(26).string(message.problem);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUnreadyIndex();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 17) {
            break;
          }
          message.share = reader.double();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.problem = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
var KVDefinition = {
  name: "KV",
  fullName: "kv.v1.KV",
  methods: {
    get: {
      name: "Get",
      requestType: GetRequest,
      requestStream: false,
      responseType: GetReply,
      responseStream: false,
      options: {}
    },
    put: {
      name: "Put",
      requestType: PutRequest,
      requestStream: false,
      responseType: WriteReply,
      responseStream: false,
      options: {}
    },
    delete: {
      name: "Delete",
      requestType: DeleteRequest,
      requestStream: false,
      responseType: WriteReply,
      responseStream: false,
      options: {}
    },
    /** Adds to a decimal integer atomically. A missing key counts as 0. */
    add: {
      name: "Add",
      requestType: AddRequest,
      requestStream: false,
      responseType: AddReply,
      responseStream: false,
      options: {}
    },
    /** Checks conditions, and then writes or reads, atomically, over any keys of all nodes. */
    txn: {
      name: "Txn",
      requestType: TxnRequest,
      requestStream: false,
      responseType: TxnReply,
      responseStream: false,
      options: {}
    },
    /**
     * Many operations on one stream. Replies come in any order, each with the id of its request. This is the fast path:
     * batch all available requests into one message.
     */
    operate: {
      name: "Operate",
      requestType: OperationBatch,
      requestStream: true,
      responseType: ReplyBatch,
      responseStream: true,
      options: {}
    },
    /**
     * Lists the keys of the slots that this node owns, in byte order, page by page. A list is not a snapshot, but a key
     * that exists throughout appears exactly once.
     */
    list: {
      name: "List",
      requestType: ListRequest,
      requestStream: false,
      responseType: ListReply,
      responseStream: false,
      options: {}
    },
    count: {
      name: "Count",
      requestType: ListRequest,
      requestStream: false,
      responseType: CountReply,
      responseStream: false,
      options: {}
    },
    /** Sends the current entries of a key range, and then every committed change, in order for each key. */
    watch: {
      name: "Watch",
      requestType: WatchRequest,
      requestStream: true,
      responseType: WatchReply,
      responseStream: true,
      options: {}
    },
    /**
     * The entries of the slots that this node owns, slot by slot, each slot as it was at one moment. It leaves out the
     * keys that the caller may not read. A slot that moves before its turn ends the stream with WRONG_OWNER. A client so
     * slow that compaction removes a value that it still needs gets UNAVAILABLE. List can resume; Dump cannot.
     */
    dump: {
      name: "Dump",
      requestType: DumpRequest,
      requestStream: false,
      responseType: DumpPage,
      responseStream: true,
      options: {}
    }
  }
};
var RoutingDefinition = {
  name: "Routing",
  fullName: "kv.v1.Routing",
  methods: {
    getRing: {
      name: "GetRing",
      requestType: GetRingRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** Sends the current ring and each newer one. An empty message with version 0 comes every 10 s as a keepalive. */
    watchRing: {
      name: "WatchRing",
      requestType: WatchRingRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: true,
      options: {}
    },
    /** The slot of a key, and its owner. */
    getSlot: {
      name: "GetSlot",
      requestType: GetSlotRequest,
      requestStream: false,
      responseType: GetSlotReply,
      responseStream: false,
      options: {}
    },
    ping: {
      name: "Ping",
      requestType: PingRequest,
      requestStream: false,
      responseType: PingReply,
      responseStream: false,
      options: {}
    },
    status: {
      name: "Status",
      requestType: StatusRequest,
      requestStream: false,
      responseType: StatusReply,
      responseStream: false,
      options: {}
    },
    /** Whose certificate or token the caller has. */
    identify: {
      name: "Identify",
      requestType: IdentifyRequest,
      requestStream: false,
      responseType: Identity,
      responseStream: false,
      options: {}
    }
  }
};

// proto/gen/kv/v1/admin.ts
function createBaseConfirmRingRequest() {
  return {};
}
var ConfirmRingRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseConfirmRingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDrainRequest() {
  return { node: void 0 };
}
var DrainRequest = {
  encode(message, writer = new Writer()) {
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDrainRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDrainReply() {
  return {};
}
var DrainReply = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDrainReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseMemberRequest() {
  return { node: void 0 };
}
var MemberRequest = {
  encode(message, writer = new Writer()) {
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseMemberRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRebalanceRequest() {
  return { undo: false };
}
var RebalanceRequest = {
  encode(message, writer = new Writer()) {
    if (message.undo !== false) {
      writer.uint32(8).bool(message.undo);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRebalanceRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.undo = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCopiesRequest() {
  return {
    node: void 0,
    slots: []
  };
}
var CopiesRequest = {
  encode(message, writer = new Writer()) {
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(10).fork()).ldelim();
    }
    if (message.slots.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCopiesRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCopiesReply() {
  return { copies: [] };
}
var CopiesReply = {
  encode(message, writer = new Writer()) {
    for (const v of message.copies) {
      CopyState.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCopiesReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.copies.push(CopyState.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCopyState() {
  return {
    slot: 0,
    lastEpoch: 0,
    lastLsn: 0,
    keys: 0,
    bytes: 0,
    unusable: "",
    serving: false,
    salvaged: void 0
  };
}
var CopyState = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.lastEpoch !== 0) {
      writer.uint32(16).uint64(message.lastEpoch);
    }
    if (message.lastLsn !== 0) {
      writer.uint32(24).uint64(message.lastLsn);
    }
    if (message.keys !== 0) {
      writer.uint32(32).uint64(message.keys);
    }
    if (message.bytes !== 0) {
      writer.uint32(40).uint64(message.bytes);
    }
    if (message.unusable !== "") {
      writer.uint32(50).string(message.unusable);
    }
    if (message.serving !== false) {
      writer.uint32(56).bool(message.serving);
    }
    if (message.salvaged !== void 0) {
      SalvageReport.encode(message.salvaged, writer.uint32(66).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCopyState();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lastEpoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lastLsn = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.keys = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.unusable = reader.string();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.serving = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.salvaged = SalvageReport.decode(reader, reader.uint32(), message.salvaged);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSalvageReport() {
  return {
    lineage: 0,
    lastEpoch: 0,
    lastLsn: 0,
    keysKept: 0,
    keysLost: 0,
    lost: [],
    unusable: "",
    details: void 0
  };
}
var SalvageReport = {
  encode(message, writer = new Writer()) {
    if (message.lineage !== 0) {
      writer.uint32(8).uint64(message.lineage);
    }
    if (message.lastEpoch !== 0) {
      writer.uint32(16).uint64(message.lastEpoch);
    }
    if (message.lastLsn !== 0) {
      writer.uint32(24).uint64(message.lastLsn);
    }
    if (message.keysKept !== 0) {
      writer.uint32(32).uint64(message.keysKept);
    }
    if (message.keysLost !== 0) {
      writer.uint32(40).uint64(message.keysLost);
    }
    for (const v of message.lost) {
      writer.uint32(50).bytes(v);
    }
    if (message.unusable !== "") {
      writer.uint32(58).string(message.unusable);
    }
    if (message.details !== void 0) {
      SalvageDetails.encode(message.details, writer.uint32(66).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSalvageReport();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.lineage = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lastEpoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.lastLsn = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.keysKept = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.keysLost = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          reader.countElement();
          message.lost.push(reader.bytes());
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.unusable = reader.string();
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.details = SalvageDetails.decode(reader, reader.uint32(), message.details);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSalvageDetails() {
  return {
    lostDbs: [],
    keysDamaged: 0,
    damaged: [],
    damagedDbs: []
  };
}
var SalvageDetails = {
  encode(message, writer = new Writer()) {
    if (message.lostDbs.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.lostDbs) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.keysDamaged !== 0) {
      writer.uint32(16).uint64(message.keysDamaged);
    }
    for (const v of message.damaged) {
      writer.uint32(26).bytes(v);
    }
    if (message.damagedDbs.length !== 0) {
      writer.uint32(34).fork();
      for (const v of message.damagedDbs) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSalvageDetails();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.lostDbs.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.lostDbs.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.keysDamaged = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.damaged.push(reader.bytes());
          continue;
        }
        case 4: {
          if (tag === 32) {
            reader.countElement();
            message.damagedDbs.push(reader.uint32());
            continue;
          }
          if (tag === 34) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.damagedDbs.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseForceOwnerRequest() {
  return {
    slots: [],
    node: void 0,
    by: "",
    ownerIsDead: false,
    acceptEmpty: false
  };
}
var ForceOwnerRequest = {
  encode(message, writer = new Writer()) {
    for (const v of message.slots) {
      ForcedSlot.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.node !== void 0) {
      NodeRef.encode(message.node, writer.uint32(18).fork()).ldelim();
    }
    if (message.by !== "") {
      writer.uint32(26).string(message.by);
    }
    if (message.ownerIsDead !== false) {
      writer.uint32(32).bool(message.ownerIsDead);
    }
    if (message.acceptEmpty !== false) {
      writer.uint32(40).bool(message.acceptEmpty);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseForceOwnerRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.slots.push(ForcedSlot.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.node = NodeRef.decode(reader, reader.uint32(), message.node);
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.by = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ownerIsDead = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.acceptEmpty = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseForcedSlot() {
  return {
    slot: 0,
    epoch: 0,
    isrSeq: 0
  };
}
var ForcedSlot = {
  encode(message, writer = new Writer()) {
    if (message.slot !== 0) {
      writer.uint32(8).uint32(message.slot);
    }
    if (message.epoch !== 0) {
      writer.uint32(16).uint64(message.epoch);
    }
    if (message.isrSeq !== 0) {
      writer.uint32(24).uint64(message.isrSeq);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseForcedSlot();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.slot = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.epoch = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isrSeq = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRaiseVersionsRequest() {
  return { above: 0 };
}
var RaiseVersionsRequest = {
  encode(message, writer = new Writer()) {
    if (message.above !== 0) {
      writer.uint32(8).uint64(message.above);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRaiseVersionsRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.above = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseChangeUserRequest() {
  return {
    name: "",
    change: void 0,
    passwords: void 0,
    file: void 0
  };
}
var ChangeUserRequest = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    switch (message.change?.$case) {
      case "add":
        writer.uint32(18).string(message.change.add);
        break;
      case "remove":
        writer.uint32(24).bool(message.change.remove);
        break;
      case "admin":
        writer.uint32(32).bool(message.change.admin);
        break;
      case "allow":
        Rule.encode(message.change.allow, writer.uint32(42).fork()).ldelim();
        break;
      case "edits":
        UserEdits.encode(message.change.edits, writer.uint32(50).fork()).ldelim();
        break;
    }
    if (message.passwords !== void 0) {
      PasswordChange.encode(message.passwords, writer.uint32(58).fork()).ldelim();
    }
    if (message.file !== void 0) {
      FileChange.encode(message.file, writer.uint32(66).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseChangeUserRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.change = {
            $case: "add",
            add: reader.string()
          };
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.change = {
            $case: "remove",
            remove: reader.bool()
          };
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.change = {
            $case: "admin",
            admin: reader.bool()
          };
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.change = {
            $case: "allow",
            allow: Rule.decode(reader, reader.uint32(), message.change?.$case === "allow" ? message.change.allow : void 0)
          };
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.change = {
            $case: "edits",
            edits: UserEdits.decode(reader, reader.uint32(), message.change?.$case === "edits" ? message.change.edits : void 0)
          };
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.passwords = PasswordChange.decode(reader, reader.uint32(), message.passwords);
          continue;
        }
        case 8: {
          if (tag !== 66) {
            break;
          }
          message.file = FileChange.decode(reader, reader.uint32(), message.file);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFileChange() {
  return {
    lines: [],
    historyVersion: void 0
  };
}
var FileChange = {
  encode(message, writer = new Writer()) {
    for (const v of message.lines) {
      PastUser.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.historyVersion !== void 0) {
      writer.uint32(16).uint64(message.historyVersion);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFileChange();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.lines.push(PastUser.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.historyVersion = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePasswordChange() {
  return {
    added: [],
    requirepass: void 0,
    configured: void 0,
    restored: void 0
  };
}
var PasswordChange = {
  encode(message, writer = new Writer()) {
    for (const v of message.added) {
      Password.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.requirepass !== void 0) {
      Password.encode(message.requirepass, writer.uint32(18).fork()).ldelim();
    }
    if (message.configured !== void 0) {
      ConfiguredPassword.encode(message.configured, writer.uint32(26).fork()).ldelim();
    }
    if (message.restored !== void 0) {
      SavedLogins.encode(message.restored, writer.uint32(34).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePasswordChange();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.added.push(Password.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.requirepass = Password.decode(reader, reader.uint32(), message.requirepass);
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.configured = ConfiguredPassword.decode(reader, reader.uint32(), message.configured);
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.restored = SavedLogins.decode(reader, reader.uint32(), message.restored);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseConfiguredPassword() {
  return {
    machine: "",
    password: void 0,
    isChanged: false,
    declaresDefault: false
  };
}
var ConfiguredPassword = {
  encode(message, writer = new Writer()) {
    if (message.machine !== "") {
      writer.uint32(10).string(message.machine);
    }
    if (message.password !== void 0) {
      Password.encode(message.password, writer.uint32(18).fork()).ldelim();
    }
    if (message.isChanged !== false) {
      writer.uint32(24).bool(message.isChanged);
    }
    if (message.declaresDefault !== false) {
      writer.uint32(32).bool(message.declaresDefault);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseConfiguredPassword();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.machine = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.password = Password.decode(reader, reader.uint32(), message.password);
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isChanged = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.declaresDefault = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRotateSecretRequest() {
  return {};
}
var RotateSecretRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRotateSecretRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRotateSecretReply() {
  return {};
}
var RotateSecretReply = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRotateSecretReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRequireTlsRequest() {
  return {};
}
var RequireTlsRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRequireTlsRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSettingsRequest() {
  return {};
}
var SettingsRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSettingsRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseUserEdits() {
  return { edits: [] };
}
var UserEdits = {
  encode(message, writer = new Writer()) {
    for (const v of message.edits) {
      UserEdit.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUserEdits();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.edits.push(UserEdit.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseUserEdit() {
  return {
    name: "",
    rules: [],
    remove: false,
    initial: void 0
  };
}
var UserEdit = {
  encode(message, writer = new Writer()) {
    if (message.name !== "") {
      writer.uint32(10).string(message.name);
    }
    for (const v of message.rules) {
      writer.uint32(18).string(v);
    }
    if (message.remove !== false) {
      writer.uint32(24).bool(message.remove);
    }
    if (message.initial !== void 0) {
      User.encode(message.initial, writer.uint32(34).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUserEdit();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.rules.push(reader.string());
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.remove = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.initial = User.decode(reader, reader.uint32(), message.initial);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseAcceptRingRequest() {
  return { from: void 0 };
}
var AcceptRingRequest = {
  encode(message, writer = new Writer()) {
    if (message.from !== void 0) {
      NodeRef.encode(message.from, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAcceptRingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.from = NodeRef.decode(reader, reader.uint32(), message.from);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRecoverRequest() {
  return {
    isConfirmed: false,
    missing: [],
    isAlone: false,
    by: ""
  };
}
var RecoverRequest = {
  encode(message, writer = new Writer()) {
    if (message.isConfirmed !== false) {
      writer.uint32(8).bool(message.isConfirmed);
    }
    for (const v of message.missing) {
      writer.uint32(18).string(v);
    }
    if (message.isAlone !== false) {
      writer.uint32(24).bool(message.isAlone);
    }
    if (message.by !== "") {
      writer.uint32(34).string(message.by);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRecoverRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.isConfirmed = reader.bool();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.missing.push(reader.string());
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isAlone = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.by = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRecoveryPlan() {
  return {
    survivors: [],
    missing: []
  };
}
var RecoveryPlan = {
  encode(message, writer = new Writer()) {
    for (const v of message.survivors) {
      writer.uint32(10).string(v);
    }
    for (const v of message.missing) {
      writer.uint32(18).string(v);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRecoveryPlan();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.survivors.push(reader.string());
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          reader.countElement();
          message.missing.push(reader.string());
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSetMaxmemoryRequest() {
  return {
    bytes: void 0,
    policy: void 0,
    isConfigured: void 0,
    raisedFrom: void 0,
    directives: void 0,
    isSuspended: void 0
  };
}
var SetMaxmemoryRequest = {
  encode(message, writer = new Writer()) {
    if (message.bytes !== void 0) {
      writer.uint32(8).uint64(message.bytes);
    }
    if (message.policy !== void 0) {
      writer.uint32(18).string(message.policy);
    }
    if (message.isConfigured !== void 0) {
      writer.uint32(24).bool(message.isConfigured);
    }
    if (message.raisedFrom !== void 0) {
      writer.uint32(32).uint64(message.raisedFrom);
    }
    if (message.directives !== void 0) {
      writer.uint32(42).string(message.directives);
    }
    if (message.isSuspended !== void 0) {
      writer.uint32(48).bool(message.isSuspended);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSetMaxmemoryRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.policy = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isConfigured = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.raisedFrom = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.directives = reader.string();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.isSuspended = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSetKeyspaceEventsRequest() {
  return { classes: "" };
}
var SetKeyspaceEventsRequest = {
  encode(message, writer = new Writer()) {
    if (message.classes !== "") {
      writer.uint32(10).string(message.classes);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSetKeyspaceEventsRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.classes = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFinalExportRequest() {
  return {
    step: "",
    exporter: "",
    target: "",
    willFinish: void 0
  };
}
var FinalExportRequest = {
  encode(message, writer = new Writer()) {
    if (message.step !== "") {
      writer.uint32(10).string(message.step);
    }
    if (message.exporter !== "") {
      writer.uint32(18).string(message.exporter);
    }
    if (message.target !== "") {
      writer.uint32(26).string(message.target);
    }
    if (message.willFinish !== void 0) {
      writer.uint32(32).bool(message.willFinish);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFinalExportRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.step = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.exporter = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.target = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.willFinish = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSetLoaderRequest() {
  return {
    loader: void 0,
    replaces: ""
  };
}
var SetLoaderRequest = {
  encode(message, writer = new Writer()) {
    if (message.loader !== void 0) {
      writer.uint32(10).string(message.loader);
    }
    if (message.replaces !== "") {
      writer.uint32(18).string(message.replaces);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSetLoaderRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.loader = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.replaces = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSetFollowingRequest() {
  return {
    following: void 0,
    replaces: "",
    usedBytes: void 0
  };
}
var SetFollowingRequest = {
  encode(message, writer = new Writer()) {
    if (message.following !== void 0) {
      Following.encode(message.following, writer.uint32(10).fork()).ldelim();
    }
    if (message.replaces !== "") {
      writer.uint32(18).string(message.replaces);
    }
    if (message.usedBytes !== void 0) {
      writer.uint32(24).uint64(message.usedBytes);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSetFollowingRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.following = Following.decode(reader, reader.uint32(), message.following);
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.replaces = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.usedBytes = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseArchiveRequest() {
  return {
    action: "",
    name: "",
    through: void 0
  };
}
var ArchiveRequest = {
  encode(message, writer = new Writer()) {
    if (message.action !== "") {
      writer.uint32(10).string(message.action);
    }
    if (message.name !== "") {
      writer.uint32(18).string(message.name);
    }
    if (message.through !== void 0) {
      writer.uint32(24).uint64(message.through);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseArchiveRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.action = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.name = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.through = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseArchiveReply() {
  return {
    url: "",
    cut: 0,
    atMs: 0,
    keyFile: void 0
  };
}
var ArchiveReply = {
  encode(message, writer = new Writer()) {
    if (message.url !== "") {
      writer.uint32(10).string(message.url);
    }
    if (message.cut !== 0) {
      writer.uint32(16).uint64(message.cut);
    }
    if (message.atMs !== 0) {
      writer.uint32(25).double(message.atMs);
    }
    if (message.keyFile !== void 0) {
      writer.uint32(34).string(message.keyFile);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseArchiveReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.url = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.cut = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 25) {
            break;
          }
          message.atMs = reader.double();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.keyFile = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFlushMark() {
  return {
    id: void 0,
    isOff: void 0
  };
}
var FlushMark = {
  encode(message, writer = new Writer()) {
    if (message.id !== void 0) {
      writer.uint32(8).uint32(message.id);
    }
    if (message.isOff !== void 0) {
      writer.uint32(16).bool(message.isOff);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFlushMark();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isOff = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
var AdminDefinition = {
  name: "Admin",
  fullName: "kv.v1.Admin",
  methods: {
    /**
     * To the active master, or to the node itself: remove a node, alive or dead, and replace its replicas. Replies once
     * the drain has begun. A live data node or standby exits when it has left.
     */
    drain: {
      name: "Drain",
      requestType: DrainRequest,
      requestStream: false,
      responseType: DrainReply,
      responseStream: false,
      options: {}
    },
    /** To the active master: cancel the drain of a node, or let a drained node join again. Replies with the new ring. */
    undoDrain: {
      name: "UndoDrain",
      requestType: MemberRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: move slot 0 to this node. Replies with the new ring, before the slot has moved. */
    switchPrimary: {
      name: "SwitchPrimary",
      requestType: MemberRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master of `kv server --peers`: give all slots to this node, and drain all others at once. */
    keepOnly: {
      name: "KeepOnly",
      requestType: MemberRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: balance the number of slots per data node. Replies with the ring that assigns them. */
    rebalance: {
      name: "Rebalance",
      requestType: RebalanceRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To a data node or standby: the state of its replicas of these slots. */
    copies: {
      name: "Copies",
      requestType: CopiesRequest,
      requestStream: false,
      responseType: CopiesReply,
      responseStream: false,
      options: {}
    },
    /**
     * To the active master: give slots without a complete live replica to a node that may lack acknowledged writes, or
     * salvage the readable part of a corrupt last replica. Replies with the new ring.
     */
    forceOwner: {
      name: "ForceOwner",
      requestType: ForceOwnerRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /**
     * To a master that has halted because the coordinator's ring differs from the nodes': adopt the nodes' ring.
     * To the active master: replace its cluster with that of a node that its status lists in `foreign`.
     */
    acceptRing: {
      name: "AcceptRing",
      requestType: AcceptRingRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To a node of `kv server --peers` whose ZooKeeper has no majority: go on without the machines that are missing. */
    recover: {
      name: "Recover",
      requestType: RecoverRequest,
      requestStream: false,
      responseType: RecoveryPlan,
      responseStream: false,
      options: {}
    },
    /** To the active master: add a user, remove one, or change a user's rights. Replies with the new ring. */
    changeUser: {
      name: "ChangeUser",
      requestType: ChangeUserRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To a node of `kv server --peers`: give the machines a new secret. Replies when none accepts the former one. */
    rotateSecret: {
      name: "RotateSecret",
      requestType: RotateSecretRequest,
      requestStream: false,
      responseType: RotateSecretReply,
      responseStream: false,
      options: {}
    },
    /** To the active master, with TLS: end the transition to TLS. Replies with the ring in which the end has begun. */
    requireTls: {
      name: "RequireTls",
      requestType: RequireTlsRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To any server: the settings with which it runs. */
    settings: {
      name: "Settings",
      requestType: SettingsRequest,
      requestStream: false,
      responseType: ServerSettings,
      responseStream: false,
      options: {}
    },
    /**
     * To the active master: give all later writes higher versions. Clients of a lost cluster may have seen versions above
     * those in its backup, and these must not be issued again.
     */
    raiseVersions: {
      name: "RaiseVersions",
      requestType: RaiseVersionsRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: store a mark in the archive, allow writes again after a final one, or take the archive over. */
    archive: {
      name: "Archive",
      requestType: ArchiveRequest,
      requestStream: false,
      responseType: ArchiveReply,
      responseStream: false,
      options: {}
    },
    /** To the active master, from a front end that is about to flush: first take a cut, and then name it "before-flush". */
    markFlush: {
      name: "MarkFlush",
      requestType: FlushMark,
      requestStream: false,
      responseType: FlushMark,
      responseStream: false,
      options: {}
    },
    /** To the active master: bound the cluster's data, or say what happens at that bound. */
    setMaxmemory: {
      name: "SetMaxmemory",
      requestType: SetMaxmemoryRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: choose the keyspace notifications of all front ends. */
    setKeyspaceEvents: {
      name: "SetKeyspaceEvents",
      requestType: SetKeyspaceEventsRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: begin or end following a Redis, or fence off the last writer. */
    setFollowing: {
      name: "SetFollowing",
      requestType: SetFollowingRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: take over the load of a new cluster, or end it. */
    setLoader: {
      name: "SetLoader",
      requestType: SetLoaderRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: seal the cluster for `kv export --final`, or unseal it. */
    stepFinalExport: {
      name: "StepFinalExport",
      requestType: FinalExportRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    },
    /** To the active master: replies with the ring, once the coordinator has confirmed that there is no later one. */
    confirmRing: {
      name: "ConfirmRing",
      requestType: ConfirmRingRequest,
      requestStream: false,
      responseType: Ring,
      responseStream: false,
      options: {}
    }
  }
};

// proto/gen/kv/v1/databases.ts
function createBaseIndexesRequest() {
  return {};
}
var IndexesRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseIndexesRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseIndexesReply() {
  return {
    catalog: EMPTY_BYTES,
    lsn: 0
  };
}
var IndexesReply = {
  encode(message, writer = new Writer()) {
    if (message.catalog.length !== 0) {
      writer.uint32(10).bytes(message.catalog);
    }
    if (message.lsn !== 0) {
      writer.uint32(16).uint64(message.lsn);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseIndexesReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.catalog = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.lsn = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSearchRequest() {
  return {
    slots: [],
    question: "",
    ticket: 0
  };
}
var SearchRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.question !== "") {
      writer.uint32(18).string(message.question);
    }
    if (message.ticket !== 0) {
      writer.uint32(24).uint64(message.ticket);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSearchRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.question = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.ticket = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSearchReply() {
  return {
    answer: EMPTY_BYTES,
    ticket: 0
  };
}
var SearchReply = {
  encode(message, writer = new Writer()) {
    if (message.answer.length !== 0) {
      writer.uint32(10).bytes(message.answer);
    }
    if (message.ticket !== 0) {
      writer.uint32(16).uint64(message.ticket);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSearchReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.answer = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.ticket = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCursorRequest() {
  return {
    id: 0,
    step: void 0
  };
}
var CursorRequest = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint32(message.id);
    }
    switch (message.step?.$case) {
      case "open":
        OpenCursor.encode(message.step.open, writer.uint32(18).fork()).ldelim();
        break;
      case "fill":
        FillCursor.encode(message.step.fill, writer.uint32(26).fork()).ldelim();
        break;
      case "read":
        ReadCursor.encode(message.step.read, writer.uint32(34).fork()).ldelim();
        break;
      case "advance":
        AdvanceCursor.encode(message.step.advance, writer.uint32(42).fork()).ldelim();
        break;
      case "close":
        CloseCursor.encode(message.step.close, writer.uint32(50).fork()).ldelim();
        break;
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCursorRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.step = {
            $case: "open",
            open: OpenCursor.decode(reader, reader.uint32(), message.step?.$case === "open" ? message.step.open : void 0)
          };
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.step = {
            $case: "fill",
            fill: FillCursor.decode(reader, reader.uint32(), message.step?.$case === "fill" ? message.step.fill : void 0)
          };
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.step = {
            $case: "read",
            read: ReadCursor.decode(reader, reader.uint32(), message.step?.$case === "read" ? message.step.read : void 0)
          };
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.step = {
            $case: "advance",
            advance: AdvanceCursor.decode(reader, reader.uint32(), message.step?.$case === "advance" ? message.step.advance : void 0)
          };
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.step = {
            $case: "close",
            close: CloseCursor.decode(reader, reader.uint32(), message.step?.$case === "close" ? message.step.close : void 0)
          };
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseOpenCursor() {
  return {
    index: "",
    bytes: 0,
    total: 0,
    pageRows: 0,
    idleMs: 0
  };
}
var OpenCursor = {
  encode(message, writer = new Writer()) {
    if (message.index !== "") {
      writer.uint32(10).string(message.index);
    }
    if (message.bytes !== 0) {
      writer.uint32(16).uint64(message.bytes);
    }
    if (message.total !== 0) {
      writer.uint32(24).uint64(message.total);
    }
    if (message.pageRows !== 0) {
      writer.uint32(32).uint32(message.pageRows);
    }
    if (message.idleMs !== 0) {
      writer.uint32(40).uint32(message.idleMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseOpenCursor();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.index = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.total = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.pageRows = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.idleMs = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFillCursor() {
  return {
    offset: 0,
    piece: EMPTY_BYTES
  };
}
var FillCursor = {
  encode(message, writer = new Writer()) {
    if (message.offset !== 0) {
      writer.uint32(8).uint64(message.offset);
    }
    if (message.piece.length !== 0) {
      writer.uint32(18).bytes(message.piece);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFillCursor();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.offset = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.piece = reader.bytes();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseReadCursor() {
  return {
    reader: 0,
    pageRows: 0,
    bytes: 0,
    rows: 0
  };
}
var ReadCursor = {
  encode(message, writer = new Writer()) {
    if (message.reader !== 0) {
      writer.uint32(8).uint64(message.reader);
    }
    if (message.pageRows !== 0) {
      writer.uint32(16).uint32(message.pageRows);
    }
    if (message.bytes !== 0) {
      writer.uint32(24).uint64(message.bytes);
    }
    if (message.rows !== 0) {
      writer.uint32(32).uint32(message.rows);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseReadCursor();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.reader = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.pageRows = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.rows = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseAdvanceCursor() {
  return {
    reader: 0,
    bytes: 0
  };
}
var AdvanceCursor = {
  encode(message, writer = new Writer()) {
    if (message.reader !== 0) {
      writer.uint32(8).uint64(message.reader);
    }
    if (message.bytes !== 0) {
      writer.uint32(16).uint64(message.bytes);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAdvanceCursor();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.reader = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.bytes = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCloseCursor() {
  return {};
}
var CloseCursor = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCloseCursor();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCursorReply() {
  return {
    id: 0,
    piece: void 0
  };
}
var CursorReply = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint32(message.id);
    }
    if (message.piece !== void 0) {
      CursorPiece.encode(message.piece, writer.uint32(18).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCursorReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.piece = CursorPiece.decode(reader, reader.uint32(), message.piece);
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseCursorPiece() {
  return {
    bytes: EMPTY_BYTES,
    rows: 0,
    endsPage: false,
    endsCursor: false,
    total: 0
  };
}
var CursorPiece = {
  encode(message, writer = new Writer()) {
    if (message.bytes.length !== 0) {
      writer.uint32(10).bytes(message.bytes);
    }
    if (message.rows !== 0) {
      writer.uint32(16).uint32(message.rows);
    }
    if (message.endsPage !== false) {
      writer.uint32(24).bool(message.endsPage);
    }
    if (message.endsCursor !== false) {
      writer.uint32(32).bool(message.endsCursor);
    }
    if (message.total !== 0) {
      writer.uint32(40).uint64(message.total);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseCursorPiece();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.bytes = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.rows = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.endsPage = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.endsCursor = reader.bool();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.total = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePauseExpiryRequest() {
  return {
    durationMs: 0,
    holdsReads: void 0
  };
}
var PauseExpiryRequest = {
  encode(message, writer = new Writer()) {
    if (message.durationMs !== 0) {
      writer.uint32(8).uint64(message.durationMs);
    }
    if (message.holdsReads !== void 0) {
      writer.uint32(16).bool(message.holdsReads);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePauseExpiryRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.durationMs = reader.uint64();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.holdsReads = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLoggedChange() {
  return {
    change: "",
    isUncertain: false
  };
}
var LoggedChange = {
  encode(message, writer = new Writer()) {
    if (message.change !== "") {
      writer.uint32(10).string(message.change);
    }
    if (message.isUncertain !== false) {
      writer.uint32(16).bool(message.isUncertain);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLoggedChange();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.change = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.isUncertain = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseLogChangeReply() {
  return {};
}
var LogChangeReply = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseLogChangeReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePortRulesRequest() {
  return {};
}
var PortRulesRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePortRulesRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBasePortRules() {
  return {
    renamedCommands: [],
    pause: 0,
    parameters: ""
  };
}
var PortRules = {
  encode(message, writer = new Writer()) {
    for (const v of message.renamedCommands) {
      writer.uint32(10).string(v);
    }
    if (message.pause !== 0) {
      writer.uint32(16).int32(message.pause);
    }
    if (message.parameters !== "") {
      writer.uint32(26).string(message.parameters);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBasePortRules();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.renamedCommands.push(reader.string());
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.pause = reader.int32();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.parameters = reader.string();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseResumeExpiryRequest() {
  return {};
}
var ResumeExpiryRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseResumeExpiryRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseExpiryReply() {
  return {};
}
var ExpiryReply = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseExpiryReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseKillScriptsRequest() {
  return {};
}
var KillScriptsRequest = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseKillScriptsRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseKillScriptsReply() {
  return { killed: 0 };
}
var KillScriptsReply = {
  encode(message, writer = new Writer()) {
    if (message.killed !== 0) {
      writer.uint32(8).uint32(message.killed);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseKillScriptsReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.killed = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseScanRequest() {
  return {
    slots: [],
    position: 0,
    db: 0,
    count: 0,
    pattern: void 0,
    type: void 0,
    minBytes: void 0
  };
}
var ScanRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.position !== 0) {
      writer.uint32(16).uint32(message.position);
    }
    if (message.db !== 0) {
      writer.uint32(24).uint32(message.db);
    }
    if (message.count !== 0) {
      writer.uint32(32).uint32(message.count);
    }
    if (message.pattern !== void 0) {
      writer.uint32(42).bytes(message.pattern);
    }
    if (message.type !== void 0) {
      writer.uint32(50).string(message.type);
    }
    if (message.minBytes !== void 0) {
      writer.uint32(64).uint64(message.minBytes);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseScanRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.position = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.count = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.pattern = reader.bytes();
          continue;
        }
        case 6: {
          if (tag !== 50) {
            break;
          }
          message.type = reader.string();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.minBytes = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseScanReply() {
  return {
    keys: [],
    visited: 0,
    slotsDone: 0,
    position: 0
  };
}
var ScanReply = {
  encode(message, writer = new Writer()) {
    for (const v of message.keys) {
      writer.uint32(10).bytes(v);
    }
    if (message.visited !== 0) {
      writer.uint32(16).uint32(message.visited);
    }
    if (message.slotsDone !== 0) {
      writer.uint32(24).uint32(message.slotsDone);
    }
    if (message.position !== 0) {
      writer.uint32(32).uint32(message.position);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseScanReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.keys.push(reader.bytes());
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.visited = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.slotsDone = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.position = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSizesRequest() {
  return {
    slots: [],
    estimate: false,
    flush: false,
    db: void 0,
    withoutSessions: void 0
  };
}
var SizesRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.estimate !== false) {
      writer.uint32(16).bool(message.estimate);
    }
    if (message.flush !== false) {
      writer.uint32(24).bool(message.flush);
    }
    if (message.db !== void 0) {
      writer.uint32(32).uint32(message.db);
    }
    if (message.withoutSessions !== void 0) {
      writer.uint32(40).bool(message.withoutSessions);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSizesRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.estimate = reader.bool();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.flush = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.withoutSessions = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseSizesReply() {
  return {
    keys: [],
    expiring: [],
    ttlSumsMs: [],
    expiringHashes: [],
    slotsDone: 0,
    highDatabases: []
  };
}
var SizesReply = {
  encode(message, writer = new Writer()) {
    if (message.keys.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.keys) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.expiring.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.expiring) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.ttlSumsMs.length !== 0) {
      writer.uint32(34).fork();
      for (const v of message.ttlSumsMs) {
        writer.double(v);
      }
      writer.ldelim();
    }
    if (message.expiringHashes.length !== 0) {
      writer.uint32(42).fork();
      for (const v of message.expiringHashes) {
        writer.double(v);
      }
      writer.ldelim();
    }
    if (message.slotsDone !== 0) {
      writer.uint32(24).uint32(message.slotsDone);
    }
    if (message.highDatabases.length !== 0) {
      writer.uint32(50).fork();
      for (const v of message.highDatabases) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseSizesReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.keys.push(reader.uint64());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.keys.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.expiring.push(reader.uint64());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.expiring.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 4: {
          if (tag === 33) {
            reader.countElement();
            message.ttlSumsMs.push(reader.double());
            continue;
          }
          if (tag === 34) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.ttlSumsMs.push(reader.double());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 5: {
          if (tag === 41) {
            reader.countElement();
            message.expiringHashes.push(reader.double());
            continue;
          }
          if (tag === 42) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.expiringHashes.push(reader.double());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.slotsDone = reader.uint32();
          continue;
        }
        case 6: {
          if (tag === 48) {
            reader.countElement();
            message.highDatabases.push(reader.uint32());
            continue;
          }
          if (tag === 50) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.highDatabases.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseUsageRequest() {
  return { withRunningTimes: void 0 };
}
var UsageRequest = {
  encode(message, writer = new Writer()) {
    if (message.withRunningTimes !== void 0) {
      writer.uint32(8).bool(message.withRunningTimes);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUsageRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.withRunningTimes = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseRunningTime() {
  return {
    command: "",
    runs: 0,
    microseconds: 0
  };
}
var RunningTime = {
  encode(message, writer = new Writer()) {
    if (message.command !== "") {
      writer.uint32(10).string(message.command);
    }
    if (message.runs !== 0) {
      writer.uint32(16).uint64(message.runs);
    }
    if (message.microseconds !== 0) {
      writer.uint32(24).uint64(message.microseconds);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseRunningTime();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.command = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.runs = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.microseconds = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseUsageReply() {
  return {
    slots: [],
    bytes: [],
    unsweptBytes: [],
    isExhausted: false,
    isDiskFull: false,
    evictedKeys: 0,
    expiredKeys: 0,
    expiredFields: void 0,
    runningTimes: [],
    ringVersion: 0
  };
}
var UsageReply = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.bytes.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.bytes) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.unsweptBytes.length !== 0) {
      writer.uint32(106).fork();
      for (const v of message.unsweptBytes) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.isExhausted !== false) {
      writer.uint32(24).bool(message.isExhausted);
    }
    if (message.isDiskFull !== false) {
      writer.uint32(88).bool(message.isDiskFull);
    }
    if (message.evictedKeys !== 0) {
      writer.uint32(32).uint64(message.evictedKeys);
    }
    if (message.expiredKeys !== 0) {
      writer.uint32(80).uint64(message.expiredKeys);
    }
    if (message.expiredFields !== void 0) {
      writer.uint32(96).uint64(message.expiredFields);
    }
    for (const v of message.runningTimes) {
      RunningTime.encode(v, writer.uint32(114).fork()).ldelim();
    }
    if (message.ringVersion !== 0) {
      writer.uint32(40).uint64(message.ringVersion);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseUsageReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.bytes.push(reader.uint64());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.bytes.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 13: {
          if (tag === 104) {
            reader.countElement();
            message.unsweptBytes.push(reader.uint64());
            continue;
          }
          if (tag === 106) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.unsweptBytes.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.isExhausted = reader.bool();
          continue;
        }
        case 11: {
          if (tag !== 88) {
            break;
          }
          message.isDiskFull = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.evictedKeys = reader.uint64();
          continue;
        }
        case 10: {
          if (tag !== 80) {
            break;
          }
          message.expiredKeys = reader.uint64();
          continue;
        }
        case 12: {
          if (tag !== 96) {
            break;
          }
          message.expiredFields = reader.uint64();
          continue;
        }
        case 14: {
          if (tag !== 114) {
            break;
          }
          reader.countElement();
          message.runningTimes.push(RunningTime.decode(reader, reader.uint32()));
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.ringVersion = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseBrowseRequest() {
  return {
    slots: [],
    db: 0,
    prefix: EMPTY_BYTES,
    from: EMPTY_BYTES,
    separators: EMPTY_BYTES,
    limit: 0,
    values: false,
    takesPartialCopy: void 0,
    withoutSessions: void 0
  };
}
var BrowseRequest = {
  encode(message, writer = new Writer()) {
    if (message.slots.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.db !== 0) {
      writer.uint32(16).uint32(message.db);
    }
    if (message.prefix.length !== 0) {
      writer.uint32(26).bytes(message.prefix);
    }
    if (message.from.length !== 0) {
      writer.uint32(34).bytes(message.from);
    }
    if (message.separators.length !== 0) {
      writer.uint32(42).bytes(message.separators);
    }
    if (message.limit !== 0) {
      writer.uint32(48).uint32(message.limit);
    }
    if (message.values !== false) {
      writer.uint32(56).bool(message.values);
    }
    if (message.takesPartialCopy !== void 0) {
      writer.uint32(64).bool(message.takesPartialCopy);
    }
    if (message.withoutSessions !== void 0) {
      writer.uint32(72).bool(message.withoutSessions);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseBrowseRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.prefix = reader.bytes();
          continue;
        }
        case 4: {
          if (tag !== 34) {
            break;
          }
          message.from = reader.bytes();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          message.separators = reader.bytes();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.limit = reader.uint32();
          continue;
        }
        case 7: {
          if (tag !== 56) {
            break;
          }
          message.values = reader.bool();
          continue;
        }
        case 8: {
          if (tag !== 64) {
            break;
          }
          message.takesPartialCopy = reader.bool();
          continue;
        }
        case 9: {
          if (tag !== 72) {
            break;
          }
          message.withoutSessions = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseDescribeRequest() {
  return {
    db: 0,
    key: EMPTY_BYTES,
    value: false,
    knownVersion: 0,
    takesPartialCopy: void 0,
    withoutSessions: void 0
  };
}
var DescribeRequest = {
  encode(message, writer = new Writer()) {
    if (message.db !== 0) {
      writer.uint32(8).uint32(message.db);
    }
    if (message.key.length !== 0) {
      writer.uint32(18).bytes(message.key);
    }
    if (message.value !== false) {
      writer.uint32(24).bool(message.value);
    }
    if (message.knownVersion !== 0) {
      writer.uint32(32).uint64(message.knownVersion);
    }
    if (message.takesPartialCopy !== void 0) {
      writer.uint32(40).bool(message.takesPartialCopy);
    }
    if (message.withoutSessions !== void 0) {
      writer.uint32(48).bool(message.withoutSessions);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseDescribeRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.db = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.value = reader.bool();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.knownVersion = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.takesPartialCopy = reader.bool();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.withoutSessions = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseBrowseReply() {
  return {
    entries: [],
    next: EMPTY_BYTES,
    refused: []
  };
}
var BrowseReply = {
  encode(message, writer = new Writer()) {
    for (const v of message.entries) {
      BrowsedEntry.encode(v, writer.uint32(10).fork()).ldelim();
    }
    if (message.next.length !== 0) {
      writer.uint32(18).bytes(message.next);
    }
    for (const v of message.refused) {
      ErrorDetail.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseBrowseReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.entries.push(BrowsedEntry.decode(reader, reader.uint32()));
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.next = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.refused.push(ErrorDetail.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseBrowsedEntry() {
  return {
    key: EMPTY_BYTES,
    keys: 0,
    type: "",
    version: 0,
    ttlMs: 0,
    bytes: 0,
    value: EMPTY_BYTES
  };
}
var BrowsedEntry = {
  encode(message, writer = new Writer()) {
    if (message.key.length !== 0) {
      writer.uint32(10).bytes(message.key);
    }
    if (message.keys !== 0) {
      writer.uint32(16).uint64(message.keys);
    }
    if (message.type !== "") {
      writer.uint32(26).string(message.type);
    }
    if (message.version !== 0) {
      writer.uint32(32).uint64(message.version);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(40).uint64(message.ttlMs);
    }
    if (message.bytes !== 0) {
      writer.uint32(48).uint32(message.bytes);
    }
    if (message.value.length !== 0) {
      writer.uint32(58).bytes(message.value);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseBrowsedEntry();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 2: {
          if (tag !== 16) {
            break;
          }
          message.keys = reader.uint64();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.type = reader.string();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.version = reader.uint64();
          continue;
        }
        case 5: {
          if (tag !== 40) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
        case 6: {
          if (tag !== 48) {
            break;
          }
          message.bytes = reader.uint32();
          continue;
        }
        case 7: {
          if (tag !== 58) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFillRequest() {
  return { rows: [] };
}
var FillRequest = {
  encode(message, writer = new Writer()) {
    for (const v of message.rows) {
      FilledRow.encode(v, writer.uint32(10).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFillRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          reader.countElement();
          message.rows.push(FilledRow.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFilledRow() {
  return {
    space: 0,
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    ttlMs: 0
  };
}
var FilledRow = {
  encode(message, writer = new Writer()) {
    if (message.space !== 0) {
      writer.uint32(8).uint32(message.space);
    }
    if (message.key.length !== 0) {
      writer.uint32(18).bytes(message.key);
    }
    if (message.value.length !== 0) {
      writer.uint32(26).bytes(message.value);
    }
    if (message.ttlMs !== 0) {
      writer.uint32(32).uint64(message.ttlMs);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFilledRow();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.space = reader.uint32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.key = reader.bytes();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.ttlMs = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseFillReply() {
  return { written: 0 };
}
var FillReply = {
  encode(message, writer = new Writer()) {
    if (message.written !== 0) {
      writer.uint32(8).uint32(message.written);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseFillReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.written = reader.uint32();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseHoldRequest() {
  return {
    id: 0,
    slots: [],
    holdMs: 0,
    isPatient: void 0
  };
}
var HoldRequest = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint64(message.id);
    }
    if (message.slots.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.slots) {
        writer.uint32(v);
      }
      writer.ldelim();
    }
    if (message.holdMs !== 0) {
      writer.uint32(24).uint32(message.holdMs);
    }
    if (message.isPatient !== void 0) {
      writer.uint32(32).bool(message.isPatient);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseHoldRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint64();
          continue;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.slots.push(reader.uint32());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.slots.push(reader.uint32());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag !== 24) {
            break;
          }
          message.holdMs = reader.uint32();
          continue;
        }
        case 4: {
          if (tag !== 32) {
            break;
          }
          message.isPatient = reader.bool();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseHoldReply() {
  return {};
}
var HoldReply = {
  encode(_, writer = new Writer()) {
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseHoldReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseReleaseRequest() {
  return { id: 0 };
}
var ReleaseRequest = {
  encode(message, writer = new Writer()) {
    if (message.id !== 0) {
      writer.uint32(8).uint64(message.id);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseReleaseRequest();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.id = reader.uint64();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
function createBaseReleaseReply() {
  return {
    epochs: [],
    lsns: [],
    offsetsMs: [],
    wallMs: void 0,
    slots: []
  };
}
var ReleaseReply = {
  encode(message, writer = new Writer()) {
    if (message.epochs.length !== 0) {
      writer.uint32(10).fork();
      for (const v of message.epochs) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.lsns.length !== 0) {
      writer.uint32(18).fork();
      for (const v of message.lsns) {
        writer.uint64(v);
      }
      writer.ldelim();
    }
    if (message.offsetsMs.length !== 0) {
      writer.uint32(26).fork();
      for (const v of message.offsetsMs) {
        writer.double(v);
      }
      writer.ldelim();
    }
    if (message.wallMs !== void 0) {
      writer.uint32(33).double(message.wallMs);
    }
    for (const v of message.slots) {
      SlotCut.encode(v, writer.uint32(42).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseReleaseReply();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag === 8) {
            reader.countElement();
            message.epochs.push(reader.uint64());
            continue;
          }
          if (tag === 10) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.epochs.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 2: {
          if (tag === 16) {
            reader.countElement();
            message.lsns.push(reader.uint64());
            continue;
          }
          if (tag === 18) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.lsns.push(reader.uint64());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 3: {
          if (tag === 25) {
            reader.countElement();
            message.offsetsMs.push(reader.double());
            continue;
          }
          if (tag === 26) {
            const end22 = reader.uint32() + reader.pos;
            while (reader.pos < end22) {
              reader.countElement();
              message.offsetsMs.push(reader.double());
            }
            reader.expectEnd(end22);
            continue;
          }
          break;
        }
        case 4: {
          if (tag !== 33) {
            break;
          }
          message.wallMs = reader.double();
          continue;
        }
        case 5: {
          if (tag !== 42) {
            break;
          }
          reader.countElement();
          message.slots.push(SlotCut.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};
var DatabasesDefinition = {
  name: "Databases",
  fullName: "kv.v1.Databases",
  methods: {
    /** One page of keys. It leaves out expired keys, and those that the caller may not read. */
    scan: {
      name: "Scan",
      requestType: ScanRequest,
      requestStream: false,
      responseType: ScanReply,
      responseStream: false,
      options: {}
    },
    /** Counts keys, including expired ones that are not deleted yet. It needs the right to read all keys. */
    sizes: {
      name: "Sizes",
      requestType: SizesRequest,
      requestStream: false,
      responseType: SizesReply,
      responseStream: false,
      options: {}
    },
    /** What counts against maxmemory, in the slots that this node owns. */
    usage: {
      name: "Usage",
      requestType: UsageRequest,
      requestStream: false,
      responseType: UsageReply,
      responseStream: false,
      options: {}
    },
    /**
     * One page of the keys below a prefix, in byte order, like KV.List. It leaves out the keys that the caller may not
     * read, and is FORBIDDEN if that is all of the prefix.
     */
    browse: {
      name: "Browse",
      requestType: BrowseRequest,
      requestStream: false,
      responseType: BrowseReply,
      responseStream: false,
      options: {}
    },
    /** One key of any type. The reply has no entry if it does not exist. Send it to the owner of the key's slot. */
    describe: {
      name: "Describe",
      requestType: DescribeRequest,
      requestStream: false,
      responseType: BrowseReply,
      responseStream: false,
      options: {}
    },
    /** Atomically writes those of the rows that do not exist. Send it to the owner of the first row's slot. */
    fill: {
      name: "Fill",
      requestType: FillRequest,
      requestStream: false,
      responseType: FillReply,
      responseStream: false,
      options: {}
    },
    /**
     * Holds the writes of slots, and replies when their logs have committed and their transactions have reached all other
     * slots. It needs the right to read all keys. A node takes one hold at a time, for a quarter of the time at most.
     */
    hold: {
      name: "Hold",
      requestType: HoldRequest,
      requestStream: false,
      responseType: HoldReply,
      responseStream: false,
      options: {}
    },
    /** Notes the slots' positions, which Release will return. The hold goes on. */
    noteCut: {
      name: "NoteCut",
      requestType: ReleaseRequest,
      requestStream: false,
      responseType: HoldReply,
      responseStream: false,
      options: {}
    },
    /** Ends a hold. Fails unless the node has served and held all its slots since it replied to Hold. */
    release: {
      name: "Release",
      requestType: ReleaseRequest,
      requestStream: false,
      responseType: ReleaseReply,
      responseStream: false,
      options: {}
    },
    /** Ends the long scripts at this node that have not committed: the caller's own, or all for an admin. */
    killScripts: {
      name: "KillScripts",
      requestType: KillScriptsRequest,
      requestStream: false,
      responseType: KillScriptsReply,
      responseStream: false,
      options: {}
    },
    /** For CLIENT PAUSE: the node stops its search for expired keys and fields. A further call never shortens the pause. */
    pauseExpiry: {
      name: "PauseExpiry",
      requestType: PauseExpiryRequest,
      requestStream: false,
      responseType: ExpiryReply,
      responseStream: false,
      options: {}
    },
    /** Ends that pause early. */
    resumeExpiry: {
      name: "ResumeExpiry",
      requestType: ResumeExpiryRequest,
      requestStream: false,
      responseType: ExpiryReply,
      responseStream: false,
      options: {}
    },
    /** For `kv call`, which runs a front end of its own: what the Redis ports allow. Any node answers. From ring level 10. */
    getPortRules: {
      name: "GetPortRules",
      requestType: PortRulesRequest,
      requestStream: false,
      responseType: PortRules,
      responseStream: false,
      options: {}
    },
    /** For `kv call` too: writes a change that the caller has made, such as a flush, into this node's audit log. */
    logChange: {
      name: "LogChange",
      requestType: LoggedChange,
      requestStream: false,
      responseType: LogChangeReply,
      responseStream: false,
      options: {}
    },
    /** The definitions of the search indexes. Send it to the owner of the slot that has their row. */
    indexes: {
      name: "Indexes",
      requestType: IndexesRequest,
      requestStream: false,
      responseType: IndexesReply,
      responseStream: false,
      options: {}
    },
    /** One phase of a search, in all of these slots. It leaves out the keys that the caller may not read. */
    search: {
      name: "Search",
      requestType: SearchRequest,
      requestStream: false,
      responseType: SearchReply,
      responseStream: false,
      options: {}
    },
    /** One step on a cursor of FT.AGGREGATE that this node keeps for the caller. It can be repeated. */
    cursor: {
      name: "Cursor",
      requestType: CursorRequest,
      requestStream: false,
      responseType: CursorReply,
      responseStream: false,
      options: {}
    }
  }
};

// core/rpc/messages.ts
var REQUEST_ELEMENTS_MAX = 1e5;
var kv = methodsOf(KVDefinition);
var routing = methodsOf(RoutingDefinition);
var databases = methodsOf(DatabasesDefinition);
var admin = methodsOf(AdminDefinition);
function methodsOf(service, elementsMax = REQUEST_ELEMENTS_MAX) {
  const methods = Object.entries(service.methods).map(([key, definition]) => {
    const { requestType: request, responseType: reply } = definition;
    const method = {
      path: `/${service.fullName}/${definition.name}`,
      requestStream: definition.requestStream,
      encodeRequest: (message) => request.encode(message).finish(),
      decodeRequest: (bytes) => request.decode(new Reader(bytes, elementsMax)),
      encodeReply: (message) => reply.encode(message).finish(),
      decodeReply: (bytes) => reply.decode(bytes)
    };
    return [key, method];
  });
  return Object.fromEntries(methods);
}
var OPEN_TIMEOUT_MS = 2e3;
var TLS_HANDSHAKE_TIMEOUT_MS = 1e4;
var MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
var WINDOW_BYTES = 1 << 20;
function encodeMessage(encode, message) {
  const bytes = encode(message);
  if (bytes.length <= MESSAGE_BYTES_MAX) return bytes;
  const problem = `a message of ${bytes.length} bytes is over the limit of ${MESSAGE_BYTES_MAX}`;
  throw new KvError("too-large", `${problem}; send less at once`);
}
function asBuffer(bytes) {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
function asBytes(buffer) {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}

// core/client/arguments.ts
var MESSAGE_OVERHEAD_BYTES = 1024;
function checkSizes(key, value, what = "the key with its value") {
  if (key.length === 0) throw new KvError("invalid", "the key is empty: a key has at least 1 byte");
  const bytes = key.length + value.length;
  const bytesMax = MESSAGE_BYTES_MAX - MESSAGE_OVERHEAD_BYTES;
  if (bytes <= bytesMax) return;
  const message = `${what} has ${bytes} bytes: at most ${bytesMax} are allowed`;
  throw new KvError("too-large", message);
}
function bytesOf(data) {
  if (typeof data === "string") return bytesFromText(data);
  if (ArrayBuffer.isView(data) && data.BYTES_PER_ELEMENT === 1) return copyOf(data);
  throw new KvError("invalid", "a key or value must be a string or a Uint8Array");
}
function checkedTtlMs(ttlMs) {
  if (ttlMs === void 0) return 0;
  if (ttlMs > 0 && ttlMs <= TTL_MS_MAX) return Math.ceil(ttlMs);
  throw new KvError("invalid", `ttlMs ${ttlMs} is not a number of milliseconds above 0, up to 100 years`);
}
function checkSessionTtl(ttlMs) {
  if (ttlMs === void 0 || ttlMs > 0 && ttlMs <= SESSION_TTL_MS_MAX) return;
  throw new KvError("invalid", `a session's TTL must be above 0 and at most a day, and ${ttlMs} ms is not`);
}
function checkedDatabase(db) {
  if (db === db >>> 0) return db;
  throw new KvError("invalid", `${db} is not the number of a database`);
}

// core/client/bulk.ts
var BATCH_KEYS = 256;
var ABORT_GRACE_MS = 500;
var PartialFailure = class extends KvError {
  count;
  failure;
  constructor(count2, failure, message) {
    super("outcome-unknown", message, failure.fields, { cause: failure });
    this.count = count2;
    this.failure = failure;
  }
};
var Tally = class {
  applied = 0;
  #unknown = 0;
  /** Waits for all writes, and then rejects if one of them failed. */
  async add(writes) {
    for (const each of await Promise.allSettled(writes)) {
      if (each.status === "rejected") {
        if (each.reason instanceof KvError && each.reason.code === "outcome-unknown") this.#unknown++;
      } else if (each.value.outcome !== "not-found" && each.value.outcome !== "condition-failed") {
        this.applied++;
      }
    }
    return await Promise.all(writes);
  }
  /**
   * Returns the error for the whole call: a `PartialFailure` if a write has or may have taken effect, and otherwise
   * `error` itself.
   */
  failure(error, verb) {
    if (!(error instanceof KvError) || this.applied + this.#unknown === 0) return error;
    const keys = `${this.applied} ${this.applied === 1 ? "key" : "keys"}`;
    const more = this.#unknown === 0 ? "" : ` and possibly ${this.#unknown} more`;
    return new PartialFailure(this.applied, error, `stopped after ${verb} ${keys}${more}: ${error.message}`);
  }
};
async function writeAll(writes, verb) {
  const tally = new Tally();
  try {
    return await tally.add(writes);
  } catch (error) {
    throw tally.failure(error, verb);
  }
}
async function deleteAll(entries, deleteKey, clock, signal) {
  const tally = new Tally();
  const inFlight = new AbortController();
  let cancelGrace = () => {
  };
  const unsubscribe = onAbort(signal, () => {
    cancelGrace = clock.after(ABORT_GRACE_MS, () => inFlight.abort());
  });
  const batch = [];
  const flush = () => {
    signal.throwIfAborted();
    return tally.add(batch.splice(0).map((key) => deleteKey(key, inFlight.signal)));
  };
  try {
    for await (const { key } of entries) {
      if (batch.push(key) === BATCH_KEYS) await flush();
    }
    await flush();
    return tally.applied;
  } catch (error) {
    throw tally.failure(error, "deleting");
  } finally {
    unsubscribe();
    cancelGrace();
  }
}

// core/platform/spaces.ts
var DATABASES_MAX = 65536;
var LOW_DATABASES = 16;
var ALL_LOW_DATABASES = [...Array(LOW_DATABASES).keys()];
var HIGH_CODE = 31;
var CODES = 32;
var SPACES_END = DATABASES_MAX + HIGH_CODE;
var SPACE_NUMBER_MAX = DATABASES_MAX - 1 + CODES - LOW_DATABASES;
function isDatabase(space) {
  return space < DATABASES_MAX;
}
function isHighDatabase(space) {
  return space >= LOW_DATABASES && space < DATABASES_MAX;
}
function spaceCode(space) {
  if (space < LOW_DATABASES) return space;
  return space < DATABASES_MAX ? HIGH_CODE : space - DATABASES_MAX;
}
function spaceWithCode(code) {
  return code < LOW_DATABASES ? code : DATABASES_MAX + code;
}
function spaceNumber(space) {
  return isHighDatabase(space) ? space + CODES - LOW_DATABASES : spaceCode(space);
}
function spaceWithNumber(number) {
  if (number > SPACE_NUMBER_MAX) return spaceWithCode(HIGH_CODE);
  return number < CODES ? spaceWithCode(number) : number - CODES + LOW_DATABASES;
}

// core/ring/databases.ts
function databasesOf(ring) {
  return ring?.databases ?? LOW_DATABASES;
}
function databaseFault(ring, db) {
  const databases2 = databasesOf(ring);
  return db < databases2 ? void 0 : new KvError("invalid", lacksDatabaseText(databases2, db));
}
function lacksDatabaseText(databases2, db) {
  return `kv has databases 0 to ${databases2 - 1}, and no database ${db}: restart a server with --databases ${db + 1} or more`;
}

// core/ring/features.ts
var OLDEST_LEVEL = 9;
function hasNativeDatabases({ level }) {
  return level >= 10;
}
function hasCoordination({ level }) {
  return level >= 10;
}

// core/client/level.ts
function checkLevel(ring, what) {
  if (!hasCoordination(ring)) throw tooOld(ring, what);
}
function databaseObstacle(ring, db) {
  if (db === 0) return void 0;
  return hasNativeDatabases(ring) ? databaseFault(ring, db) : tooOld(ring, `the use of database ${db}`);
}
function tooOld(ring, what) {
  return new KvError("refused", `${what} needs kv 0.10 on all servers, and the ring is at level ${ring.level}: finish the upgrade. Nothing was done`);
}

// core/platform/number_map.ts
var CELLS_MIN = 8;
var NumberMap = class {
  /**
   * The hash table: pairs of a key and its value, which is undefined in a free cell. The number of pairs is a power of
   * two, and at most half are taken.
   */
  #cells = new Array(2 * CELLS_MIN).fill(void 0);
  #size = 0;
  get size() {
    return this.#size;
  }
  get(key) {
    return this.#cells[this.#find(key) + 1];
  }
  /** Sets the key's value, and returns the value that it replaces. */
  set(key, value) {
    const cells = this.#cells;
    const at = this.#find(key);
    const former = cells[at + 1];
    if (former === void 0) this.#size++;
    cells[at] = key;
    cells[at + 1] = value;
    if (4 * this.#size > cells.length) this.#grow();
    return former;
  }
  /** Removes the entry, and returns its value. Later entries close the gap (Knuth, TAOCP vol. 3, 6.4, algorithm R). */
  take(key) {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let gap = this.#find(key);
    const value = cells[gap + 1];
    if (value === void 0) return void 0;
    for (let at = gap + 2 & mask; cells[at + 1] !== void 0; at = at + 2 & mask) {
      if ((at - firstCell(cells[at], mask) & mask) < (at - gap & mask)) continue;
      cells[gap] = cells[at];
      cells[gap + 1] = cells[at + 1];
      gap = at;
    }
    cells[gap + 1] = void 0;
    this.#size--;
    return value;
  }
  /** The entries as they are now, in the order of their keys. */
  entries() {
    return this.#unordered().sort(byKey);
  }
  /** The values, in the order of their keys. */
  values() {
    return this.entries().map((entry) => entry[1]);
  }
  /** The values that pass the test, in the order of their keys. Unlike `values`, it copies and sorts only those. */
  filter(test) {
    return this.#unordered(test).sort(byKey).map((entry) => entry[1]);
  }
  /** The cell of the key, or the free one where it belongs. */
  #find(key) {
    const cells = this.#cells;
    const mask = cells.length - 1;
    let at = firstCell(key, mask);
    while (cells[at + 1] !== void 0 && cells[at] !== key) at = at + 2 & mask;
    return at;
  }
  #unordered(test) {
    const cells = this.#cells;
    const entries = [];
    for (let at = 0, left = this.#size; left > 0; at += 2) {
      const value = cells[at + 1];
      if (value === void 0) continue;
      left--;
      if (test === void 0 || test(value)) entries.push([cells[at], value]);
    }
    return entries;
  }
  #grow() {
    const entries = this.#unordered();
    this.#cells = new Array(2 * this.#cells.length).fill(void 0);
    this.#size = 0;
    for (const [key, value] of entries) this.set(key, value);
  }
};
function byKey(a, b) {
  return a[0] - b[0];
}
function firstCell(key, mask) {
  const mixed = Math.imul(key, 2654435761);
  return (mixed ^ mixed >>> 15) << 1 & mask;
}

// core/ring/hash_slots.ts
var HASH_SLOT_BITS = 14;
var HASH_SLOTS = 1 << HASH_SLOT_BITS;
var CRC_TABLE = Uint16Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc << 1 ^ (crc & 32768 ? 4129 : 0);
  return crc;
});
var last = {
  text: "",
  from: 0,
  hashSlot: 0
};
function tagEndOf(text, from = 0) {
  const open = text.indexOf("{", from);
  if (open < 0) return -1;
  const close = text.indexOf("}", open + 1);
  return close > open + 1 ? close : -1;
}
function hashSlotOf(text, from = 0) {
  if (text === last.text && from === last.from) return last.hashSlot;
  const tagEnd = tagEndOf(text, from);
  const start = tagEnd < 0 ? from : text.indexOf("{", from) + 1;
  const end2 = tagEnd < 0 ? text.length : tagEnd;
  let crc = 0;
  for (let i = start; i < end2; i++) crc = (crc << 8 ^ CRC_TABLE[crc >> 8 ^ byteAt(text, i)]) & 65535;
  last.text = text;
  last.from = from;
  return last.hashSlot = crc & HASH_SLOTS - 1;
}
function shardOfHashSlot(hashSlot, shards) {
  return hashSlot * shards >> HASH_SLOT_BITS;
}

// core/ring/keys.ts
var FNV_OFFSET_BASIS = 2166136261;
var FNV_PRIME = 16777619;
function fnv1a32(bytes) {
  let hash = FNV_OFFSET_BASIS;
  for (let i = 0; i < bytes.length; i++) {
    hash = Math.imul(hash ^ bytes[i], FNV_PRIME);
  }
  return hash >>> 0;
}
function fnv1a32Binary(text, from = 0) {
  let hash = FNV_OFFSET_BASIS;
  for (let i = from, { length } = text; i < length; i++) hash = Math.imul(hash ^ byteAt(text, i), FNV_PRIME);
  return hash >>> 0;
}
function slotOfKey({ msn, hash }, text, from = 0) {
  if (msn === SINGLE_SLOT) return 0;
  if (hash === "crc16") return shardOfHashSlot(hashSlotOf(text, from), msn);
  return slotOf(fnv1a32Binary(text, from), msn);
}
function slotOfBytes(layout, key) {
  return layout.hash === "crc16" ? slotOfKey(layout, readBinary(key)) : slotOf(fnv1a32(key), layout.msn);
}
function slotOf(hash, msn) {
  return (hash >>> 0) % (msn >>> 0) >>> 0;
}
var FIRST_KEY = new Uint8Array(1);
function rangeOf(prefix) {
  const last2 = prefix.findLastIndex((byte) => byte < 255);
  const until = new Uint8Array(prefix.subarray(0, last2 + 1));
  if (last2 >= 0) until[last2]++;
  return {
    from: prefix.length === 0 ? FIRST_KEY : prefix,
    until
  };
}

// core/platform/server_ports.ts
var BETWEEN_MACHINES = {
  callers: "the other machines",
  opened: "with `--peers`, unless `--zk` is given",
  movedBy: "`--port`"
};
var PORTS = {
  redis: {
    number: 6379,
    name: "Redis",
    callers: "Redis clients",
    opened: "unless `--port` is 0",
    movedBy: "`--port`"
  },
  node: {
    number: 9666,
    name: "gRPC",
    callers: "the other machines, `kv` commands, `kv redis` and native clients",
    opened: "always",
    movedBy: "`--port`; standalone also `--addr`"
  },
  master: {
    number: 10666,
    name: "master (gRPC)",
    callers: "the same as at the gRPC port",
    opened: "with `--peers`",
    movedBy: "`--port`"
  },
  zooKeeper: {
    number: 11666,
    name: "ZooKeeper client",
    ...BETWEEN_MACHINES
  },
  quorum: {
    number: 12666,
    name: "ZooKeeper quorum",
    ...BETWEEN_MACHINES
  },
  election: {
    number: 13666,
    name: "ZooKeeper election",
    ...BETWEEN_MACHINES
  }
};
var WRAP = 2e4;
function portBeside(redisPort, kind) {
  const port = redisPort - PORTS.redis.number + PORTS[kind].number;
  return port > 65535 ? port - WRAP : port;
}

// core/platform/address.ts
var FORMS = 'write HOST:PORT, HOST, ":PORT" for 127.0.0.1, or "[IPv6]:PORT"';
var DEFAULT_HOST = "127.0.0.1";
var DEFAULT_PORT = PORTS.node.number;
var ADDRESS_CHARACTERS_MAX = 300;
var PLAIN_SCHEMES = [
  "http",
  "grpc",
  "tcp",
  "dns",
  "kv",
  "zk",
  "zookeeper"
];
var TLS_SCHEMES = [
  "https",
  "grpcs",
  "tls"
];
function parseAddress(text, options = {}) {
  if (text.length > ADDRESS_CHARACTERS_MAX) throw invalid2(text, "is too long");
  const bare = withoutScheme(text.trim(), options);
  if (bare === "") throw invalid2(text, "is empty");
  if (/^\d+$/.test(bare)) return joinAddress({
    host: DEFAULT_HOST,
    port: parsePort(text, bare)
  });
  const hostOnly = bare === "::1" ? "[::1]" : bare;
  const hasPort = hostOnly.includes(":") && !hostOnly.endsWith("]");
  return joinAddress(split(hasPort ? bare : `${hostOnly}:${options.defaultPort ?? DEFAULT_PORT}`, text));
}
function withoutScheme(text, { isEncrypted }) {
  const [prefix = "", scheme = "tcp"] = /^([a-z][a-z0-9+]*):\/\/\/?/.exec(text.toLowerCase()) ?? [];
  const bare = text.slice(prefix.length).replace(/\/$/, "");
  if (bare.includes("@")) {
    throw new KvError("invalid", "an address cannot contain a user or password: log in with KV_TLS and KV_TOKEN");
  }
  const path = text.slice(prefix.length).search(/[/?#]/);
  if (/[/?#]/.test(bare)) throw invalid2(`${text.slice(0, prefix.length + path + 1)}...`, "has a path");
  if (TLS_SCHEMES.includes(scheme) && !isEncrypted) {
    const way = "name a directory of certificates (--tls or KV_TLS), or drop the scheme";
    throw new KvError("invalid", `address "${excerpt(text)}" asks for TLS, but TLS is off: ${way}`);
  }
  if (TLS_SCHEMES.includes(scheme) || PLAIN_SCHEMES.includes(scheme)) return bare;
  throw invalid2(text, `has the scheme ${scheme}://, which is not kv's`);
}
function addressEntries(text) {
  return text.split(/[\s,;]+/).filter((entry) => entry !== "");
}
function parseAddresses(text, options = {}) {
  const entries = addressEntries(text);
  if (entries.length === 0) throw invalid2(text, "is empty");
  return [...new Set(entries.map((entry) => parseAddress(entry, options)))];
}
function clusterAddresses(named, isEncrypted = false) {
  return parseAddresses(named ?? environment("KV_ADDR") ?? `:${DEFAULT_PORT}`, { isEncrypted });
}
function splitAddress(address) {
  return split(address, address);
}
function split(address, typed) {
  const colon = address.lastIndexOf(":");
  if (colon < 0) throw invalid2(typed, "has no port");
  return {
    host: parseHost(typed, address.slice(0, colon)),
    port: parsePort(typed, address.slice(colon + 1))
  };
}
function joinAddress({ host, port }) {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
function parseHost(text, host) {
  if (host === "") return DEFAULT_HOST;
  if (host.startsWith("[") && host.endsWith("]")) {
    const inner = host.slice(1, -1);
    if (!/^[0-9a-fA-F:.]*:[0-9a-fA-F:.]*$/.test(inner)) {
      throw invalid2(text, "has no IPv6 address in its brackets");
    }
    return inner.toLowerCase();
  }
  if (host.includes(":")) throw invalid2(text, "has more than one colon (an IPv6 address needs brackets)");
  if (/^[\d.]+$/.test(host)) {
    const parts = host.split(".");
    const good = parts.length === 4 && parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) <= 255);
    if (!good) throw invalid2(text, "has an invalid IPv4 address");
  } else if (!/^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?\.?$/.test(host)) {
    throw invalid2(text, "has an invalid host name");
  }
  return host;
}
function parsePort(text, port) {
  if (port === "") return 0;
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65535) {
    throw invalid2(text, "has an invalid port (ports go from 0 to 65535)");
  }
  return Number(port);
}
function invalid2(text, what) {
  return new KvError("invalid", `address "${excerpt(text)}" ${what}: ${FORMS}`);
}

// proto/gen/google/protobuf/any.ts
function createBaseAny() {
  return {
    typeUrl: "",
    value: EMPTY_BYTES
  };
}
var Any = {
  encode(message, writer = new Writer()) {
    if (message.typeUrl !== "") {
      writer.uint32(10).string(message.typeUrl);
    }
    if (message.value.length !== 0) {
      writer.uint32(18).bytes(message.value);
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseAny();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 10) {
            break;
          }
          message.typeUrl = reader.string();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.value = reader.bytes();
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};

// proto/gen/google/rpc/status.ts
function createBaseStatus() {
  return {
    code: 0,
    message: "",
    details: []
  };
}
var Status = {
  encode(message, writer = new Writer()) {
    if (message.code !== 0) {
      writer.uint32(8).int32(message.code);
    }
    if (message.message !== "") {
      writer.uint32(18).string(message.message);
    }
    for (const v of message.details) {
      Any.encode(v, writer.uint32(26).fork()).ldelim();
    }
    return writer;
  },
  decode(input, length, into) {
    const reader = input instanceof Reader ? input : new Reader(input);
    const end2 = length === void 0 ? reader.len : reader.pos + length;
    const message = into ?? createBaseStatus();
    while (reader.pos < end2) {
      const tag = reader.tag();
      switch (tag >>> 3) {
        case 1: {
          if (tag !== 8) {
            break;
          }
          message.code = reader.int32();
          continue;
        }
        case 2: {
          if (tag !== 18) {
            break;
          }
          message.message = reader.string();
          continue;
        }
        case 3: {
          if (tag !== 26) {
            break;
          }
          reader.countElement();
          message.details.push(Any.decode(reader, reader.uint32()));
          continue;
        }
      }
      reader.skip(tag);
    }
    reader.expectEnd(end2);
    return message;
  }
};

// core/rpc/errors.ts
var Status2 = {
  OK: 0,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16
};
var DETAILS_KEY = "grpc-status-details-bin";
var DETAIL_TYPE = "type.googleapis.com/kv.v1.ErrorDetail";
var TIMED_OUT = "timed out";
var WIRE = {
  "wrong-owner": [ErrorCode.WRONG_OWNER, Status2.FAILED_PRECONDITION],
  "unavailable": [ErrorCode.UNAVAILABLE, Status2.UNAVAILABLE],
  "unreachable": [ErrorCode.UNREACHABLE, Status2.UNAVAILABLE],
  "too-large": [ErrorCode.TOO_LARGE, Status2.INVALID_ARGUMENT],
  "invalid": [ErrorCode.INVALID, Status2.INVALID_ARGUMENT],
  "outcome-unknown": [ErrorCode.OUTCOME_UNKNOWN, Status2.UNKNOWN],
  "client-forgotten": [ErrorCode.CLIENT_FORGOTTEN, Status2.ABORTED],
  "disk-full": [ErrorCode.DISK_FULL, Status2.RESOURCE_EXHAUSTED],
  "overloaded": [ErrorCode.OVERLOADED, Status2.RESOURCE_EXHAUSTED],
  "forbidden": [ErrorCode.FORBIDDEN, Status2.PERMISSION_DENIED],
  "damaged": [ErrorCode.DAMAGED, Status2.DATA_LOSS],
  "refused": [ErrorCode.REFUSED, Status2.FAILED_PRECONDITION],
  "internal": [ErrorCode.INTERNAL, Status2.INTERNAL]
};
var CODES2 = new Map(Object.entries(WIRE).map(([code, [wire]]) => [wire, code]));
function asKvError(error) {
  return error instanceof KvError ? error : new KvError("internal", messageOf(error), {}, { cause: error });
}
function errorFromDetail(detail) {
  const code = CODES2.get(detail.code) ?? "internal";
  if (code === "unreachable") return new UnreachableError(detail.message);
  const { slot, ringVersion, clientIdAboveMs, isNotActiveMaster } = detail;
  const fields = {
    slot,
    ringVersion,
    clientIdAboveMs,
    ...isNotActiveMaster && { isNotActiveMaster }
  };
  const reason = ERROR_REASONS.find((known2) => known2 === detail.reason);
  return new KvError(code, detail.message, {
    ...fields,
    ...reason && { reason }
  });
}
function errorFromStatus({ code, details, packed }, address, met) {
  const detail = detailIn(packed);
  if (detail !== void 0) return errorFromDetail(detail);
  if (code === Status2.UNIMPLEMENTED) return unknownMethod(address);
  if (code === Status2.UNAUTHENTICATED || code === Status2.PERMISSION_DENIED) {
    return new KvError("forbidden", `${address} denies access: ${details}`);
  }
  if (code === Status2.RESOURCE_EXHAUSTED && details.includes("larger than")) {
    return new KvError("too-large", `${address} refuses the message: ${details}`);
  }
  const hasMetAnother = met !== void 0 && met !== "http2" && details.startsWith(NEVER_CONNECTED) && !NOTHING_LISTENS.test(details);
  if (hasMetAnother) return otherProtocol(address, met);
  return connectionLost(address, code === Status2.DEADLINE_EXCEEDED ? TIMED_OUT : details);
}
function connectionLost(address, details) {
  const [, absence, kind] = ABSENCES.find(([pattern]) => pattern.test(details)) ?? [];
  if (absence === void 0) return new UnreachableError(`${address} does not answer (${details})`);
  return absent(address, absence, kind);
}
function otherProtocol(address, protocol) {
  if (protocol === "tls") return absent(address, USES_TLS, "tls");
  if (protocol === "http") return absent(address, HTTP_PORT, "port");
  if (protocol === "unknown") {
    return absent(address, `that is the port of another service; ${TRY_DEFAULT}`, "port");
  }
  const ports = /* @__PURE__ */ new Set([portBeside(splitAddress(address).port, "node"), PORTS.node.number]);
  return absent(address, `that is a Redis port; try ${[...ports].join(" or ")}`, "port");
}
function refusedCertificate(address, problem) {
  return absent(address, `its certificate ${problem}`, "tls");
}
function absent(address, absence, mismatch) {
  const options = {
    absence,
    isTlsMismatch: mismatch === "tls",
    isWrongPort: mismatch === "port"
  };
  return new UnreachableError(`${address} does not answer (${absence})`, options);
}
function unknownMethod(address) {
  return new KvError("refused", `${address} does not know this request: it has another role, or another version`);
}
function transportClosed() {
  return new UnreachableError("the transport has been closed");
}
function cannotHandle(from, cause) {
  return new KvError("internal", `cannot handle the reply from ${from}: ${messageOf(cause)}`, {}, { cause });
}
var NEVER_CONNECTED = "No connection established";
var NOTHING_LISTENS = /Last error:.*\b(connect E[A-Z]+|ENOTFOUND|EAI_AGAIN)\b/;
var LACKS_TLS = /wrong version number/;
var NOT_SIGNED = "its certificate is not signed by the CA in ca.crt";
var TRY_DEFAULT = `try ${PORTS.node.number}`;
var HTTP_PORT = `that is an HTTP port, such as the console's; ${TRY_DEFAULT}`;
var USES_TLS = "it closes the connection because it uses TLS: set KV_TLS to your certificate directory";
var ABSENCES = [
  [/ECONNREFUSED|Connection refused/, "connection refused"],
  [/ENOTFOUND|EAI_AGAIN|Name resolution failed|failed to lookup address/, "unknown host"],
  [
    LACKS_TLS,
    "the server does not use TLS: leave out --tls and KV_TLS",
    "tls"
  ],
  [
    /altnames/,
    "its certificate is not a server certificate",
    "tls"
  ],
  [
    /certificate/i,
    NOT_SIGNED,
    "tls"
  ],
  [
    /no.?application.?protocol/i,
    HTTP_PORT,
    "port"
  ],
  [
    /Last error: Failed to connect/,
    "it closes the connection: it may be the port of another service, such as ZooKeeper, or it needs KV_TLS",
    "port"
  ]
];
function detailIn(packed) {
  if (packed === void 0) return void 0;
  try {
    const any = Status.decode(new Uint8Array(packed)).details.find(({ typeUrl }) => typeUrl === DETAIL_TYPE);
    return any && ErrorDetail.decode(any.value);
  } catch {
    return void 0;
  }
}

// core/client/operation.ts
var TRANSIENT = /* @__PURE__ */ new Set([
  "unavailable",
  "unreachable",
  "outcome-unknown",
  "damaged"
]);
var PERMANENT = [
  "forbidden",
  "invalid",
  "too-large"
];
function isPermanent(error) {
  return error instanceof KvError && PERMANENT.some((code) => code === error.code);
}
var NAMES = [
  "",
  "get",
  "put",
  "delete",
  "add",
  "transaction",
  "transaction",
  "expire",
  "put",
  "opening of the session",
  "renewal of the session",
  "close of the session"
];
var OVERHEAD_BYTES = 64;
var Operation2 = class {
  kind;
  key;
  value;
  condition;
  ttlMs;
  timeoutMs;
  deadlineMs;
  ids;
  resolve;
  reject;
  /** The operation's number within its client, in the order of starting. */
  number;
  state;
  /**
   * The connection at which the operation is queued or in flight. It is defined exactly if the state is "queued" or
   * "sent".
   */
  carrier;
  /** The ID under which the operation was last sent on its connection. The reply repeats it. */
  attemptId;
  /** When the operation was last sent, by the monotonic clock. */
  sentMs;
  /** The number of operations that were in flight on its connection then. */
  sentBehind;
  /** The number of attempts that may have taken effect: no reply has said that they did nothing. Always 0 for a get. */
  unsettled;
  /**
   * The number of consecutive error replies from the same node, which sets the backoff. A new owner restarts it: it may
   * be about to serve.
   */
  failures;
  #refusedBy;
  /** The time at which a waiting operation is retried at the latest. */
  resendAtMs;
  /** A waiting operation is retried as soon as the ring has at least this version. */
  ringVersionMin;
  /** The most recent error. */
  lastError;
  /** The cached slot of the operation's key, or -1 until {@link slotIn} is called. */
  #slot;
  #layout;
  /** The write's sequence number under its client ID, or 0 for a get. */
  sequence;
  /** Whether this is a put that takes or renews a lock, or queues for one. */
  isLock;
  /** The ID of the session's row that the operation is about, or to which a put attaches its key. */
  session;
  /** The key's database. */
  db;
  constructor(kind, key, value, condition, ttlMs, timeoutMs, deadlineMs, ids, resolve, reject) {
    this.kind = kind;
    this.key = key;
    this.value = value;
    this.condition = condition;
    this.ttlMs = ttlMs;
    this.timeoutMs = timeoutMs;
    this.deadlineMs = deadlineMs;
    this.ids = ids;
    this.resolve = resolve;
    this.reject = reject;
    this.number = 0;
    this.state = "waiting";
    this.carrier = void 0;
    this.attemptId = 0;
    this.sentMs = 0;
    this.sentBehind = 0;
    this.unsettled = 0;
    this.failures = 0;
    this.#refusedBy = void 0;
    this.resendAtMs = Infinity;
    this.ringVersionMin = 0;
    this.lastError = void 0;
    this.#slot = -1;
    this.#layout = void 0;
    this.isLock = false;
    this.session = void 0;
    this.db = 0;
    this.sequence = ids === void 0 ? 0 : ids.take();
  }
  /**
   * Returns the slot of the operation's key, under the cluster's rule for mapping keys to slots. The result is cached.
   */
  slotIn(layout) {
    if (layout !== this.#layout) this.#slot = slotOfBytes(layout, this.key);
    this.#layout = layout;
    return this.#slot;
  }
  get name() {
    return NAMES[this.kind];
  }
  get bytes() {
    return this.key.length + this.value.length + OVERHEAD_BYTES;
  }
  wait(resendAtMs, ringVersionMin) {
    this.state = "waiting";
    this.carrier = void 0;
    this.resendAtMs = resendAtMs;
    this.ringVersionMin = ringVersionMin;
  }
  queueAt(carrier) {
    this.state = "queued";
    this.carrier = carrier;
  }
  /** Returns the message that sends this operation, for the first time or as a retry, and sets its state to "sent". */
  attempt(attemptId, nowMs) {
    assert(this.state === "queued", "an operation is queued before it is sent");
    const retry = this.unsettled > 0;
    this.state = "sent";
    this.attemptId = attemptId;
    this.sentMs = nowMs;
    if (this.ids !== void 0) this.unsettled++;
    const { kind, key, value, condition, sequence, ttlMs, session } = this;
    const timeLeftMs = Math.ceil(this.deadlineMs - nowMs);
    const isLock = condition === void 0 || ttlMs === 0 ? void 0 : this.isLock;
    const db = this.db === 0 ? void 0 : this.db;
    return {
      id: attemptId,
      kind,
      key,
      value,
      condition,
      sequence,
      retry,
      timeLeftMs,
      ttlMs,
      isLock,
      db,
      session
    };
  }
  /** Records an error reply to one attempt, and returns the next step. */
  refused(error) {
    this.failures = this.carrier === this.#refusedBy ? this.failures + 1 : 1;
    this.#refusedBy = this.carrier;
    this.lastError = error;
    const { code } = error;
    if (this.ids !== void 0 && saysNothingWasDone(code)) this.settle();
    if (code === "wrong-owner") return "ring";
    if (TRANSIENT.has(code)) return "backoff";
    const isIdUseless = code === "client-forgotten" || error.fields.clientIdAboveMs !== void 0;
    if (isIdUseless && this.ids !== void 0 && this.unsettled === 0) return "new-id";
    return "fail";
  }
  /**
   * Notes that the reply to one attempt says that it changed nothing, so that this attempt no longer makes the write's
   * outcome unknown.
   */
  settle() {
    assert(this.unsettled > 0, "a reply settles an attempt that was unsettled");
    this.unsettled--;
  }
  /**
   * Gives the write a new client ID and sequence number. The caller must be sure that no attempt under the old ones has
   * taken effect, or still can.
   */
  renewId(ids) {
    this.ids?.finish(this.sequence);
    this.ids = ids;
    this.sequence = ids.take();
  }
  /** Marks the operation as done, after its result or its failure. */
  end() {
    this.state = "done";
    this.carrier = void 0;
    this.ids?.finish(this.sequence);
  }
  /** Whether the write may have taken effect. */
  get outcomeUnknown() {
    return this.unsettled > 0;
  }
  /**
   * Returns the error with which the operation fails after `cause`: "outcome-unknown" if it is a write that may have
   * taken effect, and otherwise `cause` itself.
   */
  failure(cause) {
    if (!this.outcomeUnknown) return cause;
    const text = `outcome unknown: the ${this.name} may have taken effect, or still may; ${cause.message}`;
    return new KvError("outcome-unknown", text, cause.fields, { cause });
  }
};
function saysNothingWasDone(code) {
  return code !== "outcome-unknown" && code !== "internal" && code !== "unreachable";
}
var OUTCOMES = [
  void 0,
  "created",
  "updated",
  "deleted",
  "not-found",
  "condition-failed"
];
function answerOf(operation, reply) {
  if (reply.error !== void 0) return errorFromDetail(reply.error);
  if (operation.kind === OperationKind.TRANSACTION || operation.kind === OperationKind.READ_TRANSACTION) {
    return TxnReply.decode(ownBytes(reply.value));
  }
  const { version, epoch, ttlMs } = reply;
  const found = reply.found ? versioned(ownBytes(reply.value), version, ttlMs) : void 0;
  if (operation.kind === OperationKind.GET || operation.kind === OperationKind.ADD_NUMBER) return found;
  const outcome = OUTCOMES[reply.outcome];
  if (outcome === void 0) {
    return new KvError("internal", `outcome ${reply.outcome} is unknown to this client: upgrade it`);
  }
  return found === void 0 ? {
    outcome,
    version,
    epoch
  } : {
    outcome,
    version,
    epoch,
    present: found
  };
}
function versioned(value, version, ttlMs) {
  return ttlMs === 0 ? {
    value,
    version
  } : {
    value,
    version,
    ttlMs
  };
}
function changedNothing(operation, { outcome }) {
  return operation.ids !== void 0 && (outcome === Outcome.NOT_FOUND || outcome === Outcome.CONDITION_FAILED);
}
function ownBytes(view) {
  return 2 * view.length >= view.buffer.byteLength ? view : copyOf(view);
}
var WriteIds = class {
  clientId;
  #next;
  #lowestUnfinished;
  /** The sequence numbers of the writes that have ended while an earlier write has not. */
  #finished;
  /** Starts the numbering for `clientId`, a UUID of version 7 in 16 bytes. */
  constructor(clientId) {
    this.clientId = clientId;
    this.#next = 1;
    this.#lowestUnfinished = 1;
    this.#finished = new NumberMap();
  }
  /** Returns the next sequence number, starting at 1. It counts as unfinished until {@link finish}. */
  take() {
    return this.#next++;
  }
  /** Records that the write with this sequence number has ended, and is never retried. */
  finish(sequence) {
    if (sequence !== this.#lowestUnfinished) {
      this.#finished.set(sequence, true);
      return;
    }
    this.#lowestUnfinished++;
    while (this.#finished.take(this.#lowestUnfinished)) this.#lowestUnfinished++;
  }
  /** The lowest sequence number of a write that has not ended. Servers may forget the results of all lower ones. */
  get lowestUnfinished() {
    return this.#lowestUnfinished;
  }
};

// core/ring/ring.ts
var STRAGGLINGS = [
  "slow-disk",
  "slow-cpu",
  "slow-link"
];
var UNFITNESSES = [
  "full-disk",
  "broken-link",
  "full-memory",
  ...STRAGGLINGS
];
var SKIPPED_LSNS = 10 ** 9;
var SKIP_STEP = 10 ** 6;
var RAISED_VERSION_MAX = 2 ** 52;
function isBlank({ slots }) {
  return slots.every(({ owner }) => owner === void 0);
}
function keyOf({ id, incarnation }) {
  return `${id}/${incarnation}`;
}
function sameRef(a, b) {
  return a?.id === b?.id && a?.incarnation === b?.incarnation;
}
var NO_LABEL = -1;
function membersOf({ nodes, standbys }) {
  return [...nodes, ...standbys.map((standby) => ({
    ...standby,
    label: NO_LABEL
  }))];
}
function ownerAddress(ring, slot) {
  const owner = ring.slots[slot]?.owner;
  return owner && addressOf(ring, owner);
}
function addressOf(ring, ref) {
  const isIt = (member) => sameRef(member.ref, ref);
  return (ring.nodes.find(isIt) ?? ring.standbys.find(isIt))?.address;
}
function asMember({ ref, address, zone, unfit, leaving = false }) {
  return {
    ref,
    address,
    leaving,
    ...zone ? { zone } : {},
    ...unfit ? { unfit } : {}
  };
}
function zoneOf({ address, zone }) {
  return zone ?? address.slice(0, address.lastIndexOf(":"));
}
function slotRuns(slots) {
  const runs = [];
  for (const slot of slots) {
    const run = runs.at(-1);
    if (run !== void 0 && run[1] === slot - 1) run[1] = slot;
    else runs.push([slot, slot]);
  }
  return runs.map(([first, last2]) => first === last2 ? `${first}` : `${first}..${last2}`).join(", ");
}
function checkSettings({ msn, hash, levels }) {
  if (hash !== "fnv1a32" && hash !== "crc16") {
    throw new KvError("invalid", `hash "${hash}" is not known to this version of kv: upgrade it`);
  }
  const problem = hash === "crc16" ? shardsProblem(msn) : msnProblem(msn);
  if (problem !== void 0) throw new KvError("invalid", `${layoutSetting({
    msn,
    hash
  })} ${problem}`);
  if (!Number.isSafeInteger(levels) || levels < 1 || levels > LEVELS_MAX) {
    throw new KvError("invalid", `levels ${levels} is not an integer from 1 to ${LEVELS_MAX}`);
  }
}
function shardsProblem(shards) {
  const isGood = Number.isInteger(shards) && shards >= 2 && shards <= SHARDS_MAX;
  return isGood ? void 0 : `is not an integer from 2 to ${SHARDS_MAX}`;
}

// core/client/owners.ts
var OWNER_CHECK_MS = 500;
function deadlineOf({ clock, timeoutMs }) {
  return clock.monotonicMs() + timeoutMs;
}
async function waitForRing({ source, timeoutMs, signal, db = 0 }) {
  const ring = await abortable(source.wait(timeoutMs), signal);
  const obstacle = databaseObstacle(ring, db);
  if (obstacle !== void 0) throw obstacle;
  return ring;
}
async function askOwners(context, method, requestFor, slots, deadlineMs, isFinal2 = isPermanent) {
  const { clock, random, source, signal } = context;
  const remainingMs = () => deadlineMs - clock.monotonicMs();
  const parts = [];
  const missing = new Set(slots);
  const reasons = /* @__PURE__ */ new Map();
  const ask = async (address, slots2) => {
    try {
      const timeoutMs = Math.max(1, Math.ceil(remainingMs()));
      const reply = await callOwner(context, address, slots2, method, requestFor(slots2), timeoutMs);
      const refused = new Set(reply.refused?.map(({ slot }) => slot));
      const covered = slots2.filter((slot) => !refused.has(slot));
      for (const detail of reply.refused ?? []) reasons.set(detail.slot, errorFromDetail(detail));
      for (const slot of covered) missing.delete(slot);
      if (covered.length > 0) parts.push({
        slots: covered,
        reply
      });
    } catch (cause) {
      if (isFinal2(cause)) throw cause;
      const error = cause instanceof KvError ? cause : new UnreachableError(`${address} does not answer (${messageOf(cause)})`, { cause });
      if (error.code === "overloaded" && error.fields.slot !== void 0) deadlineMs = deadlineOf(context);
      for (const slot of slots2) if (remainingMs() > 0 || !reasons.has(slot)) reasons.set(slot, error);
    }
  };
  for (let failures = 1; !signal.aborted; failures++) {
    const before = missing.size;
    const formerDeadlineMs = deadlineMs;
    await Promise.all([...byOwner(ringOf(context), missing)].map((each) => ask(...each)));
    if (missing.size === 0) return {
      parts,
      failure: void 0
    };
    if (missing.size < before || deadlineMs > formerDeadlineMs) failures = 1;
    void source.ask();
    if (remainingMs() > 0) await pause(context, Math.min(backoffMs(failures, random), remainingMs()));
    if (remainingMs() <= 0 && !signal.aborted) return {
      parts,
      failure: timeoutError([...missing], reasons)
    };
  }
  throw abortedError(signal);
}
async function askFirstOwner(context, method, requestFor, slots) {
  const first = known(slots[0], "the first slot");
  const request = () => {
    const ring = ringOf(context);
    const address = ownerAddress(ring, first);
    const end2 = slots.findIndex((slot) => ownerAddress(ring, slot) !== address);
    return requestFor(slots.slice(0, end2 < 0 ? void 0 : end2));
  };
  const { parts, failure } = await askOwners(context, method, request, [first], deadlineOf(context));
  if (failure !== void 0) throw new KvError("unavailable", failure.message, {}, { cause: failure });
  return parts[0].reply;
}
async function atEveryOwner(ring, step, all = [...ring.slots.keys()]) {
  const failures = [];
  const unowned = all.filter((slot) => ownerAddress(ring, slot) === void 0);
  await Promise.all([...byOwner(ring, all).values(), unowned].map(async (slots) => {
    const cursor2 = {
      slots,
      position: 0
    };
    while (cursor2.slots.length > 0 && failures.length === 0) {
      await step(cursor2).catch((error) => failures.push(error));
    }
  }));
  if (failures.length > 0) throw failures[0];
}
function timeoutError(missing, reasons) {
  const reason = missing.map((slot) => reasons.get(slot)).find((each) => each !== void 0);
  const why = reason?.message ?? "they have no owner yet, see kv status";
  const code = reason === void 0 || reason.code === "wrong-owner" ? "unavailable" : reason.code;
  return new KvError(code, `slots ${slotRuns(missing)} could not be read: ${why}`, {}, { cause: reason });
}
async function callOwner(context, address, slots, method, request, timeoutMs) {
  const { clock, signal, source, transport } = context;
  const abandoned = Promise.withResolvers();
  const abandon = () => abandoned.reject(new UnreachableError(`${address} does not answer`));
  const check = () => {
    const owned = byOwner(ringOf(context), slots).get(address) ?? [];
    if (owned.length < slots.length) return abandon();
    void source.ask();
    cancel = clock.after(OWNER_CHECK_MS, check);
  };
  let cancel = clock.after(OWNER_CHECK_MS, check);
  const unsubscribe = onAbort(signal, abandon);
  try {
    return await Promise.race([transport.call(address, method, request, timeoutMs), abandoned.promise]);
  } finally {
    cancel();
    unsubscribe();
  }
}
function ringOf({ source }) {
  return known(source.current, "the ring that the call has waited for");
}
function byOwner(ring, slots) {
  const found = /* @__PURE__ */ new Map();
  for (const slot of slots) {
    const address = ownerAddress(ring, slot);
    if (address === void 0) continue;
    if (!found.has(address)) found.set(address, []);
    found.get(address).push(slot);
  }
  return found;
}
async function pause({ clock, signal }, delayMs) {
  const { promise, resolve } = Promise.withResolvers();
  const cancels = [clock.after(delayMs, resolve), onAbort(signal, resolve)];
  await promise;
  for (const cancel of cancels) cancel();
}

// core/client/databases.ts
var EMPTY = new Uint8Array(0);
var LIMIT = 1e3;
async function scan(context, request) {
  await waitForRing(context);
  return await askFirstOwner(context, databases.scan, (slots) => ({
    ...request,
    slots
  }), request.slots);
}
async function sizes(context, query) {
  const totals = [];
  const request = (slots) => ({
    ...query,
    slots
  });
  await atEveryOwner(await waitForRing(context), async (cursor2) => {
    const reply = await askFirstOwner(context, databases.sizes, request, cursor2.slots);
    cursor2.slots = cursor2.slots.slice(reply.slotsDone);
    for (const [i, keys] of reply.keys.entries()) {
      const db = i < LOW_DATABASES ? i : reply.highDatabases[i - LOW_DATABASES];
      const total = totals[db] ??= {
        keys: 0,
        expiring: 0,
        ttlSumMs: 0,
        expiringHashes: 0
      };
      total.keys += keys;
      total.expiring += reply.expiring[i];
      total.ttlSumMs += reply.ttlSumsMs[i] ?? 0;
      total.expiringHashes += reply.expiringHashes[i] ?? 0;
    }
  }, query.slots);
  return totals;
}
async function usage(context, withRunningTimes) {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const request = () => ({ withRunningTimes });
  const { parts } = await askOwners(context, databases.usage, request, [...ring.slots.keys()], deadlineMs);
  return parts.map(({ reply }) => reply);
}
async function killScripts(context) {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const { parts, failure } = await askOwners(context, databases.killScripts, () => ({}), [...ring.slots.keys()], deadlineMs);
  const killed = parts.reduce((sum, { reply }) => sum + reply.killed, 0);
  if (killed === 0 && failure !== void 0) throw failure;
  return killed;
}
async function pauseExpiry(context, durationMs, holdsReads) {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const all = [...ring.slots.keys()];
  if (durationMs === 0) await askOwners(context, databases.resumeExpiry, () => ({}), all, deadlineMs);
  else await askOwners(context, databases.pauseExpiry, () => ({
    durationMs,
    holdsReads
  }), all, deadlineMs);
}
async function browse(context, db, prefix, options) {
  const { limit = LIMIT, values = false, partial = false } = options;
  if (!Number.isInteger(limit) || limit < 1) {
    throw new KvError("invalid", `limit ${limit} is not a number of keys`);
  }
  const deadlineMs = deadlineOf(context);
  const slots = [...(await waitForRing(context)).slots.keys()];
  const separators = Buffer.from(options.separators ?? "");
  const query = {
    db,
    prefix,
    from: options.from ?? EMPTY,
    separators,
    limit: Math.min(limit, LIMIT),
    values,
    takesPartialCopy: options.takesPartialCopy,
    withoutSessions: options.withoutSessions
  };
  const request = (slots2) => ({
    ...query,
    slots: slots2
  });
  const { parts, failure } = await askOwners(context, databases.browse, request, slots, deadlineMs);
  if (failure !== void 0 && (!partial || parts.length === 0)) throw failure;
  const [end2] = parts.map(({ reply }) => reply.next).filter(({ length }) => length > 0).sort(Buffer.compare);
  const sorted = parts.flatMap(({ reply }) => reply.entries).filter(({ key }) => end2 === void 0 || Buffer.compare(key, end2) < 0).sort((a, b) => Buffer.compare(a.key, b.key));
  const merged = [];
  for (const entry of sorted) {
    const last2 = merged.at(-1);
    if (last2 !== void 0 && Buffer.compare(last2.key, entry.key) === 0) last2.keys += entry.keys;
    else merged.push({ ...entry });
  }
  const entries = merged.slice(0, limit).map((entry) => entry.keys > 0 ? {
    directory: entry.key,
    keys: entry.keys
  } : infoOf(entry));
  return {
    entries,
    next: merged[limit]?.key ?? end2,
    failure
  };
}
async function describe(context, db, key, { value = false, knownVersion = 0, takesPartialCopy, withoutSessions }) {
  const deadlineMs = deadlineOf(context);
  const slot = slotOfBytes((await waitForRing(context)).settings, key);
  const request = () => ({
    db,
    key,
    value,
    knownVersion,
    takesPartialCopy,
    withoutSessions
  });
  const { parts, failure } = await askOwners(context, databases.describe, request, [slot], deadlineMs);
  if (failure !== void 0) throw failure;
  const entry = parts[0]?.reply.entries[0];
  return entry && infoOf(entry);
}
function infoOf({ key, type, version, ttlMs, bytes, value }) {
  return {
    key,
    type,
    version,
    bytes,
    value,
    ...ttlMs === 0 ? {} : { ttlMs }
  };
}

// core/client/node_stream.ts
var SILENCE_MS = 500;
var PING_TIMEOUT_MS = 1e3;
var MISSED_PINGS_MAX = 6;
var OTHER_NODE = "another node has its address now";
var NodeStream = class {
  node;
  method;
  ports;
  listener;
  #phase;
  /** A counter that increases whenever a stream is abandoned, so that its late callbacks can be ignored. */
  #generation;
  /** The sending end of the transport's stream to the node. It is defined only while the stream is opening or open. */
  #outgoing;
  #isBlocked;
  #hasHeard;
  #isSilent;
  /** The pings in a row that the node has not answered, since it last sent anything. */
  #missedPings;
  #failures;
  #lastError;
  /**
   * Cancels the stream's timer. While the stream is open, the timer checks whether the node has gone silent. After a
   * failure, it ends the backoff.
   */
  #cancelTimer;
  constructor(node, method, ports, listener) {
    this.node = node;
    this.method = method;
    this.ports = ports;
    this.listener = listener;
    this.#phase = "idle";
    this.#generation = 0;
    this.#outgoing = void 0;
    this.#isBlocked = false;
    this.#hasHeard = false;
    this.#isSilent = false;
    this.#missedPings = 0;
    this.#failures = 0;
    this.#lastError = void 0;
    this.#cancelTimer = void 0;
  }
  get isOpen() {
    return this.#phase === "open";
  }
  /** Whether the transport's buffer is full, so that senders should wait for `drained`. */
  get isBlocked() {
    return this.#isBlocked;
  }
  /** Whether the node owes replies, and has sent nothing for a while. */
  get isSilent() {
    return this.#isSilent;
  }
  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  get lastError() {
    return this.#lastError;
  }
  /** Whether the stream is open, and the node runs in this process. */
  get isLocal() {
    return this.isOpen && this.#outgoing.localReceiver !== void 0;
  }
  /** The receiving end of the stream, if the stream is open and the node runs in this process. */
  get localReceiver() {
    return this.isOpen ? this.#outgoing.localReceiver?.() : void 0;
  }
  /** Opens the stream if it is idle. During a backoff it does nothing. */
  open() {
    if (this.#phase === "idle") this.#open();
  }
  send(message) {
    assert(this.isOpen, "nothing is sent before the node's ID has come");
    this.probe();
    if (!this.#outgoing.send(message)) this.#isBlocked = this.isOpen;
  }
  /** While replies are awaited, checks periodically whether any came, and pings the node if none did. */
  probe() {
    if (this.#cancelTimer !== void 0 || !this.isOpen || !this.listener.awaitsReply()) return;
    this.#hasHeard = false;
    this.#cancelTimer = this.ports.clock.after(SILENCE_MS, () => void this.#checkSilence());
  }
  close() {
    this.#leave("closed");
  }
  #open() {
    this.#phase = "opening";
    const generation = this.#generation;
    const isCurrent = () => generation === this.#generation;
    const outgoing = this.ports.transport.stream(this.node.address, this.method, {
      message: (message) => void (isCurrent() && this.#receive(message)),
      drained: () => void (isCurrent() && this.#drained()),
      closed: (error) => void (isCurrent() && this.#failed(error ?? new Error("it closed the connection")))
    });
    if (isCurrent()) this.#outgoing = outgoing;
    else outgoing.cancel();
  }
  #receive(message) {
    if (this.#phase === "opening") {
      return message.nodeId === this.node.ref.id ? this.#opened(message) : this.#failed(new Error(OTHER_NODE));
    }
    this.#hasHeard = true;
    this.#isSilent = false;
    this.#failures = this.#missedPings = 0;
    this.listener.received(message);
  }
  #opened(greeting) {
    this.#phase = "open";
    this.#lastError = void 0;
    this.listener.opened(greeting);
  }
  #drained() {
    this.#isBlocked = false;
    this.listener.drained();
  }
  #failed(cause) {
    const wasOpen = this.isOpen;
    const error = this.#lastError = cause instanceof KvError ? cause : new UnreachableError(`${this.node.address} does not answer (${messageOf(cause)})`, { cause });
    this.#leave("backoff");
    this.#cancelTimer = this.ports.clock.after(backoffMs(++this.#failures, this.ports.random), () => {
      this.#cancelTimer = void 0;
      this.#phase = "idle";
      this.listener.mayOpen();
    });
    this.listener.failed(error, wasOpen);
  }
  #leave(phase) {
    const outgoing = this.#outgoing;
    this.#generation++;
    this.#phase = phase;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#outgoing = void 0;
    this.#isBlocked = this.#isSilent = false;
    this.#missedPings = 0;
    outgoing?.cancel();
  }
  async #checkSilence() {
    const generation = this.#generation;
    this.#isSilent = !this.#hasHeard && this.listener.awaitsReply();
    if (this.#isSilent && this.#outgoing?.localReceiver === void 0) {
      const fault = await this.#ping();
      if (generation !== this.#generation) return;
      this.#missedPings = fault === void 0 || this.#hasHeard ? 0 : this.#missedPings + 1;
      const allowed = this.listener.awaitsLongWork?.() ? MISSED_PINGS_MAX : 0;
      if (this.#missedPings > allowed) return this.#failed(fault);
    }
    this.#cancelTimer = void 0;
    this.#isSilent &&= this.listener.awaitsReply();
    this.probe();
  }
  /** Pings the node. Resolves with undefined if the expected node answers, and otherwise with the error. */
  #ping() {
    const { address, ref } = this.node;
    return this.ports.transport.call(address, routing.ping, {}, PING_TIMEOUT_MS).then(({ node }) => node === void 0 || node.id === ref.id ? void 0 : new Error(OTHER_NODE), (error) => error);
  }
};

// core/client/send_window.ts
var SIZE_MAX = 1024;
var SIZE_MIN = 32;
var TIMEOUT_SHARE = 0.25;
var BASE_FACTOR = 1.5;
var ROUND_TRIPS = 2;
var GAIN = 1 / 16;
var SendWindow = class {
  size = SIZE_MAX;
  #roundTripMs = 0;
  /** The shortest round trip since the last operation that had few others ahead of it. */
  #baseMs = 0;
  /** Adapts the size to a reply. A node that is overloaded takes time in proportion to the operations in flight. */
  replied({ timeoutMs, sentMs, sentBehind }, nowMs) {
    const tookMs = nowMs - sentMs;
    this.#roundTripMs += GAIN * (tookMs - this.#roundTripMs);
    if (sentBehind < SIZE_MIN || tookMs < this.#baseMs) this.#baseMs = tookMs;
    const targetMs = Math.max(TIMEOUT_SHARE * timeoutMs, BASE_FACTOR * this.#baseMs);
    const fitting = Math.floor((sentBehind + 1) * targetMs / tookMs);
    if (tookMs > targetMs) this.size = Math.max(SIZE_MIN, Math.min(this.size, fitting));
    else if (fitting > this.size) this.size = Math.min(SIZE_MAX, fitting);
  }
  /** Whether the operation has spent most of its time waiting, and would probably time out in flight. */
  isLate({ timeoutMs, deadlineMs }, nowMs) {
    return deadlineMs - nowMs < Math.min(ROUND_TRIPS * this.#roundTripMs, timeoutMs / 2);
  }
};

// core/client/connection.ts
var BATCH_BYTES_MAX = 1024 * 1024;
var BATCH_OPERATIONS_MAX = 128;
var LINGER_MS = 1;
var ATTEMPT_ID_MAX = 2 ** 30 - 1;
var NO_CLIENT_ID = new Uint8Array(0);
var Connection = class {
  node;
  ports;
  listener;
  #stream;
  #queue;
  /**
   * The queued operations that have little time left, oldest first. They are sent only when no other waits. In strict
   * order, an overloaded node would get each operation just before its deadline, and none would succeed.
   */
  #late;
  #window;
  #flushScheduled;
  /** The operations that were sent on this stream and have no reply yet, by the ID that the reply will carry. */
  #inFlight;
  #lastAttemptId;
  #linger;
  constructor(node, ports, listener) {
    this.node = node;
    this.ports = ports;
    this.listener = listener;
    this.#queue = [];
    this.#late = [];
    this.#window = new SendWindow();
    this.#flushScheduled = false;
    this.#inFlight = new NumberMap();
    this.#lastAttemptId = 0;
    this.#linger = void 0;
    this.#flush = () => {
      this.#flushScheduled = false;
      if (this.#queue.length + this.#late.length === 0) return;
      this.#stream.open();
      if (!this.#stream.isOpen) return;
      if (2 * this.#queue.length >= this.#inFlight.size) return this.#send();
      this.#linger ??= this.ports.clock.after(LINGER_MS, () => {
        this.#linger = void 0;
        this.#send();
      });
    };
    this.#isQueued = (operation) => operation.state === "queued" && operation.carrier === this;
    this.#stream = new NodeStream(node, kv.operate, ports, {
      opened: this.#flush,
      received: (batch) => this.#receive(batch),
      drained: this.#flush,
      failed: (error) => this.#failed(error),
      mayOpen: this.#flush,
      awaitsReply: () => this.#inFlight.size > 0
    });
  }
  /** Why the node cannot be reached at present; undefined while nothing is known to be wrong. */
  get lastError() {
    return this.#stream.lastError;
  }
  /** Whether the node has replied recently, and has further operations to answer. */
  get isAnswering() {
    return this.#inFlight.size > 0 && !this.#stream.isSilent;
  }
  /** Opens the stream to the node ahead of need, before any operation is queued for it. */
  open() {
    this.#stream.open();
  }
  /** Sends the operation together with all others that are added in this turn of the event loop. */
  add(operation) {
    operation.queueAt(this);
    this.#queue.push(operation);
    if (this.#flushScheduled || !this.#maySend) return;
    this.#flushScheduled = true;
    inMicrotask(this.#flush);
  }
  /** Closes the stream, and forgets its operations without ending them. The caller has rerouted them, or ends them. */
  close() {
    this.#stream.close();
    this.#takeInFlight();
    this.#queue = [];
    this.#late = [];
  }
  #flush;
  #send() {
    if (!this.#maySend) return;
    if (this.#queue.length > this.#room) this.#setLateAside();
    else if (this.#late.length > 0) this.#takeLateBack(this.#room - this.#queue.length);
    const queue = this.#queue;
    this.#queue = [];
    let next = 0;
    while (next < queue.length && this.#stream.isOpen && this.#maySend) {
      next = this.#sendBatch(queue, next);
    }
    if (next < queue.length) this.#queue = queue.slice(next).concat(this.#queue);
  }
  /** The number of further operations that may be in flight. */
  get #room() {
    return this.#window.size - this.#inFlight.size;
  }
  #setLateAside() {
    const nowMs = this.ports.clock.monotonicMs();
    const timely = this.#queue.findIndex((each) => !this.#window.isLate(each, nowMs));
    if (timely <= 0) return;
    const late = this.#late.concat(this.#queue.splice(0, timely));
    const oldest = late.findIndex(this.#isQueued);
    this.#late = oldest < 0 ? [] : late.slice(oldest);
  }
  /** Puts up to this many late operations back into the queue: the newest, which have the most time left. */
  #takeLateBack(count2) {
    const late = this.#late = this.#late.filter(this.#isQueued);
    this.#queue = late.splice(Math.max(0, late.length - count2)).concat(this.#queue);
  }
  #isQueued;
  get #maySend() {
    return !this.#stream.isBlocked && this.#inFlight.size < this.#window.size;
  }
  /** Sends one message with operations from `queue[from]` on; returns where the next one begins. */
  #sendBatch(queue, from) {
    const operations = [];
    let ids;
    let bytes = 0;
    let next = from;
    const nowMs = this.ports.clock.monotonicMs();
    for (; next < queue.length; next++) {
      const operation = queue[next];
      if (!this.#isQueued(operation)) continue;
      if (operation.deadlineMs <= nowMs) continue;
      if (bytes > 0 && bytes + operation.bytes > BATCH_BYTES_MAX) break;
      if (operations.length === BATCH_OPERATIONS_MAX || this.#room <= 0) break;
      if (operation.ids !== void 0 && operation.ids !== (ids ??= operation.ids)) break;
      bytes += operation.bytes;
      const id = this.#takeAttemptId();
      operation.sentBehind = this.#inFlight.size;
      this.#inFlight.set(id, operation);
      operations.push(operation.attempt(id, nowMs));
    }
    if (operations.length === 0) return next;
    const clientId = ids?.clientId ?? NO_CLIENT_ID;
    const lowestUnfinished = ids?.lowestUnfinished ?? 0;
    this.#stream.send({
      operations,
      clientId,
      lowestUnfinished
    });
    return next;
  }
  #takeAttemptId() {
    do {
      this.#lastAttemptId = this.#lastAttemptId === ATTEMPT_ID_MAX ? 1 : this.#lastAttemptId + 1;
    } while (this.#inFlight.get(this.#lastAttemptId) !== void 0);
    return this.#lastAttemptId;
  }
  #receive({ replies }) {
    const nowMs = this.ports.clock.monotonicMs();
    for (const reply of replies) {
      const operation = this.#inFlight.take(reply.id);
      if (operation === void 0) continue;
      this.#window.replied(operation, nowMs);
      this.listener.replied(operation, reply, this.#isLatest(operation, reply.id));
    }
    this.#flush();
  }
  #isLatest(operation, attemptId) {
    return operation.state === "sent" && operation.carrier === this && operation.attemptId === attemptId;
  }
  #failed(error) {
    const inFlight = this.#takeInFlight();
    this.#queue = this.#late.splice(0).concat(this.#queue).filter(this.#isQueued);
    const refused = error.code === "forbidden" ? this.#queue.splice(0) : [];
    for (const operation of refused) this.listener.lost(operation, error);
    for (const [id, operation] of inFlight.entries()) {
      if (this.#isLatest(operation, id)) this.listener.lost(operation, error);
    }
  }
  /** Removes and returns the attempts in flight after the stream has ended. They will get no reply. */
  #takeInFlight() {
    const inFlight = this.#inFlight;
    this.#inFlight = new NumberMap();
    this.#linger?.();
    this.#linger = void 0;
    return inFlight;
  }
};

// core/client/dispatcher.ts
var SWEEP_PERIOD_MS = 20;
var HORIZON_MS = 200;
var OPERATIONS_MAX = 1e4;
var BYTES_MAX = 64 * 1024 * 1024;
var RING_WAIT_MS = 250;
var Dispatcher = class {
  ports;
  source;
  /** All operations that are not done, by number. */
  #operations;
  /** The total size of the operations that are not done. */
  #bytes;
  #started;
  /** The operations in state "waiting". */
  #waiting;
  /** All operations whose deadline is at or before `#horizonMs`, in the order of their start. Some may be done. */
  #expiring;
  #horizonMs;
  /** The latest result of `#unsentError` for each slot. It is shared, since an error costs more than an operation. */
  #unsentErrors;
  #sweeper;
  /** The connection to each slot's owner; undefined where the ring names none. Empty before the first ring. */
  #owners;
  /** A connection to each data node and standby of the ring, since any of them may become an owner. */
  #connections;
  #ids;
  constructor(ports, source) {
    this.ports = ports;
    this.source = source;
    this.#operations = new NumberMap();
    this.#bytes = 0;
    this.#started = 0;
    this.#waiting = /* @__PURE__ */ new Set();
    this.#expiring = [];
    this.#horizonMs = -Infinity;
    this.#unsentErrors = /* @__PURE__ */ new Map();
    this.#sweeper = void 0;
    this.#owners = [];
    this.#connections = /* @__PURE__ */ new Map();
    this.#ids = this.#newIds();
  }
  /** The client ID and sequence numbers that new writes use. */
  get ids() {
    return this.#ids;
  }
  get isFull() {
    return this.#operations.size >= OPERATIONS_MAX || this.#bytes >= BYTES_MAX;
  }
  start(operation) {
    operation.number = ++this.#started;
    this.#operations.set(operation.number, operation);
    this.#bytes += operation.bytes;
    if (operation.deadlineMs <= this.#horizonMs) this.#expiring.push(operation);
    this.#sweeper ??= this.ports.clock.every(SWEEP_PERIOD_MS, () => this.#sweep());
    this.#route(operation);
  }
  /** Whether a newer ring might help: some operation waits for a retry, or its slot's owner cannot be reached. */
  get needsRing() {
    return this.#waiting.size > 0 || this.#operations.filter((operation) => this.#ownerOf(operation)?.lastError !== void 0).length > 0;
  }
  /** Updates the connections for a new ring. Operations in flight to a former owner go to the new owner at once. */
  ringChanged(ring) {
    const before = this.#connections;
    this.#connections = new Map(membersOf(ring).map((node) => {
      const key = keyOf(node.ref);
      const known2 = before.get(key);
      return [key, known2?.node.address === node.address ? known2 : new Connection(node, this.ports, this)];
    }));
    this.#owners = ring.slots.map(({ owner }) => owner && this.#connections.get(keyOf(owner)));
    for (const operation of this.#operations.values()) {
      const moved = operation.state === "waiting" ? operation.ringVersionMin <= ring.version : operation.carrier !== this.#ownerOf(operation);
      if (moved) this.#route(operation);
    }
    for (const [key, connection] of before) {
      if (this.#connections.get(key) !== connection) connection.close();
    }
  }
  /**
   * Fails all operations because no server has accepted the client's request for a first ring. Without a ring, none of
   * them has been sent.
   */
  noServer(error) {
    for (const operation of this.#operations.values()) this.#fail(operation, error);
  }
  replied(operation, reply, latest) {
    if (operation.state === "done") return;
    const answer = answerOf(operation, reply);
    if (!(answer instanceof KvError)) {
      if (!latest && changedNothing(operation, reply)) return operation.settle();
      this.#end(operation);
      operation.resolve(answer);
      return;
    }
    const next = operation.refused(answer);
    if (!latest) return;
    switch (next) {
      case "fail":
        return this.#fail(operation, answer);
      case "ring":
        return this.#awaitRing(operation, answer.fields.ringVersion);
      case "new-id":
        this.#renewId(operation, answer.fields.clientIdAboveMs ?? 0);
        return operation.failures === 1 ? this.#route(operation) : this.#backOff(operation);
      case "backoff":
        return this.#backOff(operation);
    }
  }
  lost(operation, error) {
    if (error.code === "forbidden") return this.#fail(operation, error);
    operation.lastError = error;
    this.#route(operation);
  }
  /** Fails the operation, which is then not sent again. An attempt that is in flight may still take effect. */
  abort(operation, reason) {
    if (operation.state !== "done") this.#fail(operation, reason);
  }
  close() {
    const closed = closedError();
    for (const operation of this.#operations.values()) this.#fail(operation, closed);
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
    this.#owners = [];
    this.#sweeper?.();
    this.#sweeper = void 0;
  }
  /** Connects to the slot's other in-sync replicas. One of them takes over, unless the owner is back soon. */
  #openSuccessors(operation) {
    const ring = this.source.current;
    for (const ref of ring?.slots[operation.slotIn(ring.settings)]?.isr ?? []) {
      this.#connections.get(keyOf(ref))?.open();
    }
  }
  /** Returns the connection to the owner of the operation's slot, or undefined if there is no ring or no owner yet. */
  #ownerOf(operation) {
    const ring = this.source.current;
    return ring && this.#owners[operation.slotIn(ring.settings)];
  }
  #route(operation) {
    const connection = this.#ownerOf(operation);
    if (connection === void 0) return this.#wait(operation, Infinity, 0);
    const obstacle = databaseObstacle(this.source.current, operation.db);
    if (obstacle !== void 0) return this.#fail(operation, obstacle);
    if (connection.lastError !== void 0) this.#openSuccessors(operation);
    if (operation.state === "waiting") this.#waiting.delete(operation);
    connection.add(operation);
  }
  #wait(operation, delayMs, ringVersionMin) {
    operation.wait(this.ports.clock.monotonicMs() + delayMs, ringVersionMin);
    this.#waiting.add(operation);
  }
  /**
   * Retries the operation after a backoff, or as soon as a new ring arrives, which may remove the cause of the failure.
   */
  #backOff(operation) {
    this.#wait(operation, backoffMs(operation.failures, this.ports.random), 0);
  }
  /**
   * Makes an operation that went to the wrong owner wait for the ring of version `needed`. The node that refused it has
   * that ring, or will get it in a moment.
   */
  #awaitRing(operation, needed = 0) {
    if (needed <= (this.source.current?.version ?? 0)) return this.#backOff(operation);
    const refusedBy = operation.carrier?.node.address;
    this.#wait(operation, RING_WAIT_MS, needed);
    void this.source.ask();
    void this.source.ask(refusedBy);
  }
  /**
   * Moves a write to a new client ID, after a server has refused the old one as too old to deduplicate. The new ID's
   * timestamp is above `aboveMs`, since this client's clock may be behind those of the clients that the server has
   * forgotten.
   */
  #renewId(operation, aboveMs) {
    if (operation.ids === this.#ids) this.#ids = this.#newIds(aboveMs + 1);
    operation.renewId(this.#ids);
  }
  #newIds(leastMs = 0) {
    return new WriteIds(uuidV7(this.ports.clock, this.ports.random, leastMs));
  }
  #end(operation) {
    if (operation.state === "waiting") this.#waiting.delete(operation);
    this.#operations.take(operation.number);
    this.#bytes -= operation.bytes;
    operation.end();
  }
  #fail(operation, cause) {
    this.#end(operation);
    operation.reject(operation.failure(cause));
  }
  #sweep() {
    if (this.#operations.size === 0) {
      this.#sweeper?.();
      this.#sweeper = void 0;
      this.#expiring = [];
      return;
    }
    const nowMs = this.ports.clock.monotonicMs();
    this.#expire(nowMs);
    for (const operation of this.#waiting) {
      if (operation.resendAtMs <= nowMs) this.#route(operation);
    }
  }
  /** Fails the operations that have timed out. Under overload most do, so that must cost less than sending them. */
  #expire(nowMs) {
    if (nowMs >= this.#horizonMs) {
      this.#horizonMs = nowMs + HORIZON_MS;
      this.#expiring = this.#operations.filter(({ deadlineMs }) => deadlineMs <= this.#horizonMs);
      this.#unsentErrors.clear();
    }
    const expiring = this.#expiring;
    this.#expiring = [];
    for (const operation of expiring) {
      if (operation.state === "done") continue;
      if (operation.deadlineMs > nowMs) this.#expiring.push(operation);
      else this.#fail(operation, this.#unsentError(operation) ?? this.#timeoutError(operation));
    }
  }
  /** Returns the error of an operation that has spent all its time in the queue of a node that answers others. */
  #unsentError(operation) {
    const ring = this.source.current;
    const connection = this.#ownerOf(operation);
    if (operation.attemptId !== 0 || ring === void 0 || !connection?.isAnswering) return void 0;
    const { timeoutMs } = operation;
    const slot = operation.slotIn(ring.settings);
    const known2 = this.#unsentErrors.get(slot);
    if (known2?.timeoutMs === timeoutMs) return known2.error;
    const why = `${connection.node.address} is busy with this client's other operations`;
    const text = `gave up on slot ${slot} after ${timeoutMs} ms: ${why}. Nothing was written`;
    const error = new KvError("unavailable", text, {
      slot,
      ringVersion: ring.version
    });
    this.#unsentErrors.set(slot, {
      timeoutMs,
      error
    });
    return error;
  }
  #timeoutError(operation) {
    const ring = this.source.current;
    if (ring === void 0) return new KvError("unavailable", this.source.trouble);
    const undone = operation.ids !== void 0 && !operation.outcomeUnknown ? ". Nothing was written" : "";
    const slot = operation.slotIn(ring.settings);
    const connection = this.#ownerOf(operation);
    const error = connection?.lastError ?? operation.lastError;
    const silence = connection === void 0 ? "no data node has joined the cluster yet" : `${connection.node.address} does not answer`;
    const what = `gave up on slot ${slot} after ${operation.timeoutMs} ms: ${error?.message ?? silence}`;
    const code = error?.code === "damaged" ? "damaged" : "unavailable";
    const fields = {
      slot,
      ringVersion: ring.version,
      ...error?.reason && { reason: error.reason }
    };
    return new KvError(code, `${what}${this.source.otherCluster}${undone}`, fields);
  }
};

// core/client/fill.ts
var isFinal = (error) => isPermanent(error) || error instanceof KvError && error.code === "disk-full";
async function fill(context, saved) {
  const rows = saved.map(({ space = 0, key, value, ttlMs = 0 }) => ({
    space: spaceNumber(space),
    key,
    value,
    ttlMs
  }));
  if (rows[0] === void 0) return 0;
  const deadlineMs = deadlineOf(context);
  const slots = [slotOfBytes((await waitForRing(context)).settings, rows[0].key)];
  const request = () => ({ rows });
  const { parts, failure } = await askOwners(context, databases.fill, request, slots, deadlineMs, isFinal);
  if (failure === void 0) return parts[0].reply.written;
  const { cause = "its slot has no owner" } = failure;
  throw new KvError("outcome-unknown", messageOf(cause), {}, { cause });
}

// core/client/listing.ts
var UINT32_MAX2 = 2 ** 32 - 1;
async function* list(context, range, settings, signal) {
  const scope = new Scope(context.signal, signal);
  try {
    for await (const entries of mergedPages({
      ...context,
      signal: scope.signal
    }, range, settings)) {
      for (const { entry, atMs } of entries) {
        if (signal?.aborted) scope.signal.throwIfAborted();
        if (entry.ttlMs === void 0) yield entry;
        else {
          yield {
            ...entry,
            ttlMs: Math.max(1, Math.ceil(entry.ttlMs - (context.clock.monotonicMs() - atMs)))
          };
        }
      }
    }
  } finally {
    scope.close();
  }
}
async function* mergedPages(context, range, settings) {
  let deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const { reverse = false } = settings;
  if (reverse) checkLevel(ring, "a list in reverse");
  const order = (a, b) => reverse ? Buffer.compare(b, a) : Buffer.compare(a, b);
  let cursors = [{
    slots: settings.slots ?? [...ring.slots.keys()],
    entries: [],
    next: reverse ? range.until : range.from
  }];
  let failure;
  for (let left = settings.limit; left > 0; deadlineMs = deadlineOf(context)) {
    const filled = cursors.filter(({ entries, next }) => entries.length > 0 || next === void 0);
    const drained = cursors.filter((each) => !filled.includes(each));
    const share = Math.ceil(1.5 * left / Math.max(ring.nodes.length, 1)) + 2;
    const query = {
      ...range,
      ...databaseField(context),
      limit: share > UINT32_MAX2 ? 0 : share,
      keysOnly: settings.keysOnly,
      ...settings.collections ? { types: true } : {},
      ...settings.roots ? { roots: true } : {},
      ...reverse ? { reverse } : {},
      ...settings.takesPartialCopy ? { takesPartialCopy: true } : {},
      ...settings.withoutSessions ? { withoutSessions: true } : {}
    };
    const pages = await Promise.all(drained.map((cursor2) => nextPages(context, cursor2, query, deadlineMs)));
    failure ??= pages.find((page) => page.failure !== void 0)?.failure;
    if (failure !== void 0 && !settings.partial) throw failure;
    cursors = [...filled, ...pages.flatMap((page) => page.cursors)];
    const [end2] = cursors.flatMap(({ next }) => next ?? []).sort(order);
    const isReady = ({ entry: { key } }) => end2 === void 0 || (reverse ? Buffer.compare(key, end2) >= 0 : Buffer.compare(key, end2) < 0);
    const ready = cursors.flatMap(({ entries }) => entries.filter(isReady)).filter(({ entry: { key } }) => !settings.hides?.(key));
    cursors = cursors.map((each) => ({
      ...each,
      entries: each.entries.filter((entry) => !isReady(entry))
    }));
    yield ready.sort((a, b) => order(a.entry.key, b.entry.key)).slice(0, left);
    left -= ready.length;
    if (end2 === void 0) break;
  }
  if (failure !== void 0) throw failure;
}
async function nextPages(context, { slots, next }, query, deadlineMs) {
  const bound = known(next, "where the next page begins");
  const rest = query.reverse ? { until: bound } : { from: bound };
  const request = (slots2) => ({
    ...query,
    ...rest,
    slots: slots2
  });
  const { parts, failure } = await askOwners(context, kv.list, request, slots, deadlineMs);
  const atMs = context.clock.monotonicMs();
  const cursors = parts.map(({ slots: slots2, reply: { entries, next: next2 } }) => {
    const listed = entries.map(({ key, value, version, ttlMs, type }) => {
      const entry = ttlMs === 0 ? {
        key,
        value,
        version
      } : {
        key,
        value,
        version,
        ttlMs
      };
      return {
        atMs,
        entry: type === void 0 ? entry : {
          ...entry,
          collection: type
        }
      };
    });
    return {
      slots: slots2,
      entries: listed,
      next: next2.length === 0 ? void 0 : next2
    };
  });
  return {
    cursors,
    failure
  };
}
async function count(context, range) {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const query = {
    ...range,
    ...databaseField(context),
    limit: 0,
    keysOnly: true,
    withoutWaiters: true
  };
  const request = (slots) => ({
    ...query,
    slots
  });
  const { parts, failure } = await askOwners(context, kv.count, request, [...ring.slots.keys()], deadlineMs);
  if (failure !== void 0) throw failure;
  return parts.reduce((sum, { reply }) => sum + reply.keys, 0);
}
function databaseField({ db = 0 }) {
  return db === 0 ? {} : { db };
}

// core/client/lock/content.ts
var TOKEN_DIGITS = String(Number.MAX_SAFE_INTEGER).length;
var HEADER = /^leader (\S+) (\d+)\n/;
var HEADER_BYTES_MAX = 100;
function contentOf({ holder, value }, token) {
  if (value === void 0) return holder;
  const header = `leader ${holder} ${String(token).padStart(TOKEN_DIGITS, "0")}
`;
  return Buffer.concat([bytesFromText(header), value]);
}
function holderOf(content) {
  return headerOf(content)?.[1] ?? readBinary(content);
}
function leaderIn({ value, version }) {
  const header = headerOf(value);
  if (header === null) return void 0;
  return {
    token: Number(header[2]) || version,
    value: value.subarray(header[0].length)
  };
}
function headerOf(content) {
  return HEADER.exec(readBinary(content, 0, Math.min(content.length, HEADER_BYTES_MAX)));
}

// core/client/lease.ts
var RENEWALS_PER_TTL = 3;
var SAFE_SHARE = 0.9;
var RETRY_MS_MAX = 1e3;
var Lease = class {
  context;
  what;
  ttlMs;
  renew;
  #lost;
  lost;
  #ended;
  /** Aborts at the end or the loss, and with it a renewal in flight. */
  ended;
  #cancelRenewal;
  #cancelExpiry;
  #unsubscribe;
  /**
   * Creates a lease, whose timers begin with the first {@link extend}.
   *
   * @param what names the lock or session in the reason of `lost`
   * @param renew must call {@link extend}, {@link renewIn} or {@link lose}. If it rejects, it is tried again
   */
  constructor(context, what, ttlMs, renew) {
    this.context = context;
    this.what = what;
    this.ttlMs = ttlMs;
    this.renew = renew;
    this.#lost = new AbortController();
    this.lost = this.#lost.signal;
    this.#ended = new AbortController();
    this.ended = this.#ended.signal;
    this.#cancelRenewal = () => {
    };
    this.#cancelExpiry = () => {
    };
    this.#unsubscribe = () => {
    };
    this.#unsubscribe = onAbort(context.closing, () => this.lose("the client was closed"));
  }
  /** Restarts the timers of renewal and expiry for a TTL that runs from `startMs`, by the monotonic clock. */
  extend(startMs) {
    if (this.ended.aborted) return;
    const { context: { clock }, ttlMs } = this;
    const elapsedMs = clock.monotonicMs() - startMs;
    const expire = () => this.lose("it could not be renewed within its TTL");
    this.#cancelExpiry();
    this.#cancelExpiry = clock.after(Math.max(0, SAFE_SHARE * ttlMs - elapsedMs), expire);
    this.renewIn(Math.max(0, ttlMs / RENEWALS_PER_TTL - elapsedMs));
  }
  renewIn(delayMs) {
    if (this.ended.aborted) return;
    this.#cancelRenewal();
    this.#cancelRenewal = this.context.clock.after(delayMs, () => void this.#tryRenewal());
  }
  lose(reason) {
    if (this.ended.aborted) return;
    const error = new KvError("refused", `${this.what} is lost: ${reason}`);
    this.end(error);
    this.#lost.abort(error);
  }
  /** Stops the renewals, without signalling `lost`. `reason` becomes that of {@link ended}. */
  end(reason) {
    this.#ended.abort(reason);
    this.#cancelRenewal();
    this.#cancelExpiry();
    this.#unsubscribe();
  }
  async #tryRenewal() {
    try {
      await this.renew();
    } catch (error) {
      if (isPermanent(error)) this.lose(error.message);
      else this.renewIn(Math.min(this.ttlMs / 10, RETRY_MS_MAX));
    }
  }
};

// core/client/lock/held.ts
var NO_VERSION = Number.MAX_SAFE_INTEGER;
var HeldLock = class {
  context;
  claim;
  dequeued;
  token;
  lost;
  #lease;
  /** The key's version after the last acknowledged renewal. */
  #version;
  #releasing;
  /**
   * Starts to renew a lock that has just been taken.
   *
   * @param startMs when the put that took the lock was issued: the TTL may have begun then
   * @param dequeued resolves when the holder's ticket has left the queue
   */
  constructor(context, claim, version, startMs, dequeued) {
    this.context = context;
    this.claim = claim;
    this.dequeued = dequeued;
    this.token = this.#version = version;
    this.#lease = new Lease(context, `the lock ${JSON.stringify(claim.name)}`, claim.ttlMs, () => this.#renew());
    this.lost = this.#lease.lost;
    this.#lease.extend(startMs);
  }
  release() {
    this.#lease.end();
    return this.#releasing ??= giveBack(this.context, this.claim, this.#version).then(() => this.dequeued);
  }
  [Symbol.asyncDispose]() {
    return this.release();
  }
  async #renew() {
    const { clock, store } = this.context;
    const { name, ttlMs } = this.claim;
    const lease = this.#lease;
    const startMs = clock.monotonicMs();
    const options = {
      ifVersion: this.#version,
      ttlMs,
      timeoutMs: ttlMs,
      signal: lease.ended
    };
    const result = await store.put(name, contentOf(this.claim, this.token), options);
    const isRenewed = result.outcome !== "condition-failed";
    const version = isRenewed ? result.version : await ownVersion(this.context, this.claim, result);
    if (version === void 0) return lease.lose("its key expired, or another client changed it");
    this.#version = version;
    if (isRenewed) lease.extend(startMs);
    else lease.renewIn(0);
  }
};
async function giveBack(context, claim, version) {
  const { name, timeoutMs } = claim;
  try {
    for (let ifVersion = version; ifVersion !== void 0; ) {
      const result = await context.store.delete(name, {
        ifVersion,
        timeoutMs
      });
      if (result.outcome !== "condition-failed") return;
      ifVersion = await ownVersion(context, claim, result);
    }
  } catch (error) {
    if (context.closing.aborted) return;
    const fields = {
      lock: name,
      error: messageOf(error)
    };
    context.log("warn", "could not release a lock; it may stay taken until its TTL expires", fields);
  }
}
async function ownVersion({ store }, { name, holder, timeoutMs }, { version, present }) {
  if (version === 0) return void 0;
  const current = present ?? await store.get(name, { timeoutMs });
  return current !== void 0 && holderOf(current.value) === holder ? current.version : void 0;
}

// core/ring/tickets.ts
var TICKET_MARKER = "\xFFwaiter\xFF";
var TICKET_SUFFIX_BYTES = 20;
var TICKET_EXTRA_BYTES = TICKET_MARKER.length + TICKET_SUFFIX_BYTES;
function isTicket(key) {
  const at = key.length - TICKET_EXTRA_BYTES;
  return at > 0 && key[at] === 255 && readBinary(key, at, at + TICKET_MARKER.length) === TICKET_MARKER;
}

// core/client/lock/ticket.ts
var TTL_MS = {
  min: 1e3,
  max: 5e3
};
var WITHDRAWN_TTL_MS = 1;
function isWithdrawn({ key, ttlMs = Infinity }) {
  return isTicket(key) && ttlMs <= WITHDRAWN_TTL_MS;
}
var Ticket = class {
  context;
  claim;
  /** The ticket's number in the order of arrival, or Infinity until it is in the queue. */
  number;
  /** The key prefix that all tickets of this lock share, as a binary string. */
  #prefix;
  #ttlMs;
  #key;
  #left;
  #cancelRenewal;
  constructor(context, claim) {
    this.context = context;
    this.claim = claim;
    this.number = Infinity;
    this.#left = new AbortController();
    this.#cancelRenewal = () => {
    };
    this.#prefix = readBinary(bytesFromText(claim.name)) + TICKET_MARKER;
    this.#ttlMs = Math.min(Math.max(claim.ttlMs, TTL_MS.min), TTL_MS.max);
  }
  /** Joins the queue. `failed` is called if the ticket can never be renewed again. */
  async enter(signal, failed) {
    const { random, store } = this.context;
    const { timeoutMs } = this.claim;
    const { slot, layout } = await this.#slot(signal);
    const id = Array.from(random.bytes(7), (byte) => byte.toString(16).padStart(2, "0")).join("");
    const candidate = (i2) => this.#prefix + id + i2.toString(16).padStart(TICKET_SUFFIX_BYTES - id.length, "0");
    let i = 0;
    while (slotOfKey(layout, candidate(i)) !== slot) i++;
    const key = this.#key = bytesFromBinary(candidate(i));
    this.number = (await store.put(key, "", {
      ttlMs: this.#ttlMs,
      timeoutMs,
      signal
    })).version;
    this.#renewIn(this.#ttlMs / 2, key, failed);
  }
  /** The key of the nearest ticket ahead of this one; before `enter`, of the last one in the queue. */
  async predecessor(signal) {
    const { slot } = await this.#slot(signal);
    const options = {
      timeoutMs: this.claim.timeoutMs,
      signal
    };
    let nearest;
    for (const entry of await this.context.store.listSlot(bytesFromBinary(this.#prefix), slot, options)) {
      if (!isTicket(entry.key) || entry.ttlMs === void 0 || numberOf(entry) >= this.number) continue;
      if (nearest === void 0 || numberOf(entry) > numberOf(nearest)) nearest = entry;
    }
    return nearest?.key;
  }
  /** Leaves the queue without the lock. It never rejects. */
  async withdraw() {
    if (this.#key === void 0) return await this.leave();
    const options = {
      ttlMs: WITHDRAWN_TTL_MS,
      timeoutMs: Math.min(this.claim.timeoutMs, this.#ttlMs)
    };
    await Promise.all([this.context.store.put(this.#key, "", options).catch(() => {
    }), this.leave()]);
  }
  /** Leaves the queue. It never rejects, since a ticket that cannot be deleted expires soon. */
  async leave() {
    this.#left.abort();
    this.#cancelRenewal();
    if (this.#key === void 0) return;
    const timeoutMs = Math.min(this.claim.timeoutMs, this.#ttlMs);
    await this.context.store.delete(this.#key, { timeoutMs }).catch(() => {
    });
  }
  async #slot(signal) {
    const { settings: layout } = await this.context.store.ring({
      timeoutMs: this.claim.timeoutMs,
      signal
    });
    return {
      slot: slotOfKey(layout, this.#prefix.slice(0, -TICKET_MARKER.length)),
      layout
    };
  }
  /**
   * Schedules the ticket's next renewal. That put has no condition, so a waiter whose ticket expired during a pause
   * gets its place back.
   */
  #renewIn(delayMs, key, failed) {
    const { clock, store } = this.context;
    const { signal } = this.#left;
    const ttlMs = this.#ttlMs;
    if (signal.aborted) return;
    this.#cancelRenewal = clock.after(delayMs, () => {
      store.put(key, String(this.number), {
        ttlMs,
        timeoutMs: ttlMs,
        signal
      }).then(() => this.#renewIn(ttlMs / 2, key, failed), (error) => isPermanent(error) ? failed(error) : this.#renewIn(ttlMs / 10, key, failed));
    });
  }
};
function numberOf({ value, version }) {
  return Number(readBinary(value)) || version;
}

// core/client/lock.ts
var DEFAULT_TTL_MS = 1e4;
var POLL_MS2 = 250;
var CONTENDED_MS = 1e3;
var Locks = class {
  context;
  /** This client's waiters for each lock name, in the order of their calls. No set is empty. */
  #waiters;
  /** The last lock that this client got after waiting for others, and when. */
  #contended;
  constructor(context) {
    this.context = context;
    this.#waiters = /* @__PURE__ */ new Map();
  }
  /** Waits for the lock `name`, and resolves once this client holds it. */
  async acquire(name, options) {
    const { ttlMs = DEFAULT_TTL_MS, waitMs = Infinity, timeoutMs, signal, onBackgroundWork, value } = options;
    const claim = {
      name,
      holder: this.context.random.uuid(),
      value,
      ttlMs,
      timeoutMs
    };
    const local = this.#waiters.get(name) ?? /* @__PURE__ */ new Set();
    const waiter = new Waiter(this.context, claim, waitMs, signal);
    this.#waiters.set(name, local.add(waiter));
    onBackgroundWork?.(waiter.finished);
    const { clock } = this.context;
    const isContended = this.#contended?.name === name && clock.monotonicMs() - this.#contended.atMs < CONTENDED_MS;
    try {
      const lock = await waiter.run(local, isContended && waitMs >= timeoutMs);
      if (waiter.hasWaited) this.#contended = {
        name,
        atMs: clock.monotonicMs()
      };
      return lock;
    } finally {
      local.delete(waiter);
      if (local.size === 0) this.#waiters.delete(name);
    }
  }
};
var Waiter = class {
  context;
  claim;
  waitMs;
  #ticket;
  /** The scope of the whole call. It ends with the caller's abort, or when the client is closed. */
  #call;
  /**
   * The scope of the wait, which ends with the call or after `waitMs`. An attempt to take the lock is not bound by it,
   * so even `waitMs: 0` gets a free lock.
   */
  #waiting;
  /**
   * Resolves when this client's later calls for the same lock may join the lock's queue without overtaking this one.
   */
  #placed;
  #finished;
  /**
   * Resolves when the waiter has removed its ticket from the lock's queue, and has released the lock if it got it only
   * after giving up.
   */
  finished;
  /** Whether it has waited for another client's ticket or lock. */
  hasWaited;
  /** Whether the last attempt to take the lock has an unknown outcome, so that this waiter may hold it. */
  #mayHold;
  /**
   * Whether the waiter can join the lock's queue. It cannot if its ticket, a key that begins with the lock's name,
   * would exceed the limit on key length. It then competes with the first in line.
   */
  #canQueue;
  constructor(context, claim, waitMs, signal) {
    this.context = context;
    this.claim = claim;
    this.waitMs = waitMs;
    this.#placed = Promise.withResolvers();
    this.#finished = Promise.withResolvers();
    this.finished = this.#finished.promise;
    this.hasWaited = false;
    this.#mayHold = false;
    this.#ticket = new Ticket(context, claim);
    this.#call = new Scope(context.closing, signal);
    this.#waiting = new Scope(this.#call.signal);
    this.#canQueue = bytesFromText(claim.name).length + TICKET_EXTRA_BYTES <= USUAL_KEY_BYTES_MAX;
  }
  /**
   * Waits for the lock, and takes it. `local` has this client's waiters for the same lock, this one included. With
   * `expectsQueue`, it joins the queue without looking whether there is one.
   */
  async run(local, expectsQueue) {
    const { claim, context, waitMs } = this;
    const giveUp = () => {
      const what = `gave up on the lock ${JSON.stringify(claim.name)} after ${waitMs} ms`;
      this.#waiting.abort(new KvError("unavailable", `${what}: another client holds it, or is ahead in line`));
    };
    const cancelTimer = waitMs > 0 && waitMs < Infinity ? context.clock.after(waitMs, giveUp) : void 0;
    if (waitMs <= 0) giveUp();
    let lock;
    try {
      if (claim.value !== void 0) {
        const options = {
          timeoutMs: claim.timeoutMs,
          signal: this.#call.signal
        };
        checkLevel(await context.store.ring(options), "an election");
      }
      const first = local.values().next().value ?? this;
      if (first !== this) await abortable(first.#placed.promise, this.#waiting.signal);
      else if (!expectsQueue) lock = await this.#takeIfNobodyWaits();
      lock ??= await this.#waitInLine(local);
      return lock;
    } catch (error) {
      if (this.#mayHold || !(error instanceof KvError)) throw error;
      if (error.code !== "outcome-unknown") throw error;
      throw error.cause instanceof KvError ? error.cause : error;
    } finally {
      cancelTimer?.();
      this.#call.close();
      this.#placed.resolve();
      const undone = this.#mayHold ? giveBack(context, claim, NO_VERSION) : void 0;
      const left = lock === void 0 ? this.#ticket.withdraw() : this.#ticket.leave();
      void Promise.all([undone, left]).then(() => this.#finished.resolve());
    }
  }
  async #takeIfNobodyWaits() {
    const ahead = await this.#queueing(() => this.#ticket.predecessor(this.#call.signal));
    return ahead === void 0 ? await this.#take() : void 0;
  }
  async #waitInLine(local) {
    const { signal } = this.#waiting;
    signal.throwIfAborted();
    const entered = this.#queueing(() => this.#ticket.enter(signal, (error) => this.#call.abort(error)));
    this.#placed.resolve();
    await entered;
    let isQueueOrderly = true;
    for (let isNext = false; ; ) {
      const neighbour = this.#nearestAhead(local);
      if (neighbour !== void 0) {
        await abortable(neighbour.finished, signal);
        continue;
      }
      const lock = isNext ? await this.#take() : void 0;
      if (lock !== void 0) return lock;
      const ahead = await this.#queueing(() => this.#ticket.predecessor(signal));
      if (ahead === void 0 && !isNext) {
        isNext = true;
        continue;
      }
      const end2 = await this.#untilAbsent(ahead ?? this.claim.name);
      if (ahead !== void 0 && end2 !== "deleted") isQueueOrderly = false;
      isNext = isQueueOrderly;
    }
  }
  #nearestAhead(local) {
    let nearest;
    for (const other of local) {
      const { number } = other.#ticket;
      if (number >= this.#ticket.number) continue;
      if (nearest === void 0 || number > nearest.#ticket.number) nearest = other;
    }
    return nearest;
  }
  /**
   * Runs `step`, an operation on the lock's queue of tickets. Returns undefined instead if the lock's name is too long
   * for a ticket to fit the cluster's key limit.
   */
  async #queueing(step) {
    try {
      return this.#canQueue ? await step() : void 0;
    } catch (error) {
      if (!(error instanceof KvError && error.code === "too-large")) throw error;
      this.#canQueue = false;
      return void 0;
    }
  }
  async #take() {
    const { claim, context } = this;
    const { name, ttlMs, timeoutMs } = claim;
    const options = {
      ifAbsent: true,
      ttlMs,
      timeoutMs,
      signal: this.#call.signal
    };
    const startMs = context.clock.monotonicMs();
    try {
      const { outcome, version } = await context.store.put(name, contentOf(claim, 0), options);
      if (outcome === "condition-failed") return void 0;
      return new HeldLock(context, claim, version, startMs, this.finished);
    } catch (error) {
      this.#mayHold = error instanceof KvError && error.code === "outcome-unknown";
      throw error;
    }
  }
  /**
   * Waits until the key is gone. Resolves with "deleted" if it has seen a plain delete, and with "unknown" after anything
   * else, such as an expiry. It may then even be early.
   */
  async #untilAbsent(key) {
    const { clock, store } = this.context;
    const { signal } = this.#waiting;
    let isPresent = false;
    this.hasWaited = true;
    try {
      for await (const change of store.watch(key, {
        signal,
        timeoutMs: this.claim.timeoutMs
      })) {
        if (change.type === "delete" && !change.expired && !signal.aborted) return "deleted";
        isPresent = change.type === "ready" ? isPresent : change.type === "put" && !isWithdrawn(change);
        if (!isPresent) break;
      }
    } catch (error) {
      if (!(error instanceof KvError && error.code === "overloaded")) throw error;
      await pause({
        clock,
        signal
      }, POLL_MS2);
    }
    signal.throwIfAborted();
    return "unknown";
  }
};

// core/ring/archiving.ts
function definedFieldsOf({ seal, directory }) {
  return {
    ...seal !== void 0 && { seal },
    ...directory !== void 0 && { directory }
  };
}

// core/ring/login_history.ts
var EMPTY2 = {
  users: [],
  revoked: [],
  isPartial: false,
  isRestored: false,
  version: 0
};
var UNKNOWN_HISTORY = {
  ...EMPTY2,
  isPartial: true
};

// core/ring/old_levels.ts
var FULL_STOP_ADVICE = "Stop all servers, and start the new ones on the same data";

// core/ring/document.ts
function refuse(what) {
  throw new KvError("invalid", `ring: ${what}`);
}
var RING_REQUEST = { knowsShards: true };
function ringFromMessage(message) {
  const { settings, forced, departed, peakNodes, lastMember, formerPrimary, users, passwords, loginHistory, versionsAbove, archiving, finalExport, loading, maxmemory, maxmemorySuspendedAtMs, following, followed, keyspaceEvents, databases: databases2, tls: tls3, replicas: _, ...others } = message;
  if (settings === void 0) return refuse("settings are missing");
  checkSettings(settings);
  const nodes = message.nodes.map(({ ref, address, label, leaving, standIn, standsInFor, zone, unfit }, i) => {
    if (ref === void 0) return refuse(`nodes[${i}] has no id`);
    const member = asMember({
      ref,
      address,
      zone,
      leaving,
      unfit: unfitnessFrom(unfit)
    });
    return {
      ...member,
      label,
      ...standIn ? { standIn } : {},
      ...standsInFor ? { standsInFor } : {}
    };
  });
  const standbys = message.standbys.map(({ ref, address, leaving, zone, unfit }, i) => {
    if (ref === void 0) return refuse(`standbys[${i}] has no id`);
    return asMember({
      ref,
      address,
      zone,
      leaving,
      unfit: unfitnessFrom(unfit)
    });
  });
  const ring = {
    ...others,
    settings,
    nodes,
    standbys,
    assigned: expandRuns(message.assigned, settings.msn, ({ label }) => label),
    slots: expandRuns(message.slots, settings.msn, entryOf),
    ...forced.length > 0 ? { forced: forced.map(forcedFromMessage) } : {},
    ...departed.length > 0 ? { departed } : {},
    ...peakNodes !== void 0 && { peakNodes },
    ...lastMember !== void 0 && { lastMember },
    ...formerPrimary !== void 0 && { formerPrimary },
    ...users.length > 0 ? { users } : {},
    ...passwords && { passwords },
    ...loginHistory && { loginHistory },
    ...versionsAbove === 0 ? {} : { versionsAbove },
    ...archiving && { archiving: definedFieldsOf(archiving) },
    ...finalExport && { finalExport },
    ...loading && { loading },
    ...maxmemory && { maxmemory },
    ...maxmemorySuspendedAtMs !== void 0 && { maxmemorySuspendedAtMs },
    ...following && { following },
    ...followed !== void 0 && { followed },
    ...keyspaceEvents !== void 0 && { keyspaceEvents },
    ...databases2 !== void 0 && { databases: databases2 },
    ...tls3 && { tls: tls3 }
  };
  checkRing(ring);
  return ring;
}
function unfitnessFrom(text) {
  return UNFITNESSES.find((each) => each === text);
}
function forcedFromMessage({ from, to, ...others }, i) {
  if (from === void 0 || to === void 0) refuse(`forced[${i}] lacks its old or new owner`);
  return {
    ...others,
    from,
    to
  };
}
function entryOf({ owner, epoch, isr, isrSeq, lineage, alone }) {
  const once = {
    ...lineage > 0 ? { lineage } : {},
    ...alone.length > 0 ? { alone } : {}
  };
  return {
    owner,
    epoch,
    isr,
    isrSeq,
    ...once
  };
}
function expandRuns(runs, msn, make) {
  const slots = [];
  for (const run of runs) {
    const { first, last: last2 } = run;
    if (first !== slots.length || !(last2 >= first && last2 < msn)) {
      refuse(`slots ${first}..${last2} do not follow slot ${slots.length - 1} below ${msn}`);
    }
    const entry = make(run);
    while (slots.length <= last2) slots.push(entry);
  }
  return slots;
}
function checkRing(ring) {
  checkSettings(ring.settings);
  checkCount(ring.version, 1, "version");
  checkCount(ring.level, OLDEST_LEVEL, "level");
  checkCount(ring.versionsAbove ?? 0, 0, "versionsAbove");
  for (const name of [
    "clusterId",
    "writer",
    "nonce"
  ]) {
    if (ring[name] === "") refuse(`${name} is empty`);
  }
  checkNodes(ring.nodes, ring.settings.msn);
  checkStandbys(ring);
  checkCount(ring.copies, 1, "copies");
  checkCount(ring.peakNodes ?? 1, 1, "peakNodes");
  checkCount(ring.promiseMs, PROMISE_MS_MIN, "promiseMs");
  checkAssigned(ring);
  if (ring.slots.length !== ring.settings.msn) {
    refuse(`it has ${ring.slots.length} slots, but msn is ${ring.settings.msn}`);
  }
  let previous;
  for (const [slot, entry] of ring.slots.entries()) {
    if (entry !== previous) checkEntry(entry, slot);
    previous = entry;
  }
}
function checkNodes(nodes, msn) {
  const ids = /* @__PURE__ */ new Set();
  let previousLabel = -1;
  for (const [i, { ref, address, label }] of nodes.entries()) {
    checkRef(ref, `nodes[${i}]`);
    if (ids.has(ref.id)) refuse(`node ${ref.id} has two labels`);
    ids.add(ref.id);
    if (address === "") refuse(`nodes[${i}].address is empty`);
    checkCount(label, 0, `nodes[${i}].label`);
    if (label >= msn) refuse(`nodes[${i}].label ${label} is not below msn ${msn}`);
    if (label <= previousLabel) {
      refuse(`nodes[${i}].label ${label} is not above the one before, ${previousLabel}`);
    }
    previousLabel = label;
  }
}
function checkStandbys({ nodes, standbys }) {
  let previous = "";
  for (const [i, { ref, address }] of standbys.entries()) {
    checkRef(ref, `standbys[${i}]`);
    if (address === "") refuse(`standbys[${i}].address is empty`);
    if (ref.id <= previous) refuse(`standbys[${i}].id ${ref.id} is not above the one before, ${previous}`);
    if (nodes.some((node) => node.ref.id === ref.id)) refuse(`standby ${ref.id} has a label too`);
    previous = ref.id;
  }
}
function checkAssigned({ assigned, settings: { msn } }) {
  if (assigned.length === 0) return;
  if (assigned.length !== msn) refuse(`it assigns ${assigned.length} slots, but msn is ${msn}`);
  for (const [slot, label] of assigned.entries()) {
    checkCount(label, 0, `assigned[${slot}]`);
    if (label >= msn) refuse(`assigned[${slot}] ${label} is not below msn ${msn}`);
  }
}
function checkEntry({ owner, epoch, isr, isrSeq, lineage = 0, alone = [] }, slot) {
  checkCount(epoch, owner === void 0 ? 0 : 1, `slots[${slot}].epoch`);
  checkCount(isrSeq, 0, `slots[${slot}].isrSeq`);
  checkCount(lineage, 0, `slots[${slot}].lineage`);
  if (lineage > epoch) refuse(`slots[${slot}] has lineage ${lineage}, above its epoch ${epoch}`);
  for (const start of alone) {
    if (start.lastEpoch < start.epoch && start.epoch <= epoch) continue;
    refuse(`slots[${slot}].alone has epochs ${start.lastEpoch} and ${start.epoch}, its epoch is ${epoch}`);
  }
  for (const [i, ref] of isr.entries()) {
    checkRef(ref, `slots[${slot}].isr[${i}]`);
    if (isr.findIndex((other) => other.id === ref.id) !== i) {
      refuse(`slots[${slot}].isr has node ${ref.id} twice`);
    }
  }
  if (owner === void 0) {
    if (epoch !== 0 || isr.length > 0) {
      refuse(`slots[${slot}] has no owner, but epoch ${epoch} and ${isr.length} in isr`);
    }
    return;
  }
  checkRef(owner, `slots[${slot}].owner`);
  const member = isr.find((ref) => ref.id === owner.id);
  if (member?.incarnation !== owner.incarnation) {
    refuse(`slots[${slot}].isr does not contain the owner ${owner.id} incarnation ${owner.incarnation}`);
  }
}
function checkRef({ id, incarnation }, path) {
  if (id === "") refuse(`${path}.id is empty`);
  checkCount(incarnation, 1, `${path}.incarnation`);
}
function checkCount(value, least, path) {
  if (!Number.isSafeInteger(value) || value < least) {
    refuse(`${path} ${value} is not an integer from ${least} on`);
  }
}
var COUNT = 10 ** 11;
var INCARNATION = Number.MAX_SAFE_INTEGER;
var UNFIT_BYTES = Math.max(...UNFITNESSES.map((cause) => `,"unfit":"${cause}"`.length));

// core/client/lookouts.ts
var LOOKOUTS_MAX = 2;
var SILENT_MS = 25e3;
var REPLACE_MS = 1e3;
var Lookouts = class {
  ports;
  received;
  #open;
  #notBeforeMs;
  #clusterId;
  /**
   * The ring, and the server that is the client's main source of rings, for which the extra subscriptions were chosen.
   * They are chosen again when either changes, or one of them is lost.
   */
  #chosenFor;
  /**
   * Whether the client's subscriptions to the ring leave out some machine of the cluster. The client then also polls
   * for the ring.
   */
  isPartial;
  constructor(ports, received) {
    this.ports = ports;
    this.received = received;
    this.#open = /* @__PURE__ */ new Set();
    this.#notBeforeMs = -Infinity;
    this.isPartial = false;
  }
  /**
   * Replaces the extra subscriptions to the ring that are lost or useless. `followed` is the client's main source of
   * rings. Call it periodically.
   */
  maintain(ring, followed) {
    const nowMs = this.ports.clock.monotonicMs();
    for (const lookout of this.#open) {
      if (nowMs - lookout.heardMs >= SILENT_MS) this.#drop(lookout);
    }
    const isChosen = this.#chosenFor?.ring === ring && this.#chosenFor.followed === followed;
    if (isChosen || nowMs < this.#notBeforeMs) return;
    this.#choose(ring, followed);
    this.#chosenFor = {
      ring,
      followed
    };
  }
  close() {
    for (const lookout of this.#open) this.#drop(lookout);
  }
  #choose(ring, followed) {
    const members = membersOf(ring);
    this.#clusterId = ring.clusterId;
    for (const lookout of this.#open) {
      const { address } = lookout.member;
      const isListed = members.some((member) => member.address === address);
      if (!isListed || hostOf(address) === hostOf(followed)) this.#drop(lookout);
    }
    const isSpread = new Set(members.map(({ address }) => hostOf(address))).size > 1;
    let candidates = isSpread ? this.#candidates(members, followed) : [];
    while (candidates.length > 0 && this.#open.size < LOOKOUTS_MAX) {
      this.#subscribe(candidates[this.ports.random.below(candidates.length)], ring.version);
      candidates = this.#candidates(members, followed);
    }
    this.isPartial = candidates.length > 0;
  }
  /**
   * Returns the nodes on machines that send the client no rings yet. If some of them are in a zone that sends none, it
   * returns only those.
   */
  #candidates(members, followed) {
    const hosts = /* @__PURE__ */ new Set([hostOf(followed), ...Array.from(this.#open.values(), ({ member }) => hostOf(member.address))]);
    const isCovered = ({ address }) => hosts.has(hostOf(address));
    const zones = new Set(members.filter(isCovered).map(zoneOf));
    const others = members.filter((member) => !isCovered(member));
    const distant = others.filter((member) => !zones.has(zoneOf(member)));
    return distant.length > 0 ? distant : others;
  }
  #subscribe(member, aboveVersion) {
    const { clock, transport } = this.ports;
    const stream = transport.stream(member.address, routing.watchRing, {
      message: (message) => this.#receive(lookout, message),
      closed: () => this.#failed(lookout)
    });
    const lookout = {
      member,
      stream,
      heardMs: clock.monotonicMs()
    };
    this.#open.add(lookout);
    stream.send({
      ...RING_REQUEST,
      aboveVersion
    });
  }
  #receive(lookout, message) {
    if (!this.#open.has(lookout)) return;
    lookout.heardMs = this.ports.clock.monotonicMs();
    if (message.clusterId === this.#clusterId) this.received(message, lookout.member.address);
  }
  #failed(lookout) {
    if (!this.#open.has(lookout)) return;
    this.#notBeforeMs = this.ports.clock.monotonicMs() + REPLACE_MS;
    this.#drop(lookout);
  }
  #drop(lookout) {
    this.#open.delete(lookout);
    this.#chosenFor = void 0;
    lookout.stream.cancel();
  }
};
function hostOf(address) {
  return splitAddress(address).host;
}

// core/platform/timing.ts
var RPC_TIMEOUT_MS = 1e3;
var HEARTBEATS_PER_LEASE = 4;
var CLOCK_DRIFT = 0.1;
var SKEW_MS = 50;
var LEASE_SHARE = 0.8;
var SUCCESSOR_WAIT_MS = 80;
var PROPOSAL_HOLD_MS = 20;
var UNSERVED_WAIT_MS = 250;
var OUTAGE_MS = 3e3;
assert(LEASE_SHARE * (1 + CLOCK_DRIFT) <= 1 - CLOCK_DRIFT, "an owner's lease ends before its follower's");
assert(LEASE_SHARE * HEARTBEATS_PER_LEASE > 2, "a lease survives a lost heartbeat");
assert(SUCCESSOR_WAIT_MS + PROPOSAL_HOLD_MS < UNSERVED_WAIT_MS, "an operation outwaits a prompt hand-over");
var CUT_PATIENCE_MS = 5e3;

// core/client/rollback_watch.ts
var PATIENCE_MS = 1e3;
var RollbackWatch = class {
  ports;
  /**
   * A ring from the client's server that suggests a rollback, since it is neither the client's ring nor newer, and the
   * time at which to ask all servers about it.
   */
  #doubt;
  constructor(ports) {
    this.ports = ports;
  }
  /**
   * Notes a ring from the server to which the client subscribes. If it differs from the client's `current` one, a check
   * for a rollback of the ring becomes due later.
   */
  heard(message, current) {
    const dueMs = this.#doubt?.dueMs ?? this.ports.clock.monotonicMs() + PATIENCE_MS;
    this.#doubt = isSame(message, current) ? void 0 : {
      message,
      dueMs
    };
  }
  get isDue() {
    return this.#doubt !== void 0 && this.ports.clock.monotonicMs() >= this.#doubt.dueMs;
  }
  /**
   * Asks all servers for their rings. If the cluster has gone back from `current` to an earlier ring, it resolves with
   * that one, and otherwise with undefined. Never rejects.
   */
  async inquire(current, servers) {
    const { clock } = this.ports;
    const doubt = known(this.#doubt, "the doubt that is due");
    doubt.dueMs = Infinity;
    const agreed = await this.#agreedRing(doubt.message, servers).catch(() => void 0);
    if (this.#doubt !== void 0) this.#doubt.dueMs = clock.monotonicMs() + PATIENCE_MS;
    if (agreed === void 0) return void 0;
    this.#doubt = void 0;
    const isEarlier = agreed.version <= current.version && !isSame(agreed, current);
    return isEarlier && agreed.clusterId === current.clusterId ? agreed : void 0;
  }
  /** Returns the active master's ring, if most of its members answer, and no server that answers has a newer one. */
  async #agreedRing(heard, servers) {
    const { transport } = this.ports;
    const members = membersOf(ringFromMessage(heard)).map(({ address }) => address);
    const ping = async (address) => [address, await transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() => void 0)];
    const replies = new Map(await Promise.all([.../* @__PURE__ */ new Set([
      heard.writer,
      ...members,
      ...servers
    ])].map(ping)));
    const answering = members.filter((address) => replies.get(address) !== void 0);
    if (!replies.get(heard.writer)?.active || 2 * answering.length <= members.length) return void 0;
    const ring = ringFromMessage(await transport.call(heard.writer, routing.getRing, RING_REQUEST, RPC_TIMEOUT_MS));
    return replies.values().some((reply) => (reply?.ringVersion ?? 0) > ring.version) ? void 0 : ring;
  }
};
function isSame(a, b) {
  return a.version === b.version && a.nonce === b.nonce;
}

// core/client/ring_source.ts
var PING_PERIOD_MS = 300;
var SILENT_MS_WHEN_STUCK = 1e3;
var CHECKS_PER_SEARCH = 4;
var POLL_PERIOD_MS = 5e3;
var Followed = class {
  address;
  stream;
  /** When the server last sent or answered something. */
  heardMs;
  /**
   * Whether the server is a master. It is undefined until the client first pings it, which a short-lived client never
   * does.
   */
  isMaster;
  checks;
  checking;
  constructor(address) {
    this.address = address;
    this.stream = void 0;
    this.heardMs = -Infinity;
    this.isMaster = void 0;
    this.checks = 0;
    this.checking = false;
  }
};
var RingSource = class {
  options;
  #current;
  #followed;
  #lookouts;
  #rollbacks;
  #polledMs;
  /** Consecutive servers that failed before they sent a valid ring. */
  #failures;
  /** The number of consecutive attempts to get a ring that have found nothing listening at the address. */
  #absent;
  #lastError;
  /** A suffix for error messages, which says that an address leads to another cluster. It is empty if none does. */
  otherCluster;
  #backoff;
  #fetchErrors;
  #asking;
  #closed;
  #checks;
  #listener;
  /** The time since which the listener has needed a newer ring, or Infinity if it needs none. */
  #neededMs;
  /** Callers that wait for the first ring. */
  #waiters;
  constructor(options) {
    this.options = options;
    this.#current = void 0;
    this.#followed = void 0;
    this.#failures = 0;
    this.#absent = 0;
    this.#lastError = void 0;
    this.otherCluster = "";
    this.#backoff = void 0;
    this.#fetchErrors = /* @__PURE__ */ new Map();
    this.#asking = /* @__PURE__ */ new Map();
    this.#closed = false;
    this.#checks = void 0;
    this.#listener = void 0;
    this.#neededMs = Infinity;
    this.#waiters = /* @__PURE__ */ new Set();
    this.#lookouts = new Lookouts(options, (message, from) => this.#offer(message, from));
    this.#rollbacks = new RollbackWatch(options);
    this.#polledMs = options.clock.monotonicMs();
    if (options.masters.length > 0) return;
    throw new KvError("invalid", "no address was given: name at least one server, as in 127.0.0.1:9666");
  }
  start(listener) {
    this.#listener = listener;
    const { clock, pingPeriodMs = PING_PERIOD_MS } = this.options;
    this.#checks = clock.every(pingPeriodMs, () => {
      this.#lookElsewhere();
      void this.#check();
      if (this.#rollbacks.isDue) void this.#goBackIfAgreed();
    });
    this.#follow(this.options.masters[0]);
  }
  /**
   * The newest ring, or undefined before the first. Its version decreases only if the whole cluster has gone back to an
   * earlier ring.
   */
  get current() {
    return this.#current;
  }
  get isClosed() {
    return this.#closed;
  }
  /**
   * The error to report while no server of the client's cluster answers, but a server of another cluster does. It is
   * undefined otherwise.
   */
  get replacement() {
    if (this.otherCluster === "" || this.#failures <= this.#servers().length) return void 0;
    return new KvError("unavailable", `no server of the cluster answers${this.otherCluster}`);
  }
  /** The reason why there is no ring, as text for an error message. */
  get trouble() {
    const names = this.options.masters.join(", ");
    const error = this.#lastError;
    if (error !== void 0 && !(error instanceof UnreachableError)) return messageOf(error);
    const reason = this.#absent > 0 && error instanceof UnreachableError ? ` (${error.absence})` : "";
    return `no server answers at ${names}${reason}. Start kv server or kv up, or give another address`;
  }
  /** The newest ring, or the first to arrive. Rejects with `unavailable` at the timeout. */
  async wait(timeoutMs) {
    if (this.#current !== void 0) return this.#current;
    if (this.#closed) throw closedError();
    let end2 = () => {
    };
    try {
      return await new Promise((resolve, reject) => {
        const waiter = {
          resolve,
          reject
        };
        this.#waiters.add(waiter);
        const giveUp = () => reject(this.#noRingError());
        const cancel = this.options.clock.after(timeoutMs, giveUp);
        end2 = () => {
          cancel();
          this.#waiters.delete(waiter);
        };
      });
    } finally {
      end2();
    }
  }
  /** The newest ring, or else the first that any given address returns, or undefined. A frozen server causes no delay. */
  async find(timeoutMs) {
    if (this.#current !== void 0) return this.#current;
    const asked = Promise.all(this.options.masters.map((address) => this.ask(address, timeoutMs)));
    const first = this.wait(timeoutMs).catch(() => void 0);
    return await Promise.race([first, asked.then(() => this.#current)]);
  }
  /**
   * Fetches the ring from `address`, by default the server to whose rings the client subscribes, and notifies the
   * listener. Never rejects.
   */
  async ask(address = this.#followed?.address, timeoutMs = RPC_TIMEOUT_MS) {
    if (address === void 0 || this.#closed) return;
    const asking = this.#asking.get(address) ?? this.#fetch(address, timeoutMs);
    this.#asking.set(address, asking);
    await asking;
  }
  /**
   * Fetches the ring from the server to which the client subscribes, if it has a newer one. A ring with many users is
   * large, so it pings first. Never rejects.
   */
  async catchUp() {
    const address = this.#followed?.address;
    if (address === void 0 || this.#closed) return;
    const reply = await this.options.transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() => void 0);
    const isBehind = () => (reply?.ringVersion ?? 0) > (this.#current?.version ?? 0);
    if (isBehind()) await this.ask(address);
    if (isBehind()) await this.ask(address);
  }
  /** Why the latest {@link ask} has brought no ring from this server, or undefined if it has. */
  failureAt(address) {
    return this.#fetchErrors.get(address);
  }
  async #fetch(address, timeoutMs) {
    this.#fetchErrors.delete(address);
    try {
      this.#offer(await this.options.transport.call(address, routing.getRing, RING_REQUEST, timeoutMs), address);
    } catch (error) {
      this.options.log("debug", "no ring", {
        from: address,
        error: messageOf(error)
      });
      if (error instanceof Error) this.#fetchErrors.set(address, error);
    } finally {
      this.#asking.delete(address);
    }
  }
  close() {
    this.#closed = true;
    this.#checks?.();
    this.#lookouts.close();
    this.#leave();
    this.#rejectAll(closedError());
  }
  #offer(message, from) {
    if (this.#closed || message.version === 0) return;
    if (message.level < OLDEST_LEVEL) {
      const problem = `${from} belongs to a cluster that is too old for this client`;
      const levels = `its ring has level ${message.level}, and the client needs ${OLDEST_LEVEL}`;
      throw new KvError("refused", `${problem}: ${levels}. ${FULL_STOP_ADVICE}`);
    }
    const before = this.#current;
    const mayChange = before === void 0 || isBlank(before) && this.options.masters.includes(from);
    if (before?.clusterId !== message.clusterId && !mayChange) this.#refuse(message, from);
    if (message.version > (before?.version ?? 0)) this.#take(ringFromMessage(message));
    if (from === this.#followed?.address && this.#current !== void 0) {
      this.#rollbacks.heard(message, this.#current);
    }
  }
  async #goBackIfAgreed() {
    const before = known(this.#current, "the ring that is in doubt");
    const ring = await this.#rollbacks.inquire(before, this.#servers());
    if (ring === void 0 || this.#closed || this.#current !== before) return;
    this.options.log("warn", "the cluster has gone back to an earlier ring", {
      from: before.version,
      to: ring.version
    });
    this.#take(ring);
  }
  #take(ring) {
    this.#current = ring;
    for (const waiter of this.#waiters) waiter.resolve(ring);
    this.#listener?.ringChanged(ring);
  }
  #refuse({ clusterId }, from) {
    const what = `${from} belongs to another cluster, ${clusterId}. To use that, connect again`;
    if (this.otherCluster === "") this.options.log("warn", what);
    this.otherCluster = `. ${what}`;
    throw new KvError("refused", what);
  }
  #rejectAll(error) {
    for (const waiter of this.#waiters) waiter.reject(error);
  }
  #follow(address) {
    this.#leave();
    const followed = new Followed(address);
    this.#followed = followed;
    const ifFollowed = (act) => {
      if (this.#followed === followed) act();
    };
    const stream = this.options.transport.stream(address, routing.watchRing, {
      message: (message) => ifFollowed(() => this.#receive(followed, message)),
      closed: (error) => ifFollowed(() => this.#failed(error ?? new Error(`${address} ended the stream of rings`)))
    });
    if (this.#followed !== followed) return stream.cancel();
    followed.stream = stream;
    stream.send({
      ...RING_REQUEST,
      aboveVersion: 0
    });
  }
  #receive(followed, message) {
    followed.heardMs = this.options.clock.monotonicMs();
    try {
      this.#offer(message, followed.address);
      this.#failures = 0;
      this.otherCluster = "";
    } catch (error) {
      this.#failed(error);
    }
  }
  /**
   * Pings the server that sends the client its rings, if it is silent. If that is not a master, periodically searches
   * for one.
   */
  async #check() {
    const followed = this.#followed;
    if (followed === void 0 || followed.checking) return;
    followed.checking = true;
    try {
      if (followed.isMaster === void 0 || this.#isTooSilent(followed)) await this.#ping(followed);
      const searches = !followed.isMaster && ++followed.checks % CHECKS_PER_SEARCH === 0;
      if (searches && this.#followed === followed) await this.#findMaster(followed);
    } catch (error) {
      if (this.#followed === followed) this.#failed(error);
    } finally {
      followed.checking = false;
    }
  }
  #isTooSilent({ heardMs }) {
    const nowMs = this.options.clock.monotonicMs();
    return nowMs - heardMs >= SILENT_MS || nowMs - Math.max(heardMs, this.#neededMs) >= SILENT_MS_WHEN_STUCK;
  }
  /** Gets rings from other servers too, without waiting for the client's main source of rings to fail. */
  #lookElsewhere() {
    const { clock, masters } = this.options;
    const nowMs = clock.monotonicMs();
    const followed = this.#followed?.address;
    this.#neededMs = this.#listener?.needsRing ? Math.min(this.#neededMs, nowMs) : Infinity;
    if (followed === void 0) return;
    if (this.#current === void 0) {
      for (const address of masters) if (address !== followed) void this.ask(address);
      return;
    }
    this.#lookouts.maintain(this.#current, followed);
    const isStuck = nowMs - this.#neededMs >= SILENT_MS_WHEN_STUCK;
    const isDue = this.#lookouts.isPartial && nowMs - this.#polledMs >= POLL_PERIOD_MS;
    if (!isStuck && !isDue) return;
    this.#polledMs = nowMs;
    void this.#askAnother();
  }
  async #askAnother() {
    const { transport, random } = this.options;
    const servers = this.#servers();
    const address = servers[random.below(servers.length)];
    const reply = await transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() => void 0);
    if ((reply?.ringVersion ?? 0) > (this.#current?.version ?? 0)) await this.ask(address);
  }
  async #ping(followed) {
    const { clock, transport } = this.options;
    const { address } = followed;
    const { role, ringVersion } = await transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS);
    followed.heardMs = clock.monotonicMs();
    followed.isMaster = role === "master";
    if (ringVersion === 0 || ringVersion === this.#current?.version || this.#followed !== followed) return;
    this.#offer(await transport.call(address, routing.getRing, RING_REQUEST, RPC_TIMEOUT_MS), address);
  }
  /**
   * Pings the client's configured addresses in order, and moves its subscription to the ring to the first that is a
   * master.
   */
  async #findMaster(followed) {
    for (const address of this.options.masters) {
      if (address === followed.address) continue;
      const reply = await this.options.transport.call(address, routing.ping, {}, RPC_TIMEOUT_MS).catch(() => void 0);
      if (this.#followed !== followed) return;
      if (reply?.role !== "master") continue;
      this.options.log("debug", "a master answers again", { address });
      return this.#follow(address);
    }
  }
  /** Switches to the next server. When all of them have failed, it backs off first. */
  #failed(error) {
    const failed = known(this.#followed, "the server that has failed").address;
    this.#leave();
    this.#lastError = error;
    this.#failures++;
    this.#absent = error instanceof UnreachableError && error.absence !== void 0 ? this.#absent + 1 : 0;
    const servers = this.#servers();
    const next = servers[(servers.indexOf(failed) + 1) % servers.length];
    if (this.#failures <= 1 && next !== failed) {
      this.options.log("debug", "following another server", {
        from: failed,
        to: next,
        error: messageOf(error)
      });
    }
    const rounds = Math.floor(this.#failures / servers.length);
    const delayMs = this.#failures % servers.length === 0 ? backoffMs(rounds, this.options.random) : 0;
    this.#backoff = this.options.clock.after(delayMs, () => this.#follow(next));
    if (this.#current !== void 0) return;
    if (error instanceof KvError && error.code === "forbidden") this.#giveUp(error);
    else if (this.#absent >= servers.length) this.#giveUp(this.#noRingError());
  }
  #noRingError() {
    return new KvError("unavailable", this.trouble, {}, { cause: this.#lastError });
  }
  #giveUp(error) {
    this.#rejectAll(error);
    this.#listener?.noServer(error);
  }
  #servers() {
    const members = this.#current === void 0 ? [] : membersOf(this.#current);
    return [.../* @__PURE__ */ new Set([...this.options.masters, ...members.map(({ address }) => address)])];
  }
  #leave() {
    const stream = this.#followed?.stream;
    this.#followed = void 0;
    this.#backoff?.();
    this.#backoff = void 0;
    stream?.cancel();
  }
};

// core/client/search.ts
var TIMEOUT_FACTOR = 6;
var CURSOR_ATTEMPTS = 3;
async function indexes(context, key) {
  const ring = await waitForRing(context);
  const slot = slotOfKey(ring.settings, key);
  return (await askFirstOwner(context, databases.indexes, () => ({}), [slot])).catalog;
}
async function search(call, question) {
  const context = {
    ...call,
    timeoutMs: TIMEOUT_FACTOR * call.timeoutMs
  };
  const deadlineMs = deadlineOf(context);
  const all = [...(await waitForRing(context)).slots.keys()];
  const request = (slots) => ({
    slots,
    question,
    ticket: 0
  });
  const { parts, failure } = await askOwners(context, databases.search, request, all, deadlineMs);
  const isUnknown = failure?.code === "outcome-unknown" || failure?.code === "unreachable";
  if (isUnknown) throw new KvError("unavailable", failure.message);
  if (failure !== void 0) throw failure;
  const inOrder = parts.toSorted((a, b) => a.slots[0] - b.slots[0]);
  const answers = inOrder.map(({ slots, reply }) => wholeAnswer(context, slots[0], reply));
  return (await Promise.all(answers)).flat();
}
async function wholeAnswer(context, slot, first) {
  const pieces = [first.answer];
  for (let { ticket } = first; ticket !== 0; ) {
    const reply = await askFirstOwner(context, databases.search, (slots) => ({
      slots,
      question: "",
      ticket
    }), [slot]);
    pieces.push(reply.answer);
    ticket = reply.ticket;
  }
  return pieces;
}
async function cursor(context, address, request) {
  const { clock, random, signal, transport } = context;
  const deadlineMs = deadlineOf(context);
  for (let attempt = 1; ; attempt++) {
    try {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()));
      return await abortable(transport.call(address, databases.cursor, request, timeoutMs), signal);
    } catch (cause) {
      const isFull = cause instanceof KvError && cause.code === "disk-full";
      if (signal.aborted || isFull || isPermanent(cause)) throw cause;
      if (attempt === CURSOR_ATTEMPTS || clock.monotonicMs() >= deadlineMs) {
        throw new KvError("unavailable", `${address} does not answer (${messageOf(cause)})`, {}, { cause });
      }
      await pause(context, backoffMs(attempt, random));
    }
  }
}

// core/client/master_calls.ts
var MASTER_POLL_MS = 200;
var MasterCalls = class {
  options;
  source;
  timeoutMs;
  constructor(options, source, timeoutMs) {
    this.options = options;
    this.source = source;
    this.timeoutMs = timeoutMs;
  }
  /**
   * Sends the request to the active master. That role moves in normal operation: soon after a cluster has started,
   * after a switch of the primary, and at each step of a rolling restart. So after the first failure the call goes on
   * for the client's timeout, as a write does.
   *
   * @param callMs how long one master may take for its reply
   */
  async request(method, request, kind, callMs = this.timeoutMs) {
    const { clock, transport } = this.options;
    await this.source.wait(this.timeoutMs);
    let untilMs;
    let unknown;
    for (; ; await clock.sleep(MASTER_POLL_MS)) {
      const startMs = clock.monotonicMs();
      const master = await this.find(({ active }) => active);
      if (master === void 0) untilMs ??= startMs + this.timeoutMs;
      else {
        try {
          return await transport.call(master, method, request, callMs);
        } catch (error) {
          if (!isOutage(error)) throw error;
          if (!mayRepeat(kind, error)) throw unknownOutcome(error);
          if (mayHaveActed(kind, error)) unknown = unknownOutcome(error);
          untilMs ??= clock.monotonicMs() + this.timeoutMs;
        }
      }
      if (clock.monotonicMs() >= untilMs || this.source.isClosed) throw unknown ?? noActiveMaster();
    }
  }
  /**
   * Returns the first master whose status matches. It tries the one that wrote the ring, the given addresses, and the
   * masters that those know.
   */
  async find(is) {
    const { masters, transport } = this.options;
    const { writer } = await this.source.wait(this.timeoutMs);
    const addresses = /* @__PURE__ */ new Set([writer, ...masters]);
    for (const address of addresses) {
      const reply = await transport.call(address, routing.status, {}, this.timeoutMs).catch(() => void 0);
      if (reply?.role === "master" && is(reply)) return address;
      for (const known2 of reply?.masters ?? []) addresses.add(known2);
    }
    return void 0;
  }
};
function isOutage(error) {
  return error instanceof KvError && (error.code === "unreachable" || error.code === "unavailable");
}
function unknownOutcome(cause) {
  const way = "Check kv status, and repeat the command if it was not";
  const message = `it is not known whether the change was made: ${cause.message}. ${way}`;
  return new KvError("outcome-unknown", message, cause.fields, { cause });
}
function mayRepeat(kind, error) {
  return kind === "repeatable" || !mayHaveActed(kind, error) || error.fields.isNotActiveMaster === true;
}
function mayHaveActed(kind, error) {
  if (kind === "read" || wasNotSent(error)) return false;
  return kind === "steps" || error.fields.isNotActiveMaster !== true;
}
function wasNotSent(error) {
  return error instanceof UnreachableError && error.absence !== void 0;
}
function noActiveMaster() {
  return new KvError("unavailable", "no active master answers. kv status says what is missing");
}

// core/client/servers.ts
var SPREAD_MS = 2e3;
var SPREAD_POLL_MS = 10;
var RECOVER_TIMEOUT_MS = 6e4;
var ARCHIVE_TIMEOUT_MS = 6e4;
var FLUSH_CUT_MS = 2e3;
var ROTATION_TIMEOUT_MS = 12e4;
var Servers = class {
  options;
  source;
  timeoutMs;
  #masters;
  constructor(options, source, timeoutMs) {
    this.options = options;
    this.source = source;
    this.timeoutMs = timeoutMs;
    this.#masters = new MasterCalls(options, source, timeoutMs);
  }
  /**
   * Collects the status of all servers. Masters come first, in the order in which they were given, then those that they
   * know of. Data nodes follow in the order of their labels, then standbys.
   */
  async status() {
    const answers = /* @__PURE__ */ new Map();
    const status = await this.#statusBy(await this.source.find(this.timeoutMs), answers);
    const versionOf = ({ reply }) => reply?.ringVersion ?? 0;
    const [newest] = status.servers.toSorted((a, b) => versionOf(b) - versionOf(a));
    if (newest === void 0 || versionOf(newest) <= (status.ring?.version ?? 0)) return status;
    await this.source.ask(newest.address, status.ring === void 0 ? this.timeoutMs : void 0);
    if (this.source.current !== void 0) return await this.#statusBy(this.source.current, answers);
    const servers = status.servers.map((each) => ({
      ...each,
      ringError: this.source.failureAt(each.address)
    }));
    return {
      ring: void 0,
      servers
    };
  }
  async #statusBy(ring, answers) {
    const members = ring === void 0 ? [] : membersWithSync(ring);
    const given = this.options.masters.filter((address) => members.every((member) => member.address !== address));
    const [masters, nodes] = await Promise.all([this.#ask(given.map(unlisted), answers), this.#ask(members, answers)]);
    const reported = new Set([...masters, ...nodes].flatMap(({ reply }) => reply?.masters ?? []));
    const others = [...reported].filter((address) => !given.includes(address)).map(unlisted);
    const listed = /* @__PURE__ */ new Set([...reported, ...members.map(({ address }) => address)]);
    const distinct = masters.filter(({ address, reply }) => reply === void 0 || reply.address === address || !listed.has(reply.address));
    return {
      ring,
      servers: [
        ...distinct,
        ...await this.#ask(others, answers),
        ...nodes
      ]
    };
  }
  async latestRing() {
    return ringFromMessage(await this.#masters.request(admin.confirmRing, {}, "read"));
  }
  async drain(node) {
    await this.#masters.request(admin.drain, { node }, "repeatable");
  }
  async undoDrain(node) {
    return ringFromMessage(await this.#masters.request(admin.undoDrain, { node }, "once"));
  }
  async switchPrimary(node) {
    return ringFromMessage(await this.#masters.request(admin.switchPrimary, { node }, "repeatable"));
  }
  async keepOnly(node) {
    return ringFromMessage(await this.#masters.request(admin.keepOnly, { node }, "repeatable"));
  }
  async rebalance(undo) {
    return ringFromMessage(await this.#masters.request(admin.rebalance, { undo }, "once"));
  }
  async copies(node, slots) {
    const address = await this.#addressOf(node);
    const request = {
      node,
      slots: [...slots]
    };
    return (await this.#call(address, admin.copies, request)).copies;
  }
  async forceOwner(request) {
    return ringFromMessage(await this.#masters.request(admin.forceOwner, request, "once"));
  }
  async changeUser(request) {
    const ring = ringFromMessage(await this.#masters.request(admin.changeUser, request, "once"));
    const servers = /* @__PURE__ */ new Set([...this.options.masters, ...membersWithSync(ring).map(({ address }) => address)]);
    await Promise.allSettled(Array.from(servers, (address) => this.#awaitRing(address, ring.version)));
    return ring;
  }
  async rotateSecret() {
    const { servers } = await this.status();
    const node = servers.find(({ reply }) => reply !== void 0 && reply.role !== "master");
    if (node === void 0) {
      throw servers[0]?.error ?? new KvError("unavailable", "no node answers. See kv status");
    }
    await this.#change(node.address, admin.rotateSecret, {}, Math.max(this.timeoutMs, ROTATION_TIMEOUT_MS));
  }
  async requireTls() {
    return ringFromMessage(await this.#masters.request(admin.requireTls, {}, "repeatable"));
  }
  settings(address) {
    return this.#call(address, admin.settings, {});
  }
  async #awaitRing(address, version) {
    const { clock, transport } = this.options;
    const untilMs = clock.monotonicMs() + SPREAD_MS;
    while ((await transport.call(address, routing.ping, {}, SPREAD_MS)).ringVersion < version) {
      if (clock.monotonicMs() > untilMs) return;
      await clock.sleep(SPREAD_POLL_MS);
    }
  }
  async raiseVersions(above) {
    return ringFromMessage(await this.#masters.request(admin.raiseVersions, { above }, "once"));
  }
  async setMaxmemory(request) {
    return ringFromMessage(await this.#masters.request(admin.setMaxmemory, request, "once"));
  }
  async setKeyspaceEvents(classes) {
    return ringFromMessage(await this.#masters.request(admin.setKeyspaceEvents, { classes }, "repeatable"));
  }
  async setFollowing(request) {
    return ringFromMessage(await this.#masters.request(admin.setFollowing, request, "once"));
  }
  async setLoader(request) {
    return ringFromMessage(await this.#masters.request(admin.setLoader, request, "once"));
  }
  async finalExport(request) {
    return ringFromMessage(await this.#masters.request(admin.stepFinalExport, request, "repeatable"));
  }
  async archive(request) {
    const timeoutMs = Math.max(this.timeoutMs, ARCHIVE_TIMEOUT_MS);
    const reply = await this.#masters.request(admin.archive, {
      name: "",
      ...request
    }, "steps", timeoutMs);
    return reply.url ? reply : void 0;
  }
  async markBeforeFlush() {
    const { transport } = this.options;
    const ring = this.source.current;
    if (ring?.archiving === void 0) return;
    try {
      const cut = await transport.call(ring.writer, admin.markFlush, {}, FLUSH_CUT_MS);
      if (cut.isOff) return;
      if (cut.id === void 0) raise("unavailable", "the archiver has not cut the moment in time");
    } catch (error) {
      this.options.log("warn", "a flush gets no moment of its own in the archive", { error: messageOf(error) });
    }
  }
  async archiveStatus(timeoutMs) {
    const { archiving, writer } = await this.source.wait(timeoutMs);
    return archiving && (await this.options.transport.call(writer, routing.status, {}, timeoutMs)).archive;
  }
  async acceptRing(from) {
    const master = await this.#masters.find(({ halted, foreign }) => halted !== "" || foreign !== void 0) ?? raise("refused", "no master has stopped because of its ring: there is nothing to accept");
    return ringFromMessage(await this.#change(master, admin.acceptRing, { from }));
  }
  recover(request) {
    const address = this.options.masters[0];
    const timeoutMs = Math.max(this.timeoutMs, RECOVER_TIMEOUT_MS);
    return request.isConfirmed ? this.#change(address, admin.recover, request, timeoutMs) : this.options.transport.call(address, admin.recover, request, timeoutMs);
  }
  #call(to, method, request) {
    return this.options.transport.call(to, method, request, this.timeoutMs);
  }
  #ask(servers, answers) {
    return Promise.all(servers.map(async (server) => {
      const answer = answers.get(server.address) ?? this.#call(server.address, routing.status, {});
      answers.set(server.address, answer);
      try {
        const reply = await answer;
        return {
          ...server,
          reply
        };
      } catch (cause) {
        const error = cause instanceof KvError ? cause : new UnreachableError(messageOf(cause), { cause });
        return {
          ...server,
          error
        };
      }
    }));
  }
  /** Requests a change from one server. */
  async #change(address, method, request, timeoutMs = this.timeoutMs) {
    try {
      return await this.options.transport.call(address, method, request, timeoutMs);
    } catch (error) {
      throw isOutage(error) ? unknownOutcome(error) : error;
    }
  }
  async #addressOf(ref) {
    return addressOf(await this.source.wait(this.timeoutMs), ref) ?? raise("invalid", "the node has left the cluster or has restarted meanwhile: see kv status");
  }
};
function raise(code, message) {
  throw new KvError(code, message);
}
function unlisted(address) {
  return {
    address,
    node: void 0
  };
}
function membersWithSync(ring) {
  return [...ring.nodes.map((node) => ({
    address: node.address,
    node,
    sync: syncSummary(ring, node.ref)
  })), ...ring.standbys.map(({ address, ref }) => ({
    address,
    node: void 0,
    standby: true,
    sync: syncSummary(ring, ref)
  }))];
}
function syncSummary({ slots }, self) {
  const copies = slots.filter(({ owner }) => sameRef(owner, self)).map(({ isr }) => isr.length);
  const member = slots.filter(({ isr }) => isr.some((ref) => sameRef(ref, self))).length;
  return {
    owned: copies.length,
    copiesLeast: copies.length === 0 ? 0 : Math.min(...copies),
    copiesMost: Math.max(0, ...copies),
    followed: member - copies.length
  };
}

// core/client/session.ts
var DEFAULT_TTL_MS2 = 1e4;
var DELETION_MARGIN = {
  share: 0.2,
  ms: 300
};
var ClientSession = class {
  context;
  lost;
  /** The TTL of the rows. */
  #ttlMs;
  #lease;
  /** The time from which the lease runs. No row has an earlier `renewedMs`. */
  #startMs;
  /** The open rows, by slot. */
  #rows;
  /** The attempts to open a row, by slot. No slot is in both maps. */
  #openings;
  #closed;
  constructor(context, ttlMs = DEFAULT_TTL_MS2) {
    this.context = context;
    this.#startMs = 0;
    this.#rows = /* @__PURE__ */ new Map();
    this.#openings = /* @__PURE__ */ new Map();
    this.#ttlMs = Math.ceil(ttlMs - Math.min(DELETION_MARGIN.share * ttlMs, DELETION_MARGIN.ms));
    this.#lease = new Lease(context, "the session", this.#ttlMs, () => this.#renew());
    this.lost = this.#lease.lost;
    this.#extend();
  }
  async put(name, content, options = {}) {
    const { clock, layout, store } = this.context;
    const key = bytesOf(name);
    const value = bytesOf(content);
    checkSizes(key, value);
    const slot = slotOfBytes(layout, key);
    let timeoutMs = store.timeoutOf(options);
    if (!this.#rows.has(slot)) {
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      await this.#untilOpen(slot, key, deadlineMs, options.signal);
      timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    }
    this.#lease.ended.throwIfAborted();
    return await store.put(this.#rows.get(slot).id, key, value, {
      ...options,
      timeoutMs
    });
  }
  close() {
    this.#lease.end(new KvError("refused", "the session is closed: open another one"));
    return this.#closed ??= this.#closeRows();
  }
  [Symbol.asyncDispose]() {
    return this.close();
  }
  /**
   * Waits until the slot has a row. The puts of a slot share one attempt to open it. If that was another put's and fails,
   * this one tries itself, since the cause may have been the other's key or timeout.
   */
  async #untilOpen(slot, key, deadlineMs, signal) {
    const { clock } = this.context;
    const scope = new Scope(this.#lease.ended, signal);
    try {
      while (!this.#rows.has(slot)) {
        scope.signal.throwIfAborted();
        const leftMs = deadlineMs - clock.monotonicMs();
        if (leftMs <= 0) throw notOpened(slot);
        const others = this.#openings.get(slot);
        if (others === void 0) {
          const own = this.#open(slot, key, leftMs).finally(() => this.#openings.delete(slot));
          this.#openings.set(slot, own);
          await abortable(own, scope.signal);
        } else {
          const cancel = clock.after(leftMs, () => scope.abort(notOpened(slot)));
          await abortable(others, scope.signal).then(cancel, cancel);
        }
      }
    } finally {
      scope.close();
    }
  }
  /** Tries to open a row. A row that is not taken has no keys, and expires. */
  async #open(slot, key, timeoutMs) {
    const { clock, random, store } = this.context;
    const row = {
      id: random.bytes(SESSION_ID_BYTES),
      key,
      renewedMs: clock.monotonicMs()
    };
    const options = {
      ttlMs: this.#ttlMs,
      timeoutMs,
      signal: this.#lease.ended
    };
    const { outcome } = await store.send(OperationKind.OPEN_SESSION, row, options).catch((error) => {
      const isInDoubt = error instanceof KvError && error.code === "outcome-unknown";
      throw isInDoubt && error.cause instanceof KvError ? error.cause : error;
    });
    if (outcome === "not-found" || clock.monotonicMs() - row.renewedMs > this.#ttlMs / 2) return;
    this.#rows.set(slot, row);
    if (row.renewedMs < this.#startMs) this.#extend();
  }
  async #renew() {
    const { clock, store } = this.context;
    const startMs = clock.monotonicMs();
    const options = {
      ttlMs: this.#ttlMs,
      timeoutMs: this.#ttlMs,
      signal: this.#lease.ended
    };
    await Promise.all(Array.from(this.#rows, async ([slot, row]) => {
      const { outcome } = await store.send(OperationKind.RENEW_SESSION, row, options);
      if (outcome === "not-found") this.#lease.lose(`it has expired in slot ${slot}`);
      else row.renewedMs = Math.max(row.renewedMs, startMs);
    }));
    this.#extend();
  }
  #extend() {
    const renewals = Array.from(this.#rows.values(), ({ renewedMs }) => renewedMs);
    this.#startMs = Math.min(this.context.clock.monotonicMs(), ...renewals);
    this.#lease.extend(this.#startMs);
  }
  async #closeRows() {
    const { closing, log, store } = this.context;
    const close = (row) => store.send(OperationKind.CLOSE_SESSION, row, {});
    const results = await Promise.allSettled(Array.from(this.#rows.values(), close));
    const failure = results.find((result) => result.status === "rejected");
    if (failure === void 0 || closing.aborted) return;
    const fields = { error: messageOf(failure.reason) };
    log("warn", "could not close a session; its keys may stay until its TTL expires", fields);
  }
};
function notOpened(slot) {
  const why = `slot ${slot} has not opened the session in time: see kv status, or choose a longer TTL`;
  return new KvError("unavailable", `${why}. Nothing was done`, { slot });
}

// core/client/snapshot/cut.ts
var SLACK_MS = 1e3;
async function findCut({ clock, random, transport }, ring, holdMs, isPatient) {
  const nodes = /* @__PURE__ */ new Map();
  for (const slot of ring.slots.keys()) {
    const address = ownerAddress(ring, slot);
    if (address === void 0) throw new KvError("unavailable", `slot ${slot} has no owner`, { slot });
    nodes.set(address, [...nodes.get(address) ?? [], slot]);
  }
  const id = Math.floor(random.number() * Number.MAX_SAFE_INTEGER);
  const hold = ([address, slots]) => transport.call(address, databases.hold, {
    id,
    slots,
    holdMs,
    isPatient
  }, holdMs + SLACK_MS);
  const note = (address) => transport.call(address, databases.noteCut, { id }, SLACK_MS);
  const startMs = clock.monotonicMs();
  const positions = [];
  const aheadMs = [];
  let time = {
    atMs: 0,
    skewMs: 0
  };
  let keys = 0;
  const seals = /* @__PURE__ */ new Set();
  const release = async ([address, slots], timeoutMs) => {
    const askedMs = clock.wallMs();
    const reply = await transport.call(address, databases.release, { id }, timeoutMs);
    const { wallMs } = reply;
    if (wallMs === void 0) throw new KvError("internal", `${address} has not told the time of the cut`);
    const skewMs = skewOf(wallMs, askedMs, clock.wallMs());
    if (slots.includes(0)) time = {
      atMs: wallMs,
      skewMs
    };
    for (const [i, slot] of slots.entries()) {
      if (reply.epochs[i] !== ring.slots[slot].epoch) {
        throw new KvError("unavailable", `slot ${slot} has another owner now`, { slot });
      }
      const atCut = reply.slots[i];
      positions[slot] = {
        lsn: reply.lsns[i],
        term: atCut.term
      };
      seals.add(atCut.seal);
      keys += atCut.keys;
      aheadMs[slot] = skewMs + reply.offsetsMs[i];
    }
  };
  try {
    await Promise.all([...nodes].map(hold));
    if (nodes.size > 1) await Promise.all([...nodes.keys()].map(note));
  } catch (error) {
    await Promise.allSettled([...nodes].map((node) => release(node, SLACK_MS)));
    throw error;
  }
  await Promise.all([...nodes].map((node) => release(node, OUTAGE_MS)));
  const seal = seals.size === 1 ? [...seals][0] : void 0;
  return {
    positions,
    aheadMs,
    ...time,
    keys,
    seal,
    heldMs: clock.monotonicMs() - startMs
  };
}
function skewOf(nodeMs, askedMs, repliedMs) {
  const mayAgree = askedMs - SKEW_MS <= nodeMs && nodeMs <= repliedMs + SKEW_MS;
  return mayAgree ? 0 : Math.ceil(nodeMs - askedMs);
}

// core/client/snapshot/mirror.ts
var EMPTY3 = new Uint8Array(0);
var ALL_ROWS = {
  ...rangeOf(EMPTY3),
  anyOrder: true,
  rows: true,
  pages: true,
  longValues: true,
  wideTags: true,
  storedDeadlines: true
};
var LISTINGS_MAX = 30;
var ForkedHistory = class extends KvError {
  constructor(slot) {
    super("refused", `slot ${slot} does not have the writes that were read from it before`, { slot });
  }
};
var Mirror = class {
  context;
  sink;
  #slots;
  #feeds;
  /**
   * The rows and changes that have arrived while delivery to the sink is paused (frozen) for a cut. It is undefined
   * while delivery runs.
   */
  #backlog;
  /** The term of each slot at the moment when delivery to the sink was paused for a cut. */
  #frozenTerms;
  #failure;
  /** The slots whose owners have yet to confirm the position that the sink began with. */
  #unconfirmed;
  #isSameEpoch;
  /**
   * The mirror's latest request to the owner of a single-slot cluster for a cut: its ID, when it was last sent, and the
   * cut once it has arrived.
   */
  #wanted;
  #heardMs;
  constructor(context, sink, ring) {
    this.context = context;
    this.sink = sink;
    this.#feeds = /* @__PURE__ */ new Map();
    this.#frozenTerms = [];
    this.#unconfirmed = /* @__PURE__ */ new Set();
    this.#isSameEpoch = false;
    this.#heardMs = -Infinity;
    const from = sink.continuity?.from;
    if (from !== void 0 && from.length !== ring.slots.length) throw new ForkedHistory(0);
    this.#slots = ring.slots.map((_, slot) => mirroredSlot(slot, from?.[slot]));
    for (const slot of from?.keys() ?? []) this.#unconfirmed.add(slot);
  }
  /** Whether the sink has the rows of all slots, and their changes keep coming. */
  get isComplete() {
    return this.#slots.every(({ isListed, feed }) => isListed && feed !== void 0);
  }
  /** Subscribes slots at their present owners. Throws if the mirror cannot become complete. */
  check() {
    const { clock, signal, source, timeoutMs } = this.context;
    signal.throwIfAborted();
    if (source.replacement !== void 0) throw source.replacement;
    if (this.#failure !== void 0) throw this.#failure;
    this.#subscribe(source.current);
    if (this.sink.hasRoom?.() === false) return this.#waitForSink();
    for (const feed of this.#feeds.values()) this.#acknowledge(feed);
    for (const { slot, waitedSinceMs = Infinity, trouble } of this.#slots) {
      if (clock.monotonicMs() - waitedSinceMs < timeoutMs) continue;
      throw new KvError("unavailable", `slot ${slot} cannot be read now (${trouble}): see kv status`, { slot });
    }
  }
  /**
   * Restarts the mirror's timeouts for silent owners while the sink can take no more rows. The owners then stop sending
   * because of backpressure, which is not a failure.
   */
  #waitForSink() {
    this.#heardMs = this.context.clock.monotonicMs();
    for (const each of this.#slots) {
      if (each.feed !== void 0 && each.waitedSinceMs !== void 0) each.waitedSinceMs = this.#heardMs;
    }
  }
  /**
   * Asks the owner of a single-slot cluster for a cut. When the sink has all changes up to it, delivery pauses, and
   * {@link cut} is defined.
   */
  askForCut() {
    const { clock } = this.context;
    const id = (this.#wanted?.id ?? 0) + 1;
    this.#wanted = {
      id,
      askedMs: clock.wallMs()
    };
    this.#heardMs = clock.monotonicMs();
    this.#slots[0].feed?.stream.send({
      ...ALL_ROWS,
      places: [],
      taken: 0,
      cut: id
    });
  }
  get cut() {
    return this.#wanted?.cut;
  }
  /** The time since the mirror last heard from an owner, or sent one a request. */
  get silentMs() {
    return this.context.clock.monotonicMs() - this.#heardMs;
  }
  /** Pauses delivery to the sink. Rows and changes that arrive wait in memory until {@link thaw}. */
  freeze() {
    this.#backlog = [];
    this.#frozenTerms = this.#slots.map(({ term }) => term);
  }
  /**
   * Returns the slots whose changes have not yet arrived up to the cut. Throws if the frozen sink cannot be brought to
   * that cut.
   */
  behind(cut) {
    const listed = this.#backlog.find(({ news }) => news.stretch !== void 0) ?? this.#slots.find(({ isListed }) => !isListed);
    if (listed !== void 0) throw new KvError("unavailable", `slot ${listed.slot} had to be read again`);
    const late = this.#slots.filter(({ slot, lsn }) => lsn < cut[slot].lsn).map(({ slot }) => slot);
    if (late.length === 0) this.#checkTerms(cut);
    return late;
  }
  /**
   * Checks that each slot's term in the cut is one that its owner's stream has reported, and otherwise reconnects and
   * throws. A stream may have broken silently, and the cut may come from a new owner whose log has diverged.
   */
  #checkTerms(cut) {
    for (const [slot, { term }] of cut.entries()) {
      if (term === this.#frozenTerms[slot]) continue;
      if (this.#backlog.some((each) => each.slot === slot && each.news.place.term === term)) continue;
      this.reconnect(slot);
      throw new KvError("unavailable", `slot ${slot} has begun another term`);
    }
  }
  /** Resumes delivery to the sink, beginning with the rows and changes that have waited since {@link freeze}. */
  thaw() {
    const backlog = this.#backlog ?? [];
    this.#backlog = void 0;
    for (const { slot, news } of backlog) this.#apply(slot, news);
  }
  /** Gives the sink the waiting changes up to the cut. Delivery stays paused, so the changes beyond the cut wait on. */
  stopAt({ positions, aheadMs }) {
    this.#backlog = this.#backlog.map(({ slot, news }) => {
      const { lsn } = positions[slot];
      this.#apply(slot, news, lsn);
      const changes = news.changes.filter(({ version }) => version > lsn);
      return {
        slot,
        news: {
          ...news,
          changes
        }
      };
    });
    for (const each of this.#slots) {
      each.listings = 0;
      if (this.sink.continuity !== void 0) each.cutLsn = positions[each.slot].lsn;
    }
    this.sink.setClocks(aheadMs);
  }
  /** Replaces the stream of this slot, which may have broken in silence. */
  reconnect(slot) {
    const { feed } = this.#slots[slot];
    if (feed === void 0) return;
    this.#lost(feed, new Error(`${feed.address} does not answer`));
    feed.stream.cancel();
  }
  close() {
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    for (const { stream } of feeds) stream.cancel();
  }
  #subscribe(ring) {
    for (const each of this.#slots) {
      const { lineage, alone } = ring.slots[each.slot];
      const history = JSON.stringify([lineage, alone]);
      if (each.history !== history && each.term === void 0) {
        Object.assign(each, {
          isListed: false,
          cursor: void 0,
          feed: void 0
        });
      }
      each.history = history;
      if (each.feed?.address !== ownerAddress(ring, each.slot)) each.feed = void 0;
    }
    const listing = new Set(this.#slots.flatMap(({ feed, isListed }) => isListed ? [] : feed?.address ?? []));
    for (const each of this.#slots) {
      if (each.feed !== void 0) continue;
      const address = ownerAddress(ring, each.slot);
      if (address === void 0) this.#await(each, "it has no owner");
      else if (each.isListed || !listing.has(address)) {
        if (!each.isListed) listing.add(address);
        this.#ask(each, address);
      } else each.waitedSinceMs = void 0;
    }
  }
  #ask(each, address) {
    const { clock } = this.context;
    if (each.isListed && each.term === void 0) each.waitedSinceMs = void 0;
    else if (each.waitedSinceMs === void 0) this.#await(each, `${address} does not answer`);
    const { stream } = each.feed = this.#feeds.get(address) ?? this.#open(address);
    const { slot, cursor: cursor2 } = each;
    const lsn = each.isListed || cursor2 !== void 0 ? each.lsn : 0;
    each.namesThrough = each.cutLsn;
    const place = {
      slot,
      lsn,
      below: cursor2 === void 0 ? EMPTY3 : ALL_ROWS.from,
      cursor: cursor2,
      asking: ++each.asking,
      term: lsn > 0 ? each.term : void 0,
      namesThrough: each.namesThrough
    };
    const wanted = this.cut === void 0 ? this.#wanted : void 0;
    if (wanted !== void 0) wanted.askedMs = clock.wallMs();
    this.#heardMs = clock.monotonicMs();
    stream.send({
      ...ALL_ROWS,
      places: [place],
      taken: 0,
      cut: wanted?.id
    });
  }
  #await(each, trouble) {
    each.waitedSinceMs ??= this.context.clock.monotonicMs();
    each.trouble = trouble;
  }
  #open(address) {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(feed, reply),
      closed: (error) => this.#lost(feed, error ?? new Error(`${address} has ended the stream`))
    });
    const feed = {
      address,
      stream,
      received: 0,
      acknowledged: 0
    };
    this.#feeds.set(address, feed);
    return feed;
  }
  #lost(feed, cause) {
    if (this.#feeds.get(feed.address) !== feed) return;
    this.#feeds.delete(feed.address);
    for (const each of this.#slots) if (each.feed === feed) this.#interrupt(each, cause);
  }
  #interrupt(each, cause) {
    each.feed = void 0;
    this.#await(each, messageOf(cause));
    if (isPermanent(cause)) this.#failure ??= cause;
    void this.context.source.ask();
  }
  #receive(feed, { number, news }) {
    if (this.#feeds.get(feed.address) !== feed || this.#failure !== void 0) return;
    feed.received = number;
    this.#heardMs = this.context.clock.monotonicMs();
    if (this.sink.hasRoom?.() !== false) this.#acknowledge(feed);
    try {
      for (const ofSlot of news) {
        const each = this.#slots[ofSlot.place?.slot ?? -1];
        if (each?.feed === feed && each.asking === ofSlot.place.asking) this.#take(each, ofSlot);
      }
    } catch (error) {
      this.#failure = error;
    }
  }
  #acknowledge(feed) {
    if (feed.received - feed.acknowledged < UNTAKEN_MAX / 2) return;
    feed.acknowledged = feed.received;
    feed.stream.send({
      ...ALL_ROWS,
      places: [],
      taken: feed.acknowledged
    });
  }
  #take(each, news) {
    const { source } = this.context;
    const { slot } = each;
    const { place, refused, stretch, resumption, cut } = news;
    if (refused !== void 0) return this.#interrupt(each, errorFromDetail(refused));
    if (resumption !== void 0) this.#resumed(slot, resumption);
    if (isFirst(news) && each.namesThrough < each.cutLsn) {
      return this.#ask(each, each.feed.address);
    }
    if (isFirst(news) && ++each.listings > LISTINGS_MAX) {
      const message = `slot ${slot} changes faster than this client reads it: give the client more CPU time`;
      throw new KvError("unavailable", message, { slot });
    }
    if (this.#backlog === void 0) this.#apply(slot, news);
    else this.#backlog.push({
      slot,
      news
    });
    each.lsn = place.lsn;
    each.term = place.term;
    each.cursor = place.cursor;
    if (cut !== void 0) this.#reached(cut);
    if (stretch !== void 0) each.isListed = stretch.until.length === 0;
    each.waitedSinceMs = void 0;
    if (!each.isListed) return this.#await(each, `${each.feed.address} does not answer`);
    if (stretch === void 0) return;
    this.#subscribe(source.current);
  }
  #resumed(slot, { isContained, isSameEpoch }) {
    const { continuity } = this.sink;
    if (continuity === void 0) return;
    if (!isContained) throw new ForkedHistory(slot);
    if (!this.#unconfirmed.delete(slot)) return;
    this.#isSameEpoch ||= isSameEpoch;
    if (this.#unconfirmed.size === 0) continuity.resumed(this.#isSameEpoch);
  }
  #reached({ id, lsn, slot, offsetMs, wallMs, waitedMs, failure }) {
    const wanted = this.#wanted;
    if (wanted?.id !== id || wanted.cut !== void 0) return;
    if (failure !== void 0) throw errorFromDetail(failure);
    const skewMs = skewOf(wallMs - waitedMs, wanted.askedMs, this.context.clock.wallMs());
    wanted.cut = {
      positions: [{
        lsn,
        term: slot.term
      }],
      aheadMs: [skewMs + offsetMs],
      atMs: wallMs,
      skewMs,
      keys: slot.keys,
      seal: slot.seal,
      heldMs: 0
    };
    this.freeze();
    this.stopAt(wanted.cut);
  }
  #apply(slot, news, throughLsn = Infinity) {
    const { sink } = this;
    const put = (entry) => {
      if (isTicket(entry.key) && isDatabase(spaceOf(entry))) return;
      if (entry.isKept) sink.continuity.keep(slot, spaceOf(entry), entry.key, entry.version);
      else sink.put(slot, rowOf(entry));
    };
    for (const change of news.changes) {
      if (change.version > throughLsn) break;
      if (change.deleted) sink.delete(slot, spaceOf(change), change.key, change.expired);
      else put(change);
    }
    if (isFirst(news)) sink.clear(slot);
    news.stretch?.entries.forEach(put);
  }
};
function rowOf(entry) {
  const { key, value, version, type, ttlMs, expiresAtMs } = entry;
  const expiresMs = ttlMs === 0 ? void 0 : known(expiresAtMs, "an expiry time");
  const row = {
    space: spaceOf(entry),
    key,
    value,
    version,
    type,
    expiresMs
  };
  return type === "hash" ? {
    ...row,
    hasStoredDeadlines: true
  } : row;
}
function spaceOf({ space }) {
  return spaceWithNumber(space ?? 0);
}
function mirroredSlot(slot, from) {
  return {
    slot,
    feed: void 0,
    asking: 0,
    isListed: from !== void 0,
    lsn: from?.lsn ?? 0,
    term: from?.term,
    cutLsn: from?.lsn ?? 0,
    namesThrough: 0,
    cursor: void 0,
    listings: 0,
    history: "",
    waitedSinceMs: void 0,
    trouble: ""
  };
}
function isFirst({ stretch }) {
  return stretch !== void 0 && readBinary(stretch.from) === readBinary(ALL_ROWS.from);
}

// core/platform/quantities.ts
var SECOND = 1e3;
var MINUTE = 60 * SECOND;
var HOUR = 60 * MINUTE;
var DAY = 24 * HOUR;
var DURATION_UNITS = [
  [/^(ms|msecs?|millis|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, SECOND],
  // A capital M alone is left out: it may mean months.
  [/^m$/, MINUTE],
  [/^(mins?|minutes?)$/i, MINUTE],
  [/^(h|hrs?|hours?)$/i, HOUR],
  [/^(d|days?)$/i, DAY],
  [/^(w|weeks?)$/i, 7 * DAY],
  [/^(y|years?)$/i, 365 * DAY]
];

// core/ring/maxmemory.ts
var SUSPENSION_MS = 2e4;
var SUSPENSION_RENEWAL_MS = SUSPENSION_MS / 5;

// core/ring/following.ts
function partialCopyFault(ring) {
  if (!ring?.following?.isPartial) return void 0;
  return new KvError("refused", partialCopyText(ring.following.source), { reason: "loading" });
}
function checkWholeCopy(ring) {
  const fault = partialCopyFault(ring);
  if (fault !== void 0) throw fault;
}

// core/client/snapshot.ts
var CHECK_PERIOD_MS = 50;
var HOLDS_MS = [
  250,
  250,
  250,
  250,
  250,
  250,
  500,
  500,
  1e3
];
var ATTEMPTS_MAX = 16;
var CATCH_UP_MS = 3e3;
var SILENT_MS2 = 3e3;
async function takeSnapshot(context, sink) {
  const { signal, source, timeoutMs } = context;
  const ring = await abortable(source.wait(timeoutMs), signal);
  const mirror = new Mirror(context, sink, ring);
  const reachCut = ring.slots.length === 1 ? cutInStream : cutByHolds;
  const needs = { leastMs: 0 };
  const checkCopy = () => sink.takesPartialCopy || checkWholeCopy(source.current);
  try {
    for (; ; ) {
      checkCopy();
      const cut = await reachCut(context, mirror, needs);
      checkCopy();
      if (sink.atCut === void 0 || !await followUntil(context, mirror, sink.atCut(cut))) return;
    }
  } finally {
    mirror.close();
  }
}
async function followUntil(context, mirror, work) {
  let isDone = false;
  const done = () => void (isDone = true);
  work.then(done, done);
  for (mirror.thaw(); !isDone; await pause(context, CHECK_PERIOD_MS)) mirror.check();
  return await work;
}
async function cutInStream(context, mirror) {
  for (mirror.check(); !mirror.isComplete; mirror.check()) await pause(context, CHECK_PERIOD_MS);
  mirror.askForCut();
  for (let silences = 0; mirror.cut === void 0; await pause(context, CHECK_PERIOD_MS)) {
    if (mirror.isComplete && mirror.silentMs >= SILENT_MS2) {
      if (++silences > ATTEMPTS_MAX && silences * SILENT_MS2 > context.timeoutMs) {
        throw new KvError("unavailable", "slot 0 does not get to a cut: see kv status", { slot: 0 });
      }
      mirror.reconnect(0);
    }
    mirror.check();
  }
  return mirror.cut;
}
async function cutByHolds(context, mirror, needs) {
  const { clock, random, source, timeoutMs } = context;
  let firstMs;
  for (let attempt = 0, notBeforeMs = -Infinity; ; attempt++) {
    for (mirror.check(); !mirror.isComplete || clock.monotonicMs() < notBeforeMs; mirror.check()) {
      await pause(context, CHECK_PERIOD_MS);
    }
    const startMs = clock.monotonicMs();
    firstMs ??= startMs;
    const holdMs = Math.max(needs.leastMs, HOLDS_MS[Math.min(attempt, HOLDS_MS.length - 1)]);
    const outcome = await stopAtCut(context, mirror, holdMs, startMs - firstMs < CUT_PATIENCE_MS);
    if (!(outcome instanceof Error)) {
      needs.leastMs = outcome.heldMs > HOLDS_MS[0] ? holdMs : 0;
      return outcome;
    }
    const failure = outcome;
    if (isPermanent(failure)) throw failure;
    if (failure instanceof KvError && failure.code === "overloaded") attempt--;
    if (attempt + 1 >= ATTEMPTS_MAX && clock.monotonicMs() >= firstMs + timeoutMs) {
      const message = `the nodes could not hold their writes at one moment (${messageOf(failure)})`;
      throw new KvError("unavailable", `${message}: see kv status`, {}, { cause: failure });
    }
    void source.ask();
    const heldMs = Math.min(holdMs, clock.monotonicMs() - startMs);
    notBeforeMs = clock.monotonicMs() + 3 * heldMs + holdMs * (1 + random.number());
  }
}
async function stopAtCut(context, mirror, holdMs, isPatient) {
  const { clock, signal, source } = context;
  let cut;
  mirror.freeze();
  try {
    cut = await abortable(findCut(context, source.current, holdMs, isPatient), signal);
    const untilMs = clock.monotonicMs() + CATCH_UP_MS;
    for (mirror.check(); mirror.behind(cut.positions).length > 0; mirror.check()) {
      if (clock.monotonicMs() >= untilMs) {
        const late = mirror.behind(cut.positions);
        for (const slot of late) mirror.reconnect(slot);
        throw new KvError("unavailable", `the changes of slot ${late[0]} have not come in time`);
      }
      await pause(context, CHECK_PERIOD_MS);
    }
  } catch (error) {
    mirror.thaw();
    return error;
  }
  mirror.stopAt(cut);
  return cut;
}

// core/client/transaction.ts
var READ_GRACE_MS = 20;
var NO_VALUE = new Uint8Array(0);
var NO_REQUEST = {
  conditions: [],
  writes: [],
  reads: [],
  writeId: void 0,
  age: 0,
  reserve: false
};
var TransactionRunner = class {
  context;
  #deadlineMs;
  #conflicts;
  /**
   * The transaction's priority in conflicts, where the older one wins. It is 0 until its first conflict. From then on,
   * all its reads and commits go to one slot, that of the key in the field `#home`.
   */
  #age;
  #home;
  constructor(context) {
    this.context = context;
    this.#conflicts = 0;
    this.#age = 0;
    this.#deadlineMs = context.clock.monotonicMs() + context.timeoutMs;
  }
  async run(work) {
    let snapshot = /* @__PURE__ */ new Map();
    for (let isReserved = false; ; ) {
      const attempt = new Attempt((key) => this.#get(key), snapshot);
      const result = await this.#perform(work, attempt);
      const writes = result.status === "fulfilled" ? [...attempt.writes.values()] : [];
      const isConsistent = result.status === "fulfilled" && writes.length === 0 && !isReserved && [...attempt.reads.keys()].every((name) => snapshot.has(name));
      if (isConsistent || await this.#commit(attempt.reads, writes)) {
        if (result.status === "rejected") throw result.reason;
        return result.value;
      }
      isReserved = ++this.#conflicts > 1 || writes.length > 0;
      snapshot = await this.#prefetch([...attempt.reads.values()].map(({ key }) => key), isReserved);
    }
  }
  /**
   * Runs the transaction's function once, and resolves with its result or exception. Rejects if the call must end
   * whatever the function has read.
   */
  async #perform(work, attempt) {
    const { clock, signal } = this.context;
    const { timeoutMs } = this.#options();
    let cancelTimer = () => {
    };
    let stopListening = () => {
    };
    try {
      const result = await new Promise((resolve, reject) => {
        const check = () => {
          if (attempt.isReading) cancelTimer = clock.after(READ_GRACE_MS, check);
          else reject(attempt.failure ?? this.#timeoutError("its function has not returned"));
        };
        cancelTimer = clock.after(timeoutMs, check);
        stopListening = onAbort(signal, () => reject(abortedError(signal)));
        (async () => await work(attempt))().then((value) => resolve({
          status: "fulfilled",
          value
        }), (reason) => resolve({
          status: "rejected",
          reason
        }));
      });
      const { failure } = attempt;
      if (failure === void 0) return result;
      if (failure.code !== "refused") throw failure;
      return result.status === "rejected" ? result : {
        status: "rejected",
        reason: failure
      };
    } finally {
      cancelTimer();
      stopListening();
      attempt.end();
    }
  }
  /** Commits the writes. Returns false, and writes nothing, if a key has changed since it was read. */
  async #commit(reads, writes) {
    const conditions = [...reads.values()].map(conditionOf);
    const at = this.#home ?? (writes[0] ?? conditions[0])?.key;
    if (at === void 0 || conditions.length + writes.length === 0) return true;
    const { outcome, age } = await this.#send(at, {
      conditions,
      writes
    });
    if (outcome === Outcome.DONE) return true;
    this.#age ||= age;
    this.#home = at;
    return false;
  }
  /**
   * Reads the keys in one request, at one moment, for the next attempt. If they cannot be read together it returns
   * none, and the transaction's function reads those that it still needs.
   */
  async #prefetch(keys, reserve) {
    try {
      const { values } = await this.#send(this.#home, {
        reads: keys,
        reserve
      });
      return new Map(keys.map((key, i) => [readBinary(key), {
        key,
        found: versionedOf(values[i])
      }]));
    } catch (error) {
      if (isPermanent(error) || error instanceof KvError && error.code === "refused") return /* @__PURE__ */ new Map();
      throw error;
    }
  }
  async #get(key) {
    if (this.#home === void 0) return await this.context.store.get(key, this.#options());
    return versionedOf((await this.#send(this.#home, {
      reads: [key],
      reserve: true
    })).values[0]);
  }
  #send(at, request) {
    return this.context.store.send(at, {
      ...NO_REQUEST,
      ...request,
      age: this.#age
    }, this.#options());
  }
  /** The options of the next operation. Throws if the call has ended. */
  #options() {
    const { clock, signal } = this.context;
    if (signal.aborted) throw abortedError(signal);
    const timeoutMs = this.#deadlineMs - clock.monotonicMs();
    if (timeoutMs <= 0) throw this.#timeoutError("it was not ready to commit");
    return {
      signal,
      timeoutMs
    };
  }
  #timeoutError(why) {
    const conflicts = this.#conflicts > 0 ? ` (conflicts with other writes: ${this.#conflicts})` : "";
    const what = `gave up on the transaction after ${this.context.timeoutMs} ms: ${why}${conflicts}`;
    return new KvError("unavailable", `${what}. Nothing was written`);
  }
};
var Attempt = class {
  fetch;
  snapshot;
  /** The reads that returned before the attempt ended, by key. */
  reads;
  /** The last write of each key. */
  writes;
  /**
   * The error of the first read that failed. A commit could not validate that read, so the attempt does not commit even
   * if the function goes on.
   */
  failure;
  #requested;
  #readsInFlight;
  #isEnded;
  constructor(fetch, snapshot) {
    this.fetch = fetch;
    this.snapshot = snapshot;
    this.reads = /* @__PURE__ */ new Map();
    this.writes = /* @__PURE__ */ new Map();
    this.#requested = /* @__PURE__ */ new Map();
    this.#readsInFlight = 0;
    this.#isEnded = false;
  }
  get isReading() {
    return this.#readsInFlight > 0;
  }
  async get(given) {
    const key = this.#checked(given, NO_VALUE);
    const name = readBinary(key);
    const written = this.writes.get(name);
    if (written !== void 0) return versionedOf({
      ...written,
      found: !written.delete,
      version: 0
    });
    if (!this.#requested.has(name)) this.#requested.set(name, this.#read(name, key));
    return await this.#requested.get(name);
  }
  put(given, data, options) {
    const value = bytesOf(data);
    const key = this.#checked(given, value);
    this.writes.set(readBinary(key), {
      key,
      value,
      ttlMs: checkedTtlMs(options?.ttlMs),
      delete: false
    });
  }
  delete(given) {
    const key = this.#checked(given, NO_VALUE);
    this.writes.set(readBinary(key), {
      key,
      value: NO_VALUE,
      ttlMs: 0,
      delete: true
    });
  }
  end() {
    this.#isEnded = true;
  }
  async #read(name, key) {
    this.#readsInFlight++;
    try {
      const read = this.snapshot.get(name) ?? {
        key,
        found: await this.fetch(key)
      };
      if (!this.#isEnded) this.reads.set(name, read);
      return read.found;
    } catch (error) {
      if (error instanceof KvError && !isPermanent(error)) this.failure ??= error;
      throw error;
    } finally {
      this.#readsInFlight--;
    }
  }
  #checked(given, value) {
    if (this.#isEnded) {
      throw new KvError("invalid", "the transaction has ended: use tx only until its function returns");
    }
    const key = bytesOf(given);
    checkSizes(key, value);
    return key;
  }
};
function conditionOf({ key, found }) {
  const kind = found === void 0 ? {
    $case: "absent",
    absent: true
  } : {
    $case: "version",
    version: found.version
  };
  return {
    key,
    condition: { kind }
  };
}
function versionedOf({ found, value, version, ttlMs }) {
  if (!found) return void 0;
  return ttlMs === 0 ? {
    value,
    version
  } : {
    value,
    version,
    ttlMs
  };
}

// core/client/watch_cursor.ts
var FORMAT = "kv1.";
function cursorToText(cursor2, covered) {
  return FORMAT + Buffer.from(JSON.stringify({
    ...cursor2,
    keys: nameOf(covered)
  })).toString("base64url");
}
function cursorFromText(text, covered) {
  const { clusterId, positions, keys } = documentIn(text);
  const way = 'give "" to start with the whole state';
  if (typeof clusterId !== "string" || !Array.isArray(positions) || !positions.every(isPosition)) {
    throw new KvError("invalid", `the cursor is damaged, or is not that of a watch: ${way}`);
  }
  if (keys !== nameOf(covered)) {
    throw new KvError("invalid", `the cursor is that of a watch of other keys: ${way}`);
  }
  return {
    clusterId,
    positions
  };
}
function documentIn(text) {
  if (!text.startsWith(FORMAT)) return {};
  try {
    return Object(JSON.parse(Buffer.from(text.slice(FORMAT.length), "base64url").toString()));
  } catch {
    return {};
  }
}
function isPosition(value) {
  if (!Array.isArray(value)) return false;
  const [slot, lsn, term] = value;
  const isLsn = Number.isSafeInteger(lsn) && lsn > 0;
  return Number.isInteger(slot) && isLsn && (term === null || typeof term === "string");
}
function nameOf({ range, db = 0 }) {
  return JSON.stringify([
    db,
    readBinary(range.from),
    readBinary(range.until)
  ]);
}

// core/client/watch.ts
var CHECK_PERIOD_MS2 = 100;
var OUTAGES = [
  "unavailable",
  "unreachable",
  "wrong-owner"
];
var LASTING_MS = 5e3;
var STREAK_GAP_MS = 4e3;
var END_TIMEOUT_MS = 1e3;
var IDLE_CURSOR_MS = 5e3;
var Streak = class {
  #firstMs = -Infinity;
  #lastMs = -Infinity;
  /** Records a failure, and returns whether the trouble has become lasting. */
  failedAt(nowMs) {
    if (nowMs - this.#lastMs > STREAK_GAP_MS) this.#firstMs = nowMs;
    this.#lastMs = nowMs;
    return nowMs - this.#firstMs >= LASTING_MS;
  }
};
var EMPTY4 = new Uint8Array(0);
var NO_OWNER = new KvError("unavailable", "a slot has no owner: see kv status");
var Watch = class {
  context;
  target;
  signal;
  #slots;
  #feeds;
  /** The changes that have arrived. The caller has yet to get those from the index `#delivered` on. */
  #changes;
  #delivered;
  /** Pending calls of {@link next}. There are none while changes are undelivered. */
  #waiting;
  /**
   * The error that ended the watch, or undefined if none has. The caller gets it once, after the changes that came
   * before it.
   */
  #failure;
  #isReady;
  /** Whether the watch began at a cursor, and has not listed the keys since. `versions` then lacks the older keys. */
  #isResumed;
  /** The cluster to which the slots' places belong. */
  #clusterId;
  /** The earliest time for the next cursor, or Infinity if the places have not moved since the last one. */
  #cursorDueMs;
  #lastCursorMs;
  /**
   * The ring by which the watch last subscribed its slots at their owners. `#needsFeed` tells whether a slot has lost
   * its stream since.
   */
  #ring;
  #needsFeed;
  #outage;
  #errors;
  /**
   * Measures how long the client's addresses have led only to servers of a different cluster. That may last just a
   * moment, as during a DNS change.
   */
  #replaced;
  #state;
  #cleanups;
  /** Creates a watch, which starts at the first {@link next}. `signal` ends it as {@link return} does. */
  constructor(context, target, signal) {
    this.context = context;
    this.target = target;
    this.signal = signal;
    this.#slots = /* @__PURE__ */ new Map();
    this.#feeds = /* @__PURE__ */ new Map();
    this.#changes = [];
    this.#delivered = 0;
    this.#waiting = [];
    this.#isReady = false;
    this.#isResumed = false;
    this.#clusterId = "";
    this.#cursorDueMs = Infinity;
    this.#lastCursorMs = -Infinity;
    this.#needsFeed = false;
    this.#outage = new Streak();
    this.#errors = new Streak();
    this.#replaced = new Streak();
    this.#state = "idle";
    this.#cleanups = [];
  }
  [Symbol.asyncIterator]() {
    return this;
  }
  next() {
    if (this.#state === "idle") this.#start();
    if (this.signal?.aborted) return this.return();
    this.#reportCursor();
    const value = this.#changes[this.#delivered];
    if (value !== void 0) {
      this.#delivered++;
      return Promise.resolve({
        value,
        done: false
      });
    }
    const failure = this.#failure;
    this.#failure = void 0;
    if (failure !== void 0) return Promise.reject(failure);
    if (this.#state === "ended") return Promise.resolve({
      value: void 0,
      done: true
    });
    this.#acknowledge();
    return new Promise((resolve, reject) => this.#waiting.push({
      resolve,
      reject
    }));
  }
  /** Ends the watch, and with it the pending calls of {@link next}. */
  return() {
    this.#end();
    this.#changes = [];
    this.#failure = void 0;
    for (const { resolve } of this.#waiting.splice(0)) resolve({
      value: void 0,
      done: true
    });
    return Promise.resolve({
      value: void 0,
      done: true
    });
  }
  #start() {
    const { clock, signal, source, timeoutMs } = this.context;
    if (this.signal?.aborted) return;
    if (signal.aborted) return this.#fail(signal.reason);
    this.#state = "running";
    const closed = () => this.#waiting.length > 0 ? this.#fail(signal.reason) : void this.return();
    this.#cleanups.push(onAbort(signal, closed), onAbort(this.signal, () => void this.return()));
    source.wait(timeoutMs).then((ring) => {
      if (this.#state === "ended") return;
      const obstacle = databaseObstacle(ring, this.context.db ?? 0);
      if (obstacle !== void 0) return this.#fail(obstacle);
      this.#slots = new Map(Array.from(this.target.slotsOf(ring), (slot) => [slot, unlisted2(slot, 0)]));
      if (this.target.cursor !== void 0) this.#resume(ring, this.target.cursor);
      this.#cleanups.push(clock.every(CHECK_PERIOD_MS2, () => this.#check()));
      this.#check();
    }).catch((error) => this.#fail(error));
  }
  /** Puts the slots at the positions of the cursor, or reports why it cannot. */
  #resume(ring, text) {
    checkLevel(ring, "a resumable watch");
    this.#clusterId = ring.clusterId;
    this.#cleanups.push(this.context.clock.every(CHECK_PERIOD_MS2, () => this.#deliver()));
    if (text === "") return this.#reset("no-cursor");
    const { clusterId, positions } = cursorFromText(text, this.target);
    const hasSameSlots = positions.map(([slot]) => slot).join() === [...this.#slots.keys()].join();
    if (clusterId !== ring.clusterId || !hasSameSlots) return this.#reset("other-cluster");
    for (const [slot, lsn, term] of positions) {
      this.#slots.get(slot).place = {
        slot,
        lsn,
        term: term ?? void 0,
        below: EMPTY4,
        asking: 0
      };
    }
    this.#isResumed = true;
  }
  /** Starts over with the current entries of all slots, at the next check. Replies that are under way are ignored. */
  #reset(reason) {
    this.#slots = new Map(Array.from(this.#slots, ([slot, { place }]) => [slot, unlisted2(slot, place.asking + 1)]));
    this.#isResumed = this.#isReady = false;
    this.#needsFeed = true;
    this.#changes.push({
      type: "reset",
      reason
    });
  }
  /** Reports a cursor if one is due. The places cover all changes that have arrived, so the caller must have them all. */
  #reportCursor() {
    if (this.#cursorDueMs === Infinity || this.#delivered < this.#changes.length) return;
    const nowMs = this.context.clock.monotonicMs();
    if (nowMs < this.#cursorDueMs || this.#state !== "running" || !this.#isReady || !this.#isListed) return;
    const positions = Array.from(this.#slots.values(), ({ place: { slot, lsn, term } }) => [
      slot,
      lsn,
      term ?? null
    ]);
    const cursor2 = cursorToText({
      clusterId: this.#clusterId,
      positions
    }, this.target);
    this.#changes.push({
      type: "cursor",
      cursor: cursor2
    });
    this.#cursorDueMs = Infinity;
    this.#lastCursorMs = nowMs;
  }
  #fail(error) {
    if (this.#state === "ended") return;
    this.#end();
    this.#deliver();
    if (this.#waiting.length === 0) this.#failure = error;
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }
  #end() {
    this.#state = "ended";
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    for (const feed of feeds) this.#close(feed);
  }
  /**
   * Ends the stream gracefully if it can, and otherwise cancels it. A server disconnects a client that cancels many
   * streams.
   */
  #close(feed) {
    const { clock, signal } = this.context;
    if (signal.aborted) return feed.stream.cancel();
    const cancel = () => {
      feed.onClosed();
      feed.stream.cancel();
    };
    const cleanups = [clock.after(END_TIMEOUT_MS, cancel), onAbort(signal, cancel)];
    feed.onClosed = () => cleanups.forEach((cleanup) => cleanup());
    feed.stream.end();
  }
  /** Lets the nodes send more, once the caller has taken all changes. */
  #acknowledge() {
    this.#changes = [];
    this.#delivered = 0;
    for (const feed of this.#feeds.values()) {
      if (feed.received - feed.acknowledged < UNTAKEN_MAX / 2) continue;
      feed.acknowledged = feed.received;
      this.#send(feed, []);
    }
  }
  #send({ stream, acknowledged }, places) {
    const { range, db, types, cursor: cursor2 } = this.target;
    const typed = {
      ...db !== 0 && { db },
      ...types && { types }
    };
    const resumable = cursor2 === void 0 ? {} : { resumable: true };
    stream.send({
      ...range,
      ...typed,
      ...resumable,
      anyOrder: false,
      places,
      taken: acknowledged
    });
  }
  /** Resolves pending calls of {@link next}. */
  #deliver() {
    this.#reportCursor();
    while (this.#waiting.length > 0 && this.#delivered < this.#changes.length) {
      this.#waiting.shift().resolve({
        value: this.#changes[this.#delivered++],
        done: false
      });
    }
    if (this.#waiting.length > 0) this.#acknowledge();
  }
  /** Subscribes each slot at its current owner. */
  #check() {
    const { clock, source: { current: ring, replacement } } = this.context;
    if (replacement !== void 0) {
      if (this.#replaced.failedAt(clock.monotonicMs())) this.#fail(replacement);
      return;
    }
    if (ring === void 0 || ring === this.#ring && !this.#needsFeed) return;
    this.#ring = ring;
    this.#needsFeed = false;
    const asked = /* @__PURE__ */ new Map();
    for (const [slot, watched] of this.#slots) {
      const address = ownerAddress(ring, slot);
      if (address === void 0) this.#interrupted(NO_OWNER);
      if (address === void 0 || watched.feed?.address === address) continue;
      watched.place = {
        ...watched.place,
        asking: watched.place.asking + 1
      };
      asked.set(address, [...asked.get(address) ?? [], watched.place]);
    }
    for (const [address, places] of asked) {
      if (this.#state === "ended") return;
      const feed = this.#feeds.get(address) ?? this.#open(address);
      for (const { slot } of places) this.#slots.get(slot).feed = feed;
      this.#send(feed, places);
    }
    this.#closeUnusedFeeds();
  }
  /**
   * Closes the streams to nodes at which no slot is subscribed any more. Such a stream may break unnoticed, so a slot
   * that moves back to that node needs a new one.
   */
  #closeUnusedFeeds() {
    const used3 = new Set(Array.from(this.#slots.values(), ({ feed }) => feed));
    for (const feed of this.#feeds.values()) {
      if (used3.has(feed)) continue;
      this.#feeds.delete(feed.address);
      this.#close(feed);
    }
  }
  /**
   * Handles the error of a slot whose stream is lost or cannot be opened. The next periodic check subscribes again,
   * unless that cannot help: then the watch fails.
   */
  #interrupted(error) {
    const nowMs = this.context.clock.monotonicMs();
    this.#needsFeed = true;
    if (error.code === "overloaded" || isPermanent(error)) return this.#fail(error);
    if (!OUTAGES.includes(error.code) && this.#errors.failedAt(nowMs)) return this.#fail(error);
    if (this.#outage.failedAt(nowMs)) this.context.stalled(error);
  }
  #open(address) {
    const stream = this.context.transport.stream(address, kv.watch, {
      message: (reply) => this.#receive(feed, reply),
      closed: (error) => this.#lost(feed, error ?? new Error("it ended the stream"))
    });
    const feed = {
      address,
      stream,
      received: 0,
      acknowledged: 0,
      onClosed: () => {
      }
    };
    this.#feeds.set(address, feed);
    return feed;
  }
  #lost(feed, cause) {
    feed.onClosed();
    if (this.#state === "ended") return;
    if (this.#feeds.get(feed.address) === feed) this.#feeds.delete(feed.address);
    const orphans = [...this.#slots.values()].filter((watched) => watched.feed === feed);
    if (orphans.length === 0) return;
    for (const watched of orphans) watched.feed = void 0;
    void this.context.source.ask();
    const what = `${feed.address} does not answer (${messageOf(cause)})`;
    this.#interrupted(cause instanceof KvError ? cause : new UnreachableError(what, { cause }));
  }
  #receive(feed, { number, news }) {
    feed.received = number;
    const eventsBefore = this.#changes.length;
    for (const ofSlot of news) {
      const { place } = ofSlot;
      if (place === void 0 || this.#state === "ended") continue;
      const watched = this.#slots.get(place.slot);
      if (watched?.place.asking === place.asking) this.#take(watched, place, ofSlot);
    }
    if (this.#state === "ended") return;
    this.#isReady ||= this.#reportReady();
    if (this.target.cursor !== void 0) {
      const dueMs = this.#changes.length > eventsBefore ? -Infinity : this.#lastCursorMs + IDLE_CURSOR_MS;
      this.#cursorDueMs = Math.min(this.#cursorDueMs, dueMs);
    }
    this.#deliver();
  }
  #take(watched, place, news) {
    const { refused, changes, stretch, resumption, isUpToDate } = news;
    if (refused !== void 0) {
      watched.feed = void 0;
      void this.context.source.ask();
      return this.#interrupted(errorFromDetail(refused));
    }
    if (resumption?.isContained === false) return this.#reset("other-history");
    if (this.#isResumed && stretch !== void 0) return this.#reset("too-old");
    watched.hasCaughtUp ||= isUpToDate === true;
    const before = watched.place;
    watched.place = {
      ...place,
      below: copyOf(place.below)
    };
    const continues = stretch === void 0 || readBinary(stretch.from) === readBinary(before.below);
    if (before.lsn > 0 && !continues) this.#gap();
    for (const change of changes) {
      const { key, version, deleted, expired } = change;
      if (deleted) this.#deleted(watched, readBinary(key), copyOf(key), version, expired);
      else this.#put(watched, change);
    }
    if (stretch !== void 0) this.#takeStretch(watched, stretch, place.lsn);
  }
  /**
   * Tells the caller that changes may be missing, by a `gap` event. It names no slot, so one undelivered event stands
   * for all that follow it directly.
   */
  #gap() {
    if (this.#delivered < this.#changes.length && this.#changes.at(-1)?.type === "gap") return;
    this.#changes.push({ type: "gap" });
  }
  /**
   * Handles an owner's full listing of the keys from `from` to `until`. A key that was reported before and is missing
   * from it has been deleted.
   */
  #takeStretch(watched, { from, until, entries }, lsn) {
    const first = readBinary(from);
    const end2 = readBinary(until);
    if (first <= watched.highest) {
      const named = new Set(entries.map(({ key }) => readBinary(key)));
      for (const name of watched.versions.keys()) {
        const isPastEnd = end2 !== "" && name >= end2;
        if (name < first || isPastEnd || named.has(name)) continue;
        this.#deleted(watched, name, bytesFromBinary(name), lsn, false);
      }
    }
    for (const entry of entries) this.#put(watched, entry);
  }
  #put(watched, { key, value, version, ttlMs, type }) {
    const name = readBinary(key);
    if (watched.versions.get(name) === version || this.target.hides(key)) return;
    watched.versions.set(name, version);
    if (name > watched.highest) watched.highest = name;
    const ttl = ttlMs === 0 ? {} : { ttlMs };
    const collection = type === void 0 ? {} : { collection: type };
    this.#changes.push({
      type: "put",
      key: copyOf(key),
      value: copyOf(value),
      version,
      ...ttl,
      ...collection
    });
  }
  #deleted({ versions }, name, key, version, expired) {
    const mayBeKnown = versions.delete(name) || this.#isResumed && !this.target.hides(key);
    if (mayBeKnown) this.#changes.push({
      type: "delete",
      key,
      version,
      expired
    });
  }
  /** Reports `ready` if all current entries have been reported, and returns whether it did. */
  #reportReady() {
    if (!this.#isListed) return false;
    if (this.#isResumed && ![...this.#slots.values()].every(({ hasCaughtUp }) => hasCaughtUp)) return false;
    this.#changes.push({ type: "ready" });
    return true;
  }
  /** Whether no slot's listing is outstanding. */
  get #isListed() {
    for (const { place: { lsn, below } } of this.#slots.values()) {
      if (lsn === 0 || below.length > 0) return false;
    }
    return true;
  }
};
function unlisted2(slot, asking) {
  const place = {
    slot,
    lsn: 0,
    below: EMPTY4,
    asking
  };
  return {
    place,
    feed: void 0,
    versions: /* @__PURE__ */ new Map(),
    highest: "",
    hasCaughtUp: false
  };
}

// core/client/client.ts
var TIMEOUT_MS = 5e3;
var TIMEOUT_MS_MAX = 2 ** 31 - 1;
var WATCH_WARNING_PERIOD_MS = 6e4;
var NO_VALUE2 = new Uint8Array(0);
var ZERO = new Uint8Array(1);
var OVERLOADED = new KvError("overloaded", "too many requests in flight (limit: 10,000 or 64 MiB per client). Wait for replies before you send more. Nothing was done");
function createClient(options) {
  return new KvClient(options);
}
var KvClient = class {
  options;
  db;
  #source;
  #dispatcher;
  #locks;
  admin;
  #timeoutMs;
  #closing;
  /**
   * Whether the client is closed. It duplicates `#closing.signal.aborted`, which would cost every operation a type
   * check.
   */
  #isClosed;
  #watchWarningMs;
  databases;
  constructor(options) {
    this.options = options;
    this.#closing = new AbortController();
    this.#isClosed = false;
    this.#watchWarningMs = -Infinity;
    this.databases = {
      browse: (db, prefix, options2 = {}) => this.#scoped(options2, (context) => browse(context, checkedDatabase(db), boundOf(prefix, "the prefix"), options2)),
      list: (db, prefix, options2) => this.#list(checkedDatabase(db), prefix, {
        ...options2,
        collections: true
      }),
      count: (db, prefix, options2) => this.#scoped(options2, (context) => count({
        ...context,
        db: checkedDatabase(db)
      }, rangeOfPrefix(prefix))),
      scan: (request, options2) => this.#scoped(options2, (context) => scan(context, request)),
      sizes: (request, options2) => this.#scoped(options2, (context) => sizes(context, request)),
      indexes: (key, options2) => this.#scoped(options2, (context) => indexes(context, key)),
      search: (question, options2) => this.#scoped(options2, (context) => search(context, question)),
      cursor: (address, request, options2) => this.#scoped(options2, (context) => cursor(context, address, request)),
      usage: (options2) => this.#scoped(options2, (context) => usage(context, options2?.withRunningTimes)),
      killScripts: (options2) => this.#scoped(options2, killScripts),
      pauseExpiry: (durationMs, options2) => this.#scoped(options2, (context) => pauseExpiry(context, durationMs, options2?.holdsReads)),
      describe: (db, key, options2 = {}) => this.#scoped(options2, (context) => describe(context, checkedDatabase(db), boundOf(key, "the key"), options2)),
      watch: (db, what, options2) => this.#plainWatch(what, options2, {
        db: checkedDatabase(db),
        types: true
      })
    };
    const { clock, random, log } = options;
    this.db = checkedDatabase(options.db ?? 0);
    this.#timeoutMs = checkedTimeoutMs(options.timeoutMs ?? TIMEOUT_MS);
    this.#source = new RingSource(options);
    this.#dispatcher = new Dispatcher(options, this.#source);
    this.#locks = new Locks({
      clock,
      random,
      log,
      store: this.#lockStore(),
      closing: this.#closing.signal
    });
    this.admin = new Servers(options, this.#source, this.#timeoutMs);
    this.#source.start(this.#dispatcher);
  }
  get(key, options) {
    if (options?.ring !== void 0) return this.#getByOldRing(key, options.ring);
    return this.#unlessFull(() => this.#run(OperationKind.GET, key, NO_VALUE2, options));
  }
  put(key, value, options) {
    if (options?.keepTtl) return this.#putKeepingTtl(key, value, options);
    return this.#unlessFull(() => this.#run(OperationKind.PUT, key, value, options));
  }
  async #putKeepingTtl(key, value, options) {
    if (options.ttlMs !== void 0) {
      throw new KvError("invalid", "keepTtl and ttlMs cannot be combined: give one of them");
    }
    return await this.#writeAtLevel("keeping a TTL", OperationKind.PUT_KEEPING_TTL, key, value, options);
  }
  expire(key, ttlMs, options = {}) {
    const withTtl = ttlMs === void 0 ? options : {
      ...options,
      ttlMs
    };
    return this.#writeAtLevel("changing a TTL", OperationKind.EXPIRE, key, NO_VALUE2, withTtl);
  }
  /** Runs a write that the previous release lacks, once the ring shows that all servers have it. */
  async #writeAtLevel(what, kind, key, value, options) {
    const { clock } = this.options;
    const keyBytes = bytesOf(key);
    const bytes = bytesOf(value);
    const deadlineMs = clock.monotonicMs() + this.#timeoutOf(options);
    checkLevel(this.#source.current ?? await this.ring(options), what);
    const timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    return await this.#unlessFull(() => this.#run(kind, keyBytes, bytes, {
      ...options,
      timeoutMs
    }));
  }
  delete(key, options) {
    return this.#unlessFull(() => this.#run(OperationKind.DELETE, key, NO_VALUE2, options));
  }
  async add(key, by = 1, options) {
    if (!Number.isSafeInteger(by)) {
      throw new KvError("invalid", `${by} cannot be added: it is not an integer between -(2^53 - 1) and 2^53 - 1`);
    }
    const run = () => this.#run(OperationKind.ADD_NUMBER, key, String(by), options);
    const { value, version } = await this.#unlessFull(run);
    return {
      sum: Number(readBinary(value)),
      version
    };
  }
  transact(work, options) {
    const run = async ({ clock, signal, timeoutMs }) => {
      const runner = new TransactionRunner({
        store: this.#transactionStore(),
        clock,
        signal,
        timeoutMs
      });
      if (this.#isClosed) throw new KvError("refused", "the client is closed");
      return await runner.run(work);
    };
    return this.#unlessFull(() => this.#scoped(options, run));
  }
  getMany(keys, options) {
    const get = (key) => this.#run(OperationKind.GET, key, NO_VALUE2, options);
    return this.#unlessFull(() => allSettled(keys.map(get)));
  }
  putMany(entries, options) {
    const put = ([key, value]) => this.#run(OperationKind.PUT, key, value, options);
    return this.#unlessFull(() => writeAll(entries.map(put), "writing"));
  }
  list(prefix, options = {}) {
    return this.#list(this.db, prefix, options);
  }
  #list(db, prefix, options) {
    const { after, limit = Infinity, reverse = false } = options;
    const { keysOnly = false, partial = false, collections = false, roots = false } = options;
    if (!(limit >= 0)) throw new KvError("invalid", `limit ${limit} is not a number of keys`);
    const whole = rangeOfPrefix(prefix);
    const range = after === void 0 ? whole : rangeAfter(whole, boundOf(after, "after"), reverse);
    const settings = {
      limit: Math.floor(limit),
      keysOnly,
      partial,
      collections,
      roots,
      reverse,
      takesPartialCopy: options.takesPartialCopy,
      withoutSessions: options.withoutSessions,
      hides: isTicket
    };
    return list({
      ...this.#context(options),
      db
    }, range, settings, options.signal);
  }
  count(prefix, options) {
    return this.databases.count(this.db, prefix, options);
  }
  deleteAll(prefix, options) {
    const deleteThem = ({ clock, signal, timeoutMs }) => {
      const entries = this.list(prefix, {
        signal,
        timeoutMs,
        keysOnly: true,
        collections: true
      });
      const deleteKey = (key, signal2) => this.#run(OperationKind.DELETE, key, NO_VALUE2, {
        signal: signal2,
        timeoutMs
      });
      return deleteAll(entries, deleteKey, clock, signal);
    };
    return this.#unlessFull(() => this.#scoped(options, deleteThem));
  }
  snapshot(sink, options) {
    return this.#scoped(options, (context) => takeSnapshot(context, sink));
  }
  fill(rows, options) {
    return this.#scoped(options, (context) => fill(context, rows));
  }
  watch(what, options) {
    return this.#plainWatch(what, options, { db: this.db });
  }
  resumeWatch(what, cursor2, options) {
    return this.#watch(what, options, {
      db: this.db,
      cursor: cursor2
    });
  }
  /** Opens a watch without a cursor, which reports no `WatchMark`. */
  #plainWatch(what, options, where) {
    return this.#watch(what, options, where);
  }
  #watch(what, options, where) {
    const context = {
      ...this.#context(options),
      stalled: (error) => this.#warnOfStall(error)
    };
    if (typeof what === "object" && "prefix" in what) {
      const slotsOf2 = ({ slots }) => slots.keys();
      return new Watch(context, {
        ...where,
        range: rangeOfPrefix(what.prefix),
        slotsOf: slotsOf2,
        hides: isTicket
      }, options?.signal);
    }
    const key = boundOf(what, "the key");
    checkSizes(key, NO_VALUE2);
    const range = {
      from: key,
      until: Buffer.concat([key, ZERO])
    };
    const slotsOf = ({ settings }) => [slotOfBytes(settings, key)];
    return new Watch(context, {
      ...where,
      range,
      slotsOf,
      hides: () => false
    }, options?.signal);
  }
  async lock(name, options = {}) {
    checkSizes(bytesOf(name), NO_VALUE2);
    checkedTtlMs(options.ttlMs);
    if (Number.isNaN(options.waitMs)) {
      throw new KvError("invalid", "waitMs NaN is not a number of milliseconds");
    }
    return await this.#locks.acquire(name, {
      ...options,
      timeoutMs: this.#timeoutOf(options)
    });
  }
  async session(options = {}) {
    const { clock, random, log } = this.options;
    checkSessionTtl(options.ttlMs);
    const ring = await this.#scoped(options, waitForRing);
    checkLevel(ring, "a session");
    const context = {
      clock,
      random,
      log,
      store: this.#sessionStore(),
      closing: this.#closing.signal
    };
    return new ClientSession({
      ...context,
      layout: ring.settings
    }, options.ttlMs);
  }
  ring(options) {
    const ring = this.#source.wait(this.#timeoutOf(options));
    return options?.signal === void 0 ? ring : abortable(ring, options.signal);
  }
  status() {
    return this.admin.status();
  }
  attach(open) {
    const attached = open(this.options);
    onAbort(this.#closing.signal, () => attached.close());
    return attached;
  }
  close() {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closing.abort(closedError());
    this.#source.close();
    this.#dispatcher.close();
    this.options.closed?.();
  }
  /**
   * Returns the operations that transactions use. They bypass the in-flight limit: a transaction that is refused
   * halfway would have loaded the cluster for nothing.
   */
  #transactionStore() {
    return {
      get: (key, options) => this.#run(OperationKind.GET, key, NO_VALUE2, options),
      send: (at, request, options) => {
        const kind = request.writes.length > 0 ? OperationKind.TRANSACTION : OperationKind.READ_TRANSACTION;
        const encoded2 = TxnRequest.encode(request).finish();
        checkSizes(at, encoded2, "the transaction");
        return this.#run(kind, at, encoded2, options);
      }
    };
  }
  /**
   * Returns the operations that locks use. They bypass the in-flight limit: a busy client must still renew and release.
   */
  #lockStore() {
    return {
      get: (key, options) => this.#run(OperationKind.GET, key, NO_VALUE2, options),
      put: (key, value, options) => this.#run(OperationKind.PUT, key, value, options, true),
      delete: (key, options) => this.#run(OperationKind.DELETE, key, NO_VALUE2, options),
      watch: (what, options) => this.watch(what, options),
      ring: (options) => this.ring(options),
      listSlot: async (prefix, slot, options) => {
        const settings = {
          limit: Infinity,
          keysOnly: false,
          partial: false,
          slots: [slot]
        };
        const entries = [];
        const all = list(this.#context(options), rangeOfPrefix(prefix), settings, options.signal);
        for await (const entry of all) entries.push(entry);
        return entries;
      }
    };
  }
  /** Returns the operations that sessions use. All but the put bypass the in-flight limit, as those of locks do. */
  #sessionStore() {
    return {
      put: (id, key, value, options) => this.#unlessFull(() => this.#run(OperationKind.PUT, key, value, options, false, id)),
      send: (kind, { id, key }, options) => this.#run(kind, key, NO_VALUE2, options, false, id),
      timeoutOf: (options) => this.#timeoutOf(options)
    };
  }
  #context(options, signal = this.#closing.signal) {
    const { clock, random, transport } = this.options;
    const timeoutMs = this.#timeoutOf(options);
    return {
      clock,
      random,
      transport,
      source: this.#source,
      db: this.db,
      signal,
      timeoutMs
    };
  }
  /** Runs `work` with a signal that aborts with the caller's, or when the client is closed. */
  async #scoped(options, work) {
    if (options?.signal === void 0) return await work(this.#context(options));
    const scope = new Scope(this.#closing.signal, options.signal);
    try {
      return await work(this.#context(options, scope.signal));
    } finally {
      scope.close();
    }
  }
  #warnOfStall(error) {
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs - this.#watchWarningMs < WATCH_WARNING_PERIOD_MS) return;
    this.#watchWarningMs = nowMs;
    this.options.log("warn", "a watch is interrupted, and keeps trying to resume", { error: error.message });
  }
  /**
   * Runs the call, or rejects it if the client is at its in-flight limit. A call is admitted or refused as a whole,
   * however many keys it has.
   */
  #unlessFull(call) {
    return this.#dispatcher.isFull ? Promise.reject(OVERLOADED) : call();
  }
  /** Reads a key from the owner that `ring` names, as a client would that has not seen a newer ring. */
  async #getByOldRing(name, ring) {
    const key = bytesOf(name);
    const address = ownerAddress(ring, slotOfBytes(ring.settings, key));
    if (address === void 0) throw new KvError("unavailable", "the ring names no owner of the key");
    const request = {
      key,
      passedOn: true
    };
    const reply = await this.options.transport.call(address, kv.get, request, this.#timeoutMs);
    const { found, value, version, ttlMs } = reply;
    return found ? versioned(value, version, ttlMs) : void 0;
  }
  /**
   * Checks the arguments, starts one operation, and resolves with its result. `T` is the result type of this kind of
   * operation.
   */
  #run(kind, key, value, options, isLock = false, session) {
    const signal = options?.signal;
    let operation;
    const result = new Promise((resolve, reject) => {
      if (this.#isClosed) throw new KvError("refused", "the client is closed");
      if (signal?.aborted) throw abortedError(signal);
      const keyBytes = bytesOf(key);
      const bytes = value === NO_VALUE2 ? NO_VALUE2 : bytesOf(value);
      checkSizes(keyBytes, bytes);
      const timeoutMs = this.#timeoutOf(options);
      const condition = options && conditionOf2(options);
      const ttlMs = checkedTtlMs(options?.ttlMs);
      const deadlineMs = this.options.clock.monotonicMs() + timeoutMs;
      const isRead = kind === OperationKind.GET || kind === OperationKind.READ_TRANSACTION;
      const ids = isRead ? void 0 : this.#dispatcher.ids;
      operation = new Operation2(kind, keyBytes, bytes, condition, ttlMs, timeoutMs, deadlineMs, ids, resolve, reject);
      operation.isLock = isLock;
      operation.session = session;
      operation.db = this.db;
      this.#dispatcher.start(operation);
    });
    if (signal === void 0 || signal === this.#closing.signal) return result;
    return result.finally(onAbort(signal, () => operation && this.#dispatcher.abort(operation, abortedError(signal))));
  }
  #timeoutOf(options) {
    return options?.timeoutMs === void 0 ? this.#timeoutMs : checkedTimeoutMs(options.timeoutMs);
  }
};
function boundOf(key, what) {
  const bytes = bytesOf(key);
  if (bytes.length <= KEY_BYTES_MAX) return bytes;
  throw new KvError("too-large", `${what} has ${bytes.length} bytes: a key has at most ${KEY_BYTES_MAX}`);
}
function rangeOfPrefix(prefix) {
  return rangeOf(boundOf(prefix, "the prefix"));
}
function rangeAfter({ from, until }, key, isReverse) {
  if (!isReverse) {
    const next = Buffer.concat([key, ZERO]);
    return {
      from: Buffer.compare(next, from) > 0 ? next : from,
      until
    };
  }
  const end2 = key.length === 0 ? ZERO : key;
  return {
    from,
    until: until.length === 0 || Buffer.compare(end2, until) < 0 ? end2 : until
  };
}
function checkedTimeoutMs(timeoutMs) {
  if (timeoutMs > 0 && Number.isFinite(timeoutMs)) return Math.min(Math.ceil(timeoutMs), TIMEOUT_MS_MAX);
  throw new KvError("invalid", `timeoutMs ${timeoutMs} is not a finite number of milliseconds above 0`);
}
function conditionOf2({ ifAbsent, ifVersion }) {
  if (ifVersion === void 0) return ifAbsent ? { kind: {
    $case: "absent",
    absent: true
  } } : void 0;
  if (ifAbsent) throw new KvError("invalid", "ifAbsent and ifVersion cannot be combined: give one of them");
  if (!Number.isSafeInteger(ifVersion) || ifVersion < 1) {
    throw new KvError("invalid", `ifVersion ${ifVersion} is not a version: versions are integers from 1 (for a key without a value, use ifAbsent)`);
  }
  return { kind: {
    $case: "version",
    version: ifVersion
  } };
}
async function allSettled(promises) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}

// core/client/open.ts
function openClient(addresses, { clock = systemClock, log, certificates, token: given = environment("KV_TOKEN"), passwordToken, serverToken, loader, ...others }, transportWith) {
  const token = given === void 0 ? void 0 : parseToken(given);
  if (token !== void 0 && certificates === void 0) {
    throw new KvError("invalid", "a token needs encryption: set KV_TLS to the directory with ca.crt, or unset KV_TOKEN");
  }
  const shown = (own) => loader === void 0 ? own : () => loaderToken(loader, own());
  const plainToken = shown(() => serverToken?.() ?? (passwordToken || NO_PASSWORD));
  const transport = transportWith({
    clock,
    log,
    certificates,
    token: certificates === void 0 ? plainToken : shown(() => token),
    plainToken
  });
  const asDefaultUser = () => actingToken(DEFAULT_USER, plainToken());
  return createClient({
    ...others,
    masters: clusterAddresses(addresses, certificates !== void 0),
    clock,
    random: systemRandom,
    transport,
    log,
    openAsDefaultUser: certificates ? void 0 : () => transportWith({
      clock,
      log,
      token: asDefaultUser
    }),
    closed: () => transport.close()
  });
}
function parseToken(text) {
  const token = typeof text === "string" ? text.trim() : void 0;
  if (token !== void 0 && /^[\x21-\x7e]{0,1024}$/.test(token)) return token || void 0;
  const problem = "the token (KV_TOKEN) must be one word of at most 1024 ASCII characters";
  throw new KvError("invalid", `${problem}: use the value that kv user add --token printed`);
}

// core/tls/certificates.ts
var import_node_crypto3 = require("node:crypto");
var import_node_fs2 = require("node:fs");

// core/tls/chain.ts
var import_node_crypto2 = require("node:crypto");

// core/tls/constraints.ts
var import_node_buffer2 = require("node:buffer");

// core/tls/x509.ts
var import_node_buffer = require("node:buffer");
var KeyUsage = {
  digitalSignature: 128,
  keyEncipherment: 32,
  keyAgreement: 8,
  keyCertSign: 4
};
var OID = {
  commonName: "550403",
  subjectKeyId: "551d0e",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  authorityKeyId: "551d23",
  extendedKeyUsage: "551d25",
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
  rsaPss: "2a864886f70d01010a"
};
var Tag = {
  boolean: 1,
  integer: 2,
  bitString: 3,
  octetString: 4,
  oid: 6,
  utf8String: 12,
  utcTime: 23,
  generalizedTime: 24,
  sequence: 48,
  set: 49,
  keyId: 128,
  dnsName: 130,
  uri: 134,
  ipAddress: 135,
  version: 160,
  permitted: 160,
  excluded: 161,
  extensions: 163,
  directoryName: 164
};
var MalformedCertificate = class extends Error {
  name = "MalformedCertificate";
};
function parseCertificate(bytes) {
  const whole = elementAt(import_node_buffer.Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), 0);
  const [body, algorithm, signature] = children(whole);
  const fields = children(body);
  const version = fields[0]?.tag === Tag.version ? fields.shift() : void 0;
  const [, signedAlgorithm, issuer, validity, subject, , ...optional] = fields;
  const [notBefore, notAfter] = children(validity);
  const extensions = extensionsIn(optional.find(({ tag }) => tag === Tag.extensions));
  const extension = (oid) => {
    const value = extensions.get(oid)?.value;
    return value && elementAt(value, 0);
  };
  const list2 = (oid) => extensions.has(oid) ? children(extension(oid)) : void 0;
  const [constraint, pathLength] = list2(OID.basicConstraints) ?? [];
  const subtrees = (wanted) => list2(OID.nameConstraints)?.find(({ tag }) => tag === wanted);
  const altNames = list2(OID.subjectAltName) ?? [];
  return {
    der: whole.encoded,
    isVersion3: version?.content.toString("hex") === "020102",
    hasStrictEnvelope: isStrictEnvelope(whole, expect(signedAlgorithm, Tag.sequence)),
    signedPart: expect(body, Tag.sequence).encoded,
    signature: contentOf2(signature, Tag.bitString).subarray(1),
    issuer: expect(issuer, Tag.sequence).encoded,
    subject: expect(subject, Tag.sequence).encoded,
    notBeforeMs: timeOf(notBefore),
    notAfterMs: timeOf(notAfter),
    signatureAlgorithm: oidOf(children(algorithm)[0]),
    dnsNames: altNames.flatMap(dnsNameOf),
    ipAddresses: altNames.flatMap(ipAddressOf),
    uris: altNames.filter(({ tag }) => tag === Tag.uri).map(({ content }) => content.toString("latin1")),
    commonNames: commonNamesIn(subject),
    hasBasicConstraints: extensions.has(OID.basicConstraints),
    isCa: isTrue(constraint),
    pathLength: pathLength === void 0 ? Infinity : parseInt(`0${pathLength.content.toString("hex")}`, 16),
    permitted: rangesIn(subtrees(Tag.permitted)),
    excluded: rangesIn(subtrees(Tag.excluded)),
    keyUsage: extensions.has(OID.keyUsage) ? contentOf2(extension(OID.keyUsage), Tag.bitString)[1] ?? 0 : void 0,
    usages: list2(OID.extendedKeyUsage)?.map(oidOf),
    criticalExtensions: [...extensions].flatMap(([oid, { isCritical }]) => isCritical ? [oid] : []),
    subjectKeyId: extension(OID.subjectKeyId)?.content,
    authorityKeyId: list2(OID.authorityKeyId)?.find(({ tag }) => tag === Tag.keyId)?.content
  };
}
function allows({ usages }, usage2) {
  return usages?.includes(OID[usage2]) ?? true;
}
function hasSubjectWithin({ subject }, beginning) {
  return elementAt(subject, 0).content.subarray(0, beginning.length).equals(beginning);
}
function isStrictEnvelope(whole, signedAlgorithm) {
  const [, algorithm, signature, ...further] = children(whole);
  return further.length === 0 && algorithm?.encoded.equals(signedAlgorithm.encoded) === true && signature?.content[0] === 0 && hasShortestLength(whole) && hasShortestLength(signature);
}
function hasShortestLength({ encoded: encoded2, content: { length } }) {
  const lengthBytes = length < 128 ? 0 : length < 256 ? 1 : 2;
  return encoded2.length === 2 + lengthBytes + length;
}
function rangesIn(subtrees) {
  const bases = subtrees === void 0 ? [] : children({
    ...subtrees,
    tag: Tag.sequence
  }).flatMap((subtree) => children(subtree).slice(0, 1));
  const contents = (wanted) => bases.filter(({ tag }) => tag === wanted).map(({ content }) => content);
  return {
    subjects: contents(Tag.directoryName).map((name) => contentOf2(elementAt(name, 0), Tag.sequence)),
    domains: contents(Tag.dnsName).map((name) => name.toString("latin1").toLowerCase()),
    networks: contents(Tag.ipAddress)
  };
}
function extensionsIn(field) {
  const extensions = /* @__PURE__ */ new Map();
  for (const extension of field === void 0 ? [] : children(elementAt(field.content, 0))) {
    const parts = children(extension);
    const oid = oidOf(parts[0]);
    if (extensions.has(oid)) throw new MalformedCertificate("an extension occurs twice");
    extensions.set(oid, {
      isCritical: isTrue(parts[1]),
      value: contentOf2(parts.at(-1), Tag.octetString)
    });
  }
  return extensions;
}
function commonNamesIn(subject) {
  return children(subject).flatMap((attributes) => children({
    ...attributes,
    tag: Tag.sequence
  }).map(children)).filter(([type]) => oidOf(type) === OID.commonName).map(([, value]) => value?.content.toString("latin1") ?? "");
}
function dnsNameOf({ tag, content }) {
  const name = tag === Tag.dnsName ? content.toString("latin1") : "";
  return /^[\w.*-]+$/.test(name) ? [name.toLowerCase()] : [];
}
function ipAddressOf({ tag, content }) {
  if (tag !== Tag.ipAddress) return [];
  if (content.length === 4) return [content.join(".")];
  return content.length === 16 ? [content.toString("hex").match(/..../g).join(":")] : [];
}
function isTrue(element) {
  return element?.tag === Tag.boolean && element.content.some((byte) => byte !== 0);
}
function oidOf(element) {
  return contentOf2(element, Tag.oid).toString("hex");
}
function timeOf(element) {
  const isShort = element?.tag === Tag.utcTime;
  const text = contentOf2(element, isShort ? Tag.utcTime : Tag.generalizedTime).toString("latin1");
  const century = !isShort ? "" : text < "50" ? "20" : "19";
  const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + text)?.slice(1);
  const ms = parts ? Date.parse(`${parts.slice(0, 3).join("-")}T${parts.slice(3).join(":")}Z`) : NaN;
  if (Number.isNaN(ms)) throw new MalformedCertificate("a date is invalid");
  return ms;
}
function elementAt(bytes, offset) {
  const tag = bytes[offset];
  const first = bytes[offset + 1];
  if (tag === void 0 || first === void 0) throw new MalformedCertificate("it is truncated");
  if ((tag & 31) === 31 || first === 128 || first > 131) {
    throw new MalformedCertificate("it is not DER");
  }
  const lengthBytes = first < 128 ? 0 : first & 127;
  const start = offset + 2 + lengthBytes;
  if (start > bytes.length) throw new MalformedCertificate("it is truncated");
  const end2 = start + (lengthBytes === 0 ? first : bytes.readUIntBE(offset + 2, lengthBytes));
  if (end2 > bytes.length) throw new MalformedCertificate("it is truncated");
  return {
    tag,
    content: bytes.subarray(start, end2),
    encoded: bytes.subarray(offset, end2)
  };
}
function children(sequence) {
  const content = contentOf2(sequence, Tag.sequence);
  const found = [];
  for (let offset = 0; offset < content.length; offset += found.at(-1).encoded.length) {
    found.push(elementAt(content, offset));
  }
  return found;
}
function contentOf2(element, tag) {
  return expect(element, tag).content;
}
function expect(element, tag) {
  if (element?.tag !== tag) throw new MalformedCertificate("a field is missing or has the wrong type");
  return element;
}

// core/tls/constraints.ts
var KEY_USAGES = {
  serverAuth: KeyUsage.digitalSignature | KeyUsage.keyAgreement | KeyUsage.keyEncipherment,
  clientAuth: KeyUsage.digitalSignature | KeyUsage.keyAgreement
};
function unfitIssuerIn(chain) {
  for (const certificate of chain.slice(1)) {
    const problem = issuerProblem(certificate, certificate === chain.at(-1));
    if (problem !== void 0) return {
      certificate,
      problem
    };
  }
  return void 0;
}
function issuerProblem(ca, isTop) {
  if (!mayUseKey(ca, KeyUsage.keyCertSign)) {
    return "may not sign certificates: issue it with keyUsage=keyCertSign";
  }
  const isOldRoot = !ca.hasBasicConstraints && (ca.isVersion3 ? ca.keyUsage !== void 0 : ca.issuer.equals(ca.subject));
  return ca.isCa || isTop && isOldRoot ? void 0 : "is not marked as a CA: issue it with basicConstraints=CA:TRUE";
}
function maySignHandshakes(leaf, usage2) {
  return mayUseKey(leaf, KEY_USAGES[usage2]);
}
function mayUseKey({ keyUsage }, anyOf) {
  return keyUsage === void 0 || (keyUsage & anyOf) !== 0;
}
function keepsToConstraints(chain, usage2) {
  const leaf = chain[0];
  const hosts = hostNamesOf(leaf, usage2);
  return chain.every(({ pathLength, permitted, excluded }, at) => {
    if (at === 0) return true;
    const between = chain.slice(1, at).filter(({ issuer, subject }) => !issuer.equals(subject));
    return between.length <= pathLength && [leaf, ...between].every((each) => isAllowed(each, permitted.subjects, excluded.subjects, hasSubjectWithin)) && hosts.every((name) => isAllowed(name, permitted.domains, excluded.domains, isInDomain)) && leaf.ipAddresses.every((address) => isAllowed(address, permitted.networks, excluded.networks, isInNetwork));
  });
}
function hostNamesOf({ dnsNames, ipAddresses, commonNames }, usage2) {
  const isOnlyName = usage2 === "serverAuth" && ipAddresses.length === 0;
  const names = dnsNames.length > 0 ? dnsNames : commonNames.map(asHostName).filter((name) => /^[\w.*-]+$/.test(name) && (isOnlyName || name.includes(".")));
  return names.map((name) => name.replace(/\.$/, ""));
}
function isAllowed(name, permitted, excluded, isIn) {
  if (excluded.some((range) => isIn(name, range))) return false;
  return permitted.length === 0 || permitted.some((range) => isIn(name, range));
}
function isInDomain(name, domain) {
  if (domain === "" || name === domain) return true;
  return name.endsWith(domain.startsWith(".") ? domain : `.${domain}`);
}
function isInNetwork(address, network) {
  const bytes = address.includes(":") ? import_node_buffer2.Buffer.from(address.replaceAll(":", ""), "hex") : import_node_buffer2.Buffer.from(address.split(".").map(Number));
  const mask = network.subarray(bytes.length);
  return mask.length === bytes.length && bytes.every((byte, i) => ((byte ^ network[i]) & mask[i]) === 0);
}
function asHostName(commonName) {
  return commonName.replaceAll("\0", "").toLowerCase();
}

// core/tls/signature.ts
var import_node_buffer3 = require("node:buffer");
var import_node_crypto = require("node:crypto");
var import_nist = require("@noble/curves/nist.js");
var HASHES = /* @__PURE__ */ new Map([
  ["2a864886f70d010104", "md5"],
  ["2a864886f70d010105", "sha1"],
  ["2a864886f70d01010b", "sha256"],
  ["2a864886f70d01010c", "sha384"],
  ["2a864886f70d01010d", "sha512"],
  ["2a8648ce3d0401", "sha1"],
  ["2a8648ce3d040302", "sha256"],
  ["2a8648ce3d040303", "sha384"],
  ["2a8648ce3d040304", "sha512"],
  ["2b6570", null]
]);
var PSS_SALT_BYTES = {
  sha256: 32,
  sha384: 48,
  sha512: 64
};
var UNCOMPRESSED = Uint8Array.of(4);
function isWeaklySigned({ signatureAlgorithm }) {
  const hash = HASHES.get(signatureAlgorithm);
  return hash === "md5" || hash === "sha1";
}
function isSignedBy(certificate, ca) {
  try {
    return isSignedWith(certificate, new import_node_crypto.X509Certificate(ca.der).publicKey);
  } catch {
    return false;
  }
}
function isSignedWith({ signatureAlgorithm, signedPart, signature }, key) {
  if (signatureAlgorithm === OID.rsaPss) {
    return Object.entries(PSS_SALT_BYTES).some(([hash2, saltLength]) => (0, import_node_crypto.verify)(hash2, signedPart, {
      key,
      padding: import_node_crypto.constants.RSA_PKCS1_PSS_PADDING,
      saltLength
    }, signature));
  }
  const hash = HASHES.get(signatureAlgorithm);
  if (hash === void 0) return false;
  if (hash !== "sha256" || key.asymmetricKeyDetails?.namedCurve !== "secp521r1") {
    return (0, import_node_crypto.verify)(hash, signedPart, key, signature);
  }
  const { x = "", y = "" } = key.export({ format: "jwk" });
  const point = import_node_buffer3.Buffer.concat([
    UNCOMPRESSED,
    import_node_buffer3.Buffer.from(x, "base64url"),
    import_node_buffer3.Buffer.from(y, "base64url")
  ]);
  const digest = (0, import_node_crypto.createHash)(hash).update(signedPart).digest();
  return import_nist.p521.verify(signature, digest, point, {
    format: "der",
    prehash: false,
    lowS: false
  });
}

// core/tls/chain.ts
var CHAIN_LENGTH_MAX = 10;
var SIGNATURES_MAX = 40;
function chainOf(leaf, intermediates, trusted) {
  const candidates = [...trusted, ...intermediates.filter(({ isCa }) => isCa)];
  let best;
  let signatures = 0;
  const issuersOf = (chain, cas) => {
    const last2 = chain.at(-1);
    const named = cas.filter((ca) => ca.subject.equals(last2.issuer) && !chain.some(({ der }) => der.equals(ca.der)));
    return named.filter((ca) => ++signatures <= SIGNATURES_MAX && isIssuedBy(last2, ca));
  };
  const extend = (chain) => {
    const last2 = chain.at(-1);
    const isTrusted = trusted.some(({ der }) => der.equals(last2.der));
    const issuers = chain.length >= CHAIN_LENGTH_MAX || isTrusted && isRoot(last2) ? [] : issuersOf(chain, isTrusted ? trusted : candidates);
    for (const issuer of issuers) extend([...chain, issuer]);
    if (!isTrusted || issuers.length > 0) return;
    if (best === void 0 || endOf(chain) > endOf(best)) best = chain;
  };
  extend([leaf]);
  return best;
}
function endOf(chain) {
  return unfitIssuerIn(chain) === void 0 ? firstToExpire(chain).notAfterMs : -Infinity;
}
function firstToExpire(chain) {
  return chain.reduce((first, each) => each.notAfterMs < first.notAfterMs ? each : first);
}
var CURVES = [
  "prime256v1",
  "secp384r1",
  "secp521r1"
];
var RSA_BITS_MIN = 2048;
var UNDERSTOOD_EXTENSIONS = [
  OID.keyUsage,
  OID.subjectAltName,
  OID.basicConstraints,
  OID.nameConstraints,
  OID.crlDistributionPoints,
  OID.extendedKeyUsage
];
function unsupportedIn(chain, trusted) {
  for (const certificate of chain) {
    const isTrusted = trusted.some(({ der }) => der.equals(certificate.der));
    const problem = keyProblem(certificate) ?? (isTrusted ? void 0 : contentProblem(certificate, certificate === chain[0]));
    if (problem !== void 0) return {
      certificate,
      problem
    };
    if (isTrusted) break;
  }
  return void 0;
}
function keyProblem({ der }) {
  try {
    const { asymmetricKeyType: type, asymmetricKeyDetails: details } = new import_node_crypto2.X509Certificate(der).publicKey;
    if (type === "ed25519" || type === "ec" && CURVES.includes(details?.namedCurve ?? "")) return void 0;
    if (type === "rsa" && (details?.modulusLength ?? 0) >= RSA_BITS_MIN) return void 0;
  } catch {
  }
  return `has an unsupported key: use RSA with at least ${RSA_BITS_MIN} bits, P-256, P-384, P-521 or Ed25519`;
}
function contentProblem(certificate, isLeaf) {
  if (isLeaf && certificate.isCa) return "is marked as a CA: issue it with basicConstraints=CA:FALSE";
  if (isWeaklySigned(certificate)) return "is signed with SHA-1 or MD5: use SHA-256";
  const isUnderstood = certificate.criticalExtensions.every((oid) => UNDERSTOOD_EXTENSIONS.includes(oid));
  return isUnderstood ? void 0 : "has a critical extension that kv does not support";
}
function isRoot({ issuer, subject }) {
  return issuer.equals(subject);
}
function isIssuedBy(certificate, ca) {
  if (keyProblem(ca) === void 0) return isSignedBy(certificate, ca);
  const { authorityKeyId } = certificate;
  const { subjectKeyId } = ca;
  return authorityKeyId === void 0 || subjectKeyId === void 0 || authorityKeyId.equals(subjectKeyId);
}

// core/tls/pem.ts
var import_node_buffer4 = require("node:buffer");

// core/platform/file_input.ts
var import_node_fs = require("node:fs");
var FILE_BYTES_MAX = 2 ** 20;
var CHUNK_BYTES = 2 ** 16;
var FILE_PROBLEMS = {
  ENOENT: "there is no such file",
  ENOTDIR: "a part of the path is not a directory",
  EISDIR: "it is a directory",
  EACCES: "permission denied"
};
function readSmallFile(path, bytesMax = FILE_BYTES_MAX) {
  const chunks = [];
  let length = 0;
  for (const chunk of fileChunks(path)) {
    length += chunk.length;
    if (length > bytesMax) {
      throw new KvError("too-large", `${path} has more than ${bytesMax} bytes, the limit for this file`);
    }
    chunks.push(copyOf(chunk));
  }
  return joined(chunks);
}
function* fileChunks(path) {
  let file;
  try {
    file = (0, import_node_fs.openSync)(path, "r");
    const buffer = new Uint8Array(CHUNK_BYTES);
    for (let count2; (count2 = (0, import_node_fs.readSync)(file, buffer, 0, buffer.length, null)) > 0; ) {
      yield buffer.subarray(0, count2);
    }
  } catch (cause) {
    const problem = FILE_PROBLEMS[systemCode(cause)] ?? messageOf(cause);
    throw new KvError("invalid", `${path}: cannot be read: ${problem}`, {}, { cause });
  } finally {
    if (file !== void 0) (0, import_node_fs.closeSync)(file);
  }
}
function isMissingFile(error) {
  return error instanceof KvError && systemCode(error.cause) === "ENOENT";
}
function systemCode(error) {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}

// core/tls/pem.ts
function readCertificates(path) {
  const blocks = blocksOf(path, "x509", "certificate", /^(X509 |TRUSTED )?CERTIFICATE$/);
  return blocks.map(({ base64, place }) => {
    try {
      return parseCertificate(import_node_buffer4.Buffer.from(base64, "base64"));
    } catch (error) {
      throw new KvError("invalid", `${place}: the certificate is corrupt: ${messageOf(error)}`);
    }
  });
}
function readPrivateKey(path) {
  const { label, base64, isEncrypted } = blocksOf(path, "pkey", "private key", /PRIVATE KEY$/)[0];
  if (isEncrypted || label.startsWith("ENCRYPTED")) {
    const way = `Remove it with: openssl pkey -in ${path} -out NEW`;
    throw new KvError("invalid", `${path} is encrypted with a passphrase, which kv does not support. ${way}`);
  }
  return toPem(label, import_node_buffer4.Buffer.from(base64, "base64"));
}
function certificatesToPem(certificates) {
  return certificates.map(({ der }) => toPem("CERTIFICATE", der)).join("");
}
function toPem(label, der) {
  return `-----BEGIN ${label}-----
${der.toString("base64").replace(/.{1,64}/g, "$&\n")}-----END ${label}-----
`;
}
function blocksOf(path, tool, what, wanted) {
  const { blocks, isBinary: isBinary2 } = scan2(path);
  const found = blocks.filter(({ label }) => wanted.test(label));
  if (found.length > 0) return found;
  const problem = blocks.length > 0 ? `has no ${what}, only a block of type ${blocks[0].label}` : isBinary2 ? `is binary (DER or PKCS#12), not PEM. Convert DER with: openssl ${tool} -inform der -in ${path} -out NEW` : `has no ${what} in PEM: there is no "-----BEGIN" line`;
  throw new KvError("invalid", `${path} ${problem}`);
}
var BOUNDARY = /(-----(?:BEGIN|END) [A-Z0-9 ]{1,40}-----)/;
function scan2(path) {
  const blocks = [];
  let open;
  const text = new TextDecoder().decode(readSmallFile(path)).replaceAll("\0", "");
  for (const [i, line] of text.split(/\r\n?|\n/).entries()) {
    const place = `${path}, line ${i + 1}`;
    for (const part of line.split(BOUNDARY)) {
      if (open === void 0) {
        if (!part.startsWith("-----BEGIN ") || !BOUNDARY.test(part)) continue;
        open = {
          label: part.slice("-----BEGIN ".length, -5),
          base64: "",
          place,
          isEncrypted: false
        };
      } else if (part === `-----END ${open.label}-----`) {
        blocks.push(open);
        open = void 0;
      } else if (/^\s*(Proc-Type|DEK-Info):/.test(part)) {
        open.isEncrypted = true;
      } else if (/^[\sA-Za-z0-9+/=]*$/.test(part)) {
        open.base64 += part.replaceAll(/\s/g, "");
      } else {
        throw new KvError("invalid", `${place}: the PEM block is corrupt: this line is not base64`);
      }
    }
  }
  if (open !== void 0) {
    throw new KvError("invalid", `${open.place}: the PEM block is truncated: it has no END line`);
  }
  return {
    blocks,
    isBinary: text.includes("\uFFFD")
  };
}

// core/platform/listeners.ts
var Listeners = class {
  #all = /* @__PURE__ */ new Set();
  /** A copy of `#all`, since a listener may add or remove others. Undefined after a change. */
  #copy;
  /**
   * Adds a listener, and returns the function that removes it. It is bound, so it can be handed out alone: its holder
   * can subscribe, but not emit.
   */
  add = (listener) => {
    this.#all.add(listener);
    this.#copy = void 0;
    return () => {
      this.#all.delete(listener);
      this.#copy = void 0;
    };
  };
  emit(...what) {
    for (const listener of this.#copy ??= [...this.#all]) listener(...what);
  }
};

// core/platform/trouble_types.ts
var RETRIES_MS = 1e4;
var WAIT_MS = 5e3;
var REMEMBERED_MS = 6e5;
var DAY_MS = 864e5;
var CHECK_DISK = "check the free space and the free inodes of that disk, and the limit of open files";
var TROUBLE_TYPES = {
  "files-gone": {
    kind: "disks",
    weight: "degraded",
    level: "error",
    what: "the data directory has lost files, so writes are refused, and its keys end with this process",
    todo: "if the files were moved, move them back. Otherwise keep this server running until its keys are safe: on other replicas, or in a backup that you take now. Then start it on a new directory",
    graceMs: 0
  },
  "log-gone": {
    kind: "disks",
    weight: "degraded",
    level: "error",
    what: "a file of the log is gone, so a crash would lose writes until the next checkpoint has ended",
    todo: "keep this server running: it takes that checkpoint now. Stop whatever deletes files in its directory",
    graceMs: 0
  },
  "checkpoints": {
    kind: "disks",
    weight: "degraded",
    level: "warn",
    what: "checkpoints fail, so the log grows",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: WAIT_MS
  },
  "compaction": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "compaction fails, so the space of old values is not freed",
    todo: `${CHECK_DISK}. kv tries again after the next checkpoint`,
    graceMs: RETRIES_MS
  },
  "saved-ring": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "the ring cannot be saved, so a recovery without ZooKeeper would find an old one",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    quietMs: WAIT_MS
  },
  "clock-offsets": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "cannot save the clock offsets; TTLs may be off after a restart",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    lapseMs: RETRIES_MS
  },
  "cleanup": {
    kind: "disks",
    weight: "symptom",
    level: "warn",
    what: "flushed keys or deleted collections cannot be removed, so their space is not freed",
    todo: "remove the cause. kv keeps trying",
    graceMs: 3 * RETRIES_MS,
    quietMs: RETRIES_MS,
    lapseMs: WAIT_MS
  },
  "directory-sync": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "this file system cannot fsync a directory, so a power loss may undo the creation or renaming of a file, and lose the writes in it",
    todo: "prefer a local file system or a volume",
    graceMs: 0
  },
  "rdb-file": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the saves of the save points fail, so the RDB file gets stale",
    todo: 'remove the cause, or set save "" if nothing reads that file. kv itself has all writes, and keeps trying',
    graceMs: RETRIES_MS,
    quietMs: WAIT_MS
  },
  "small-disk": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the disk is too small for maxmemory",
    todo: "free some space, enlarge the volume, or lower maxmemory",
    graceMs: 0
  },
  "refused-slot": {
    kind: "replicas",
    weight: "degraded",
    level: "warn",
    what: "a follower keeps refusing a slot, so its replica does not catch up",
    todo: "remove the cause at that follower. The owner asks it again within a minute",
    graceMs: 0,
    lapseMs: 9 * RETRIES_MS
  },
  "spool-overrun": {
    kind: "replicas",
    weight: "note",
    level: "warn",
    what: "the writes during a snapshot did not fit in the spool, so further snapshots follow",
    todo: "free some disk space, or raise spoolBytesMax",
    graceMs: 0
  },
  "quarantine": {
    kind: "replicas",
    weight: "degraded",
    level: "warn",
    what: "a replica cannot be quarantined in aside/ yet, so it stays as it is and does not catch up",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: RETRIES_MS,
    // An owner that is refused asks again within a minute.
    lapseMs: 9 * RETRIES_MS
  },
  "salvage": {
    kind: "replicas",
    weight: "degraded",
    level: "error",
    what: "a replica could not be salvaged, so the slot that was forced on it is not served",
    todo: `${CHECK_DISK}. kv keeps trying`,
    graceMs: WAIT_MS,
    lapseMs: RETRIES_MS
  },
  "index-definitions": {
    kind: "indexes",
    weight: "degraded",
    level: "error",
    what: "the definitions of the search indexes cannot be read",
    todo: "if a newer version of kv has written them, upgrade this server. Otherwise check its disk",
    graceMs: RETRIES_MS
  },
  "certificate-expired": {
    kind: "certificates",
    weight: "unavailable",
    level: "error",
    what: "a certificate has expired, so new connections fail",
    todo: "issue a new one, and copy it to all servers at once. They load it without a restart",
    graceMs: 0
  },
  "certificate-ends": {
    kind: "certificates",
    weight: "note",
    level: "warn",
    what: "a certificate expires soon, and new connections will fail then",
    todo: "issue a new one, and copy it to one server after the other",
    graceMs: 0,
    logPeriodMs: DAY_MS
  },
  "certificate-files": {
    kind: "certificates",
    weight: "degraded",
    level: "warn",
    what: "new certificates are not used; the previous ones stay in use",
    todo: "correct the files before the next restart, which would fail with them",
    // Operators replace the files one by one.
    graceMs: 6 * RETRIES_MS,
    logPeriodMs: DAY_MS
  },
  "tls-transition": {
    kind: "certificates",
    weight: "symptom",
    level: "warn",
    what: "a step of turning TLS on has failed; retrying",
    todo: "start all servers, and check that they reach each other",
    graceMs: 3 * RETRIES_MS
  },
  "zookeeper": {
    kind: "voters",
    weight: "degraded",
    level: "error",
    what: "ZooKeeper does not start, or keeps ending",
    todo: "repair Java, ZooKeeper or what else this names. kv keeps trying",
    graceMs: RETRIES_MS,
    // A test start may take 45 s.
    lapseMs: 6 * RETRIES_MS
  },
  "peers": {
    kind: "voters",
    weight: "symptom",
    level: "warn",
    what: "a step of joining the peers has failed; retrying",
    todo: "check the disk of this machine, and that it reaches the others",
    graceMs: RETRIES_MS
  },
  "coordinator": {
    kind: "coordinator",
    weight: "symptom",
    level: "warn",
    what: "a coordinator call failed; retrying",
    todo: "check that ZooKeeper runs, admits this server, and has room on its disk",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS
  },
  "zookeeper-refusal": {
    kind: "coordinator",
    weight: "degraded",
    level: "error",
    what: "ZooKeeper refuses this server; retrying",
    todo: "correct what this names, in the settings of ZooKeeper or of this server",
    graceMs: WAIT_MS,
    lapseMs: RETRIES_MS,
    logPeriodMs: 6 * RETRIES_MS
  },
  "secret": {
    kind: "coordinator",
    weight: "symptom",
    level: "warn",
    what: "the secret of the machines cannot be read or stored",
    todo: "check that ZooKeeper runs and admits this server, and the disk of this machine",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS
  },
  "admission": {
    kind: "coordinator",
    weight: "symptom",
    level: "error",
    what: "ZooKeeper refuses this server; retrying",
    todo: "start this server with a password of the cluster in KV_REDIS_PASSWORD, or copy the file operator-password from a node's directory into its own. A server that has the secret must be running",
    graceMs: WAIT_MS,
    quietMs: WAIT_MS,
    lapseMs: RETRIES_MS
  },
  "former-secret": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "a former secret of the servers is still valid",
    todo: "start the server that lacks the new one, or remove it with kv admin drain",
    graceMs: RETRIES_MS,
    quietMs: RETRIES_MS
  },
  "secret-file": {
    kind: "disks",
    weight: "note",
    level: "warn",
    what: "the secret of the servers was not saved, so the next start needs a valid password",
    todo: "check the free space of that disk. Give a master a directory that it can write, with --data",
    graceMs: RETRIES_MS
  },
  "start": {
    kind: "servers",
    weight: "symptom",
    level: "info",
    what: "the start is waiting",
    todo: "see kv status",
    graceMs: 3 * RETRIES_MS,
    quietMs: WAIT_MS,
    logPeriodMs: 6 * RETRIES_MS
  },
  "descriptors": {
    kind: "servers",
    weight: "degraded",
    level: "error",
    what: "the process is out of file descriptors",
    todo: "raise the limit of open files, with ulimit -n or LimitNOFILE",
    graceMs: WAIT_MS
  },
  "program-files": {
    kind: "servers",
    weight: "degraded",
    level: "error",
    what: "a part of kv cannot be loaded, so the commands that need it fail",
    todo: "restart this server, and keep cleaners away from the directory that this names",
    graceMs: 0
  },
  "threads": {
    kind: "servers",
    weight: "note",
    level: "error",
    what: "a thread could not be started, so large commands fail",
    todo: "check the server's limits of memory and of threads, such as ulimit -u and TasksMax",
    graceMs: 0,
    // Only the next large command shows whether it lasts.
    lapseMs: REMEMBERED_MS
  },
  "busy-memory": {
    kind: "memory",
    weight: "note",
    level: "warn",
    what: "commands and replies fill the memory budget, so large ones wait",
    todo: "if that lasts, add memory (memoryBytesMax)",
    graceMs: 12 * RETRIES_MS,
    lapseMs: 6 * RETRIES_MS,
    logPeriodMs: 6 * RETRIES_MS
  },
  "refused-node": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "a node was refused, and has stopped",
    todo: "correct what this names, or stop starting that node",
    graceMs: 0,
    // A supervisor starts the node again within this time.
    lapseMs: REMEMBERED_MS
  },
  "maxmemory-directives": {
    kind: "servers",
    weight: "note",
    level: "error",
    what: "the maxmemory directives were not applied",
    todo: "restart this server, or use CONFIG SET",
    graceMs: 0
  },
  "revoked-password": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "the configured password is not valid in this cluster, and opens nothing",
    todo: "set requirepass or KV_REDIS_PASSWORD to one that the cluster has, and restart this server",
    graceMs: 0
  },
  "password": {
    kind: "servers",
    weight: "symptom",
    level: "warn",
    what: "the cluster has not been told the password of this machine",
    todo: "check that this machine reaches the active master. kv keeps trying",
    graceMs: 3 * RETRIES_MS,
    quietMs: RETRIES_MS
  },
  "next-password": {
    kind: "servers",
    weight: "note",
    level: "warn",
    what: "the password of the next start was not added",
    todo: "remove the cause before this server restarts",
    graceMs: RETRIES_MS
  },
  "following": {
    kind: "keys",
    weight: "degraded",
    level: "error",
    what: "following has stopped, and writes are still refused",
    todo: "remove the cause, and send REPLICAOF again. To take writes instead, send REPLICAOF NO ONE",
    graceMs: 0
  }
};

// core/platform/troubles.ts
var LOG_PERIOD_MS = 6e5;
var LINES_PER_PERIOD = 8;
var REPORTED = /* @__PURE__ */ new WeakMap();
var Trouble = class {
  world;
  name;
  #type;
  #episode;
  constructor(world, name) {
    this.world = world;
    this.name = name;
    this.#type = TROUBLE_TYPES[name];
  }
  /** Notes that the fault is there now. `cause` is an error or a text. */
  report(cause) {
    const { clock } = this.world;
    const nowMs = clock.monotonicMs();
    const episode = this.#episode = this.#episodeAt(nowMs) ?? {
      sinceMs: nowMs,
      reportedMs: nowMs,
      cause: ""
    };
    episode.reportedMs = nowMs;
    episode.cause = messageOf(cause);
    REPORTED.set(clock, (REPORTED.get(clock) ?? /* @__PURE__ */ new Set()).add(this));
    if (nowMs - episode.sinceMs >= (this.#type.quietMs ?? 0)) this.#log(episode, nowMs);
  }
  /** Notes that the fault is gone. If the status has had it, the log says so. */
  resolve() {
    if (this.#episode?.logged !== void 0 && this.lasting !== void 0) {
      this.world.log("info", "a trouble is over", { trouble: this.name });
    }
    this.clear();
  }
  /** Withdraws the report without a word, because its owner stops. */
  clear() {
    if (this.#episode === void 0) return;
    this.#episode = void 0;
    REPORTED.get(this.world.clock)?.delete(this);
  }
  /** The trouble, if it has lasted long enough to count. */
  get lasting() {
    const nowMs = this.world.clock.monotonicMs();
    const episode = this.#episodeAt(nowMs);
    const { kind, weight, what, todo, graceMs } = this.#type;
    if (episode === void 0 || nowMs - episode.sinceMs < graceMs) return void 0;
    return {
      name: this.name,
      kind,
      weight,
      what,
      cause: withoutUserData(episode.cause),
      todo
    };
  }
  #episodeAt(nowMs) {
    const { lapseMs = Infinity } = this.#type;
    return this.#episode !== void 0 && nowMs - this.#episode.reportedMs <= lapseMs ? this.#episode : void 0;
  }
  #log(episode, nowMs) {
    const { level, what, todo, logPeriodMs = LOG_PERIOD_MS } = this.#type;
    const { cause, logged } = episode;
    const recent = logged !== void 0 && nowMs - logged.sinceMs < logPeriodMs ? logged : void 0;
    if (recent !== void 0 && (recent.cause === cause || recent.lines === LINES_PER_PERIOD)) return;
    episode.logged = {
      sinceMs: recent?.sinceMs ?? nowMs,
      lines: (recent?.lines ?? 0) + 1,
      cause
    };
    this.world.log(level, what, {
      reason: cause,
      todo
    });
  }
};

// core/tls/expiry.ts
var NEAR_SHARE = 0.1;
var ExpiryWatch = class {
  world;
  #ends;
  #expired;
  constructor(world) {
    this.world = world;
    this.#ends = new Trouble(world, "certificate-ends");
    this.#expired = new Trouble(world, "certificate-expired");
  }
  /** Judges the first certificate to expire of those in use. `path` is its file. */
  check({ notBeforeMs, notAfterMs }, path) {
    const leftMs = notAfterMs - this.world.clock.wallMs();
    const date = new Date(notAfterMs).toISOString();
    if (leftMs <= 0) this.#expired.report(`${path} expired on ${date}`);
    else this.#expired.resolve();
    const isNear = leftMs > 0 && leftMs <= NEAR_SHARE * (notAfterMs - notBeforeMs);
    if (isNear) this.#ends.report(`${path} expires on ${date}`);
    else this.#ends.clear();
  }
  stop() {
    this.#ends.clear();
    this.#expired.clear();
  }
};

// core/tls/certificates.ts
var SERVER_NAME = "node.kv";
var USER_SUFFIX = ".user.kv";
function identityOf(certificate) {
  const names = namesOf(certificate).dnsNames;
  const user = names.find((name) => name.endsWith(USER_SUFFIX))?.slice(0, -USER_SUFFIX.length);
  return {
    isMember: names.includes(SERVER_NAME),
    user
  };
}
function namesOf(certificate) {
  const none = {
    dnsNames: [],
    ipAddresses: []
  };
  try {
    return certificate?.raw === void 0 ? none : parseCertificate(certificate.raw);
  } catch {
    return none;
  }
}
function checkServerName(certificate) {
  if (identityOf(certificate).isMember) return void 0;
  const error = new Error(`${SERVER_NAME} is not among the altnames of the server's certificate`);
  return Object.assign(error, { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
}
var CERTIFICATE_FILES = {
  ca: "ca.crt",
  cert: "tls.crt",
  key: "tls.key"
};
var RELOAD_PERIOD_MS = 5e3;
var CLOCK_SKEW_MS = 6e4;
var Certificates = class {
  directory;
  world;
  transition;
  #current;
  #isServer;
  #isSubjectPinned;
  /** Why the files on disk are not in use. */
  #rejection;
  #expiry;
  #changed;
  #stop;
  /**
   * Reads and verifies the directory, and starts to poll it. Throws KvError `invalid` if its files cannot work.
   *
   * @param transition with it, the listeners and transports that use these certificates also work without TLS
   */
  constructor(directory, world, transition) {
    this.directory = directory;
    this.world = world;
    this.transition = transition;
    this.#isServer = false;
    this.#isSubjectPinned = false;
    this.#changed = new Listeners();
    this.#rejection = new Trouble(world, "certificate-files");
    this.#expiry = new ExpiryWatch(world);
    this.#current = this.#verify(this.#read());
    this.#checkExpiry();
    this.#stop = world.clock.every(RELOAD_PERIOD_MS, () => this.reload());
  }
  /** The files for new connections. */
  get pems() {
    return this.#current.pems;
  }
  /** The wall-clock time at which the first certificate of the chain expires. */
  get expiresAtMs() {
    return this.#current.limiting.notAfterMs;
  }
  /** The subject of the own certificate on one line, such as "CN=node.kv". Empty if there is none. */
  get subject() {
    return subjectOf(this.#current);
  }
  /**
   * Requires that the present files, and all later ones, work for a server.
   *
   * @throws KvError `invalid`
   */
  checkServer() {
    this.#verifyServer(this.#current, CLOCK_SKEW_MS);
    this.#isServer = true;
  }
  /**
   * Requires a subject, and the same one in all later files. ZooKeeper identifies a client by its subject alone.
   *
   * @throws KvError `invalid`
   */
  pinSubject() {
    if (this.subject === "") {
      const why = "ZooKeeper identifies clients by subject, so any user without one could change the cluster";
      const way = `Give all servers one subject that no user has, such as CN=${SERVER_NAME}`;
      throw invalid3(`${this.#path("cert")} has an empty subject. ${why}. ${way}`);
    }
    this.#isSubjectPinned = true;
  }
  /** Whether the process's certificate has the name of kv's servers, which gives it all rights. */
  get namesServer() {
    return this.#current.own[0]?.dnsNames.includes(SERVER_NAME) ?? false;
  }
  onChange(listener) {
    return this.#changed.add(listener);
  }
  /**
   * Returns a view with only the trusted CAs, for a client that must be known by its token alone. It has no transition,
   * since a token must not travel without TLS. Closing the view leaves this object open.
   */
  withoutIdentity() {
    return this.#view(() => ({
      ca: this.pems.ca,
      cert: "",
      key: ""
    }), void 0);
  }
  /** Returns a view with the identity and the transition. Closing the view leaves this object open. */
  shared() {
    return this.#view(() => this.pems, this.transition);
  }
  #view(pems, transition) {
    const cancels = [];
    return {
      get pems() {
        return pems();
      },
      transition,
      onChange: (listener) => cancels[cancels.push(this.onChange(listener)) - 1],
      close: () => cancels.forEach((cancel) => cancel())
    };
  }
  close() {
    this.#stop();
    this.#rejection.clear();
    this.#expiry.stop();
  }
  /** Switches to the files on disk if they have changed and can work. Otherwise it reports why not. */
  reload() {
    try {
      const found = this.#read();
      const { ca, cert, key } = this.pems;
      if (found.pems.ca !== ca || found.pems.cert !== cert || found.pems.key !== key) this.#replace(found);
      this.#rejection.resolve();
    } catch (error) {
      this.#rejection.report(error);
    }
    this.#checkExpiry();
  }
  #replace(found) {
    const next = this.#verify(found);
    if (this.#isServer) this.#verifyServer(next, 0);
    if (this.#current.chain !== void 0 && next.own.length > 0) this.#chainOf(next);
    if (this.#isSubjectPinned && subjectOf(next) !== this.subject) {
      const what = `${this.#path("cert")} has the subject "${subjectOf(next)}"`;
      throw invalid3(`${what}, but ZooKeeper grants access only to "${this.subject}". Keep the subject`);
    }
    this.#current = next;
    this.world.log("info", "new certificates are used", { directory: this.directory });
    this.#changed.emit();
  }
  #checkExpiry() {
    const { limiting } = this.#current;
    this.#expiry.check(limiting, this.#pathOf(limiting, this.#current));
  }
  #read() {
    try {
      const trusted = readCertificates(this.#path("ca"));
      const isAnonymous = !(0, import_node_fs2.existsSync)(this.#path("cert")) && !(0, import_node_fs2.existsSync)(this.#path("key"));
      const own = isAnonymous ? [] : readCertificates(this.#path("cert"));
      const key = isAnonymous ? "" : readPrivateKey(this.#path("key"));
      return {
        pems: {
          ca: certificatesToPem(trusted),
          cert: certificatesToPem(own),
          key
        },
        trusted,
        own
      };
    } catch (error) {
      if (!isMissingFile(error)) throw error;
      const way = "The tls setting names a directory with the files that kv cert makes";
      throw new KvError("invalid", `${messageOf(error)}. ${way}`, {}, { cause: error });
    }
  }
  /** Runs the checks that apply to clients and servers alike: that the key matches, the usages, and the expiry. */
  #verify(files) {
    const { pems, trusted, own: [leaf, ...intermediates] } = files;
    if (leaf !== void 0) {
      const certificate = this.#decoded("cert", () => new import_node_crypto3.X509Certificate(leaf.der));
      if (!this.#decoded("key", () => certificate.checkPrivateKey((0, import_node_crypto3.createPrivateKey)(pems.key)))) {
        const { cert, key } = CERTIFICATE_FILES;
        throw invalid3(`${key} in ${this.directory} does not match the first certificate in ${cert}`);
      }
      if (!allows(leaf, "clientAuth")) throw this.#lacksUsage("clientAuth");
      if (!maySignHandshakes(leaf, "clientAuth")) {
        throw invalid3(`${this.#path("cert")} lacks the key usage digitalSignature`);
      }
    }
    const chain = leaf && chainOf(leaf, intermediates, trusted);
    const lastCa = trusted.reduce((last2, each) => each.notAfterMs > last2.notAfterMs ? each : last2);
    const limiting = firstToExpire(chain ?? (leaf === void 0 ? [lastCa] : [leaf, lastCa]));
    if (limiting.notAfterMs <= this.world.clock.wallMs()) {
      const what = limiting === leaf ? "the certificate" : "the CA certificate";
      throw invalid3(`${what} in ${this.#pathOf(limiting, files)} expired on ${dateOf(limiting.notAfterMs)}`);
    }
    return {
      ...files,
      chain,
      limiting
    };
  }
  /**
   * Checks that the files work for a server. Servers connect to each other, so each must pass as both ends of a
   * connection.
   */
  #verifyServer(files, skewMs) {
    const [leaf] = files.own;
    if (!leaf?.dnsNames.includes(SERVER_NAME)) {
      const why = leaf === void 0 ? "it is missing" : `it lacks the DNS name ${SERVER_NAME}`;
      throw invalid3(`${this.#path("cert")} is not a server certificate (${why}): make one with kv cert node`);
    }
    if (!allows(leaf, "serverAuth")) throw this.#lacksUsage("serverAuth");
    const chain = this.#chainOf(files);
    const narrow = chain.find((each) => !allows(each, "serverAuth") || !allows(each, "clientAuth"));
    if (narrow !== void 0) {
      throw invalid3(`a CA in ${this.#pathOf(narrow, files)} lacks the extended key usage serverAuth or clientAuth`);
    }
    const unsupported = unfitIssuerIn(chain) ?? unsupportedIn(chain, files.trusted);
    if (unsupported !== void 0) {
      throw invalid3(`a certificate in ${this.#pathOf(unsupported.certificate, files)} ${unsupported.problem}`);
    }
    const early = chain.find(({ notBeforeMs }) => notBeforeMs > this.world.clock.wallMs() + skewMs);
    if (early === void 0) return;
    const what = `a certificate in ${this.#pathOf(early, files)} is not valid before ${dateOf(early.notBeforeMs)}`;
    throw invalid3(`${what}: wait, or check this machine's clock`);
  }
  #chainOf({ chain }) {
    if (chain !== void 0) return chain;
    const { ca, cert } = CERTIFICATE_FILES;
    const way = `Add its CA to ${ca}, and any intermediate CAs to the end of ${cert}`;
    throw invalid3(`${this.#path("cert")} is not signed by a CA in ${ca}. ${way}`);
  }
  #lacksUsage(usage2) {
    const need = "A server needs serverAuth and clientAuth, a user needs clientAuth";
    return invalid3(`${this.#path("cert")} lacks the extended key usage ${usage2}. ${need}`);
  }
  #decoded(file, decode) {
    try {
      return decode();
    } catch (error) {
      throw invalid3(`${this.#path(file)} is corrupt, or its type is not supported: ${messageOf(error)}`);
    }
  }
  #path(file) {
    return `${this.directory}/${CERTIFICATE_FILES[file]}`;
  }
  #pathOf(certificate, { own }) {
    return this.#path(own.includes(certificate) ? "cert" : "ca");
  }
};
function subjectOf({ own: [leaf] }) {
  return (leaf && new import_node_crypto3.X509Certificate(leaf.der).subject)?.replaceAll("\n", ", ") ?? "";
}
function dateOf(wallMs) {
  return new Date(wallMs).toISOString();
}
function invalid3(message) {
  return new KvError("invalid", message);
}
function certificatesIn(tls3, world, transition) {
  return tls3 === void 0 || tls3 === "off" ? void 0 : new Certificates(tls3, world, transition);
}

// core/platform/sha256.ts
var import_node_crypto4 = require("node:crypto");
function newSha256() {
  return (0, import_node_crypto4.createHash)("sha256");
}

// core/platform/password_hash.ts
function tokenOfClient(password = passwordOfEnvironment()) {
  return tokenOfPassword(password);
}
function tokenOfPassword(password) {
  return password && tokenOfBinaryPassword(binaryFromText(password));
}
function tokenOfBinaryPassword(password) {
  return hashOfPassword(`kv token ${password}`);
}
function hashOfPassword(password) {
  return newSha256().update(password, "latin1").digest("hex");
}

// core/rpc/channel.ts
var import_grpc_js2 = require("@grpc/grpc-js");
var import_node_net = __toESM(require("node:net"));
var import_node_tls = __toESM(require("node:tls"));

// core/tls/verification.ts
var import_node_buffer5 = require("node:buffer");
var import_node_crypto5 = require("node:crypto");

// core/platform/text_map.ts
var HASHED_LENGTH_MAX = 16383;
var Chunks = class extends Map {
  parent;
  chunk;
  /** The text that ends here, while the map has it. A node without one has children, unless it is the root. */
  text;
  constructor(parent, chunk = "") {
    super();
    this.parent = parent;
    this.chunk = chunk;
  }
};
var TextMap = class {
  #values = /* @__PURE__ */ new Map();
  #trie;
  constructor(entries) {
    for (const [text, value] of entries ?? []) this.#values.set(this.#keyOf(text), value);
  }
  get size() {
    return this.#values.size;
  }
  get(text) {
    if (!isLong(text)) return this.#values.get(text);
    const node = this.#find(text);
    return node && this.#values.get(node);
  }
  has(text) {
    return isLong(text) ? this.#find(text)?.text !== void 0 : this.#values.has(text);
  }
  set(text, value) {
    this.#values.set(this.#keyOf(text), value);
    return this;
  }
  delete(text) {
    if (!isLong(text)) return this.#values.delete(text);
    let node = this.#find(text);
    if (node === void 0 || !this.#values.delete(node)) return false;
    node.text = void 0;
    while (node.parent !== void 0 && node.size === 0 && node.text === void 0) {
      node.parent.delete(node.chunk);
      node = node.parent;
    }
    return true;
  }
  clear() {
    this.#values.clear();
    this.#trie = void 0;
  }
  keys() {
    return this.#values.keys().map(textOf2);
  }
  values() {
    return this.#values.values();
  }
  entries() {
    return this.#values.entries().map(([key, value]) => [textOf2(key), value]);
  }
  [Symbol.iterator]() {
    return this.entries();
  }
  forEach(visit) {
    for (const [text, value] of this) visit(value, text, this);
  }
  #find(text) {
    let node = this.#trie;
    for (let at = 0; node !== void 0 && at < text.length; at += HASHED_LENGTH_MAX) {
      node = node.get(text.slice(at, at + HASHED_LENGTH_MAX));
    }
    return node;
  }
  /** Returns what stands for the text in `#values`. It enters a long text into the trie. */
  #keyOf(text) {
    if (!isLong(text)) return text;
    let node = this.#trie ??= new Chunks();
    for (let at = 0; at < text.length; at += HASHED_LENGTH_MAX) {
      const chunk = text.slice(at, at + HASHED_LENGTH_MAX);
      const next = node.get(chunk) ?? new Chunks(node, chunk);
      node.set(chunk, next);
      node = next;
    }
    node.text ??= text;
    return node;
  }
};
function isLong(text) {
  return text.length > HASHED_LENGTH_MAX;
}
function textOf2(key) {
  return typeof key === "string" ? key : key.text;
}

// core/platform/lru_cache.ts
var ENTRY_BYTES = 256;
var LruCache = class {
  bytesMax;
  bytesOf;
  #entries;
  /** The sum of the entries' sizes; at most `bytesMax`. */
  #bytes;
  #oldest;
  #newest;
  /** Creates a cache of at most `bytesMax`. `bytesOf` must always return the same size for a value. */
  constructor(bytesMax, bytesOf2) {
    this.bytesMax = bytesMax;
    this.bytesOf = bytesOf2;
    this.#entries = new TextMap();
    this.#bytes = 0;
  }
  get count() {
    return this.#entries.size;
  }
  get(key) {
    const entry = this.#entries.get(key);
    if (entry === void 0) return void 0;
    this.#unlink(entry);
    this.#append(entry);
    return entry.value;
  }
  /** Stores a value, and evicts the oldest entries to make room. A value that exceeds the whole limit is not stored. */
  set(key, value) {
    this.delete(key);
    const bytes = ENTRY_BYTES + this.bytesOf(value);
    if (bytes > this.bytesMax) return;
    while (this.#bytes + bytes > this.bytesMax) this.delete(this.#oldest.key);
    const entry = {
      key,
      value,
      older: void 0,
      newer: void 0
    };
    this.#entries.set(key, entry);
    this.#append(entry);
    this.#bytes += bytes;
  }
  /** Sets the entries of another cache, oldest first. */
  setAll(other) {
    for (let entry = other.#oldest; entry !== void 0; entry = entry.newer) {
      this.set(entry.key, entry.value);
    }
  }
  clear() {
    this.#entries.clear();
    this.#oldest = this.#newest = void 0;
    this.#bytes = 0;
  }
  delete(key) {
    const entry = this.#entries.get(key);
    if (entry === void 0) return;
    this.#entries.delete(key);
    this.#unlink(entry);
    this.#bytes -= ENTRY_BYTES + this.bytesOf(entry.value);
  }
  #unlink({ older, newer }) {
    if (older === void 0) this.#oldest = newer;
    else older.newer = newer;
    if (newer === void 0) this.#newest = older;
    else newer.older = older;
  }
  #append(entry) {
    entry.older = this.#newest;
    entry.newer = void 0;
    if (this.#newest === void 0) this.#oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }
};

// core/tls/verification.ts
var VERSION_1_ADVICE = "Issue it again with any extension, such as: openssl x509 -req -extfile <(echo basicConstraints=CA:FALSE) ...";
var IS_DENO = "Deno" in globalThis;
var verifiedUntilMs = new LruCache(1 << 20, () => 0);
function verifiedServer(ca, checkName) {
  return {
    rejectUnauthorized: true,
    checkServerIdentity(_, certificate) {
      const problem = IS_DENO ? problemOf(() => certificate, ca, "serverAuth") : void 0;
      if (problem === void 0) return checkName(certificate);
      return Object.assign(new Error(`the server's certificate ${problem}`), { code: "CERT_REJECTED" });
    }
  };
}
function wrongDateAt(socket) {
  const sent = quietly(() => encodingsOf(socket.getPeerCertificate(true))) ?? [];
  return sent.flatMap(parsedIfPossible).flatMap((each) => wrongDateOf(each, systemClock.wallMs()) ?? [])[0];
}
function wrongDateOf({ notBeforeMs, notAfterMs }, nowMs) {
  if (nowMs > notAfterMs) return `has expired on ${new Date(notAfterMs).toISOString()}`;
  return nowMs < notBeforeMs ? `is not valid before ${new Date(notBeforeMs).toISOString()}` : void 0;
}
function problemOf(peer, ca, usage2) {
  try {
    const sent = encodingsOf(peer());
    const key = (0, import_node_crypto5.createHash)("sha256").update(JSON.stringify([
      usage2,
      ca,
      sent.map(base64Of)
    ])).digest("base64");
    const nowMs = systemClock.wallMs();
    if (nowMs <= (verifiedUntilMs.get(key) ?? -Infinity)) return void 0;
    const found = verifiedChain(sent, trustedIn(ca), usage2, nowMs);
    if (typeof found === "string") return found;
    verifiedUntilMs.set(key, firstToExpire(found).notAfterMs);
    return void 0;
  } catch (error) {
    return `cannot be read: ${messageOf(error)}`;
  }
}
function verifiedChain(sent, trusted, usage2, nowMs) {
  const leaf = parseCertificate(sent[0] ?? import_node_buffer5.Buffer.alloc(0));
  const intermediates = sent.slice(1).flatMap(parsedIfPossible);
  const isCurrent = ({ notBeforeMs, notAfterMs }) => notBeforeMs <= nowMs && nowMs <= notAfterMs;
  const wrongDate = wrongDateOf(leaf, nowMs);
  if (wrongDate !== void 0) return wrongDate;
  const chain = chainOf(leaf, intermediates.filter(isCurrent), trusted.filter(isCurrent));
  if (chain === void 0) return "has an issuer that is not trusted, or not valid at this time";
  if (!leaf.isVersion3) {
    return `is of X.509 version 1, for which kv cannot check that the peer has the key. ${VERSION_1_ADVICE}`;
  }
  if (!leaf.hasStrictEnvelope || !leaf.der.equals(sent[0])) return "is not encoded as its CA has issued it";
  if (!allows(leaf, usage2)) return `lacks the extended key usage ${usage2}`;
  if (!chain.every((each) => allows(each, usage2))) {
    return `has a CA that lacks the extended key usage ${usage2}`;
  }
  if (!maySignHandshakes(leaf, usage2)) return "lacks the key usage digitalSignature";
  const unsupported = unfitIssuerIn(chain) ?? unsupportedIn(chain, trusted);
  if (unsupported !== void 0) {
    return unsupported.certificate === leaf ? unsupported.problem : `has a CA that ${unsupported.problem}`;
  }
  return keepsToConstraints(chain, usage2) ? chain : "is one that its CA may not issue";
}
function encodingsOf(peer) {
  const linked = [peer];
  while (linked.length < CHAIN_LENGTH_MAX) {
    const next = linked.at(-1).issuerCertificate;
    if (!next || linked.includes(next)) break;
    linked.push(next);
  }
  return linked.flatMap(({ raw }) => raw === void 0 ? [] : [import_node_buffer5.Buffer.from(raw)]);
}
function base64Of(bytes) {
  return bytes.toString("base64");
}
function trustedIn(pem) {
  const blocks = pem.matchAll(/-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)/g);
  return [...blocks].flatMap(([, base64]) => parsedIfPossible(import_node_buffer5.Buffer.from(base64, "base64")));
}
function parsedIfPossible(der) {
  try {
    return [parseCertificate(der)];
  } catch {
    return [];
  }
}

// core/rpc/credentials.ts
var import_grpc_js = require("@grpc/grpc-js");

// core/rpc/protocols.ts
var TELLING_BYTES = 5;
var BEGINNINGS = [
  ["redis", /^-[A-Z]{2}/],
  ["http", /^HTTP\//],
  // A SETTINGS frame: three bytes of length, and its type.
  // deno-lint-ignore no-control-regex
  ["http2", /^\x00\x00.\x04/s],
  // An alert record, and the major version.
  // deno-lint-ignore no-control-regex
  ["tls", /^\x15\x03/]
];
function protocolOf(first) {
  if (first.length < TELLING_BYTES) return void 0;
  const text = String.fromCharCode(...first.subarray(0, TELLING_BYTES));
  return BEGINNINGS.find(([, beginning]) => beginning.test(text))?.[0] ?? "unknown";
}

// core/rpc/defer_close.ts
function deferClose(session) {
  const close = session.close.bind(session);
  const destroy = session.destroy.bind(session);
  let isClosing = false;
  session.close = (...args) => {
    if (!isClosing) setImmediate(close, ...args);
    isClosing = true;
  };
  session.destroy = (...args) => void setImmediate(destroy, ...args);
  return session;
}

// core/rpc/credentials.ts
var HTTP2_HANDSHAKE_TIMEOUT_MS = 2e3;
function guarded(credentials2, listener) {
  return new GuardedCredentials(credentials2, listener);
}
var GuardedCredentials = class extends import_grpc_js.ChannelCredentials {
  inner;
  listener;
  constructor(inner, listener) {
    super();
    this.inner = inner;
    this.listener = listener;
  }
  _isSecure() {
    return this.inner._isSecure();
  }
  _equals(other) {
    return other === this;
  }
  _createSecureConnector(...args) {
    const connector = this.inner._createSecureConnector(...args);
    return {
      connect: (socket) => connectGuarded(connector, socket, this.listener),
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy()
    };
  }
};
async function connectGuarded(connector, socket, listener) {
  let protocol;
  listener?.connected();
  socket.prependOnceListener("close", () => {
    listener?.met(protocol);
    listener?.closed();
  });
  let cancel = () => {
  };
  const result = await new Promise((resolve, reject) => {
    const problem = `connected, but no TLS handshake within ${TLS_HANDSHAKE_TIMEOUT_MS} ms`;
    cancel = systemClock.after(TLS_HANDSHAKE_TIMEOUT_MS, () => reject(new Error(problem)));
    connector.connect(socket).then(resolve, reject);
  }).finally(() => cancel());
  const guardOnce = () => {
    const session = sessionOf(result.socket);
    if (session === void 0) return;
    result.socket.off("newListener", guardOnce);
    result.socket.prependOnceListener("data", (first) => listener?.met(protocol = protocolOf(first)));
    session.once("remoteSettings", () => listener?.established());
    guardSession(session, result.secure ? TLS_HANDSHAKE_TIMEOUT_MS : HTTP2_HANDSHAKE_TIMEOUT_MS);
  };
  result.socket.on("newListener", guardOnce);
  return result;
}
function guardSession(session, timeoutMs) {
  const cancel = systemClock.after(timeoutMs, () => {
    session.destroy(new Error(`connected, but no reply within ${timeoutMs} ms`));
  });
  deferClose(session).once("remoteSettings", cancel).once("close", cancel);
}
function sessionOf(socket) {
  return Object.getOwnPropertySymbols(socket).map((symbol) => Reflect.get(socket, symbol)).find((value) => typeof value?.goaway === "function");
}

// core/rpc/frames.ts
var DIRECT_PATHS = /* @__PURE__ */ new Set([
  "/kv.v1.KV/Operate",
  "/kv.v1.Cluster/Replicate",
  "/kv.v1.Cluster/Line",
  "/kv.v1.Delegation/Deliver",
  "/kv.v1.Redis/Run"
]);
var Frame = {
  Open: 241,
  Message: 242,
  Beat: 243,
  End: 244
};
var HEADER_BYTES = 5;
var CONTROL_BYTES_MAX = 16 << 10;
var SILENCE_MS2 = 500;
function openBody(path, token = "") {
  return new TextEncoder().encode(`${path} ${token} \r
\r
`);
}
function isValidHeader(kind, length, isAccepted) {
  const isInOrder = kind !== (isAccepted ? Frame.Open : Frame.Message);
  const fits = length <= (kind === Frame.Message ? MESSAGE_BYTES_MAX : CONTROL_BYTES_MAX);
  return kind >= Frame.Open && kind <= Frame.End && isInOrder && fits;
}

// core/rpc/wire.ts
var CHUNK_OVERHEAD_BYTES = 256;
var GRPC_QUEUE_BYTES = 64 << 10;
function grpcSender(call, drained) {
  let queuedBytes = 0;
  let isFull = false;
  return (message) => {
    const bytes = message.length + CHUNK_OVERHEAD_BYTES;
    queuedBytes += bytes;
    call.write(asBuffer(message), () => {
      queuedBytes -= bytes;
      if (!isFull || queuedBytes > 0) return;
      isFull = false;
      drained();
    });
    return !(isFull ||= queuedBytes >= GRPC_QUEUE_BYTES);
  };
}
var HeldRequests = class {
  #target;
  #messages = [];
  #bytes = 0;
  #hasEnded = false;
  send(message) {
    if (this.#target !== void 0) return this.#target.send(message);
    this.#messages.push(message);
    this.#bytes += message.length + CHUNK_OVERHEAD_BYTES;
    return this.#bytes < WINDOW_BYTES;
  }
  end() {
    this.#hasEnded = true;
    this.#target?.end();
  }
  /**
   * Sends the held requests, and all later ones, to `target`. If the sender was told to wait and `target` still has
   * room, it calls `drained`, so that the sender resumes.
   */
  release(target, drained) {
    this.#target = target;
    let hasRoom = true;
    for (const message of this.#messages.splice(0)) hasRoom = target.send(message);
    if (this.#hasEnded) target.end();
    else if (hasRoom && this.#bytes >= WINDOW_BYTES) drained();
  }
};

// core/rpc/framed_socket.ts
var TURN_MS = 0.25;
var LONG_TURN_MS = 2;
var QUICK_TURNS_MAX = 2;
var EMPTY5 = new Uint8Array(0);
var TICK_MS = 1e3;
var FramedSocket = class {
  socket;
  clock;
  /** The chunks of an incomplete frame. Their size, `#bytes`, is below `#wantedBytes`. */
  #chunks;
  #bytes;
  #wantedBytes;
  #isFull;
  /** Consecutive turns that ended with frames still waiting. */
  #turns;
  /** Whether the stream has ended, so that further input is dropped. */
  isDiscarding;
  isAccepted;
  isPaused;
  /** The number of one-second timer ticks since bytes last arrived on the socket. */
  silentTicks;
  /** Whether bytes were sent since bytes last arrived. */
  hasSentLast;
  listener;
  stopTicking;
  /** Starts to read frames from the socket. `reportPartial` receives the memory that an incomplete frame takes. */
  constructor(socket, clock, reportPartial = () => {
  }) {
    this.socket = socket;
    this.clock = clock;
    this.#chunks = [];
    this.#bytes = 0;
    this.#wantedBytes = HEADER_BYTES;
    this.#isFull = false;
    this.#turns = 0;
    this.isDiscarding = false;
    this.isAccepted = false;
    this.isPaused = false;
    this.silentTicks = 0;
    this.hasSentLast = false;
    this.stopTicking = clock.every(TICK_MS, () => this.tick());
    socket.once("close", this.stopTicking);
    socket.on("data", (chunk) => {
      if (!this.isDiscarding) this.#read(asBytes(chunk));
      reportPartial(this.#bytes + this.#chunks.length * CHUNK_OVERHEAD_BYTES);
    });
    socket.on("drain", () => {
      if (!this.#isFull) return;
      this.#isFull = false;
      this.listener?.drained();
    });
  }
  send(message) {
    this.write(Frame.Message, message);
    return !(this.#isFull ||= this.socket.writableLength >= WINDOW_BYTES);
  }
  write(kind, body = EMPTY5) {
    if (!this.socket.writable) return;
    const frame = Buffer.allocUnsafe(HEADER_BYTES + body.length);
    frame[0] = kind;
    frame.writeUInt32BE(body.length, 1);
    frame.set(body, HEADER_BYTES);
    this.hasSentLast = true;
    this.socket.write(frame);
  }
  #read(chunk) {
    if (this.isAccepted) this.silentTicks = 0;
    this.hasSentLast = false;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#wantedBytes) return;
    const bytes = this.#chunks.length === 1 ? chunk : asBytes(Buffer.concat(this.#chunks));
    let at = 0;
    for (const startMs = this.clock.monotonicMs(); !this.isDiscarding; ) {
      const length = this.#lengthAt(bytes, at);
      if (length === void 0) return this.malformed();
      this.#wantedBytes = HEADER_BYTES + length;
      if (at + this.#wantedBytes > bytes.length) break;
      this.receive(bytes[at], bytes.subarray(at + HEADER_BYTES, at += this.#wantedBytes));
      const turnMs = 3 * at < bytes.length ? LONG_TURN_MS : TURN_MS;
      if (this.isPaused || this.clock.monotonicMs() - startMs > turnMs) {
        return this.#yield(bytes.subarray(at));
      }
    }
    this.#bytes = bytes.length - at;
    if (this.#bytes === 0) this.#turns = 0;
    this.#chunks = this.#bytes === 0 ? [] : [at === 0 ? bytes : bytes.slice(at)];
  }
  /**
   * Returns the body length of the frame whose header starts at `at`: 0 while the header is incomplete, and undefined
   * if it is invalid.
   */
  #lengthAt(bytes, at) {
    if (at + HEADER_BYTES > bytes.length) return 0;
    const kind = bytes[at];
    const length = (bytes[at + 1] << 24 | bytes[at + 2] << 16 | bytes[at + 3] << 8 | bytes[at + 4]) >>> 0;
    return isValidHeader(kind, length, this.isAccepted) ? length : void 0;
  }
  #yield(rest) {
    this.#chunks = [];
    this.#bytes = 0;
    this.#wantedBytes = HEADER_BYTES;
    this.socket.pause();
    if (rest.length > 0) this.socket.unshift(rest);
    const resume = () => {
      if (this.socket.readableLength === 0) this.#turns = 0;
      if (!this.isPaused) this.socket.resume();
    };
    if (++this.#turns <= QUICK_TURNS_MAX) setImmediate(resume);
    else this.clock.after(0, resume);
  }
};

// core/rpc/direct_client.ts
var IDLE_TICKS = 15;
var REPLY_TICKS = 4;
var DirectClient = class extends FramedSocket {
  target;
  listener;
  /** Whether the peer has sent a valid Open or End frame, and so speaks this protocol. */
  isUnderstood;
  #ticksWithoutReply;
  #ticksSinceWrite;
  constructor(socket, clock, target, listener) {
    super(socket, clock);
    this.target = target;
    this.listener = listener;
    this.isUnderstood = false;
    this.#ticksWithoutReply = 0;
    this.#ticksSinceWrite = 0;
    socket.on("error", (error) => this.#lost(messageOf(error) || `${error.code}`));
    socket.once("close", () => this.#lost("it closed the connection"));
    this.write(Frame.Open, openBody(target.path, target.token));
  }
  end() {
    this.write(Frame.End);
  }
  cancel(error) {
    if (this.isDiscarding) return;
    this.isDiscarding = true;
    this.stopTicking();
    this.socket.destroy();
    inMicrotask(() => this.listener.closed(error));
  }
  write(kind, body) {
    this.#ticksSinceWrite = 0;
    super.write(kind, body);
  }
  receive(kind, body) {
    if (kind === Frame.Message) return this.listener.message(body);
    if (kind === Frame.End) return this.#ended(body);
    if (kind !== Frame.Open) return;
    this.isAccepted = this.isUnderstood = true;
    this.listener.accepted();
  }
  tick() {
    this.#ticksWithoutReply = this.hasSentLast && this.silentTicks > 0 ? this.#ticksWithoutReply + 1 : 1;
    this.silentTicks++;
    if (this.#ticksWithoutReply === REPLY_TICKS) this.#lost("no reply to a heartbeat");
    else if (++this.#ticksSinceWrite === IDLE_TICKS) this.write(Frame.Beat);
  }
  malformed() {
    this.#lost("it sent a malformed frame");
  }
  #ended(detail) {
    try {
      this.cancel(detail.length === 0 ? void 0 : errorFromDetail(ErrorDetail.decode(detail)));
      this.isUnderstood = true;
    } catch {
      this.malformed();
    }
  }
  #lost(details) {
    this.cancel(connectionLost(this.target.address, details));
  }
};
var DirectOrGrpc = class {
  clock;
  target;
  fallback;
  #requests;
  #direct;
  #grpc;
  /** Whether the stream may still fall back to gRPC: its socket is connected, and it is neither accepted nor closed. */
  #mayFallBack;
  #cancelTimer;
  constructor(socket, clock, target, fallback, listener) {
    this.clock = clock;
    this.target = target;
    this.fallback = fallback;
    this.#requests = new HeldRequests();
    this.#mayFallBack = false;
    this.#cancelTimer = () => {
    };
    this.#direct = new DirectClient(socket, clock, target, {
      ...listener,
      accepted: () => {
        this.#settle();
        listener.accepted();
        this.#requests.release(this.#direct, listener.drained);
      },
      closed: (error) => {
        const fallsBack = this.#mayFallBack && !this.#direct.isUnderstood;
        this.#settle();
        if (!fallsBack) return listener.closed(error);
        this.#grpc = fallback.open();
        this.#requests.release(this.#grpc, listener.drained);
      }
    });
    socket.once("encrypted" in socket ? "secureConnect" : "connect", () => {
      if (socket.destroyed) return;
      this.#mayFallBack = true;
      this.#cancelTimer = clock.after(SILENCE_MS2, () => void this.#probe());
    });
  }
  send(message) {
    return this.#requests.send(message);
  }
  end() {
    this.#requests.end();
  }
  cancel(error) {
    this.#settle();
    (this.#grpc ?? this.#direct).cancel(error);
  }
  async #probe() {
    if (!await this.fallback.probe() || !this.#mayFallBack) return;
    const giveUp = () => this.#direct.cancel(connectionLost(this.target.address, "it is silent"));
    this.#cancelTimer = this.clock.after(SILENCE_MS2 / 2, giveUp);
  }
  #settle() {
    this.#mayFallBack = false;
    this.#cancelTimer();
  }
};

// core/rpc/options.ts
var SLOW_KEEPALIVE = {
  periodMs: 3e4,
  timeoutMs: 2e4
};
function presentToken(token) {
  return typeof token === "function" ? token() : token;
}
function channelOptions({ periodMs, timeoutMs }) {
  return {
    "grpc.keepalive_time_ms": periodMs,
    "grpc.keepalive_timeout_ms": timeoutMs,
    "grpc.keepalive_permit_without_calls": 1,
    "grpc.max_send_message_length": MESSAGE_BYTES_MAX,
    "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
    "grpc-node.flow_control_window": WINDOW_BYTES,
    "grpc.enable_channelz": 0
  };
}

// core/rpc/channel.ts
var CLIENT_OPTIONS = {
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
  // A restarted server may have a new IP address. By default grpc-js resolves a name once in 30 s.
  "grpc.dns_min_time_between_resolutions_ms": 500,
  // No TXT record in DNS may change how calls are retried or balanced.
  "grpc.service_config_disable_resolution": 1,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.client_idle_timeout_ms": 6e4,
  "grpc.ssl_target_name_override": SERVER_NAME
};
var same = (bytes) => bytes;
var Channel = class {
  address;
  #client;
  #calls;
  #options;
  clock;
  /** When the oldest request since the last reply was sent; undefined if there is none. */
  #waitingSinceMs;
  #repliedAtMs;
  /** Until this time the channel does not count as stuck, so that a new gRPC connection can get its first reply. */
  #sparedUntilMs;
  /** Whether the channel closes when its last call ends. */
  #closing;
  /** The protocol of the server on the latest gRPC connection that has received something, or has ended. */
  #met;
  constructor(address, options) {
    this.address = address;
    this.#calls = /* @__PURE__ */ new Set();
    this.#repliedAtMs = -Infinity;
    this.#sparedUntilMs = -Infinity;
    this.#closing = false;
    const { clock, keepalive = SLOW_KEEPALIVE, certificates } = options;
    this.#options = options;
    this.clock = clock;
    const settings = {
      ...channelOptions(keepalive),
      ...CLIENT_OPTIONS
    };
    const secured = guarded(credentialsOf2(certificates), {
      connected: () => this.#sparedUntilMs = clock.monotonicMs() + TLS_HANDSHAKE_TIMEOUT_MS,
      established: () => this.#sparedUntilMs = clock.monotonicMs() + OPEN_TIMEOUT_MS,
      closed: () => this.#sparedUntilMs = -Infinity,
      met: (protocol) => this.#met = protocol
    });
    this.#client = new import_grpc_js2.Client(grpcTarget(address), secured, settings);
  }
  /**
   * Whether no reply has come for so long that a new connection may bring one sooner. That is not so just after the
   * server has accepted a connection: the network works, and further handshakes would only burden a slow process.
   */
  get isStuck() {
    const nowMs = this.clock.monotonicMs();
    return nowMs >= this.#sparedUntilMs && nowMs - (this.#waitingSinceMs ?? Infinity) >= OPEN_TIMEOUT_MS;
  }
  /**
   * Whether a gRPC stream of this method that the server has not accepted yet may merely be queued, and the connection
   * is not dead: the server has recently replied on it.
   */
  mayBeQueued(path) {
    return !DIRECT_PATHS.has(path) && this.clock.monotonicMs() - this.#repliedAtMs < OPEN_TIMEOUT_MS;
  }
  call(path, request, timeoutMs) {
    const options = { deadline: this.clock.wallMs() + timeoutMs };
    this.#waitingSinceMs ??= this.clock.monotonicMs();
    return new Promise((resolve, reject) => {
      const call = this.#client.makeUnaryRequest(path, same, same, request, this.#metadata(), options, (error, reply) => {
        this.#ended(call);
        if (!error) this.#replied();
        else if (error.code !== Status2.DEADLINE_EXCEEDED) this.#waitingSinceMs = void 0;
        if (error) reject(this.#errorOf(error));
        else resolve(known(reply, "the reply to a call that succeeded"));
      });
      this.#calls.add(call);
    });
  }
  /** Opens a stream, a direct one if possible. */
  stream(path, outer) {
    const closed = (error) => {
      this.#ended(wire);
      outer.closed(error);
    };
    const listener = {
      ...outer,
      closed
    };
    const { address, clock } = this;
    const { certificates, directStreams = true } = this.#options;
    const open = () => this.#grpcStream(path, listener);
    const fallback = {
      open,
      probe: () => this.#probe()
    };
    const wire = DIRECT_PATHS.has(path) && directStreams ? new DirectOrGrpc(connectTo(address, certificates), clock, {
      address,
      path,
      token: presentToken(this.#options.token)
    }, fallback, listener) : open();
    this.#calls.add(wire);
    return wire;
  }
  closeWhenIdle() {
    if (this.#closing) return;
    this.#closing = true;
    if (this.#calls.size === 0) this.#client.close();
  }
  close() {
    for (const call of this.#calls) call.cancel(transportClosed());
    this.closeWhenIdle();
  }
  #replied() {
    this.#waitingSinceMs = void 0;
    this.#repliedAtMs = this.clock.monotonicMs();
  }
  #probe() {
    return this.call(routing.ping.path, Buffer.alloc(0), OPEN_TIMEOUT_MS).then(() => true, (error) => !(error instanceof UnreachableError));
  }
  /** Returns the headers of a call, which carry the token if there is one. */
  #metadata() {
    const metadata = new import_grpc_js2.Metadata();
    const token = presentToken(this.#options.token);
    if (token !== void 0) metadata.set("authorization", `Bearer ${token}`);
    return metadata;
  }
  #grpcStream(path, listener) {
    const call = this.#client.makeBidiStreamRequest(path, same, same, this.#metadata());
    this.#waitingSinceMs ??= this.clock.monotonicMs();
    call.on("metadata", () => {
      this.#replied();
      listener.accepted();
    });
    call.on("data", (bytes) => listener.message(asBytes(bytes)));
    call.on("error", () => {
    });
    call.on("status", (status) => {
      if (status.code !== Status2.OK) listener.closed(this.#errorOf(status));
      else if (call.readableEnded) listener.closed(void 0);
      else call.once("end", () => listener.closed(void 0));
    });
    return {
      send: grpcSender(call, listener.drained),
      end: () => call.end(),
      cancel: () => call.cancel()
    };
  }
  #ended(call) {
    this.#calls.delete(call);
    if (this.#closing && this.#calls.size === 0) this.#client.close();
  }
  #errorOf({ code, details, metadata }) {
    const [packed] = metadata.get(DETAILS_KEY);
    const status = {
      code,
      details,
      packed: Buffer.isBuffer(packed) ? packed : void 0
    };
    return errorFromStatus(status, this.address, this.#met);
  }
};
function connectTo(address, certificates) {
  const to = {
    ...splitAddress(address),
    autoSelectFamily: true
  };
  if (certificates === void 0) return import_node_net.default.connect(to).setNoDelay();
  const { ca, cert, key } = certificates.pems;
  const identity = cert === "" ? {} : {
    cert,
    key
  };
  return import_node_tls.default.connect({
    ...to,
    ...identity,
    ca,
    servername: SERVER_NAME,
    ...verifiedServer(ca, checkServerName),
    ALPNProtocols: ["h2"],
    minVersion: "TLSv1.3"
  }).setNoDelay();
}
function credentialsOf2(certificates) {
  if (certificates === void 0) return import_grpc_js2.credentials.createInsecure();
  const { ca, cert, key } = certificates.pems;
  const verification = verifiedServer(ca, checkServerName);
  return cert === "" ? import_grpc_js2.credentials.createSsl(Buffer.from(ca), null, null, verification) : import_grpc_js2.credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert), verification);
}
function grpcTarget(address) {
  const family = (0, import_node_net.isIP)(splitAddress(address).host);
  return family === 0 ? `dns:${address}` : `ipv${family}:${address}`;
}

// core/rpc/mixed_calls.ts
function probeTls(to, certificates, clock) {
  const { promise, resolve } = Promise.withResolvers();
  const socket = connectTo(to, certificates).on("secureConnect", () => resolve(true)).on("error", (error) => resolve(LACKS_TLS.test(messageOf(error)) ? false : void 0)).on("close", () => resolve(void 0));
  const cancel = clock.after(TLS_HANDSHAKE_TIMEOUT_MS, () => resolve(void 0));
  return promise.finally(() => {
    cancel();
    socket.destroy();
  });
}
var MixedCalls = class {
  encrypted;
  plain;
  transition;
  clock;
  probe;
  /** Whether a server has TLS. An entry goes when a failure shows that the server may have restarted otherwise. */
  #hasTls;
  #probes;
  #unsubscribe;
  constructor(encrypted, plain, transition, clock, probe) {
    this.encrypted = encrypted;
    this.plain = plain;
    this.transition = transition;
    this.clock = clock;
    this.probe = probe;
    this.#hasTls = /* @__PURE__ */ new Map();
    this.#probes = /* @__PURE__ */ new Map();
    this.#unsubscribe = transition.onChange(() => transition.hasEnded && plain.close());
  }
  async call(to, method, request, timeoutMs) {
    const probing = this.#probing(to);
    const leftMs = probing === void 0 ? timeoutMs : await this.#timeLeftAfter(probing, timeoutMs);
    if (leftMs <= 0) throw connectionLost(to, TIMED_OUT);
    const calls = this.#callsTo(to);
    try {
      return await calls.call(to, method, request, leftMs);
    } catch (error) {
      this.#failed(to, calls, error);
      throw error;
    }
  }
  stream(to, method, replies) {
    const probing = this.#probing(to);
    if (probing === void 0) return this.#open(to, method, replies);
    const requests = new HeldRequests();
    let stream;
    let isCancelled = false;
    const cancel = (error = new Error(`the stream to ${to} was cancelled`)) => {
      if (stream !== void 0) return stream.cancel(error);
      if (isCancelled) return;
      isCancelled = true;
      inMicrotask(() => replies.closed(error instanceof KvError ? error : new UnreachableError(error.message)));
    };
    void this.#timeLeftAfter(probing, OPEN_TIMEOUT_MS).then((leftMs) => {
      if (isCancelled || leftMs <= 0) return cancel(connectionLost(to, TIMED_OUT));
      const same2 = (bytes) => bytes;
      stream = this.#open(to, {
        ...method,
        encodeRequest: same2,
        decodeRequest: same2
      }, replies);
      requests.release(stream, () => replies.drained?.());
    });
    return {
      send: (message) => !isCancelled && requests.send(encodeMessage(method.encodeRequest, message)),
      end: () => requests.end(),
      cancel
    };
  }
  close() {
    this.#unsubscribe();
    this.encrypted.close();
    this.plain.close();
  }
  #open(to, method, replies) {
    const calls = this.#callsTo(to);
    return calls.stream(to, method, {
      message: (reply) => replies.message(reply),
      drained: () => replies.drained?.(),
      closed: (error) => {
        this.#failed(to, calls, error);
        replies.closed(error);
      }
    });
  }
  /** Returns the probe that a call to this server must wait for, or undefined if it needs none. */
  #probing(to) {
    if (this.transition.hasEnded || this.#hasTls.has(to)) return void 0;
    const probing = this.#probes.get(to) ?? this.probe(to).then((hasTls) => {
      this.#probes.delete(to);
      if (hasTls !== void 0) this.#hasTls.set(to, hasTls);
    });
    this.#probes.set(to, probing);
    return probing;
  }
  /** Waits for the probe, at most for the timeout, and resolves with what is left of that. */
  #timeLeftAfter(probing, timeoutMs) {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    const { promise, resolve } = Promise.withResolvers();
    const cancel = this.clock.after(timeoutMs, () => resolve(0));
    void probing.then(() => resolve(deadlineMs - this.clock.monotonicMs()));
    return promise.finally(cancel);
  }
  #callsTo(to) {
    return this.#hasTls.get(to) === false && !this.transition.hasEnded ? this.plain : this.encrypted;
  }
  #failed(to, calls, error) {
    if (error instanceof UnreachableError && (calls === this.plain || error.isTlsMismatch)) {
      this.#hasTls.delete(to);
    }
  }
};

// core/rpc/certificate_dates.ts
var import_node_tls2 = __toESM(require("node:tls"));
var PROBE_TIMEOUT_MS = 2e3;
var FRESH_MS = 2e3;
var CertificateDates = class {
  clock;
  #probes;
  constructor(clock) {
    this.clock = clock;
    this.#probes = /* @__PURE__ */ new Map();
  }
  /** Resolves with the error of a call to this address, or with a better one that names the date. */
  async explain(error, address) {
    if (!(error instanceof UnreachableError && error.absence === NOT_SIGNED)) return error;
    const nowMs = this.clock.monotonicMs();
    for (const [each, { atMs }] of this.#probes) if (nowMs - atMs > FRESH_MS) this.#probes.delete(each);
    const probe = this.#probes.get(address) ?? {
      atMs: nowMs,
      problem: this.#probe(address)
    };
    this.#probes.set(address, probe);
    const problem = await probe.problem;
    return problem === void 0 ? error : refusedCertificate(address, problem);
  }
  /** Reads the certificate without verifying it. So the connection shows no identity, and carries no data. */
  #probe(address) {
    const { promise, resolve } = Promise.withResolvers();
    const options = {
      servername: SERVER_NAME,
      ALPNProtocols: ["h2"],
      rejectUnauthorized: false
    };
    const socket = import_node_tls2.default.connect({
      ...splitAddress(address),
      ...options
    });
    socket.once("secureConnect", () => resolve(wrongDateAt(socket)));
    for (const event of ["error", "close"]) socket.on(event, () => resolve(void 0));
    const cancel = this.clock.after(PROBE_TIMEOUT_MS, () => resolve(void 0));
    return promise.finally(() => {
      cancel();
      socket.destroy();
    });
  }
};

// core/rpc/client.ts
var FORWARDED_PATHS = new Set([
  kv.get,
  kv.put,
  kv.delete,
  kv.add
].map(({ path }) => path));
function clientTransport(options) {
  const client = callerOf(options);
  return {
    call: (to, method, request, timeoutMs) => client.call(to, method, request, timeoutMs),
    stream: (to, method, replies) => client.stream(to, method, replies),
    listen: () => Promise.reject(new KvError("internal", "the transport of a client cannot listen")),
    close() {
      client.close();
      options.certificates?.close();
    }
  };
}
function callerOf(options) {
  const { certificates, token, plainToken = token } = options;
  const own = new RpcClient(options);
  if (certificates?.transition === void 0 || certificates.transition.hasEnded) return own;
  const plain = new RpcClient({
    ...options,
    certificates: void 0,
    token: plainToken
  });
  return new MixedCalls(own, plain, certificates.transition, options.clock, (to) => probeTls(to, certificates, options.clock));
}
var RpcClient = class {
  options;
  /**
   * The gRPC channel to each address. Calls on keys that a server forwards to their owner use a second channel, which
   * is listed under the address with a suffix.
   */
  #channels;
  #dates;
  #closed;
  constructor(options) {
    this.options = options;
    this.#channels = /* @__PURE__ */ new Map();
    this.#closed = false;
    this.#dates = new CertificateDates(options.clock);
    options.certificates?.onChange(() => {
      for (const channel of this.#channels.values()) channel.closeWhenIdle();
      this.#channels.clear();
    });
  }
  async call(to, method, request, timeoutMs) {
    const channel = this.#channelTo(to, method.path);
    const bytes = asBuffer(encodeMessage(method.encodeRequest, request));
    const reply = await channel.call(method.path, bytes, timeoutMs).catch(async (error) => {
      this.#dropIfStuck(channel);
      throw await this.#dates.explain(error, to);
    });
    try {
      return method.decodeReply(asBytes(reply));
    } catch (error) {
      throw cannotHandle(to, error);
    }
  }
  stream(to, method, replies) {
    try {
      const channel = this.#channelTo(to, method.path);
      return new ClientStream(channel, method, replies, () => this.#dropIfStuck(channel));
    } catch (error) {
      inMicrotask(() => replies.closed(asKvError(error)));
      return {
        send: () => false,
        end: () => {
        },
        cancel: () => {
        }
      };
    }
  }
  close() {
    this.#closed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }
  #channelTo(address, path) {
    if (this.#closed) throw transportClosed();
    const name = FORWARDED_PATHS.has(path) ? `${address} forwarded` : address;
    let channel = this.#channels.get(name);
    if (channel === void 0) this.#channels.set(name, channel = new Channel(address, this.options));
    return channel;
  }
  /**
   * Drops the channel if it is stuck, after a request has failed. If the network drops packets, TCP retransmits for
   * minutes with growing backoff. A new connection notices sooner that the network works again.
   */
  #dropIfStuck(channel) {
    if (!channel.isStuck) return;
    for (const [name, each] of this.#channels) if (each === channel) this.#channels.delete(name);
    channel.closeWhenIdle();
  }
};
var ClientStream = class {
  channel;
  method;
  #wire;
  #cancelOpenTimer;
  /** Why this end cancelled the stream. */
  #reason;
  #open;
  #ended;
  constructor(channel, method, replies, timedOut) {
    this.channel = channel;
    this.method = method;
    this.#open = true;
    this.#ended = false;
    this.#wire = channel.stream(method.path, {
      accepted: () => this.#cancelOpenTimer(),
      message: (bytes) => this.#guard(() => replies.message(method.decodeReply(bytes))),
      drained: () => this.#guard(() => replies.drained?.()),
      closed: (error) => {
        this.#open = false;
        this.#cancelOpenTimer();
        replies.closed(this.#reason ?? error);
      }
    });
    const checkOpen = () => {
      if (channel.mayBeQueued(method.path)) {
        this.#cancelOpenTimer = channel.clock.after(OPEN_TIMEOUT_MS, checkOpen);
        return;
      }
      this.cancel(new UnreachableError(`${channel.address} did not answer within ${OPEN_TIMEOUT_MS} ms`));
      timedOut();
    };
    this.#cancelOpenTimer = channel.clock.after(OPEN_TIMEOUT_MS, checkOpen);
  }
  send(message) {
    if (!this.#open || this.#ended) return false;
    const { encodeRequest, requestStream } = this.method;
    const more = this.#wire.send(encodeMessage(encodeRequest, message));
    if (!requestStream) this.end();
    return more;
  }
  end() {
    if (!this.#open || this.#ended) return;
    this.#ended = true;
    this.#wire.end();
  }
  cancel(error) {
    if (!this.#open || this.#reason !== void 0) return;
    const reason = error?.message ?? `the stream to ${this.channel.address} was cancelled`;
    this.#reason = error instanceof KvError ? error : new UnreachableError(reason);
    this.#wire.cancel(this.#reason);
  }
  #guard(step) {
    if (!this.#open || this.#reason !== void 0) return;
    try {
      step();
    } catch (error) {
      this.cancel(cannotHandle(this.channel.address, error));
    }
  }
};

// core/client/connect.ts
function connect(addresses, options = {}) {
  const { tls: tls3 = environment("KV_TLS"), logLevel = "warn", transition, login, ...others } = options;
  const log = stderrLog(logLevel, "kv");
  const certificates = certificatesIn(tls3, {
    clock: systemClock,
    log
  }, transition);
  try {
    const credentials2 = login && credentialsOf(login, certificates && { isServer: certificates.namesServer });
    const { password, ...rest } = {
      ...others,
      ...credentials2
    };
    const passwordToken = tokenOfClient(password);
    return openClient(addresses, {
      ...rest,
      passwordToken,
      log,
      certificates
    }, clientTransport);
  } catch (error) {
    certificates?.close();
    throw error;
  }
}

// core/client/package/errors.ts
var KvError2 = class extends Error {
  code;
  outcome;
  name;
  constructor(code, outcome, message, options) {
    super(message, options);
    this.code = code;
    this.outcome = outcome;
    this.name = "KvError";
  }
};
function invalid4(message, options) {
  return new KvError2("invalid", "not done", message, options);
}
function publicError(error, signal) {
  if (!(error instanceof KvError)) return error;
  const outcome = error.code === "outcome-unknown" ? "unknown" : "not done";
  const { code } = error instanceof PartialFailure ? error.failure : error;
  const result = signal?.aborted ? new KvError2("aborted", outcome, error.message, { cause: signal.reason }) : new KvError2(code, outcome, error.message, { cause: error });
  return error instanceof PartialFailure ? Object.assign(result, { deleted: error.count }) : result;
}
function tagOf(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
function describe2(value) {
  if (value === null || value === void 0 || typeof value === "boolean") return String(value);
  if (typeof value === "number") return Number.isFinite(value) ? `the number ${value}` : String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  const tag = tagOf(value);
  return `${/^[AEIO]/.test(tag) ? "an" : "a"} ${tag === "Object" || tag === "Array" ? tag.toLowerCase() : tag}`;
}

// core/client/package/keys.ts
var ESCAPE_BASE = 56320;
var ESCAPE = /([\udc80-\udcff])/u;
var encoder3 = new TextEncoder();
var decoder2 = new TextDecoder("utf-8", { ignoreBOM: true });
function bytesOfName(name) {
  if (name.isWellFormed()) return encoder3.encode(name);
  const bytesOf2 = (part, i) => i % 2 === 1 ? [part.charCodeAt(0) - ESCAPE_BASE] : [...encoder3.encode(part)];
  return Uint8Array.from(name.split(ESCAPE).flatMap(bytesOf2));
}
function nameOf2(key) {
  const text = decoder2.decode(key);
  if (!text.includes("\uFFFD")) return text;
  let name = "";
  for (let at = 0; at < key.length; ) {
    const first = key[at];
    const sequence = key.subarray(at, at + (first < 192 ? 1 : first < 224 ? 2 : first < 240 ? 3 : 4));
    const decoded = decoder2.decode(sequence);
    const isReplacementCharacter = first === 239 && sequence[1] === 191 && sequence[2] === 189;
    const isValid = !decoded.includes("\uFFFD") || isReplacementCharacter;
    name += isValid ? decoded : String.fromCharCode(ESCAPE_BASE + first);
    at += isValid ? sequence.length : 1;
  }
  return name;
}
function checkedKey(key, what) {
  if (typeof key === "string") {
    if (key.isWellFormed()) return key;
    const bytes = bytesOfName(key);
    if (nameOf2(bytes) === key) return bytes;
    throw invalid4(`${what} has a lone surrogate, which UTF-8 cannot encode`);
  }
  if (ArrayBuffer.isView(key) && tagOf(key) === "Uint8Array") return new Uint8Array(viewOf(key, what));
  throw invalid4(`${what} must be a string or a Uint8Array, not ${describe2(key)}`);
}
function checkNoTicket(full) {
  if (typeof full !== "string" && isTicket(full)) {
    throw invalid4("this key is reserved for the queue of a lock");
  }
}
function checkedText(text, what) {
  if (typeof text !== "string") throw invalid4(`${what} must be a string, not ${describe2(text)}`);
  if (!text.isWellFormed()) throw invalid4(`${what} has a lone surrogate, which UTF-8 cannot encode`);
  return text;
}
function viewOf(source, what) {
  try {
    return ArrayBuffer.isView(source) ? new Uint8Array(source.buffer, source.byteOffset, source.byteLength) : new Uint8Array(source, 0, source.byteLength);
  } catch (cause) {
    throw invalid4(`${what} is a detached buffer: its bytes were transferred elsewhere`, { cause });
  }
}
var Namespace = class {
  prefix;
  #bytes;
  constructor(prefix) {
    this.prefix = prefix;
    this.#bytes = encoder3.encode(prefix);
  }
  /**
   * Returns the key with the client's `prefix` option before it, as the cluster stores it. `key` must have passed
   * {@link checkedKey}.
   */
  full(key) {
    if (typeof key === "string") return this.prefix + key;
    const full = new Uint8Array(this.#bytes.length + key.length);
    full.set(this.#bytes);
    full.set(key, this.#bytes.length);
    return full;
  }
  /** Checks a key. Returns it as the caller names it, and as the cluster does. */
  key(key) {
    const checked = checkedKey(key, "the key");
    return {
      name: typeof checked === "string" ? checked : nameOf2(checked),
      full: this.full(checked)
    };
  }
  /**
   * Converts a key as the cluster stores it into the string that the caller sees, without the client's `prefix` option.
   */
  nameOf(full) {
    return nameOf2(full.subarray(this.#bytes.length));
  }
};

// core/client/election.ts
async function leaderOf(client, name, options) {
  const found = await client.get(name, options);
  checkLevel(await client.ring(), "an election");
  return found && checkedLeader(name, found);
}
async function* leadersOf(client, name, options) {
  let isFirst2 = true;
  let token;
  for await (const change of client.watch(name, options)) {
    if (isFirst2) checkLevel(await client.ring(), "an election");
    if (change.type === "gap" || change.type === "ready" && !isFirst2) continue;
    const leader = change.type === "put" ? checkedLeader(name, change) : void 0;
    if (isFirst2 || leader?.token !== token) yield leader;
    isFirst2 = false;
    token = leader?.token;
  }
}
function checkedLeader(name, found) {
  const leader = leaderIn(found);
  if (leader !== void 0) return leader;
  const what = `the key ${JSON.stringify(name)} holds a plain lock or value, not an election`;
  throw new KvError("refused", `${what}: give the election a name of its own`);
}

// core/client/package/entry.ts
var decoder3 = new TextDecoder("utf-8", { ignoreBOM: true });
var INSPECT = Symbol.for("nodejs.util.inspect.custom");
var Entry = class {
  key;
  bytes;
  version;
  constructor(key, { value, version, ttlMs }) {
    this.key = key;
    this.bytes = new Uint8Array(value);
    this.version = version;
    if (ttlMs !== void 0) this.ttlMs = ttlMs;
  }
  get keyBytes() {
    return bytesOfName(this.key);
  }
  text() {
    return decoder3.decode(this.bytes);
  }
  json() {
    return JSON.parse(this.text().replace(/^\ufeff/, ""));
  }
  toString() {
    return this.text();
  }
  /**
   * Returns what `console.log` prints: a value that is UTF-8 appears as text. Node, Deno and Bun all call this method.
   */
  [INSPECT]() {
    const { key, bytes, version, ttlMs } = this;
    const text = this.text();
    const value = text.includes("\uFFFD") ? { bytes } : { text };
    return {
      key,
      ...value,
      version,
      ...ttlMs === void 0 ? {} : { ttlMs }
    };
  }
};
function publicLeader({ token, value }) {
  const entry = new Entry("", {
    value,
    version: token
  });
  return {
    token,
    bytes: entry.bytes,
    text: () => entry.text(),
    json: () => entry.json()
  };
}
function changeOf(change, namespace) {
  if (change.type === "ready" || change.type === "gap") return { type: change.type };
  const key = namespace.nameOf(change.key);
  if (change.type === "put") return {
    type: "put",
    entry: new Entry(key, change)
  };
  const { type, version, expired } = change;
  const keyBytes = { get: () => bytesOfName(key) };
  return Object.defineProperty({
    type,
    key,
    version,
    expired
  }, "keyBytes", keyBytes);
}

// core/client/package/options.ts
var NUMBER = ["a number", (value) => typeof value === "number" && !Number.isNaN(value)];
var BOOLEAN = ["true or false", (value) => typeof value === "boolean"];
var STRING = ["a string", (value) => typeof value === "string"];
var LOG_LEVELS = [
  "debug",
  "info",
  "warn",
  "error"
];
var TYPES = {
  timeoutMs: NUMBER,
  signal: ["an AbortSignal", isSignal],
  ttlMs: NUMBER,
  keepTtl: BOOLEAN,
  ifVersion: NUMBER,
  ifAbsent: BOOLEAN,
  waitMs: NUMBER,
  after: ["a key", () => true],
  limit: NUMBER,
  keysOnly: BOOLEAN,
  reverse: BOOLEAN,
  partial: BOOLEAN,
  prefix: STRING,
  tls: STRING,
  token: STRING,
  user: STRING,
  password: STRING,
  db: ["a whole number from 0", (value) => typeof value === "number" && value === value >>> 0],
  logLevel: [`one of ${LOG_LEVELS.join(", ")}`, (value) => LOG_LEVELS.includes(value)],
  pingPeriodMs: ["a number above 0", (value) => typeof value === "number" && value > 0 && value < Infinity]
};
var CALL = ["timeoutMs", "signal"];
var ACCEPTED = {
  connect: [
    "timeoutMs",
    "prefix",
    "tls",
    "token",
    "user",
    "password",
    "db",
    "logLevel",
    "pingPeriodMs"
  ],
  get: CALL,
  getMany: CALL,
  put: [
    "ttlMs",
    "keepTtl",
    "ifAbsent",
    "ifVersion",
    ...CALL
  ],
  delete: [
    "ifVersion",
    "ifAbsent",
    ...CALL
  ],
  add: ["ttlMs", ...CALL],
  ttl: CALL,
  expire: ["ifVersion", ...CALL],
  persist: ["ifVersion", ...CALL],
  transact: CALL,
  "tx.get": [],
  "tx.put": ["ttlMs"],
  "tx.delete": [],
  list: [
    "after",
    "limit",
    "keysOnly",
    "reverse",
    "partial",
    ...CALL
  ],
  count: CALL,
  deleteAll: CALL,
  watch: ["signal"],
  resumeWatch: ["signal"],
  "the argument { prefix }": [],
  lock: [
    "ttlMs",
    "waitMs",
    ...CALL
  ],
  elect: [
    "ttlMs",
    "waitMs",
    ...CALL
  ],
  leader: CALL,
  watchLeader: ["signal"],
  session: ["ttlMs", ...CALL],
  "session.put": [
    "ifAbsent",
    "ifVersion",
    ...CALL
  ]
};
var READS = [
  "get",
  "tx.get",
  "getMany",
  "ttl",
  "list",
  "count",
  "watch",
  "resumeWatch",
  "the argument { prefix }",
  "leader",
  "watchLeader"
];
var LIKE_TTL = /\bttl|ttl(ms|s|secs?|seconds)?$|expir|\b(lease|life(time|span|\b)|retention|(delete|remove|evict) ?(after|at|in)\b)|max ?age|time ?to ?live|\b(valid|keep|live) ?(for|until)|^(e|p)x( ?at)?$|^(exp|until|duration|seconds|ephemeral)\b/;
var LIKE_CONDITION = /^(if|unless|only ?if)( |$|absent|version|match|none|not|exist|present|missing|value|eq|ne)|^(prev|expect|compare|check|cas\b)|\b(if|unless)\b|condition|overwrite|exist|absent|^(create|update|insert) ?only$|^(nx|xx|gt|lt|etag|e tag|version|versionstamp|rev|(mod )?revision|create|exclusive|replace|upsert|when|where)$/;
var LIKE_DATA = /^(db|database|select|namespace|(key )?prefix|host(name)?s?|port|ur[il]|addr(ess(es)?)?|endpoints?)$|^(db|database) /;
var LIKE_LOGIN = /^(user( ?name)?|login|pass(wd)?|pwd|auth|credentials?|(auth |access )?token|tls|ssl)$|password/;
var warned = /* @__PURE__ */ new Set();
var WARNINGS_MAX = 100;
var NAME_LENGTH_MAX = 60;
function checkedOptions(method, given, log) {
  if (given === void 0) return {};
  if (tagOf(given) !== "Object" || isSignal(given)) {
    throw invalid4(`the options of ${method} must be an object, not ${describe2(given)}`);
  }
  const source = given;
  const accepted = ACCEPTED[method];
  if (isSignal(Object(source["session"]).lost)) {
    throw invalid4(`${method} has no option "session", and will not ignore one: call session.put(key, value)`);
  }
  for (const name in source) {
    if (!accepted.includes(name) && source[name] !== void 0) reportUnknown(method, name, log);
  }
  const options = {};
  for (const name of ACCEPTED[method]) {
    const value = source[name];
    if (value === void 0 || value === null && name === "signal") continue;
    const [description, matches] = TYPES[name];
    if (!matches(value)) throw invalid4(`the option ${name} must be ${description}, not ${describe2(value)}`);
    options[name] = value;
  }
  return options;
}
function reportUnknown(method, name, log) {
  const short = name.slice(0, NAME_LENGTH_MAX);
  const words = short.replace(/([a-z])([A-Z])/g, "$1 $2").replace(/[\W_]+/g, " ").trim().toLowerCase();
  const what = `${method} has no option ${JSON.stringify(short)}`;
  const known2 = ACCEPTED[method].length === 0 ? "It takes none" : `Its options are ${ACCEPTED[method].join(", ")}`;
  const isHarmless = READS.includes(method) && Object.hasOwn(TYPES, name);
  const kind = LIKE_TTL.test(words) ? "a TTL" : LIKE_CONDITION.test(words) ? "a condition" : void 0;
  if (kind !== void 0 && !isHarmless) throw invalid4(`${what}, and will not ignore ${kind}. ${known2}`);
  const choice = LIKE_DATA.test(words) ? "data" : LIKE_LOGIN.test(words) ? "login" : void 0;
  if (choice !== void 0) throw invalid4(`${what}, and will not ignore a choice of ${choice}. ${known2}`);
  if (warned.has(what) || warned.size >= WARNINGS_MAX) return;
  warned.add(what);
  log("warn", `${what}, and ignores it. ${known2}`);
}
function isSignal(value) {
  const { aborted, addEventListener, removeEventListener } = Object(value);
  return typeof aborted === "boolean" && typeof addEventListener === "function" && typeof removeEventListener === "function";
}

// core/client/package/values.ts
var BOXES = /* @__PURE__ */ new Set([
  "Number",
  "String",
  "Boolean"
]);
var PROPERTY_NAME_MAX = 40;
var HINTS = {
  Promise: "Await it first",
  Map: "Convert it with Object.fromEntries",
  Set: "Convert it to an array",
  Blob: "Pass await blob.arrayBuffer()"
};
function encodeValue(value) {
  if (typeof value === "string") return checkedText(value, "the value");
  try {
    if (isBinary(value)) return viewOf(value, "the value");
    const json = JSON.stringify(value, refuseLoss());
    if (json === void 0) {
      throw invalid4("the value cannot be stored: it is undefined, or its toJSON returns that");
    }
    return json;
  } catch (cause) {
    if (cause instanceof KvError2) throw cause;
    throw invalid4(`the value cannot be stored as JSON: ${messageOf(cause).split("\n")[0]}`, { cause });
  }
}
function isBinary(value) {
  return ArrayBuffer.isView(value) || /^(Shared)?ArrayBuffer$/.test(tagOf(value)) && "byteLength" in value;
}
function refuseLoss() {
  let visited = 0;
  return function(name, value) {
    const isRoot2 = visited++ === 0;
    const isInvalidDate = value === null && tagOf(this[name]) === "Date";
    const loss = isInvalidDate ? "an invalid Date" : lossOf(value, Array.isArray(this));
    if (loss === void 0) return value;
    const where = isRoot2 ? "it" : Array.isArray(this) ? `element ${name} of an array in it` : `its property ${JSON.stringify(name.slice(0, PROPERTY_NAME_MAX))}`;
    const hint = HINTS[tagOf(value)] ?? (isBinary(value) ? "Store bytes as a value of their own, or in base64" : "Convert it first");
    throw invalid4(`the value cannot be stored: ${where} is ${loss}, which JSON does not preserve. ${hint}`);
  };
}
function lossOf(value, isElement) {
  if (value === null || typeof value === "string" || typeof value === "boolean") return void 0;
  if (typeof value === "number") return Number.isFinite(value) ? void 0 : describe2(value);
  if (value === void 0) return isElement ? "undefined" : void 0;
  if (typeof value !== "object") return describe2(value);
  const tag = tagOf(value);
  if (BOXES.has(tag)) return lossOf(value.valueOf(), isElement);
  if (tag !== "Object" && tag !== "Array") return describe2(value);
  const isEnumerable = (key) => Object.prototype.propertyIsEnumerable.call(value, key);
  if (Object.getOwnPropertySymbols(value).some(isEnumerable)) return "an object with a symbol as a key";
  if (Array.isArray(value)) {
    return Object.keys(value).length > value.length ? "an array with named properties" : void 0;
  }
  const prototype = Object.getPrototypeOf(value);
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0;
  return isPlain || Object.keys(value).length > 0 ? void 0 : "an instance without public fields or toJSON";
}

// core/client/package/transaction.ts
function publicTransaction(tx, namespace, log, signal) {
  const translating = (call) => {
    try {
      call();
    } catch (error) {
      throw publicError(error, signal);
    }
  };
  return {
    async get(key, given) {
      const { name, full } = namespace.key(key);
      checkedOptions("tx.get", given, log);
      const found = await tx.get(full).catch((error) => Promise.reject(publicError(error, signal)));
      return found && new Entry(name, found);
    },
    put(key, value, given) {
      const { full } = namespace.key(key);
      const options = checkedOptions("tx.put", given, log);
      checkNoTicket(full);
      translating(() => tx.put(full, encodeValue(value), options));
    },
    delete(key, given) {
      const { full } = namespace.key(key);
      checkedOptions("tx.delete", given, log);
      translating(() => tx.delete(full));
    }
  };
}

// core/client/package/kv.ts
var IDLE_MS = 1e3;
var CLOSE_GRACE_MS = 1e3;
var ConnectedKv = class {
  #client;
  /**
   * The number of calls in flight, lists, watches, locks and sessions. While it is above 0, `#client` is defined unless `close`
   * has dropped it.
   */
  #uses = 0;
  #cancelIdle = () => {
  };
  #closing = new AbortController();
  #closed;
  /** The pending cleanups of sessions, locks and waiters, which may still have a key or ticket on the servers. */
  #cleanups = /* @__PURE__ */ new Set();
  // These are private fields so that `console.log(kv)` shows none of them.
  #open;
  #namespace;
  #ports;
  constructor(open, prefix, ports) {
    this.#open = open;
    this.#namespace = new Namespace(prefix);
    this.#ports = ports;
  }
  async get(key, given) {
    const { name, full } = this.#namespace.key(key);
    const options = this.#options("get", given);
    const found = await this.#call(options, (client) => client.get(full, options));
    return found && new Entry(name, found);
  }
  async getMany(keys, given) {
    if (!Array.isArray(keys)) throw invalid4(`getMany takes an array of keys, not ${describe2(keys)}`);
    const all = Array.from(keys, (key) => this.#namespace.key(key));
    const options = this.#options("getMany", given);
    const found = await this.#call(options, (client) => client.getMany(all.map(({ full }) => full), options));
    return found.map((each, i) => each && new Entry(all[i].name, each));
  }
  put(key, value, given) {
    return this.#put(void 0, key, value, given);
  }
  async #put(session, key, value, given) {
    const { name, full } = this.#namespace.key(key);
    const options = withCondition(this.#options(session === void 0 ? "put" : "session.put", given));
    checkNoTicket(full);
    const encoded2 = encodeValue(value);
    return await this.#write(name, full, options, (client) => (session ?? client).put(full, encoded2, options));
  }
  async delete(key, given) {
    const { name, full } = this.#namespace.key(key);
    const options = withCondition(this.#options("delete", given));
    return await this.#write(name, full, options, (client) => client.delete(full, options));
  }
  async add(key, by = 1, given) {
    const { full } = this.#namespace.key(key);
    const options = this.#options("add", given);
    if (typeof by !== "number") throw invalid4(`the amount to add must be an integer, not ${describe2(by)}`);
    return (await this.#call(options, (client) => client.add(full, by, options))).sum;
  }
  async ttl(key, given) {
    const { full } = this.#namespace.key(key);
    const options = this.#options("ttl", given);
    if (full.length === 0) throw invalid4("the key is empty: a key has at least 1 byte");
    const info = await this.#call(options, (client) => client.databases.describe(client.db, full, options));
    return info && (info.ttlMs ?? Infinity);
  }
  async expire(key, ttlMs, given) {
    if (typeof ttlMs !== "number") throw invalid4(`ttlMs must be a number, not ${describe2(ttlMs)}`);
    return await this.#setTtl(key, ttlMs, this.#options("expire", given));
  }
  async persist(key, given) {
    return await this.#setTtl(key, void 0, this.#options("persist", given));
  }
  #setTtl(key, ttlMs, options) {
    const { name, full } = this.#namespace.key(key);
    checkNoTicket(full);
    return this.#write(name, full, options, async (client) => {
      const result = await client.expire(full, ttlMs, withCondition(options));
      if (result.outcome === "updated" || result.present !== void 0) return result;
      const found = result.version > 0 ? await client.databases.describe(client.db, full, options) : void 0;
      return {
        ...result,
        outcome: "condition-failed",
        version: found?.type === "string" ? result.version : 0
      };
    });
  }
  async transact(work, given) {
    if (typeof work !== "function") throw invalid4(`transact takes a function, not ${describe2(work)}`);
    const options = this.#options("transact", given);
    return await this.#call(options, (client) => client.transact((tx) => work(publicTransaction(tx, this.#namespace, this.#ports.log, options.signal)), options));
  }
  list(prefix, given) {
    const checked = deferErrors(() => {
      const { after, ...options } = this.#options("list", given);
      const start = after === void 0 ? {} : { after: this.#full(after, "the option after") };
      return {
        full: this.#full(prefix, "the prefix"),
        options: {
          ...options,
          ...start
        }
      };
    });
    return this.#list(checked);
  }
  async *#list(checked) {
    const { full, options } = checked();
    const { client, end: end2 } = this.#use(options.signal);
    const unsubscribe = onAbort(options.signal, end2);
    try {
      for await (const entry of client.list(full, options)) {
        yield new Entry(this.#namespace.nameOf(entry.key), entry);
      }
    } catch (error) {
      throw publicError(error, options.signal);
    } finally {
      unsubscribe();
      end2();
    }
  }
  async count(prefix, given) {
    const full = this.#full(prefix, "the prefix");
    const options = this.#options("count", given);
    return await this.#call(options, (client) => client.count(full, options));
  }
  async deleteAll(prefix, given) {
    const full = this.#full(prefix, "the prefix");
    const options = this.#options("deleteAll", given);
    return await this.#call(options, (client) => client.deleteAll(full, options));
  }
  watch(what, given) {
    return this.#follow(() => {
      const target = this.#watched(what);
      const { signal } = this.#options("watch", given);
      const open = (client, signal2) => mapped(client.watch(target, { signal: signal2 }), (change) => changeOf(change, this.#namespace));
      return {
        open,
        signal
      };
    });
  }
  resumeWatch(what, cursor2, given) {
    return this.#follow(() => {
      const target = this.#watched(what);
      const text = checkedText(cursor2 ?? "", "the cursor");
      const open = (client, signal) => mapped(client.resumeWatch(target, text, { signal }), (event) => event.type === "reset" || event.type === "cursor" ? event : changeOf(event, this.#namespace));
      return {
        open,
        signal: this.#options("resumeWatch", given).signal
      };
    });
  }
  #watched(what) {
    const isPrefix = tagOf(what) === "Object" && "prefix" in what;
    if (!isPrefix) return this.#namespace.key(what).full;
    const { prefix, ...others } = what;
    this.#options("the argument { prefix }", others);
    return { prefix: this.#full(prefix, "the prefix") };
  }
  /** Checks the arguments of a watch now, by `check`, and returns its events. The watch starts at the first `next`. */
  #follow(check) {
    const stop = new AbortController();
    const events = this.#events(deferErrors(check), stop);
    const finish = events.return.bind(events);
    events.return = (value) => {
      stop.abort();
      return finish(value);
    };
    return events;
  }
  async *#events(checked, stop) {
    const { open, signal } = checked();
    const { client, end: end2 } = this.#use();
    onAbort(stop.signal, end2);
    const unsubscribe = onAbort(signal, () => stop.abort());
    try {
      for await (const event of open(client, stop.signal)) yield event;
    } catch (error) {
      throw publicError(error);
    } finally {
      unsubscribe();
      end2();
    }
  }
  async elect(name, value, given) {
    const full = this.#electionKey(name);
    const options = {
      ...this.#options("elect", given),
      value: bytesOf(encodeValue(value))
    };
    const { token, lost, release } = await this.#lock(full, options);
    return {
      token,
      lost,
      resign: release,
      [Symbol.asyncDispose]: release
    };
  }
  async leader(name, given) {
    const full = this.#electionKey(name);
    const options = this.#options("leader", given);
    const leader = await this.#call(options, (client) => leaderOf(client, full, options));
    return leader && publicLeader(leader);
  }
  watchLeader(name, given) {
    return this.#follow(() => {
      const full = this.#electionKey(name);
      const open = (client, signal) => mapped(leadersOf(client, full, { signal }), (leader) => leader && publicLeader(leader));
      return {
        open,
        signal: this.#options("watchLeader", given).signal
      };
    });
  }
  #electionKey(name) {
    return this.#namespace.prefix + checkedText(name, "the name of an election");
  }
  async lock(name, given) {
    const full = this.#namespace.prefix + checkedText(name, "the name of a lock");
    return await this.#lock(full, this.#options("lock", given));
  }
  async #lock(full, options) {
    const { client, end: end2 } = this.#use(options.signal);
    const scope = new Scope(this.#closing.signal, options.signal);
    try {
      const onBackgroundWork = (work) => this.#keepOpenFor(work);
      const lock = await client.lock(full, {
        ...options,
        signal: scope.signal,
        onBackgroundWork
      });
      onAbort(lock.lost, end2);
      const release = async () => {
        await this.#keepOpenFor(lock.release());
        end2();
      };
      return {
        token: lock.token,
        lost: lock.lost,
        release,
        [Symbol.asyncDispose]: release
      };
    } catch (error) {
      end2();
      throw publicError(error, options.signal);
    } finally {
      scope.close();
    }
  }
  async session(given) {
    const options = this.#options("session", given);
    return await this.#call(options, async (client) => {
      const session = await client.session(options);
      const end2 = this.#retain();
      onAbort(session.lost, end2);
      const close = async () => {
        await this.#keepOpenFor(session.close());
        end2();
      };
      const put = (key, value, given2) => this.#put(session, key, value, given2);
      return {
        put,
        lost: session.lost,
        close,
        [Symbol.asyncDispose]: close
      };
    });
  }
  close() {
    return this.#closed ??= this.#close();
  }
  [Symbol.asyncDispose]() {
    return this.close();
  }
  async #close() {
    this.#closing.abort(closedError());
    if (this.#cleanups.size > 0) {
      const grace = Promise.withResolvers();
      const cancel = this.#ports.clock.after(CLOSE_GRACE_MS, grace.resolve);
      await Promise.race([Promise.all(this.#cleanups), grace.promise]);
      cancel();
    }
    this.#drop();
  }
  #options(method, given) {
    return checkedOptions(method, given, this.#ports.log);
  }
  #full(key, what) {
    return this.#namespace.full(checkedKey(key, what));
  }
  async #call({ signal }, work) {
    const { client, end: end2 } = this.#use(signal);
    try {
      return await work(client);
    } catch (error) {
      throw publicError(error, signal);
    } finally {
      end2();
    }
  }
  #write(name, full, options, write) {
    return this.#call(options, async (client) => {
      const startMs = this.#ports.clock.monotonicMs();
      const { outcome, version, present } = await write(client);
      if (outcome !== "condition-failed") return {
        ok: true,
        version
      };
      const elapsedMs = this.#ports.clock.monotonicMs() - startMs;
      const rest = options.timeoutMs === void 0 ? {} : { timeoutMs: Math.max(1, options.timeoutMs - elapsedMs) };
      const signal = options.signal === void 0 ? {} : { signal: options.signal };
      const current = present ?? (version > 0 ? await client.get(full, {
        ...rest,
        ...signal
      }) : void 0);
      return current === void 0 ? { ok: false } : {
        ok: false,
        current: new Entry(name, current)
      };
    });
  }
  #use(signal) {
    if (this.#closing.signal.aborted) throw new KvError2("closed", "not done", "this client was closed");
    if (signal?.aborted) throw publicError(abortedError(signal), signal);
    try {
      return {
        client: this.#client ??= this.#open(),
        end: this.#retain()
      };
    } catch (error) {
      throw publicError(error);
    }
  }
  #retain() {
    if (this.#uses++ === 0) this.#cancelIdle();
    let isEnded = false;
    return () => {
      if (isEnded) return;
      isEnded = true;
      if (--this.#uses > 0 || this.#client === void 0 || this.#closing.signal.aborted) return;
      this.#cancelIdle = this.#ports.clock.after(IDLE_MS, () => this.#drop());
    };
  }
  /** Keeps the internal client open until `work` resolves. `work` must never reject. */
  async #keepOpenFor(work) {
    const end2 = this.#retain();
    this.#cleanups.add(work);
    await work;
    this.#cleanups.delete(work);
    end2();
  }
  #drop() {
    this.#cancelIdle();
    this.#client?.close();
    this.#client = void 0;
  }
};
async function* mapped(items, convert) {
  for await (const item of items) yield convert(item);
}
function withCondition(options) {
  if (options.ifVersion !== 0) return options;
  const { ifVersion: _, ...others } = options;
  return {
    ...others,
    ifAbsent: true
  };
}
function deferErrors(check) {
  try {
    const result = check();
    return () => result;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

// core/client/package.ts
function connect2(addresses, options) {
  const checked = checkedOptions("connect", options, stderrLog("warn", "kv"));
  const { prefix = "", user, password, token, ...others } = checked;
  const named = addressList(addresses);
  const ports = {
    clock: systemClock,
    log: stderrLog(others.logLevel ?? "warn", "kv")
  };
  const open = () => connect(named, {
    ...others,
    login: {
      user,
      password,
      token
    }
  });
  return new ConnectedKv(open, checkedText(prefix, "the option prefix"), ports);
}
function addressList(addresses) {
  if (addresses === void 0 || addresses === null) return void 0;
  const all = Array.isArray(addresses) ? addresses : [addresses];
  for (const each of all) {
    if (typeof each === "string") continue;
    const hint = typeof each === "object" ? ". Options are the second argument" : "";
    throw invalid4(`an address must be a string such as "10.0.0.1:9666", not ${describe2(each)}${hint}`);
  }
  return all.join(",");
}
if (lendsRequire) delete globalThis.require;
0 && (module.exports = { KvError, connect });
