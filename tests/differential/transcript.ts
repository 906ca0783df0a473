/**
 * Transcripts: the replies of Redis 8.8 to a dialogue, kept as text so that kv is compared with them on any
 * machine. The dialogue gives the commands and the rules of comparison, the transcript the replies.
 */

import type { Words } from "./dice.ts";
import type { Case } from "./family.ts";
import { type Exchange, formatExchange, parseExchange } from "./notation.ts";
import { agrees, caseOf, type Target } from "./run.ts";

/** Sends a command. The result is always that of Redis, so a dialogue may depend on it. */
export type Ask = (command: Words | Case) => Promise<Exchange>;

/** Commands for one new connection to an empty server. They must be the same in every run. */
export interface Dialogue {
  readonly name: string;
  /** Its replies are those of Valkey 9.1, for what Redis lacks. */
  readonly isOfValkey?: true;
  play(ask: Ask): Promise<void>;
}

export interface Transcript {
  /** A replay sets kv's clock to this. */
  readonly recordedMs: number;
  readonly exchanges: readonly Exchange[];
}

/** Further notifications of one command are only counted. */
const EVENTS_MAX = 20;
const TASK = "scripts/deno task transcripts";
const serverOf = ({ isOfValkey }: Dialogue) => isOfValkey ? "Valkey 9.1" : "Redis 8.8";
const pathOf = ({ name }: Dialogue) => `${import.meta.dirname}/transcripts/${name}.txt`;

async function exchange(target: Target, { words }: Case): Promise<Exchange> {
  const args = words.map(String);
  const [reply] = await target.send([args]);
  const events = await target.events?.() ?? [];
  if (events.length > EVENTS_MAX) events.push(`and ${events.splice(EVENTS_MAX).length} more`);
  return { args, reply: reply!, events };
}

export async function record(dialogue: Dialogue, redis: Target): Promise<void> {
  const lines = [`# Replies of ${serverOf(dialogue)}, written by \`${TASK}\` at ${new Date().toISOString()}`];
  await dialogue.play(async (command) => {
    const result = await exchange(redis, caseOf(command));
    lines.push(formatExchange(result));
    return result;
  });
  Deno.writeTextFileSync(pathOf(dialogue), `${lines.join("\n")}\n`);
}

export function readTranscript(dialogue: Dialogue): Transcript {
  const [header, ...lines] = Deno.readTextFileSync(pathOf(dialogue)).trimEnd().split("\n");
  return { recordedMs: Date.parse(header!.split(" ").at(-1)!), exchanges: lines.map(parseExchange) };
}

/** Throws at the first difference. Notifications count if the target has them. */
export async function replay(dialogue: Dialogue, { exchanges }: Transcript, kv: Target): Promise<void> {
  let done = 0;
  const failure = (problem: string) => new Error(`${pathOf(dialogue)}:${done + 2}: ${problem}`);
  const stale = () =>
    failure(`the dialogue has changed; with ${serverOf(dialogue)}, run ${TASK} ${dialogue.name}`);
  await dialogue.play(async (command) => {
    const asked = caseOf(command);
    const ours = await exchange(kv, asked);
    const theirs = exchanges[done];
    if (theirs === undefined || JSON.stringify(ours.args) !== JSON.stringify(theirs.args)) throw stale();
    const hasSameEvents = kv.events === undefined || ours.events.join() === theirs.events.join();
    if (!hasSameEvents || !agrees(asked, ours.reply, theirs.reply)) {
      throw failure(`kv differs\nkv:    ${formatExchange(ours)}\nRedis: ${formatExchange(theirs)}`);
    }
    done++;
    return theirs;
  });
  if (done < exchanges.length) throw stale();
}

/** Sends commands that are separated by `;` or line ends, and whose words have no blanks. `''` is the empty word. */
export async function say(ask: Ask, text: string, rule: (words: Words) => Case = caseOf): Promise<void> {
  for (const command of text.trim().split(/\s*[;\n]\s*/)) {
    await ask(rule(command.split(/ +/).map((word) => word === "''" ? "" : word)));
  }
}
