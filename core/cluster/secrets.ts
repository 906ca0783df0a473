/** The secret by which the machines of `kv server` know each other, whatever becomes of the passwords. */

import { bytesFromText } from "../platform/bytes.ts";
import { hashOfToken } from "../tls/certificates.ts";
import { Listeners } from "../platform/listeners.ts";
import { TOKEN_WORDS_MAX } from "../platform/password.ts";
import type { Disk } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";

/** The name of the file with the machine's secrets. It has one on each line, the present one first. */
export const SECRETS_NAME = "secrets";
const OWNER_ONLY = 0o600;
export const SECRET_BYTES = 32;
/**
 * The most secrets that a machine accepts at once. Each failed attempt to found a cluster adds one. A machine's token
 * has room for this many, and for a password.
 */
const SECRETS_MAX = TOKEN_WORDS_MAX - 1;

/** The placeholder for the secret of a machine that has neither a secret nor a password. Anybody can show it. */
export const NO_SECRET = "";

/**
 * The secrets that a machine shows and accepts. While the machines change from one secret to the next, both are valid.
 */
export class Secrets {
  /** The valid secrets, the present one first. There is at least one. */
  #all: readonly string[];
  #place: { readonly disk: Disk; readonly directory: string } | undefined;
  readonly #changed = new Listeners<[]>();
  readonly onChange = this.#changed.add;

  /** Starts with the secret `first`, which applies until {@link adopt} is called. */
  constructor(first: string) {
    this.#all = [first];
  }

  get all(): readonly string[] {
    return this.#all;
  }

  /** Whether a former secret is still valid. */
  get isSwitching(): boolean {
    return this.#all.length > 1;
  }

  /**
   * Loads the secrets from the directory, and saves each change there from now on.
   *
   * @param isMember false if the machine is no member, so that a file in the directory is a leftover of an earlier
   * cluster
   */
  keepIn(disk: Disk, directory: string, isMember: boolean): void {
    this.#place = { disk, directory };
    const content = isMember ? readWhole(disk, `${directory}/${SECRETS_NAME}`) : undefined;
    const text = new TextDecoder().decode(content);
    // A corrupt file counts as none. The machine gets its secret again when it joins.
    if (/^[0-9a-f]{64}\n(([0-9a-f]{64})?\n)*$/.test(text)) this.#all = text.split("\n").slice(0, -1);
  }

  /**
   * Whether this part of a caller's token is one of the secrets that the machine accepts. It compares hashes, so that
   * its timing reveals nothing.
   */
  includes(word: string): boolean {
    const hash = hashOfToken(word);
    return this.#all.some((secret) => hashOfToken(secret) === hash);
  }

  /** Makes this the present secret, and keeps the former ones valid. */
  adopt(secret: string): void {
    if (secret === this.#all[0]) return;
    const former = this.#all.filter((each) => each !== secret);
    // The oldest is the one that all machines have.
    this.#set([secret, ...former.slice(1 - SECRETS_MAX)]);
  }

  retireFormer(): void {
    if (this.isSwitching) this.#set(this.#all.slice(0, 1));
  }

  #set(all: readonly string[]): void {
    if (this.#place !== undefined) {
      const content = bytesFromText(all.map((secret) => `${secret}\n`).join(""));
      replaceFileNow(this.#place.disk, this.#place.directory, SECRETS_NAME, content, OWNER_ONLY);
    }
    this.#all = all;
    this.#changed.emit();
  }
}
