/** What benchmarks share in printing their results. */

import { availableParallelism, cpus, loadavg } from "node:os";

/** With three significant digits. */
export function rounded(value: number): string {
  return value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

/** With two significant digits, or empty if a figure is missing. */
export function ratio(ours: number | undefined, theirs: number | undefined): string {
  if (ours === undefined || theirs === undefined) return "";
  return (ours / theirs).toLocaleString("en-US", {
    minimumSignificantDigits: 2,
    maximumSignificantDigits: 2,
  });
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
