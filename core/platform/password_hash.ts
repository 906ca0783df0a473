/**
 * The hashes of passwords, and the tokens that are made of them. A short command without a password does not import
 * this, since loading `node:crypto` would take a fifth of its time.
 */

import { binaryFromText } from "./bytes.ts";
import { passwordOfEnvironment } from "./password.ts";
import { newSha256 } from "./sha256.ts";

/** The token of a client's password, which is by default that of the environment. */
export function tokenOfClient(password: string | undefined = passwordOfEnvironment()): string | undefined {
  return tokenOfPassword(password);
}

/** What stands for the password in kv's own protocols, where a token is one word of ASCII. */
export function tokenOfPassword(password: string | undefined): string | undefined {
  return password && tokenOfBinaryPassword(binaryFromText(password));
}

export function tokenOfBinaryPassword(password: string): string {
  // Not its plain hash, which ACL LIST shows.
  return hashOfPassword(`kv token ${password}`);
}

/** Returns the hash with which a server compares the token of this password, a binary string. */
export function tokenHashOfPassword(password: string): string {
  return hashOfPassword(tokenOfBinaryPassword(password));
}

/** Returns the SHA-256 in hex of a password, a binary string, as Redis stores it. */
export function hashOfPassword(password: string): string {
  return newSha256().update(password, "latin1").digest("hex");
}

/** Whether `given`, a binary string, is the password. It compares hashes, so that its timing reveals nothing. */
export function isPassword(given: string, password: string): boolean {
  return hashOfPassword(given) === hashOfPassword(binaryFromText(password));
}
