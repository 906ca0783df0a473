/** What benchmarks share in reading their flags and printing their results. */

import { availableParallelism, cpus, loadavg } from "node:os";

/** The value of a flag that must be a positive integer. */
export function countFlag(name: string, text: unknown, otherwise: number, max = Infinity): number {
  const count = Number(text ?? otherwise);
  if (Number.isSafeInteger(count) && count > 0 && count <= max) return count;
  throw new Error(`--${name} ${text}: give a positive integer${max === Infinity ? "" : ` up to ${max}`}`);
}

/** The value of a flag that must be a positive number. */
export function secondsFlag(name: string, text: unknown, otherwise: number): number {
  const seconds = Number(text ?? otherwise);
  if (Number.isFinite(seconds) && seconds > 0) return seconds;
  throw new Error(`--${name} ${text}: give a positive number`);
}

/** The names that a flag lists, with commas between them. Without the flag, all known ones. */
export function listFlag(name: string, text: unknown, known: readonly string[]): readonly string[] {
  const chosen = text === undefined ? known : String(text).split(",");
  const unknown = chosen.filter((each) => !known.includes(each));
  if (unknown.length > 0) throw new Error(`--${name} ${unknown}: there are ${known.join(", ")}`);
  return chosen;
}

/** With three significant digits. */
export function rounded(value: number): string {
  return value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

/** The columns after the first `textColumns` are aligned to the right. */
export function markdownTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  textColumns = 1,
): string {
  const widths = head.map((_, i) => Math.max(4, ...[head, ...rows].map((row) => row[i]!.length)));
  const line = (cells: readonly string[]) =>
    `| ${
      cells.map((cell, i) => i < textColumns ? cell.padEnd(widths[i]!) : cell.padStart(widths[i]!)).join(
        " | ",
      )
    } |`;
  const rule = widths.map((width, i) => (i < textColumns ? "" : ":").padStart(width, "-"));
  return [head, rule, ...rows].map(line).join("\n");
}

/** The CPU, and how busy it has been. */
export function hardware(): string {
  return `${availableParallelism()} cores of ${cpus()[0]?.model.trim()}, load average ${
    loadavg()[1]!.toFixed(1)
  }`;
}
