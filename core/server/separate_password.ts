/** Brings the password of a separate master or node into the ring, so that it guards the ports of all servers. */

import { readRecord, recordOf, writeRecord } from "./login_record.ts";
import { recordIfPossible, type ServerParts } from "./parts.ts";
import { type AnnouncerParts, PasswordAnnouncer } from "./password.ts";
import { DeclaredUsers } from "./users.ts";
import { NO_MEMBER } from "../acl/passwords.ts";
import type { Credentials } from "../cluster/credentials.ts";
import type { Cancel } from "../platform/ports.ts";
import { membersOf } from "../ring/ring.ts";

/** Applies a node's password by the rules of a machine's `requirepass`. Resolves with what stops its announcements. */
export async function applyNodePassword(
  parts: ServerParts,
  credentials: Credentials,
  password: string | undefined,
): Promise<Cancel> {
  const { disk, directory } = parts;
  if (password === undefined && readRecord(disk, directory)?.password === undefined) {
    // It announces nothing, so that any other process can bring the cluster's first password. The record shows a later
    // start that its password is new.
    await recordIfPossible(parts, () => writeRecord(disk, directory, recordOf([], undefined)));
    return () => {};
  }
  return await new DeclaredUsers({ disk, directory, isAlone: false, credentials, password, declared: [] })
    .apply(parts);
}

/**
 * Makes a master's password that of the cluster, whenever that has none. A master has no record of its last start, so
 * it changes no password. Returns the function that stops this.
 */
export function announceMasterPassword(
  parts: Pick<AnnouncerParts, "clock" | "log" | "connect">,
  { configured: password, rings }: Credentials,
): Cancel {
  if (password === undefined) return () => {};
  const node = {
    // The first node brings its own password, and a record of it.
    get ring() {
      const { ring } = rings;
      return ring !== undefined && ring.passwords === undefined && membersOf(ring).length > 0
        ? ring
        : undefined;
    },
  };
  const configured = { machine: NO_MEMBER, password, isChanged: false, declaresDefault: false };
  return new PasswordAnnouncer({ ...parts, node, isAlone: false }, configured, () => Promise.resolve())
    .start();
}
