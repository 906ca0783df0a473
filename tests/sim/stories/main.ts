/**
 * `deno task stories [--update] [--only TEXT]`: plays scripted failures, and compares the protocol traces with the
 * text files in this directory. `--update` rewrites those files; review the diff. Exit code 1: a trace differs.
 */

import { parseArgs } from "@std/cli";
import { STORIES } from "./scripts.ts";
import { play, type Story } from "./stage.ts";

async function main(): Promise<number> {
  const flags = parseArgs(Deno.args, { string: ["only"], boolean: ["update"] });
  let bad = 0;
  for (const story of STORIES.filter(({ name }) => name.includes(String(flags.only ?? "")))) {
    try {
      const text = await play(story);
      const difference = differenceOf(story, text);
      if (difference !== undefined && flags.update) Deno.writeTextFileSync(fileOf(story), text);
      else if (difference !== undefined) bad++;
      console.log(
        `${story.name}: ${difference === undefined ? "as expected" : flags.update ? "updated" : difference}`,
      );
    } catch (error) {
      bad++;
      console.log(`${story.name}: ${(error as Error).message}`);
    }
  }
  return bad > 0 ? 1 : 0;
}

/** The file with the expected text of a story. */
function fileOf({ name }: Story): URL {
  return new URL(`${name}.txt`, import.meta.url);
}

/** The first line in which the text differs from the expected one; undefined: there is none. */
export function differenceOf(story: Story, text: string): string | undefined {
  let expected: string;
  try {
    expected = Deno.readTextFileSync(fileOf(story));
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    return "there is no expected text; write it with --update";
  }
  const is = text.split("\n");
  const wanted = expected.split("\n");
  const at = is.findIndex((line, i) => line !== wanted[i]);
  if (at < 0 && is.length === wanted.length) return undefined;
  const line = at < 0 ? is.length : at;
  return `line ${line + 1} is\n  ${is[line] ?? "(missing)"}\nbut should be\n  ${wanted[line] ?? "(missing)"}`;
}

if (import.meta.main) Deno.exit(await main());
