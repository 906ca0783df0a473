/** Authentication. Each user gets a client of the cluster in that user's name. `acl/` has the two ways to that. */

import type { Backend } from "../router/backend.ts";
import type { Account } from "./command.ts";
import type { LoginState } from "../acl/passwords.ts";
import type { ClientOptions } from "../client/api.ts";
import type { Cancel, Transport } from "../platform/ports.ts";
import type { Ring } from "../ring/ring.ts";
import type { Token } from "../rpc/options.ts";
import type { Password, User } from "../../proto/gen/kv/v1/ring.ts";

/** Decides who a connection is. */
export interface Accounts {
  /** The account of a connection that has not authenticated. Undefined: it must. */
  readonly anonymous: Account | undefined;
  /** Defined until the users are known, and says why they are not. So long, `anonymous` is only a guess. */
  readonly trouble?: (() => string) | undefined;
  /** Whatever the rules of the default user say. */
  readonly needsLogin: boolean;
  /** The passwords that the default user has here, although its stored rules do not name them. */
  readonly impliedPasswords?: readonly Password[];
  /**
   * Takes binary strings, with one character for each byte. Resolves with undefined if the password is wrong. Rejects
   * if that cannot be told now.
   */
  login(name: string, password: string): Promise<Account | undefined>;
  /** The default user has this password, or is about to get it. The front end may need it to stay admitted. */
  expect?(password: string): void;
  /**
   * All users, as they apply at this front end, the default user among them. The account may list them. They are
   * outdated if the front end is cut off.
   */
  users(asker: Account): Promise<readonly User[]>;
  /** The users that apply once the front end has this ring. */
  usersIn(ring: LoginState): readonly User[];
  /** Brings the accounts up to the ring that the servers have. Never rejects. */
  refresh(): Promise<void>;
  /** The ring that an account has. Undefined before the first login; rejects if it does not arrive in time. */
  ring(timeoutMs?: number): Promise<Ring | undefined>;
  /** The listener is called when an account's user has been removed. */
  onRevoked(listener: (account: Account) => void): Cancel;
  /** The listener is called when the users become known, and when an account's rights have changed. */
  onChange(listener: () => void): Cancel;
  /** See `Backend.isWriting`. */
  isWriting(): boolean;
  close(): void;
}

/** How accounts reach the cluster. */
export interface AccountOptions extends Omit<ClientOptions, "transport" | "closed"> {
  /** A new transport, which presents this token and no certificate. The accounts close it. */
  transportOf(token: Token): Transport;
  /** Only within `kv server`: the same with the server's own token, confined to the rights of the user if one is named. */
  readonly serverTransportOf?: ((user?: string) => Transport) | undefined;
  backendOf(options: ClientOptions): Backend;
}

/** The `aclfile`. Both methods get all present users, and throw a `KvError`. */
export interface AclFile {
  load(users: readonly User[], account: Pick<Account, "changeUsers">): Promise<void>;
  save(users: readonly User[]): void;
}
