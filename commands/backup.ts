/** `kv backup`: saves all keys and users of a running cluster in a file, or verifies such a file. */

import { slotOrder } from "../core/bulk/backup/format.ts";
import { lowerPriority } from "./backup/priority.ts";
import { BackupFile, STANDARD_STREAM } from "./backup/file.ts";
import { openOutput } from "./backup/output.ts";
import { LeftOut } from "../core/bulk/backup/left_out.ts";
import { checkWhole, storedOf } from "../core/bulk/backup/saved_keys.ts";
import { SnapshotBuffer } from "../core/bulk/backup/spool.ts";
import { usersOf } from "../core/bulk/backup/users.ts";
import { nextVersion } from "../core/bulk/backup/versions.ts";
import { BackupWriter } from "../core/bulk/backup/writer.ts";
import { keyList, verboseFlag } from "./bulk/options.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, type Context, ExitCode, flag } from "./framework/command.ts";
import { throttleAfter } from "../core/platform/own_time.ts";
import { systemClock } from "../core/platform/system.ts";
import { ScratchFile } from "../core/bulk/scratch_file.ts";
import { openNameless } from "../core/platform/disk.ts";
import { countOf } from "../core/platform/quantities.ts";
import { finished } from "../core/keyspace/steps.ts";
import { keysExpected } from "./bulk/progress.ts";

/**
 * A verification sleeps this many times as long as it works. Servers on a small machine notice a busy core, even at a
 * low priority.
 */
const VERIFY_THROTTLE = 3;

export const backupCommand: Command = {
  summary: "save all keys and users in a file, while the cluster is in use",
  usage: "backup FILE [flags]",
  description:
    `Saves the keys of all types and Redis databases with their TTLs, the function libraries, and all
users with their rights and token hashes. Only an admin can save the users. Clients may read and
write meanwhile. A damaged collection is named and left out; the exit code is then 4.
The backup is of one moment, so transactions and queues are whole in it. To find that moment, the
nodes of a multi-slot cluster hold all writes, usually for some milliseconds, and never for over 1 s.
FILE is replaced only when the backup is complete. kv restore reads it; so does zcat FILE | head.
If FILE is -, the backup goes to standard output, and --verify reads standard input.`,
  examples: [
    "kv backup monday.kv",
    "kv backup monday.kv --verify",
    "kv backup - | ssh vault 'cat > monday.kv'",
  ],
  arity: [1, 1],
  flags: [
    ...clientFlags,
    flag("verify", "read FILE and check that it can be restored; needs no cluster"),
    flag("force", "replace FILE even if it is not a backup"),
    verboseFlag,
  ],
  async run(context) {
    lowerPriority();
    return await (context.flags.boolean("verify") ? verify : save)(context, context.args[0]!);
  },
};

async function verify({ io }: Context, path: string): Promise<number> {
  using file = await BackupFile.named(path, io);
  let startMs = systemClock.monotonicMs();
  const { keys, atMs, isOfOneMoment, users = [], leftOut } = await file.verify(async () => {
    io.signal?.throwIfAborted();
    await throttleAfter(systemClock, startMs, VERIFY_THROTTLE);
    startMs = systemClock.monotonicMs();
  });
  io.out(`complete: ${keys} keys of ${new Date(atMs).toISOString()}\n`);
  if (users.length > 0) io.err(`it also has ${countOf(users.length, "user")}`);
  if (leftOut.count > 0) io.err(`warning: it lacks ${countOf(leftOut.count, "damaged key")}`);
  if (!isOfOneMoment) io.err("it is not of one moment: each slot was saved at a moment of its own");
  return ExitCode.done;
}

async function save(context: Context, path: string): Promise<number> {
  const { io, connect } = context;
  using cleanup = new DisposableStack();
  const output = await openOutput(context, path, cleanup);
  await using writer = new BackupWriter(systemClock, output);
  const client = await connect();
  const ring = await client.ring();
  const slots = ring.slots.length;
  const users = await usersOf(client, ring);
  // Reading the keys is the first half of the bar, and writing them the second.
  const total = await keysExpected(io, client);
  const bar = new Bar(io, 2 * total);
  using scratch = new ScratchFile(() => openNameless(output.directory));
  const spool = new SnapshotBuffer(scratch, (read) => bar.show(Math.min(read, total), read));
  const damaged = keyList(context);
  const leftOut = new LeftOut();
  try {
    await client.snapshot(spool);
    const atMs = Math.floor(systemClock.wallMs());
    const versions = await nextVersion(client);
    await writer.header({ clusterId: ring.clusterId, slots, atMs, users });
    for (const slot of slotOrder(slots)) {
      const rows = finished(spool.rowsOf(slot));
      const whole = rows.keys().filter((row) => {
        io.signal?.throwIfAborted();
        bar.show(total + writer.keys, writer.keys);
        const isWhole = row.type === undefined || finished(checkWhole(row, rows, damaged));
        if (!isWhole) leftOut.add(row);
        return isWhole;
      });
      await writer.slot(slot, whole, (row) => storedOf(row, rows));
    }
    await writer.end(versions, leftOut);
  } finally {
    bar.end();
  }
  const place = path === STANDARD_STREAM ? "on standard output" : `in ${path}`;
  io.err(`${writer.keys} keys were saved ${place}`);
  if (users === undefined) io.err("warning: the users were not saved, because only an admin may read them");
  else if (users.length > 0) io.err(`it also has ${countOf(users.length, "user")}`);
  if (damaged.count === 0) return ExitCode.done;
  damaged.print();
  io.err(
    `not saved: ${
      countOf(damaged.count, "damaged key")
    }. Delete such a key, then restore it from an older backup`,
  );
  return ExitCode.unfinished;
}
