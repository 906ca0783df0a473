/** How much an ordinary run may change and reply. Beyond that a unit is large, or is refused. */

import { OVERFLOW_BYTES_MAX, overflowBytes } from "./overflow.ts";
import type { Overlay } from "./overlay.ts";
import type { SlotParts } from "../slot.ts";

/**
 * The most bytes that one record may hold, including the reply. It lets a record fit into a replication batch, and into
 * an exchange.
 */
export const RECORD_BYTES_MAX = 3 << 20;
export const RECORD_ROWS_MAX = 16_384;
/** The most bytes of an overlay that a record and its overflow records could take. */
export const OVERLAY_BYTES_MAX = OVERFLOW_BYTES_MAX + RECORD_BYTES_MAX;

/** Whether a run has outgrown all that a record could take, so that it can only be staged. */
export function isHopeless({ size, bytes }: Overlay, publishedBytes: number): boolean {
  return size > RECORD_ROWS_MAX || bytes > OVERLAY_BYTES_MAX || publishedBytes > RECORD_BYTES_MAX;
}

/**
 * Returns a message that names the limit of a record which the run exceeds, or undefined if the run fits.
 *
 * @param replyBytes the size of the replies that the record must hold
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
  if (excess <= 0) return undefined;
  // A hopeless run may have been stopped before it wrote its key's row. Then all its new pages look like scratch pages.
  const fits = !isHopeless(overlay, publishedBytes) &&
    excess <= overflowBytes(parts, overlay, replyBytes) + overlay.scratch().bytes;
  if (fits) return undefined;
  return `the command's changes and reply exceed the limit of ${RECORD_BYTES_MAX} bytes`;
}
