/** Reads the message of a refusal. */

import type { KvError } from "./errors.ts";

/**
 * Returns the size limit in bytes that the message of a `too-large` error names, if any. It is for old servers, which
 * do not report their limits on keys and values otherwise.
 */
export function limitInOldRefusal({ code, message }: KvError): number | undefined {
  const limit = code === "too-large" ? /limit of (\d+)/.exec(message)?.[1] : undefined;
  return limit === undefined ? undefined : Number(limit);
}
