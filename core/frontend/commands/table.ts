/** The table of the commands that the front end runs or prepares itself. Each family's file ends in its rows. */

import { DATABASE_COMMANDS } from "./databases.ts";
import type { LocalCommand } from "../command.ts";

const FAMILIES: readonly (readonly LocalCommand[])[] = [DATABASE_COMMANDS];

/** By name, in lower case. */
export const LOCAL_COMMANDS: ReadonlyMap<string, LocalCommand> = new Map(
  FAMILIES.flat().map((command) => [command.name, command]),
);
