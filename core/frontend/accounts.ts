/** Authentication. Each user gets a client of the cluster with that user's token, so the nodes enforce the rights. */

import type { Backend } from "../router/backend.ts";
import type { Account } from "./command.ts";
import type { ClientOptions } from "../client/api.ts";
import { createClient } from "../client/client.ts";
import { CommandError } from "../keyspace/redis/reply.ts";
import { bytesFromText, readBinary } from "../platform/bytes.ts";
import { hashOfToken } from "../platform/certificates.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { tokenOfPassword } from "../platform/password.ts";
import type { Address, Cancel, Transport } from "../platform/ports.ts";
import { membersOf, type Ring } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import type { Identity } from "../../proto/gen/kv/v1/kv.ts";

/** Redis' name for the user of a client that names none. */
export const DEFAULT_USER = "default";

const CALL_TIMEOUT_MS = 2000;
/** How often the tokens in use are checked again, so that a removed user's connections end. */
const RECHECK_PERIOD_MS = 5000;
/** Each check of an unknown token takes a TLS connection to a server. */
const CHECKS_MAX = 64;

/** Decides who a connection is. */
export interface Accounts {
  /** The account of a connection that has not authenticated. Undefined: it must. */
  readonly anonymous: Account | undefined;
  /**
   * Takes binary strings, with one character for each byte. Resolves with undefined if the password is wrong. Rejects with
   * a `CommandError` if that cannot be told now.
   */
  login(name: string, password: string): Promise<Account | undefined>;
  /** The ring that an account has. Undefined before the first login; rejects if it does not arrive in time. */
  ring(timeoutMs: number): Promise<Ring | undefined>;
  /** The listener is called when an account's user has been removed. */
  onRevoked(listener: (account: Account) => void): Cancel;
  /** See `Backend.isWriting`. */
  isWriting(): boolean;
  close(): void;
}

/** How accounts reach the cluster. */
export interface AccountOptions extends Omit<ClientOptions, "transport" | "closed"> {
  /** A new transport, which presents this token and no certificate. The accounts close it. */
  transportOf(token: string | undefined): Transport;
  backendOf(options: ClientOptions): Backend;
}

class OpenAccount implements Account {
  readonly backend: Account["backend"];
  readonly client: Account["client"];
  readonly timeoutMs: Account["timeoutMs"];

  constructor(
    readonly name: string,
    public isAdmin: boolean,
    readonly transport: Transport,
    options: AccountOptions,
  ) {
    this.timeoutMs = options.timeoutMs;
    this.client = createClient({ ...options, transport });
    this.backend = options.backendOf({ ...options, transport });
  }

  close(): void {
    this.backend.close();
    this.client.close();
    this.transport.close();
  }
}

/** One account with all rights, behind a password if there is one. */
export function singleAccount(options: AccountOptions, password?: string): Accounts {
  const account = new OpenAccount(
    DEFAULT_USER,
    true,
    options.transportOf(tokenOfPassword(password)),
    options,
  );
  const isRight = (given: string) => password === undefined || isPassword(given, password);
  return {
    anonymous: password === undefined ? account : undefined,
    login: (name, given) => Promise.resolve(name === DEFAULT_USER && isRight(given) ? account : undefined),
    ring: (timeoutMs) => account.client.ring({ timeoutMs }),
    onRevoked: () => () => {},
    isWriting: () => account.backend.isWriting,
    close: () => account.close(),
  };
}

/** `given` is a binary string. Hashes are compared, so that the time of a comparison tells nothing. */
export function isPassword(given: string, password: string): boolean {
  return hashOfToken(given) === hashOfToken(readBinary(bytesFromText(password)));
}

/** For a cluster with TLS. A password is the token of one of its users. */
export class UserAccounts implements Accounts {
  readonly anonymous = undefined;
  /** By the hash of the token. */
  readonly #accounts = new Map<string, OpenAccount>();
  readonly #checks = new Map<string, Promise<OpenAccount | undefined>>();
  readonly #revoked = new Listeners<[Account]>();
  readonly onRevoked = this.#revoked.add;
  /** The servers to ask. The last one that has answered comes first. */
  #servers: readonly Address[];
  readonly #stopRechecks: Cancel;
  #isClosed = false;

  constructor(private readonly options: AccountOptions) {
    this.#servers = options.masters;
    this.#stopRechecks = options.clock.every(RECHECK_PERIOD_MS, () => {
      for (const [hash, account] of this.#accounts) void this.#recheck(hash, account);
    });
  }

  /** The token says who the user is. So `default` stands for any name. */
  async login(name: string, token: string): Promise<Account | undefined> {
    if (!/^[\x21-\x7e]{1,1024}$/.test(token)) return undefined;
    const hash = hashOfToken(token);
    const account = this.#accounts.get(hash) ?? await (this.#checks.get(hash) ?? this.#check(hash, token));
    return name === DEFAULT_USER || name === account?.name ? account : undefined;
  }

  isWriting(): boolean {
    return this.#accounts.values().some(({ backend }) => backend.isWriting);
  }

  async ring(timeoutMs: number): Promise<Ring | undefined> {
    const [oldest] = this.#accounts.values();
    return await oldest?.client.ring({ timeoutMs });
  }

  close(): void {
    this.#isClosed = true;
    this.#stopRechecks();
    for (const account of this.#accounts.values()) account.close();
    this.#accounts.clear();
  }

  #check(hash: string, token: string): Promise<OpenAccount | undefined> {
    if (this.#checks.size >= CHECKS_MAX) {
      throw new CommandError(`TRYAGAIN too many new tokens are being checked (limit: ${CHECKS_MAX})`);
    }
    const check = this.#open(hash, token).finally(() => this.#checks.delete(hash));
    this.#checks.set(hash, check);
    return check;
  }

  async #open(hash: string, token: string): Promise<OpenAccount | undefined> {
    const transport = this.options.transportOf(token);
    let account: OpenAccount | undefined;
    try {
      const identity = await this.#identify(transport);
      if (identity === undefined || this.#isClosed) return undefined;
      const masters = [...new Set([...this.options.masters, ...this.#servers])];
      account = new OpenAccount(identity.user, identity.admin, transport, { ...this.options, masters });
      this.#accounts.set(hash, account);
      return account;
    } finally {
      if (account === undefined) transport.close();
    }
  }

  async #recheck(hash: string, account: OpenAccount): Promise<void> {
    try {
      // With the nodes among the servers, users can log in while no master is up.
      const nodes = membersOf(await account.client.ring()).map(({ address }) => address);
      this.#servers = [...new Set([this.#servers[0]!, ...this.options.masters, ...nodes])];
      const identity = await this.#identify(account.transport);
      if (identity !== undefined) account.isAdmin = identity.admin;
      else if (this.#accounts.get(hash) === account) this.#revoke(hash, account);
    } catch {
      // No server answers. The nodes check the rights of every command anyway.
    }
  }

  #revoke(hash: string, account: OpenAccount): void {
    this.#accounts.delete(hash);
    this.#revoked.emit(account);
    account.close();
  }

  /** Undefined: no user has the transport's token. */
  async #identify(transport: Transport): Promise<Identity | undefined> {
    let problem = "";
    for (const address of this.#servers) {
      try {
        const caller = await transport.call(address, routing.identify, {}, CALL_TIMEOUT_MS);
        // With the identity of a server, the client would get all rights.
        if (caller.user === "") return undefined;
        this.#servers = [...new Set([address, ...this.#servers])];
        return caller;
      } catch (error) {
        if (error instanceof KvError && error.code === "forbidden") return undefined;
        problem = messageOf(error);
      }
    }
    throw new CommandError(`TRYAGAIN no server can check the token: ${problem}`);
  }
}
