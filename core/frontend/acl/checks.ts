/** Enforces the users' ACL rules on the sessions of a front end. */

import { logDenial } from "./log.ts";
import type { ClientSession, CommandRow, Server } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { denialText } from "../../keyspace/redis/denial.ts";
import { tryAgain } from "../../router/errors.ts";

const LOST_RIGHTS: Readonly<Record<string, string>> = {
  command: "execute the command or subcommand",
  key: "touch the specified keys",
  channel: "access one of the channels used as arguments",
};

/** The error for a call that the session's user may not make. It is logged. */
export function rightsRefusal(
  session: ClientSession,
  { where, command }: CommandRow,
  args: Args,
): string | undefined {
  const { trouble } = session.server.accounts;
  const { rights } = session.account;
  if ((rights.isUnrestricted && trouble === undefined) || command.isDiscovery?.(session, args)) {
    return undefined;
  }
  if (trouble !== undefined) {
    // Such as PING and MULTI, which neither show nor change anything beyond the connection.
    const isHarmless = where === "here" && command.flags.includes("fast") && command.keys === undefined;
    if (isHarmless && session.transaction === undefined) return undefined;
    session.link.events.failing?.();
    return tryAgain(trouble()).message;
  }
  const denial = rights.denialAhead(command, args);
  if (denial === undefined) return undefined;
  logDenial(session, denial);
  return `NOPERM ${denialText(rights.name, denial)}`;
}

/** Checks a queued call's rights again at EXEC. Returns and logs the error if the user has lost them meanwhile. */
export function lateRefusal(session: ClientSession, { command }: CommandRow, args: Args): string | undefined {
  const denial = session.account.rights.denialAhead(command, args);
  if (denial === undefined) return undefined;
  logDenial(session, denial, "multi");
  return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
    `This command is no longer allowed for the following reason: no permission to ${
      LOST_RIGHTS[denial.reason]
    }`;
}

/** Ends the sessions of a removed user, and as in Redis, those that have lost the right to a subscription. */
export function followUsers({ accounts, sessions }: Pick<Server, "accounts" | "sessions">): void {
  let isGuess = accounts.trouble !== undefined;
  const end = ({ link, lastCommand }: ClientSession) => lastCommand === "acl" ? link.quit() : link.kill();
  accounts.onRevoked((account) => sessions.values().filter((each) => each.uses(account)).forEach(end));
  accounts.onChange(() => {
    for (const session of sessions.values()) {
      if (!isGuess && session.isAuthenticated) {
        if (!maySubscribe(session)) end(session);
      } else if (!session.isSubscribed) session.switchTo(accounts.anonymous);
      else if (session.isAuthenticated && accounts.anonymous === undefined) end(session);
    }
    isGuess = false;
  });
}

function maySubscribe({ account: { rights }, subscriptions, server }: ClientSession): boolean {
  return rights.hasOnlyGrants ||
    (["channel", "pattern", "shard"] as const).every((topic) =>
      subscriptions[topic].values().every((name) =>
        server.sentinel.isEvent(topic, name) ||
        rights.mayUseChannel(topic === "pattern" ? "psubscribe" : "subscribe", name)
      )
    );
}
