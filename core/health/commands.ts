/** The command lines that advice contains. */

import { shellWord } from "../platform/shell_word.ts";

const NAME = /\bkv (?:admin [a-z-]+|up|data|standby|master|status|server|config)/;
/**
 * Matches one argument of a kv command within a sentence of advice: a flag, a placeholder in capitals, a quoted word,
 * or a word with a digit or a slash. Punctuation after it is left out.
 */
const ARGUMENT = /--[a-z-]+(?: yes\b)?|[A-Z]+\b|(?:'[^']*'|\\')+|(?=[^\s;]*[\d/])[^\s;]*[^\s;.,:]/;
/** Matches a command for Kubernetes. It ends at the first punctuation mark that ends a word. */
const KUBERNETES = /\b(?:kubectl|helm upgrade) .*?(?=[,;.](?: |$)|$)/;
const COMMAND = new RegExp(`(${KUBERNETES.source}|${NAME.source}(?: (?:${ARGUMENT.source}))*)`);

/** Splits advice into parts that alternate between prose and commands. The first and the last part are prose. */
export function adviceParts(todo: string): string[] {
  return todo.split(COMMAND);
}

/** The commands that the advice names, each with its arguments. */
export function commandsIn(todo: string): string[] {
  return adviceParts(todo).filter((_, i) => i % 2 === 1);
}

/** Adds the flags that lead to the cluster, such as `--addr`, to each command of the advice that is a client. */
export function withClientFlags(todo: string, flags: readonly string[]): string {
  const isClient = (part: string, i: number) => i % 2 === 1 && /^kv (admin|status|config)\b/.test(part);
  const words = flags.map(shellWord);
  return adviceParts(todo).map((part, i) => isClient(part, i) ? [part, ...words].join(" ") : part).join("");
}
