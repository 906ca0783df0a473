/** Finds the moment that `--at` means. */

import type { At } from "./at.ts";
import type { Catalog } from "./catalog.ts";
import { describeMoment, describeTime } from "./describe.ts";
import { withAdvice } from "./replay.ts";
import { isLoss } from "../format/errors.ts";
import { GAP_MS, type Moment } from "../format/log.ts";
import { KvError } from "../../platform/errors.ts";
import { didYouMean } from "../../platform/text.ts";

/** A time this long after the last cut still means that cut: an idle or sharded cluster cuts only every 10 s. */
const AFTER_LAST_MS = 15_000;
/** An error lists no more marks. */
const LISTED_MAX = 10;

/**
 * It never settles for another moment than the one that is meant.
 *
 * @throws KvError `invalid` with the nearest cuts, or an ObjectError if the moment is lost
 */
export async function findMoment(catalog: Catalog, at: At): Promise<Moment> {
  switch (at.kind) {
    case "latest":
      if (catalog.lostHead !== undefined) throw withAdvice(catalog.lostHead, catalog.last);
      return catalog.last;
    case "time":
      return await atTime(catalog, at.atMs);
    case "cut":
      return await atCut(catalog, at.cut);
    case "mark":
      return await atMark(catalog, at.name);
  }
}

async function atTime(catalog: Catalog, atMs: number): Promise<Moment> {
  const { before, after, loss } = await catalog.around(atMs);
  const refuse = (why: string) => new KvError("invalid", `${describeTime(atMs)} is ${why}`);
  if (before === undefined) throw refuse(`before the archive's first moment, ${describeMoment(after!)}`);
  if (loss !== undefined) throw withAdvice(loss, before);
  if (after === undefined && atMs - before.atMs > AFTER_LAST_MS) {
    throw refuse(
      `after the archive's last moment, ${describeMoment(before)}. For that one, write --at latest`,
    );
  }
  if (after !== undefined && after.atMs - before.atMs > GAP_MS && atMs > before.atMs) {
    throw refuse(`in a gap of the archive. Choose ${describeMoment(before)} or ${describeMoment(after)}`);
  }
  return before;
}

async function atCut(catalog: Catalog, cut: number): Promise<Moment> {
  const { last, lostHead } = catalog;
  const first = await catalog.first();
  if (cut > last.cut && lostHead !== undefined) throw withAdvice(lostHead, last);
  if (cut < first.cut || cut > last.cut) {
    const range = `it reaches from ${describeMoment(first)} to ${describeMoment(last)}`;
    throw new KvError("invalid", `the archive has no cut ${cut}: ${range}`);
  }
  const header = await catalog.header(cut).catch(async (error) => {
    throw isLoss(error) ? withAdvice(error, (await catalog.headerFrom(cut - 1))?.moment) : error;
  });
  if (header.cut !== undefined) return header.moment!;
  throw new KvError(
    "invalid",
    `the archive has no cut ${cut}: the one before is ${describeMoment(header.moment!)}`,
  );
}

async function atMark(catalog: Catalog, name: string): Promise<Moment> {
  const { marks, losses } = await catalog.events(await catalog.first());
  const named = marks.filter((mark) => mark.name === name);
  const valid = [
    ...new Map(named.filter(({ isVoid }) => !isVoid).map(({ cut, moment }) => [cut, moment])).values(),
  ];
  const choices = valid.slice(-LISTED_MAX).map(describeMoment).join(", ");
  if (valid.length > 1) {
    const which = valid.length > LISTED_MAX ? `The last ${LISTED_MAX} are` : "They are";
    throw new KvError(
      "invalid",
      `${valid.length} cuts are marked ${name}: give --at the number of one. ${which} ${choices}`,
    );
  }
  const loss = losses[0] ?? catalog.lostHead;
  if (loss !== undefined) {
    const found = valid.length === 0 ? "" : `. The name also fits ${choices}: give --at that number`;
    throw new KvError("damaged", `${loss.message}, and may have a mark ${name}${found}`);
  }
  if (valid.length === 1) return valid[0]!;
  if (named.length > 0) {
    const why = `the final mark ${name} is void, because the cluster has taken writes again`;
    throw new KvError("invalid", `${why}. It named ${describeMoment(named.at(-1)!.moment)}`);
  }
  const hint = didYouMean(name, marks.map((mark) => mark.name));
  throw new KvError("invalid", `the archive has no mark ${name}: kv archive list shows its marks${hint}`);
}
