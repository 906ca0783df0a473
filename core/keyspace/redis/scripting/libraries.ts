/**
 * The libraries of `FUNCTION LOAD`, as rows of `Space.System`. The keys and values are stored:
 *
 * - `libraries`: a JSON array of {@link LibraryInfo}, one character per byte. Absent if there are none.
 * - `library:SHA`: the code with this SHA-1.
 * - `function:NAME`, with the name in lower case: the SHA-1 of the code that registers the function.
 * - `stamp-N`: see `keyspace/stamps.ts`.
 */

import { bytesFromBinary, readBinary } from "../../../platform/bytes.ts";
import { sha1Hex } from "../../../platform/sha1.ts";
import { type Context, Refusal } from "../../context.ts";
import { RowType, Space } from "../../rows.ts";
import type { Session } from "../command.ts";
import { CommandError } from "../../protocol/reply.ts";
import type { FunctionInfo } from "./api.ts";
import { hashOf, runtimeFor } from "./runtime.ts";

export interface LibraryInfo {
  readonly name: string;
  readonly sha: string;
  /** The size of the library's code. */
  readonly bytes: number;
  readonly functions: readonly FunctionInfo[];
}

export const CATALOG_KEY = "libraries";
/** The size limit of one function library's code, and also of the row that lists all libraries. */
export const LIBRARY_BYTES_MAX = 1024 * 1024;
/**
 * The size limit of all libraries together. With `FUNCTIONS_MAX` it keeps FUNCTION FLUSH, LIST and DUMP within the
 * limits of one command.
 */
export const ALL_LIBRARIES_BYTES_MAX = 8 * 1024 * 1024;
export const FUNCTIONS_MAX = 4096;
/** The most fuel that a new library's top level may spend. Redis allows it half a second. */
const LOAD_FUEL_MAX = 1_000_000;

/** Returns the key of the system row that names the library code in which a function of FCALL is defined. */
export function functionKey(name: string): string {
  return `function:${name.toLowerCase()}`;
}

/** Returns the key of the system row that holds the Lua source of the function library with this SHA-1. */
export function codeKey(sha: string): string {
  return `library:${sha}`;
}

/** A row of `Space.System` as a binary string. */
export function readSystem({ rows }: Context, key: string): string | undefined {
  const row = rows.read(Space.System, key);
  return row && readBinary(row.value);
}

function write({ rows }: Context, key: string, text: string | undefined): void {
  const value = text === undefined ? undefined : bytesFromBinary(text);
  rows.write(Space.System, key, value && { type: RowType.String, value, expiresAtMs: 0 });
}

/** Returns the library code with this SHA-1. It is undefined if there is none, or in a trial run that lacks the row. */
export function readCode(context: Context, sha: string): string | undefined {
  return readSystem(context, codeKey(sha));
}

/**
 * Returns the stamp, a digest of all function libraries, that is stored in the slot which runs the unit. It is empty if
 * the slot has none.
 */
export function readStamp(context: Context): string {
  const key = context.limits.stampKeys?.own;
  return key === undefined ? "" : readSystem(context, key) ?? "";
}

/** Whether the function libraries are certainly unchanged since `stamp`, a digest of them all, was read. */
export function isStampCurrent(context: Context, stamp: string): boolean {
  return context.limits.stampKeys?.own !== undefined && readStamp(context) === stamp;
}

/** All libraries, in the order of their loading. */
export function readCatalog(context: Context): LibraryInfo[] {
  const text = readSystem(context, CATALOG_KEY) ?? "[]";
  context.spend(text.length >> 5);
  return JSON.parse(text);
}

/**
 * Adds all of the libraries, or none, and returns their names.
 *
 * @param policy for existing libraries: "load" and "append" refuse one of the same name, each in Redis' words; "replace"
 * replaces it; "flush" deletes all
 */
export function loadLibraries(session: Session, policy: string, codes: readonly string[]): string[] {
  const before = readCatalog(session);
  let after = policy === "flush" ? [] : before;
  const codeOf = new Map<string, string>();
  const names = codes.map((code) => {
    checkLimit(code.length, LIBRARY_BYTES_MAX, "bytes in a library");
    const sha = hashOf(session, code);
    const { name, functions } = runtimeFor(session).library(withLoadLimit(session), sha, code);
    const others = after.filter((library) => library.name !== name);
    const isRepeated = isAtShardPort(session) && after.some((library) => library.sha === sha);
    if (others.length < after.length && policy !== "replace" && !isRepeated) {
      throw new CommandError(`ERR Library ${policy === "load" ? `'${name}'` : name} already exists`);
    }
    for (const library of others) {
      session.spend(1 + (library.functions.length >> 3));
      const taken = library.functions.find((each) => functions.has(each.name.toLowerCase()));
      if (taken !== undefined) throw new CommandError(`ERR Function ${taken.name} already exists`);
    }
    after = [...others, { name, sha, bytes: code.length, functions: [...functions.values()] }];
    codeOf.set(sha, code);
    return name;
  });
  store(session, before, after, codeOf);
  return names;
}

/**
 * Whether the command came to a shard's port, where a repeated change of the libraries is no error. Cluster clients
 * send each change to all masters, and the shards share the libraries.
 */
function isAtShardPort({ shard }: Session): boolean {
  return shard !== undefined;
}

/**
 * Returns the session with a fuel limit for a library's top level. Otherwise an endless loop there would occupy a
 * worker for as long as a script may.
 */
function withLoadLimit(session: Session): Session {
  const fuelMax = session.spent() + LOAD_FUEL_MAX;
  const spend = (fuel: number, bytes?: number) => {
    session.spend(fuel, bytes);
    if (session.spent() <= fuelMax) return;
    throw new CommandError(
      "ERR FUNCTION LOAD timeout: the library works for over a second outside its functions",
    );
  };
  return { ...session, spend };
}

/** Deletes the library of this name. */
export function deleteLibrary(session: Session, name: string): void {
  const before = readCatalog(session);
  const after = before.filter((library) => library.name !== name);
  if (after.length === before.length && !isAtShardPort(session)) {
    throw new CommandError("ERR Library not found");
  }
  store(session, before, after, new Map());
}

/**
 * Writes the system rows that change the list of function libraries from `before` to `after`. `codeOf` has the source
 * of each added library.
 */
function store(
  context: Context,
  before: readonly LibraryInfo[],
  after: readonly LibraryInfo[],
  codeOf: ReadonlyMap<string, string>,
): void {
  const sum = (size: (library: LibraryInfo) => number) =>
    after.reduce((total, each) => total + size(each), 0);
  checkLimit(sum(({ bytes }) => bytes), ALL_LIBRARIES_BYTES_MAX, "bytes in all libraries");
  checkLimit(sum(({ functions }) => functions.length), FUNCTIONS_MAX, "functions");
  const catalog = JSON.stringify(after);
  checkLimit(catalog.length, LIBRARY_BYTES_MAX, "bytes of names and descriptions");
  const kept = new Set(after);
  for (const { sha, functions } of before.filter((library) => !kept.has(library))) {
    write(context, codeKey(sha), undefined);
    for (const { name } of functions) write(context, functionKey(name), undefined);
  }
  for (const { sha, functions } of after.filter(({ sha }) => codeOf.has(sha))) {
    write(context, codeKey(sha), codeOf.get(sha));
    for (const { name } of functions) write(context, functionKey(name), sha);
  }
  write(context, CATALOG_KEY, after.length === 0 ? undefined : catalog);
  // Applications load their libraries at each start, and that need not involve every slot.
  const stamp = stampOf(after);
  if (stamp === stampOf(before)) return;
  for (const key of context.limits.stampKeys?.all ?? []) write(context, key, stamp);
}

function stampOf(libraries: readonly LibraryInfo[]): string {
  return sha1Hex(libraries.map(({ sha }) => sha).sort().join(""));
}

function checkLimit(count: number, max: number, what: string): void {
  if (count > max) throw new Refusal("too-large", `that makes ${count} ${what}, over the limit of ${max}`);
}
