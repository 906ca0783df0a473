/** The manual's examples of client libraries. The first line of each is a comment with the library's name. */

const PROJECT = `${import.meta.dirname}/../../../..`;
/** In the order of the columns of the manual's table. */
const PAGES = {
  plain: "commands/manual/clients.md",
  sentinel: "commands/manual/sentinel.md",
  cluster: "commands/manual/cluster-clients.md",
} as const;
const BLOCK = /^```(js|python|ruby|go)\n(?:\/\/|#) ([\w-]+)(, with TLS)?\n(.*?)^```$/gms;

export interface Example {
  /** Its library and its mode. */
  readonly name: string;
  readonly library: string;
  readonly mode: string;
  readonly language: string;
  readonly code: string;
}

/** An example that is marked "with TLS" replaces the one before it. */
export function examplesOf(hasTls: boolean): Example[] {
  const byName = new Map<string, Example>();
  for (const [mode, page] of Object.entries(PAGES)) {
    for (
      const [, language, library, forTls, code] of Deno.readTextFileSync(`${PROJECT}/${page}`).matchAll(BLOCK)
    ) {
      const name = `${library} ${mode}`;
      if (hasTls || !forTls) {
        byName.set(name, { name, library: library!, mode, language: language!, code: code! });
      }
    }
  }
  return [...byName.values()];
}

/** The names of the examples for which the manual's table says "yes". */
export function promisedExamples(): string[] {
  const rows = Deno.readTextFileSync(`${PROJECT}/${PAGES.plain}`).matchAll(
    /^\| ([\w-]+) +\| [\d.]+ +\|(.*)\|$/gm,
  );
  return [...rows].flatMap(([, library, cells]) =>
    Object.keys(PAGES).filter((_, i) => cells!.split("|")[i]!.includes("yes")).map((mode) =>
      `${library} ${mode}`
    )
  );
}
