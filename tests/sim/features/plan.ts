/** The profile "features": eviction, backups, an export, changes of users and pub/sub, beside the usual clients. */

import { DRAWN_PROFILES, drawProfile, type Plan } from "../plan.ts";
import type { SeededRandom } from "../world/random.ts";

/** Of the seeds of the profile "transactions", this share has the features too. */
const FEATURES_SHARE = 0.3;
/** Every run has one of these, because a restart shows what a feature has kept only in memory. */
const RESTARTS = ["all nodes without power", "node without power", "data node killed"];

/** The name by which `--profile` picks the seed. */
export function profileName(seed: SeededRandom): string {
  const profile = drawProfile(seed);
  return profile === "transactions" && seed.fork("has features").chance(FEATURES_SHARE)
    ? "features"
    : profile;
}

/** All that {@link profileName} can return. */
export const PROFILE_NAMES: readonly string[] = [...DRAWN_PROFILES, "features"];

/** The plan of any other profile stays as it is. */
export function withFeatures(plan: Plan, seed: SeededRandom): Plan {
  if (profileName(seed) !== "features") return plan;
  const random = seed.fork("feature plan");
  const { config, transactions } = plan;
  const faultEveryMs = new Map([...plan.faultEveryMs].map(([name, everyMs]) => [name, 3 * everyMs]));
  faultEveryMs.set(random.pick(RESTARTS), 10_000);
  // No client repeats a change of a user or of maxmemory, and a late copy would undo a later change.
  faultEveryMs.delete("calls repeated");
  return {
    ...plan,
    profile: "features",
    features: {
      prefix: `f${random.below(1000)}:`,
      policy: random.pick(["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"]),
    },
    faultEveryMs,
    finalPowerLoss: true,
    // The other clients must keep their data, and leave room within the limit.
    habits: new Set([...plan.habits].filter((habit) => habit !== "deadlines")),
    transactions: { ...transactions!, hasTtls: false, hasFilters: false, concurrency: 1, thinkMs: 150 },
    valueBytesMax: Math.min(300, plan.valueBytesMax),
    config: { ...config, pieceBytes: Math.max(256, config.pieceBytes) },
  };
}
