/** The one form in which a log says who has flushed data, or changed users, settings or members. */

import type { Actor, Log } from "./ports.ts";

/** The most characters that an audit line shows of a change or a user's name. The rest is cut off. */
const CHANGE_LENGTH_MAX = 1000;

/** The message of every line. */
export const AUDIT = "audit";
export const REDACTED = "(redacted)";

/**
 * Writes the audit line for a change that this actor has made.
 *
 * @param change the words that describe the change, as binary strings and without secrets
 * @param isCertain false if the change has failed, but may have taken effect
 */
export function logChange(
  log: Log,
  { user, client, via }: Actor,
  change: readonly string[],
  isCertain = true,
): void {
  const text = textOf(change.join(" "));
  log("info", AUDIT, {
    user: textOf(user),
    client,
    via,
    change: text,
    ...!isCertain && { outcome: "unknown" },
  });
}

/** An ACL rule without its password or hash. */
export function shownRule(rule: string): string {
  return /^[<>#!]/.test(rule) ? rule[0] + REDACTED : rule;
}

function textOf(binary: string): string {
  const bytes = Uint8Array.from(binary.slice(0, CHANGE_LENGTH_MAX), (character) => character.charCodeAt(0));
  return new TextDecoder().decode(bytes) + (binary.length > CHANGE_LENGTH_MAX ? "..." : "");
}
