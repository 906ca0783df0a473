/** `kv restore`: writes the keys and users of a backup into a cluster. Its steps are in `restore/`. */

import { lowerPriority } from "./backup/priority.ts";
import { BackupFile } from "./backup/file.ts";
import { loadOptionsOf, verboseFlag } from "./bulk/options.ts";
import { withProgressLines } from "./bulk/progress.ts";
import { clientFlags, type Command, type Context, ExitCode, flag, UsageError } from "./framework/command.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { printDryRun } from "./restore/dry_run.ts";
import { checkSaved, Restore, type RestoreOptions } from "./restore/keys.ts";
import { restoreUsers, type UserOptions } from "./restore/users.ts";
import type { SavedData } from "../core/bulk/backup/saved_data.ts";
import { isEverything, keysIn } from "../core/bulk/listing.ts";
import { bytesOf } from "../core/platform/escapes.ts";

export const restoreCommand: Command = {
  summary: "write the keys and users of a backup into a cluster",
  usage: "restore FILE [flags]",
  description:
    `Verifies the whole backup and checks it against the cluster's size limits. Then it writes the keys and
users into a cluster that has no keys. With --into-existing the cluster may have keys: they stay as
they are, and only missing ones are written. That also finishes an interrupted restore.
With --replace the keys and function libraries become those of the backup: all others are deleted.
With --only or --db, no other key is written or deleted, and libraries and users stay as they are.
A collection appears whole or not at all. Keys expire when they would have expired.
Existing users stay as they are.
All new versions are higher than those of the lost cluster, so no old --if-version matches.
A restore that fails after its first write prints a count and exits with 5.
If FILE is -, the backup comes from standard input. kv copies it into $TMPDIR, to verify it first.`,
  examples: [
    "kv restore monday.kv",
    "kv restore monday.kv --into-existing",
    "kv restore monday.kv --only user: --replace --dry-run",
    "ssh vault cat monday.kv | kv restore -",
  ],
  arity: [1, 1],
  flags: [
    ...clientFlags,
    flag("into-existing", "write only the keys that do not exist now"),
    flag("replace", "overwrite the keys that exist, and delete those that the source does not have"),
    flag("only PREFIX", "restore only the keys that begin with this"),
    flag("db NUMBER", "restore only this Redis database"),
    flag("dry-run", "write nothing, and name the keys that would be created, changed and deleted"),
    flag("ttl absolute|remaining", "keep the expiry times, or give keys the TTLs that they had left", {
      default: "absolute",
    }),
    flag("skip", "leave out keys that are damaged, or exceed this cluster's size limits"),
    flag("users yes|no", "add missing users. Default: yes, unless they are of this same cluster"),
    verboseFlag,
  ],
  async run(context) {
    const options = restoreOptionsOf(context);
    lowerPriority();
    using file = await BackupFile.named(context.args[0]!, context.io);
    await restoreFrom(context, options, file.asSavedData());
    return ExitCode.done;
  },
};

function restoreOptionsOf(context: Context): RestoreOptions {
  const { io, flags } = context;
  if (flags.boolean("replace") && flags.boolean("into-existing")) {
    throw new UsageError("--into-existing keeps the keys that --replace overwrites: choose one");
  }
  const only = flags.text("only");
  // An unset variable in a script must not turn the restore of a few keys into that of all.
  if (only === "") throw new UsageError("--only is empty. To restore all keys, leave it out");
  const scope = { prefix: bytesOf(only ?? ""), db: databaseOf(flags) };
  if (flags.text("users") === "yes" && !isEverything(scope)) {
    throw new UsageError("--only and --db leave the users alone, so --users yes cannot go with them");
  }
  return {
    ...loadOptionsOf(context),
    io: withProgressLines(io),
    // A dry run that names no mode shows all differences.
    replaces: flags.boolean("replace") || flags.boolean("dry-run") && !flags.boolean("into-existing"),
    scope,
    keepsRemainingTtls: flags.text("ttl") === "remaining",
  };
}

async function restoreFrom(context: Context, options: RestoreOptions, saved: SavedData): Promise<void> {
  const { io, flags, config } = context;
  const summary = await checkSaved(options, saved);
  if (summary.keys === 0 && flags.text("only")?.includes("*")) {
    throw new UsageError(
      "no saved key begins with the text of --only. It is a prefix, not a pattern: leave out the *",
    );
  }
  const client = await context.connect();
  using restore = await Restore.prepare(options, client, saved, summary);
  const inTheWay = flags.boolean("replace") || flags.boolean("into-existing")
    ? undefined
    : await keysInTheWay(restore);
  const users: UserOptions = {
    io,
    noun: saved.noun,
    addsMissing: flags.text("users") === undefined ? undefined : flags.text("users") === "yes",
    hasTls: config.tls !== "off",
  };
  if (flags.boolean("dry-run")) {
    await printDryRun(restore, users);
    if (inTheWay !== undefined) io.err(`${inTheWay}, so this restore needs --replace`);
    return;
  }
  if (inTheWay !== undefined) {
    throw new UsageError(
      `${inTheWay}. Restore into a new cluster, or add --into-existing to keep them, ` +
        "or --replace to overwrite and delete them",
    );
  }
  await restore.write(async () => {
    if (isEverything(options.scope)) await restoreUsers(users, client, summary);
  });
}

/** Says which keys the cluster has where the restore would write. Undefined if it has none there. */
async function keysInTheWay(
  { options: { scope }, target: { to }, presentKeys }: Restore,
): Promise<string | undefined> {
  if (presentKeys === 0) return undefined;
  if (isEverything(scope)) return `the cluster has ${presentKeys} keys`;
  for await (const _ of keysIn(to, scope, { keysOnly: true, timeoutMs: to.timeoutMs })) {
    return "the cluster has keys in the part to restore";
  }
  return undefined;
}
