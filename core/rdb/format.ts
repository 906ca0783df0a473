/** The constants of RDB, the format of Redis' snapshots. */

/** The version that kv writes: that of Redis 7.0. */
export const RDB_VERSION = 10;
/** The RDB version of Redis 7.4, which a file with TTLs on hash fields needs. */
export const FIELD_TTLS_VERSION = 12;
/**
 * The RDB version of Redis 8.8. A stream needs it if it has idempotent producers (XADD IDMP), or entries that XNACK has
 * released.
 */
export const RELEASES_VERSION = 14;
/** The first of the RDB versions that Valkey numbers on its own. */
export const FIRST_VALKEY_VERSION = 80;

/** The type byte before a key. Redis and Valkey give different meanings to those from 22 on. */
export const ValueType = {
  String: 0,
  List: 1,
  Set: 2,
  SortedSetOfTexts: 3,
  Hash: 4,
  SortedSet: 5,
  OpaqueModule: 6,
  Module: 7,
  HashZipmap: 9,
  ListZiplist: 10,
  Intset: 11,
  SortedSetZiplist: 12,
  HashZiplist: 13,
  ListOfZiplists: 14,
  Stream: 15,
  HashListpack: 16,
  SortedSetListpack: 17,
  ListOfListpacks: 18,
  StreamWithCounters: 19,
  SetListpack: 20,
  StreamWithActiveTimes: 21,
  ValkeyHashWithTtls: 22,
  /**
   * A hash with TTLs on fields, in the format of the release candidates of Redis 7.4. The next type is its listpack
   * form.
   */
  EarlyHashWithTtls: 22,
  EarlyHashListpackWithTtls: 23,
  HashWithTtls: 24,
  HashListpackWithTtls: 25,
  StreamWithProducers: 26,
  StreamWithReleases: 27,
  Array: 28,
} as const;

/** The bytes that stand in place of a value's type, and begin something other than a key. */
export const Opcode = {
  /** In a file of Redis, the metadata that modules have attached to the next key. */
  KeyMetadata: 0xf3,
  /** In a file of Valkey, the hash slots that were being moved to the server. */
  SlotImport: 0xf3,
  SlotSizes: 0xf4,
  Library: 0xf5,
  /** A function in the format of the release candidates of Redis 7.0. */
  EarlyLibrary: 0xf6,
  ModuleState: 0xf7,
  IdleTime: 0xf8,
  Frequency: 0xf9,
  Property: 0xfa,
  DatabaseSizes: 0xfb,
  ExpiryMs: 0xfc,
  ExpirySeconds: 0xfd,
  Database: 0xfe,
  End: 0xff,
} as const;

/** Whether this type or opcode of Redis belongs to hashes that share their field names in a template. */
export function isOfHashTemplate(code: number | undefined): boolean {
  return code !== undefined && ((code >= 29 && code <= 32) || code === 0xf2);
}

/** Names that encoding in an error, with the way out. */
export const HASH_TEMPLATES = "a hash template of Redis 8.10, an encoding that kv cannot read. " +
  "kv import redis://HOST, without --follow, reads such hashes from the running server";

/** The first byte of a length or a string. Below `Bits14` it is the length itself. */
export const Prefix = {
  Bits14: 0x40,
  Bits32: 0x80,
  Bits64: 0x81,
  Int8: 0xc0,
  Int32: 0xc2,
  Compressed: 0xc3,
} as const;

/** The flags of a stream's entry. */
export const EntryFlag = { Deleted: 1, SameFields: 2 } as const;
/** The value that stands for an unknown number of entries that a stream's group has read. */
export const UNKNOWN_COUNT = 2n ** 64n - 1n;

/** The error for RDB input that is damaged, or has something that kv cannot read. */
export class RdbError extends Error {
  override name = "RdbError";
}

export function damaged(how: string): never {
  throw new RdbError(`it is damaged: ${how}`);
}
