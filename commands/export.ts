/** `kv export`: prints keys as JSON lines or as an RDB file; `kv import` reads both. Or copies them to a Redis. */

import { ContentWriter } from "../core/bulk/content.ts";
import { ttlOf } from "../core/bulk/entry.ts";
import { MarkWriter } from "../core/bulk/export_marks.ts";
import { presentIndexes, warnOfUnsavedIndexes } from "../core/bulk/indexes.ts";
import { keyFields } from "../core/bulk/json.ts";
import { entriesIn } from "../core/bulk/live_entries.ts";
import { selectionOf } from "../core/bulk/selection.ts";
import { verboseFlag } from "./bulk/options.ts";
import { exportRdb } from "./export/rdb.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, ExitCode, flag, UsageError } from "./framework/command.ts";
import { bytesOf, type Io } from "./framework/io.ts";
import { endpointFlags, isDatabaseUrl } from "./import/endpoint_flags.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { noKeyMessage } from "./listing.ts";
import type { Client } from "../core/client/api.ts";
import { KvError } from "../core/platform/errors.ts";
import { systemClock } from "../core/platform/system.ts";
import { keysIn } from "../core/bulk/listing.ts";
import { openNameless } from "../core/platform/disk.ts";

const URL_FLAGS = [
  flag("follow", "for a URL: keep copying the keys that change"),
  flag("final", "with --follow: verify each key, seal this cluster against writes, and copy the rest"),
  flag("pause-max DURATION", "with --final: seal only when the rest will take at most this long"),
  flag("no-compare", "with --final: do not read the keys back"),
  flag("compare-all", "with --final: compare all keys under the seal, while no client can write"),
  flag("replace", "for a URL: overwrite its keys, and delete those that only it has"),
  flag("replace-users", "with --final, to a kv: remove the users, passwords and rights that only it has"),
  ...endpointFlags("target"),
];

export const exportCommand: Command = {
  summary: "print keys as JSON lines or an RDB file, or copy them to a Redis",
  usage: "export [PREFIX | URL] [flags]",
  description:
    `Prints each key with this prefix as a line of JSON: {"key", "value", "ttlMs"}. Bytes that are not
UTF-8 go in "keyBase64" and "valueBase64"; "ttlMs" is the remaining TTL, if there is one. A key of
another Redis database than 0 has "db". A collection has "type" and its content in place of "value";
a large one takes several lines, as does a long string. kv import reads the output.
It is not a snapshot, as kv backup is: a key that exists throughout is printed exactly once.
An export that fails after its first line prints a count and exits with 5. kv import
recognizes an export that is cut off, by spaces in its first and its last line.

--format rdb prints a snapshot of one moment instead, with expiry times and function libraries, which
Redis 7.0 and later load; with TTLs on hash fields, Redis 7.4; with its features of streams,
Redis 8.8. It needs the right to read all keys, and room for them in $TMPDIR.

With a URL, as for kv import, it copies such a snapshot into an empty Redis, Valkey or other kv.
--follow goes on with the keys that change, and prints "equal" when none is left. Ctrl-C or SIGTERM
ends it after a last round: with 0 if the two are equal, and with 4 if clients still write.
Versions, users and settings are not copied.

--follow --final moves the cluster while clients still write, and reads back each key that it copies.
When it has caught up, it seals the cluster, which then refuses writes. It copies the rest, and exits
with 0: switch the clients then. A target that is kv gets the users and settings that it lacks, and
gives out only higher versions than this cluster has. Any target loses the users, passwords and
rights that this cluster has revoked, or the move is called off. The export names the other logins
that only the target has; --replace-users removes them, except for the export's own login.
After a failure or Ctrl-C it unseals the cluster, and exits with 4, or with 1 if keys differ. If it
was killed, run kv admin unseal.`,
  examples: [
    "kv export > all.jsonl",
    "kv export user: --db 0 > users.jsonl",
    "kv export --format rdb > dump.rdb",
    "kv export redis://127.0.0.1:6380 --follow",
    "kv export redis://127.0.0.1:6380 --follow --final --replace-users --pause-max 1s",
  ],
  arity: [0, 1],
  flags: [
    ...clientFlags,
    flag("db NUMBER", "only this Redis database (default: all)"),
    flag("format jsonl|rdb", "default: jsonl"),
    ...URL_FLAGS,
    verboseFlag,
  ],
  async run(context) {
    const { io, flags, args: [word = ""], connect } = context;
    const prefix = bytesOf(word);
    const db = databaseOf(flags);
    const urlFlag = URL_FLAGS.find(({ name }) => name in context.typed);
    if (isDatabaseUrl(word)) {
      const client = await connect();
      // Without a flag that needs a URL, the word counts as a prefix if any key begins with it.
      if (
        urlFlag !== undefined ||
        (await keysIn({ client, clock: systemClock }, { prefix, db }, { keysOnly: true }).next()).done
      ) {
        return await (await import("./export/redis.ts")).exportToRedis(context, client);
      }
    } else if (urlFlag !== undefined) {
      throw new UsageError(`--${urlFlag.name} needs a URL, such as redis://HOST:PORT`);
    }
    if (flags.text("format") === "rdb") return await exportRdb(context, { prefix, db });
    const client = await connect();
    const bar = new Bar(io, io.progress === undefined || (db ?? 0) > 0 ? 0 : await client.count(prefix));
    const surroundings = { clock: systemClock, openScratch: openNameless };
    const contents = new ContentWriter();
    const output = new MarkWriter((line) => io.out(line), selectionOf({ prefix, db }));
    let keys = 0;
    let expiring = 0;
    const entries = entriesIn(client, surroundings, { prefix, db }, { withoutSessions: true });
    try {
      for await (const { space = 0, key, value, part, expiresMs } of entries) {
        const ttlMs = ttlOf(expiresMs, systemClock);
        if (ttlMs !== undefined) expiring++;
        const name = keyFields(space, key);
        const nowMs = systemClock.wallMs();
        for (const line of contents.lines(name, { value, part }, { ttlMs }, nowMs)) output.write(line);
        if (part?.isLast ?? true) bar.show(++keys, keys);
      }
    } catch (cause) {
      if (!output.hasLines || !(cause instanceof KvError)) throw cause;
      output.end(false);
      const message = `the export is incomplete: it stopped after ${keys} keys. ${cause.message}`;
      throw new KvError("outcome-unknown", message, {}, { cause });
    } finally {
      bar.end();
    }
    output.end(true);
    if (expiring > 0) {
      io.err(`${expiring} keys have a TTL, which will count from their import. kv backup keeps expiry times`);
    }
    if (keys === 0 && word !== "") {
      const hint = /\.\w+$/.test(word)
        ? ". The argument is a prefix; to write a file, run kv export > FILE"
        : "";
      io.err(noKeyMessage(word) + hint);
    }
    if (word === "" && db === undefined) await warnOfOtherData(client, io);
    return ExitCode.done;
  },
};

/** Warns that the export leaves out the cluster's search indexes and function libraries, if the nodes report any. */
async function warnOfOtherData(client: Client, io: Io): Promise<void> {
  const indexes = await presentIndexes(client).catch(() => []);
  warnOfUnsavedIndexes(indexes, (text) => io.err(`warning: ${text}`));
  const status = await client.status().catch(() => undefined);
  const slots = status?.servers.flatMap(({ reply }) => reply?.slots ?? []) ?? [];
  // The row that stores the search indexes counts as a function row too.
  const rows = slots.reduce((sum, { functionRows = 0 }) => sum + functionRows, 0);
  if (rows <= Math.min(1, indexes.length)) return;
  io.err("warning: the cluster also has function libraries. Only kv backup and --format rdb save those");
}
