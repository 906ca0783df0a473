/** ACL LOG: the denials at this front end. */

import { lineOf } from "../client_line.ts";
import type { ClientSession } from "../session.ts";
import type { Denial } from "../../keyspace/redis/denial.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import type { CommandSpec } from "../../keyspace/redis/command.ts";
import { readBinary } from "../../platform/bytes.ts";

/**
 * ACL LOG merges a new denial into an equal one, as Redis does, if that is among this many latest entries and is at
 * most `GROUPED_MS` old.
 */
const GROUPED_ENTRIES = 10;
const GROUPED_MS = 60_000;
const TEXT_BYTES_MAX = 1024;
const GRANT_REFUSAL = /^-(NOPERM|EXECABORT) .* may not (read|write) /;

export interface LogEntry extends Denial {
  readonly context: "toplevel" | "multi" | "lua";
  readonly user: string;
  readonly id: number;
  readonly count: number;
  readonly client: string;
  readonly createdMs: number;
  readonly updatedMs: number;
}

/** The entries of ACL LOG. Each front end has one instance. */
export class AclLog {
  /** The logged denials, newest first. */
  entries: LogEntry[] = [];
  nextId = 0;
}

/** Records a denial in ACL LOG and in the statistics. A failed login has the reason `auth`. */
export function logDenial(
  session: ClientSession,
  denial: Denial,
  context: LogEntry["context"] = session.transaction === undefined ? "toplevel" : "multi",
  name = session.account.name,
): void {
  const log = session.shared(AclLog);
  const { entries } = log;
  const nowMs = Math.floor(session.world.clock.wallMs());
  const { reason } = denial;
  const object = clipped(denial.object);
  const user = clipped(name);
  const { denied } = session.stats;
  denied.set(reason, (denied.get(reason) ?? 0) + 1);
  if (reason !== "auth") session.userStats.denials++;
  const place = entries.slice(0, GROUPED_ENTRIES).findIndex((entry) =>
    entry.reason === reason && entry.context === context && entry.object === object && entry.user === user &&
    nowMs - entry.updatedMs <= GROUPED_MS
  );
  const { id, count, createdMs } = place < 0
    ? { id: log.nextId++, count: 0, createdMs: nowMs }
    : entries.splice(place, 1)[0]!;
  const client = lineOf(session).trimEnd();
  entries.unshift({
    reason,
    object,
    context,
    user,
    id,
    count: count + 1,
    client,
    createdMs,
    updatedMs: nowMs,
  });
  entries.splice(session.server.parameters.get("acllog-max-len"));
}

/** Truncates a text for the log. It makes a copy, since a slice would keep its whole request in memory. */
function clipped(text: string): string {
  return [...text.slice(0, TEXT_BYTES_MAX)].join("");
}

/** Logs an error reply if it is an owner's refusal under the user's grants, which only the owner checks. */
export function logRefusedGrant(
  session: ClientSession,
  command: CommandSpec,
  args: Args,
  reply: Uint8Array,
): void {
  if (!session.isAuthenticated || !session.account.rights.hasOnlyGrants) return;
  if (!GRANT_REFUSAL.test(readBinary(reply, 0, Math.min(reply.length, TEXT_BYTES_MAX)))) return;
  // A command such as FLUSHDB or EXEC names no key.
  logDenial(session, session.account.rights.denial(command, args) ?? { reason: "key", object: command.name });
}
