/** SHA-1, by which Redis names scripts. */

/** The digest of a binary string, in lower-case hex. */
export function sha1Hex(text: string): string {
  // An import would load the module in every process, and most never see a script.
  return process.getBuiltinModule("node:crypto").createHash("sha1").update(text, "latin1").digest("hex");
}
