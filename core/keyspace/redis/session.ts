/** Runs what a front end sends as one atomic unit: a Redis command, a script, or a whole MULTI. */

import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import type { Context } from "../context.ts";
import { type Args, Blocked, hasArity, type Session } from "./command.ts";
import { CommandError, encodeReply, type Protocol, type Reply } from "./reply.ts";
import { REDIS_COMMANDS } from "./table.ts";
import type { Completion, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/** The session of one run. */
export function openSession(
  context: Context,
  db: number,
  protocol: Protocol,
  scripts: readonly string[] = [],
): Session {
  const session: Session = {
    ...context,
    db,
    protocol,
    scripts,
    commandNamed: (name) => REDIS_COMMANDS.get(name.toLowerCase()),
    call(args) {
      const reply = dispatch(session, args);
      return reply instanceof Blocked ? reply.nestedReply : reply;
    },
  };
  return session;
}

/** Runs one command. An error of the command becomes its reply. */
export function dispatch(session: Session, args: Args): Reply | Blocked {
  const command = session.commandNamed(args[0] ?? "");
  if (command === undefined) return { type: "error", text: "ERR unknown command" };
  if (!hasArity(command, args)) {
    return { type: "error", text: `ERR wrong number of arguments for '${command.name}' command` };
  }
  session.spend(1 + (args.length >> 2));
  try {
    return command.run(session, args);
  } catch (error) {
    if (error instanceof CommandError) return { type: "error", text: error.message };
    throw error;
  }
}

/** Runs the unit's calls, unless a watched key has changed. */
export function runUnit(context: Context, unit: RedisUnit, calls: readonly Args[]): Completion {
  const { rows } = context;
  const protocol = unit.protocol === 3 ? 3 : 2;
  const session = openSession(context, unit.db, protocol, unit.scripts.map((text) => readBinary(text)));
  const completion: Completion = { replies: [], aborted: false, blocked: undefined };
  // All are read, so that one trial run finds all that are missing.
  const unchanged = unit.watched.map(({ db, key, position }) =>
    rows.isUnchangedSince(db, readBinary(key), position)
  );
  if (unchanged.includes(false)) return { ...completion, aborted: true };
  for (const args of calls) {
    const reply = unit.multi ? session.call(args) : dispatch(session, args);
    if (reply instanceof Blocked) {
      const keys = reply.keys.map((key) => (
        { db: session.db, key: bytesFromBinary(key), position: rows.position(session.db, key) }
      ));
      completion.blocked = {
        keys,
        timeoutMs: reply.timeoutMs,
        retry: (reply.retry ?? []).map(bytesFromBinary),
      };
    }
    completion.replies.push(encodeReply(reply instanceof Blocked ? reply.timeoutReply : reply, protocol));
  }
  return completion;
}
