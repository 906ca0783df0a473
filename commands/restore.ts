/** `kv restore`: writes the keys and users of a backup or an archive into a cluster. Its steps are in `restore/`. */

import { Pacer } from "../core/platform/pacer.ts";
import { archiveKeyFlag, openCatalog } from "./archive/source.ts";
import { lowerPriority } from "./backup/priority.ts";
import { BackupFile } from "./backup/file.ts";
import { loadOptionsOf, verboseFlag } from "./bulk/options.ts";
import { withProgressLines } from "./bulk/progress.ts";
import {
  clientFlags,
  type Command,
  type Context,
  ExitCode,
  flag,
  refuseTyped,
  UsageError,
} from "./framework/command.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { downloadMoment } from "./restore/archive.ts";
import { caughtUp, warnOfMissedWrites } from "./restore/before_flush.ts";
import { printDryRun } from "./restore/dry_run.ts";
import { checkSaved, Restore, type RestoreOptions } from "./restore/keys.ts";
import { markForUndo } from "./restore/undo.ts";
import { restoreUsers, type UserOptions } from "./restore/users.ts";
import { warnOfWriters } from "./restore/writers.ts";
import { parseAt } from "../core/archive/reading/at.ts";
import { Catalog } from "../core/archive/reading/catalog.ts";
import type { NamedArchive } from "../core/archive/reading/commands.ts";
import { findMoment } from "../core/archive/reading/find.ts";
import { hasScheme } from "../core/archive/store/location.ts";
import type { SavedData } from "../core/bulk/backup/saved_data.ts";
import { isEverything, keysIn } from "../core/bulk/listing.ts";
import { ScratchFile } from "../core/bulk/scratch_file.ts";
import { servedSlots } from "../core/bulk/served_slots.ts";
import { openNameless } from "../core/platform/disk.ts";
import { quietly } from "../core/platform/errors.ts";
import { bytesOf } from "../core/platform/escapes.ts";
import { systemClock } from "../core/platform/system.ts";
import { BEFORE_FLUSH } from "../core/ring/archiving.ts";

/** The longest slice of work. The progress bar and the client's connections are served between two slices. */
const SLICE_MS = 50;

interface Opened {
  readonly saved: SavedData;
  readonly archive?: NamedArchive;
  /**
   * Checks again, just before the first write, that the named point in the archive (a mark) is unambiguous. Rejects if
   * it no longer is.
   */
  confirm?(): Promise<void>;
}

export const restoreCommand: Command = {
  summary: "write the keys of a backup, or of a moment in an archive, into a cluster",
  usage: "restore [FILE | ARCHIVE] [flags]",
  description:
    `FILE is a backup, or - for standard input. ARCHIVE is the directory or s3://BUCKET/PREFIX that a
server's --archive names. With --at and no argument, it is the archive of the cluster itself.
kv first reads and checks all of the source, which may need space in $TMPDIR.
It then writes the keys and missing users into a cluster that has no keys.
With --into-existing the cluster may have keys: they stay as they are, and only missing ones are
written. That also finishes an interrupted restore.
With --replace the keys and function libraries become those that were saved: all others are deleted.
With --only or --db, no other key is written or deleted, and libraries and users stay as they are.
The search indexes come back with all of database 0.
Each key appears whole, but not all at once: stop their writers first. --replace warns if
the cluster is taking writes.
Keys expire when they would have expired.
All new versions are higher than those of a lost cluster, so no old --if-version matches.
If the cluster has an archive, the restore first prints the command that undoes it.
A restore that fails after its first write prints a count and exits with 5.`,
  examples: [
    "kv restore monday.kv",
    "kv restore --at before-flush --replace",
    "kv restore s3://bucket/prod --at 2026-03-01T14:02:00Z --only user: --replace --dry-run",
    "ssh vault cat monday.kv | kv restore -",
  ],
  arity: [0, 1],
  flags: [
    ...clientFlags,
    flag(
      "at MOMENT",
      'of an archive: a time such as "10m ago", a mark, or the number of a cut (default: latest)',
    ),
    archiveKeyFlag,
    flag("into-existing", "write only the keys that do not exist now"),
    flag("replace", "overwrite the keys that exist, and delete those that the source does not have"),
    flag("only PREFIX", "restore only the keys that begin with this"),
    flag("db NUMBER", "restore only this Redis database"),
    flag("dry-run", "write nothing, and name the keys that would be created, changed and deleted"),
    flag("ttl absolute|remaining", "keep the expiry times, or give keys the TTLs that they had left", {
      default: "absolute",
    }),
    flag("skip", "leave out keys that are damaged, or exceed this cluster's size limits"),
    flag("users yes|no", "add missing users. Default: yes, unless this cluster has removed them"),
    flag("mark yes|no", "first store a mark in the cluster's archive, to undo the restore by", {
      default: "yes",
    }),
    flag("force", "let --replace overwrite keys with the archive of another cluster", { isRare: true }),
    verboseFlag,
  ],
  async run(context) {
    const options = restoreOptionsOf(context);
    lowerPriority();
    using cleanup = new DisposableStack();
    const [source] = context.args;
    if (source === undefined && context.flags.text("at") === undefined) {
      throw new UsageError(
        "name a backup or an archive, or give --at for a moment of this cluster's own archive",
      );
    }
    const open = source === undefined || isArchive(source) ? openMoment : openBackup;
    await restoreFrom(context, options, await open(context, options, cleanup));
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
    replaces: flags.boolean("replace") || (flags.boolean("dry-run") && !flags.boolean("into-existing")),
    scope,
    keepsRemainingTtls: flags.text("ttl") === "remaining",
  };
}

function isArchive(word: string): boolean {
  return hasScheme(word) || /^s3:/i.test(word) || quietly(() => Deno.statSync(word).isDirectory) === true;
}

async function openBackup(
  { args, typed }: Context,
  { io }: RestoreOptions,
  cleanup: DisposableStack,
): Promise<Opened> {
  const file = cleanup.use(await BackupFile.named(args[0]!, io));
  refuseTyped(typed, ["at", "archive-key"], (flag) => `${flag} is for an archive, and ${args[0]} is a file`);
  return { saved: file.asSavedData() };
}

async function openMoment(
  context: Context,
  { io }: RestoreOptions,
  cleanup: DisposableStack,
): Promise<Opened> {
  const { args, flags } = context;
  const at = parseAt(flags.text("at") ?? "latest", systemClock.wallMs());
  const undoesFlush = at.kind === "mark" && at.name === BEFORE_FLUSH;
  const opened = await openCatalog(context, args[0]);
  const catalog = undoesFlush ? await caughtUp(context, opened) : opened;
  const moment = await findMoment(catalog, at);
  if (undoesFlush) await warnOfMissedWrites(context, catalog, moment);
  // The download may take minutes, so what can refuse the restore without it comes first.
  await checkOrigin(context, catalog.head.clusterId);
  const scratch = cleanup.use(new ScratchFile(openNameless));
  return {
    saved: await downloadMoment(io, catalog, moment, { scratch, pacer: new Pacer(systemClock, SLICE_MS) }),
    archive: catalog.archive.named,
    // The name may have come to mean a second moment during the download.
    async confirm() {
      if (at.kind === "mark") await findMoment(await Catalog.open(catalog.archive), at);
    },
  };
}

/**
 * Reports an archive of another cluster, and refuses to overwrite keys with it unless --force is given. That guards
 * --replace against a wrong URL or --addr.
 */
async function checkOrigin({ io, flags, connect }: Context, origin: string): Promise<void> {
  const client = await connect();
  const { clusterId } = await client.ring();
  if (clusterId === origin) return;
  const fact = `the archive is of the cluster ${origin}, and this is another one, ${clusterId}`;
  const overwrites = flags.boolean("replace") && !flags.boolean("dry-run") && !flags.boolean("force") &&
    (await servedSlots(client, systemClock)).some(({ keys }) => keys > 0);
  if (!overwrites) return io.err(fact);
  throw new UsageError(`${fact}. Nothing was restored. If both are right, add --force`);
}

async function restoreFrom(
  context: Context,
  options: RestoreOptions,
  { saved, archive, confirm }: Opened,
): Promise<void> {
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
  await warnOfWriters(restore);
  await markForUndo(context, restore, archive);
  await confirm?.();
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
