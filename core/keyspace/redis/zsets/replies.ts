/** Members with their scores in replies. */

import type { Steps } from "../../steps.ts";
import { PAGE_BYTES } from "../../tree/page.ts";
import type { Session } from "../command.ts";
import { doubleReply, formatDouble } from "../numbers.ts";
import type { Reply } from "../reply.ts";
import type { Scored } from "./encoding.ts";

const STEP_ITEMS = 128;

/** A member, then its score. */
export function pairOf({ name, score }: Scored): Reply[] {
  return [name, doubleReply(score)];
}

/** With scores, RESP2 has one flat array and RESP3 an array of pairs. */
export function* membersReply(
  session: Session,
  entries: Iterable<Scored>,
  withScores: boolean,
): Steps<Reply> {
  const items: Reply[] = [];
  for (const entry of entries) {
    if (withScores) session.spend(1);
    if (!withScores) items.push(entry.name);
    else if (session.protocol === 3) items.push(pairOf(entry));
    else items.push(entry.name, formatDouble(entry.score));
    if (items.length % STEP_ITEMS === 0 || entry.name.length > PAGE_BYTES) yield;
  }
  return items;
}
