/**
 * The rule of `ACL SETUSER` by which a final export copies a whole user to another kv. Redis' rules can express neither
 * a token nor the prefixes of `kv user allow`.
 */

import { User } from "../../proto/gen/kv/v1/ring.ts";

const PREFIX = "kv-user=";

export function wholeUserRule(user: User): string {
  return PREFIX + User.encode(user).finish().toBase64();
}

/** Returns the user that these rules stand for, or undefined unless they are one well-formed rule of that kind. */
export function wholeUserIn(rules: readonly string[]): User | undefined {
  if (rules.length !== 1 || !rules[0]!.startsWith(PREFIX)) return undefined;
  try {
    return User.decode(Uint8Array.fromBase64(rules[0]!.slice(PREFIX.length)));
  } catch {
    return undefined;
  }
}
