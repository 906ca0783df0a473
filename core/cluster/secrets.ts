/** The secret by which the servers of a cluster know each other, whatever becomes of the passwords. */

import { bytesFromText } from "../platform/bytes.ts";
import { hashOfToken } from "../tls/certificates.ts";
import { Listeners } from "../platform/listeners.ts";
import { TOKEN_WORDS_MAX } from "../platform/password.ts";
import type { Disk } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";

/** The name of the file with the machine's secrets. It has one on each line, the present one first. */
export const SECRETS_NAME = "secrets";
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
    if (isMember) this.load(disk, directory);
  }

  /** Takes the secrets from the directory's file, if it has one. */
  load(disk: Disk, directory: string): void {
    const text = new TextDecoder().decode(readWhole(disk, `${directory}/${SECRETS_NAME}`));
    // A corrupt file counts as none. The machine gets its secret again when it joins.
    if (/^[0-9a-f]{64}\n(([0-9a-f]{64})?\n)*$/.test(text)) this.#all = text.split("\n").slice(0, -1);
  }

  /** Writes the secrets to the directory's file. */
  save(disk: Disk, directory: string, all = this.#all): void {
    const text = all.map((secret) => `${secret}\n`).join("");
    if (new TextDecoder().decode(readWhole(disk, `${directory}/${SECRETS_NAME}`)) === text) return;
    replaceFileNow(disk, directory, SECRETS_NAME, bytesFromText(text));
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
    this.replace(withPresent(secret, this.#all));
  }

  retireFormer(): void {
    this.replace(this.#all.slice(0, 1));
  }

  /** Makes these the valid secrets, the present one first. */
  replace(all: readonly string[]): void {
    if (all.length === this.#all.length && all.every((secret, i) => secret === this.#all[i])) return;
    if (this.#place !== undefined) this.save(this.#place.disk, this.#place.directory, all);
    this.#all = all;
    this.#changed.emit();
  }
}

/** Returns the secrets after `secret` has become the present one. */
export function withPresent(secret: string, all: readonly string[]): string[] {
  // The oldest is the one that all machines have.
  return [secret, ...all.filter((each) => each !== secret).slice(1 - SECRETS_MAX)];
}
