/** Mutants by which overload costs throughput, or by which its remedies drop what they must not. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const IN_VAIN = "the server works only for clients that have timed out";
const LOSES = "a script that pipes commands into a socket loses them";

export const OVERLOAD_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test: "tests/unit/frontend/overload_test.ts" }, [
    [
      "overload: connections share no window",
      "frontend/in_flight.ts",
      "this.#window.hasRoom(this.count, this.#reported)",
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
      "frontend/backlog.ts",
      "backloggedClients(nowMs) > 0",
      "backloggedClients(nowMs) >= 0",
      LOSES,
    ],
    [
      "overload: a half-closed connection is dropped",
      "frontend/backlog.ts",
      "this.#isReset && this.exists",
      "this.exists",
      LOSES,
    ],
    [
      "overload: pipelines hold the event loop",
      "platform/run_queue.ts",
      "if (nowMs < this.#untilMs) return true;",
      "if (nowMs < this.#untilMs + 5000) return true;",
      "a busy node misses its heartbeats, and takes itself for hung",
    ],
    [
      "overload: a closed connection outwaits the run queue",
      "platform/run_queue.ts",
      "client.beforeTurn?.();",
      "",
      "an old write lands on newer data",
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
