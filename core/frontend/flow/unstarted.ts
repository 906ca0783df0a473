/** Finds the commands that a closed connection is still to start, so that its writes among them can keep their place. */

import { CommandNames } from "../command_names.ts";
import { ProtocolError, type Request, type RequestParser } from "../parser.ts";
import type { ClientSession } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { hasArity } from "../../keyspace/redis/command.ts";

/** More input than this is not looked through. It is more than a connection reads ahead while it makes progress. */
const BYTES_MAX = 2 << 20;

/**
 * Returns the calls, under their real names, of the open transaction and of all complete requests. Returns undefined
 * if there are too many, or if they cannot be read ahead.
 *
 * @param next the request that has been parsed, and waits
 * @param parser undefined if the input has no further complete request
 */
export function unstartedCalls(
  { server, transaction, isAuthenticated }: ClientSession,
  next: Request | undefined,
  parser: RequestParser | undefined,
): Args[] | undefined {
  if (parser !== undefined && (parser.heldBytes > BYTES_MAX || !parser.isBetweenRequests)) return undefined;
  const calls = transaction?.queued.map(({ args }) => args) ?? [];
  const ahead = parser?.fork();
  try {
    for (
      let request = next ?? ahead?.next(isAuthenticated);
      request;
      request = ahead?.next(isAuthenticated)
    ) {
      const { args = [] } = request;
      const command = server.shared(CommandNames).rowOf(server, args[0] ?? "")?.command;
      if (command !== undefined && hasArity(command, args)) calls.push(args.with(0, command.name));
    }
  } catch (error) {
    // The connection ends at this error, when its own parser gets there.
    if (!(error instanceof ProtocolError)) throw error;
  }
  return calls;
}
