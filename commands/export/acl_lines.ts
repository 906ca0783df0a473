/** Reads the lines of ACL LIST. */

import { Acl, lineOf } from "../../core/acl/rules.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** The lines of ACL LIST, by the names of their users. */
export type Listed = ReadonlyMap<string, string>;

const rulesOf = (line: string) => line.split(" ").slice(2);

export function isOn(line: string): boolean {
  return rulesOf(line).includes("on");
}

export function isOpen(line: string): boolean {
  return rulesOf(line).includes("nopass");
}

/** Returns the hashes in a line. That of a token is among them. */
export function passwordsIn(line: string): string[] {
  return rulesOf(line).filter((rule) => rule[0] === "#").map((rule) => rule.slice(1));
}

export function passwordsOnlyIn(line: string, user: User): string[] {
  const { passwords } = new Acl(user);
  return passwordsIn(line).filter((hash) => !passwords.has(hash));
}

/** Whether the line equals the user's, apart from the order of passwords. */
export function isShownAs(user: User, line: string): boolean {
  const sorted = (line: string) => passwordsIn(line).sort().join();
  return hasRulesOf(user, line) && sorted(line) === sorted(lineOf(user));
}

/** Whether the line equals the user's, apart from the passwords. */
export function hasRulesOf(user: User, line: string): boolean {
  return otherRules(line) === otherRules(lineOf(user));
}

/** The rules of a line without its passwords, and without a flag that has no effect. */
function otherRules(line: string): string {
  return rulesOf(line).filter((rule) => rule[0] !== "#" && !/^(skip-)?sanitize-payload$/.test(rule)).join(
    " ",
  );
}
