/** Parses the words of a command line into arguments and checked flags. */

import { type Args, parseArgs } from "@std/cli";
import { type Command, type Context, type Flag, flag, FlagValues, UsageError } from "./command.ts";
import { directiveLength } from "./directives.ts";
import { flagForCommand } from "./names.ts";
import { parseDuration, parseInteger } from "../../core/platform/quantities.ts";
import { closest, didYouMean, excerpt } from "../../core/platform/text.ts";

/** The flags that every command has. */
const HELP_FLAGS = [
  flag("help", "show the help"),
  flag("help-all", "show the help, with all flags and settings"),
];

/** Whether the word is a flag, or the `--` that ends the flags. `-` alone and negative numbers, with `-inf`, are not. */
export function isFlag(word: string): boolean {
  return /^-(?!\.?\d|inf$|$)/i.test(word);
}

/**
 * Parses the words after the command's name. `settings` are the flags that are settings; `loadConfig` checks their values.
 * If a flag is repeated, the last one counts. Throws {@link UsageError}.
 */
export function parseCommandLine(
  words: readonly string[],
  command: Pick<
    Command,
    "flags" | "arity" | "usage" | "takesDirectives" | "takesCommand" | "keepsRunningWith"
  >,
  settings: readonly string[],
): Pick<Context, "args" | "flags" | "typed" | "userCommand"> {
  const end = endOfOwnWords(words, command, settings);
  const { args, typed } = splitCommandLine(
    words.slice(0, end),
    command.flags,
    settings,
    command.takesDirectives,
  );
  if (!HELP_FLAGS.some(({ name }) => typed[name] === true)) {
    for (const flag of command.flags) {
      const value = typed[flag.name];
      if (typeof value === "string") typed[flag.name] = canonicalValue(flag, value);
    }
    checkArity(args, command);
  }
  const userCommand = end < words.length ? { userCommand: words.slice(end + 1) } : {};
  return { args, flags: new FlagValues(command.flags, typed), typed, ...userCommand };
}

/** Returns the index of the `--` that begins the user's command, or the number of words. An earlier `--` ends the flags. */
export function endOfOwnWords(
  words: readonly string[],
  command: Pick<Command, "flags" | "arity" | "takesCommand" | "keepsRunningWith">,
  settings: readonly string[],
): number {
  const { flags, takesCommand, keepsRunningWith, arity: [, most] = [0, 0] } = command;
  if (!takesCommand && keepsRunningWith === undefined) return words.length;
  const end = words.findIndex((word, i) => {
    if (word !== "--") return false;
    const { args, typed } = splitCommandLine(words.slice(0, i), flags, settings);
    return args.length >= most && (keepsRunningWith === undefined || typed[keepsRunningWith] === true);
  });
  return end < 0 ? words.length : end;
}

/**
 * Splits the words into arguments and flags like {@link parseCommandLine}, but checks neither the values nor the number
 * of arguments.
 */
export function splitCommandLine(
  words: readonly string[],
  flags: readonly Flag[],
  settings: readonly string[],
  takesDirectives = false,
): { args: string[]; typed: Record<string, string | boolean> } {
  const all = [...flags, ...HELP_FLAGS, ...settings.map((name) => flag(`${name} VALUE`, ""))];
  const { spelledOut, args } = normalized(words, all, takesDirectives);
  // Only the switches that were typed are declared, because `parseArgs` reports the others as false.
  const given = all.filter(({ name }) => spelledOut.has(name));
  const { _, ...typed }: Args = parseArgs([...spelledOut.values(), "--", ...args], {
    boolean: given.filter(({ value }) => value === undefined).map(({ name }) => name),
    string: given.filter(({ value }) => value !== undefined).map(({ name }) => name),
  });
  return { args: _.map(String), typed };
}

/**
 * Spells each flag as `--name` or `--name=value`, and sets the arguments apart. By itself, `parseArgs` would take the key `-3` for a
 * flag, the value `007` for a number, and the argument `true` for the value of the switch before it.
 */
function normalized(
  words: readonly string[],
  flags: readonly Flag[],
  takesDirectives: boolean,
): { spelledOut: Map<string, string>; args: string[] } {
  const spelledOut = new Map<string, string>();
  const args: string[] = [];
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!;
    if (word === "--") return { spelledOut, args: args.concat(words.slice(i + 1)) };
    if (!isFlag(word)) {
      args.push(word);
      continue;
    }
    const [, spelled = "", attached] = /^--([^=]+)(?:=(.*))?$/s.exec(longForm(word, takesDirectives)) ?? [];
    const found = flags.find(({ name, alias }) => name === spelled || alias === spelled);
    if (found === undefined) {
      if (!takesDirectives || spelled === "") {
        throw flagForCommand(words.slice(i, i + 2)) ?? unknownFlag(word, flags.map(({ name }) => name));
      }
      const length = directiveLength(words, i);
      args.push(...words.slice(i, i + length));
      i += length - 1;
      continue;
    }
    const { name } = found;
    if (found.value === undefined) {
      if (switchValue(name, attached)) spelledOut.set(name, `--${name}`);
      else spelledOut.delete(name);
      continue;
    }
    const value = attached ?? (isFlag(words[i + 1] ?? "") ? undefined : words[++i]);
    // An empty value is most often an unset variable of the user's shell.
    if (!value) throw new UsageError(`--${name} needs a value, as in --${name} VALUE or --${name}=VALUE`);
    spelledOut.set(name, `--${name}=${value}`);
  }
  return { spelledOut, args };
}

/**
 * Returns the long form of `-h` or `-v`, and any other word as it is. Only a command that takes the directives of
 * redis-server takes its `-v`.
 */
function longForm(word: string, takesDirectives: boolean): string {
  if (word === "-h") return "--help";
  return word === "-v" && takesDirectives ? "--version" : word;
}

function switchValue(name: string, attached = "true"): boolean {
  if (attached === "true" || attached === "false") return attached === "true";
  throw new UsageError(`--${name} takes no value "${excerpt(attached)}": write --${name}, or leave it out`);
}

/** Returns the error for an unknown flag. The message leaves out an attached value, which may be a secret. */
function unknownFlag(word: string, known: readonly string[]): UsageError {
  const typed = word.split("=", 1)[0]!;
  const nearest = closest(typed.replace(/^-+/, ""), known);
  const hint = nearest === undefined
    ? ". If it is an argument, write -- before it"
    : `; did you mean --${nearest}?`;
  return new UsageError(`there is no flag ${excerpt(typed)}${hint}`);
}

/**
 * Validates a flag's value, and returns a choice as declared or a number in plain digits. Other values stay as they
 * are.
 */
function canonicalValue({ name, value: form, min, max, unitMs }: Flag, typed: string): string {
  const choices = form?.split("|") ?? [];
  if (choices.length > 1) {
    const chosen = choices.find((choice) => choice.toLowerCase() === typed.trim().toLowerCase());
    if (chosen !== undefined) return chosen;
    const hint = didYouMean(typed, choices);
    throw new UsageError(`--${name} must be ${choices.join(" or ")}, not "${excerpt(typed)}"${hint}`);
  }
  if (min === undefined) return typed;
  const number = parseInteger(typed) ?? (parseDuration(typed) ?? NaN) / (unitMs ?? NaN);
  if (Number.isSafeInteger(number) && number >= min && number <= (max ?? Infinity)) return String(number);
  const bounds = `from ${min} to ${max ?? Number.MAX_SAFE_INTEGER}`;
  const duration = unitMs === undefined ? "" : ", or a duration that equals one";
  throw new UsageError(`--${name} must be an integer ${bounds}${duration}, not "${excerpt(typed)}"`);
}

function checkArity(
  args: readonly string[],
  { arity: [least, most] = [0, 0], usage }: Pick<Command, "arity" | "usage">,
): void {
  if (args.length < least) throw new UsageError(`an argument is missing. Usage: kv ${usage}`);
  if (args.length <= most) return;
  // The surplus may be part of a secret value, so the message only counts it.
  throw new UsageError(
    `too many arguments (${args.length}, at most ${most}); an argument with spaces needs quotes. Usage: kv ${usage}`,
  );
}
