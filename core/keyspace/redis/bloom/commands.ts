/** The commands that add items to a Bloom filter and look them up, and the rows of all `BF.*` commands. */

import { FILTER_BYTES_MAX, LAYERS_MAX } from "../../bloom/shape.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import { loadchunk, scandump } from "./chunks.ts";
import { card, debug, info } from "./inspect.ts";
import { filterIn, newFilter, notFound, openFilter, type StoredFilter } from "./key.ts";
import { defaultSettings, parseInsert, parseReserve, type Settings, shapeOf } from "./settings.ts";

/** Why a filter takes no further item. */
const REFUSALS = {
  "full": "ERR non scaling filter is full",
  "at-limit": `ERR problem inserting into filter: it cannot grow beyond ${FILTER_BYTES_MAX} bytes ` +
    `or ${LAYERS_MAX} layers, or lower its error rate further`,
} as const;

function reserve(session: Session, args: Args): Reply {
  const key = args[1]!;
  const settings = parseReserve(args, session.typeDefaults);
  if (openFilter(session, key) !== undefined) throw new CommandError("ERR item exists");
  newFilter(session, key, shapeOf(settings)).save();
  return OK;
}

/**
 * Opens the filter at a key, or creates one with these settings if the key does not exist. Without settings the key
 * must exist.
 */
function filterToFill(session: Session, key: string, settings: Settings | undefined): StoredFilter {
  const filter = openFilter(session, key);
  if (filter !== undefined) return filter;
  if (settings === undefined) throw notFound();
  return newFilter(session, key, shapeOf(settings));
}

function add(session: Session, args: Args): Reply {
  const filter = filterToFill(session, args[1]!, defaultSettings(session.typeDefaults));
  const outcome = filter.add(args[2]!);
  if (outcome === "present") return false;
  if (outcome !== "added") throw new CommandError(REFUSALS[outcome]);
  filter.save();
  return true;
}

/**
 * Adds the items, and replies for each. The reply ends with an error at the first item that the filter has no room for.
 */
function* addAll(filter: StoredFilter, items: Args): Steps<Reply> {
  const replies: Reply[] = [];
  for (const item of items) {
    const outcome = filter.add(item);
    if (outcome !== "added" && outcome !== "present") {
      replies.push({ type: "error", text: REFUSALS[outcome] });
      break;
    }
    replies.push(outcome === "added");
    yield;
  }
  if (replies.includes(true)) filter.save();
  return replies;
}

function madd(session: Session, args: Args): Steps<Reply> {
  return addAll(filterToFill(session, args[1]!, defaultSettings(session.typeDefaults)), args.slice(2));
}

function insert(session: Session, args: Args): Steps<Reply> {
  const { settings, items } = parseInsert(args, session.typeDefaults);
  return addAll(filterToFill(session, args[1]!, settings), items);
}

/**
 * Opens the filter for a lookup. Returns undefined if the key is absent or has another type, which has no items, as in
 * RedisBloom.
 */
function filterToSearch(session: Session, key: string): StoredFilter | undefined {
  const row = session.rows.readDraft(session.db, key);
  return row?.type === RowType.Bloom ? filterIn(session, key, row) : undefined;
}

function exists(session: Session, args: Args): Reply {
  return filterToSearch(session, args[1]!)?.mayHave(args[2]!) ?? false;
}

function* mexists(session: Session, args: Args): Steps<Reply> {
  const filter = filterToSearch(session, args[1]!);
  const replies: boolean[] = [];
  for (const item of args.slice(2)) {
    replies.push(filter?.mayHave(item) ?? false);
    yield;
  }
  return replies;
}

const READS = { flags: ["readonly"], keys: [1, 1, 1], group: "bloom" } as const;
const WRITES = { ...READS, flags: ["write", "denyoom"] } as const;

export const BLOOM_COMMANDS: readonly RedisCommand[] = [
  { name: "bf.reserve", arity: -4, ...WRITES, flags: ["write", "denyoom", "fast"], run: reserve },
  { name: "bf.add", arity: 3, ...WRITES, run: add },
  { name: "bf.madd", arity: -3, ...WRITES, run: madd },
  { name: "bf.insert", arity: -4, ...WRITES, run: insert },
  { name: "bf.loadchunk", arity: 4, ...WRITES, run: loadchunk },
  { name: "bf.exists", arity: 3, ...READS, run: exists },
  { name: "bf.mexists", arity: -3, ...READS, run: mexists },
  { name: "bf.scandump", arity: 3, ...READS, onlyInspects: true, run: scandump },
  { name: "bf.info", arity: -2, ...READS, flags: ["readonly", "fast"], run: info },
  { name: "bf.card", arity: 2, ...READS, flags: ["readonly", "fast"], run: card },
  { name: "bf.debug", arity: 2, ...READS, onlyInspects: true, run: debug },
];
