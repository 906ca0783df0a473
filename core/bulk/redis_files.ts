/** Recognizes the files in which Redis and Valkey save their data. */

/** The number of bytes at the start of a file that suffice to recognize it. */
export const REDIS_SIGNATURE_BYTES = 16;

/** Matches the start of an RDB file. Its groups are the server's name and the format's version. */
export const RDB_SIGNATURE = /^(REDIS(?=\d{4})|VALKEY(?=\d{3}))(\d+)/;

/** Matches the start of an append-only file: a command, or a timestamp. */
export const AOF_SIGNATURE = /^(\*\d+\r\n\$|#TS:\d)/;

export const AOF_ADVICE =
  "an append-only file of Redis or Valkey. Run kv import FILE.aof, with a regular file";

/**
 * Returns the text for an error about a Redis RDB or append-only file: what it is, and how to import it. Returns
 * undefined for any other file. `start` has the file's first bytes, as a binary string.
 */
export function redisFileAdvice(start: string): string | undefined {
  if (RDB_SIGNATURE.test(start)) {
    return "an RDB file of Redis or Valkey. Run kv import FILE, with a regular file";
  }
  if (AOF_SIGNATURE.test(start)) return AOF_ADVICE;
}

/** The property by which an RDB file of `kv export` says that it has only some keys. Its value is a `Selection`. */
export const SELECTION_PROPERTY = "kv-selection";

/** The property `writer` = `kv`, which follows the header of kv's RDB files. Redis does not keep it. */
export const OWN_PROPERTY = "\xfa\x06writer\x02kv";
export const OWN_START_BYTES = "REDIS0010".length + OWN_PROPERTY.length;

export function isWrittenByKv(start: string): boolean {
  return RDB_SIGNATURE.test(start) && start.endsWith(OWN_PROPERTY, OWN_START_BYTES);
}
