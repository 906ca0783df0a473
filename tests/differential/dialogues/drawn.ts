/** A dialogue for each file of `families/`, drawn from its generators. */

import { Dice, type Words } from "../dice.ts";
import type { Family } from "../family.ts";
import { familyNames, loadFamilies } from "../run.ts";
import { type Ask, type Dialogue, say } from "../transcript.ts";

/** Of each generator, in each protocol. */
const DRAWS = 12;
const SIZE_MAX = 12;
/** A key whose content is longer than this is not read back after every change. */
const SHORT_CONTENT = 600;

/** The family that shows the keys of a pool. */
const SHOWN_BY: Readonly<Record<string, string>> = {
  string: "strings",
  counter: "strings",
  hash: "hashes",
  list: "lists",
  set: "sets",
  zset: "zsets",
  stream: "streams",
};

const ONE_OF_EACH_TYPE = `mset string:0 text counter:0 5; hset hash:0 m0 1 m1 a; rpush list:0 2 0 1
  sadd set:0 1 m0 m1; zadd zset:0 1 m0 2 m1; xadd stream:0 0-1 m0 1`;

/** Few distinct members: the lines are short, and most commands meet a member that exists. */
class SmallDice extends Dice {
  override text(distinct = 3): string {
    return super.text(Math.min(distinct, 3));
  }

  override member(): string {
    return this.text();
  }

  override many(): string[] {
    return Array.from({ length: this.int(2, 8) }, () => super.text(6));
  }

  override size(...sizes: number[]): number {
    return Math.min(super.size(...sizes), SIZE_MAX);
  }

  override repeat(min: number, max: number, draw: () => Words | string): Words {
    return super.repeat(min, Math.max(min, Math.min(max, SIZE_MAX)), draw);
  }
}

async function play(ask: Ask, name: string, families: ReadonlyMap<string, Family>): Promise<void> {
  const dice = new SmallDice(1);
  const lengths = new Map<string, number>();
  const readBack = async (key: string) => {
    if (!dice.chance(SHORT_CONTENT / (lengths.get(key) ?? 1))) return;
    const [content] = families.get(SHOWN_BY[key.split(":")[0]!] ?? "")?.inspect?.(key) ?? [];
    if (content !== undefined) lengths.set(key, JSON.stringify((await ask(content)).reply).length);
    if (name === "field_ttls") await ask(families.get(name)!.inspect!(key)[0]!);
    if (name === "keys" || name === "strings") await ask(families.get("keys")!.inspect!(key)[0]!);
  };
  for (const protocol of [2, 3]) {
    await ask({ words: ["hello", protocol], agree: () => true });
    await say(ask, ONE_OF_EACH_TYPE);
    const left = families.get(name)!.generators.flatMap((each) => Array.from({ length: DRAWS }, () => each));
    while (left.length > 0) {
      const made = left.splice(dice.below(left.length), 1)[0]!(dice);
      const changed = new Set<string>();
      for (const step of "steps" in made ? made.steps : [made]) {
        for (const event of (await ask(step)).events) changed.add(event.split(" ")[2]!);
      }
      for (const key of changed) await readBack(key);
    }
  }
}

export async function drawnDialogues(): Promise<Dialogue[]> {
  const names = familyNames();
  const families = new Map((await loadFamilies(names)).map((family, i) => [names[i]!, family]));
  return names.map((name) => ({ name, play: (ask) => play(ask, name, families) }));
}
