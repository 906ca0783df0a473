/** What a batch needs of its slot. */

import type { KeyAccess } from "../access.ts";
import type { StagingHolders } from "../staged/holders.ts";
import type { SlotParts } from "../slot.ts";
import type { Waiters } from "../waiters.ts";

/** The parts of a slot that batches use, beside those that all its waiters do. */
export interface BatchParts extends SlotParts {
  readonly access: KeyAccess;
  readonly waiters: Waiters;
  readonly stagingHolders: StagingHolders;
}
