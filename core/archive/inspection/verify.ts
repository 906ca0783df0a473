/** Proves that an archive can be restored: replays each base up to the next, and compares the two. */

import type { Pacer } from "../../platform/pacer.ts";
import { holesIn, lostEnds, ofBase } from "./holes.ts";
import type { Base } from "../format/base.ts";
import { isLoss, ObjectError } from "../format/errors.ts";
import type { Moment } from "../format/log.ts";
import { manifestName, numberOf } from "../format/names.ts";
import { Catalog } from "../reading/catalog.ts";
import { describeMoment } from "../reading/describe.ts";
import { Replay } from "../reading/replay.ts";
import { Rebuilt } from "../restore/rebuilt.ts";
import { checkWhole } from "../../bulk/backup/saved_keys.ts";
import { KeyList } from "../../bulk/key_list.ts";
import type { ScratchFile } from "../../bulk/scratch_file.ts";
import type { SavedRow } from "../../client/api.ts";
import { RowType } from "../../keyspace/rows.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { shiftDeadlines, summaryOf } from "../../keyspace/tree/deadlines.ts";
import { newSha256 } from "../../platform/sha256.ts";

/**
 * When a base is compared with a replay of the changes, keys that expire earlier than this long after its cut are
 * ignored. A base leaves out expired keys, while a replay has them until they are deleted.
 */
const EXPIRY_MARGIN_MS = 60_000;

export interface Verdict {
  /** The first moment that was checked. `to` is the last. */
  readonly from: Moment;
  readonly to: Moment;
  readonly bases: number;
  /** The stored size of the objects that were read. */
  readonly bytes: number;
  /** The problems found. Empty if all checked moments can be restored. */
  readonly problems: readonly string[];
  /**
   * Whether a problem concerns the newest base or what follows it, so that later moments are safe only after a new
   * base.
   */
  readonly needsBase: boolean;
}

export interface Verifier {
  readonly pacer: Pacer;
  newScratch(): ScratchFile;
  /** Reports progress. `share` is the fraction of the log objects that has been checked. */
  progress(share: number, keys: number): void;
}

/** Checks the moments from the cut `since` on, and some before it. It goes on after a problem, at the next base. */
export async function verify(catalog: Catalog, since: number, verifier: Verifier): Promise<Verdict> {
  const all = await catalog.bases();
  const bases = all.slice(Math.max(0, all.findLastIndex(({ cut }) => cut <= since)));
  const run = new Run(catalog, verifier, bases[0]!.first);
  for (const { message } of await lostEnds(catalog)) run.problems.add(message);
  await catalog.users().catch((error) => run.note(error));
  // Names count downwards.
  const hasLostNewestBase = catalog.lostManifests.some(({ object }) =>
    object < manifestName(bases.at(-1)!.cut)
  );
  const isEndSpoilt = run.noted > 0 || catalog.lostHead !== undefined || hasLostNewestBase;
  let notedBeforeLast = 0;
  let reached: string | undefined;
  for (const [i, base] of bases.entries()) {
    notedBeforeLast = run.noted;
    try {
      reached = await run.stretch(base, bases[i + 1], reached);
    } catch (error) {
      reached = undefined;
      const isDeleted = isLoss(error) && (await (await Catalog.open(catalog.archive)).first()).cut > base.cut;
      // Retention has then overtaken the check.
      if (!isDeleted) await run.explain(error, base, bases[i + 1]?.cut ?? catalog.last.cut);
    }
  }
  const from = (await catalog.header(bases[0]!.cut)).moment!;
  const needsBase = isEndSpoilt || run.noted > notedBeforeLast;
  return {
    from,
    to: catalog.last,
    bases: bases.length,
    bytes: run.bytes,
    problems: [...run.problems],
    needsBase,
  };
}

class Run {
  readonly problems = new Set<string>();
  /**
   * The number of times that a problem was met, including repeats: the replays from two bases may meet the same one.
   */
  noted = 0;
  bytes = 0;

  constructor(
    private readonly catalog: Catalog,
    private readonly verifier: Verifier,
    private readonly start: number,
  ) {}

  note(error: unknown): void {
    if (!isLoss(error)) throw error;
    this.#add(error.message);
  }

  #add(problem: string): void {
    this.problems.add(problem);
    this.noted++;
  }

  /**
   * Records the lost object that has stopped a replay from `base`, and all other log objects through the number `end`
   * that the store lacks. It rethrows any other error.
   */
  async explain(error: unknown, base: Base, end: number): Promise<void> {
    if (!isLoss(error)) throw error;
    const holes = await holesIn(this.catalog, base.first, end);
    const isOfPart = numberOf(error.object) === undefined;
    if (!holes.some(({ object }) => object === error.object)) {
      this.note(isOfPart ? ofBase(error, base.cut) : error);
    }
    for (const hole of holes) this.note(hole);
  }

  /**
   * Replays from a base to the next one, or to the end of the archive. Returns the digest of the rows there.
   *
   * @param expected the digest that the replay from the previous base has reached, which this base must match
   */
  async stretch(
    base: Base,
    next: Base | undefined,
    expected: string | undefined,
  ): Promise<string | undefined> {
    const { catalog, verifier } = this;
    using scratch = verifier.newScratch();
    const rebuilt = new Rebuilt(scratch, verifier.pacer);
    await this.#play(rebuilt, await Replay.to(catalog, base.cut, base), base.first, base.cut);
    const digest = await this.#examine(rebuilt, base.cut);
    if (expected !== undefined && digest !== expected) {
      const predicate =
        "differs from what the log before it leads to, so one of them is wrong. This is a bug in kv";
      this.note(new ObjectError("damaged", manifestName(base.cut), predicate));
    }
    // A full round does not depend on what is before it, and so there is nothing to compare.
    const isNextFull = next !== undefined && next.parts.length === 0;
    const end = next === undefined
      ? catalog.last.cut
      : isNextFull
      ? (await catalog.header(next.first - 1)).moment!.cut
      : next.cut;
    if (end === base.cut) return undefined;
    await this.#play(rebuilt, await Replay.between(catalog, base.cut, end), base.cut, end);
    const reached = await this.#examine(rebuilt, end);
    return isNextFull ? undefined : reached;
  }

  async #play(rebuilt: Rebuilt, replay: Replay, from: number, to: number): Promise<void> {
    const { bytes } = replay;
    const objects = Math.max(1, this.catalog.last.cut - this.start);
    await rebuilt.play(replay, (bytesRead, keys) => {
      this.verifier.progress((from - this.start + (to - from) * bytesRead / bytes) / objects, keys);
    });
    this.bytes += bytes;
  }

  async #examine(rebuilt: Rebuilt, cut: number): Promise<string> {
    const moment = describeMoment((await this.catalog.header(cut)).moment!);
    const damaged = new KeyList((line) => this.#add(`at ${moment}, ${line}`));
    const digest = await this.verifier.pacer.run(digestOf(rebuilt, damaged));
    damaged.print();
    return digest;
  }
}

/** Hashes all keys and the pages that they reach, and lists the collections that are not whole. */
function* digestOf({ spool, cut }: Rebuilt, damaged: KeyList): Steps<string> {
  const hash = newSha256();
  for (const slot of cut.places.keys()) {
    const rows = yield* spool.rowsOf(slot);
    const page = (name: string) => {
      const content = rows.page(name);
      if (content !== undefined) hash.update(content);
      return content;
    };
    for (const row of rows.keys()) {
      const { space, key, value, version, type, expiresMs = Infinity } = row;
      const isCompared = expiresMs > cut.atMs + EXPIRY_MARGIN_MS;
      if (isCompared) {
        hash.update(`${[slot, space, key.length, value.length, version, type, expiresMs]}\n`).update(key)
          .update(comparedValueOf(row));
      }
      if (expiresMs > cut.atMs) yield* checkWhole(row, isCompared ? { ...rows, page } : rows, damaged);
      yield;
    }
  }
  return hash.digest("hex");
}

/**
 * Returns a row's value for comparison, without the time from which a hash's deadlines count. Release 0.5 has stored
 * that time by the wall clock.
 */
function comparedValueOf({ type, value }: SavedRow): Uint8Array {
  if (type !== "hash") return value;
  const row = { type: RowType.Hash, value };
  return shiftDeadlines(row, -(summaryOf(row)?.baseMs ?? 0)).value;
}
