/** The releases of kv. Tests and pages name a release by its version, and only this table has its commit. */

export const COMMITS = {
  "0.1": "0fc5017",
  "0.2": "5211838",
  "0.3": "a188a6f",
  "0.4": "218f556b",
  "0.5": "c75d28e5",
  "0.6": "4ac975fb",
  "0.7": "d014fc13",
  "0.8": "6870f8dd",
  "0.9": "332aab7c",
} as const;

export type Release = keyof typeof COMMITS;

/** All releases, oldest first. */
const RELEASES = Object.keys(COMMITS) as Release[];

export const LAST_RELEASE = RELEASES.at(-1)!;

/** The release `first` and all later ones, oldest first. */
export function releasesFrom(first: Release): Release[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}
