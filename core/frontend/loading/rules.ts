/** What becomes of a command while the server loads. Redis' flag `loading` decides whether it is refused. */

import { CertifiedAccount, LOADING } from "./accounts.ts";
import { reportedFlags } from "../docs/hints.ts";
import type { ClientSession, CommandRow, SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { type Flagged, tableOf } from "../../keyspace/redis/command.ts";
import { matchesGlob } from "../../keyspace/protocol/glob.ts";
import { PUBLISH_COMMANDS } from "../../keyspace/redis/publish.ts";

/**
 * Returns the LOADING error unless the command may run during the load. A Sentinel has no data, so its port refuses
 * nothing.
 */
export function loadingRefusal(
  { server }: ClientSession,
  { command }: CommandRow,
  args: Args,
): string | undefined {
  if (server.sentinel.identity === "sentinel") return undefined;
  const subcommand = command.subcommands && (args[1] ?? "").toLowerCase();
  return reportedFlags(command, subcommand).includes("loading") ? undefined : LOADING;
}

/**
 * Returns the command that answers this call while the server loads its data, or undefined if the call must wait for
 * the cluster. The call must have passed {@link loadingRefusal}.
 */
export function rowWhileLoading(session: ClientSession, row: CommandRow, args: Args): CommandRow | undefined {
  const { command } = row;
  const isHandshake = command.group === "connection" || command.isDiscovery?.(session, args);
  if (!isHandshake && mayLackLogin(session)) return undefined;
  if (session.server.sentinel.identity === "sentinel" || command.needsNoCluster?.(session, args)) return row;
  const local = LOCAL_PUBLISHING.get(command.name);
  const mayPublish = local !== undefined && hasOnlyLocalMessages(session) &&
    session.account.rights.mayUseChannel("publish", args[1]!);
  return mayPublish ? { where: "here", command: local } : undefined;
}

/** Whether the server demands a login, and the session's certificate may turn out to name no user. */
function mayLackLogin(session: ClientSession): boolean {
  if (!session.isAuthenticated || !session.server.accounts.needsLogin) return false;
  return session.account instanceof CertifiedAccount && !session.account.isKnown;
}

/**
 * Whether the cluster will probably admit the session's login. During the load, commands that show or do more than a
 * handshake require that.
 */
export function isVouchedFor(session: ClientSession): boolean {
  return session.isAuthenticated && session.server.loading?.vouchesFor(session.account) === true;
}

/**
 * Whether the session may use pub/sub within this front end alone while the server loads its data. It may if no other
 * front end can publish meanwhile, and the cluster will probably admit its login.
 */
export function hasOnlyLocalMessages(session: ClientSession): boolean {
  return session.server.loading?.options.isAlone === true && isVouchedFor(session);
}

function publishHere({ server }: ClientSession, [name, channel = "", payload = ""]: Args): number {
  const topic = name!.toLowerCase() === "spublish" ? "shard" : "channel";
  let receivers = 0;
  for (const { link, subscriptions } of server.sessions.values()) {
    if (subscriptions[topic].has(channel)) {
      link.events.message(topic, channel, channel, payload);
      receivers++;
    }
    for (const pattern of topic === "shard" ? [] : subscriptions.pattern) {
      if (!matchesGlob(pattern, channel)) continue;
      link.events.message("pattern", pattern, channel, payload);
      receivers++;
    }
  }
  return receivers;
}

const LOCAL_PUBLISHING: ReadonlyMap<string, Flagged<SessionCommand>> = new Map(
  tableOf<SessionCommand>(PUBLISH_COMMANDS.map((command) => ({ ...command, run: publishHere })))
    .map((command) => [command.name, command]),
);
