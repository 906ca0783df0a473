/** The token of a trusted front end outside a server, such as `kv redis` without TLS. */

import {
  actingToken,
  TOKEN_SEPARATOR,
  TOKEN_WORDS_MAX,
  tokenOfBinaryPassword,
  tokenOfPassword,
} from "../../platform/password.ts";

/**
 * It begins with the password that the front end was started with, and grows by those that clients use for the default
 * user. Any valid one admits the front end, so it outlasts a rotation without a restart.
 */
export class OwnToken {
  /** The token of each password. */
  #words: readonly string[];

  constructor(password: string | undefined) {
    const first = tokenOfPassword(password);
    this.#words = first === undefined ? [] : [first];
  }

  /** Confined to the rights of the user, if one is named. */
  of(user?: string): () => string | undefined {
    return () => {
      const token = this.#words.join(TOKEN_SEPARATOR) || undefined;
      return user === undefined ? token : actingToken(user, token);
    };
  }

  /**
   * @param password a binary string
   * @param isValid tells the tokens that the servers are known to take, which must not make room
   */
  add(password: string, isValid: (token: string) => boolean): void {
    const word = tokenOfBinaryPassword(password);
    if (this.#words.includes(word)) return;
    const others = this.#words.toSorted((a, b) => Number(isValid(a)) - Number(isValid(b)));
    this.#words = [...others, word].slice(-TOKEN_WORDS_MAX);
  }
}
