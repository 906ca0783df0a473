/** Compares all keys of the cluster with those of another source, for `kv compare` and a final export. */

import { Bar } from "../framework/bar.ts";
import { type Context, ExitCode } from "../framework/command.ts";
import type { Source } from "../../core/bulk/source.ts";
import { otherDefinitions } from "../../core/bulk/definitions.ts";
import { type Entry, NO_VALUE } from "../../core/bulk/entry.ts";
import { difference, fieldDifferences } from "../../core/bulk/differences.ts";
import { Fingerprints } from "../../core/bulk/fingerprints.ts";
import { KeyList, keyName } from "../../core/bulk/key_list.ts";
import { entryGroupsIn } from "../../core/bulk/live_entries.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import type { Client } from "../../core/client/api.ts";
import { keyOfName, spaceOfName } from "../../core/keyspace/rows.ts";
import { bytesFromBinary } from "../../core/platform/bytes.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { DATABASES_MAX } from "../../core/platform/spaces.ts";
import { systemClock } from "../../core/platform/system.ts";
import { keysExpected } from "../bulk/progress.ts";

const OTHER_READS =
  "a group has another entries-read, which Redis may not send to replicas. Only the lag in XINFO depends on it";

/** Opens the other side of a comparison. If the result has a `db`, only that database of this cluster is compared. */
type Opener = (
  warnOfMissedKeys: (text: string) => void,
) => Promise<{ source: Source; db: number | undefined }>;

/** Prints the keys that differ, and resolves with the exit code. */
export async function compareWith(
  context: Context,
  openOther: Opener,
  signal?: AbortSignal,
): Promise<number> {
  const { io, flags } = context;
  const doubts = new Set<string>();
  const { source, db } = await openOther((text) => void doubts.add(text));
  using _ = source;
  using scratch = new ScratchFile(openNameless);
  const client = await context.connect();
  const [here, there] = await readBoth(context, client, source, db, scratch, signal);
  const differing = new KeyList((line) => io.out(`${line}\n`), flags.boolean("verbose"));
  const nowMs = systemClock.wallMs();
  const ofFields = fieldDifferences(here, there, nowMs);
  const miscounted = new KeyList((line) => io.err(`warning: ${line}`), flags.boolean("verbose"));
  let keys = 0;
  for (const [name, own, other] of here.beside(there)) {
    const how = difference(own, other, nowMs, ofFields.get(name));
    const shown = () => keyName(bytesFromBinary(keyOfName(name)), spaceOfName(name));
    if (how !== undefined) differing.add(shown(), how);
    else if (own?.reads && other?.reads && own.reads !== other.reads) miscounted.add(shown(), OTHER_READS);
    keys++;
  }
  differing.print();
  miscounted.print();
  for (const text of db === undefined ? await otherDefinitions(client, source) : []) {
    io.err(`warning: ${text}`);
  }
  for (const text of doubts) io.err(`warning: ${text}`);
  io.out(
    differing.count === 0 ? `all ${keys} keys are equal\n` : `${differing.count} of ${keys} keys differ\n`,
  );
  return differing.count > 0 ? ExitCode.differs : doubts.size > 0 ? ExitCode.unfinished : ExitCode.done;
}

/** Reads both sides at the same time. It stops as soon as one fails. */
async function readBoth(
  { io }: Context,
  client: Client,
  source: Source,
  db: number | undefined,
  scratch: ScratchFile,
  signal: AbortSignal | undefined,
) {
  const here = new Fingerprints(scratch);
  const there = new Fingerprints(scratch);
  const bar = new Bar(io, 2 * await keysExpected(io, client));
  let read = 0;
  const surroundings = { clock: systemClock, openScratch: openNameless };
  let isOver = false;
  async function addAll<Key extends Pick<Entry, "part">>(
    groups: AsyncIterable<readonly Key[]>,
    add: (key: Key) => void,
  ) {
    for await (const keys of groups) {
      (signal ?? io.signal)?.throwIfAborted();
      if (isOver) return;
      for (const key of keys) {
        add(key);
        if (key.part?.isLast ?? true) read++;
      }
      bar.show(read, read);
    }
  }
  try {
    await Promise.all([
      addAll(entryGroupsIn(client, surroundings, { prefix: NO_VALUE, db }), (entry) => here.add(entry)),
      addAll(
        source.read(({ obstacle }) => obstacle === undefined),
        (found) => there.addFound(found, db ?? Math.min(found.space ?? 0, DATABASES_MAX - 1)),
      ),
    ]);
  } finally {
    isOver = true;
    bar.end();
  }
  return [here, there] as const;
}
