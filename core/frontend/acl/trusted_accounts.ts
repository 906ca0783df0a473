/** The accounts of a front end that has all rights itself: the cluster has no TLS, or it knows the servers' password. */

import { OpenAccount } from "./open_account.ts";
import type { AccountOptions, Accounts } from "../accounts.ts";
import type { Account } from "../command.ts";
import { Acl, OPEN_DEFAULT } from "../../acl/rules.ts";
import { type RingListener, RingSource } from "../../client/ring_source.ts";
import { binaryFromText } from "../../platform/bytes.ts";
import { Listeners } from "../../platform/listeners.ts";
import { actingToken, DEFAULT_USER, hashOfPassword, tokenOfPassword } from "../../platform/password.ts";
import type { Transport } from "../../platform/ports.ts";
import { ACL_LEVEL, type Ring } from "../../ring/ring.ts";
import type { User } from "../../../proto/gen/kv/v1/ring.ts";

const TIMEOUT_MS = 5000;

/** Follows the ring, checks passwords itself, and tells the nodes for whom it acts. */
export class TrustedAccounts implements Accounts, RingListener {
  readonly needsRing = false;
  readonly passwordHash: string | undefined;
  trouble: (() => string) | undefined = () => this.#source.trouble;
  readonly #revoked = new Listeners<[Account]>();
  readonly onRevoked = this.#revoked.add;
  readonly #changed = new Listeners<[]>();
  readonly onChange = this.#changed.add;
  /** By name. Both always have the default user. */
  #users: ReadonlyMap<string, User>;
  readonly #accounts = new Map<string, OpenAccount>();
  readonly #transport: Transport;
  readonly #source: RingSource;

  constructor(private readonly options: AccountOptions, private readonly password?: string) {
    this.passwordHash = password === undefined ? undefined : hashOfPassword(binaryFromText(password));
    this.#users = this.#withDefault([]);
    this.#accountOf(DEFAULT_USER);
    this.#transport = options.transportOf(tokenOfPassword(password));
    this.#source = new RingSource({ ...options, transport: this.#transport });
    this.#source.start(this);
  }

  get needsLogin(): boolean {
    return this.password !== undefined;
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
    return this.#accepts(name, password) ? this.#accountOf(name) : undefined;
  }

  async users(): Promise<readonly User[]> {
    await this.refresh();
    return [...this.#users.values()];
  }

  async refresh(): Promise<void> {
    // The first may join a request that is older than the change.
    await this.#source.ask();
    await this.#source.ask();
  }

  ring(timeoutMs = this.options.timeoutMs ?? TIMEOUT_MS): Promise<Ring> {
    return this.#source.wait(timeoutMs);
  }

  ringChanged({ level, users = [] }: Ring): void {
    // An older node would give each of them all rights.
    this.#users = this.#withDefault(level >= ACL_LEVEL ? users : []);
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
      const transport = this.options.transportOf(actingToken(name, tokenOfPassword(this.password)));
      this.#accounts.set(name, account = new OpenAccount(this.#users.get(name)!, transport, this.options));
    }
    return account;
  }

  /** A default user who needs no password needs that of this front end, if it has one. */
  #withDefault(users: readonly User[]): Map<string, User> {
    const acl = new Acl(
      users.find(({ name, acl }) => name === DEFAULT_USER && acl !== undefined) ?? OPEN_DEFAULT,
    );
    if (acl.takesAnyPassword && this.passwordHash !== undefined) acl.apply([`#${this.passwordHash}`]);
    return new Map([...users, acl.toUser()].map((user) => [user.name, user]));
  }
}
