/** The entry point of the npm package. `package.d.ts` declares and documents it, and ships with it. */

import { connect as connectClient } from "./connect.ts";
import type { ConnectOptions, Kv } from "./package.d.ts";
import { describe, invalid } from "./package/errors.ts";
import { checkedText } from "./package/keys.ts";
import { ConnectedKv } from "./package/kv.ts";
import { checkedOptions } from "./package/options.ts";
import { stderrLog, systemClock } from "../platform/system.ts";

export { KvError } from "./package/errors.ts";

/** Creates a client, which connects at its first call. `package.d.ts` documents the arguments. */
export function connect(addresses?: string | readonly string[], options?: ConnectOptions): Kv {
  const checked = checkedOptions("connect", options, stderrLog("warn", "kv"));
  const { prefix = "", user, password, token, ...others } = checked;
  const named = addressList(addresses);
  const ports = { clock: systemClock, log: stderrLog(others.logLevel ?? "warn", "kv") };
  const open = () => connectClient(named, { ...others, login: { user, password, token } });
  return new ConnectedKv(open, checkedText(prefix, "the option prefix"), ports);
}

function addressList(addresses: unknown): string | undefined {
  if (addresses === undefined || addresses === null) return undefined;
  const all: unknown[] = Array.isArray(addresses) ? addresses : [addresses];
  for (const each of all) {
    if (typeof each === "string") continue;
    const hint = typeof each === "object" ? ". Options are the second argument" : "";
    throw invalid(`an address must be a string such as "10.0.0.1:9666", not ${describe(each)}${hint}`);
  }
  return all.join(",");
}
