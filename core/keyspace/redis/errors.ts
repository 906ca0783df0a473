/** Error replies that several families of commands share. Clients match on these texts, so they are Redis' own. */

import { CommandError } from "./reply.ts";

/** One instance: some programs probe types by it, and making an error costs several commands. */
const WRONG_TYPE = new CommandError("WRONGTYPE Operation against a key holding the wrong kind of value");

/** An unknown option, or options that exclude each other. */
export function syntaxError(): CommandError {
  return new CommandError("ERR syntax error");
}

/** The key has another type than the command works on. */
export function wrongType(): CommandError {
  return WRONG_TYPE;
}

/** The command needs a key that does not exist. */
export function noSuchKey(): CommandError {
  return new CommandError("ERR no such key");
}

/** @param name in lower case; a subcommand as `object|encoding` */
export function wrongArity(name: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${name}' command`);
}

/** For a container command such as `OBJECT`, with its arguments as they were sent. */
export function unknownSubcommand([command = "", subcommand = ""]: readonly string[]): CommandError {
  return new CommandError(
    `ERR unknown subcommand '${subcommand.slice(0, 128)}'. Try ${command.toUpperCase()} HELP.`,
  );
}

/** For a known subcommand with arguments that it does not take. */
export function subcommandSyntaxError([command = "", subcommand = ""]: readonly string[]): CommandError {
  return new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try ${command.toUpperCase()} HELP.`,
  );
}
