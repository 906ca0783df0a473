/** The accounts of a front end whose server is still loading or recovering its data. They reach no cluster. */

import type { Accounts } from "../accounts.ts";
import type { Account } from "../command.ts";
import { Permissions } from "../../acl/permissions.ts";
import { userWith } from "../../acl/rules.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { DEFAULT_USER } from "../../platform/password.ts";
import { isPassword } from "../../platform/password_hash.ts";
import type { User } from "../../../proto/gen/kv/v1/ring.ts";

/** The error for a command during the load. Some probes compare the whole text with that of Redis. */
export const LOADING = "LOADING Redis is loading the dataset in memory";

/** What a server knows of its logins before it has the cluster's users. Names and passwords are binary strings. */
export interface EarlyLogins {
  /** Whether the server's own settings demand a login. If they do not, the cluster may still demand one. */
  readonly isNeeded: boolean;
  /**
   * Whether the server's own files accept this login. False does not prove it wrong, since the cluster may have further
   * users and passwords.
   */
  accepts(user: string, password: string): boolean;
  /** Whether the server's own files have an enabled user of this name. The cluster may have further ones. */
  knows(user: string): boolean;
  /** Returns the user of this name, which is the default user, a known one, or one whose login was accepted. */
  userOf(name: string): User;
}

/**
 * Returns the early logins of a node, which has at most a password and declares no users. It cannot know the cluster's
 * rules yet, so nobody is an admin.
 */
export function loginsOfPassword(own: string | undefined): EarlyLogins {
  return {
    isNeeded: own !== undefined,
    accepts: (user, given) => user === DEFAULT_USER && own !== undefined && isPassword(given, own),
    knows: () => false,
    userOf: presumedUser,
  };
}

/** Stands in for a user whose rules only the cluster has. */
function presumedUser(name: string): User {
  return userWith(name, ["on", "~*", "&*", "+@all", "-@admin"]);
}

/** The progress of loading a file of Redis. Both fields are 0 if the server loads none. */
export interface LoadProgress {
  totalBytes: number;
  /** The part of the file that has been loaded, from 0 to 1. */
  share: number;
}

export interface LoadingOptions {
  readonly logins: EarlyLogins;
  /**
   * Whether no other front end of the cluster serves while this server loads its data, so that only its own clients can
   * publish messages.
   */
  readonly isAlone: boolean;
  /** Whether the cluster has TLS, and so will demand a login whatever the rules of its default user say. */
  readonly hasUsers?: (() => boolean) | undefined;
  readonly progress?: Readonly<LoadProgress> | undefined;
}

/**
 * The account of a client that has connected while the server loads its data. It cannot reach the cluster. When the
 * load ends, the session logs in again, at the cluster.
 */
export class EarlyAccount implements Account {
  readonly name: string;
  readonly rights: Permissions;
  readonly isAdmin: boolean;

  /** Keeps the password for the later login at the cluster. It is undefined if the client has not logged in. */
  constructor(user: User, readonly password: string | undefined) {
    this.name = user.name;
    this.rights = new Permissions(user);
    this.isAdmin = this.rights.isAdmin;
  }

  get backend(): never {
    throw new CommandError(LOADING);
  }

  get client(): never {
    throw new CommandError(LOADING);
  }

  changeUsers(): Promise<never> {
    return Promise.reject(new CommandError(LOADING));
  }
}

/** The early account of a client whose certificate names its user. */
export class CertifiedAccount extends EarlyAccount {
  /**
   * @param names the names in the certificate, for the later login at the cluster
   * @param isKnown whether the server's own files have the user. Otherwise its rules are only presumed.
   */
  constructor(user: User, readonly names: readonly string[], readonly isKnown: boolean) {
    super(user, undefined);
  }
}

export class LoadingAccounts implements Accounts {
  readonly anonymous: EarlyAccount | undefined;
  readonly needsLogin: boolean;

  constructor(readonly options: LoadingOptions) {
    const { logins } = options;
    this.needsLogin = logins.isNeeded;
    this.anonymous = logins.isNeeded ? undefined : new EarlyAccount(logins.userOf(DEFAULT_USER), undefined);
  }

  /**
   * Whether the cluster will probably admit this account once the server has loaded its data. If not, its connection
   * may only run the commands of a handshake meanwhile.
   */
  vouchesFor(account: Account): boolean {
    if (account instanceof CertifiedAccount) return account.isKnown;
    const { isOn, takesAnyPassword } = account.rights.acl;
    const isOpenToAll = isOn && takesAnyPassword && !this.options.hasUsers?.();
    return account !== this.anonymous || isOpenToAll;
  }

  /**
   * Repeats at the cluster a login that was made while the server loaded its data. Resolves with the cluster's account,
   * or with undefined if the login is refused.
   */
  counterpartOf(account: Account, cluster: Accounts): Promise<Account | undefined> {
    const password = account instanceof EarlyAccount ? account.password : undefined;
    return password === undefined
      ? Promise.resolve(cluster.anonymous)
      : cluster.login(account.name, password);
  }

  login(name: string, password: string): Promise<Account | undefined> {
    const { logins } = this.options;
    return Promise.resolve(
      logins.accepts(name, password) ? new EarlyAccount(logins.userOf(name), password) : undefined,
    );
  }

  /** Returns the account of a client whose certificate has these names, of which there is at least one. */
  certified(names: readonly string[]): Account {
    const { logins } = this.options;
    const name = names.find((each) => logins.knows(each));
    const user = name === undefined ? presumedUser(names[0]!) : logins.userOf(name);
    return new CertifiedAccount(user, names, name !== undefined);
  }

  users(): Promise<never> {
    return Promise.reject(new CommandError(LOADING));
  }

  usersIn(): never {
    throw new CommandError(LOADING);
  }

  refresh = () => Promise.resolve();
  ring = () => Promise.resolve(undefined);
  onRevoked = () => () => {};
  onChange = () => () => {};
  isWriting = () => false;
  close = () => {};
}
