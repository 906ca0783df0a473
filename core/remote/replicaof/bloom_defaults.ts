/** Redis logs the commands that create Bloom filters as they were typed, so a replay needs the source's defaults. */

import type { BloomDefaults } from "../endpoint.ts";
import type { RedisConnection } from "../redis/connection.ts";
import { moduleAt } from "../../frontend/modules.ts";
import { encodeShape, SHAPE_CURSOR } from "../../keyspace/bloom/shape.ts";
import { TYPE_DEFAULTS } from "../../keyspace/redis/type_defaults.ts";
import { parseReserve, shapeOf } from "../../keyspace/redis/bloom/settings.ts";
import type { Args } from "../../keyspace/protocol/args.ts";

/** The option of BF.INSERT for each parameter of Redis 8, and for each argument of the module in Redis Stack. */
const OPTIONS: ReadonlyMap<string, keyof BloomDefaults> = new Map([
  ["bf-error-rate", "ERROR"],
  ["bf-initial-size", "CAPACITY"],
  ["bf-expansion-factor", "EXPANSION"],
  ["error_rate", "ERROR"],
  ["initial_size", "CAPACITY"],
]);

/** Reads the defaults among the directives of a redis.conf, each of which is a name and its values. The last one wins. */
export function bloomDefaultsIn(directives: readonly Args[]): BloomDefaults {
  return Object.assign(
    {},
    ...directives.map((words) => {
      const loadsModule = words[0] === "loadmodule" && moduleAt(words[1] ?? "")?.name === "bf";
      return defaultsInPairs(loadsModule ? words.slice(2) : words.slice(0, 2));
    }),
  );
}

/** Asks a Redis for its defaults. The result lacks those that it does not tell this user. */
export async function askBloomDefaults(redis: Pick<RedisConnection, "optional">): Promise<BloomDefaults> {
  const parameters = await redis.optional<Args>("CONFIG", "GET", "bf-*") ?? [];
  if (parameters.length > 0) return defaultsInPairs(parameters);
  const modules = await redis.optional<(string | number | Args)[][]>("MODULE", "LIST");
  const fields = modules?.find(([, name]) => name === "bf") ?? [];
  return fields.includes("args") ? defaultsInPairs(fields[fields.indexOf("args") + 1] as Args) : {};
}

function defaultsInPairs(words: Args): BloomDefaults {
  const defaults: BloomDefaults = {};
  for (let at = 0; at + 1 < words.length; at += 2) {
    const option = OPTIONS.get(words[at]!.toLowerCase());
    if (option !== undefined) defaults[option] = words[at + 1]!;
  }
  return defaults;
}

/** Returns a BF.INSERT with the source's defaults. `rest` has the typed options, which override them, and the items. */
export function insertCall(key: string, rest: Args, defaults: BloomDefaults): Args {
  const scaling = Number(defaults.EXPANSION) === 0 ? ["NONSCALING"] : [];
  return ["bf.insert", key, ...Object.entries(defaults).flat(), ...scaling, ...rest];
}

/** Returns the call that creates the filter which this BF.RESERVE has created at the source. @throws CommandError */
export function reserveCall(args: Args, defaults: BloomDefaults): Args {
  const expansion = Number(defaults.EXPANSION ?? TYPE_DEFAULTS.bloomExpansion);
  const isTyped = args.slice(4).some((word) => word.toLowerCase() === "expansion");
  if (args.length < 4 || isTyped || expansion === TYPE_DEFAULTS.bloomExpansion) return args;
  // Even a filter that does not scale stores the default expansion, which no option of BF.RESERVE can give it.
  return [
    "bf.loadchunk",
    args[1]!,
    `${SHAPE_CURSOR}`,
    encodeShape(shapeOf({ ...parseReserve(args), expansion })),
  ];
}
