/** The accounts of a front end that has all rights itself: the cluster has no TLS, or it knows the servers' password. */

import { OpenAccount } from "./open_account.ts";
import { OwnToken } from "./own_token.ts";
import type { AccountOptions, Accounts } from "../accounts.ts";
import type { Account } from "../command.ts";
import { defaultUserOf, impliedPasswords, type LoginState, passwordOf } from "../../acl/passwords.ts";
import { Acl } from "../../acl/rules.ts";
import { editing } from "../../acl/users.ts";
import { type RingListener, RingSource } from "../../client/ring_source.ts";
import { binaryFromText } from "../../platform/bytes.ts";
import { hashOfToken } from "../../tls/certificates.ts";
import { Listeners } from "../../platform/listeners.ts";
import { DEFAULT_USER } from "../../platform/password.ts";
import type { Transport } from "../../platform/ports.ts";
import type { Ring } from "../../ring/ring.ts";
import type { Password, User } from "../../../proto/gen/kv/v1/ring.ts";

const TIMEOUT_MS = 5000;

/**
 * The accounts of a front end that has all rights itself. It checks passwords against the users in the ring, and tells
 * the nodes for which user it acts.
 */
export class TrustedAccounts implements Accounts, RingListener {
  readonly needsRing = false;
  impliedPasswords: readonly Password[] = [];
  trouble: (() => string) | undefined = () => this.#source.trouble;
  readonly #revoked = new Listeners<[Account]>();
  readonly onRevoked = this.#revoked.add;
  readonly #changed = new Listeners<[]>();
  readonly onChange = this.#changed.add;
  /** The users, by name. This map and `#accounts` always have the default user. */
  #users: ReadonlyMap<string, User> = new Map();
  readonly #accounts = new Map<string, OpenAccount>();
  readonly #transport: Transport;
  readonly #source: RingSource;
  /**
   * The hashes of the default user's passwords that this front end is now asking the master to store in the ring. The
   * set prevents duplicate requests.
   */
  readonly #beingAdded = new Set<string>();
  /** The password that this front end was started with. */
  readonly #own: Password | undefined;
  readonly #token: OwnToken;

  constructor(private readonly options: AccountOptions, private readonly password?: string) {
    this.#own = password === undefined ? undefined : passwordOf(binaryFromText(password));
    this.#token = new OwnToken(password);
    this.#adopt({});
    this.#accountOf(DEFAULT_USER);
    this.#transport = this.#transportOf(undefined);
    this.#source = new RingSource({ ...options, transport: this.#transport });
    this.#source.start(this);
  }

  get needsLogin(): boolean {
    return this.password !== undefined || this.impliedPasswords.length > 0;
  }

  get anonymous(): Account | undefined {
    const account = this.#accountOf(DEFAULT_USER);
    const { isOn, takesAnyPassword } = account.rights.acl;
    return isOn && takesAnyPassword ? account : undefined;
  }

  async login(name: string, password: string): Promise<Account | undefined> {
    await this.ring();
    // Another front end may just have changed the user.
    if (!this.#accepts(name, password)) await this.refresh();
    if (!this.#accepts(name, password)) return undefined;
    if (name === DEFAULT_USER && this.anonymous === undefined) {
      this.expect(password);
      this.#makeKnown(password);
    }
    return this.#accountOf(name);
  }

  async assume(name: string): Promise<Account | undefined> {
    await this.ring();
    if (!this.#users.has(name)) await this.refresh();
    const user = this.#users.get(name);
    return user !== undefined && new Acl(user).isOn ? this.#accountOf(name) : undefined;
  }

  expect(password: string): void {
    const ring = this.#source.current;
    if (ring === undefined) return;
    const known = ring.passwords?.known ?? [];
    this.#token.add(password, (token) => known.some(({ tokenHash }) => tokenHash === hashOfToken(token)));
  }

  /** The name of the user who has this token of `kv user add`. */
  holderOf(token: string): string | undefined {
    const hash = hashOfToken(token);
    return this.#users.values().find(({ tokenHash }) => tokenHash === hash)?.name;
  }

  async users(): Promise<readonly User[]> {
    await this.refresh();
    return [...this.#users.values()];
  }

  usersIn(ring: LoginState): readonly User[] {
    return [...this.#usersByName(ring).values()];
  }

  refresh(): Promise<void> {
    return this.#source.catchUp();
  }

  ring(timeoutMs = this.options.timeoutMs ?? TIMEOUT_MS): Promise<Ring> {
    return this.#source.wait(timeoutMs);
  }

  ringChanged(ring: Ring): void {
    this.#adopt(ring);
    let hasChanged = this.trouble !== undefined;
    this.trouble = undefined;
    for (const [name, account] of this.#accounts) {
      const user = this.#users.get(name);
      if (user === undefined) {
        this.#accounts.delete(name);
        this.#revoked.emit(account);
        account.revoke();
      } else if (account.adopt(user)) hasChanged = true;
    }
    if (hasChanged) this.#changed.emit();
  }

  noServer(): void {}

  isWriting(): boolean {
    return this.#accounts.values().some(({ backend }) => backend.isWriting);
  }

  close(): void {
    this.#source.close();
    this.#transport.close();
    for (const account of this.#accounts.values()) account.close();
    this.#users = new Map();
  }

  #accepts(name: string, password: string): boolean {
    const user = this.#users.get(name);
    return user !== undefined && (this.#accounts.get(name)?.rights.acl ?? new Acl(user)).accepts(password);
  }

  #accountOf(name: string): OpenAccount {
    let account = this.#accounts.get(name);
    if (account === undefined) {
      const transport = this.#transportOf(name);
      this.#accounts.set(name, account = new OpenAccount(this.#users.get(name)!, transport, this.options));
    }
    return account;
  }

  #transportOf(user: string | undefined): Transport {
    return this.options.serverTransportOf?.(user) ?? this.options.transportOf(this.#token.of(user));
  }

  #adopt(state: LoginState): void {
    this.impliedPasswords = impliedPasswords(state, this.#own);
    this.#users = this.#usersByName(state);
  }

  #usersByName(state: LoginState): Map<string, User> {
    const users = [...state.users ?? [], defaultUserOf(state, this.#own)];
    return new Map(users.map((user) => [user.name, user]));
  }

  /**
   * Stores in the ring what the gRPC port needs to accept this password of the default user: the hash of the token that
   * is derived from it. If the password was set only as a hash, that is unknown until somebody logs in with it here.
   */
  #makeKnown(password: string): void {
    const ring = this.#source.current;
    const passwords = ring?.passwords;
    const account = this.#accountOf(DEFAULT_USER);
    // A proxy cannot tell whether the servers guard their gRPC ports, unless the ring says so.
    const isServer = this.options.serverTransportOf !== undefined &&
      ring !== undefined;
    const isGuarded = isServer || passwords?.isRequired;
    if (!isGuarded || !account.rights.isUnrestricted || this.impliedPasswords.length > 0) return;
    const added = passwordOf(password);
    if (this.#beingAdded.has(added.hash) || passwords?.known.some(({ hash }) => hash === added.hash)) return;
    this.#beingAdded.add(added.hash);
    // A login needs no master. The next one tries again.
    account.changeUsers({ ...editing([]), passwords: { added: [added] } })
      .catch(() => {})
      .finally(() => this.#beingAdded.delete(added.hash));
  }
}
