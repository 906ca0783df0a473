/** What a start checks and records in its store: whose it is, and which safeguards it has run without. */

import { existsSync } from "@std/fs";
import { resolve } from "node:path";
import type { Plan } from "./plan.ts";
import { unmetSafeguards } from "./safeguards.ts";
import { isStoreName, RECORD, recordIn, storeOf, type StoreRecord } from "./store.ts";
import { bytesFromText } from "../../platform/bytes.ts";
import { ConfigError } from "../../platform/config.ts";
import { systemDisk } from "../../platform/disk.ts";
import { KvError } from "../../platform/errors.ts";
import { isRefusal } from "../../platform/ports.ts";
import { replaceFileNow } from "../../platform/replace_file.ts";

function hasData(store: string): boolean {
  return existsSync(`${store}/node`);
}

/**
 * Returns the security directives that kv cannot obey, but that do not stop this start, because the data directory has
 * run with them before.
 */
function excusedIn(plan: Plan): readonly string[] {
  const record = recordIn(plan.directory);
  if (record !== undefined) return record.excused;
  return hasData(plan.directory) ? unmetSafeguards(plan).map(({ name }) => name) : [];
}

/**
 * Throws ConfigError with each directive that protects something, and that kv cannot obey. Those that the store has
 * already run without are excused.
 */
export function checkSafeguards(plan: Plan): void {
  const excused = excusedIn(plan);
  const problems = unmetSafeguards(plan).filter(({ name }) => !excused.includes(name));
  if (problems.length === 0) return;
  throw new ConfigError(
    problems.map(({ name, why }) => `${plan.places.get(name)}: kv cannot honour ${name}: ${why}`),
  );
}

/**
 * Records in the data directory which server it belongs to, and which security directives kv cannot obey. The caller
 * holds the directory's lock. A first record is written at once, since other servers in `dir` go by it. Returns the
 * function that updates an existing one.
 *
 * @throws KvError `refused` if another server in the same `dir` has just taken the directory
 */
export function claimStore(plan: Plan): () => void {
  const { directory, instance, conf, io } = plan;
  if (storeOf(conf.dir, instance) !== directory) {
    throw new KvError("refused", `another instance has just taken ${directory}. Start this one again`);
  }
  if (!hasData(directory)) nameOtherStores(plan);
  const unmet = unmetSafeguards(plan);
  for (const { name, why } of unmet) {
    io.err(`warning: kv cannot honour ${name}, and a new server would not start: ${why}`);
  }
  const record: StoreRecord = { ...instance, excused: unmet.map(({ name }) => name) };
  if (recordIn(directory) === undefined) writeRecord(directory, record);
  return () => writeRecord(directory, record);
}

function writeRecord(directory: string, record: StoreRecord): void {
  if (JSON.stringify(record) === JSON.stringify(recordIn(directory))) return;
  try {
    replaceFileNow(systemDisk, directory, RECORD, bytesFromText(`${JSON.stringify(record)}\n`));
  } catch (error) {
    // A server must start with a full disk too. Its next start writes the record.
    if (!isRefusal(error) || !hasData(directory)) throw error;
  }
}

/** Warns that `dir` has other stores with data. A user who has only renamed a file expects the former data. */
function nameOtherStores({ conf, directory, io }: Plan): void {
  const others = systemDisk.list(conf.dir).filter(isStoreName).map((name) => resolve(conf.dir, name))
    .filter((store) => store !== directory && hasData(store));
  if (others.length === 0) return;
  io.err(
    `warning: this server begins a new store, ${directory}, because the data in ${
      others.join(" and ")
    } belong to ` +
      "another dbfilename or appendfilename. If you have only changed such a name, stop kv, and put the former " +
      `store in its place, without its file ${RECORD}`,
  );
}
