/** `kv backup` and `kv restore`: all keys in a file, and back. */

import { constants, setPriority } from "node:os";
import { BackupWriter, readBackup, slotsInTurn, verifyBackup } from "./backup/file.ts";
import { clientFlags, type Command, type Context, ExitCode, flag, UsageError } from "./framework/command.ts";
import { Bar } from "./framework/bar.ts";
import { putAll } from "./import/puts.ts";
import type { Client, Listed } from "../core/client/api.ts";
import { KvError } from "../core/platform/errors.ts";
import { systemClock } from "../core/platform/system.ts";
import { lsnOfWrite } from "../core/ring/ring.ts";
import type { SlotStatus } from "../proto/gen/kv/v1/kv.ts";

const LOOK_MS = 200;
/** Servers on a small machine notice a busy core, even at a low priority. So a verify takes an eighth of one. */
const VERIFY_RESTS = 7;
/** A cluster that was just started takes its time. */
const SERVED_WITHIN_MS = 60_000;

export const backupCommand: Command = {
  summary: "save all keys in a file, while the cluster is used",
  usage: "backup FILE [flags]",
  description:
    `Saves all keys. Others may read and write meanwhile: each of the 137 slots is saved as it was at one
moment, but not all at the same one. So of two writes to different keys, the backup may have the later
one alone. FILE is replaced only when the backup is complete.
With --verify it reads a backup, and tells whether all is there. kv restore reads it again.
To read it yourself: zcat FILE | head`,
  examples: ["kv backup monday.kv", "kv backup monday.kv --verify"],
  arity: [1, 1],
  flags: [...clientFlags, flag("verify", "read the file, and check that nothing is missing")],
  async run(context) {
    giveWay();
    const path = context.args[0]!;
    if (context.flags.boolean("verify")) {
      const { keys, atMs } = await verifyBackup(path, VERIFY_RESTS);
      context.io.out(`complete: ${keys} keys of ${new Date(atMs).toISOString()}\n`);
      return ExitCode.done;
    }
    return await save(context, path);
  },
};

/** Servers on the same machine get the processor first. A compiled kv has no start script that sees to this. */
function giveWay(): void {
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // It was started with a still lower priority.
  }
}

async function save({ io, connect }: Context, path: string): Promise<number> {
  const client = await connect();
  const { clusterId, slots: { length: slots } } = await client.ring();
  const writer = await BackupWriter.open(path, { clusterId, slots, atMs: systemClock.wallMs() });
  const bar = new Bar(io, slots);
  let [done, keys] = [0, 0];
  let written = Promise.resolve();
  for (const slot of slotsInTurn(slots)) {
    // The owner gets this slot ready while the one before is written.
    const [{ entries, atMs }] = await Promise.all([snapshotOf(client, slot), written]);
    written = writer.slot(slot, entries, atMs);
    keys += entries.length;
    bar.show(++done, keys);
  }
  await written;
  await writer.end(await nextVersion(client));
  bar.end();
  io.err(`${keys} keys were saved in ${path}`);
  return ExitCode.done;
}

async function snapshotOf(client: Client, slot: number): Promise<{ entries: Listed[]; atMs: number }> {
  return { entries: await client.snapshot(slot), atMs: systemClock.wallMs() };
}

/** The highest version that the next write of any slot gets. After a restore, some slots have yet to skip. */
async function nextVersion(client: Client): Promise<number> {
  const { ring, servers } = await client.status();
  const slots = servers.flatMap(({ reply }) => reply?.slots ?? []);
  return Math.max(0, ...slots.map(({ lastLsn }) => lsnOfWrite(lastLsn, ring?.versionsAbove ?? 0)));
}

export const restoreCommand: Command = {
  summary: "put the keys of a backup into a new cluster",
  usage: "restore FILE [flags]",
  description:
    `Reads the whole backup once, to see that nothing is missing. Then it puts its keys into a cluster
that has none. With --into-existing the cluster may have keys: those stay as they are, and only
missing ones come back. So you can also repeat a restore that was interrupted.
All versions are higher than before. So a condition on an old version holds for no restored key.`,
  examples: ["kv restore monday.kv", "kv restore monday.kv --into-existing"],
  arity: [1, 1],
  flags: [...clientFlags, flag("into-existing", "put only the keys that have no value now")],
  async run({ io, args: [path], flags, connect }) {
    giveWay();
    const { keys, versions } = await verifyBackup(path!);
    const client = await connect();
    const slots = await servedSlots(client);
    const present = slots.reduce((sum, { keys }) => sum + keys, 0);
    if (present > 0 && !flags.boolean("into-existing")) {
      throw new UsageError(
        `the cluster has ${present} keys. Restore into a new one, or add --into-existing: then these stay as they are`,
      );
    }
    // Clients may know versions of the cluster that was lost. No other write may get one of them.
    const raised = await client.admin.raiseVersions(versions);
    await servedSlots(client, raised.version);
    const bar = new Bar(io, keys);
    let [read, put] = [0, 0];
    await putAll(client, readBackup(path!), { ifAbsent: true }, (results) => {
      put += results.filter(({ outcome }) => outcome === "created").length;
      bar.show(read += results.length, read);
    });
    bar.end();
    const others = keys - put;
    io.err(
      `${put} keys were restored${
        others === 0 ? "" : `; ${others} had a value already, or their time is over`
      }`,
    );
    return ExitCode.done;
  },
};

/** Waits until all slots are served, by owners who know this ring or a newer one. */
async function servedSlots(client: Client, ringVersion = 0): Promise<SlotStatus[]> {
  const untilMs = systemClock.monotonicMs() + SERVED_WITHIN_MS;
  for (; systemClock.monotonicMs() < untilMs; await systemClock.sleep(LOOK_MS)) {
    const { ring, servers } = await client.status();
    const replies = servers.flatMap(({ reply }) => reply ?? []).filter((each) =>
      each.ringVersion >= ringVersion
    );
    const slots = replies.flatMap(({ slots }) => slots).filter(({ serving }) => serving);
    if (new Set(slots.map(({ slot }) => slot)).size === ring?.slots.length) return slots;
  }
  throw new KvError("unavailable", "some slots are not served: see kv status, and try again");
}
