/**
 * The interfaces of authentication. Each user gets a client of the cluster in that user's name. `acl/` has the two
 * implementations.
 */

import type { Backend } from "../router/backend.ts";
import type { Account } from "./command.ts";
import type { LoginState } from "../acl/passwords.ts";
import type { ClientOptions } from "../client/api.ts";
import type { Cancel, Transport } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";
import type { Token } from "../rpc/options.ts";
import type { Password, User } from "../../proto/gen/kv/v1/ring.ts";

/** Authenticates connections, and keeps an account for each user that has logged in. */
export interface Accounts {
  /** The account of a connection that has not authenticated, or undefined if a login is required. */
  readonly anonymous: Account | undefined;
  /**
   * A function that says why the front end does not know the cluster's users yet. The field is undefined once it knows
   * them, and until then `anonymous` is only a guess.
   */
  readonly trouble?: (() => string) | undefined;
  /** Whether this front end requires a login whatever the rules of the default user say. */
  readonly needsLogin: boolean;
  /** The passwords that the default user has here, although its stored rules do not name them. */
  readonly impliedPasswords?: readonly Password[];
  /**
   * Checks a name and password, which are binary strings with one character for each byte. Resolves with the account,
   * or with undefined if the password is wrong. Rejects if it cannot check them now.
   */
  login(name: string, password: string): Promise<Account | undefined>;
  /**
   * Resolves with the account of a user whom a certificate has identified, or with undefined if there is no such user,
   * or it is disabled. Rejects if it cannot find that out now.
   */
  assume?(name: string): Promise<Account | undefined>;
  /**
   * Tells the accounts that the default user has this password, or is about to get it. The front end may need that
   * password for its own login at the cluster's servers.
   */
  expect?(password: string): void;
  /**
   * Lists all users as they apply at this front end, including the default user. `asker` must have the right to list
   * them. The list is outdated if the front end is cut off.
   */
  users(asker: Account): Promise<readonly User[]>;
  /** The users that apply once the front end has this ring. */
  usersIn(ring: LoginState): readonly User[];
  /** Updates the accounts from the servers' latest ring. Never rejects. */
  refresh(): Promise<void>;
  /**
   * Resolves with the ring as the cluster client of some logged-in user knows it, or with undefined before the first
   * login. Rejects if the ring does not arrive in time.
   */
  ring(timeoutMs?: number): Promise<Ring | undefined>;
  /** The listener is called when an account's user has been removed. */
  onRevoked(listener: (account: Account) => void): Cancel;
  /** The listener is called when the users become known, and when an account's rights have changed. */
  onChange(listener: () => void): Cancel;
  /** Whether any account's backend has a write in flight. */
  isWriting(): boolean;
  close(): void;
}

/** How accounts reach the cluster. */
export interface AccountOptions extends Omit<ClientOptions, "transport" | "closed"> {
  /** A new transport, which presents this token and no certificate. The accounts close it. */
  transportOf(token: Token): Transport;
  /**
   * Creates a transport with the server's own token, confined to the rights of the user if one is named. A proxy has none.
   */
  readonly serverTransportOf?: ((user?: string) => Transport) | undefined;
  backendOf(options: ClientOptions): Backend;
}

/**
 * ACL LOAD and ACL SAVE on the file that `aclfile` names. Both methods get all present users, and throw a `KvError` if
 * they fail.
 */
export interface AclFile {
  load(users: readonly User[], account: Pick<Account, "changeUsers">): Promise<void>;
  save(users: readonly User[]): Promise<void>;
}
