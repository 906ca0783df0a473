/** Lets a stopping machine wait until the other voters have a leader without it. */

import type { Survey } from "./greetings.ts";
import { isMajority, newestVoters } from "./voters.ts";
import type { Session } from "../coordination/coordinator.ts";
import { ANSWER_MS, type GracefulStop, LatestAnswers } from "../platform/graceful_stop.ts";
import type { World } from "../platform/ports.ts";
import { peers } from "../rpc/server_messages.ts";

/**
 * Resolves with true when another voter has proved that it serves, or the others are no majority. Call it when this
 * machine's ZooKeeper has stopped: a leader cannot hand over in any other way.
 */
export function awaitOtherLeader(
  { clock, transport }: Pick<World, "clock" | "transport">,
  survey: Survey,
  stop: GracefulStop,
): Promise<boolean> {
  const { voters } = newestVoters(survey);
  const others = voters.filter(({ address }) => address !== survey.own.address);
  const request = { address: "", wantsProof: true };
  const greetings = new LatestAnswers(
    clock,
    (address) => transport.call(address, peers.hello, request, ANSWER_MS),
  );
  return stop.waitFor(clock, () => {
    const answers = others.map(({ address }) => greetings.of(address));
    if (answers.some((answer) => typeof answer === "object" && answer.serves)) return "over";
    const able = answers.filter((answer) =>
      typeof answer === "object" ? answer.canVote : answer === "awaited"
    );
    return isMajority(able.length, voters) ? "moving" : "over";
  });
}

/** Whether a write succeeds. A session stays connected for a moment after ZooKeeper's leader has gone. */
export function canCommit(session: Session | undefined, root: string): Promise<boolean> {
  return session?.transaction([{ kind: "check", path: root }]).then(() => true, () => false) ??
    Promise.resolve(false);
}
