/** `tls-auth-clients-user`: a client's certificate logs it in as the user that it names. */

import { logDenial } from "./log.ts";
import type { ClientSession } from "../session.ts";

/**
 * Logs a new session in as the first enabled user among the names. If there is none, the session stays as any other
 * new one, and ACL LOG says so. Never rejects.
 */
export async function loginByCertificate(session: ClientSession, names: readonly string[]): Promise<void> {
  try {
    for (const name of names) {
      const account = await session.server.accounts.assume?.(name);
      if (account !== undefined) return session.switchTo(account);
    }
    logDenial(session, { reason: "auth", object: "certificate" }, undefined, names[0]!);
  } catch {
    // The users are not known now. The client must not go on as the default user, so it connects again.
    session.link.kill();
  }
}
