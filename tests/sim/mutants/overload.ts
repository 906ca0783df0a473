/** Mutants by which overload costs throughput, or by which its remedies drop what they must not. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const IN_VAIN = "the server works only for clients that have timed out";
const LOSES = "a script that pipes commands into a socket loses them";
const REPLACED = "a busy primary is replaced";

export const OVERLOAD_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/frontend/wait_reason_test.ts" }, [
    [
      "overload: a client that does not read has a backlog",
      "frontend/connection.ts",
      'return readsSlowly ? "reader" : "room";',
      'return "room";',
      LOSES,
    ],
    [
      "overload: the reason of a wait outlives it",
      "frontend/connection.ts",
      '"pause" && !this.isAdvancing',
      '"pause"',
      "INFO counts a running client as blocked",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/frontend/overload_test.ts" }, [
    [
      "overload: connections share no window",
      "frontend/flow/in_flight.ts",
      "this.#window.hasRoom(this.count, this.#reported)",
      "true",
      IN_VAIN,
    ],
    [
      "overload: commands at a slot that is down fill the window",
      "frontend/flow/in_flight.ts",
      "isStuck && count > 0",
      "false",
      LOSES,
    ],
    [
      "overload: commands in a slow cluster pass for stuck",
      "frontend/flow/stuck_watch.ts",
      "completions > this.#completions",
      "true",
      IN_VAIN,
    ],
    [
      "overload: a reset connection keeps its backlog",
      "frontend/connection.ts",
      "this.#backlog.reset();",
      "",
      IN_VAIN,
    ],
    [
      "overload: a reset drops the backlog although nobody waits",
      "frontend/flow/backlog.ts",
      "backloggedClients(nowMs) > 0",
      "backloggedClients(nowMs) >= 0",
      LOSES,
    ],
    [
      "overload: a half-closed connection is dropped",
      "frontend/flow/backlog.ts",
      "this.#isReset && this.#isOverdue",
      "this.#isOverdue",
      LOSES,
    ],
    [
      "overload: a client that has timed out keeps its share",
      "frontend/flow/in_flight.ts",
      "this.#isProbing || ",
      "",
      IN_VAIN,
    ],
    [
      "overload: a failed reply erases the backlog's age",
      "frontend/connection.ts",
      " && this.stream.unsentBytes > 0",
      "",
      IN_VAIN,
    ],
    [
      "overload: idle time widens the window",
      "frontend/flow/window.ts",
      "this.#isFilled && this.#wasFilled",
      "true",
      IN_VAIN,
    ],
    [
      "overload: gathered pipelines widen the window",
      "frontend/lane_events.ts",
      "this.session.server.window.borrowed(keys);",
      "",
      "they contend for keys, and half the throughput is lost",
    ],
    [
      "overload: pipelines hold the event loop",
      "overload/run_queue.ts",
      "if (nowMs < this.#untilMs) return true;",
      "if (nowMs < this.#untilMs + 5000) return true;",
      "a busy node misses its heartbeats, and takes itself for hung",
    ],
    [
      "overload: a closed connection outwaits the run queue",
      "overload/run_queue.ts",
      "client.beforeTurn?.();",
      "",
      "an old write lands on newer data",
    ],
    [
      "overload: a stall drops a client that takes replies",
      "frontend/flow/presence.ts",
      "hasStalled && !this.#stillWaits",
      "hasStalled",
      LOSES,
    ],
    [
      "overload: a burst of connections is not timed",
      "frontend/connection.ts",
      "this.#runQueue.connected();",
      "",
      REPLACED,
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/rpc/sockets_test.ts" }, [
    [
      "overload: a reset passes for a half-close",
      "rpc/sockets.ts",
      " && isConnected(this.socket)",
      "",
      "an old write lands on newer data",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/rpc/call_intake_test.ts" }, [
    [
      "overload: cancelled gRPC calls are parsed",
      "rpc/call_intake.ts",
      "inlet.calls.hasCancelledCall || ",
      "",
      IN_VAIN,
    ],
    [
      "overload: gRPC calls outwait the hang gate",
      "rpc/call_intake.ts",
      "this.#suspect(each, hang)",
      "[each, hang]",
      "an old write lands on newer data",
    ],
    [
      "overload: all waiting gRPC calls start after a short hang",
      "rpc/call_intake.ts",
      "this.#suspects.set(inlet, heldSinceMs);",
      "inlet.calls.release(Infinity);",
      "each hang causes a longer one, until the node is replaced",
    ],
  ]),
  ...mutantsOf("core", { test: "tests/unit/replication/keepalive_test.ts" }, [
    [
      "overload: a busy owner sends no keepalive",
      "replication/link.ts",
      "this.#send({ isBusy: true });",
      "",
      REPLACED,
    ],
  ]),
  ...mutantsOf("core/client", { test: "tests/unit/client/overload_test.ts" }, [
    [
      "overload: the client sends its oldest operations first",
      "connection.ts",
      "if (timely <= 0) return;",
      "return;",
      IN_VAIN,
    ],
    [
      "overload: the client's window does not shrink",
      "send_window.ts",
      "Math.min(this.size, fitting)",
      "this.size",
      IN_VAIN,
    ],
  ]),
];
