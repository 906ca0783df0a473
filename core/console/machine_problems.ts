/** What the machines of `kv server --peers` report about their ensemble, and the advice that fits such a cluster. */

import type { ServerStatus } from "../client/api.ts";
import type { ClusterView } from "./cluster_view.ts";
import type { Address } from "../platform/ports.ts";

/** They come before all other problems, because no master can work without ZooKeeper. */
export function machineProblems(servers: readonly ServerStatus[]): { what: string; todo: string }[] {
  const replies = servers.flatMap(({ reply }) => reply ?? []);
  const newestFirst = replies.toSorted((a, b) => b.ringVersion - a.ringVersion);
  const problems = newestFirst.flatMap(({ machine }) => machine?.problem ?? []);
  // A machine that is cut off takes the others for lost. Its advice must not reach an operator who sees them serve.
  const isServed = replies.some(({ coordinator }) => coordinator === "connected");
  const first = problems.find(({ isWaiting }) => isWaiting !== isServed);
  return first === undefined ? [] : [{ what: first.what, todo: first.todo }];
}

/** Why ZooKeeper would lose its majority without the machine of this node; undefined if it would not. */
export function whyVoteIsNeeded({ servers }: ClusterView, address: Address): string | undefined {
  const replies = servers.flatMap(({ reply }) => reply ?? []);
  const serving = replies.filter(({ machine }) => machine?.serves);
  const voters = serving[0]?.machine?.voters ?? [];
  if (!voters.includes(address)) return undefined;
  // A node of version 0.4 does not report its ZooKeeper, but connects to no other.
  const isServing = (voter: Address) =>
    replies.some(({ address, machine, coordinator }) =>
      address === voter && (machine?.serves ?? coordinator === "connected")
    );
  const left = voters.filter((voter) => voter !== address && isServing(voter)).length;
  if (2 * left > voters.length) return undefined;
  return `ZooKeeper would lose its majority: ${left} of its ${voters.length} voters would be left`;
}

/** How an operator starts what is missing. Each completes a sentence of advice. */
interface Remedies {
  readonly startMaster: string;
  readonly addReplica: string;
  readonly replaceNode: string;
  readonly checkZooKeeper: string;
}

const FOR_PROCESSES: Remedies = {
  startMaster: "start one with kv master",
  addReplica: "start another one with kv standby --data DIR",
  replaceNode: "a new standby in its place",
  checkZooKeeper:
    "check that a majority of its servers run. For those of scripts/zk: scripts/zk status --dir DIR; " +
    "DIR is zk-data, or kv-data/zookeeper after kv up --zookeeper",
};

const FOR_MACHINES: Remedies = {
  startMaster: "start the machines that are down",
  addReplica: "start another machine with kv server and its --peers",
  replaceNode: "an empty machine with the same command in its place",
  checkZooKeeper: "start the machines that are down, and check that all can reach each other",
};

/** An operator of `kv server` never starts a master, a standby or ZooKeeper. */
export function remediesFor({ servers }: ClusterView): Remedies {
  return servers.some(({ reply }) => reply?.machine !== undefined) ? FOR_MACHINES : FOR_PROCESSES;
}
