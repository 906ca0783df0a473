/** Numbers, sizes and times as the page writes them. */

/** With at most three significant digits. @param {number} value */
function short(value) {
  return String(Number(value.toPrecision(3)));
}

/** @param {number} value */
export function integer(value) {
  return Math.round(value).toLocaleString("en");
}

/** `0.4`, `950`, `12.5k`. @param {number} value */
export function compact(value) {
  return value >= 999_500
    ? `${short(value / 1e6)}M`
    : value >= 999.5
    ? `${short(value / 1e3)}k`
    : short(value);
}

/** @param {number} number @param {string} what @param {string} [plural] */
export function count(number, what, plural = `${what}s`) {
  return `${integer(number)} ${number === 1 ? what : plural}`;
}

const MEMBERS = new Map([["hash", ["field"]], ["list", ["element"]], ["stream", ["entry", "entries"]]]);

/** `3 fields`. @param {string} type @param {number} number */
export function memberCount(type, number) {
  const [one = "member", many] = MEMBERS.get(type) ?? [];
  return count(number, one, many);
}

const TYPE_NAMES = new Map([["ReJSON-RL", "json"], ["MBbloom--", "bloom"]]);

/** The label of a type, from the reply to TYPE. @param {string} type */
export function typeName(type) {
  return TYPE_NAMES.get(type) ?? type;
}

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes * 1.0005)) / 3));
  return `${short(bytes / 1000 ** power)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/** @param {number} ms */
export function latency(ms) {
  return ms >= 1000
    ? `${short(ms / 1000)} s`
    : ms >= 1 || ms === 0
    ? `${short(ms)} ms`
    : `${short(ms * 1000)} µs`;
}

/** In its two largest units: `42 s`, `3 min 5 s`, `2 d 4 h`. @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = Math.floor(ms / 1000);
  const parts = [seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60].map(Math.floor);
  const first = parts.findIndex((part) => part > 0);
  return parts.flatMap((part, i) =>
    part > 0 && i <= first + 1 ? [`${part} ${["d", "h", "min", "s"][i]}`] : []
  ).join(" ");
}

/** The time of day in the browser's zone. @param {number} atMs */
export function clock(atMs) {
  return new Date(atMs).toTimeString().slice(0, 8);
}

/** `Mar 1, 14:02:07`, in the browser's zone. @param {number} atMs */
export function dayAndClock(atMs) {
  return `${new Date(atMs).toLocaleDateString("en", { month: "short", day: "numeric" })}, ${clock(atMs)}`;
}
