/** `kv archive`: looks into a continuous archive. */

import { archiveKeyFlag, untilFlag } from "./archive/source.ts";
import {
  clientFlags,
  type Command,
  type Context,
  flag,
  outputFlag,
  refuseTyped,
} from "./framework/command.ts";

interface Action {
  /** The flags that it takes, of those that not all actions take. */
  readonly flags: readonly string[];
  run(context: Context, argument: string | undefined): Promise<number>;
}

const ACTIONS: Readonly<Record<string, Action>> = {
  list: {
    flags: ["archive-key", "since", "until", "limit"],
    run: async (context, url) => (await import("./archive/list.ts")).list(context, url),
  },
  verify: {
    flags: ["archive-key", "since"],
    run: async (context, url) => (await import("./archive/verify.ts")).verify(context, url),
  },
};

export const archiveCommand: Command = {
  summary: "list the moments of a continuous archive, or verify it",
  usage: `archive ${Object.keys(ACTIONS).join("|")} [URL] [flags]`,
  description: `A server that is started with --archive URL records every change there. URL is a directory, or
s3://BUCKET/PREFIX. kv restore URL --at brings any moment back.

  list URL     shows moments, with the writes and deletes since the row above, and all marks and
               gaps. Rows lie closer where much has happened. --since and --until zoom in.
  verify URL   reads every object, replays each base up to the next, and walks all collections.
               It names what is missing or damaged; the exit code is then 6.`,
  examples: [
    "kv archive list s3://backups/prod",
    "kv archive list /mnt/archive --since '14:00 UTC' --until '14:05 UTC'",
    "kv archive verify s3://backups/prod --archive-key archive.key --since 1d",
  ],
  arity: [1, 2],
  choices: Object.keys(ACTIONS),
  flags: [
    ...clientFlags,
    outputFlag,
    archiveKeyFlag,
    flag(
      "since TIME",
      'begin at this time, mark or cut, such as 2h or "14:02 UTC" (default: the first moment)',
    ),
    untilFlag,
    flag("limit N", "list about N moments (default 20)", { min: 2, max: 1000 }),
  ],
  run(context) {
    const [name, argument] = context.args;
    const action = ACTIONS[name!]!;
    const others = Object.values(ACTIONS).flatMap(({ flags }) => flags).filter((flag) =>
      !action.flags.includes(flag)
    );
    refuseTyped(context.typed, others, (flag) => `kv archive ${name} takes no ${flag}`);
    return action.run(context, argument);
  },
};
