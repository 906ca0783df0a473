/** The ring's record of how far a cluster has turned TLS on, and the rules by which that advances. */

import { isBlank, type Ring } from "./ring.ts";
import { isTlsStage, type TlsMode, type TlsStage, type TlsUse } from "../tls/transition.ts";

/** A change of the stage. Undefined stands for a cluster that has not begun. */
export interface TlsChange {
  readonly from: TlsStage | undefined;
  readonly to: TlsStage | undefined;
}

/** Returns the ring's stage. One that only a later release knows counts as the strictest. */
export function tlsStageOf({ tls }: Pick<Ring, "tls">): TlsStage | undefined {
  return tls && (isTlsStage(tls.stage) ? tls.stage : "only");
}

/**
 * Tells a process in its transition what the ring says. A ring without a stage is that of a cluster without TLS.
 * A blank one says nothing, since a master writes it when the coordinator has lost its data.
 */
export function followTlsStage(certificates: TlsUse | undefined, ring: Ring): void {
  const stage = tlsStageOf(ring) ?? (isBlank(ring) ? undefined : "transition");
  if (stage !== undefined) certificates?.transition?.advanceTo(stage);
}

/**
 * Returns the stage that follows from the modes of all servers of the cluster, which may be the present one. A server
 * that does not answer has the mode undefined. Before `ending` is left, the secrets must be renewed.
 */
export function nextTlsStage(
  stage: TlsStage | undefined,
  modes: readonly (TlsMode | undefined)[],
): TlsStage | undefined {
  const areAll = (...allowed: TlsMode[]) =>
    modes.every((mode) => mode !== undefined && allowed.includes(mode));
  // The operator has called the transition off, or has restarted the whole cluster without TLS.
  if (areAll("off")) return undefined;
  if (stage === "ending") return areAll("clients", "only") ? "clients" : stage;
  if (stage === "clients" || stage === "only") return areAll("only") ? "only" : stage;
  // This server has seen the end in a ring that a recovery has since replaced.
  if (modes.includes("clients")) return "ending";
  if (areAll("only")) return stage === undefined ? "only" : "ending";
  return modes.includes("transition") ? "transition" : stage;
}

/**
 * Returns an old ring that an operator has accepted, with the transition closed if the master's own mode shows that it
 * is over. Until the master had polled all servers, one that starts with `tlsTransition` would admit plain callers.
 */
export function withoutReopening(ring: Ring, own: TlsMode): Ring {
  const stage = tlsStageOf(ring);
  const reopens = (stage ?? "transition") === "transition" && (own === "clients" || own === "only");
  return reopens ? atStage(ring, nextTlsStage(stage, [own])) : ring;
}

/** Returns the ring at another stage, or a message if the change is refused. */
export function withTlsStage(ring: Ring, { from, to }: TlsChange): Ring | string {
  const present = tlsStageOf(ring);
  if (present === to) return ring;
  if (present !== from) return "the stage of TLS has just changed: try again";
  return atStage(ring, to);
}

function atStage(ring: Ring, stage: TlsStage | undefined): Ring {
  return { ...ring, tls: stage && { stage, ...stage === "ending" && { endId: ring.nonce } } };
}
