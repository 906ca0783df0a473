/** `kv put --session`: keeps a key for as long as the user's command runs, or until a signal. */

import { type Context, UnfinishedError } from "./framework/command.ts";
import { connectToDatabase } from "./keyspace/stored.ts";
import { Supervisor } from "./process/child.ts";
import { hold } from "./process/hold.ts";
import type { PutOptions, WriteResult } from "../core/client/api.ts";

interface SessionPut {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Its `ttlMs` is the session's. */
  readonly options: Omit<PutOptions, "keepTtl">;
  /** Prints the result of the put, and returns its exit code. */
  readonly report: (result: WriteResult) => number;
}

/** Puts the key in a session of its own, holds that, and resolves with the exit code. */
export async function putInSession(context: Context, put: SessionPut): Promise<number> {
  const { key, value, options: { ttlMs, ...condition }, report } = put;
  const client = await connectToDatabase(context);
  using supervisor = new Supervisor(context.io);
  const { stopped: signal } = supervisor;
  try {
    await using session = await client.session({ ...ttlMs !== undefined && { ttlMs }, signal });
    const result = await session.put(key, value, { ...condition, signal });
    if (result.outcome === "condition-failed") return report(result);
    const held = { lost: session.lost, env: {}, announce: () => report(result) };
    return supervisor.signalCode ?? await hold(context, supervisor, held);
  } catch (error) {
    if (supervisor.signalCode === undefined || error instanceof UnfinishedError) throw error;
    return supervisor.signalCode;
  }
}
