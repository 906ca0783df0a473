/** Mutants of a front end's router, and of the waits that it keeps at the owners. */

import { type Mutant, mutantsOf } from "./mutant.ts";
import { TRACKING_MUTANTS } from "./tracking.ts";

const STORY_MUTANTS = mutantsOf("core", {
  test: "tests/unit/router/stories_test.ts",
}, [
  [
    "a blocked client has two tries in flight",
    "router/blocking/blocking.ts",
    "attempt === undefined && isDue",
    "isDue",
    "it pops two elements",
  ],
  [
    "an element is popped for a client that has gone",
    "router/blocking/blocking.ts",
    "if (blocker.done === undefined) this.#pushBacks.add(blocker.content, completion.replies[0]!);",
    "",
    "the element is lost",
  ],
  [
    "a wait is lost with a delegation",
    "node/redis/service.ts",
    "this.#waits.committed(",
    'if (record.clientId !== "") this.#waits.committed(',
    "a push at a holder wakes nobody",
  ],
  [
    "a wait misses the changes before its arrival",
    "node/redis/key_waits.ts",
    "if (changedLsn > position)",
    "if (changedLsn < 0)",
    "a client stays blocked on a key that has elements",
  ],
  [
    "a wait is not sent again after a failure",
    "router/blocking/key_wait.ts",
    "if (!isTransient(response)) return this.#fire(response);",
    "if (!isTransient(response)) return this.#fire(response);\n      else return;",
    "a client stays blocked after a failover",
  ],
  [
    "a push overtakes an HSET",
    "router/pending_unit.ts",
    "multi || !first?.onlyStores",
    "multi",
    "a worker gets a job that has no data yet",
  ],
  [
    "a command overtakes an earlier one on its key",
    "router/order.ts",
    "place = join(place, this.#byKey.get(key));",
    ";",
    "a read sees a later write of its connection",
  ],
  [
    "a read overtakes a write of several keys",
    "router/order.ts",
    "if (unit.isWide) this.#wideWrites = join(this.#wideWrites, place);",
    "",
    "a connection does not see what its script has written",
  ],
  [
    "a write batch is sent again instead of an inquiry",
    "router/writer.ts",
    "return mayHaveRun ? this.#inquire() : this.#settle(response);",
    "return this.#settle(response);",
    "a failover pops twice",
  ],
]);

const ORDER_MUTANTS = mutantsOf("core", { test: "tests/unit/router/order_test.ts" }, [
  [
    "a pipeline goes on during an inquiry",
    "router/dispatcher.ts",
    'lane.units.filter(({ state }) => state !== "over");',
    'lane.units.filter(({ state }) => state === "queued");',
    "a failover keeps only the later write",
  ],
  [
    "a pipeline goes on behind a timeout",
    "router/lane_queue.ts",
    "else unit.finish(behindFailure());",
    "",
    "the version is written without its data",
  ],
  [
    "a pipeline's unparsed rest goes on behind a timeout",
    "frontend/requests.ts",
    "this.#failedBytes = this.receivedBytes;",
    "",
    "a long pipeline has a hole",
  ],
  [
    "a pipeline that is gathered is redirected",
    "router/pending_unit.ts",
    "this.stay || this.gatheredAt !== undefined",
    "this.stay",
    "its commands share no commit",
  ],
]);

const CHECKED_MUTANTS = mutantsOf("core", { profile: "transactions" }, [
  [
    "a pipeline keeps only the order of each key",
    "router/router.ts",
    "this.order = order;",
    'this.order = "keys";',
    "a reader sees the second write without the first",
  ],
]);

const QUEUE_MUTANTS = mutantsOf("core", { test: "tests/unit/router/many_queues_test.ts" }, [
  [
    "a pop of many keys times out unconfirmed",
    "router/blocking/blocking.ts",
    "isUntried && blocker.done !== undefined",
    "false",
    "it returns nil although a key has an element",
  ],
  [
    "a pop of many keys is confirmed by a changed key",
    "router/blocking/untried.ts",
    "if (isAbsent) absent.push(list);",
    "absent.push(list);",
    "it returns nil although a key has an element",
  ],
  [
    "a waitlist keeps the positions of a lost log",
    "router/blocking/waitlists.ts",
    "list.forget();",
    "void list;",
    "workers miss the jobs that a forced owner has",
  ],
]);

const STOP_MUTANTS = mutantsOf("core", { test: "tests/unit/frontend/stop_test.ts" }, [
  [
    "a stop does not wait for a pop in flight",
    "frontend/front_end.ts",
    "this.accounts.isWriting() ||",
    "",
    "the element is lost",
  ],
]);

const SUBSCRIPTION_MUTANTS = mutantsOf("core", {
  test: "tests/unit/router/subscriptions_test.ts",
  filter: "its own timeout",
}, [
  [
    "the timer of subscriptions is not set again",
    "router/pubsub/subscriptions.ts",
    "oldest && this.clock.after(oldest.untilMs - nowMs, this.#timeOut)",
    "undefined",
    "a SUBSCRIBE never gets a reply",
  ],
]);

const SILENCE_MUTANTS = mutantsOf("core", { test: "tests/unit/router/silence_test.ts" }, [
  [
    "one missed ping ends a stream with long work",
    "router/upstream.ts",
    "pending.hasProgressed = true;",
    "",
    "a long script begins again whenever its owner stalls",
  ],
  [
    "no number of missed pings ends a stream with long work",
    "client/node_stream.ts",
    "this.#missedPings + 1",
    "1",
    "commands go to a dead connection",
  ],
]);

export const ROUTER_MUTANTS: readonly Mutant[] = [
  ...TRACKING_MUTANTS,
  ...STORY_MUTANTS,
  ...ORDER_MUTANTS,
  ...CHECKED_MUTANTS,
  ...QUEUE_MUTANTS,
  ...STOP_MUTANTS,
  ...SUBSCRIPTION_MUTANTS,
  ...SILENCE_MUTANTS,
];
