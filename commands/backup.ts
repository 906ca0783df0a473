/** `kv backup`: saves all keys and users of a running cluster in a file, or verifies such a file. */

import { slotOrder } from "./backup/format.ts";
import { lowerPriority } from "./backup/priority.ts";
import { BackupFile } from "./backup/reader.ts";
import { usersOf } from "./backup/users.ts";
import { nextVersion } from "./backup/versions.ts";
import { BackupWriter, targetOf } from "./backup/writer.ts";
import { keyName } from "./bulk/limits.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, type Context, ExitCode, flag } from "./framework/command.ts";
import type { Client, SavedRow } from "../core/client/api.ts";
import { countOf } from "./status/cluster_view.ts";
import { KvError } from "../core/platform/errors.ts";
import { throttleAfter } from "../core/platform/own_time.ts";
import { systemClock } from "../core/platform/system.ts";

/** Servers on a small machine notice a busy core, even at a low priority. So a verify sleeps 3 times as long as it works. */
const VERIFY_THROTTLE = 3;

export const backupCommand: Command = {
  summary: "save all keys and users in a file, while the cluster is in use",
  usage: "backup FILE [flags]",
  description:
    `Saves the keys of all Redis databases with their TTLs, the function libraries, and all users with
their rights and token hashes. Only an admin can save the users. Clients may read and write meanwhile.
Each slot is a consistent snapshot, but the slots are saved one after the other: the backup may have
only the later of two writes, or only a part of a transaction that ran meanwhile.
FILE is replaced only when the backup is complete. kv restore reads it; so does zcat FILE | head.`,
  examples: ["kv backup monday.kv", "kv backup monday.kv --verify"],
  arity: [1, 1],
  flags: [
    ...clientFlags,
    flag("verify", "read FILE and check that it can be restored; needs no cluster"),
    flag("force", "replace FILE even if it is not a backup"),
  ],
  async run(context) {
    lowerPriority();
    await (context.flags.boolean("verify") ? verify : save)(context, context.args[0]!);
    return ExitCode.done;
  },
};

async function verify({ io }: Context, path: string): Promise<void> {
  using file = await BackupFile.open(path);
  let startMs = systemClock.monotonicMs();
  const { keys, atMs, users = [] } = await file.verify(async () => {
    await throttleAfter(systemClock, startMs, VERIFY_THROTTLE);
    startMs = systemClock.monotonicMs();
  });
  io.out(`complete: ${keys} keys of ${new Date(atMs).toISOString()}\n`);
  if (users.length > 0) io.err(`it also has ${countOf(users.length, "user")}`);
}

async function save({ io, flags, connect }: Context, path: string): Promise<void> {
  await using writer = new BackupWriter(await targetOf(path, flags.boolean("force")));
  const client = await connect();
  const ring = await client.ring();
  const [slots, users] = [ring.slots.length, await usersOf(client, ring)];
  await writer.header({ clusterId: ring.clusterId, slots, atMs: Math.floor(systemClock.wallMs()), users });
  const bar = new Bar(io, slots);
  let [done, keys] = [0, 0];
  try {
    let written = Promise.resolve();
    for (const slot of slotOrder(slots)) {
      // The owner sends this slot while the previous one is written.
      const [{ entries, atMs }] = await Promise.all([snapshotOf(client, slot), written]);
      written = writer.slot(slot, entries, atMs);
      keys += entries.length;
      bar.show(++done, keys);
    }
    await written;
    await writer.end(await nextVersion(client));
  } finally {
    bar.end();
  }
  io.err(`${keys} keys were saved in ${path}`);
  if (users === undefined) io.err("warning: the users were not saved, because only an admin may read them");
  else if (users.length > 0) io.err(`it also has ${countOf(users.length, "user")}`);
}

async function snapshotOf(client: Client, slot: number): Promise<{ entries: SavedRow[]; atMs: number }> {
  const entries = await client.snapshot(slot);
  const collection = entries.find(({ type }) => type !== undefined);
  if (collection !== undefined) {
    const what = `${keyName(collection.key)} of database ${collection.space ?? 0} is a ${collection.type}`;
    throw new KvError("refused", `${what}, and this version of kv saves only strings. No backup was made`);
  }
  return { entries, atMs: systemClock.wallMs() };
}
