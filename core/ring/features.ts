/**
 * Ring levels, which make a rolling upgrade possible. A change to messages, files or the ring that the previous release
 * would misread gets a predicate here, and is used only once the ring has reached its level.
 */

/** The level of the previous release, and the lowest at which servers run. `old_levels.ts` raises a stored ring below it. */
export const OLDEST_LEVEL = 9;
/** The highest ring level that this version supports. */
export const LEVEL = 10;
/** The level that a cluster reaches by itself, once all its nodes support it. */
export const AUTOMATIC_LEVEL = 10;

/** Whether an owner may confirm reads by brief heartbeats. A follower of 0.9 would take one for a whole heartbeat. */
export function hasBriefHeartbeats({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether the ring may have `peakNodes`. An older owner would go on acknowledging writes on one disk. */
export function countsNodes({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether the ring may say that the copy of a followed Redis is partial, and which servers the cluster has followed. */
export function recordsFollowing({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/**
 * Whether every server logs in to the others and to ZooKeeper with the secret that they share. Separate processes of
 * 0.9 show no token, and no server of 0.9 logs in to the operator's ZooKeeper.
 */
export function allServersLogIn({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether the ring may name the directory that has the archive. A server of 0.9 would refuse the field. */
export function namesArchiveDirectory({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether owners keep the place of a closed connection's writes. One of 0.9 would refuse the request. */
export function hasPlaceholders({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether native operations and lists may name a database. A server of 0.9 would use database 0. */
export function hasNativeDatabases({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether a client may open a session. A server of 0.9 would delete an expired session's row, and leave its keys. */
export function hasSessions({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether the FILTER of a new search index follows Redis. A server of 0.9 could not read such a definition. */
export function hasStrictFilters({ level }: { readonly level: number }): boolean {
  return level >= 10;
}

/** Whether the native client may list in reverse, set or keep a TTL, resume a watch, and run `kv call`. A server of 0.9 would list forwards. */
export function hasCoordination({ level }: { readonly level: number }): boolean {
  return level >= 10;
}
