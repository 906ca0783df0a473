/** The advice that depends on how a cluster was started. Each text completes a sentence. */

import { type ClusterView, type StartedAs, startedRoleOf } from "./cluster_view.ts";
import type { Pods } from "./pods.ts";
import { membersOf, type NodeRef, type RingMember } from "../ring/ring.ts";

interface Remedies {
  /** The advice if no node has ever joined. */
  readonly startNode: string;
  readonly startMaster: string;
  readonly addReplica: string;
  /** Returns the advice for a member that does not answer. */
  revive(member: RingMember): string;
  /** The advice if a server has lost touch with the coordinator. */
  readonly reachCoordinator: string;
}

/**
 * The advice for a server that will recover by itself once a master is active. The report on the missing master says
 * how to get one.
 */
export const ONLY_WITH_MASTER = "nothing for this server: it rejoins by itself once a master is active";

const REMEDIES: { readonly [Kind in StartedAs]: (view: ClusterView) => Remedies } = {
  processes: forProcesses,
  peers: forPeers,
  standalone: () =>
    forOneProcess("kv server", "start it with --peers on three machines, as in kv help server"),
  up: () => forOneProcess("kv up", "start kv up again with a higher number after --standbys"),
};

/**
 * Returns the advice that suits how the cluster was started. An operator of `kv server` or `kv up` never starts a
 * master, a standby or ZooKeeper.
 */
export function remediesFor(view: ClusterView): Remedies {
  return view.pods === undefined ? REMEDIES[view.startedAs](view) : forPods(view, view.pods);
}

function forPods(view: ClusterView, pods: Pods): Remedies {
  const isStandalone = view.startedAs === "standalone";
  const look = isStandalone ? pods.checkLog : pods.findDown;
  const grow = pods.helm(`replicas=${isStandalone ? 3 : "N"}`);
  return {
    startNode: isStandalone ? look : `wait a few seconds. If this lasts, ${look}`,
    startMaster: look,
    addReplica: isStandalone
      ? `grow to three pods with ${grow}`
      : `${look}. If there are too few pods, run ${grow}`,
    revive: ({ address, ref }) =>
      isStandalone ? look : pods.revive(address, view.hasActiveMaster && !mayHaveLastReplica(view, ref)),
    reachCoordinator: look,
  };
}

function mayHaveLastReplica(view: ClusterView, node: NodeRef): boolean {
  return view.ring.slots.some(({ isr }) =>
    isr.some(({ id }) => id === node.id) && !isr.some((each) => view.answers(each))
  );
}

function forProcesses({ ring }: ClusterView): Remedies {
  return {
    startNode: "start one with kv data --data DIR. If the cluster has had data, start its old nodes first",
    startMaster: "start one with kv master, or name the others with --addr",
    addReplica: "start another one with kv standby --data DIR",
    revive({ address }) {
      const labelled = ring.nodes.find((node) => node.address === address);
      const role = startedRoleOf(ring, address, labelled) === "data" ? "data node" : "standby";
      return `start it again on its data directory, or a new ${role} in its place`;
    },
    reachCoordinator:
      "check that a majority of ZooKeeper's servers run. For those of scripts/zk: scripts/zk status --dir DIR; " +
      "DIR is zk-data, or kv-data/zookeeper after kv up --zookeeper",
  };
}

function forPeers(view: ClusterView): Remedies {
  const reconnect = "start the machines that are down, and check that all can reach each other";
  // Without a master, no machine can join or leave.
  const canChange = view.hasActiveMaster;
  return {
    startNode: "wait a few seconds; if this lasts, check the logs of the machines",
    startMaster: reconnect,
    addReplica: canChange
      ? `start a machine that is down again on its directory, or else ${addMachine(view)}`
      : reconnect,
    revive: (member) => canChange ? reviveMachine(view, member) : "start it again on its directory",
    reachCoordinator: view.hasOwnEnsemble ? reconnect : "check that a majority of the servers of --zk run",
  };
}

function addMachine({ servers }: ClusterView): string {
  const running = servers.flatMap(({ reply }) => reply?.launch?.redis ?? []).toSorted();
  // A list of peers has at least three machines.
  if (running.length < 2) {
    return "start further machines on empty directories, each with this one in its --peers";
  }
  const command = `kv server --bind NEW --peers ${running.join()},NEW`;
  return `start an empty machine at a new address NEW, as ${command} with the other flags of the cluster`;
}

function reviveMachine(view: ClusterView, { address, ref }: RingMember): string {
  if (mayHaveLastReplica(view, ref)) {
    return "start it again on its directory, which may have the only replica of some keys";
  }
  const hasEnough = membersOf(view.ring).filter(({ ref }) => view.isAlive(ref)).length >= view.ring.copies;
  const replace = hasEnough ? "" : `${addMachine(view)}. Then `;
  return "start it again on its directory, or an empty machine with the same command. If its address is gone for " +
    `good, ${replace}remove the dead machine with kv admin drain ${address}`;
}

function forOneProcess(command: string, addReplica: string): Remedies {
  const restart = `check the log of ${command}, and restart it if this lasts`;
  return {
    startNode: restart,
    startMaster: restart,
    addReplica,
    revive: () => restart,
    reachCoordinator: restart,
  };
}
