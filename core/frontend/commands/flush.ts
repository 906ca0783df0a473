/** FLUSHDB and FLUSHALL outside a script. An owner runs them as any unit; this is what comes before and after. */

import { sizes, timeoutOf } from "./databases.ts";
import type { CommandContext } from "../command.ts";
import { completed } from "../eager.ts";
import { type ClientSession, Encoded, type SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { encodeReply, OK } from "../../keyspace/protocol/reply.ts";
import { checkFlushMode, DATABASE_SPECS } from "../../keyspace/redis/databases.ts";
import { KvError, messageOf, readOnlyError } from "../../platform/errors.ts";
import { sealedError, sealOf } from "../../ring/seal.ts";
import { refusal } from "../../router/errors.ts";
import type { Completion } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * Makes the archive record a restore point just before FLUSHDB or FLUSHALL, if that will delete anything. Resolves with
 * false if the user lacks the right to flush; the flush itself will then report that.
 *
 * @param db the database, or undefined for all
 */
export async function prepareFlush(context: CommandContext, db: number | undefined): Promise<boolean> {
  const { client } = context.account;
  try {
    const found = await sizes(context, { estimate: true, flush: true, db });
    if (found.some(({ keys }, each) => keys > 0 && each === (db ?? each))) {
      await client.admin.markBeforeFlush();
    }
    return true;
  } catch (error) {
    if (error instanceof KvError && error.code === "forbidden") return false;
    throw error;
  }
}

/**
 * Flushes one database, or all if `db` is undefined. The reply waits until the slots that it covers have the flush, so that INFO shows
 * it. Without ASYNC it also waits until the memory is free.
 */
async function flush(session: ClientSession, args: Args, db: number | undefined): Promise<Encoded> {
  checkFlushMode(args);
  if (session.formerPort?.isVacant) return new Encoded(encodeReply(OK, session.protocol));
  const { client } = session.account;
  const timeoutMs = timeoutOf(session);
  const ring = await client.ring({ timeoutMs });
  const { following } = ring;
  if (following !== undefined) throw refusal(readOnlyError(following.source));
  if (sealOf(ring) !== undefined) throw refusal(sealedError(ring));
  const isPrepared = await prepareFlush(session, db);
  // Clients drop their caches before the deletes, which would otherwise invalidate them key by key.
  if (isPrepared) session.invalidateCaches();
  const { replies } = await completed<Completion>((done) => session.link.run(session.unitOf([args]), done));
  if (isPrepared) {
    const awaitsSweep = args[1]?.toLowerCase() !== "async";
    await sizes(session, { estimate: false, flush: awaitsSweep, db }).catch((error) =>
      session.world.log("warn", "a flush has committed, but its memory may not be free yet", {
        error: messageOf(error),
      })
    );
  }
  return new Encoded(replies[0]!);
}

/** The command table's rows for FLUSHDB and FLUSHALL. */
export const FLUSH_COMMANDS: readonly SessionCommand[] = [
  { ...DATABASE_SPECS.flushdb, isFlush: true, run: (session, args) => flush(session, args, session.db) },
  { ...DATABASE_SPECS.flushall, isFlush: true, run: (session, args) => flush(session, args, undefined) },
];
