/**
 * Lets a front end take part in surveys, the questions that one front end asks all others. It keeps a request open at
 * one slot's owner, whose reply is the next question.
 */

import { KvError } from "../platform/errors.ts";
import type { Respondent } from "./backend.ts";
import type { Upstreams } from "./upstreams.ts";

/** The slot whose owner passes the questions and answers of surveys between front ends. */
export const SURVEY_SLOT = 0;

/**
 * Makes this front end answer surveys (questions that one front end asks all others), until its connections to the
 * nodes close. It sends nothing while nobody asks.
 */
export function attend(upstreams: Upstreams, { names, answer: answerTo }: Respondent): void {
  const again = () => send(undefined);
  const send = (answer: Uint8Array | undefined): void => {
    const request = { $case: "attendance", attendance: { ...names, answer } } as const;
    const bytes = 1024 + (answer?.length ?? 0);
    upstreams.ready(SURVEY_SLOT, again)?.request(request, bytes, SURVEY_SLOT, (response) => {
      if (response instanceof KvError || response.$case !== "question") upstreams.afterChange(again);
      else send(answerTo(response.question));
    });
  };
  again();
}
