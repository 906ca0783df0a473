/** What replication knows of a node's search indexes, so that a planned hand-over does not stop searches. */

export interface IndexBuilds {
  /** Whether the node is still building its indexes after its start. */
  readonly isStarting: boolean;
  /** Notes whether the owner of these slots {@link isStarting}. */
  heardOwner(slots: readonly number[], isStarting: boolean): void;
  /**
   * Returns the slots that this node should not get yet: those whose indexes it is building, and those with which it is
   * not in sync, since it may not know their indexes yet.
   */
  unreadyAmong(slots: readonly number[]): number[];
  /** Whether this node has any index of the slot that answers searches. */
  servesSearches(slot: number): boolean;
}
