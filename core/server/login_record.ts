/** The file in which a machine notes the users and the password of its last start. */

import { type Declaration, lineFor } from "./declarations.ts";
import { bytesFromText } from "../platform/bytes.ts";
import { hashOfToken } from "../tls/certificates.ts";
import type { Disk } from "../platform/ports.ts";
import { readWhole, replaceFile } from "../platform/replace_file.ts";

/**
 * The name of the file in which a machine records the users and the password of its last start. Each line has a digest,
 * a space and a user's name.
 */
const FILE = "declared-users";
/**
 * The pseudo user name under which the file `declared-users` has the digest of `requirepass`. No real user has this
 * name.
 */
const PASSWORD = "";
/**
 * The suffix that marks a user whose `user` line was not applied. The file `declared-users` then has a second line for
 * that user, with this suffix after the name. No real name has a space.
 */
const OVERRULED = " overruled";

/** What a machine's files said of users and the password at a start. It has only digests. */
export interface LoginRecord {
  /** The digest of each declared user's line, by name. */
  readonly users: ReadonlyMap<string, string>;
  readonly password: string | undefined;
  /** The users whose `user` lines a standalone server has not applied since it was restored from an archive. */
  readonly overruled: ReadonlySet<string>;
}

/** Returns the record of files that declare these users and this password. */
export function recordOf(declared: readonly Declaration[], password: string | undefined): LoginRecord {
  return {
    users: new Map(declared.map((each) => [each.name, hashOfToken(lineFor(each))])),
    password: password === undefined ? undefined : hashOfToken(`requirepass ${password}`),
    overruled: new Set(),
  };
}

/**
 * Reads the machine's record. Returns undefined if the file is missing or damaged: taken for empty, it would make every
 * line look edited.
 */
export function readRecord(disk: Disk, directory: string): LoginRecord | undefined {
  const content = readWhole(disk, `${directory}/${FILE}`);
  if (content === undefined) return undefined;
  const lines = new TextDecoder().decode(content).split("\n");
  if (lines.pop() !== "" || !lines.every((line) => /^[0-9a-f]{64} /.test(line))) return undefined;
  const digests = new Map(lines.map((line) => [line.slice(65), line.slice(0, 64)]));
  const users = new Map([...digests].filter(([name]) => name !== PASSWORD && !name.endsWith(OVERRULED)));
  const overruled = new Set(users.keys().filter((name) => digests.has(name + OVERRULED)));
  return { users, password: digests.get(PASSWORD), overruled };
}

/** Saves the machine's record, unless the file says the same already. Calls must not overlap. */
export async function writeRecord(disk: Disk, directory: string, record: LoginRecord): Promise<void> {
  const before = readRecord(disk, directory);
  const text = textOf(record);
  if (before === undefined || textOf(before) !== text) {
    await replaceFile(disk, directory, FILE, [bytesFromText(text)]);
  }
}

function textOf({ users, password, overruled }: LoginRecord): string {
  const lines = [...users].map(([name, digest]) => `${digest} ${name}\n`);
  if (password !== undefined) lines.push(`${password} ${PASSWORD}\n`);
  for (const name of overruled) lines.push(`${users.get(name)} ${name}${OVERRULED}\n`);
  return lines.join("");
}
