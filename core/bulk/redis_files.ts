/** Recognizes the files in which Redis and Valkey save their data. */

/** So many bytes at the start of a file are enough. */
export const REDIS_SIGNATURE_BYTES = 16;

/** What the file is, and the way out; undefined for any other file. `start` is a binary string. */
export function redisFileAdvice(start: string): string | undefined {
  const advice = (what: string, flags: string) =>
    `${what} of Redis or Valkey, which kv cannot read. Serve it with redis-server --port 6390 ${flags}, ` +
    "and run kv import redis://127.0.0.1:6390";
  if (/^(REDIS|VALKEY)\d{3}/.test(start)) return advice("an RDB file", "--dir DIR --dbfilename NAME");
  if (/^\*\d+\r\n\$/.test(start)) return advice("an append-only file", "--dir DIR --appendonly yes");
}
