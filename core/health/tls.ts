/** The note on a cluster that is turning TLS on, with the operator's next step. */

import type { ClusterView } from "./cluster_view.ts";
import { lacksTls } from "./logins.ts";
import type { ServerStatus } from "../client/api.ts";
import type { TlsMode } from "../tls/transition.ts";
import { tlsStageOf } from "../ring/tls.ts";

export function tlsNotes(view: ClusterView): string[] {
  const stage = tlsStageOf(view.ring);
  const { pods } = view;
  if (stage === "ending") {
    return [
      "The transition to TLS is ending: the servers close their plain connections, and renew their secrets. All of them must be running for that.",
    ];
  }
  if (stage === "clients") {
    const open = serversIn(view, "clients");
    if (open === "") return [];
    const close = pods === undefined
      ? `restart ${open} without --tls-transition`
      : `run ${pods.helm("tlsTransition=false")}`;
    return [
      `The servers require TLS, but Redis clients may still connect without it. Once all of them use TLS, ${close}.`,
    ];
  }
  if (stage === "only" || (stage === undefined && serversIn(view, "transition") === "")) return [];
  const what = "The cluster is in its transition to TLS, and still accepts connections without it.";
  const without = serversIn(view, "off");
  if (without !== "") {
    const way = pods === undefined
      ? `Restart ${without} with --tls and --tls-transition yes`
      : `Wait for the rollout to reach ${without}`;
    return [`${what} ${way}.`];
  }
  const command = "kv admin require-tls";
  const end = pods === undefined ? command : pods.kubectl(`exec ${pods.running} -- ${command}`);
  return [`${what} Once all servers and all of kv's own clients have TLS, run ${end}.`];
}

/** Lists the servers in this mode. A machine goes by its node. */
function serversIn({ servers, isMachines }: ClusterView, mode: TlsMode): string {
  const modeOf = ({ reply, error }: ServerStatus) =>
    reply?.tls ?? (reply !== undefined || lacksTls(error) ? "off" : undefined);
  const isListed = ({ node, standby, reply }: ServerStatus) =>
    !isMachines || node !== undefined || standby || reply?.node !== undefined;
  return servers.filter((server) => modeOf(server) === mode && isListed(server)).map(({ address }) => address)
    .toSorted().join(" and ");
}
