/** Builds the row of a command that consists of subcommands, such as CLIENT; and what the families share. */

import type { ClientSession, SessionCommand } from "../session.ts";
import { type Args, type CommandSpec, hasArity } from "../../keyspace/redis/command.ts";
import { unknownSubcommand, wrongArity } from "../../keyspace/redis/errors.ts";
import { CommandError, type Reply } from "../../keyspace/redis/reply.ts";

/** One subcommand. */
export interface Subcommand {
  /** Counts the command's name, too. */
  readonly arity: number;
  /** Its arguments, for HELP. */
  readonly usage?: string;
  readonly run: SessionCommand["run"];
}

/** The row. It adds HELP. The key `""` is the command without a subcommand. */
export function withSubcommands(
  spec: CommandSpec,
  own: Readonly<Record<string, Subcommand>>,
): SessionCommand {
  const title = spec.name.toUpperCase();
  const help = (): Reply =>
    [
      `${title} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
      ...[...all].map(([name, { usage = "" }]) => `${name.toUpperCase()} ${usage}`.trim()).filter(Boolean),
    ].map((text) => ({ type: "status", text }));
  const all = new Map<string, Subcommand>([...Object.entries(own), ["help", { arity: 2, run: help }]]);
  const nameIn = (args: Args) => args[1]?.toLowerCase() ?? "";
  return {
    ...spec,
    refusal(args) {
      const found = args[1] === "" ? undefined : all.get(nameIn(args));
      if (found === undefined) return unknownSubcommand(args).message;
      return hasArity({ ...spec, arity: found.arity }, args)
        ? undefined
        : wrongArity(`${spec.name}|${nameIn(args)}`).message;
    },
    run: (session, args) => all.get(nameIn(args))!.run(session, args),
  };
}

/** For `SessionCommand.isPipelined`. */
export const always = (): boolean => true;

/** @throws CommandError unless the session's user is an admin */
export function requireAdmin({ account }: ClientSession, command: string): void {
  if (account.isAdmin) return;
  throw new CommandError(`NOPERM this user has no permissions to run the '${command}' command`);
}

/** Text that RESP3 marks as such. */
export function verbatim(text: string): Reply {
  return { type: "verbatim", format: "txt", text };
}

/** A map, from keys and values in turn. */
export function map(...items: Reply[]): Reply {
  return { type: "map", items };
}
