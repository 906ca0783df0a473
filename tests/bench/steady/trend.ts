/** Whether a series of samples levels off. */

const GROWTH_MAX = 1.1;

/**
 * The peak of each third. The first third is for filling up. Peaks are compared, since garbage collection and
 * compaction make a sawtooth.
 */
export function trendOf(samples: readonly number[]): { peaks: number[]; isLevel: boolean } {
  const thirds = Map.groupBy(samples, (_, i) => Math.floor(3 * i / samples.length));
  const peaks = [...thirds.values()].map((third) => Math.max(...third));
  return { peaks, isLevel: peaks.length === 3 && peaks[2]! <= GROWTH_MAX * peaks[1]! };
}
