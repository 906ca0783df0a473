/** The votes of the machines of `kv server --peers`. Without a majority of them, no master works and nothing fails over. */

import { degraded, type Finding } from "./finding.ts";
import { Pods } from "./pods.ts";
import type { ServerStatus } from "../client/api.ts";
import { OTHER_PASSWORD } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/**
 * Returns the most telling problem that the machines of `kv server --peers` report about their ZooKeeper ensemble, such
 * as why they wait for each other.
 */
export function machineProblems(servers: readonly ServerStatus[]): Finding[] {
  const replies = servers.flatMap(({ reply }) => reply ?? []);
  const newestFirst = replies.toSorted((a, b) => b.ringVersion - a.ringVersion);
  const problems = newestFirst.flatMap(({ machine }) => machine?.problem ?? []);
  // A machine that is cut off takes the others for lost. Its advice must not reach an operator who sees them serve.
  const isServed = replies.some(({ coordinator }) => coordinator === "connected");
  const ofLastMember = replies.find(({ machine }) => machine?.isLastMember)?.machine?.problem;
  const cause = ofLastMember ?? problems.find(({ isCertain }) => isCertain) ??
    (isServed ? undefined : outOfTouch(newestFirst));
  const first = cause ?? problems.find(({ isWaiting }) => isWaiting !== isServed);
  if (first === undefined) return [];
  // An empty pod waits for peers that refuse its password.
  const ofPods = first.what.includes(OTHER_PASSWORD) ? Pods.of(servers)?.otherPassword : undefined;
  return [degraded(first.what, ofPods ?? first.todo)];
}

/**
 * Finds a machine that waits for peers which are running, but which it cannot reach. The machine itself takes them for
 * lost.
 */
function outOfTouch(replies: readonly StatusReply[]): Pick<Finding, "what" | "todo"> | undefined {
  const running = replies.flatMap(({ address, machine }) => machine === undefined ? [] : address);
  for (const { address, machine } of replies) {
    if (!machine?.problem?.isWaiting || machine.reached.length === 0) continue;
    const missed = running.filter((other) => !machine.reached.includes(other));
    if (missed.length === 0) continue;
    return {
      what: `${address} waits for its peers, and has no contact with ${missed.join(" and ")}, which ` +
        `${missed.length === 1 ? "is" : "are"} running`,
      todo:
        "check that --peers names these machines, and that the network and its firewalls let them reach " +
        "each other at these ports, also with large packets",
    };
  }
  return undefined;
}

/**
 * The lists of voters that the machines report, the newest ring's first. They differ for a moment while the voters
 * change. Machines that are part of a majority know best. The result is empty if kv does not run its own ZooKeeper.
 */
export function voterLists(servers: readonly ServerStatus[]): (readonly Address[])[] {
  const newestFirst = servers.flatMap(({ reply }) => reply ?? []).toSorted((a, b) =>
    b.ringVersion - a.ringVersion
  );
  const machines = newestFirst.flatMap(({ machine }) => machine ?? []);
  const serving = machines.filter(({ serves }) => serves);
  return (serving.length > 0 ? serving : machines).map(({ voters }) => voters).filter(({ length }) =>
    length > 0
  );
}

/** Whether the machine with this node address is part of a majority now. */
export function isVoting(servers: readonly ServerStatus[], voter: Address): boolean {
  return servers.some(({ reply }) => reply?.address === voter && reply.machine?.serves);
}
