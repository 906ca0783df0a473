/** Mutants of what keeps a connection from harming its server, and of the diagnosis of a wrong port. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const ENDS = "a caller without a login ends the process";
const FILLS = "a caller without a login fills the memory";
const HIDES = "a bug of kv is hidden, and the process goes on with its state";
const MISLEADS = "a command at the wrong port gives wrong advice";

const OF_TLS = mutantsOf("core/rpc", { test: "tests/unit/rpc/tls_input_test.ts" }, [
  [
    "connections: a handshake gets several buffered chunks",
    "tls_input.ts",
    "if (socket.readableLength > 0) socket.unshift(socket.read(socket.readableLength));",
    "",
    ENDS,
  ],
  ["connections: a paused TLS socket reads on", "tls_input.ts", "this.#input.hold();", "", FILLS],
  [
    "connections: a paused TLS socket stays paused",
    "tls_input.ts",
    "this.#input.release();",
    "",
    "a client hangs",
  ],
  [
    "connections: input after close_notify is kept",
    "tls_input.ts",
    "this.#fruitlessBytes > FRUITLESS_BYTES_MAX",
    "false",
    FILLS,
  ],
  [
    "connections: a TLS error closes nothing",
    "tls_input.ts",
    "() => secure.destroy()",
    "() => {}",
    "a client hangs",
  ],
]);

const OF_HTTP2 = mutantsOf("core/rpc", { test: "tests/unit/rpc/http2_input_test.ts" }, [
  [
    "connections: the client's server name makes a URL",
    "http2_server.ts",
    '"servername" in socket',
    "false",
    ENDS,
  ],
  ["connections: every TLS client has a session", "http2_server.ts", "session !== undefined", "true", ENDS],
  [
    "connections: unread replies to pings pile up",
    "http2_server.ts",
    "socket.writableLength >= UNSENT_BYTES_MAX",
    "false",
    FILLS,
  ],
  ["connections: rejected headers pile up", "session_guard.ts", "this.#unannounced > 1", "false", FILLS],
  [
    "connections: refused calls count as rejected",
    "session_guard.ts",
    "id <= lastBegun",
    "true",
    "a proxy that is busy loses its connections",
  ],
  [
    "connections: headers have no limit",
    "session_guard.ts",
    "sizeOf(headers) > HEADER_BYTES_MAX",
    "false",
    FILLS,
  ],
  ["connections: rejected trailers pile up", "call_intake.ts", "(inlet.calls.hasTrailers)", "(false)", FILLS],
  ["connections: a health check may be large", "session_guard.ts", "PUBLIC_PATHS.has(path)", "false", FILLS],
]);

const OF_CONTAINMENT = mutantsOf(".", { test: "tests/unit/rpc/containment_test.ts" }, [
  [
    "connections: a missing listener is contained",
    "core/rpc/containment.ts",
    "!isMisuse(error)",
    "false",
    HIDES,
  ],
  ["connections: nothing is contained", "main.ts", "tryToContain(event.error)", "false", ENDS],
  [
    "connections: an exception through kv is contained",
    "core/rpc/containment.ts",
    "isComplete && ",
    "",
    HIDES,
  ],
  [
    "connections: any exception of the runtime is contained",
    "core/rpc/containment.ts",
    "PROTOCOL_FRAME.test(frame)",
    "true",
    HIDES,
  ],
]);

const OF_PACING = mutantsOf("core/rpc", { test: "tests/unit/rpc/paced_input_test.ts" }, [
  [
    "connections: a fast sender is never paused",
    "paced_input.ts",
    "if (this.#isSpent) this.source.pause();",
    "",
    "one caller holds up the heartbeats",
  ],
  ["connections: a new turn ends backpressure", "paced_input.ts", " && !this.#isHeld", "", FILLS],
]);

const OF_HTTP = mutantsOf("core/host/monitor", { test: "tests/unit/host/monitor_test.ts" }, [
  ["connections: HTTP pipelines have no limit", "listener.ts", "! > PIPELINED_MAX", "! > Infinity", FILLS],
]);

const OF_REDIS = mutantsOf("core/frontend", { test: "tests/unit/frontend/connection_test.ts" }, [
  ["connections: short replies wait apart", "output.ts", "if (this.#isCongested) this.#pack();", "", FILLS],
  [
    "connections: replies pile up before the login",
    "flow/unread_limit.ts",
    "heldBytes > SMALL_BYTES && !this.session.isAuthenticated",
    "false",
    FILLS,
  ],
]);

const OF_DIAGNOSIS = mutantsOf("core", { test: "tests/e2e/strays_test.ts", filter: "say which port" }, [
  [
    "connections: gRPC ignores what it has met",
    "rpc/errors.ts",
    "if (hasMetAnother)",
    "if (false)",
    MISLEADS,
  ],
  [
    "connections: the Redis port is silent to gRPC",
    "frontend/dispatcher.ts",
    "args[0] === HTTP2_METHOD",
    "false",
    MISLEADS,
  ],
]);

export const CONNECTION_MUTANTS: readonly Mutant[] = [
  ...OF_TLS,
  ...OF_HTTP2,
  ...OF_CONTAINMENT,
  ...OF_PACING,
  ...OF_HTTP,
  ...OF_REDIS,
  ...OF_DIAGNOSIS,
];
