/** Members with their scores in replies. */

import type { Session } from "../command.ts";
import { doubleReply } from "../numbers.ts";
import type { Reply } from "../reply.ts";
import type { Scored } from "./encoding.ts";

/** A member, then its score. */
export function pairOf({ name, score }: Scored): Reply[] {
  return [name, doubleReply(score)];
}

/** With scores, RESP2 has one flat array and RESP3 an array of pairs. */
export function membersReply(session: Session, entries: Iterable<Scored>, withScores: boolean): Reply {
  if (!withScores) return Array.from(entries, ({ name }) => name);
  const pairs = Array.from(entries, pairOf);
  session.spend(pairs.length);
  return session.protocol === 3 ? pairs : pairs.flat();
}
