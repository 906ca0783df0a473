/** Bugs by which a reader takes a broken archive for a sound one, or a store breaks its promises. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

/** The mutants that one file of tests/unit/archive finds. */
function foundIn(file: string, rows: readonly Row[]): Mutant[] {
  const mutants = mutantsOf("core/archive", { test: `tests/unit/archive/${file}_test.ts` }, rows);
  return mutants.map((mutant) => ({ ...mutant, name: `archive: ${mutant.name}` }));
}

export const ARCHIVE_READING_MUTANTS: readonly Mutant[] = [
  ...foundIn("format", [
    [
      "the head is probed across a hole",
      "reading/archive.ts",
      "return newest?.number;",
      "let head = 0;\n    while (await this.store.get(logName(head + 1))) head++;\n    return head || newest?.number;",
      "an old state passes for the newest",
    ],
    [
      "an unfinished round is applied",
      "reading/replay.ts",
      "if (isFinished) yield",
      "yield",
      "a moment has writes that no cut has covered",
    ],
    [
      "the chain of hashes is not checked",
      "reading/replay.ts",
      "header.previousHash !== previous.hash",
      "false",
      "a round of a copy is restored",
    ],
    [
      "a damaged head is passed over",
      "reading/find.ts",
      "if (catalog.lostHead !== undefined) throw",
      "if (false) throw",
      "an old state passes for the newest",
    ],
    [
      "a plain object is accepted beside a key",
      "format/keys.ts",
      "keyId === PLAIN && !this.isEncrypted",
      "keyId === PLAIN",
      "whoever can write to the store can forge a moment",
    ],
  ]),
  ...foundIn("rebuilt", [
    [
      "a restore downloads all objects at once",
      "reading/replay.ts",
      "ahead.length < AHEAD_OBJECTS_MAX && ",
      "",
      "a long log exhausts the connections",
    ],
    [
      "a restore downloads any number of bytes ahead",
      "reading/replay.ts",
      " && aheadBytes < AHEAD_BYTES_MAX",
      "",
      "it runs out of memory",
    ],
  ]),
  ...foundIn("inspection", [
    [
      "a base is not compared with the log",
      "inspection/verify.ts",
      "digest !== expected",
      "false",
      "a wrong base is found only at the restore",
    ],
  ]),
  ...foundIn("store", [
    [
      "a missing directory counts as empty",
      "store/directory.ts",
      "if (found.length < limit) await this.#checkRoot();",
      "",
      "a cluster is founded beside an archive that is not mounted",
    ],
  ]),
  ...foundIn("s3", [
    [
      "a request to S3 may overwrite",
      "store/s3/s3.ts",
      '"if-none-match": "*",',
      "",
      "two archivers both write one object",
    ],
    [
      "a short page ends a listing",
      "store/s3/s3.ts",
      'textOf(xml, "IsTruncated") === "false"',
      "true",
      "an archive looks empty, or full of holes",
    ],
    [
      "any redirect is followed",
      "store/s3/bucket.ts",
      " || !mayFollow(url, target)",
      "",
      "data and a session token go to a foreign host",
    ],
  ]),
];
