/**
 * Digests of the logins and rights that commands have taken away. The ring keeps them, so that a `user` line which
 * still grants one is recognized as outdated, whenever its file was written.
 */

import { Acl, lineOf } from "./rules.ts";
import { hashOfToken } from "../tls/certificates.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";

/** The number of hex digits of the hashes by which the ring remembers users' rules and revoked logins. */
export const DIGEST_DIGITS = 16;

/** The digest of the user's whole line, as `ACL LIST` shows it. */
export function lineDigestOf(user: User): string {
  return digestOfLine(lineOf(user));
}

export function digestOfLine(line: string): string {
  return hashOfToken(line).slice(0, DIGEST_DIGITS);
}

/** The digest of one way to log in as the user with this name: the hash of a password, or "nopass". */
export function digestOfLogin(name: string, login: string): string {
  return digestOfLine(`${login} ${name}`);
}

/** One digest for the user's whole line, and one for each way to log in as that user. */
export function digestsOf(user: User | undefined): string[] {
  if (user === undefined) return [];
  const logins = loginsOf(user).map((login) => digestOfLogin(user.name, login));
  return [lineDigestOf(user), ...logins];
}

function loginsOf(user: User): string[] {
  const { isOn, takesAnyPassword, passwords } = new Acl(user);
  if (!isOn) return [];
  // `nopass` does not open the default user, who then has the machines' requirepass.
  return takesAnyPassword && user.name !== DEFAULT_USER ? ["nopass"] : [...passwords];
}
