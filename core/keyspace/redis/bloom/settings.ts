/** The arguments with which `BF.RESERVE` and `BF.INSERT` describe a new filter. The errors have RedisBloom's texts. */

import { newLayer, Option, type Shape } from "../../bloom/shape.ts";
import type { Args } from "../../protocol/args.ts";
import { wrongArity } from "../../protocol/errors.ts";
import { parseDouble, parseInteger } from "../../protocol/numbers.ts";
import { OptionCursor } from "../../protocol/options.ts";
import { CommandError } from "../../protocol/reply.ts";
import { BLOOM_CAPACITY_MAX, BLOOM_EXPANSION_MAX, TYPE_DEFAULTS } from "../type_defaults.ts";

/** The highest error rate of a filter. A higher one is lowered to this. */
const ERROR_RATE_CAP = 0.25;

export interface Settings {
  errorRate: number;
  capacity: number;
  /** The factor by which each new layer's capacity grows. 0 implies `isNonScaling`. */
  expansion: number;
  isNonScaling: boolean;
}

/** The settings of a filter for which its command names none. */
export function defaultSettings({ bloomErrorRate, bloomCapacity, bloomExpansion } = TYPE_DEFAULTS): Settings {
  return {
    errorRate: bloomErrorRate,
    capacity: bloomCapacity,
    expansion: bloomExpansion,
    isNonScaling: false,
  };
}

/**
 * Returns the shape of a new filter. The layers of a scaling one have a half, a quarter and so on of its error rate,
 * which is then their sum.
 */
export function shapeOf({ errorRate, capacity, expansion, isNonScaling }: Settings): Shape {
  const scales = !isNonScaling && expansion > 0;
  const options = Option.NotRounded | Option.WideHash | (scales ? 0 : Option.NonScaling);
  const layer = newLayer(capacity, Math.min(errorRate, ERROR_RATE_CAP) / (scales ? 2 : 1), options);
  if (layer === undefined) throw new CommandError("ERR could not create filter");
  return { items: 0, options, expansion, layers: [layer] };
}

function parseErrorRate(word: string, ifMalformed: string, ifOutOfRange = ifMalformed): number {
  const rate = parseDouble(word, ifMalformed);
  if (rate <= 0 || rate >= 1) throw new CommandError(ifOutOfRange);
  return rate;
}

function parseCapacity(word: string, ifMalformed: string, ifOutOfRange = ifMalformed): number {
  const capacity = parseInteger(word, ifMalformed);
  if (capacity < 1 || capacity > BLOOM_CAPACITY_MAX) throw new CommandError(ifOutOfRange);
  return capacity;
}

function parseExpansion(word: string, ifMalformed: string, ifOutOfRange = ifMalformed): number {
  const expansion = parseInteger(word, ifMalformed);
  if (expansion < 0 || expansion > BLOOM_EXPANSION_MAX) throw new CommandError(ifOutOfRange);
  return expansion;
}

/** Parses the arguments of `BF.RESERVE`. Like RedisBloom, it ignores words that are no options. */
export function parseReserve(args: Args, defaults = TYPE_DEFAULTS): Settings {
  if (args.length > 7) throw wrongArity("bf.reserve");
  const errorRate = parseErrorRate(
    args[2]!,
    "ERR bad error rate",
    "ERR error rate must be in the range (0.000000, 1.000000)",
  );
  const capacity = parseCapacity(
    args[3]!,
    "ERR bad capacity",
    `ERR capacity must be in the range [1, ${BLOOM_CAPACITY_MAX}]`,
  );
  const options = args.slice(4).map((word) => word.toLowerCase());
  const isNonScaling = options.includes("nonscaling");
  const at = options.indexOf("expansion");
  if (at < 0) return { ...defaultSettings(defaults), errorRate, capacity, isNonScaling };
  if (at === options.length - 1) throw new CommandError("ERR no expansion");
  const expansion = parseExpansion(
    options[at + 1]!,
    "ERR bad expansion",
    `ERR expansion must be in the range [0, ${BLOOM_EXPANSION_MAX}]`,
  );
  if (isNonScaling && expansion > 0) throw new CommandError("Nonscaling filters cannot expand");
  return { errorRate, capacity, expansion, isNonScaling };
}

/** Parses the arguments of `BF.INSERT`. The settings are undefined with `NOCREATE`. */
export function parseInsert(
  args: Args,
  defaults = TYPE_DEFAULTS,
): { settings: Settings | undefined; items: Args } {
  const settings = defaultSettings(defaults);
  let mayCreate = true;
  const cursor = new OptionCursor(args, 2);
  while (!cursor.accept("items", 1)) {
    if (cursor.accept("error", 1)) settings.errorRate = parseErrorRate(cursor.next(), "Bad error rate");
    else if (cursor.accept("capacity", 1)) settings.capacity = parseCapacity(cursor.next(), "Bad capacity");
    else if (cursor.accept("expansion", 1)) {
      settings.expansion = parseExpansion(cursor.next(), "Bad expansion");
    } else if (cursor.accept("nocreate")) mayCreate = false;
    else if (cursor.accept("nonscaling")) settings.isNonScaling = true;
    else if (cursor.left <= 1) throw wrongArity("bf.insert");
    else throw new CommandError("Unknown argument received");
  }
  return { settings: mayCreate ? settings : undefined, items: cursor.rest() };
}
