/**
 * `deno task sim:mutants`: applies one mutant at a time to a copy of the source, and runs seeds until the simulation
 * reports a violation, or the test that the mutant names. Exit code 1: a mutant survived, or its edit no longer
 * applies.
 *
 * seeds.json holds the seed that last found each mutant. That seed runs first, which usually ends the search. It is only
 * a hint: when the source has changed, the seed may take another course.
 */

import { parseArgs } from "@std/cli";
import { cpSync } from "node:fs";
import { reportsOf, type Seeds } from "../worker.ts";
import { MUTANTS } from "./list.ts";
import type { Mutant } from "./mutant.ts";

const USAGE = `Usage: deno task sim:mutants [--only TEXT,TEXT...] [--seeds 1500] [--first 1] [--jobs 2]
                           [--operations N] [--profile NAME] [--by-seeds] [--record]
  --only      the mutants whose name or file contains one of the texts
  --by-seeds  search seeds even for a mutant that names a test; that may take thousands
  --record    save the seeds that found them in tests/sim/mutants/seeds.json`;

const ROOT = `${import.meta.dirname}/../../..`;
const HINTS = `${import.meta.dirname}/seeds.json`;
const COPIED = [
  "core",
  "commands",
  "proto",
  "scripts",
  "tests",
  "main.ts",
  "package.json",
  "deno.json",
  "deno.lock",
];

interface Result {
  readonly mutant: Mutant;
  readonly isFound: boolean;
  /** The seed that found it, unless a test did. */
  readonly seed: number | undefined;
  readonly runs: number;
  readonly text: string;
}

/** Applies the mutant to the copy at `root`, searches, and restores the copy. */
async function tryMutant(mutant: Mutant, root: string, seeds: Seeds, bySeeds: boolean): Promise<Result> {
  const originals = new Map<string, string>();
  try {
    for (const { file, find, replace } of [mutant, ...mutant.also ?? []]) {
      const path = `${root}/${file}`;
      const text = Deno.readTextFileSync(path);
      const places = text.split(find).length - 1;
      if (places !== 1) {
        return {
          mutant,
          isFound: false,
          seed: undefined,
          runs: 0,
          text: `its text occurs ${places} times in ${file}`,
        };
      }
      if (!originals.has(path)) originals.set(path, text);
      Deno.writeTextFileSync(path, text.replace(find, () => replace));
    }
    const { profile, test, filter } = mutant;
    if (test !== undefined && !bySeeds) {
      return await tryTest(mutant, root, [test, ...filter ? ["--filter", filter] : []]);
    }
    // About one seed in ten draws a given profile.
    return await search(mutant, root, profile ? { ...seeds, seeds: 10 * seeds.seeds, profile } : seeds);
  } finally {
    for (const [path, text] of originals) Deno.writeTextFileSync(path, text);
  }
}

async function search(mutant: Mutant, root: string, seeds: Seeds): Promise<Result> {
  let runs = 0;
  let seed: number | undefined;
  let text = "no violation";
  await reportsOf(`${root}/tests/sim/main.ts`, seeds, ({ violations: [violation], seed: each }) => {
    runs++;
    if (violation === undefined) return true;
    seed = each;
    text = `seed ${seed}: ${violation.split("\n")[0]!.slice(0, 150)}`;
    return false;
  }).catch((error: Error) => text = error.message);
  if (seed === undefined || await isClean({ ...seeds, first: seed })) {
    return { mutant, isFound: seed !== undefined, seed, runs, text };
  }
  return { mutant, isFound: false, seed: undefined, runs, text: `it fails without the mutant too: ${text}` };
}

const clean = new Map<number, Promise<boolean>>();

/** Whether the first seed passes on the unchanged source. If not, it proves nothing about a mutant. */
function isClean({ first, operations }: Seeds): Promise<boolean> {
  const check = async () => {
    let passes = false;
    const seeds = { first, seeds: 1, stride: 1, operations };
    await reportsOf(`${ROOT}/tests/sim/main.ts`, seeds, ({ violations }) => passes = violations.length === 0);
    return passes;
  };
  if (!clean.has(first)) clean.set(first, check());
  return clean.get(first)!;
}

/** By the arguments that select the tests: how they fail on the unchanged source, if they do. */
const cleanFailures = new Map<string, Promise<string | undefined>>();

async function tryTest(mutant: Mutant, root: string, tests: readonly string[]): Promise<Result> {
  const result = { mutant, isFound: false, seed: undefined, runs: 1 };
  const failure = await failureOf(root, tests);
  if (failure === undefined) return { ...result, text: "no test failed" };
  const key = tests.join();
  if (!cleanFailures.has(key)) cleanFailures.set(key, failureOf(ROOT, tests));
  const without = await cleanFailures.get(key);
  if (without === undefined) return { ...result, isFound: true, text: failure };
  return { ...result, text: `it fails without the mutant too: ${without}` };
}

/** Source that does not even load is no failure: a test must fail, or an assertion of the source. */
async function failureOf(root: string, tests: readonly string[]): Promise<string | undefined> {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "--quiet", "--no-check", "--fail-fast", "--allow-all", ...tests],
    cwd: root,
    env: { NO_COLOR: "1", KV_DENO: Deno.execPath() },
  }).output();
  // Deno prints its notices about a slow test between the test's name and its verdict.
  const output = (new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr))
    .replaceAll(/(?<= \.\.\.)('.*' has been running for over .*\n)+/g, "");
  return /^(.*) \.\.\. FAILED/m.exec(output)?.[1] ?? /this must be (?:true|known).*/.exec(output)?.[0];
}

/** Each job keeps one copy of the source for all its mutants, so that Deno transpiles only the edited files again. */
async function withCopy(use: (root: string) => Promise<void>): Promise<void> {
  const root = await Deno.makeTempDir({ prefix: "kv-mutant-" });
  try {
    for (const path of COPIED) cpSync(`${ROOT}/${path}`, `${root}/${path}`, { recursive: true });
    await use(root);
  } finally {
    await Deno.remove(root, { recursive: true });
  }
}

function readHints(): Record<string, number | undefined> {
  return JSON.parse(Deno.readTextFileSync(HINTS));
}

function record({ mutant, seed }: Result): void {
  if (seed === undefined) return;
  const hints = { ...readHints(), [mutant.name]: seed };
  Deno.writeTextFileSync(HINTS, JSON.stringify(hints, MUTANTS.map(({ name }) => name), 2) + "\n");
}

function usage(problem: string): never {
  console.error(`${problem}\n${USAGE}`);
  Deno.exit(2);
}

async function main(): Promise<number> {
  const flags = parseArgs(Deno.args, {
    string: ["only", "seeds", "first", "jobs", "operations", "profile"],
    boolean: ["record", "by-seeds"],
    unknown: (argument) => usage(`unknown argument ${argument}`),
  });
  const only = String(flags.only ?? "").split(",");
  const seeds: Seeds = {
    first: Number(flags.first ?? 1),
    seeds: Number(flags.seeds ?? 1500),
    stride: 1,
    operations: flags.operations === undefined ? undefined : Number(flags.operations),
    profile: flags.profile as string | undefined,
  };
  const queue = MUTANTS.filter(({ name, file }) => only.some((text) => `${name}\n${file}`.includes(text)));
  if (queue.length === 0) usage(`no mutant matches ${flags.only}`);
  const hints = readHints();
  const results: Result[] = [];
  const work = async (root: string) => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const result = await tryMutant(
        mutant,
        root,
        { ...seeds, before: hints[mutant.name] },
        flags["by-seeds"] === true,
      );
      results.push(result);
      if (flags.record) record(result);
      const outcome = `${result.isFound ? "found" : "NOT FOUND"} in ${result.runs} runs`;
      console.log(`${mutant.name.padEnd(58)} ${outcome.padEnd(22)} ${result.text}`);
    }
  };
  const jobs = Math.min(queue.length, Number(flags.jobs ?? 2));
  await Promise.all(Array.from({ length: jobs }, () => withCopy(work)));
  const missed = results.filter(({ isFound }) => !isFound);
  for (const { mutant, text } of missed) console.log(`NOT FOUND: ${mutant.name} (${mutant.why}): ${text}`);
  console.log(`${results.length - missed.length} of ${results.length} mutants found`);
  return results.length > 0 && missed.length === 0 ? 0 : 1;
}

Deno.exit(await main());
