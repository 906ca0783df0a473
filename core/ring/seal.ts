/**
 * The seal, under which all owners refuse the writes of clients. A final mark of the archive and a final export each
 * need it, and it lasts until both have ended.
 */

import type { Ring } from "./ring.ts";
import { KvError, READ_ONLY } from "../platform/errors.ts";
import type { FinalExportRequest } from "../../proto/gen/kv/v1/admin.ts";

const EXPORTER = /^[\w-]{1,64}$/;
const TARGET = /^[!-~]{1,300}$/;
const CALLED_OFF = "kv admin unseal has called off the move";

export type Sealing = Pick<Ring, "archiving" | "finalExport">;

/**
 * If the cluster refuses clients' writes for a final export or a final archive mark, returns the number that identifies
 * this read-only period, and otherwise undefined. The number stays the same for as long as no write has been possible.
 */
export function sealOf({ archiving, finalExport }: Sealing): number | undefined {
  return archiving?.seal ?? finalExport?.seal;
}

/** The error for a write that the seal refuses. Redis clients get it as `READONLY`. */
export function sealedError({ finalExport }: Sealing): KvError {
  const cause = finalExport === undefined
    ? "The archive has a final mark, until kv archive reopen"
    : `The cluster is sealed for its move to ${finalExport.target}, until kv admin unseal`;
  return new KvError("refused", `${READ_ONLY} ${cause}`, { reason: "read-only" });
}

/**
 * The message that refuses `kv export --final` while an earlier one has sealed the cluster. That export may have
 * finished, so that its target is in use.
 */
export function alreadySealed(target: string): string {
  return `the cluster is already sealed for a move to ${target}. To call that move off, run kv admin unseal`;
}

/**
 * Returns the ring after one step of a final export, or a message if the step is refused. A repeated request changes
 * nothing.
 */
export function withFinalExport(
  ring: Ring,
  { step, exporter, target }: FinalExportRequest,
): Ring | string {
  const { finalExport } = ring;
  const isOwn = finalExport?.exporter === exporter;
  switch (step) {
    case "begin":
      if (finalExport !== undefined) return isOwn ? ring : alreadySealed(finalExport.target);
      if (!EXPORTER.test(exporter) || !TARGET.test(target)) return "the exporter or the target is not valid";
      return { ...ring, finalExport: { exporter, target, isUnfinished: true } };
    case "seal":
      if (finalExport === undefined || !isOwn) return CALLED_OFF;
      if (finalExport.seal !== undefined) return ring;
      return { ...ring, finalExport: { ...finalExport, seal: sealOf(ring) ?? ring.version } };
    case "finish":
      if (!isOwn || finalExport.seal === undefined) return CALLED_OFF;
      if (!finalExport.isUnfinished) return ring;
      return { ...ring, finalExport: { exporter, target: finalExport.target, seal: finalExport.seal } };
    case "undo":
      return isOwn ? { ...ring, finalExport: undefined } : ring;
    default:
      return "a final export has no such step";
  }
}
