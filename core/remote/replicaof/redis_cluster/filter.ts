/** Keeps the commands of one master of a Redis Cluster away from all that the other masters have. */

import type { CommandFilter } from "../command_log.ts";
import { translateModuleCommand } from "../module_commands.ts";
import { keysOfCall } from "../../../keyspace/redis/unit.ts";

/** The commands that change keys without naming them. In kv they would reach the keys of all masters. */
const SWEEPING = new Set(["flushall", "flushdb", "swapdb", "sflush", "trimslots"]);

/** Ends a link at a command that cannot be limited to the master's hash slots. A new snapshot has its effect. */
export class NeedsSnapshot extends Error {
  constructor(command: string) {
    super(`the master has run ${command.toUpperCase()}, so its hash slots are copied anew`);
  }
}

export interface ShardRules {
  /** Whether the key is in the master's hash slots. */
  hasKey(key: string): boolean;
  /** Whether kv takes the definitions of search indexes from this master. */
  readonly definesIndexes: boolean;
  /** Called for each command on function libraries or search indexes, before it commits. */
  onDefinition(): void;
}

/** Returns the filter for a master's stream. It throws {@link NeedsSnapshot}. */
export function shardFilter({ hasKey, definesIndexes, onDefinition }: ShardRules): CommandFilter {
  return (args) => {
    const name = args[0]!.toLowerCase();
    if (SWEEPING.has(name)) throw new NeedsSnapshot(name);
    if (name === "cluster") {
      // SYNCSLOTS tells replicas how far an atomic slot migration is. Valkey's FLUSHSLOT deletes keys.
      if (args[1]?.toLowerCase() === "syncslots") return [];
      throw new NeedsSnapshot(args.slice(0, 2).join(" "));
    }
    if (name === "function") {
      onDefinition();
      return [];
    }
    const onIndex = /^_?ft\./.test(name) ? translateModuleCommand(name, args, 0) : undefined;
    if (onIndex !== undefined) {
      onDefinition();
      if (!definesIndexes) return [];
      // kv keeps an index that this master has lost by a flush, as long as others have it.
      return onIndex.call?.[0] === "ft.create" ? [["ft.dropindex", args[1] ?? ""], args] : [args];
    }
    const call = name === "restore-asking" ? args.with(0, "restore") : args;
    const keys = keysOfCall(call);
    if (keys.every(hasKey)) return [call];
    if (keys.some(hasKey)) throw new NeedsSnapshot(name);
    // The hash slot is on its way to this master. If it arrives, the next snapshot brings its keys.
    return [];
  };
}
