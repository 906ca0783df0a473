/** The examples of the manual's page on containers, which the tests run as they stand. */

import { assert } from "@std/assert";
import { PROJECT } from "./engine.ts";

/** Returns the code blocks below a heading. In each, the keys of `placeholders` are replaced by their values. */
export function examplesOf(heading: string, placeholders: Readonly<Record<string, string>> = {}): string[] {
  const page = Deno.readTextFileSync(`${PROJECT}/commands/manual/containers.md`);
  const section = page.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`));
  assert(section !== undefined, `the page on containers has no heading "${heading}"`);
  const filled = (text: string) =>
    Object.entries(placeholders).reduce((result, [name, value]) => result.replaceAll(name, value), text);
  return [...section.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, text]) => filled(text!));
}
