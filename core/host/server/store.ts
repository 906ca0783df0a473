/**
 * The store of a server: its directory within `dir`. Several instances of Redis may share a `dir` if their files have
 * different names. So those names decide on the store, and the store remembers whose it is.
 */

import { existsSync } from "@std/fs";
import { basename, resolve } from "node:path";
import type { Directive } from "../conf/syntax.ts";
import { bytesAt, filesOf } from "./file_stats.ts";
import { KnownFiles } from "./known_files.ts";
import { ifExists } from "../if_exists.ts";
import { type Conf, DEFAULTS } from "../../frontend/config/parameters.ts";
import { KvError, quietly } from "../../platform/errors.ts";

/**
 * The name of kv's data directory within `dir`, if `dbfilename` and the append-only log have their default names.
 * Otherwise `@` and those names are appended, so that several servers can share a `dir`.
 */
export const STORE_NAME = "kv-server";

export function isStoreName(name: string): boolean {
  return name === STORE_NAME || name.startsWith(`${STORE_NAME}@`);
}

/** The file in a store that has its {@link StoreRecord}. Stores of release 0.6 and before have none. */
export const RECORD = "instance.json";

/** The names by which Redis tells the data of one instance from those of another. */
export interface Instance {
  readonly dump: string;
  /** The directory and the name of the append-only log. */
  readonly log: string;
  /** Whether `appendonly` is on. Otherwise the name of the log means nothing. */
  readonly usesLog: boolean;
}

export interface StoreRecord extends Instance {
  /**
   * The security directives that kv cannot obey, but tolerates here, because an older release ignored them when it ran
   * on this data directory.
   */
  readonly excused: readonly string[];
}

/**
 * Returns the instance that the directives describe. An empty `dbfilename` only keeps kv from loading the file, so the
 * last non-empty one counts.
 */
export function instanceOf(conf: Conf, directives: readonly Directive[]): Instance {
  const named = directives.findLast(({ name, values }) => name === "dbfilename" && Boolean(values[0]));
  return {
    dump: named?.values[0] ?? DEFAULTS.dbfilename,
    log: logOf(conf),
    usesLog: conf.appendonly === "yes",
  };
}

function logOf(conf: Conf): string {
  return `${conf.appenddirname}/${conf.appendfilename}`;
}

/**
 * The path of the instance's store, which may not exist yet. A new one's name depends only on the directives, so
 * instances that start at the same moment do not compete for it. A store keeps its name when `dbfilename` changes.
 *
 * @throws KvError `refused`
 */
export function storeOf(dir: string, instance: Instance): string {
  const plain = resolve(dir, STORE_NAME);
  const byDump = `${plain}@${encodeURIComponent(instance.dump)}`;
  const byBoth = `${byDump}+${instance.log.split("/").map(encodeURIComponent).join("+")}`;
  if (existsSync(byBoth)) return byBoth;
  if (existsSync(byDump) && isSame(recordIn(byDump) ?? instance, instance)) return byDump;
  if (existsSync(plain) && ownsPlainStore(plain, instance)) return plain;
  const renamed = storeByRecord(dir, instance);
  if (renamed !== undefined) return renamed;
  const usual = instance.dump === DEFAULTS.dbfilename ? plain : byDump;
  const hasOwnLog = instance.usesLog && instance.log !== logOf(DEFAULTS);
  return hasOwnLog || existsSync(usual) ? byBoth : usual;
}

function isSame(owner: Instance, instance: Instance): boolean {
  const eitherUsesLog = owner.usesLog || instance.usesLog;
  return owner.dump === instance.dump && (!eitherUsesLog || owner.log === instance.log);
}

/**
 * Finds the instance's store whatever its name. With `appendonly yes`, Redis finds its data by the name of the log alone,
 * and so does kv.
 */
function storeByRecord(dir: string, instance: Instance): string | undefined {
  const stores = filesOf(resolve(dir)).filter((path) => isStoreName(basename(path)));
  const ownedBy = (isOwner: (owner: Instance) => boolean) =>
    stores.filter((store) => {
      const owner = recordIn(store);
      return owner !== undefined && isOwner(owner);
    });
  const [same] = ownedBy((owner) => isSame(owner, instance));
  if (same !== undefined || !instance.usesLog) return same;
  const withLog = ownedBy(({ usesLog, log }) => usesLog && log === instance.log);
  if (withLog.length < 2) return withLog[0];
  throw new KvError(
    "refused",
    `${
      withLog.join(" and ")
    } all belong to the log ${instance.log}. Give the dbfilename of the one to serve, ` +
      "or another appendfilename for a new store",
  );
}

/**
 * Whether `store`, the data directory with the default name, belongs to the server with these file names. If it has no
 * recorded owner, it goes to whoever starts first, unless the Redis files that were loaded into it show another owner.
 */
function ownsPlainStore(store: string, instance: Instance): boolean {
  const owner = recordIn(store);
  if (owner !== undefined) return isSame(owner, instance);
  const known = new KnownFiles(store).names;
  if (instance.dump === DEFAULTS.dbfilename || known.includes(basename(instance.dump))) return true;
  const hasContent = (name: string) => bytesAt(resolve(store, "..", name)) > 0;
  const hasOtherDump = known.some((name) => name.endsWith(".rdb") && hasContent(name));
  return !(hasOtherDump && hasContent(instance.dump));
}

/**
 * Reads the record of whose store this is, or returns undefined if it has none. Throws KvError `refused` if it is
 * damaged.
 */
export function recordIn(store: string): StoreRecord | undefined {
  const path = `${store}/${RECORD}`;
  const text = ifExists(path, Deno.readTextFileSync);
  if (text === undefined) return undefined;
  const { dump, log, usesLog, excused }: Partial<StoreRecord> = quietly(() => JSON.parse(text)) ?? {};
  if (typeof dump === "string" && typeof log === "string" && Array.isArray(excused)) {
    return { dump, log, usesLog: usesLog === true, excused };
  }
  const way = "Delete it, and start the server that the directory belongs to before any other";
  throw new KvError("refused", `${path} is damaged. ${way}`);
}
