/** Bugs by which an archive has a moment that never was, loses one, or is written by the wrong cluster. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

/** The mutants that one test of tests/unit/archive finds. */
export function foundBy(file: string, filter: string, rows: readonly Row[]): Mutant[] {
  const mutants = mutantsOf("core", { test: `tests/unit/archive/${file}_test.ts`, filter }, rows);
  return mutants.map((mutant) => ({ ...mutant, name: `archive: ${mutant.name}` }));
}

const CUTS = [
  ...foundBy("recording", "large commands are whole", [
    [
      "a cut falls within a large command",
      "node/stream_cut.ts",
      "if (ofSlot?.isDelivered && !hasFloors) return true;",
      "if (ofSlot !== undefined && !hasFloors) return true;",
      "a moment has half of an MSET",
    ],
    [
      "a cut is sent where the stream is, not where it was noted",
      "node/watches.ts",
      "const throughLsn = watch.cut?.lsn ?? committedLsn;",
      "const throughLsn = committedLsn;\n    if (watch.cut?.note) watch.cut.note.lsn = committedLsn;",
      "a moment has half of an MSET",
    ],
  ]),
  ...foundBy("recording", "transfers between slots", [[
    "a cut ignores undelivered writes to other slots",
    "node/holds.ts",
    " || !this.transactions.of(owner)?.isDelivered",
    "",
    "a moment has half of a transfer",
  ]]),
  ...foundBy("recording", "a final mark", [
    [
      "a final mark precedes the refusal",
      "archive/archiver/recorder.ts",
      "isAsked && (seal ?? cut.seal) === cut.seal",
      "isAsked",
      "later writes are acknowledged",
    ],
    [
      "writes go on before the final mark is void",
      "master/archiving.ts",
      "const reply = await this.archiver?.reopen(timeoutMs);",
      'await this.master.change("reopen");\n    const reply = await this.archiver?.reopen(timeoutMs);',
      "the archive promises that no write is missing",
    ],
  ]),
];

const RESUMING = [
  ...foundBy("writers", "a predecessor's late object", [[
    "a stream resumes beyond the last stored cut",
    "archive/archiver/recorder.ts",
    "from: this.#places,",
    "from: this.#places?.map((place) => ({ ...place, lsn: place.lsn + 1 })),",
    "the changes of the dropped round are missing",
  ]]),
  ...foundBy("recording", "while the store is down", [
    [
      "a listing by names keeps rows that it does not name",
      "archive/archiver/open_round.ts",
      "this.#rows.clear(slot);",
      "if (this.appender.head === undefined) this.#rows.clear(slot);",
      "deleted keys come back",
    ],
    [
      "a listing names rows that are newer than the last cut",
      "node/watches.ts",
      "version <= namesThrough",
      "version <= watch.lsn",
      "the archive does not have them",
    ],
    [
      "a listing sends all values again",
      "client/snapshot/mirror.ts",
      "namesThrough: each.namesThrough,",
      "namesThrough: 0,",
      "each restart costs a base",
    ],
    [
      "the queue has no bound",
      "archive/archiver/recorder.ts",
      "hasRoom: () => !this.appender.isFull,",
      "",
      "an outage of the store fills the memory",
    ],
  ]),
  ...foundBy("writers", "old disks", [
    [
      "histories are compared by their LSNs",
      "node/watches.ts",
      "lsn <= owner.committedLsn && termAt(owner, lsn) === term",
      "lsn <= owner.committedLsn",
      "two histories are joined",
    ],
    [
      "an unknown history is listed and appended",
      "client/snapshot/mirror.ts",
      "if (!isContained) throw new ForkedHistory(slot);",
      "",
      "old disks replace the newest moment",
    ],
  ]),
];

const CHAIN = [
  ...foundBy("writers", "a predecessor's late object", [[
    "another's object counts as one's own",
    "archive/archiver/appender.ts",
    "if (!await createOnce(archive.store, name, content)) throw new MovedHead();",
    "await createOnce(archive.store, name, content);",
    "the chain has objects of two writers",
  ]]).map((mutant) => ({
    ...mutant,
    also: [
      { file: mutant.file, find: "throw new SwappedStore();", replace: "" },
      { file: mutant.file, find: "await this.#withdraw(stored);", replace: "" },
    ],
  })),
  ...foundBy("writers", "a predecessor's late object", [
    [
      "a successor ends at its predecessor's last object",
      "archive/archiver/archiver.ts",
      "isRefused ? this.parts.limits.stillMs :",
      "failure instanceof MovedHead ? Infinity : isRefused ? this.parts.limits.stillMs :",
      "nothing is archived after a failover",
    ],
  ]),
  ...foundBy("writers", "a store that fails", [
    [
      "a store need not refuse a second create",
      "archive/archiver/appender.ts",
      "await this.#persist(() => probe(archive.store));",
      "",
      "two writers overwrite each other",
    ],
    [
      "an error counts as an empty store",
      "archive/archiver/session.ts",
      "await readHead(archive, ring().clusterId, takesOver);",
      "await readHead(archive, ring().clusterId, takesOver).catch(() => undefined);",
      "a second chain begins",
    ],
  ]),
  ...foundBy("writers", "a copy of an idle cluster", [
    [
      "a copy does not wait for a still head",
      "archive/archiver/session.ts",
      "if (this.#recorder.isSameEpoch) return true;",
      "if (this.#recorder.isSameEpoch !== undefined) return true;",
      "staging locks production out",
    ],
    [
      "a copy takes its chance at production's orderly stop",
      "archive/archiver/session.ts",
      " && head.hash === experience.firstHead",
      "",
      "a rolling restart loses the archive",
    ],
  ]),
];

const BASES = [
  ...foundBy("upkeep", "bases under load", [
    [
      "a base is replayed from a round too late",
      "archive/archiver/base_writer.ts",
      "from[slot]!.lsn <= lsn && ",
      "",
      "the writes in between are missing",
    ],
    [
      "retention deletes the base before the period",
      "archive/archiver/retention.ts",
      "=== 0) return base;",
      "=== 0) return bases[bases.indexOf(base) + 1];",
      "the oldest moments of the period are lost",
    ],
    [
      "retention deletes the log before the manifests",
      "archive/archiver/retention.ts",
      "for (const { name } of manifests.reverse()) await deleteAll(context, [name]);",
      "",
      "a listed moment cannot be restored",
    ],
  ]),
  ...foundBy("upkeep", "a base of many parts", [[
    "a manifest goes before its parts",
    "archive/archiver/base_writer.ts",
    "await this.#uploads.ended();\n    signal.throwIfAborted();",
    "",
    "a base is listed that cannot be read",
  ]]).map((mutant) => ({
    ...mutant,
    also: [{ file: mutant.file, find: "of parts.keys()", replace: "of []" }],
  })),
  ...foundBy("upkeep", "a round that lists", [[
    "a base ends within a listing",
    "archive/archiver/recorder.ts",
    "open.listed.size === 0 ? this.#places : undefined",
    "this.#places",
    "the listing names rows that the base lacks",
  ]]),
  ...foundBy("upkeep", "a shorter period", [[
    "a shorter period is obeyed at once",
    "archive/archiver/retention.ts",
    "Math.max(keepMs, keptUntilMs - atMs)",
    "keepMs",
    "a typing error deletes the past",
  ]]),
  ...foundBy("upkeep", "a hole in the log", [[
    "the check does not look for holes",
    "archive/archiver/upkeep.ts",
    "if (!(error instanceof ObjectError)) throw error;\n      this.#newest = undefined;",
    "if (error instanceof ObjectError) return;",
    "the hole is found at the restore",
  ]]),
];

export const ARCHIVER_MUTANTS: readonly Mutant[] = [...CUTS, ...RESUMING, ...CHAIN, ...BASES];
