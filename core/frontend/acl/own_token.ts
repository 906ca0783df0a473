/** The token of a trusted front end outside a server, such as `kv redis` without TLS. */

import { actingToken, TOKEN_SEPARATOR, TOKEN_WORDS_MAX } from "../../platform/password.ts";
import { tokenOfBinaryPassword, tokenOfPassword } from "../../platform/password_hash.ts";

/**
 * The token with which a front end authenticates to the servers. It begins with the password that the front end was
 * started with, and gains those that clients use for the default user. Any valid one admits the front end, so it
 * survives a password rotation without a restart.
 */
export class OwnToken {
  /**
   * One token for each password of the default user that the front end knows. They are joined into the token that it
   * presents to the servers.
   */
  #words: readonly string[];

  constructor(password: string | undefined) {
    const first = tokenOfPassword(password);
    this.#words = first === undefined ? [] : [first];
  }

  /** Returns a function that gives the current token, confined to the rights of the user if one is named. */
  of(user?: string): () => string | undefined {
    return () => {
      const token = this.#words.join(TOKEN_SEPARATOR) || undefined;
      return user === undefined ? token : actingToken(user, token);
    };
  }

  /**
   * Adds a password to those that the front end presents to the servers. Beyond `TOKEN_WORDS_MAX` of them, another one
   * is dropped.
   *
   * @param password a binary string
   * @param isValid recognizes the tokens that the servers are known to accept, which are dropped last
   */
  add(password: string, isValid: (token: string) => boolean): void {
    const word = tokenOfBinaryPassword(password);
    if (this.#words.includes(word)) return;
    const others = this.#words.toSorted((a, b) => Number(isValid(a)) - Number(isValid(b)));
    this.#words = [...others, word].slice(-TOKEN_WORDS_MAX);
  }
}
