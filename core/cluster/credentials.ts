/** What a `kv server` shows to other machines, and whom it lets in at kv's own port and its HTTP port. */

import { RingKeeper } from "./rings.ts";
import { NO_SECRET, Secrets } from "./secrets.ts";
import { Logins } from "../acl/logins.ts";
import { defaultUserOf, type LoginState, ownPortPasswords, passwordOf } from "../acl/passwords.ts";
import { binaryFromText } from "../platform/bytes.ts";
import { hashOfToken } from "../platform/certificates.ts";
import { Listeners } from "../platform/listeners.ts";
import {
  actingToken,
  hashOfPassword,
  parseActingToken,
  TOKEN_SEPARATOR,
  TOKEN_WORDS_MAX,
  tokenOfPassword,
} from "../platform/password.ts";
import type { TokenJudge } from "../platform/ports.ts";
import type { Password } from "../../proto/gen/kv/v1/ring.ts";

/** The master, the node, the front end and the console of one process share it. */
export class Credentials implements TokenJudge {
  readonly secrets: Secrets;
  /** The password that the process was started with. */
  readonly configured: Password | undefined;
  /** The newest ring of any part of the process. */
  readonly rings = new RingKeeper();
  readonly #passwordToken: string | undefined;
  /** Undefined: kv's own port asks for none. */
  #ownPortPasswords: readonly Password[] | undefined;
  #logins: Logins | undefined;
  readonly #changed = new Listeners<[]>();
  /** The listener is called when a token may have become invalid. */
  readonly onChange = this.#changed.add;

  /** @param firstSecret that of a lone server, which shares it with nobody */
  constructor(password: string | undefined, readonly hasTls: boolean, firstSecret?: string) {
    this.#passwordToken = tokenOfPassword(password);
    this.configured = password === undefined ? undefined : passwordOf(binaryFromText(password));
    this.secrets = new Secrets(firstSecret ?? this.#passwordToken ?? NO_SECRET);
    this.#ownPortPasswords = ownPortPasswords({}, this.configured);
    this.secrets.onChange(() => this.#changed.emit());
    this.rings.onRing((ring) => this.#adopt(ring));
  }

  /**
   * The token that this machine shows. The password is in it for machines that are empty, or have another secret. Until
   * there is a secret, it is the token of version 0.4.
   */
  readonly token = (): string | undefined => {
    const words = new Set([...this.secrets.all, this.#passwordToken ?? NO_SECRET]);
    words.delete(NO_SECRET);
    return [...words].join(TOKEN_SEPARATOR) || undefined;
  };

  /** The same, confined to the rights of the user if one is named. */
  tokenFor(user: string | undefined): () => string | undefined {
    return user === undefined ? this.token : () => actingToken(user, this.token());
  }

  /** Whether the cluster has a password, as far as this machine knows. */
  get hasPassword(): boolean {
    return this.#ownPortPasswords !== undefined;
  }

  /** Whether a caller with this token has the rights of a server. With TLS, no password gives those. */
  trusts(token: string | undefined): boolean {
    const words = wordsOf(token);
    if (words.some((word) => word !== NO_SECRET && this.secrets.includes(word))) return true;
    if (this.hasTls) return false;
    const passwords = this.#ownPortPasswords;
    if (passwords === undefined || this.secrets.all.includes(NO_SECRET)) return true;
    return words.map(hashOfToken).some((hash) => passwords.some(({ tokenHash }) => tokenHash === hash));
  }

  /** Whether the token is that of a machine, and not merely made from a password. */
  isMachine(token: string | undefined): boolean {
    const words = wordsOf(token);
    return words.some((word) =>
      word !== NO_SECRET && word !== this.#passwordToken && this.secrets.includes(word)
    );
  }

  /** For the HTTP port: whether the binary string is a password of the server, a user's token, or `NAME:PASSWORD`. */
  admitsLogin(token: string): boolean {
    const hash = hashOfPassword(token);
    if (this.#ownPortPasswords?.some((password) => password.hash === hash)) return true;
    const state = this.#state;
    this.#logins ??= new Logins(state.users ?? [], defaultUserOf(state, this.configured));
    const user = this.#logins.holderOf(token);
    return user !== undefined && this.#logins.isOn(user);
  }

  get #state(): LoginState {
    return this.rings.ring ?? {};
  }

  #adopt(state: LoginState): void {
    const before = JSON.stringify(this.#ownPortPasswords);
    this.#ownPortPasswords = ownPortPasswords(state, this.configured);
    this.#logins = undefined;
    if (JSON.stringify(this.#ownPortPasswords) !== before) this.#changed.emit();
  }
}

function wordsOf(token = ""): string[] {
  return (parseActingToken(token)?.own ?? token).split(TOKEN_SEPARATOR, TOKEN_WORDS_MAX);
}
