/** Reads command lines from the runbook, so that the test runs what an operator would copy. */

const PATH = "commands/manual/runbook.md";
const RUNBOOK = Deno.readTextFileSync(`${import.meta.dirname}/../../../${PATH}`);

/**
 * The first line below the heading that begins with `start`.
 *
 * @param values what replaces the example's addresses and placeholders
 */
export function lineOf(
  heading: string,
  start: string,
  values: Readonly<Record<string, string>> = {},
): string {
  const section = RUNBOOK.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`));
  let line = section?.split("\n").map((each) => each.trim()).find((each) => each.startsWith(start));
  if (line === undefined) throw new Error(`the runbook has no line "${start}" below "${heading}"`);
  for (const [example, value] of Object.entries(values)) {
    if (!line.includes(example)) throw new Error(`the runbook's line lacks ${example}: ${line}`);
    line = line.replace(example, () => value);
  }
  return line;
}
