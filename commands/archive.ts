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
  /** The action-specific flags that this action accepts. */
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
  mark: {
    flags: ["final"],
    run: async (context, name) => (await import("./archive/requests.ts")).mark(context, name),
  },
  base: {
    flags: [],
    run: async (context, argument) => (await import("./archive/requests.ts")).base(context, argument),
  },
  reopen: {
    flags: [],
    run: async (context, argument) => (await import("./archive/requests.ts")).reopen(context, argument),
  },
  "take-over": {
    flags: [],
    run: async (context, argument) => (await import("./archive/requests.ts")).takeOver(context, argument),
  },
};

export const archiveCommand: Command = {
  summary: "list, mark or verify the moments of a continuous archive",
  usage: `archive ${Object.keys(ACTIONS).join("|")} [URL|NAME] [flags]`,
  description: `A server that is started with --archive URL records every change there. URL is a directory, or
s3://BUCKET/PREFIX. kv restore URL --at brings any moment back.

  list URL     shows moments, with the writes and deletes since the row above, and all marks and
               gaps. Rows lie closer where much has happened. --since and --until zoom in.
  verify URL   reads every object, replays each base up to the next, and walks all collections.
               It names what is missing or damaged; the exit code is then 6. If the last moment
               is lost, it has the cluster take a new base.

Without a URL, these two read the archive of cfg.yaml, or else that of the cluster at --addr.

The other actions go to the running cluster at --addr:

  mark NAME    names the present moment, and waits until it is stored. With --final the cluster
               first stops taking writes, so the mark has every write that was acknowledged.
  base         stores a new copy of all keys, and waits for it. Later moments need nothing older.
  reopen       makes the final mark void, and lets the cluster take writes again.
  take-over    lets a cluster write to its archive although it lacks writes that the archive has,
               as after all disks were restored from old images, or although no cut of the archive
               can be read, or its directory has been emptied. The earlier moments stay.`,
  examples: [
    "kv archive list s3://backups/prod",
    "kv archive list /mnt/archive --since '14:00 UTC' --until '14:05 UTC'",
    "kv archive verify s3://backups/prod --archive-key archive.key --since 1d",
    "kv archive mark before-deploy",
  ],
  arity: [1, 2],
  choices: Object.keys(ACTIONS),
  flagsByChoice: Object.fromEntries(Object.entries(ACTIONS).map(([name, { flags }]) => [name, flags])),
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
    flag("final", "make the cluster refuse writes before the mark, until kv archive reopen"),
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
