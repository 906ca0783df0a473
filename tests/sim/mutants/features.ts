/** Bugs that the seeds of the profile "features" must find, at least one for each of its loads, and rarer ones. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const BY_SEEDS = mutantsOf("core", { profile: "features" }, [
  [
    "features: a lock gets no mark",
    "replication/appender.ts",
    'if (effect !== "delete" && !request.isLock) return undefined;',
    'if (effect !== "delete") return undefined;',
    "it is evicted",
  ],
  [
    "features: every token is a lock",
    "node/native/operate_stream.ts",
    "isLock === true && kind",
    "kind",
    "it is never evicted",
  ],
  [
    "features: eviction keeps a reserve",
    "node/eviction/eviction.ts",
    "quotaOf(this.#setting.bytes,",
    "quotaOf(0.9 * this.#setting.bytes,",
    "keys go below the limit",
  ],
  [
    "features: a backup loses the changes before its cut",
    "client/snapshot/mirror.ts",
    "this.#apply(slot, news, lsn);",
    "",
    "it has a part of a transfer",
  ],
  [
    "features: an export keeps evicted keys",
    "bulk/outbound/round.ts",
    "this.#set(slot, space, key, undefined, hasExpired);",
    "if (!hasExpired) this.#set(slot, space, key, undefined, hasExpired);",
    "the target has keys that the cluster lacks",
  ],
  [
    "features: a front end forgets no user",
    "frontend/acl/trusted_accounts.ts",
    "[...state.users ?? [], ",
    "[...this.#users.values(), ...state.users ?? [], ",
    "a deleted user logs in",
  ],
  [
    "features: a feed is not resumed",
    "router/pubsub/feeds.ts",
    "feed.source === upstream && feed.place.epoch === place.epoch",
    "true",
    "a subscriber misses messages at a failover",
  ],
]);

const STAGED = mutantsOf("core", { test: "tests/unit/router/feeds_test.ts" }, [
  [
    "features: a feed takes the reply to an earlier request",
    "router/pubsub/feeds.ts",
    "feed.resuming !== request",
    "feed.resuming?.upstream !== upstream",
    "a subscriber gets messages twice at a failover",
  ],
]);

export const FEATURE_MUTANTS: readonly Mutant[] = [...BY_SEEDS, ...STAGED];
