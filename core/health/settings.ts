/** Compares the servers' settings, for `kv config` and for the status. */

import type { ClusterView } from "./cluster_view.ts";
import type { ServerStatus } from "../client/api.ts";
import type { Address } from "../platform/ports.ts";
import type { ServerSettings } from "../../proto/gen/kv/v1/kv.ts";

/** For each setting, the servers that have each value. A server lists only the settings that it reads. */
export type Comparison = ReadonlyMap<string, ReadonlyMap<string, readonly Address[]>>;

export function compareSettings(byServer: ReadonlyMap<Address, ServerSettings>): Comparison {
  const comparison = new Map<string, Map<string, Address[]>>();
  for (const address of [...byServer.keys()].toSorted()) {
    for (const { name, value } of byServer.get(address)!.values) {
      const byValue = comparison.get(name) ?? new Map<string, Address[]>();
      comparison.set(name, byValue.set(value, [...byValue.get(value) ?? [], address]));
    }
  }
  return comparison;
}

/** Returns one server for each process. A node that shares its process with a master reports the settings of both. */
export function processesOf(servers: readonly ServerStatus[]): ServerStatus[] {
  const besideNodes = new Set(servers.map(({ reply }) => reply?.launch?.master));
  return servers.filter(({ address, reply }) => !besideNodes.has(reply?.address ?? address));
}

/**
 * A warning for each setting that must be the same on all servers, and is not. That is no problem for the verdict,
 * because it happens while the servers restart one by one to change the setting, or to upgrade.
 */
export function differentSettings({ servers }: ClusterView): string[] {
  const reported = processesOf(servers).flatMap(({ address, reply }) =>
    reply?.sharedSettings === undefined ? [] : [[address, reply.sharedSettings] as const]
  );
  return [...compareSettings(new Map(reported))].filter(([, byValue]) => byValue.size > 1).map(
    ([name, byValue]) => {
      const values = [...byValue].map(([value, addresses]) => `${value} at ${addresses.join(" and ")}`);
      return `Warning: the setting ${name} differs between the servers: ${values.join("; ")}. ` +
        "Give all the same value, unless an unfinished upgrade has changed the default. See kv config.";
    },
  );
}
