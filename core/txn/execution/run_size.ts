/** How much an ordinary run may change and reply. Beyond that a unit is large, or is refused. */

import { OVERFLOW_BYTES_MAX, overflowBytes } from "./overflow.ts";
import type { Overlay } from "./overlay.ts";
import type { SlotParts } from "../slot.ts";

/** What one record may hold, with the reply. So a record fits into a replication batch, and into an exchange. */
export const RECORD_BYTES_MAX = 3 << 20;
export const RECORD_ROWS_MAX = 16_384;
/** What a run's rows may take before its end. */
const OVERLAY_BYTES_MAX = OVERFLOW_BYTES_MAX + RECORD_BYTES_MAX;

/** Whether a run has outgrown all that a record could take, so that it need not go on. */
export function isHopeless({ size, bytes }: Overlay, publishedBytes: number): boolean {
  return size > RECORD_ROWS_MAX || bytes > OVERLAY_BYTES_MAX || publishedBytes > RECORD_BYTES_MAX;
}

/**
 * The limit of a record that a run exceeds, if any.
 *
 * @param replyBytes of the replies that the record must hold
 */
export function recordOverflow(
  parts: SlotParts,
  overlay: Overlay,
  publishedBytes: number,
  replyBytes: number,
): string | undefined {
  if (overlay.size > RECORD_ROWS_MAX) {
    return `the command changes more than ${RECORD_ROWS_MAX} rows (keys and pages)`;
  }
  const excess = overlay.bytes + publishedBytes + replyBytes - RECORD_BYTES_MAX;
  if (excess <= 0 || excess <= overflowBytes(parts, overlay, replyBytes)) return undefined;
  return `the command's changes and reply exceed the limit of ${RECORD_BYTES_MAX} bytes`;
}
