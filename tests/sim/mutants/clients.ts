/** Mutants that mislead the clients of Sentinel and of Redis Cluster, or those of a server that starts. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const CLUSTER = "commands/cluster.ts";

const OF_CLUSTER = mutantsOf("core/frontend", { test: "tests/unit/frontend/cluster_test.ts" }, [
  [
    "cluster clients: every front end is the master",
    CLUSTER,
    "master: await nodeOf(session, primary),",
    "master: await nodeOf(session, frontEnds.find(({ isSelf }) => isSelf)!),",
    "clients disagree on where to write",
  ],
  [
    "cluster clients: all IDs are equal",
    CLUSTER,
    "sha1Hex(nodeId ||",
    'sha1Hex("kv" ||',
    "clients see one node",
  ],
  [
    "cluster clients: the announced address is ignored",
    CLUSTER,
    "announcement?.cluster ?? announcement?.data",
    "announcement?.data",
    "clients behind a NAT cannot connect",
  ],
  [
    "cluster clients: a TLS client gets the plain port",
    "addresses.ts",
    "isEncrypted ? endpoint.tlsPort : endpoint.port",
    "endpoint.port",
    "its handshake fails",
  ],
  [
    "cluster clients: a slow node is left out",
    "discovery.ts",
    "!this.#answers.has(node) && !this.#isInSync(node)",
    "!this.#answers.has(node)",
    "a client has nowhere to ask when its node dies",
  ],
  [
    "cluster clients: a front end without an owner keeps them",
    "sentinel.ts",
    "(isCutOff || needsPrimary)",
    "isCutOff",
    "their writes fail until the link is back",
  ],
]);

const OF_SENTINEL = mutantsOf("core/frontend", { test: "tests/unit/frontend/sentinel_test.ts" }, [
  [
    "Sentinel: a hung machine is offered to readers",
    "discovery.ts",
    "(isSilent || isLost)",
    "isSilent",
    "they hang",
  ],
  [
    "Sentinel: tracking before the login is forgotten",
    "commands/tracking.ts",
    "session.startTracking = () => tracking(session, args);",
    "",
    "the client's cache goes stale",
  ],
]);

const OF_LOBBY = mutantsOf("core/frontend", { test: "tests/unit/frontend/lobby_test.ts" }, [
  [
    "lobby: a connection moves in the middle of a transaction",
    "lobby.ts",
    "!this.#isInMulti && !this.#parser.isSkipping",
    "!this.#parser.isSkipping",
    "half of the transaction runs",
  ],
  ["lobby: the database is forgotten", "lobby.ts", "session.db = this.#db;", "", "writes go to database 0"],
]);

export const CLIENT_MUTANTS: readonly Mutant[] = [...OF_CLUSTER, ...OF_SENTINEL, ...OF_LOBBY];
