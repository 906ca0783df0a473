/**
 * The differential test: sends the same seeded commands to kv and to `redis-server`, and compares the replies. It goes in
 * rounds, each with its own seed and from an empty keyspace.
 *
 *   KV_DIFF_COMMANDS=1000000   send this many commands
 *   KV_DIFF_SEED=7             start with this round, such as the one that a failure has named
 *   KV_DIFF_FAMILIES=a,b       use only these files of `families/`
 */

import { ALL_KEYS, Dice, SHARED_KEYS, type Words } from "./dice.ts";
import type { Case, Family } from "./family.ts";
import { type Resp, show } from "./resp.ts";
import { eventually } from "../e2e/harness/process.ts";

/** One side of the comparison. */
export interface Target {
  send(commands: readonly (readonly string[])[]): Promise<Resp[]>;
  /** The keyspace notifications since the last call, each as `event db key`. Compared if both sides have it. */
  events?(): Promise<string[]>;
}

const ROUND_COMMANDS = 500;
const PIPELINE_MAX = 12;
/** The commands of the generators name no higher database. */
const DATABASES = [1, 0];
const SHOWN_COMMANDS = 15;
const SHOWN_LENGTH = 600;

/** Throws at the first difference. Returns the number of commands compared. */
export async function compareWithRedis(
  ours: Target,
  theirs: Target,
  defaultCommands: number,
): Promise<number> {
  const families = await loadFamilies();
  const wanted = integerSetting("KV_DIFF_COMMANDS", defaultCommands);
  let sent = 0;
  for (let seed = integerSetting("KV_DIFF_SEED", 0); sent < wanted; seed++) {
    const round = new Round(ours, theirs, seed);
    await round.play(families);
    sent += round.history.length;
  }
  return sent;
}

function integerSetting(name: string, otherwise: number): number {
  const text = Deno.env.get(name) || String(otherwise);
  if (!/^\d+$/.test(text)) throw new Error(`${name} must be an integer, not "${text}"`);
  return Number(text);
}

const FAMILIES = new URL("families/", import.meta.url);

/** The files of `families/`, without their ending. */
export function familyNames(): string[] {
  return [...Deno.readDirSync(FAMILIES)].map(({ name }) => name.replace(/\.ts$/, "")).sort();
}

export function loadFamilies(
  names = Deno.env.get("KV_DIFF_FAMILIES")?.split(",") ?? familyNames(),
): Promise<Family[]> {
  return Promise.all(names.map(async (name) => (await import(`${FAMILIES}${name}.ts`)).default));
}

export function caseOf(made: Words | Case): Case {
  return "words" in made ? made : { words: made, agree: () => false };
}

/** The same command, called by a script that declares no key. */
function scripted(words: Words): Words {
  return ["eval", "return redis.pcall(unpack(ARGV))", 0, ...words];
}

/** Redis keeps a score of -0 in a sorted set that was once large, and now and then prints a needless 17th digit. */
function withPlainDoubles(reply: Resp): Resp {
  if (reply.items !== undefined) return { ...reply, items: reply.items.map(withPlainDoubles) };
  return /^-0$|^-?[\d.]{17,}(e[+-]\d+)?$/.test(reply.text ?? "")
    ? { ...reply, text: `${Number(reply.text)}` }
    : reply;
}

export function agrees({ words, agree }: Case, ours: Resp, theirs: Resp): boolean {
  if (show(ours) === show(theirs)) return true;
  if (words.some((word) => /^(zset:|geo$)/.test(`${word}`))) {
    ours = withPlainDoubles(ours);
    theirs = withPlainDoubles(theirs);
  }
  return show(ours) === show(theirs) || agree(ours, theirs);
}

function transaction(cases: readonly Case[]): Case[] {
  const agree = ({ items: ours }: Resp, { items: theirs }: Resp) =>
    ours?.length === cases.length && theirs?.length === cases.length &&
    cases.every((each, i) => agrees(each, ours[i]!, theirs[i]!));
  return [caseOf(["multi"]), ...cases.map(({ words }) => caseOf(words)), { words: ["exec"], agree }];
}

class Round {
  readonly history: string[][] = [];
  readonly #dice: Dice;

  constructor(private readonly ours: Target, private readonly theirs: Target, private readonly seed: number) {
    this.#dice = new Dice(seed);
  }

  async play(families: readonly Family[]): Promise<void> {
    const dice = this.#dice;
    await this.#reset(dice.pick(["2", "3"]));
    // Most rounds dwell on one family, so that its keys grow.
    const favorite = families[this.seed % families.length]!;
    const draw = () => {
      const made = dice.pick((dice.chance(0.7) ? favorite : dice.pick(families)).generators)(dice);
      if (!("steps" in made || "words" in made) && dice.chance(0.05)) return [caseOf(scripted(made))];
      return ("steps" in made ? made.steps : [made]).map(caseOf);
    };
    const several = (max: number) => Array.from({ length: dice.int(1, max) }, draw).flat();
    while (this.history.length < ROUND_COMMANDS) {
      if (dice.chance(0.02)) await this.#expire(dice.anyKey());
      else await this.#compare(dice.chance(0.2) ? transaction(several(6)) : several(PIPELINE_MAX));
    }
    const inspect = (key: string) => families.flatMap((family) => family.inspect?.(key) ?? []);
    for (const db of DATABASES) {
      await this.#compare([caseOf(["select", db])]);
      const types = await this.#compare(SHARED_KEYS.map((key) => caseOf(["type", key])));
      await this.#compare(
        SHARED_KEYS.filter((_, i) => types[i]!.text !== "none").flatMap(inspect).map(caseOf),
      );
    }
  }

  async #reset(protocol: string): Promise<void> {
    const deletes = DATABASES.flatMap((db) => [["select", `${db}`], ["del", ...ALL_KEYS]]);
    for (const target of [this.ours, this.theirs]) {
      await target.send([["hello", protocol], ...deletes]);
      await target.events?.();
    }
  }

  /** Lets a TTL elapse. The two sides see that at different times, so nothing is compared until both have. */
  async #expire(key: string): Promise<void> {
    await this.#compare([caseOf(["pexpire", key, 2])]);
    for (const target of [this.ours, this.theirs]) {
      await eventually(
        `${key} expires`,
        async () => (await target.send([["exists", key]]))[0]!.text === "0",
        1,
      );
    }
  }

  async #compare(cases: readonly Case[]): Promise<Resp[]> {
    const commands = cases.map(({ words }) => words.map(String));
    const [ours, theirs] = await Promise.all([this.ours.send(commands), this.theirs.send(commands)]);
    for (const [i, each] of cases.entries()) {
      this.history.push(commands[i]!);
      if (!agrees(each, ours[i]!, theirs[i]!)) this.#fail("replies", show(ours[i]!), show(theirs[i]!));
    }
    if (this.ours.events !== undefined && this.theirs.events !== undefined) {
      const a = (await this.ours.events()).join(", ");
      const b = (await this.theirs.events()).join(", ");
      if (a !== b) this.#fail("notifications", a, b);
    }
    return theirs;
  }

  #fail(what: string, ours: string, theirs: string): never {
    let same = 0;
    while (same < ours.length && ours[same] === theirs[same]) same++;
    const from = Math.max(0, same - SHOWN_LENGTH / 2);
    const excerpt = (text: string) => (from > 0 ? "..." : "") + text.slice(from, from + SHOWN_LENGTH);
    const last = this.history.slice(-SHOWN_COMMANDS).map((args) =>
      `  ${args.map((word) => JSON.stringify(word.slice(0, 40))).join(" ").slice(0, SHOWN_LENGTH)}\n`
    );
    throw new Error(
      `the ${what} differ; repeat it with KV_DIFF_SEED=${this.seed}. The last commands:\n${last.join("")}` +
        `kv:    ${excerpt(ours)}\nRedis: ${excerpt(theirs)}`,
    );
  }
}
