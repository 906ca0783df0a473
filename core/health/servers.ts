/** The servers that do not answer, and the masters and coordinator that a failover needs. */

import { type Cause, degraded, type Finding } from "./finding.ts";
import { loginAdvice } from "./logins.ts";
import { ONLY_WITH_MASTER, remediesFor } from "./remedies.ts";
import { machineProblems } from "./voters.ts";
import { type ClusterView, startedAs } from "./cluster_view.ts";
import type { ServerStatus } from "../client/api.ts";
import { isLoginProblem, KvError, UnreachableError } from "../platform/errors.ts";
import { membersOf, standInOf } from "../ring/ring.ts";
import { wrongDateOf } from "./certificates.ts";

/** Why no server has returned the ring. */
export function whyNoRing(servers: readonly ServerStatus[]): Cause {
  const withRing = servers.filter(({ reply, ringError }) =>
    (reply?.active || ringError) && reply?.ringVersion
  );
  if (withRing.length > 0) return whyNotFetched(withRing);
  if (startedAs(servers) !== "processes") {
    return {
      what: "the servers are starting, and have not formed a cluster yet",
      todo: "wait a few seconds; if this lasts, check their logs",
    };
  }
  const answering = servers.filter(({ reply }) => reply !== undefined);
  if (answering.length > 0 && answering.every(({ reply }) => reply?.coordinator !== "connected")) {
    return {
      what: `ZooKeeper does not answer to ${answering.map(({ address }) => address).join(", ")}`,
      todo: "start it (in a checkout of kv: scripts/zk start), and check the setting zk of these servers",
    };
  }
  if (answering.length > 0) {
    return {
      what: "the cluster has no active master yet",
      todo: "wait a few seconds; if this lasts, check ZooKeeper and the log of the masters",
    };
  }
  const refusal = servers.map(({ error }) => error).find(isLoginProblem);
  if (refusal !== undefined) {
    return {
      what: `the servers run, but this command cannot log in: ${refusal.message}`,
      todo:
        "give it the cluster's password in KV_REDIS_PASSWORD. If the cluster uses TLS, give it a certificate " +
        "with --tls instead",
    };
  }
  const atWrongPort = servers.find(({ error }) => error instanceof UnreachableError && error.isWrongPort);
  if (atWrongPort?.error !== undefined) {
    return {
      what: atWrongPort.error.message,
      todo: "name the server's gRPC port with --addr. A server prints its value for KV_ADDR when it starts",
    };
  }
  return {
    what: "no server answers",
    todo:
      "start the servers, or name others with --addr. A server prints its value for KV_ADDR when it starts",
  };
}

/** Why these servers, which have a ring, did not return it. */
function whyNotFetched(servers: readonly ServerStatus[]): Cause {
  const isUnreadable = ({ ringError }: ServerStatus) =>
    ringError instanceof KvError && (ringError.code === "refused" || ringError.code === "invalid");
  const unreadable = servers.find(isUnreadable);
  if (unreadable !== undefined) {
    return {
      what: `the servers have a ring that this version of kv cannot read: ${unreadable.ringError?.message}`,
      todo: "use the kv command of their version",
    };
  }
  const reason = servers.find(({ ringError }) => ringError !== undefined)?.ringError?.message;
  return {
    what: `the servers have a ring, but did not return it${reason === undefined ? "" : `: ${reason}`}`,
    todo: "they or this machine may be overloaded. Try again, with a longer --timeout-ms",
  };
}

/** The members that are down, refuse this client, or are still starting. */
export function silentNodes(view: ClusterView): Finding[] {
  return membersOf(view.ring).flatMap((member) => {
    const { ref, address } = member;
    const name = view.nameOf(ref);
    const { error } = view.servers.find((server) => server.address === address) ?? {};
    // `outdatedCertificates` reports it.
    if (wrongDateOf(error) !== undefined) return [];
    if (isLoginProblem(error)) {
      const todo = loginAdvice(view.servers, error);
      return degraded(`${name} runs, but this command cannot log in there: ${error?.message}`, todo);
    }
    if (!view.answers(ref)) {
      const standIn = view.isMachines ? undefined : standInOf(view.ring, address);
      const cover = standIn === undefined ? "" : `; ${view.nameOf(standIn.ref)} stands in for it`;
      return degraded(`${name} does not answer${cover}`, remediesFor(view).revive(member));
    }
    if (!view.isAlive(ref)) {
      const todo = view.hasActiveMaster ? "wait a few seconds" : ONLY_WITH_MASTER;
      return degraded(`${name} has restarted, and is not in the ring yet`, todo);
    }
    if (!view.hasClosedRedisPort(ref)) return [];
    return degraded(
      `${name} does not accept Redis clients now`,
      "wait a few seconds; if this lasts, check its log",
    );
  });
}

/** Reports a master that has halted because the coordinator has an older ring than the nodes. */
export function oldRing(view: ClusterView): Finding[] {
  const halted = view.masters.find(({ reply }) => (reply?.halted ?? "") !== "");
  if (halted === undefined) return [];
  const what = view.hidesZooKeeper
    ? "nothing can fail over, because the stored ring seems to be an old one"
    : `master ${halted.address} has stopped its work, because ZooKeeper seems to have old data`;
  return [degraded(
    `${what}: ${halted.reply?.halted}`,
    "start all servers that can be started. Then kv admin accept-ring restores the newest state that they know",
  )];
}

/** Whether the server hangs: it did not refuse the connection, but does not answer. */
function hangs({ error }: ServerStatus): boolean {
  return error instanceof UnreachableError && error.absence === undefined;
}

/** The masters that do not answer, as a list. */
function silentMasters({ masters }: ClusterView): string {
  const silent = masters.filter(({ reply }) => reply === undefined);
  return silent.map((master) => `${master.address}${hangs(master) ? ", which hangs" : ""}`).join(", ");
}

/** Whether masters run, and none of them can become active for lack of the coordinator. */
function mastersLackCoordinator({ masters }: ClusterView): boolean {
  const replies = masters.flatMap(({ reply }) => reply ?? []);
  return replies.length > 0 && replies.every(({ coordinator }) => coordinator !== "connected");
}

/** Why no master is active, as a clause, and how to get one. Another master would not help while one is running. */
export function whyNoMaster(view: ClusterView): Cause {
  const [ofVoters] = machineProblems(view.servers);
  if (ofVoters !== undefined) return { what: "none is active", todo: ofVoters.todo };
  const [ofRing] = oldRing(view);
  if (ofRing !== undefined) return { what: "the master has stopped its work", todo: ofRing.todo };
  const { reachCoordinator, startMaster } = remediesFor(view);
  if (mastersLackCoordinator(view)) {
    const what = view.hidesZooKeeper ? "none is active" : "ZooKeeper does not answer to the masters";
    return { what, todo: reachCoordinator };
  }
  const waiting = view.masters.find(({ reply }) => reply?.coordinator === "connected");
  if (waiting === undefined || view.isMachines) return { what: "none is active", todo: startMaster };
  return {
    what: "none is active",
    todo: `wait a few seconds for master ${waiting.address} to take over. If this lasts, check its log`,
  };
}

/** The reason why no master is active, unless an earlier check has named it. */
export function noActiveMaster(view: ClusterView): Finding[] {
  if (view.hasActiveMaster) return [];
  const ofCoordinator = withoutCoordinator(view);
  const lacksCoordinator = ofCoordinator.length > 0 && mastersLackCoordinator(view);
  if (lacksCoordinator || [...machineProblems(view.servers), ...oldRing(view)].length > 0) {
    return ofCoordinator;
  }
  const silent = silentMasters(view);
  const what = `no active master answers${silent === "" ? "" : ` (${silent})`}. ` +
    "Until one does, failed servers are not replaced, and no server can join or leave";
  return [...ofCoordinator, degraded(what, whyNoMaster(view).todo)];
}

/**
 * Reports what weakens failover although a master is active: too few other masters, or servers without the coordinator.
 */
export function weakFailover(view: ClusterView): Finding[] {
  return view.hasActiveMaster ? [...missingMasters(view), ...withoutCoordinator(view)] : [];
}

function missingMasters(view: ClusterView): Finding[] {
  const { masters } = view;
  const answering = masters.filter(({ reply }) => reply !== undefined);
  const hanging = masters.some(hangs);
  if (answering.length * 2 > masters.length && !hanging) return [];
  const count = `${answering.length} of ${masters.length} masters`;
  return [degraded(
    `only ${count} ${answering.length === 1 ? "answers" : "answer"}, not ${silentMasters(view)}`,
    hanging ? "kill the process that hangs, and start it again" : "start them again",
  )];
}

/** The servers that have no session with the coordinator. */
function withoutCoordinator(view: ClusterView): Finding[] {
  // The machines know more about their own ensemble, and `machineProblems` has reported it.
  if (machineProblems(view.servers).length > 0) return [];
  const replies = view.servers.flatMap(({ address, reply }) =>
    reply === undefined ? [] : { ...reply, address }
  );
  // A machine's master and its node lose the coordinator together, so only the node is named.
  const without = replies.filter(({ role, coordinator }) =>
    coordinator !== "connected" && !(view.isMachines && role === "master")
  );
  if (without.length === 0) return [];
  const names = without.map(({ address }) => address).join(", ");
  const what = view.hidesZooKeeper
    ? `no majority of the voters is in touch with ${names}`
    : `ZooKeeper does not answer to ${names}. Until it does, failed servers are not replaced`;
  return [degraded(what, remediesFor(view).reachCoordinator)];
}
