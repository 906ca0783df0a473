/** What a mutant is. */

/** A source edit. `find` must occur exactly once in the file. */
export interface Edit {
  /** Relative to the project root. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export interface Mutant extends Edit {
  readonly name: string;
  /** Further edits, where redundant checks would otherwise mask the bug. */
  readonly also?: readonly Edit[];
  /** The effect by which the simulation can detect it. */
  readonly why: string;
  /** The profile that exposes it best; see `Plan`. */
  readonly profile?: string;
  /** A test file that must fail with the mutant. It is run instead of seeds, for a bug that few seeds reach. */
  readonly test?: string;
  /** Only the tests of that file whose names contain this text. */
  readonly filter?: string;
}

/** A mutant of one edit: its name, the file, the text and its replacement, and the effect. */
export type Row = readonly [name: string, file: string, find: string, replace: string, why: string];

/** The mutants of a table whose files lie below one directory, and which one test or profile finds. */
export function mutantsOf(
  directory: string,
  by: Pick<Mutant, "test" | "filter" | "profile">,
  rows: readonly Row[],
): Mutant[] {
  return rows.map(([name, file, find, replace, why]) => ({
    name,
    file: `${directory}/${file}`,
    find,
    replace,
    why,
    ...by,
  }));
}
