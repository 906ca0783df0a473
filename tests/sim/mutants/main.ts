/**
 * `sim mutants`: applies one mutant at a time to a copy of the source, and runs seeds until the simulation
 * reports a violation, or the test that the mutant names. Exit code 1: a mutant survived, or its edit no longer
 * applies.
 *
 * seeds.json holds the seed that last found each mutant. That seed runs first, which usually ends the search. It is only
 * a hint: when the source has changed, the seed may take another course.
 */

import { cpSync, existsSync, rmSync, symlinkSync } from "node:fs";
import { readFlags } from "../../runner/driver.ts";
import { integer, listOf, text, toggle, UsageError } from "../../runner/flags.ts";
import { provision } from "../../runner/provision.ts";
import { lackOf } from "../../runner/tools.ts";
import { reportsOf, type Seeds } from "../worker.ts";
import { MUTANTS } from "./list.ts";
import type { Mutant } from "./mutant.ts";
import { changedSince, editsOf, flawOf, PROJECT } from "./selection.ts";

const FLAGS = {
  only: listOf(text("the mutants whose name or file contains one of the texts"), undefined),
  changed: text("those whose own text, source file or test has changed since this branch left REF", "REF"),
  check: toggle("run nothing: list the mutants, and check that their texts and tests exist"),
  seeds: integer("how many seeds to try for a mutant without a test", 1500, { min: 0 }),
  first: integer("the first of them", 1, { min: 0 }),
  jobs: integer("mutants at a time", 2),
  operations: integer("the length of each run", undefined),
  profile: text("skip the seeds that draw another profile", "NAME"),
  "by-seeds": toggle("search seeds even for a mutant that names a test; that may take thousands"),
  record: toggle("save the seeds that found them in tests/sim/mutants/seeds.json"),
};

/** Deno caches transpiled files by path, so the copies of the source keep their paths from run to run. */
const COPIES = `${PROJECT}/bin/mutants`;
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
  const flaw = flawOf(mutant);
  if (flaw !== undefined) return { mutant, isFound: false, seed: undefined, runs: 0, text: flaw };
  const originals = new Map<string, string>();
  try {
    for (const { file, find, replace } of editsOf(mutant)) {
      const path = `${root}/${file}`;
      const text = Deno.readTextFileSync(path);
      if (!originals.has(path)) originals.set(path, text);
      Deno.writeTextFileSync(path, text.replace(find, () => replace));
    }
    const { profile, test } = mutant;
    if (test !== undefined && !bySeeds) return await tryTest(mutant, root, test);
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
  await reportsOf(root, seeds, ({ violations: [violation], seed: each }) => {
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
    await reportsOf(PROJECT, seeds, ({ violations }) => passes = violations.length === 0);
    return passes;
  };
  if (!clean.has(first)) clean.set(first, check());
  return clean.get(first)!;
}

interface Failure {
  /** The name of the test or step that has failed, or the assertion that has ended the process. */
  readonly text: string;
  /** The test that has failed, if one has. */
  readonly test: string | undefined;
}

/** By file and filter: how the tests fail on the unchanged source, if they do. */
const cleanFailures = new Map<string, Promise<Failure | undefined>>();

async function tryTest(mutant: Mutant, root: string, file: string): Promise<Result> {
  const result = { mutant, isFound: false, seed: undefined, runs: 1 };
  const failure = await failureOf(root, file, mutant.filter);
  if (failure === undefined) return { ...result, text: "no test failed" };
  // Only the test that has failed must pass without the mutant.
  const filter = failure.test ?? mutant.filter;
  const key = `${file} ${filter}`;
  if (!cleanFailures.has(key)) cleanFailures.set(key, failureOf(PROJECT, file, filter));
  const without = await cleanFailures.get(key);
  if (without === undefined) return { ...result, isFound: true, text: failure.text };
  return { ...result, text: `it fails without the mutant too: ${without.text}` };
}

/** Source that does not even load is no failure: a test must fail, or an assertion of the source. */
async function failureOf(root: string, file: string, filter?: string): Promise<Failure | undefined> {
  const tests = filter === undefined ? [file] : [file, `--filter=${filter}`];
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "--quiet", "--no-check", "--fail-fast", "--allow-all", ...tests],
    cwd: root,
    env: { NO_COLOR: "1", KV_DENO: Deno.execPath() },
  }).output();
  // Deno prints its notices about a slow test between the test's name and its verdict.
  const output = (new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr))
    .replaceAll(/(?<= \.\.\.)('.*' has been running for over .*\n)+/g, "");
  const text = /^(.*) \.\.\. FAILED/m.exec(output)?.[1] ?? /this must be (?:true|known).*/.exec(output)?.[0];
  const test = /^ FAILURES *\n\n(.*?)(?: \.\.\. .*)? => /m.exec(output)?.[1];
  return text === undefined ? undefined : { text, test };
}

/** Each job keeps one copy of the source for all its mutants. A lock keeps other jobs and runs out of it. */
async function withCopy(use: (root: string) => Promise<void>): Promise<void> {
  Deno.mkdirSync(COPIES, { recursive: true });
  for (let i = 0;; i++) {
    const root = `${COPIES}/${i}`;
    using lock = Deno.openSync(`${root}.lock`, { create: true, write: true });
    if (!lock.tryLockSync(true)) continue;
    const remove = () => rmSync(root, { recursive: true, force: true });
    // A run that was killed has left its copy.
    remove();
    try {
      for (const path of COPIED) cpSync(`${PROJECT}/${path}`, `${root}/${path}`, { recursive: true });
      if (existsSync(`${PROJECT}/.tools`)) symlinkSync(`${PROJECT}/.tools`, `${root}/.tools`);
      return await use(root);
    } finally {
      remove();
    }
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

/** Mutants with a test come first, since a search for seeds may take long. */
async function choose(only: readonly string[], ref: string | undefined): Promise<Mutant[]> {
  const named = MUTANTS.filter(({ name, file }) => only.some((text) => `${name}\n${file}`.includes(text)));
  if (named.length === 0) throw new UsageError(`no mutant matches ${only}`);
  const chosen = ref === undefined ? named : await changedSince(ref, named);
  return chosen.toSorted((a, b) => Number(a.test === undefined) - Number(b.test === undefined));
}

function check(mutants: readonly Mutant[]): number {
  for (const { name, test } of mutants) console.log(`${name.padEnd(58)} ${test ?? "seeds"}`);
  const flawed = mutants.filter(flawOf);
  for (const mutant of flawed) console.log(`DOES NOT APPLY: ${mutant.name}: ${flawOf(mutant)}`);
  console.log(`${mutants.length - flawed.length} of ${mutants.length} mutants apply`);
  return flawed.length === 0 ? 0 : 1;
}

async function main(): Promise<number> {
  const flags = readFlags(FLAGS);
  const { first, operations, profile } = flags;
  const seeds: Seeds = { first, seeds: flags.seeds, stride: 1, operations, profile };
  const queue = await choose(flags.only ?? [""], flags.changed);
  if (flags.check) return check(queue);
  // A test that is skipped finds nothing.
  const files = new Set(queue.filter((mutant) => !flawOf(mutant)).flatMap(({ test }) => test ?? []));
  for (const tool of provision([...files].map((file) => ({ run: { files: [file] } })))) {
    console.error(lackOf(tool));
  }
  const hints = readHints();
  const results: Result[] = [];
  const work = async (root: string) => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const result = await tryMutant(
        mutant,
        root,
        { ...seeds, before: hints[mutant.name] },
        flags["by-seeds"],
      );
      results.push(result);
      if (flags.record) record(result);
      const outcome = `${result.isFound ? "found" : "NOT FOUND"} in ${result.runs} runs`;
      console.log(`${mutant.name.padEnd(58)} ${outcome.padEnd(22)} ${result.text}`);
    }
  };
  const jobs = Math.min(queue.length, flags.jobs);
  await Promise.all(Array.from({ length: jobs }, () => withCopy(work)));
  const missed = results.filter(({ isFound }) => !isFound);
  for (const { mutant, text } of missed) console.log(`NOT FOUND: ${mutant.name} (${mutant.why}): ${text}`);
  console.log(`${results.length - missed.length} of ${results.length} mutants found`);
  return missed.length === 0 ? 0 : 1;
}

Deno.exitCode = await main();
