/** The flags of a simulator or benchmark. One declaration gives their types, their checks and their help. */

import { parseArgs } from "@std/cli";

/** A mistake on the command line. */
export class UsageError extends Error {}

export interface Flag<T> {
  readonly about: string;
  /** What stands for the value in the help. A switch has none. */
  readonly placeholder?: string;
  /** The value without the flag. */
  readonly otherwise: T;
  /** For an error: what a valid value is. */
  readonly expected: string;
  /** Returns undefined for an invalid value. */
  parse(text: string): T | undefined;
}

/** By name. The name {@link WORDS} takes the arguments that are not flags, as if commas stood between them. */
export type Flags = Readonly<Record<string, Flag<unknown>>>;
export type Values<F extends Flags> = { readonly [Name in keyof F]: F[Name]["otherwise"] };

const WORDS = "_";

/** A flag without a value. */
export function toggle(about: string): Flag<boolean> {
  return { about, otherwise: false, expected: "no value", parse: () => true };
}

export function integer<Default extends number | undefined>(
  about: string,
  otherwise: Default,
  { min = 1, max = Number.MAX_SAFE_INTEGER } = {},
): Flag<number | Default> {
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  const parse = (text: string) => {
    const value = Number(text);
    return /^\d+(e\d+)?$/.test(text) && value >= min && value <= max ? value : undefined;
  };
  return { about, placeholder: "N", otherwise, expected: `an integer ${range}`, parse };
}

/** A number that may have a fraction, such as a duration. */
export function positive<Default extends number | undefined>(
  about: string,
  otherwise: Default,
): Flag<number | Default> {
  const parse = (text: string) => /^\d*\.?\d+$/.test(text) && Number(text) > 0 ? Number(text) : undefined;
  return { about, placeholder: "N", otherwise, expected: "a positive number", parse };
}

export function text(about: string, placeholder = "TEXT"): Flag<string | undefined> {
  return {
    about,
    placeholder,
    otherwise: undefined,
    expected: "a value",
    parse: (text) => text || undefined,
  };
}

export function choice<Name extends string>(about: string, names: readonly Name[]): Flag<Name | undefined> {
  return {
    about: `${about}: ${names.join(", ")}`,
    placeholder: "NAME",
    otherwise: undefined,
    expected: `one of ${names.join(", ")}`,
    parse: (text) => names.find((name) => name === text),
  };
}

/** Values of another flag, with commas between them. */
export function listOf<T, Default extends readonly T[] | undefined>(
  item: Flag<T | undefined>,
  otherwise: Default,
): Flag<readonly T[] | Default> {
  const parse = (text: string) => {
    const items = text.split(",").map(item.parse);
    return items.every((each) => each !== undefined) ? items : undefined;
  };
  const expected = `${item.expected}, or several with commas between them`;
  return { about: item.about, placeholder: `${item.placeholder},...`, otherwise, expected, parse };
}

/** Some of these names. Without the flag, all of them. */
export function subset<Name extends string>(about: string, names: readonly Name[]): Flag<readonly Name[]> {
  return listOf(choice(about, names), names);
}

/** Throws a {@link UsageError} for an unknown flag, a stray argument or an invalid value. */
export function parseFlags<F extends Flags>(flags: F, args: readonly string[]): Values<F> {
  const names = Object.keys(flags).filter((name) => name !== WORDS);
  const words: string[] = [];
  const given = parseArgs([...args], {
    string: names.filter((name) => flags[name]!.placeholder !== undefined),
    boolean: names.filter((name) => flags[name]!.placeholder === undefined),
    unknown(argument) {
      if (argument.startsWith("-")) throw new UsageError(`there is no flag ${argument}`);
      if (!(WORDS in flags)) throw new UsageError(`"${argument}" is not the value of any flag`);
      words.push(argument);
      return false;
    },
  });
  if (given._.length > 0) {
    throw new UsageError(`"${given._[0]}" follows --, and is not the value of any flag`);
  }
  const values = Object.entries(flags).map(([name, flag]) => {
    const text: unknown = name === WORDS ? words.join() || undefined : given[name];
    if (text === undefined || text === false) return [name, flag.otherwise];
    const value = flag.parse(String(text));
    if (value !== undefined) return [name, value];
    throw new UsageError(`${name === WORDS ? "" : `--${name} `}"${text}": give ${flag.expected}`);
  });
  return Object.fromEntries(values);
}

/** A line for each flag. */
export function helpOf(flags: Flags): string {
  return columns(
    Object.entries(flags).map(([name, { about, placeholder = "", otherwise }]) => {
      const hasDefault = typeof otherwise === "number" || Array.isArray(otherwise);
      const isAll = Array.isArray(otherwise) && about.endsWith(otherwise.join(", "));
      return [
        name === WORDS ? placeholder : `--${name} ${placeholder}`,
        hasDefault ? `${about} (default: ${isAll ? "all" : otherwise})` : about,
      ];
    }),
  );
}

export function columns(rows: readonly (readonly [name: string, about: string])[]): string {
  const width = Math.max(...rows.map(([name]) => name.length));
  return rows.map(([name, about]) => `  ${name.padEnd(width)}  ${about}`).join("\n");
}
