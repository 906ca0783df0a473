/** The two layouts of a cluster, which must give the same results. */

import { defaultConfig } from "../core/platform/config.ts";
import { SINGLE_SLOT } from "../core/platform/limits.ts";

export const LAYOUTS = ["sharded", "single-slot"] as const;
export type Layout = typeof LAYOUTS[number];

export const MSN_OF: Readonly<Record<Layout, number>> = {
  "sharded": defaultConfig().msn,
  "single-slot": SINGLE_SLOT,
};

/** The nodes of a small cluster that survives the death of any one. */
export const NODES_OF: Readonly<Record<Layout, { readonly data: number; readonly standbys: number }>> = {
  "sharded": { data: 3, standbys: 2 },
  "single-slot": { data: 1, standbys: 2 },
};
