/** The lines of a collection in exports and backups. commands/manual/formats.md has the fields. */

import type { ModuleType, RecordChecker } from "../../keyspace/modules/module_type.ts";
import { MODULE_TYPES, moduleTypeNamed } from "../../keyspace/modules/types.ts";
import { isModuleTypeName, TYPE_NAMES } from "../../keyspace/rows.ts";
import {
  type CollectionType,
  isCollectionType,
  type Item,
  type Part,
  type Section,
  SECTIONS,
} from "../../keyspace/transit/parts.ts";
import { WINDOW_MAX } from "../../keyspace/serial/window.ts";
import { bytesField, FieldError, type Fields, integerField, objectOf } from "../json.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import type { Clock } from "../../platform/ports.ts";
import { utf8 } from "../../platform/text.ts";

/** The JSON properties that only a collection's line has in an export or a backup. */
export const PART_FIELDS: readonly string[] = ["type", "more", ...SECTIONS];

const ID_PART_MAX = 2n ** 64n - 1n;
/** The memory for the names of one stream's groups. A file can name endless groups, and each must be remembered. */
const GROUP_BYTES_MAX = 64 << 20;
const GROUP_ENTRY_BYTES = 100;
/** The scores that JSON has no number for. */
const SPECIAL_SCORES: readonly unknown[] = ["inf", "-inf", "-0"];

type Encoding = (word: string) => unknown;

export interface Notation {
  /**
   * The present Unix time, from which an export counts its TTLs. Undefined for a backup, which has Unix times instead.
   */
  readonly nowMs?: number | undefined;
  /**
   * Encodes one string of a collection's member, or of a stream's entry, for JSON. It is called for the strings in
   * order.
   */
  readonly element?: Encoding;
}

/** Converts a batch of a collection's members into the JSON properties of its line in an export or a backup. */
export function partToJson({ type, items, isLast }: Part, notation: Notation): Fields {
  const fields: Record<string, unknown> = { type };
  for (const [section, some] of Map.groupBy(items, ({ section }) => section)) {
    const all = some.map((item) => itemToJson(type, item, notation));
    fields[section] = isSingle(section) ? all[0] : all;
  }
  return isLast ? fields : { ...fields, more: true };
}

function itemToJson(
  type: Part["type"],
  { section, words, expiresMs, isReleased }: Item,
  { nowMs, element = textOf }: Notation,
): unknown {
  const [a, b, c, d, e] = words as [string, string, string, string, string];
  const count = (word: string) => word === "" ? undefined : Number(word);
  switch (section) {
    case "members":
      if (type === "zset") return [element(a), SPECIAL_SCORES.includes(b) ? b : Number(b)];
      if (expiresMs === undefined) return words.length > 1 ? words.map(element) : element(a);
      return [
        ...words.map(element),
        nowMs === undefined ? { expiresMs } : { ttlMs: Math.max(1, Math.ceil(expiresMs - nowMs)) },
      ];
    case "groups":
      return { name: textOf(a), lastId: b, entriesRead: count(c) };
    case "consumers":
      return { group: textOf(a), name: textOf(b) };
    case "pending":
      return {
        group: textOf(a),
        consumer: textOf(b),
        id: c,
        deliveredMs: count(d),
        deliveries: count(e),
        released: isReleased || undefined,
      };
    case "window":
      return { seconds: count(a), count: count(b) };
    case "producers":
      return { producer: textOf(a), iid: textOf(b), id: c };
    case "entries":
      return [a, ...words.slice(1).map(element)];
    case "state":
      return { lastId: a, entriesAdded: count(b), maxDeletedId: c || undefined };
  }
}

/** Whether this field of a collection's JSON line holds a single item, and so is not written as an array. */
function isSingle(section: Section): boolean {
  return section === "state" || section === "window";
}

function isAscii(text: string): boolean {
  return !/[\x80-\uffff]/.test(text);
}

function textOf(word: string): string | { base64: string } {
  if (isAscii(word)) return word;
  const bytes = bytesFromBinary(word);
  return utf8(bytes) ?? { base64: bytes.toBase64() };
}

function wordOf(json: unknown): string {
  if (typeof json === "string" && isAscii(json)) return json;
  if (json instanceof Uint8Array) return readBinary(json);
  const base64 = (json as Fields | null | undefined)?.["base64"];
  try {
    return readBinary(
      bytesField(typeof json === "string" ? { value: json } : { valueBase64: base64 }, "value"),
    );
  } catch {
    throw new FieldError('a name or element is neither a well-formed string nor {"base64":"..."}');
  }
}

function arrayOf(json: unknown, what: string, fits: (length: number) => boolean = () => true): unknown[] {
  if (Array.isArray(json) && fits(json.length)) return json;
  throw new FieldError(what);
}

function memberOf(type: CollectionType, json: unknown, nowMs: number | undefined): Item {
  if (type !== "hash" || !Array.isArray(json) || json.length !== 3) {
    return { section: "members", words: wordsOf(type, json) };
  }
  const time = objectOf(json[2], "what follows the value of a field");
  const ms = integerField(time, nowMs === undefined ? "expiresMs" : "ttlMs", 1, Number.MAX_SAFE_INTEGER);
  return {
    section: "members",
    words: wordsOf(type, json.slice(0, 2)),
    expiresMs: Math.ceil(nowMs ?? 0) + ms,
  };
}

/** Parses a record of a module's value. In JSON, a record of one word is that word, and any other is an array. */
function recordOf({ noun, width }: ModuleType, json: unknown): string[] {
  if (width === 1) return [wordOf(json)];
  return arrayOf(
    json,
    `a member of a ${noun} is not an array of ${width} strings`,
    (length) => length === width,
  ).map(wordOf);
}

/**
 * Validates the next records of a value whose type Redis has from a module, such as a JSON document. `more` says
 * whether further lines of the value follow.
 */
function checkRecords(type: ModuleType, checker: RecordChecker, items: readonly Item[], more: boolean): void {
  for (const { words } of items) {
    const problem = checker.problemOf(words);
    if (problem !== undefined) throw new FieldError(`it is no ${type.noun}: ${problem}`);
  }
  if (!more && !checker.isComplete()) throw new FieldError(`the ${type.noun} is incomplete`);
}

function wordsOf(type: CollectionType, json: unknown): string[] {
  if (isModuleTypeName(type)) return recordOf(MODULE_TYPES[type], json);
  if (type === "list" || type === "set") return [wordOf(json)];
  const shape = type === "hash" ? "[field, value]" : "[member, score]";
  const [name, value] = arrayOf(json, `a member of a ${type} is not ${shape}`, (length) => length === 2);
  if (type === "hash") return [wordOf(name), wordOf(value)];
  if (Number.isFinite(value) || SPECIAL_SCORES.includes(value)) return [wordOf(name), String(value)];
  throw new FieldError('a score is not a number, "inf" or "-inf"');
}

/** A stream ID as one number. */
function idOf(json: unknown): bigint {
  const [, ms, sequence] = (typeof json === "string" && /^(\d{1,20})-(\d{1,20})$/.exec(json)) || [];
  if (ms !== undefined && BigInt(ms) <= ID_PART_MAX && BigInt(sequence!) <= ID_PART_MAX) {
    return BigInt(ms) << 64n | BigInt(sequence!);
  }
  throw new FieldError('a stream ID is not of the form "1700000000000-0"');
}

function countOf(fields: Fields, name: string, isOptional = false): string {
  return isOptional && fields[name] === undefined
    ? ""
    : `${integerField(fields, name, 0, Number.MAX_SAFE_INTEGER)}`;
}

function windowOf(fields: Fields): string[] {
  return (["seconds", "count"] as const).map((name) => `${integerField(fields, name, 1, WINDOW_MAX[name])}`);
}

function messageOf(fields: Fields): string[] {
  const names = [wordOf(fields["producer"]), wordOf(fields["iid"])];
  if (names.includes("")) throw new FieldError('"producer" or "iid" is empty');
  if (idOf(fields["id"]) === 0n) throw new FieldError('no entry has the ID "0-0"');
  return [...names, fields["id"] as string];
}

/** Reads the items of one stream, and checks what Redis' commands would refuse. */
class StreamParser {
  hasEnded = false;
  /** Which kind of the stream's data, such as its groups or its entries, was read last, as an index of `SECTIONS`. */
  #section = 0;
  /** For each consumer group read so far, the highest ID among its pending entries. */
  readonly #groups = new Map<string, bigint>();
  #groupBytes = 0;
  #lastId = 0n;
  #entries = 0;

  item(section: Exclude<Item["section"], "members">, json: unknown): Item {
    if (SECTIONS.indexOf(section) < this.#section || this.hasEnded) {
      throw new FieldError(`the order in a stream is ${SECTIONS.slice(1).join(", ")}`);
    }
    this.#section = SECTIONS.indexOf(section);
    if (section === "entries") return { section, words: this.#entry(json) };
    const fields = objectOf(json, isSingle(section) ? `"${section}"` : `an item of "${section}"`);
    if (section === "groups") return { section, words: this.#group(fields) };
    if (section === "state") return { section, words: this.#state(fields) };
    if (section === "window") return { section, words: windowOf(fields) };
    if (section === "producers") return { section, words: messageOf(fields) };
    const group = wordOf(fields["group"]);
    const highest = this.#groups.get(group);
    if (highest === undefined) throw new FieldError(`an item of "${section}" names an unknown group`);
    if (section === "consumers") return { section, words: [group, wordOf(fields["name"])] };
    const id = idOf(fields["id"]);
    if (id <= highest) throw new FieldError("the pending IDs of a group do not ascend");
    this.#groups.set(group, id);
    const counts = [countOf(fields, "deliveredMs"), countOf(fields, "deliveries")];
    const words = [group, wordOf(fields["consumer"]), fields["id"] as string, ...counts];
    return fields["released"] === true ? { section, words, isReleased: true } : { section, words };
  }

  #group(fields: Fields): string[] {
    const name = wordOf(fields["name"]);
    idOf(fields["lastId"]);
    if (this.#groups.has(name)) throw new FieldError("a group occurs twice");
    this.#groupBytes += name.length + GROUP_ENTRY_BYTES;
    if (this.#groupBytes > GROUP_BYTES_MAX) throw new FieldError("the stream has too many groups");
    this.#groups.set(name, 0n);
    return [name, fields["lastId"] as string, countOf(fields, "entriesRead", true)];
  }

  #entry(json: unknown): string[] {
    const fits = (length: number) => length >= 3 && length % 2 === 1;
    const words = arrayOf(json, "an entry is not [ID, field, value, ...]", fits);
    const id = idOf(words[0]);
    if (id <= this.#lastId) throw new FieldError("the IDs of the entries do not ascend");
    this.#lastId = id;
    this.#entries++;
    return words.map(wordOf);
  }

  #state(fields: Fields): string[] {
    const { lastId, maxDeletedId = "0-0" } = fields;
    const added = countOf(fields, "entriesAdded", true);
    if (idOf(lastId) < this.#lastId || idOf(lastId) < idOf(maxDeletedId)) {
      throw new FieldError('"lastId" is below another ID of the stream');
    }
    if (added !== "" && Number(added) < this.#entries) {
      throw new FieldError('"entriesAdded" is below the number of entries');
    }
    this.hasEnded = true;
    // The writer's stand-in entries must not count.
    return [lastId as string, added || `${this.#entries}`, maxDeletedId as string];
  }
}

/** A collection whose lines are being read. */
interface Open {
  readonly name: string;
  readonly type: CollectionType;
  readonly stream: StreamParser | undefined;
  /** The checker of the value's records, if its type is a module's. */
  readonly checker: RecordChecker | undefined;
}

/**
 * Parses and validates the collections in the JSON lines of an export or a backup. A cluster with the highest limits
 * can store all that it accepts, except for elements that are too large.
 */
export class PartParser {
  #open: Open | undefined;

  /** Makes a parser. Give `clock` for an export, whose TTLs count from now. */
  constructor(private readonly clock: Clock | undefined) {}

  /** Whether the last line has announced a further line of its collection. */
  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  /**
   * Parses a line into a part of a collection, or returns undefined if the key is a string. Call it for every line of a
   * key.
   *
   * @param name tells keys apart, with their databases
   * @throws FieldError
   */
  parse(fields: Fields, name: string): Part | undefined {
    const { type, more = false } = fields;
    const isString = "value" in fields || "valueBase64" in fields || type === undefined || type === "string";
    const before = this.#open;
    const continuesKey = !isString && before?.name === name && before.type === type;
    if (before !== undefined && !continuesKey) {
      throw new FieldError('the line before it has "more", but this one does not continue that key');
    }
    if (isString) return undefined;
    if (!isCollectionType(type)) {
      throw new FieldError(`"type" is not one of ${[...new Set(TYPE_NAMES)].join(", ")}`);
    }
    if (typeof more !== "boolean") throw new FieldError('"more" is not true or false');
    const moduleType = moduleTypeNamed(type);
    const open = before ??
      {
        name,
        type,
        stream: type === "stream" ? new StreamParser() : undefined,
        checker: moduleType?.newChecker(),
      };
    const items: Item[] = [];
    for (const section of SECTIONS) {
      if (fields[section] === undefined) continue;
      if ((section === "members") === (type === "stream")) {
        throw new FieldError(`a ${type} has no "${section}"`);
      }
      const all = isSingle(section)
        ? [fields[section]]
        : arrayOf(fields[section], `"${section}" is not an array`);
      for (const json of all) {
        items.push(
          section === "members"
            ? memberOf(type, json, this.clock?.wallMs())
            : open.stream!.item(section, json),
        );
      }
    }
    if (open.stream?.hasEnded === more) {
      throw new FieldError('a stream needs "state" in its last line, as in "state":{"lastId":"5-0"}');
    }
    if (items.length === 0) throw new FieldError(`it has no ${type === "stream" ? "entries" : "members"}`);
    if (moduleType !== undefined) checkRecords(moduleType, open.checker!, items, more);
    this.#open = more ? open : undefined;
    return { type, items, isFirst: before === undefined, isLast: !more };
  }
}
