/** What a server shows to the others, and whom it lets in at the gRPC port and its HTTP port. */

import { RingKeeper } from "./rings.ts";
import { NO_SECRET, Secrets } from "./secrets.ts";
import { Logins } from "../acl/logins.ts";
import { defaultUserOf, grpcPortPasswords, type LoginState, passwordOf } from "../acl/passwords.ts";
import { Acl } from "../acl/rules.ts";
import { binaryFromText } from "../platform/bytes.ts";
import { hashOfToken } from "../tls/certificates.ts";
import { Listeners } from "../platform/listeners.ts";
import { actingToken, parseActingToken, TOKEN_SEPARATOR, TOKEN_WORDS_MAX } from "../platform/password.ts";
import { hashOfPassword, tokenOfPassword } from "../platform/password_hash.ts";
import type { TokenJudge } from "../platform/ports.ts";
import { allServersLogIn } from "../ring/features.ts";
import { revocationOf } from "../ring/login_history.ts";
import type { Password } from "../../proto/gen/kv/v1/ring.ts";

/** What the Redis port asks of its clients, apart from the users and passwords in the ring. */
export interface Restrictions {
  /** Why the Redis port would keep a caller out even if it had a password, as in "the Redis port is a Unix socket". */
  readonly barrier: string | undefined;
  /** Whether the Redis port serves nobody without a login, whatever the ring says. */
  readonly needsLogin: boolean;
}

/**
 * The kind of call whose token is checked: the discovery of the machines of `kv server --peers`, access to keys, or
 * anything else.
 */
export type Purpose = "peers" | "keys" | "other";

/**
 * Matches a client's token with a prefix of vouchers, `^VOUCHERS^TOKEN`. A voucher is derived from one of a front end's
 * secrets, and proves that its Redis port has admitted the client.
 */
const VOUCHED_TOKEN = /^\^([0-9a-f.]{64,400})\^(.*)$/s;

/**
 * The secrets and passwords of a process, and its rules for trusting a caller. Its masters, nodes, front end and console
 * share one instance.
 */
export class Credentials implements TokenJudge {
  readonly secrets: Secrets;
  /** The password that the process was started with. */
  readonly configured: Password | undefined;
  /** The newest ring of any part of the process. */
  readonly rings = new RingKeeper();
  readonly #passwordToken: string | undefined;
  /** The passwords that the gRPC port accepts, or undefined if it asks for none. */
  #grpcPortPasswords: readonly Password[] | undefined;
  /** What the Redis port lets a client without a login do, by the ring. */
  #anonymousRights: "all" | "some" | "none" = "all";
  #restrictions: Restrictions = { barrier: undefined, needsLogin: false };
  /** Whether the process is the whole cluster, one of its machines, or a separate master or node. */
  #kind: "alone" | "machine" | "separate";
  #logins: Logins | undefined;
  /** All that the newest ring decides about tokens, as JSON. */
  #rules = "";
  readonly #changed = new Listeners<[]>();
  /** Adds a listener, which is called when a token may have become invalid. */
  readonly onChange = this.#changed.add;
  /** The token for which {@link wasGreetedWith} listens, and whether a machine has shown it. */
  #awaited: { readonly token: string | undefined; isShown: boolean } | undefined;

  /**
   * Creates the credentials of a process that was started with this password.
   *
   * @param firstSecret the secret of a standalone server, which shares it with no other machine
   * @param invitation the cluster's secret, if the operator has given it to a machine that may have none yet
   */
  constructor(
    password: string | undefined,
    readonly hasTls: boolean,
    firstSecret?: string,
    private readonly invitation?: string,
  ) {
    this.#kind = firstSecret === undefined ? "machine" : "alone";
    this.#passwordToken = tokenOfPassword(password);
    this.configured = password === undefined ? undefined : passwordOf(binaryFromText(password));
    this.secrets = new Secrets(firstSecret ?? this.#passwordToken ?? NO_SECRET);
    this.#grpcPortPasswords = grpcPortPasswords({}, this.configured);
    this.secrets.onChange(() => this.#changed.emit());
    this.rings.onRing((ring) => this.#adopt(ring));
  }

  /** Creates the credentials of a master or node that has a process of its own. It gets its secret from ZooKeeper. */
  static ofSeparateProcess(password: string | undefined, hasTls: boolean): Credentials {
    const credentials = new Credentials(password, hasTls, NO_SECRET);
    credentials.#kind = "separate";
    return credentials;
  }

  /**
   * Returns the token with which this machine logs in at the other servers. It lists the
   * cluster secrets that this machine has, and a value derived from the password, for peers that share none of them.
   * Without a secret it is only that value.
   */
  readonly token = (): string | undefined => {
    const words = new Set([
      ...this.secrets.all,
      this.#passwordToken ?? NO_SECRET,
      this.invitation ?? NO_SECRET,
    ]);
    words.delete(NO_SECRET);
    return [...words].slice(0, TOKEN_WORDS_MAX).join(TOKEN_SEPARATOR) || undefined;
  };

  /** Returns a function like {@link token}, whose token is confined to the user's rights if a user is named. */
  tokenFor(user: string | undefined): () => string | undefined {
    return user === undefined ? this.token : () => actingToken(user, this.token());
  }

  /** Whether the cluster has a password, as far as this machine knows. */
  get hasPassword(): boolean {
    return this.#grpcPortPasswords !== undefined;
  }

  /**
   * The password that gives the operator all rights, despite any other restriction. It is the secret that the cluster's
   * machines share, and undefined until they have one that is not derived from their password.
   */
  get operatorPassword(): string | undefined {
    const [secret] = this.secrets.all;
    return secret === NO_SECRET || secret === this.#passwordToken ? undefined : secret;
  }

  /** A secret that only the password gives. It is undefined without one. */
  get foundingSecret(): string | undefined {
    return this.#passwordToken && hashOfPassword(`founding ${this.#passwordToken}`);
  }

  /** The valid secrets that the servers share, the present one first. */
  get sharedSecrets(): string[] {
    return this.secrets.all.filter((secret) => secret !== NO_SECRET && secret !== this.#passwordToken);
  }

  /** Whether, without TLS, some caller must be kept from having all rights. */
  get isGuarded(): boolean {
    return this.needsLogin || this.needsOperator;
  }

  /** Whether the process has no TLS, and gives every caller all rights. */
  get admitsAnybody(): boolean {
    return !this.hasTls && !this.isGuarded;
  }

  /** Whether the gRPC port admits everybody without TLS, because servers that show no token may still call it. */
  get admitsOldServers(): boolean {
    const { ring } = this.rings;
    return this.#kind === "separate" && ring !== undefined && !allServersLogIn(ring);
  }

  get barrier(): string | undefined {
    return this.#restrictions.barrier;
  }

  /** Whether the Redis port refuses a client who does not log in. */
  get needsLogin(): boolean {
    return this.hasPassword || this.#restrictions.needsLogin || this.#anonymousRights === "none";
  }

  /** Whether, without TLS, a caller needs the operator's password to get all rights. */
  get needsOperator(): boolean {
    if (this.barrier !== undefined) return true;
    return !this.hasPassword && (this.needsLogin || this.#anonymousRights !== "all");
  }

  /** Whether, without TLS, an untrusted caller has the rights of the default user, as at the Redis port. */
  get admitsAsDefault(): boolean {
    return this.barrier === undefined && !this.needsLogin;
  }

  /**
   * Whether, with TLS, a user's token must come with a client certificate or a voucher: a front end's proof that its
   * Redis port has admitted the client.
   */
  get needsVoucher(): boolean {
    return this.hasTls && this.barrier !== undefined;
  }

  restrict(restrictions: Restrictions): void {
    this.#restrictions = restrictions;
    this.#changed.emit();
  }

  /**
   * Whether a caller with this token has the rights of a server. With TLS, no user's password gives those.
   *
   * @param hasTls whether the caller's connection has TLS
   */
  trusts(token: string | undefined, purpose: Purpose = "keys", hasTls = this.hasTls): boolean {
    const words = wordsOf(token);
    if (words.some((word) => word !== NO_SECRET && this.secrets.includes(word))) return true;
    if (hasTls) return false;
    const awaited = this.#awaited;
    if (purpose === "peers" && awaited?.token && isAmong(awaited.token, words)) awaited.isShown = true;
    if (this.admitsOldServers || (purpose === "peers" && this.#isUnannounced(words))) return true;
    const mayUsePassword = !this.needsOperator || this.#isExempt(purpose);
    return (mayUsePassword && this.#acceptsPassword(words)) || this.#hasOperatorToken(words);
  }

  /**
   * Whether a machine has greeted this one with the password, since the last call with that password. Greetings are
   * repeated, so a caller polls. No call goes out, so neither a secret nor the password reaches a stranger.
   */
  wasGreetedWith(password: string): boolean {
    const token = tokenOfPassword(password);
    const wasShown = this.#awaited?.token === token && this.#awaited?.isShown === true;
    this.#awaited = { token, isShown: false };
    return wasShown;
  }

  #acceptsPassword(words: readonly string[]): boolean {
    const passwords = this.#grpcPortPasswords;
    if (passwords === undefined || this.#isFounding) return true;
    return words.map(hashOfToken).some((hash) => passwords.some(({ tokenHash }) => tokenHash === hash));
  }

  /** Whether this is a machine without a secret or a password, as all are that found a cluster without one. */
  get #isFounding(): boolean {
    return this.#kind === "machine" && this.secrets.all.includes(NO_SECRET);
  }

  /**
   * Whether the words have this process's own password, and the cluster has not revoked that. If all processes restart
   * with a new password, only a master can put it into the ring, and that master may first need the secret.
   */
  #isUnannounced(words: readonly string[]): boolean {
    const { ring } = this.rings;
    if (this.#kind !== "separate" || this.#passwordToken === undefined || ring === undefined) return false;
    return isAmong(this.#passwordToken, words) && revocationOf(ring, this.configured?.hash) === undefined;
  }

  #hasOperatorToken(words: readonly string[]): boolean {
    return this.#derived((secret) => tokenOfPassword(secret)!).some((token) => isAmong(token, words));
  }

  /**
   * Whether a call of this kind may authenticate with the server's password instead of the secret that the cluster's
   * machines share. It may if it can come from a machine that does not know the secret, as during founding.
   */
  #isExempt(purpose: Purpose): boolean {
    // A standalone server uses this service only to tell its former peers that they must not serve.
    if (this.#kind === "alone") return purpose === "peers";
    return this.#isFounding && purpose !== "keys";
  }

  /**
   * Adds vouchers to a client's token. With TLS, they prove that a front end's Redis port has admitted the client. They
   * add no rights.
   */
  vouchedFor(token: string): string {
    const vouchers = this.hasTls ? this.#derived(voucherOf) : [];
    return vouchers.length === 0 ? token : `^${vouchers.join(".")}^${token}`;
  }

  /**
   * Returns a client's token without the vouchers that {@link vouchedFor} has added, and whether one of them is valid.
   */
  unwrap(shown: string | undefined): { token: string | undefined; isVouchedFor: boolean } {
    const [, vouchers, token] = VOUCHED_TOKEN.exec(shown ?? "") ?? [];
    if (vouchers === undefined) return { token: shown, isVouchedFor: false };
    return { token, isVouchedFor: this.#derived(voucherOf).some((own) => isAmong(own, vouchers.split("."))) };
  }

  /** Applies `derive` to each secret that this machine accepts, and returns the results. */
  #derived(derive: (secret: string) => string): string[] {
    return this.secrets.all.filter((secret) => secret !== NO_SECRET).map(derive);
  }

  /** Whether the token is that of a machine, and not merely made from a password. */
  isMachine(token: string | undefined): boolean {
    const words = wordsOf(token);
    return words.some((word) =>
      word !== NO_SECRET && word !== this.#passwordToken && this.secrets.includes(word)
    );
  }

  /**
   * Whether the HTTP port accepts this binary string as a login: a password of the server, a user's token, or
   * `NAME:PASSWORD`.
   */
  admitsLogin(token: string): boolean {
    const hash = hashOfPassword(token);
    if (this.#grpcPortPasswords?.some((password) => password.hash === hash)) return true;
    if (token !== NO_SECRET && this.secrets.includes(token)) return true;
    const state = this.#state;
    this.#logins ??= new Logins(state.users ?? [], defaultUserOf(state, this.configured));
    const user = this.#logins.holderOf(token);
    return user !== undefined && this.#logins.isOn(user);
  }

  get #state(): LoginState {
    return this.rings.ring ?? {};
  }

  #adopt(state: LoginState): void {
    this.#grpcPortPasswords = grpcPortPasswords(state, this.configured);
    const user = defaultUserOf(state);
    const { isOn, takesAnyPassword } = new Acl(user);
    this.#anonymousRights = !isOn || !takesAnyPassword ? "none" : user.admin ? "all" : "some";
    this.#logins = undefined;
    const rules = JSON.stringify([this.#grpcPortPasswords, this.#anonymousRights, this.admitsOldServers]);
    if (rules === this.#rules) return;
    this.#rules = rules;
    this.#changed.emit();
  }
}

function voucherOf(secret: string): string {
  return hashOfPassword(`kv voucher ${secret}`);
}

/** Whether `own` is one of the words. It compares hashes, so that its timing reveals nothing. */
function isAmong(own: string, words: readonly string[]): boolean {
  return words.map(hashOfToken).includes(hashOfToken(own));
}

function wordsOf(token = ""): string[] {
  return (parseActingToken(token)?.own ?? token).split(TOKEN_SEPARATOR, TOKEN_WORDS_MAX);
}
