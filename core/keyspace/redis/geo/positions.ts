/** GEOADD, and the commands that read the positions of named members. A geo index is an ordinary sorted set. */

import { parsePaced } from "../../pace.ts";
import { andThen, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { addMembers, leadingOptions, mapScores } from "../zsets/members.ts";
import type { Scored } from "../../tree/scores.ts";
import { SortedSet } from "../zsets/sorted_set.ts";
import { geohashOf, pointOf, scoreOf } from "../../geo/grid.ts";
import { distanceBetween } from "../../geo/shapes.ts";
import { distanceReply, parsePoint, parseUnit, pointReply } from "../../geo/text.ts";

/** The approximate fuel for parsing a position, and finding its score. */
const POINT_FUEL = 1;

function geoadd(session: Session, args: Args): Reply | Steps<Reply> {
  const [options, words] = leadingOptions(args, ["nx", "xx", "ch"]);
  const hasTriples = words.length > 0 && words.length % 3 === 0;
  if (!hasTriples || (options.nx && options.xx)) throw syntaxError();
  const entries = parsePaced(session, words.filter((_, i) => i % 3 === 2), POINT_FUEL, (name, i) => (
    { name, score: scoreOf(parsePoint(words[3 * i]!, words[3 * i + 1]!)) }
  ));
  return andThen(entries, (all: Scored[]) => addMembers(session, args[1]!, all, options));
}

function geopos(session: Session, args: Args): Reply | Steps<Reply> {
  const replyOf = (score: number | undefined) =>
    score === undefined ? NULL_ARRAY : pointReply(pointOf(score));
  return mapScores(session, args[1]!, args.slice(2), replyOf);
}

function geohash(session: Session, args: Args): Reply | Steps<Reply> {
  const replyOf = (score: number | undefined) => score === undefined ? null : geohashOf(pointOf(score));
  return mapScores(session, args[1]!, args.slice(2), replyOf);
}

function geodist(session: Session, args: Args): Reply {
  if (args.length > 5) throw syntaxError();
  const unit = parseUnit(args[4] ?? "m");
  const set = SortedSet.open(session, args[1]!);
  const from = set.scoreOf(args[2]!);
  const to = set.scoreOf(args[3]!);
  if (from === undefined || to === undefined) return null;
  return distanceReply(distanceBetween(pointOf(from), pointOf(to)) / unit);
}

const READ = { flags: ["readonly"], keys: [1, 1, 1], group: "geo" } as const;

export const GEO_POSITION_COMMANDS: readonly RedisCommand[] = [
  {
    name: "geoadd",
    arity: -5,
    ...READ,
    flags: ["write", "denyoom"],
    supplies: 0,
    keySpecs: [KeyRole.Update],
    run: geoadd,
  },
  { name: "geopos", arity: -2, ...READ, run: geopos },
  { name: "geohash", arity: -2, ...READ, run: geohash },
  { name: "geodist", arity: -4, ...READ, run: geodist },
];
