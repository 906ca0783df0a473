/** Mutants that run a command after its client has given up, or that drop the command of a client that has not. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const staged = "tests/unit/frontend/abandoned_test.ts";
const simulated = "tests/unit/tests/hangs_test.ts";
const LANDS = "an old write lands on newer data";

export const ABANDONED_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: simulated }, [
    [
      "abandoned: a front end does not notice its hangs",
      "frontend/flow/hang_guard.ts",
      'if (this.placement === "standalone") return;',
      "return;",
      LANDS,
    ],
    [
      "abandoned: a node keeps its connections after a hang",
      "frontend/flow/hang_guard.ts",
      'if (this.placement === "node") {',
      "if (false) {",
      "a client that has left its connection open has gone on at the new primary",
    ],
    [
      "abandoned: a suspension goes unnoticed",
      "overload/hang_watch.ts",
      "if (silentMs >= HANG_MS) this.#woke(0, silentMs);",
      "",
      LANDS,
    ],
    [
      "abandoned: writes that wait for an owner outlive their connection",
      "router/lane_queue.ts",
      "else unit.finish(abandoned());",
      "",
      LANDS,
    ],
  ]),
  ...mutantsOf("core", { test: staged }, [
    [
      "abandoned: a paused write outlives its connection",
      "frontend/connection.ts",
      'if (isPaused && this.isEnded) this.#state = "quitting";',
      "",
      "each resend of a client runs when the pause ends",
    ],
    [
      "abandoned: a closed lane keeps its writes",
      "router/router.ts",
      "if (unit === this.#blocker?.attempt) continue;",
      "if (unit.writes || unit === this.#blocker?.attempt) continue;",
      "a node that was cut off sends the writes of the connections that it has closed",
    ],
    [
      "abandoned: a command that was being prepared is handed over",
      "frontend/connection.ts",
      "return done(abandoned());",
      "",
      "a FLUSHALL runs when the outage ends",
    ],
    [
      "abandoned: queued units are sent right after a hang",
      "router/dispatcher.ts",
      "if (lane.listener?.mustWait?.(round.nowMs)) return;",
      "",
      LANDS,
    ],
    [
      "abandoned: a late batch runs",
      "node/redis/router_connection.ts",
      "> request.deadlineMs) throw LATE;",
      "> Infinity) throw LATE;",
      LANDS,
    ],
    [
      "abandoned: a retransmitted command runs at once",
      "frontend/flow/presence.ts",
      "if (isSuspect) this.#check();",
      "",
      LANDS,
    ],
    [
      "abandoned: a replaced primary keeps its connections after a short hang",
      "frontend/flow/hang_guard.ts",
      "return !primary.isSelf;",
      "return false;",
      LANDS,
    ],
    [
      "abandoned: a shard's owner judges by its ring from before the hang",
      "frontend/flow/hang_guard.ts",
      "const { newestRingVersion = 0 } = topology;",
      "const newestRingVersion = 0;",
      LANDS,
    ],
    [
      "abandoned: a second hang erases the role from before the first",
      "frontend/flow/hang_guard.ts",
      " && this.#pendingVerdicts === 0",
      "",
      LANDS,
    ],
    [
      "abandoned: a lookup erases the role before the hang is noticed",
      "frontend/flow/hang_guard.ts",
      "this.readClocks();",
      "",
      LANDS,
    ],
    [
      "abandoned: a primary that is slow to serve counts as replaced",
      "frontend/flow/hang_guard.ts",
      "if (isCutOff) break;",
      "break;",
      "a busy node closes its waiting clients",
    ],
    [
      "abandoned: a connection waits for all that arrive behind it",
      "overload/hang_watch.ts",
      "dueRound <= round)",
      "dueRound <= round && round >= this.#catchUpRound)",
      "held clients reconnect, and so prolong the hold",
    ],
    [
      "abandoned: every close drops the commands before it",
      "frontend/flow/presence.ts",
      "if (this.dependsOnEnd) this.link.abandon();",
      "this.link.abandon();",
      "a script that pipes commands into a socket loses them",
    ],
    [
      "abandoned: a short stall counts as a hang",
      "overload/hang_watch.ts",
      "export const HANG_MS = 1000;",
      "export const HANG_MS = 500;",
      "a busy machine drops the commands of healthy clients",
    ],
    [
      "outage: the first try of a blocking command times out",
      "router/blocking/blocking.ts",
      ': "unless-behind-failure";',
      ': "limited";',
      "a worker loses its connection in every outage",
    ],
    [
      "outage: a blocking command gets an error",
      "frontend/runner.ts",
      "if (!flight.mayBlock || !this.#closesInsteadOf(text)) return",
      "if (true) return",
      "a worker stops for good",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/placeholders_test.ts" }, [
    [
      "placeholder: a write that keeps its place is dropped all the same",
      "frontend/flow/presence.ts",
      'if (place === "kept" && stall.cause !== "outage") return false;',
      "",
      "a long MULTI loses the writes of clients that close behind it",
    ],
    [
      "placeholder: it pins nothing",
      "txn/placeholder.ts",
      "pins.add(this, key, owner.slot);",
      "",
      LANDS,
    ],
    [
      "placeholder: a write passes it in the batch of an older one",
      "txn/pins.ts",
      "(pinner.placeholderAge ?? Infinity) < age",
      "false",
      LANDS,
    ],
    [
      "placeholder: it outlasts its front end",
      "txn/placeholder.ts",
      "this.#leaseLeftMs -= RECALL_MS;",
      "",
      "a proxy that hangs keeps keys from everybody",
    ],
  ]),
  ...mutantsOf("core/rpc", { test: "tests/unit/rpc/hang_gate_test.ts" }, [
    [
      "abandoned: a cancelled call runs after a hang",
      "hang_gate.ts",
      "isStale || call.timeLeftMs() <= 0",
      "isStale",
      "a server that wakes forwards an old Put to the new owner",
    ],
    [
      "abandoned: old requests run after a long hang",
      "hang_gate.ts",
      "release(certainMs >= LONG_HANG_MS)",
      "release(false)",
      LANDS,
    ],
    [
      "abandoned: operations that wait within a stream start after a hang",
      "hang_gate.ts",
      "return held !== undefined || isOver;",
      "return false;",
      LANDS,
    ],
  ]),
];
