/** Looks at a file of Redis, or at the files in a directory. What cannot be read counts as absent. */

import { quietly } from "../../platform/errors.ts";

/** The size of a file, or of the files in a directory. */
export function bytesAt(path: string): number {
  return statsOf(path).reduce((sum, { size }) => sum + size, 0);
}

/** Returns the `stat` results of a file, or of the files in a directory. */
export function statsOf(path: string): Deno.FileInfo[] {
  const stats = [path, ...filesOf(path)].map((each) => quietly(() => Deno.statSync(each)));
  return stats.filter((each): each is Deno.FileInfo => each?.isFile === true);
}

export function filesOf(directory: string): string[] {
  const entries = quietly(() => [...Deno.readDirSync(directory)]) ?? [];
  return entries.map(({ name }) => `${directory}/${name}`).sort();
}
