/** `tls-auth-clients-user`: a client's certificate logs it in as the user that it names. */

import { logDenial } from "./log.ts";
import type { Account } from "../command.ts";
import type { ClientSession } from "../session.ts";

/**
 * Resolves with the account of the first enabled user among the names. If there is none, it resolves with undefined, and
 * ACL LOG says so. Rejects if the users are not known now.
 */
export async function accountByCertificate(
  session: ClientSession,
  names: readonly string[],
): Promise<Account | undefined> {
  for (const name of names) {
    const account = await session.server.accounts.assume?.(name);
    if (account !== undefined) return account;
  }
  logDenial(session, { reason: "auth", object: "certificate" }, undefined, names[0]!);
  return undefined;
}

/** Logs a new session in by its certificate. If that names no user, the session stays as any other new one. Never rejects. */
export async function loginByCertificate(session: ClientSession, names: readonly string[]): Promise<void> {
  try {
    const account = await accountByCertificate(session, names);
    if (account !== undefined) session.switchTo(account);
  } catch {
    // The users are not known now. The client must not go on as the default user, so it connects again.
    session.link.kill();
  }
}
