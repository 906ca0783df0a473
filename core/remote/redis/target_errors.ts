/** What an export says when its target refuses a command, or lacks one. */

import { RedisError } from "./error.ts";
import type { Feature } from "../../bulk/outbound/target.ts";
import { KvError } from "../../platform/errors.ts";

/** The kinds of error replies that are transient, so that another attempt may succeed. */
export const OUTAGES = /^(TRYAGAIN|UNKNOWN|LOADING|BUSY|MOVED|ASK|CLUSTERDOWN|NOREPLICAS)$/;

const MODULE_ADVICE = "The key's type needs Redis 8, or a Redis with the module for it";

/** For each feature, the first command that a copy sends for it, and the advice for a target without that. */
export const FEATURES: Readonly<Record<Feature, { readonly command: string; readonly advice: string }>> = {
  "field TTLs": { command: "HPEXPIREAT", advice: "TTLs on hash fields need Redis 7.4 or Valkey 9" },
  "functions": {
    command: "FUNCTION",
    advice: "Functions need Redis 7.0: upgrade the target, or delete the library here",
  },
  "ReJSON-RL": { command: "JSON.SET", advice: MODULE_ADVICE },
  "MBbloom--": { command: "BF.LOADCHUNK", advice: MODULE_ADVICE },
};

/** The error for a target that cannot take some of the data. The attempt that throws it has written nothing. */
export class UnfitTarget extends KvError {
  override name = "UnfitTarget";
  constructor(problem: string) {
    super("invalid", problem);
  }
}

/** Prefixes an error of Redis with what it concerns. The code is `unavailable` only if another attempt may succeed. */
export function named(what: string, cause: Error): Error {
  if (!(cause instanceof RedisError)) return cause;
  const unknown = /unknown command.*/i.exec(cause.message)?.[0].toUpperCase();
  const lacked = Object.values(FEATURES).find(({ command }) => unknown?.includes(command));
  const message = `${what}: ${cause.message}${lacked === undefined ? "" : `. ${lacked.advice}`}`;
  return new KvError(OUTAGES.test(cause.kind) ? "unavailable" : "refused", message, {}, { cause });
}
