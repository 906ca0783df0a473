/** Reads an RDB file of Redis or Valkey as a stream of keys. */

import {
  type Encoding,
  ENCODINGS,
  type Findings,
  moduleEncodingIn,
  skipKeyMetadata,
  skipModuleFields,
} from "../../keyspace/serial/read_values.ts";
import { inRuns } from "../../keyspace/transit/parts.ts";
import { INDEXES_PROPERTY, INDEXES_TYPE, indexesInProperty, readIndexes } from "./indexes.ts";
import { type Entry, NO_VALUE } from "../entry.ts";
import { keyName } from "../key_list.ts";
import { AOF_ADVICE, RDB_SIGNATURE, SELECTION_PROPERTY } from "../redis_files.ts";
import type { Selection } from "../selection.ts";
import { dialectOfRedis, type JsonDialect } from "../../keyspace/json/dialect.ts";
import { ALL_LIBRARIES_BYTES_MAX } from "../../keyspace/redis/scripting/libraries.ts";
import type { StoredIndex } from "../../keyspace/redis/search/catalog.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { Checksum, CHECKSUM_BYTES } from "../../rdb/checksum.ts";
import { damaged, HASH_TEMPLATES, isOfHashTemplate, Opcode, RdbError, ValueType } from "../../rdb/format.ts";
import { Input, type ReadAt } from "../../rdb/input.ts";
import { readModuleId } from "../../rdb/module.ts";
import { slicesOf, stringParts } from "../../keyspace/transit/slices.ts";
import { VALUE_BYTES_MAX } from "../../platform/limits.ts";

const HEADER_BYTES = 9;
const FIRST_VERSION_WITH_CHECKSUM = 5;
/** What stands in place of the checksum in a file written with `rdbchecksum no`. */
const NO_CHECKSUM = "\0".repeat(CHECKSUM_BYTES);
const CHECKED_BYTES = 1 << 20;
const NEWER = "It is damaged, or of a newer server: kv import redis://HOST reads that server itself";

export interface RdbFile {
  /** The file's name, for messages. */
  readonly name: string;
  readonly size: number;
  readonly readAt: ReadAt;
  /** Whether the snapshot begins an append-only log, whose commands the caller reads. */
  readonly isPreamble?: boolean;
}

/**
 * A string, or a part of a collection, from an RDB file. If `obstacle` gives a reason why kv cannot store the key, its
 * further parts must be dropped.
 */
export interface RdbKey extends Entry {
  readonly obstacle?: string | undefined;
}

export interface Warnings {
  warn(text: string): void;
  /** Warns that the server that wrote the file may have had more keys. */
  warnOfMissedKeys(text: string): void;
}

/** Reads an RDB file in one pass. */
export class RdbReader {
  /** The code of the function libraries read so far. */
  readonly libraries: string[] = [];
  /** The search indexes read so far. kv may lack some of their options. */
  readonly indexes: StoredIndex[] = [];
  /** The database in which the replication stream behind this snapshot begins. */
  streamDb = 0;
  /** The memory that the server used when it wrote the file, if the file says so. */
  redisBytes: number | undefined;
  /** The JSON module that goes with the server that wrote the file, if the file names that server. */
  jsonDialect: JsonDialect | undefined;
  /** What has narrowed the export, if `kv export` has written only some keys. */
  selection: Selection | undefined;
  readonly #input: Input;
  #libraryBytes = 0;
  #hasMetMetadata = false;
  #isOfShard = false;
  #space = 0;
  /** The expiry time of the next key, if it has one. */
  #expiresMs: number | undefined;
  /** The key whose value is being read, for error messages. */
  #key: Uint8Array | undefined;

  constructor(private readonly file: RdbFile, private readonly warnings: Warnings) {
    this.#input = new Input(file.readAt, file.size);
  }

  /** The offset in the file, in bytes, that the reader has reached. */
  get position(): number {
    return this.#input.position;
  }

  /**
   * Yields the file's keys, expired ones included. The checksum is verified only after the last one.
   *
   * @throws KvError `invalid`
   */
  *keys(): Generator<RdbKey> {
    const input = this.#input;
    try {
      const [, server, version] = RDB_SIGNATURE.exec(input.text(HEADER_BYTES)) ?? damaged("it has no header");
      for (let code = input.byte(); code !== Opcode.End; code = input.byte()) {
        const fixed = ENCODINGS[server!]!.get(code);
        if (fixed === undefined && code !== ValueType.String && code !== ValueType.Module) {
          this.#obey(code, server!);
          continue;
        }
        const space = this.#space;
        const expiresMs = this.#expiresMs;
        const key = this.#key = input.string();
        const encoding = code === ValueType.Module ? moduleEncodingIn(input) : fixed;
        const entry = { space, key, expiresMs, value: NO_VALUE };
        if (encoding !== undefined) yield* this.#parts(entry, encoding);
        else if (input.hasStringOver(VALUE_BYTES_MAX)) yield* this.#longString(entry);
        else yield { space, key, expiresMs, value: input.string() };
        this.#key = this.#expiresMs = undefined;
      }
      if (Number(version) >= FIRST_VERSION_WITH_CHECKSUM) this.#verify();
      if (!this.file.isPreamble) this.#checkEnd();
    } catch (cause) {
      if (!(cause instanceof RdbError)) throw cause;
      const key = this.#key === undefined ? "" : `, in the key ${keyName(this.#key, this.#space)}`;
      const where = `${this.file.name} cannot be read at byte ${input.position}${key}`;
      throw new KvError("invalid", `${where}: ${cause.message}`, {}, { cause });
    }
  }

  *#longString(entry: Entry): Generator<RdbKey> {
    const string = this.#input.passString();
    for (const part of stringParts(slicesOf(string), string.length)) yield { ...entry, part };
  }

  /** Yields the parts of a collection. An empty one, which old servers could write, has no part; Redis skips it too. */
  *#parts(entry: Entry, { type, read }: Encoding): Generator<RdbKey> {
    const findings: Findings = { obstacle: undefined };
    const runs = inRuns(read(this.#input, findings));
    if (type === undefined) return yield { ...entry, obstacle: findings.obstacle };
    for (let run = runs.next(), isFirst = true; !run.done; isFirst = false) {
      const items = run.value;
      run = runs.next();
      const isLast = run.done === true;
      yield { ...entry, part: { type, items, isFirst, isLast }, obstacle: findings.obstacle };
    }
  }

  #obey(opcode: number, server: string): void {
    const input = this.#input;
    switch (opcode) {
      case Opcode.Database:
        this.#space = input.length();
        return;
      case Opcode.ExpiryMs:
        this.#expiresMs = Number(input.signed(8));
        return;
      case Opcode.ExpirySeconds:
        this.#expiresMs = 1000 * input.unsigned(4);
        return;
      case Opcode.Library:
        this.libraries.push(readBinary(input.string(ALL_LIBRARIES_BYTES_MAX - this.#libraryBytes)));
        this.#libraryBytes += this.libraries.at(-1)!.length;
        return;
      case Opcode.KeyMetadata:
        return server === "VALKEY" ? this.#skipSlotImport() : this.#skipKeyMetadata();
      case Opcode.EarlyLibrary:
        throw new RdbError(
          "it has a function in the format of a release candidate, which no release of Redis reads",
        );
      case Opcode.ModuleState:
        return this.#readModuleState();
      case Opcode.Property:
        return this.#note(input.word(), input.word());
      case Opcode.SlotSizes:
        this.#note("slot-info", "");
        return this.#skipLengths(3);
      case Opcode.DatabaseSizes:
        return this.#skipLengths(2);
      case Opcode.IdleTime:
        return this.#skipLengths(1);
      case Opcode.Frequency:
        return void input.byte();
      default:
        if (server === "REDIS" && isOfHashTemplate(opcode)) throw new RdbError(`it has ${HASH_TEMPLATES}`);
        throw new RdbError(`it has the unknown type ${opcode}. ${NEWER}`);
    }
  }

  #readModuleState(): void {
    const { name, version } = readModuleId(this.#input);
    if (name !== INDEXES_TYPE) {
      skipModuleFields(this.#input, `a value of the module type ${name}`);
      return this.warnings.warn(`the state of the module ${name} is left out`);
    }
    const indexes = readIndexes(this.#input, version);
    if (indexes !== undefined) this.indexes.push(...indexes);
    else this.warnings.warn(`the search indexes are left out: kv does not know their format ${version}`);
  }

  #skipKeyMetadata(): void {
    skipKeyMetadata(this.#input);
    if (!this.#hasMetMetadata) {
      this.warnings.warn("the metadata that modules have attached to keys is left out");
    }
    this.#hasMetMetadata = true;
  }

  #skipSlotImport(): void {
    const _job = this.#input.string();
    this.#skipLengths(2 * this.#input.length());
    this.warnings.warnOfMissedKeys(
      `${this.file.name} was written while hash slots were moving to its server, and has only some of their keys`,
    );
  }

  #skipLengths(count: number): void {
    for (let left = count; left > 0; left--) this.#input.length();
  }

  #note(property: string, value: string): void {
    const { file: { name }, warnings } = this;
    if (property === INDEXES_PROPERTY) this.indexes.push(...indexesInProperty(value));
    if (property === "valkey-ver") this.jsonDialect = "valkey-json";
    if (property === "redis-ver") this.jsonDialect ??= dialectOfRedis(value);
    if (property === "repl-stream-db") this.streamDb = Math.max(0, Number(value) || 0);
    if (property === "used-mem" && /^[1-9]\d*$/.test(value)) this.redisBytes = Number(value);
    if (property === SELECTION_PROPERTY) this.selection = value === "database" ? value : "prefix";
    if (property === "slot-info" && !this.#isOfShard) {
      this.#isOfShard = true;
      warnings.warnOfMissedKeys(`${name} has the keys of only one shard of a cluster`);
    }
    if (property === "aof-base" && value === "1" && !this.file.isPreamble) {
      warnings.warnOfMissedKeys(
        `${name} is the base of an append-only log, and lacks the writes in the files beside it`,
      );
    }
  }

  #verify(): void {
    const checksum = new Checksum();
    const end = this.#input.position;
    const stored = this.#input.text(CHECKSUM_BYTES);
    if (stored === NO_CHECKSUM) return;
    for (let at = 0; at < end; at += CHECKED_BYTES) {
      checksum.add(this.file.readAt(at, Math.min(CHECKED_BYTES, end - at)));
    }
    if (checksum.text !== stored) damaged("its checksum does not match");
  }

  #checkEnd(): void {
    const { left } = this.#input;
    if (left === 0) return;
    if (/[*#]/.test(this.#input.text(1))) throw new RdbError(`it is ${AOF_ADVICE}`);
    this.warnings.warnOfMissedKeys(`${left} bytes after the end of ${this.file.name} are ignored`);
  }
}
