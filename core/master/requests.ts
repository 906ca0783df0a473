/** The changes to the ring that nodes and operators may request, and the rule that decides each. */

import { withLoginChange } from "../acl/login_change.ts";
import { withHigherVersions } from "./operator.ts";
import { applyProposals, type Judged } from "./proposals.ts";
import { type Circumstances, withDrained, withDrainUndone, withOnly } from "./removal.ts";
import { canHave } from "./view.ts";
import { KvError } from "../platform/errors.ts";
import { rebalanced } from "../ring/placement.ts";
import { withPrimary } from "../ring/primary.ts";
import { whyNoRoomForUsers } from "../ring/room.ts";
import type { NodeRef, Ring } from "../ring/ring.ts";
import type {
  ChangeUserRequest,
  FinalExportRequest,
  ForceOwnerRequest,
  SetFollowingRequest,
  SetLoaderRequest,
  SetMaxmemoryRequest,
} from "../../proto/gen/kv/v1/admin.ts";
import type { ProposeRequest, RefusedProposal } from "../../proto/gen/kv/v1/cluster.ts";
import { type ArchivingChange, withArchiving } from "../ring/archiving.ts";
import { withFollowing } from "../ring/following.ts";
import { withFinalExport } from "../ring/seal.ts";
import { withLoader } from "../ring/loading.ts";
import { withoutPastUsers } from "../ring/login_history.ts";
import { withMaxmemoryAt } from "../ring/maxmemory.ts";
import { withKeyspaceEvents } from "../ring/keyspace_events.ts";
import { type TlsChange, withTlsStage } from "../ring/tls.ts";

/** A change to the ring that a node or an operator requests. */
export type RingRequest =
  /**
   * The changes of in-sync sets or owners that a slot owner asks for. The master appends those that it refuses to
   * `refused`.
   */
  | { readonly kind: "propose"; readonly request: ProposeRequest; readonly refused: RefusedProposal[] }
  | { readonly kind: "drain" | "undo-drain" | "primary" | "keep-only"; readonly ref: NodeRef }
  /** Evens out the nodes' shares of the slots, or with `undo` returns to the nearest-label rule. */
  | { readonly kind: "rebalance"; readonly undo: boolean }
  | { readonly kind: "user"; readonly request: ChangeUserRequest }
  | { readonly kind: "following"; readonly request: SetFollowingRequest }
  | { readonly kind: "loader"; readonly request: SetLoaderRequest }
  | { readonly kind: "final-export"; readonly request: FinalExportRequest }
  | { readonly kind: "archiving"; readonly change: ArchivingChange }
  | { readonly kind: "tls"; readonly change: TlsChange }
  | { readonly kind: "events"; readonly classes: string }
  | { readonly kind: "maxmemory"; readonly request: SetMaxmemoryRequest }
  | { readonly kind: "raise"; readonly above: number }
  | { readonly kind: "force"; readonly request: ForceOwnerRequest }
  /** A request that changes nothing. Its reply proves that the ring is the latest. */
  | { readonly kind: "confirm" }
  | { readonly kind: "accept"; readonly from: NodeRef | undefined };

/**
 * Applies a node's or an operator's request to the ring. Returns the new ring, the reason as a string if the request is
 * refused, or another error. Requests to force an owner are decided elsewhere.
 */
export function changedBy(
  request: RingRequest,
  judged: Judged & Circumstances,
  nowMs: number,
): Ring | string | KvError {
  const { ring } = judged;
  switch (request.kind) {
    case "propose":
      return applyProposals(judged, request.request, request.refused);
    case "drain":
      return withDrained(judged, request.ref);
    case "undo-drain":
      return withDrainUndone(judged, request.ref);
    case "keep-only":
      return withOnly(judged, request.ref);
    case "primary":
      if (!canHave(judged.answers, request.ref, 0)) {
        return "that node does not answer, or cannot write: see kv status";
      }
      return withPrimary(ring, request.ref, judged.policy !== undefined);
    case "rebalance":
      return rebalanced(ring, request.undo);
    case "following":
      return withFollowing(ring, request.request);
    case "loader":
      return withLoader(ring, request.request);
    case "final-export":
      return withFinalExport(ring, request.request);
    case "archiving":
      return withArchiving(ring, request.change);
    case "tls":
      return withTlsStage(ring, request.change);
    case "events":
      return withKeyspaceEvents(ring, request.classes);
    case "maxmemory":
      return withMaxmemoryAt(ring, request.request, nowMs);
    case "raise":
      return withHigherVersions(ring, request.above);
    case "user":
      return withUser(ring, request.request, nowMs);
    case "accept":
      return "the coordinator's ring is the one that the nodes know: there is nothing to accept";
    default:
      return ring;
  }
}

function withUser(ring: Ring, request: ChangeUserRequest, nowMs: number): Ring | string | KvError {
  const changed = withLoginChange(ring, request, nowMs);
  if (typeof changed === "string" || changed instanceof KvError) return changed;
  if (whyNoRoomForUsers(ring, changed) === undefined) return changed;
  const lean = withoutPastUsers(changed);
  return whyNoRoomForUsers(ring, lean) ?? lean;
}
