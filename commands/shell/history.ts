/** The file with the lines that were typed into the shell. */

import { hasSecret } from "./secrets.ts";
import { quietly } from "../../core/platform/errors.ts";
import { fileLines } from "../../core/platform/text_input.ts";

const LINES_MAX = 1000;
/** Longer lines are pasted data, which would slow down each start. */
const LINE_LENGTH_MAX = 16_384;

/**
 * Returns the path of the shell's history: `$XDG_STATE_HOME/kv/history`, else `~/.local/state/kv/history`. Undefined
 * without a home directory.
 */
export function historyPath(env: (name: string) => string | undefined): string | undefined {
  const state = env("XDG_STATE_HOME");
  if (state) return `${state}/kv/history`;
  const home = env("HOME");
  return home ? `${home}/.local/state/kv/history` : undefined;
}

function isKept(line: string): boolean {
  return line.trim() !== "" && line.length <= LINE_LENGTH_MAX && !hasSecret(line);
}

/** The lines typed in earlier runs of the shell. The shell also works if the file cannot be read or written. */
export class History {
  /** Creates a history that is stored at `path`. Without a path nothing is kept. */
  constructor(private readonly path: string | undefined) {}

  /**
   * Returns the latest {@link LINES_MAX} lines, oldest first. It rewrites the file when that has twice as many, or a
   * line that must not be kept.
   */
  load(): string[] {
    return this.#quietly((path) => {
      const texts = Array.from(fileLines(path), (line) => quietly(() => line.text()) ?? "");
      const allowed = texts.filter(isKept);
      const kept = allowed.slice(-LINES_MAX);
      if (texts.length > 2 * LINES_MAX || allowed.length < texts.length) {
        quietly(() => Deno.writeTextFileSync(path, kept.map((line) => line + "\n").join("")));
      }
      return kept;
    }) ?? [];
  }

  /**
   * Appends a line to the file at once, so that killed and concurrent shells keep their lines. Only the user may read
   * the file. Returns false for a line that does not belong in a history.
   */
  append(line: string): boolean {
    if (!isKept(line)) return false;
    this.#quietly((path) => {
      Deno.mkdirSync(path.slice(0, path.lastIndexOf("/")), { recursive: true });
      Deno.writeTextFileSync(path, line + "\n", { append: true, mode: 0o600 });
    });
    return true;
  }

  #quietly<T>(use: (path: string) => T): T | undefined {
    const { path } = this;
    return path === undefined ? undefined : quietly(() => use(path));
  }
}
