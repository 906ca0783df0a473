/** The version of Redis that kv reports by default, and always to scripts. Client libraries choose their commands by it. */

export const REDIS_VERSION = "7.4.0";
/** The Redis version as one number, with a byte for each of its parts. */
export const REDIS_VERSION_NUM = REDIS_VERSION.split(".").reduce(
  (number, part) => number << 8 | Number(part),
  0,
);
