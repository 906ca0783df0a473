/** The accounts of a front end that has no rights itself, in a cluster with TLS. Servers check each password. */

import { OpenAccount } from "./open_account.ts";
import type { AccountOptions, Accounts } from "../accounts.ts";
import type { Account } from "../command.ts";
import { defaultUserOf, impliedPasswords, type LoginState } from "../../acl/passwords.ts";
import { Acl, userWith } from "../../acl/rules.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { hashOfToken } from "../../tls/certificates.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { Listeners } from "../../platform/listeners.ts";
import { DEFAULT_USER, loginToken } from "../../platform/password.ts";
import type { Address, Cancel, Method, Transport } from "../../platform/ports.ts";
import { RING_REQUEST } from "../../ring/document.ts";
import { membersOf, type Ring } from "../../ring/ring.ts";
import { routing } from "../../rpc/messages.ts";
import type { Password, User } from "../../../proto/gen/kv/v1/ring.ts";

const CALL_TIMEOUT_MS = 2000;
/**
 * How often the servers are asked again whether the tokens of logged-in users are still valid. A server signals a
 * change of a user by ending that user's streams, but the front end may miss that.
 */
const RECHECK_PERIOD_MS = 5000;
/** The most tokens that are checked at once. Each check of an unknown token takes a TLS connection to a server. */
const CHECKS_MAX = 64;
const PASSWORD_BYTES_MAX = 1024;

interface Login {
  readonly account: OpenAccount;
  /**
   * The version of the ring that the account's rights come from. A server that lags must not bring older rights back.
   */
  ringVersion: number;
}

export class CheckedAccounts implements Accounts {
  readonly anonymous = undefined;
  readonly needsLogin = true;
  /**
   * The passwords that the default user has although its stored rules do not name them, such as that of `requirepass`.
   * They are as of the last call of {@link users}.
   */
  impliedPasswords: readonly Password[] = [];
  /** The logins in use, by the hash of their token. */
  readonly #logins = new Map<string, Login>();
  readonly #checks = new Map<string, Promise<OpenAccount | undefined>>();
  readonly #revoked = new Listeners<[Account]>();
  readonly onRevoked = this.#revoked.add;
  readonly #changed = new Listeners<[]>();
  readonly onChange = this.#changed.add;
  /** The servers to ask. The last one that has answered comes first. */
  #servers: readonly Address[];
  readonly #stopRechecks: Cancel;
  #isClosed = false;

  constructor(private readonly options: AccountOptions) {
    this.#servers = options.masters;
    this.#stopRechecks = options.clock.every(RECHECK_PERIOD_MS, () => void this.refresh());
  }

  /**
   * Has a server check the password, unless it is in use already. A token of `kv user add` identifies its user, so with
   * one, the name `default` stands for any user.
   */
  async login(name: string, password: string): Promise<Account | undefined> {
    if (Math.max(name.length, password.length) > PASSWORD_BYTES_MAX) return undefined;
    const isBare = /^[\x21-\x7e]+$/.test(password) && !/^@.*@/.test(password);
    const tokens = [loginToken(name, password), ...isBare ? [password] : []];
    const fits = (account?: Account) => account !== undefined && [DEFAULT_USER, account.name].includes(name);
    const known = tokens.map((token) => this.#logins.get(hashOfToken(token))?.account).find(fits);
    if (known !== undefined) return known;
    for (const token of tokens.reverse()) {
      const account = await this.#accountOf(token);
      if (fits(account)) return account;
    }
  }

  /** Only the front end of a server can act as a user without its password. */
  async assume(name: string): Promise<Account | undefined> {
    // No token's hash has a space.
    const key = `certificate ${name}`;
    const { serverTransportOf } = this.options;
    const account = serverTransportOf &&
      await this.#shared(key, () => this.#open(key, serverTransportOf(name)));
    return account?.name === name && account.rights.acl.isOn ? account : undefined;
  }

  async users(asker: Account): Promise<readonly User[]> {
    const login = this.#logins.values().find(({ account }) => account === asker);
    const ring = login && await this.#ask(login.account.transport, routing.getRing, RING_REQUEST);
    if (ring === undefined) throw new CommandError("NOPERM the user or its password has been removed");
    this.impliedPasswords = impliedPasswords(ring);
    return this.usersIn(ring);
  }

  usersIn(ring: LoginState): readonly User[] {
    const { users = [] } = ring;
    const isDefault = ({ name }: User) => name === DEFAULT_USER;
    const own = impliedPasswords(ring).length > 0 ? defaultUserOf(ring) : users.find(isDefault);
    return [...users.filter((user) => !isDefault(user)), own ?? userWith(DEFAULT_USER)];
  }

  async refresh(): Promise<void> {
    await Promise.all([...this.#logins.keys()].map((hash) => this.#recheck(hash)));
  }

  isWriting(): boolean {
    return this.#logins.values().some(({ account }) => account.backend.isWriting);
  }

  async ring(timeoutMs = CALL_TIMEOUT_MS): Promise<Ring | undefined> {
    const [oldest] = this.#logins.values();
    return await oldest?.account.client.ring({ timeoutMs });
  }

  close(): void {
    this.#isClosed = true;
    this.#stopRechecks();
    const logins = [...this.#logins.values()];
    this.#logins.clear();
    for (const { account } of logins) account.close();
  }

  #accountOf(token: string): Promise<OpenAccount | undefined> {
    const hash = hashOfToken(token);
    return this.#shared(hash, () => this.#open(hash, this.options.transportOf(token), token));
  }

  /** The account of a login that is in use or being checked, or else the result of `open`. */
  async #shared(
    hash: string,
    open: () => Promise<OpenAccount | undefined>,
  ): Promise<OpenAccount | undefined> {
    const known = this.#logins.get(hash)?.account ?? this.#checks.get(hash);
    if (known !== undefined) return known;
    if (this.#checks.size >= CHECKS_MAX) {
      throw new CommandError(`TRYAGAIN too many new passwords are being checked (limit: ${CHECKS_MAX})`);
    }
    const check = open().finally(() => this.#checks.delete(hash));
    this.#checks.set(hash, check);
    return await check;
  }

  async #open(hash: string, transport: Transport, token?: string): Promise<OpenAccount | undefined> {
    let account: OpenAccount | undefined;
    try {
      const { user, ringVersion = 0 } = await this.#identify(transport) ?? {};
      if (user === undefined || this.#isClosed) return undefined;
      // A `nopass` user has one account for all passwords, or each word that a client makes up would take another.
      const blank = loginToken(user.name, "");
      const isMadeUp = token !== undefined && token !== blank;
      if (isMadeUp && user.name !== DEFAULT_USER && new Acl(user).takesAnyPassword) {
        return await this.#accountOf(blank);
      }
      const masters = [...new Set([...this.options.masters, ...this.#servers])];
      account = new OpenAccount(user, this.#watched(transport, hash), { ...this.options, masters });
      this.#logins.set(hash, { account, ringVersion });
      return account;
    } finally {
      if (account === undefined) transport.close();
    }
  }

  /**
   * Wraps a transport, so that its token is checked again when the ring's stream ends. A server ends a user's streams
   * when it learns that the user has changed.
   */
  #watched(transport: Transport, hash: string): Transport {
    const stream: Transport["stream"] = (to, method, replies) =>
      transport.stream(
        to,
        method,
        method.path !== routing.watchRing.path ? replies : {
          message: (ring) => replies.message(ring),
          closed: (error) => {
            void this.#recheck(hash, [to]);
            replies.closed(error);
          },
        },
      );
    return { ...transport, stream };
  }

  async #recheck(hash: string, servers?: readonly Address[]): Promise<void> {
    const login = this.#logins.get(hash);
    if (login === undefined) return;
    const { account } = login;
    // With the nodes among the servers, users can log in while no master is up.
    void account.client.ring().then((ring) => {
      const nodes = membersOf(ring).map(({ address }) => address);
      this.#servers = [...new Set([this.#servers[0]!, ...this.options.masters, ...nodes])];
    }, () => {});
    // If no server answers, the nodes still check the rights of every command.
    const identity = await this.#identify(account.transport, servers).catch(() => "unknown" as const);
    if (identity === "unknown" || this.#logins.get(hash) !== login) return;
    if (identity === undefined) {
      this.#logins.delete(hash);
      this.#revoked.emit(account);
      account.revoke();
    } else if (identity.ringVersion >= login.ringVersion) {
      login.ringVersion = identity.ringVersion;
      if (account.adopt(identity.user)) this.#changed.emit();
    }
  }

  async #identify(transport: Transport, servers?: readonly Address[]) {
    const identity = await this.#ask(transport, routing.identify, { knowsAcl: true }, servers);
    // A server's identity has no `rights`. With it, the client would get all rights.
    return identity?.rights && { user: identity.rights, ringVersion: identity.ringVersion ?? 0 };
  }

  /** Calls the servers in turn until one replies. Resolves with undefined if no user has the transport's token. */
  async #ask<Q, A>(
    transport: Transport,
    method: Method<Q, A>,
    request: Q,
    servers = this.#servers,
  ): Promise<A | undefined> {
    let problem = "";
    for (const address of servers) {
      try {
        const reply = await transport.call(address, method, request, CALL_TIMEOUT_MS);
        this.#servers = [...new Set([address, ...this.#servers])];
        return reply;
      } catch (error) {
        if (error instanceof KvError && error.code === "forbidden") return undefined;
        problem = messageOf(error);
      }
    }
    throw new CommandError(`TRYAGAIN no server can check the user: ${problem}`);
  }
}
