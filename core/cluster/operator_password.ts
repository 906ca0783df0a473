/** The file from which the operator takes the password for the gRPC port. Only the server's user can read it. */

import { bytesFromText } from "../platform/bytes.ts";
import type { Disk } from "../platform/ports.ts";
import { readWhole, replaceFileNow } from "../platform/replace_file.ts";

export const OPERATOR_PASSWORD_NAME = "operator-password";

/** Reads the operator's password from the directory. Returns undefined if the file is missing or corrupt. */
export function readOperatorPassword(disk: Disk, directory: string): string | undefined {
  const text = new TextDecoder().decode(readWhole(disk, `${directory}/${OPERATOR_PASSWORD_NAME}`)).trim();
  return /^[0-9a-f]{64}$/.test(text) ? text : undefined;
}

export function writeOperatorPassword(disk: Disk, directory: string, password: string): void {
  if (readOperatorPassword(disk, directory) === password) return;
  replaceFileNow(disk, directory, OPERATOR_PASSWORD_NAME, bytesFromText(`${password}\n`));
}
