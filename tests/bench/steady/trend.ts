/** Whether a series of samples levels off. */

const GROWTH_MAX = 1.1;

export interface Trend {
  /** The mean of each third of the samples. */
  readonly means: readonly number[];
  /** The highest sample of each third. */
  readonly peaks: readonly number[];
  readonly isLevel: boolean;
}

/**
 * Compares the last third of the samples with the earlier ones. The first third is for filling up.
 *
 * Disk usage is the sum of two sawtooths, those of the log and of compaction. Its peak is high only in a third in which
 * both peak together, so a new peak is compared with all earlier ones. The mean finds a leak below an early peak.
 */
export function trendOf(samples: readonly number[]): Trend {
  const thirds = [...Map.groupBy(samples, (_, i) => Math.floor(3 * i / samples.length)).values()];
  const means = thirds.map((third) => third.reduce((a, b) => a + b) / third.length);
  const peaks = thirds.map((third) => Math.max(...third));
  if (thirds.length < 3) return { means, peaks, isLevel: false };
  const meanHasGrown = means[2]! > GROWTH_MAX * means[1]!;
  const peakHasGrown = peaks[2]! > GROWTH_MAX * Math.max(peaks[0]!, peaks[1]!);
  return { means, peaks, isLevel: !meanHasGrown && !peakHasGrown };
}
