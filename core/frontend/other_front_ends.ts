/** Has the other front ends do their part of a command, such as CLIENT KILL. */

import type { Account } from "./command.ts";
import { decoded } from "./diagnosis/survey.ts";
import { quotable } from "./errors.ts";
import type { ClientSession, Server } from "./session.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import { utf8 } from "../platform/text.ts";
import { SURVEY_SLOT } from "../router/attendance.ts";
import { unknown } from "../router/errors.ts";
import type { Attendance } from "../../proto/gen/kv/v1/redis.ts";
import { Answer, Question } from "../../proto/gen/kv/v1/survey.ts";

/**
 * Runs this front end's share of a command, such as CLIENT KILL, that `user` has sent to another front end.
 * `node/redis/surveys.ts` says who may ask for that.
 */
export type FrontEndPart = (server: Server, user: string, words: Args) => string[];

/**
 * Another front end's result for its part of a command. Any user's process can send one, so callers must validate the
 * items.
 */
export interface FrontEndAnswer {
  readonly frontEnd: string;
  readonly user: string;
  readonly items: readonly string[];
}

/** How long a front end waits for the others' answers. The node that collects them waits only a second. */
const WAIT_MS = 2000;

/**
 * Each account's latest question to the other front ends, which its next one waits for. A node accepts only a few
 * concurrent surveys from one router.
 */
class LastCalls extends WeakMap<Account, Promise<unknown>> {}

/** What has come of a question to the other front ends. */
interface Outcome {
  readonly answers: FrontEndAnswer[];
  /** The routers of other front ends that were asked, and have not done their part in time. */
  readonly silent: readonly Attendance[];
  /** Why it is not known which front ends were asked, if it is not. */
  readonly failure?: string | undefined;
}

/**
 * Asks the other front ends to do their part of a command, and returns their answers. Those that do not answer in time
 * are missing: all of them while slot 0 is unavailable.
 */
export async function askOthers(
  session: ClientSession,
  title: string,
  words: Args,
): Promise<FrontEndAnswer[]> {
  return (await survey(session, title, words)).answers;
}

/**
 * Has the other front ends make a change that this one has made. Rejects with `UNKNOWN` unless each has confirmed it,
 * through the router of any user.
 */
export async function changeAtOthers(session: ClientSession, title: string, words: Args): Promise<void> {
  const { answers, silent, failure } = await survey(session, title, words);
  const hasAnswered = ({ frontEnd }: Attendance) => answers.some((answer) => answer.frontEnd === frontEnd);
  checkConfirmed(silent.filter((each) => !hasAnswered(each)), failure);
}

/**
 * Has the other front ends act on their clients, and returns how many those were. Each user's router answers for that
 * user's clients. Rejects with `UNKNOWN` if one has not, unless the only client that the command `namesOne` is found.
 */
export async function countAtOthers(
  session: ClientSession,
  title: string,
  words: Args,
  namesOne: boolean,
): Promise<number> {
  const { answers, silent, failure } = await survey(session, title, words);
  const count = answers.flatMap(({ items }) => items).length;
  if (count === 0 || !namesOne) checkConfirmed(silent, failure);
  return count;
}

function checkConfirmed([first]: readonly Attendance[], failure: string | undefined): void {
  // Any user's process chooses its own address.
  const why = first === undefined ? failure : `the one at ${quotable(first.address)} has not confirmed it`;
  if (why !== undefined) throw unknown(`this front end has run it, but ${why}. Send it again`);
}

function survey({ server, account }: ClientSession, title: string, words: Args): Promise<Outcome> {
  if (!server.hasOtherFrontEnds) return Promise.resolve({ answers: [], silent: [] });
  const { promise, resolve, reject } = Promise.withResolvers<Outcome>();
  const lastCalls = server.shared(LastCalls);
  const call = { frontEnd: server.id, title, words: [...words] };
  let isOver = false;
  const ask = async () => {
    if (isOver) return;
    const all = await account.backend.survey(Question.encode({ monitor: "", call }).finish());
    const answers: FrontEndAnswer[] = [];
    const silent: Attendance[] = [];
    for (const attendance of all) {
      const { frontEnd, user, answer } = attendance;
      const result = decoded(Answer, answer)?.result;
      if (result !== undefined) answers.push({ frontEnd, user, items: result.items });
      else if (frontEnd !== server.id) silent.push(attendance);
    }
    resolve({ answers, silent });
  };
  const giveUp = (cause: string) => {
    // While the cluster loads its data, no front end takes questions.
    const failure = server.loading === undefined ? `the others could not be asked (${cause})` : undefined;
    resolve({ answers: [], silent: [], failure });
  };
  const failed = (error: unknown) =>
    error instanceof CommandError ? giveUp(utf8(bytesFromBinary(error.message)) ?? "refused") : reject(error);
  lastCalls.set(account, Promise.resolve(lastCalls.get(account)).then(ask).catch(failed));
  return promise.finally(server.world.clock.after(WAIT_MS, () => {
    isOver = true;
    giveUp(`slot ${SURVEY_SLOT} does not reply`);
  }));
}
