/** Invariants 16 and 17: what the committed grants and outboxes of all slots must look like. */

import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { KeyLayout } from "../../../core/platform/limits.ts";
import { type GrantScope, NameMap, overlapping } from "../../../core/txn/delegation/names.ts";
import { Grant } from "../../../proto/gen/kv/v1/txn.ts";

/** Reads the rows themselves, not what the transaction layer remembers of them. */
export class Delegations {
  /** By slot: the commit LSN at which its grants were last checked. */
  readonly #checkedLsns: number[] = [];

  constructor(private readonly layout: KeyLayout) {}

  /** Invariant 16, for the slots that this node serves and that have changed. Returns the violations. */
  sharedKeys(node: DataNode): string[] {
    const found: string[] = [];
    for (let slot = 0; slot < this.layout.msn; slot++) {
      const view = node.replica(slot);
      if (view?.owner === undefined || view.log.committedLsn === this.#checkedLsns[slot]) continue;
      if (!view.owner.hasLease) continue;
      this.#checkedLsns[slot] = view.log.committedLsn;
      const holders = new NameMap<string>();
      for (const [name, holder] of grantsOf(node, slot) ?? []) {
        const other = overlapping(holders, name, this.layout).map((each) => holders.get(each)).find((each) =>
          each !== holder
        );
        if (other !== undefined) {
          found.push(`slot ${slot}: slots ${other} and ${holder} both hold ${name.slice(1)}`);
        }
        holders.set(name, holder);
      }
    }
    return found;
  }

  /** Invariant 17: the grants, outbox rows and staged rows that these nodes' slots still have. */
  leftovers(nodes: readonly DataNode[]): string[] {
    return nodes.flatMap((node) =>
      Array.from({ length: this.layout.msn }, (_, slot) => slot).flatMap((slot) => {
        const grants = node.replica(slot)?.owner === undefined ? undefined : grantsOf(node, slot);
        if (grants === undefined) return [];
        const rows = node.storage.rowCount(slot, Space.Outbox);
        const staged = node.storage.rowCount(slot, Space.Staged);
        return [
          ...grants.map(([name, holder]) => `slot ${slot} has granted ${name.slice(1)} to slot ${holder}`),
          ...rows > 0 ? [`slot ${slot} has ${rows} outbox rows`] : [],
          ...staged > 0 ? [`slot ${slot} has ${staged} staged rows`] : [],
        ];
      })
    );
  }
}

/** Undefined if the replica cannot be read now. */
function grantsOf({ storage }: DataNode, slot: number): [GrantScope, holder: string][] | undefined {
  try {
    return [...storage.scans.rowKeys(slot, Space.Grants)].flatMap((holder) =>
      Grant.decode(storage.readRow(slot, Space.Grants, holder)!.value).names.map((
        name,
      ): [GrantScope, string] => [readBinary(name), holder])
    );
  } catch (error) {
    if (error instanceof KvError) return undefined;
    throw error;
  }
}
