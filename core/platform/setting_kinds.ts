/** The kinds of values that settings have. Each reads a value from YAML or from a flag, and describes what it allows. */

import { addressEntries, parseAddress, splitAddress } from "./address.ts";
import { KvError } from "./errors.ts";
import { parseDuration, parseInteger, parseSize } from "./quantities.ts";

interface Described {
  /** A sentence or two for `cfg.yaml` and for the help. */
  readonly about: string;
  readonly section: string;
  /** The commands that have the setting as a flag. */
  readonly commands: readonly string[];
}

/**
 * The result of parsing a setting: its value, or the problem with it. A problem is the rest of a sentence that begins
 * with the setting's name, and quotes no input.
 */
type Read<T> = { readonly value: T } | {
  readonly problem: string;
  /** The index of the bad entry of a list. */
  readonly entry?: number;
};

/** One row of the table of settings. */
export interface Setting<T> extends Described {
  readonly default: T;
  /** The unit of a number. */
  readonly unit?: Unit;
  /** The allowed values in words: "integer from 1 to 4". */
  readonly form: string;
  /** Checks any value that YAML can produce. A flag's value is a string. */
  read(raw: unknown): Read<T>;
}

type Unit = "ms" | "bytes" | "";

const UNITS: Readonly<Record<Unit, { kind: string; hint: string; parse(text: string): number | undefined }>> =
  {
    "ms": { kind: "a duration", hint: ", or a duration with a unit, such as 1.5s", parse: parseDuration },
    "bytes": {
      kind: "a size",
      hint: ", or a size with a unit, such as 64MiB or 64MB",
      parse: (text) => parseSize(text.trim().replace(/\/s$/, "")),
    },
    "": { kind: "an integer", hint: "", parse: () => undefined },
  };

/** An integer of `unit` from `min` to `max`. `rule` may refuse some of them; it returns the problem. */
export function integer(
  about: Described,
  range: {
    default: number;
    min: number;
    max: number;
    unit?: Unit;
    rule?: (value: number) => string | undefined;
  },
): Setting<number> {
  const { min, max, unit = "", rule } = range;
  const { kind, hint, parse } = UNITS[unit];
  const noun = { "ms": "number of milliseconds", "bytes": "number of bytes", "": "integer" }[unit];
  const form = `${noun} from ${amount(min, unit)} to ${amount(max, unit)}${hint}`;
  const way = `give ${unit === "" ? "an" : "a"} ${form}`;
  const read = (raw: unknown): Read<number> => {
    const value = typeof raw === "string" ? parseInteger(raw) ?? parse(raw) : raw;
    if (typeof value !== "number" || !Number.isInteger(value)) return { problem: `is not ${kind}: ${way}` };
    if (value < min) return { problem: `is below ${amount(min, unit)}: ${way}` };
    if (value > max) return { problem: `is above ${amount(max, unit)}: ${way}` };
    const problem = rule?.(value);
    return problem === undefined ? { value } : { problem };
  };
  return { ...about, default: range.default, unit, form, read };
}

/** Text that matches `pattern`; `form` says the same in words. */
export function text(
  about: Described,
  rule: { default: string; pattern: RegExp; form: string },
): Setting<string> {
  const { pattern, form } = rule;
  const read = (raw: unknown): Read<string> =>
    typeof raw === "string" && pattern.test(raw.trim())
      ? { value: raw.trim() }
      : { problem: `is not a ${form}` };
  return { ...about, default: rule.default, form, read };
}

/** One of a few lower-case words, typed in any case. */
export function choice<C extends string>(
  about: Described,
  rule: { default: C; choices: readonly C[] },
): Setting<C> {
  const form = `one of ${rule.choices.join(", ")}`;
  const read = (raw: unknown): Read<C> => {
    const found = rule.choices.find((name) => typeof raw === "string" && name === raw.trim().toLowerCase());
    return found === undefined ? { problem: `is not ${form}` } : { value: found };
  };
  return { ...about, default: rule.default, form, read };
}

/** Returns a setting like the given one that may also be `off`, which is its default. YAML's `false` means the same. */
export function orOff<T>(setting: Setting<T>): Setting<T | "off"> {
  const isOff = (raw: unknown) =>
    raw === false || (typeof raw === "string" && raw.trim().toLowerCase() === "off");
  return {
    ...setting,
    default: "off",
    form: `${setting.form}, or off`,
    read: (raw) => isOff(raw) ? { value: "off" } : setting.read(raw),
  };
}

/** Returns a setting like the given one that may also be `auto`, which is its default. */
export function orAuto<T>(setting: Setting<T>): Setting<T | "auto"> {
  const read = (raw: unknown): Read<T | "auto"> => {
    if (typeof raw === "string" && raw.trim().toLowerCase() === "auto") return { value: "auto" };
    const found = setting.read(raw);
    return "problem" in found ? { problem: `${found.problem}, or auto` } : found;
  };
  return { ...setting, default: "auto", form: `${setting.form}, or auto`, read };
}

/** Returns a time limit like the given one that may also be `never`, so that it is never reached. */
export function orNever(setting: Setting<number>): Setting<number | "never"> {
  const read = (raw: unknown): Read<number | "never"> => {
    if (typeof raw === "string" && raw.trim().toLowerCase() === "never") return { value: "never" };
    const found = setting.read(raw);
    return "problem" in found ? { problem: `${found.problem}, or never` } : found;
  };
  return { ...setting, form: `${setting.form}, or never`, read };
}

/** Returns a setting of one or more distinct addresses, given as a YAML list or as a string with commas. */
export function addresses(
  about: Described,
  rule: { default: readonly string[]; defaultPort: number },
): Setting<readonly string[]> {
  const { defaultPort } = rule;
  const form = `list of HOST:PORT, or of HOST for port ${defaultPort}`;
  const read = (raw: unknown): Read<readonly string[]> => {
    const entries: unknown = typeof raw === "string" ? addressEntries(raw) : raw;
    if (!Array.isArray(entries) || entries.length === 0) return { problem: `is not a ${form}` };
    const found = new Set<string>();
    for (const [entry, typed] of entries.entries()) {
      const address = typeof typed === "string" ? serverAt(typed, defaultPort) : undefined;
      if (address === undefined) {
        return {
          problem: `has an invalid entry ${entry + 1}: write HOST:PORT, with a port from 1 to 65535`,
          entry,
        };
      }
      if (found.has(address)) return { problem: `has a duplicate as entry ${entry + 1}: remove it`, entry };
      found.add(address);
    }
    return { value: [...found] };
  };
  return { ...about, default: rule.default, form, read };
}

function serverAt(typed: string, defaultPort: number): string | undefined {
  try {
    const address = parseAddress(typed, { defaultPort });
    return splitAddress(address).port === 0 ? undefined : address;
  } catch (error) {
    if (error instanceof KvError) return undefined;
    throw error;
  }
}

/** Formats a setting's number: as `1048576 (1 MiB)` for a round size, and plainly otherwise. */
export function amount(value: number, unit: Unit): string {
  const sizes = [["TiB", 2 ** 40], ["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 2 ** 10]] as const;
  const round = unit === "bytes" ? sizes.find(([, size]) => value >= size && value % size === 0) : undefined;
  return round === undefined ? String(value) : `${value} (${value / round[1]} ${round[0]})`;
}
