/** When the load has ended, the sessions that began during it move to the cluster's accounts. */

import { accountByCertificate } from "./acl/certificate_login.ts";
import { CertifiedAccount, type LoadingAccounts } from "./loading/accounts.ts";
import type { Accounts } from "./accounts.ts";
import type { Account } from "./command.ts";
import { resubscribing } from "./commands/subscriptions.ts";
import type { ClientSession } from "./session.ts";

/**
 * Moves a session that has connected while the server loaded its data over to the cluster: checks its login there, and
 * registers its name and subscriptions. Never rejects.
 */
export async function adopt(
  session: ClientSession,
  early: LoadingAccounts,
  cluster: Accounts,
): Promise<void> {
  const before = session.isAuthenticated ? session.account : undefined;
  try {
    if (cluster.trouble !== undefined) await cluster.ring();
    const account = await accountAtCluster(session, before, early, cluster);
    // The session is closed if it was told of a login or a subscription that no longer holds.
    const wasLoggedIn = before instanceof CertifiedAccount ? before.isKnown : before !== early.anonymous;
    const isRefused = account === undefined && before !== undefined;
    const isRevoked = isRefused && (wasLoggedIn || session.isSubscribed);
    if (isRevoked) session.link.kill();
    else await resubscribing(session, () => session.switchTo(account));
  } catch {
    // The client connects again, and then learns the reason.
    session.link.kill();
  }
}

/** Resolves with the cluster's account for a session that had the account `before`, or with undefined if it gets none. */
async function accountAtCluster(
  session: ClientSession,
  before: Account | undefined,
  early: LoadingAccounts,
  cluster: Accounts,
): Promise<Account | undefined> {
  if (before === undefined) return cluster.anonymous;
  if (!(before instanceof CertifiedAccount)) return await early.counterpartOf(before, cluster);
  // A certificate that names no user leaves its client as one without a certificate.
  return await accountByCertificate(session, before.names) ??
    (before.isKnown ? undefined : cluster.anonymous);
}
