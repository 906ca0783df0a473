/** SHA-256 of text that comes in pieces. */

import { createHash, type Hash } from "node:crypto";

/** A hash without input yet. */
export function newSha256(): Hash {
  return createHash("sha256");
}
