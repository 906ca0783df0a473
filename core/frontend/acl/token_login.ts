/** The login of an HTTP request, which has one word for it. */

import { TrustedAccounts } from "./trusted_accounts.ts";
import type { Accounts } from "../accounts.ts";
import type { Account } from "../command.ts";
import { DEFAULT_USER, parseLoginToken } from "../../platform/password.ts";

/**
 * Logs in with `NAME:PASSWORD`, a password of the default user, or a token of `kv user add`. Resolves with undefined if
 * the token is none of these.
 */
export async function loginWithToken(accounts: Accounts, token: string): Promise<Account | undefined> {
  const login = parseLoginToken(token);
  const account = (login && await accounts.login(login.name, login.password)) ??
    await accounts.login(DEFAULT_USER, token);
  if (account !== undefined) return account;
  const holder = accounts instanceof TrustedAccounts ? accounts.holderOf(token) : undefined;
  return holder === undefined ? undefined : await accounts.login(holder, token);
}
