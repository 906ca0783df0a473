/** The commands that create, change and drop indexes and their aliases. They change only the catalog's row. */

import { OUT_OF_MEMORY } from "../../../platform/errors.ts";
import { hasStrictFilters, LEVEL } from "../../../ring/features.ts";
import { createWords, type Definition, isIndexable, parseAlter, parseCreate } from "../../search/engine.ts";
import { Refusal } from "../../context.ts";
import type { Steps } from "../../steps.ts";
import { deleteKey } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import { type Catalog, CatalogEntry, findIndex, noSuchIndex, readCatalog, writeCatalog } from "./catalog.ts";
import { defaultsIn } from "./defaults.ts";
import { keysUnder, openDocument } from "./documents.ts";
import { indexesOf } from "./port.ts";

/**
 * Throws unless one of the user's selectors allows both the call and writing all keys that the index covers. An index is
 * shared by all who use those keys. One whose definition cannot be read may cover any key.
 */
function checkRight(session: Session, args: Args, entry: CatalogEntry): void {
  const { rights } = session;
  const prefixes = entry.problem === undefined ? entry.definition.prefixes : [""];
  if (rights === undefined || rights.mayWriteAll(session.commandNamed(args[0]!)!, args, prefixes)) return;
  throw new Refusal(
    "forbidden",
    `the user ${rights.name} may not write all keys of this index with ${args[0]!.toUpperCase()}. ` +
      "An admin can allow it: kv user allow, or ACL SETUSER",
  );
}

/**
 * Throws if the node has no memory for the index. A replay is never refused, since the followed Redis has created the
 * index already.
 */
function checkMemory({ rows, isReplay }: Session, definition: Definition): void {
  const shortage = isReplay ? undefined : indexesOf(rows)?.shortageFor(definition);
  if (shortage !== undefined) throw new CommandError(`OOM ${OUT_OF_MEMORY}: ${shortage}`);
}

/** The catalog, and the index in it that the user is about to change. */
function openIndex(session: Session, args: Args, command: "alter" | "drop") {
  const name = args[1]!;
  const catalog = readCatalog(session);
  const entry = findIndex(catalog, name);
  if (entry === undefined) throw noSuchIndex(command, name);
  checkRight(session, args, entry);
  return { catalog, entry };
}

function create(session: Session, args: Args): Reply {
  if (session.db !== 0) throw new CommandError("Cannot create index on db != 0");
  const catalog = readCatalog(session);
  if (findIndex(catalog, args[1]!) !== undefined) throw new CommandError("Index already exists");
  const isFilterLenient = !hasStrictFilters({ level: session.ringLevel ?? LEVEL });
  const definition = { ...parseCreate(args.slice(1)), isFilterLenient };
  const entry = new CatalogEntry(createWords(definition), []);
  checkRight(session, args, entry);
  checkMemory(session, definition);
  writeCatalog(session, [...catalog, entry]);
  return OK;
}

function alter(session: Session, args: Args): Reply {
  const { catalog, entry } = openIndex(session, args, "alter");
  const definition = parseAlter(entry.definition, args.slice(2));
  checkMemory(session, definition);
  const altered = new CatalogEntry(createWords(definition), entry.aliases);
  writeCatalog(session, catalog.with(catalog.indexOf(entry), altered));
  return OK;
}

/**
 * Whether a call of FT.DROPINDEX or FT.DROP has `option`, the only one that it takes. Throws for any other argument.
 */
function hasOption(args: Args, option: string): boolean {
  if (args.length > 3) throw new CommandError(`ERR wrong number of arguments for '${args[0]}' command`);
  // Older versions of redis-py send an empty word in place of the option.
  if (args.length === 2 || args[2] === "") return false;
  if (args[2]!.toUpperCase() !== option) throw new CommandError("Unknown argument");
  return true;
}

function* drop(session: Session, args: Args, documents: "delete" | "keep"): Steps<Reply> {
  // A followed Redis may drop an index that kv has left out of its snapshot.
  if (session.isReplay && findIndex(readCatalog(session), args[1]!) === undefined) return OK;
  const { catalog, entry } = openIndex(session, args, "drop");
  if (documents === "delete") yield* deleteDocuments({ ...session, db: 0 }, entry.definition);
  writeCatalog(session, catalog.filter((each) => each !== entry));
  return OK;
}

/**
 * Deletes the keys of an index's documents. One that the filter or a bad field keeps out of the index stays. One that is
 * only too large goes, since what is deleted must not depend on a node's memory.
 */
function* deleteDocuments(session: Session, definition: Definition): Steps<void> {
  for (const key of keysUnder(session, definition)) {
    const document = openDocument(session, definition, key);
    if (document !== undefined && (yield* isIndexable(session, definition, key, document))) {
      deleteKey(session, key);
    }
    yield;
  }
}

function withoutAlias(catalog: Catalog, alias: string): Catalog {
  return catalog.map(({ words, aliases }) =>
    new CatalogEntry(words, aliases.filter((each) => each !== alias))
  );
}

function setAlias(session: Session, args: Args, existing: "refuse" | "move"): Reply {
  const [, alias = "", name = ""] = args;
  const catalog = readCatalog(session);
  const place = catalog.findIndex((entry) => entry.name === name);
  if (place < 0) throw new CommandError("Unknown index name (or name is an alias itself)");
  const former = findIndex(catalog, alias);
  if (former?.name === alias) throw new CommandError("Alias conflicts with an existing index name");
  if (former !== undefined && existing === "refuse") throw new CommandError("Alias already exists");
  if (former !== undefined) checkRight(session, args, former);
  checkRight(session, args, catalog[place]!);
  const others = withoutAlias(catalog, alias);
  const { words, aliases } = others[place]!;
  writeCatalog(session, others.with(place, new CatalogEntry(words, [...aliases, alias])));
  return OK;
}

function deleteAlias(session: Session, args: Args): Reply {
  const alias = args[1]!;
  const catalog = readCatalog(session);
  const entry = catalog.find(({ aliases }) => aliases.includes(alias));
  if (entry === undefined) throw new CommandError("Alias does not exist");
  checkRight(session, args, entry);
  writeCatalog(session, withoutAlias(catalog, alias));
  return OK;
}

function list(session: Session): Reply {
  // A name may have a line break, which a status cannot hold.
  const items = readCatalog(session).map(({ name }): Reply =>
    /[\r\n]/.test(name) ? name : { type: "status", text: name }
  );
  return defaultsIn(session)?.followsValkey ? items : { type: "set", items };
}

const ADDS = { flags: ["write", "denyoom"], group: "search" } as const;
const REMOVES = { flags: ["write"], group: "search" } as const;
const DROPS = { ...REMOVES, arity: -2, readsByPattern: () => true } as const;

export const DEFINITION_COMMANDS: readonly RedisCommand[] = [
  { name: "ft.create", arity: -4, ...ADDS, run: create },
  { name: "ft.alter", arity: -5, ...ADDS, run: alter },
  {
    name: "ft.dropindex",
    ...DROPS,
    run: (session, args) => drop(session, args, hasOption(args, "DD") ? "delete" : "keep"),
  },
  {
    name: "ft.drop",
    ...DROPS,
    run: (session, args) => drop(session, args, hasOption(args, "KEEPDOCS") ? "keep" : "delete"),
  },
  { name: "ft.aliasadd", arity: 3, ...ADDS, run: (session, args) => setAlias(session, args, "refuse") },
  { name: "ft.aliasupdate", arity: 3, ...ADDS, run: (session, args) => setAlias(session, args, "move") },
  { name: "ft.aliasdel", arity: 2, ...REMOVES, run: deleteAlias },
  { name: "ft._list", arity: 1, flags: ["readonly"], group: "search", run: list },
];
