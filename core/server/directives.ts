/**
 * The rule for when a machine's file overrides what the cluster has stored. It holds for `user` lines, the password and
 * `maxmemory` alike. Only a standalone server is exempt: as Redis does, it applies its whole file at each start.
 */

/** One setting in a machine's file. */
export interface Directive {
  /** Whether the machine knows what its file said at its last start. One with an empty disk does not. */
  readonly hasRecord: boolean;
  /** Whether the file said something else at the machine's last start. */
  readonly isEdited: boolean;
  /** Whether the cluster has had the file's value before, so that its present value is the newer of the two. */
  readonly isSpent: boolean;
  /**
   * Whether the cluster's setting was changed after the file was edited, and before this start could apply the edit.
   */
  readonly isOvertaken: boolean;
  /** Whether the cluster has this setting, or may have had it. */
  readonly wasEverSet: boolean;
}

/**
 * Whether a directive in a machine's file replaces the cluster's stored setting. An edit takes effect once, however
 * many machines start with it, and never after a later change. A machine that does not know what its file said at its
 * last start may have an old file, so it only sets what has never been set.
 */
export function overridesCluster(
  { hasRecord, isEdited, isSpent, isOvertaken, wasEverSet }: Directive,
): boolean {
  return hasRecord ? isEdited && !isSpent && !isOvertaken : !wasEverSet;
}

/** Whether a file was last written before the cluster's change. Both are Unix times, and either may be unknown. */
export function isOlder(editedAtMs: number | undefined, changedAtMs: number | undefined): boolean {
  return editedAtMs !== undefined && changedAtMs !== undefined && editedAtMs < changedAtMs;
}
