/** `kv restore`: checks a backup against a cluster, raises the versions, then writes the keys and the users. */

import { restoreLibraries } from "./backup/libraries.ts";
import { lowerPriority } from "./backup/priority.ts";
import { BackupFile } from "./backup/file.ts";
import type { SavedKey, Summary } from "../core/bulk/backup/reader.ts";
import { addUser, isSameUser } from "../core/bulk/backup/users.ts";
import { raiseVersions } from "../core/bulk/backup/versions.ts";
import { SkippedKeyFilter } from "../core/bulk/entry.ts";
import { limitViolation } from "../core/bulk/limits.ts";
import { AS_THEY_ARE, sourceKeyOf } from "../core/bulk/load.ts";
import type { SourceKey } from "../core/bulk/source.ts";
import { BulkPut } from "../core/bulk/put.ts";
import { keyList, loadOptionsOf, verboseFlag } from "./bulk/options.ts";
import { withRoom } from "./bulk/room.ts";
import { Target } from "./bulk/target.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, type Context, ExitCode, flag, UsageError } from "./framework/command.ts";
import type { Client } from "../core/client/api.ts";
import { countOf } from "../core/console/cluster_view.ts";
import { Space } from "../core/keyspace/rows.ts";
import { KvError } from "../core/platform/errors.ts";
import { systemClock } from "../core/platform/system.ts";
import { FINE_SKIPPING_LEVEL, TRANSACTIONS_LEVEL } from "../core/ring/ring.ts";
import type { SlotStatus } from "../proto/gen/kv/v1/kv.ts";
import type { KeyList } from "../core/bulk/key_list.ts";

const POLL_MS = 200;
/** A cluster that has just started needs some time until it serves every slot. */
const SERVED_TIMEOUT_MS = 60_000;

export const restoreCommand: Command = {
  summary: "write the keys and users of a backup into a cluster",
  usage: "restore FILE [flags]",
  description:
    `Verifies the whole backup and checks it against the cluster's size limits. Then it writes the keys and
users into a cluster that has no keys. With --into-existing the cluster may have keys: they stay as
they are, and only missing ones are written. That also finishes an interrupted restore.
With --replace the keys and function libraries become those of the backup: all others are deleted.
A collection appears whole or not at all. Keys expire when they would have expired.
Existing users stay as they are.
All new versions are higher than those of the lost cluster, so no old --if-version matches.
A restore that fails after its first write prints a count and exits with 5.
If FILE is -, the backup comes from standard input. kv copies it into $TMPDIR, to verify it first.`,
  examples: [
    "kv restore monday.kv",
    "kv restore monday.kv --into-existing",
    "kv restore monday.kv --replace",
    "ssh vault cat monday.kv | kv restore -",
  ],
  arity: [1, 1],
  flags: [
    ...clientFlags,
    flag("into-existing", "write only the keys that do not exist now"),
    flag("replace", "overwrite the keys that exist, and delete those that the backup does not have"),
    flag("skip", "leave out keys that exceed this cluster's size limits"),
    flag("users yes|no", "add missing users. Default: yes, unless the backup is of this same cluster"),
    verboseFlag,
  ],
  async run(context) {
    const { io, args: [path], flags, connect } = context;
    const replaces = flags.boolean("replace");
    const keeps = flags.boolean("into-existing");
    if (replaces && keeps) {
      throw new UsageError("--into-existing keeps the keys that --replace overwrites: choose one");
    }
    lowerPriority();
    using file = await BackupFile.named(path!, io);
    file.keepCopy();
    const backup = await file.verify();
    const client = await connect();
    if ((await client.ring()).level < TRANSACTIONS_LEVEL && backup.otherKeys > 0) {
      const what =
        "the backup has Redis collections, databases or functions, which older servers cannot store";
      throw new KvError("refused", `${what}. Nothing was restored. Upgrade all servers first`);
    }
    const slots = await servedSlots(client);
    const present = slots.reduce((sum, { keys }) => sum + keys, 0);
    const hasLibraries = slots.some(({ functionRows = 0 }) => functionRows > 0);
    if (present > 0 && !keeps && !replaces) {
      throw new UsageError(
        `the cluster has ${present} keys. Restore into a new cluster, or add --into-existing to keep them, ` +
          "or --replace to overwrite and delete them",
      );
    }
    const options = loadOptionsOf(context);
    using target = await Target.open(options, client, AS_THEY_ARE);
    await checkLimits(context, file, backup, target);
    const raised = await raiseVersions(client, systemClock, backup, present > 0 || hasLibraries);
    await servedSlots(client, raised.version);
    const { to, extraKeys } = target;
    const kept = keyList(context);
    const puts = new BulkPut(to, new Bar(io, backup.keys), replaces ? undefined : kept);
    try {
      await withRoom(options, client, { isWhole: true }, async () => {
        const rows = await restoreKeys(context, file, target, puts, kept);
        await extraKeys.settle(puts);
        if (hasLibraries || rows.length > 0) await restoreLibraries(context, to, rows);
      });
      await restoreUsers(context, client, backup);
    } catch (error) {
      const again = replaces ? "--replace" : "--into-existing";
      throw puts.interruptedBy(error, `To finish, run kv restore again with ${again}`);
    }
    if (raised.level < FINE_SKIPPING_LEVEL) {
      io.err("warning: with servers this old, two restores within 17 minutes may give out the same versions");
    }
    return ExitCode.done;
  },
};

/** Waits until every slot is served by an owner that knows this ring version or a newer one. */
async function servedSlots(client: Client, ringVersion = 0): Promise<SlotStatus[]> {
  const untilMs = systemClock.monotonicMs() + SERVED_TIMEOUT_MS;
  for (; systemClock.monotonicMs() < untilMs; await systemClock.sleep(POLL_MS)) {
    const { ring, servers } = await client.status();
    const replies = servers.flatMap(({ reply }) => reply ?? []).filter((each) =>
      each.ringVersion >= ringVersion
    );
    const slots = replies.flatMap(({ slots }) => slots).filter(({ serving }) => serving);
    if (new Set(slots.map(({ slot }) => slot)).size === ring?.slots.length) return slots;
  }
  throw new KvError("unavailable", "some slots are not served: see kv status");
}

/** Lists the keys that this cluster would refuse, and throws if there are any, unless --skip was given. */
async function checkLimits(
  context: Context,
  file: BackupFile,
  backup: Summary,
  { to: limits, admission }: Target,
) {
  const longest = {
    keyBytes: backup.longestKeyBytes,
    valueBytes: backup.longestValueBytes,
  };
  if (limits.hasLongValues && limitViolation(limits, longest) === undefined) return;
  const rejected = keyList(context);
  await admission.inspect(new LiveKeys(file), rejected);
  rejected.print();
  if (rejected.count === 0 || context.flags.boolean("skip")) return;
  const ways = [
    ...backup.longestKeyBytes > limits.keyBytesMax
      ? [`start its nodes with --key-bytes-max ${backup.longestKeyBytes}`]
      : [],
    ...limits.hasLongValues ? [] : ["upgrade all its servers"],
  ];
  throw new UsageError(
    `this cluster cannot store ${rejected.count} of ${backup.keys} keys. Nothing was restored. Add --skip, or ${
      ways.join(" and ")
    }`,
  );
}

/** One pass over those keys of a backup that have not expired. */
class LiveKeys implements AsyncIterable<SourceKey[]> {
  /** The rows of the function libraries, which are no keys. */
  readonly functions: SavedKey[] = [];
  expired = 0;

  constructor(private readonly file: BackupFile) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<SourceKey[]> {
    const keyFilter = new SkippedKeyFilter();
    for await (const keys of this.file.keys()) {
      const nowMs = systemClock.wallMs();
      const live: SourceKey[] = [];
      for (const saved of keys) {
        if (!keyFilter.isOpenFor(saved)) continue;
        if (saved.space === Space.System) {
          this.functions.push(saved);
        } else if ((saved.expiresMs ?? Infinity) <= nowMs) {
          keyFilter.drop();
          this.expired++;
        } else {
          live.push(sourceKeyOf(saved));
        }
      }
      yield live;
    }
  }
}

/** Returns the rows of the function libraries, which it does not write. */
async function restoreKeys(
  { io }: Context,
  file: BackupFile,
  target: Target,
  puts: BulkPut,
  kept: KeyList,
): Promise<SavedKey[]> {
  const keys = new LiveKeys(file);
  let skipped = 0;
  await puts.run(target.entries(keys, () => skipped++));
  const others = [
    [kept.count, "had a value already"],
    [keys.expired, "have expired"],
    [skipped, "were skipped"],
  ] as const;
  const details = others.filter(([count]) => count > 0).map(([count, what]) => `; ${count} ${what}`);
  io.err(`${puts.written} keys were restored${details.join("")}`);
  kept.print();
  return keys.functions;
}

/** Runs after the keys, so that a restored user does not see half of them. */
async function restoreUsers({ io, flags, config }: Context, client: Client, backup: Summary): Promise<void> {
  if (backup.users === undefined) {
    if (config.tls === "off") return;
    return io.err(
      "warning: the backup has no users, because an older kv or a non-admin made it. See kv help user",
    );
  }
  const { clusterId, users = [] } = await client.ring();
  const present = new Map(users.map((user) => [user.name, user]));
  for (const user of backup.users) {
    if (isSameUser(user, present.get(user.name) ?? user)) continue;
    io.err(`the user ${user.name} exists with another token or other rights, and stays as it is`);
  }
  const saved = new Set(backup.users.map(({ name }) => name));
  for (const { name } of users) {
    if (!saved.has(name)) io.err(`the user ${name} is not in the backup, and stays`);
  }
  const missing = backup.users.filter(({ name }) => !present.has(name));
  if (missing.length === 0) return;
  const names = `${countOf(missing.length, "user")} (${missing.map(({ name }) => name).join(", ")})`;
  // In the cluster that the backup came from, an admin has removed the missing users, perhaps for a leaked token.
  if ((flags.text("users") ?? (clusterId === backup.clusterId ? "no" : "yes")) === "no") {
    return io.err(`not restored: ${names}. --users yes adds missing users, with their old tokens`);
  }
  let ringVersion = 0;
  try {
    for (const user of missing) ringVersion = await addUser(client, user);
    await servedSlots(client, ringVersion);
  } catch (cause) {
    if (ringVersion === 0 || !(cause instanceof KvError)) throw cause;
    throw new KvError("outcome-unknown", `only some of ${names} may work: ${cause.message}`, {}, { cause });
  }
  io.err(`restored with tokens and rights: ${names}`);
}
