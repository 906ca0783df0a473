/** SELECT, and the number of databases that a front end admits. */

import type { ClientSession } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { parseDatabase } from "../../keyspace/redis/connection.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { KvError } from "../../platform/errors.ts";
import { DATABASES_MAX, LOW_DATABASES } from "../../platform/spaces.ts";
import { databasesFor, databasesOf } from "../../ring/databases.ts";
import { membersOf, type Ring } from "../../ring/ring.ts";

/**
 * How long `CONFIG GET databases` waits for the front end's first ring. It is short, because libraries ask for
 * parameters when they connect.
 */
const RING_TIMEOUT_MS = 250;

/** SELECT. Every cluster has the databases below `LOW_DATABASES`, so only a higher one needs the ring. */
export function select(session: ClientSession, args: Args): Reply | Promise<Reply> {
  const db = parseDatabase(args[1]!, DATABASES_MAX);
  if (db >= LOW_DATABASES) return selectHigh(session, args);
  session.db = db;
  return OK;
}

/**
 * Selects a database that not every cluster has. Many libraries only report a failed SELECT, and go on in database 0.
 * So if the database may exist but cannot be used now, the connection is closed, and the library connects again.
 */
async function selectHigh(session: ClientSession, args: Args): Promise<Reply> {
  const { server, link } = session;
  const configured = databasesFor(server.parameters.get("databases"));
  if (server.loading !== undefined && Number(args[1]) < configured) {
    session.db = Number(args[1]);
    return OK;
  }
  const ring = await ringIfKnown(session, session.account.timeoutMs);
  // The nodes bring the number, so a ring without any does not have it yet.
  const awaitsNodes = ring !== undefined && membersOf(ring).length === 0 && Number(args[1]) >= configured;
  if (ring === undefined || awaitsNodes) {
    link.quit();
    throw new CommandError("TRYAGAIN the number of databases is not known yet, since no server has answered");
  }
  session.db = parseDatabase(args[1]!, countAt(ring, configured));
  return OK;
}

/** The number of databases that CONFIG GET shows. */
export async function databaseCount(session: ClientSession): Promise<number> {
  const configured = databasesFor(session.server.parameters.get("databases"));
  const ring = await ringIfKnown(session, RING_TIMEOUT_MS);
  return ring === undefined ? Math.max(LOW_DATABASES, configured) : countAt(ring, configured);
}

/**
 * Returns the cluster's number of databases: the larger of the ring's and of this server's setting `databases`. The
 * server has asked the master for its number, and the ring that has it may not have arrived yet.
 */
function countAt(ring: Ring, configured: number): number {
  return Math.max(databasesOf(ring), configured);
}

async function ringIfKnown(
  { server, account }: ClientSession,
  timeoutMs: number | undefined,
): Promise<Ring | undefined> {
  if (server.loading !== undefined) return undefined;
  try {
    return await account.client.ring(timeoutMs === undefined ? {} : { timeoutMs });
  } catch (error) {
    if (error instanceof KvError) return undefined;
    throw error;
  }
}
