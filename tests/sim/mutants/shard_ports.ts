/** Mutants of the ports at which a sharded cluster presents itself as a Redis Cluster. */

import { type Mutant, mutantsOf } from "./mutant.ts";

const test = "tests/unit/frontend/shard_ports_test.ts";
const SHARES = "tests/unit/frontend/shares_test.ts";
const REPEATS = "a client that asks every master gets each key several times";

export const SHARD_PORT_MUTANTS: readonly Mutant[] = [
  ...mutantsOf("core", { test, filter: "scans" }, [
    [
      "shard ports: a port scans all slots",
      "frontend/commands/databases.ts",
      "return shard === undefined ? [...ring.slots.keys()] : [shard];",
      "return [...ring.slots.keys()];",
      REPEATS,
    ],
    [
      "shard ports: a script scans all slots",
      "keyspace/redis/session.ts",
      "session.shard = unit.shard;",
      "",
      REPEATS,
    ],
  ]),
  ...mutantsOf("core", { test, filter: "notifies" }, [
    [
      "shard ports: a port repeats another slot's notifications",
      "frontend/lane_events.ts",
      "return this.session.isShown(key);",
      "return true;",
      "a client that subscribes at every master handles each event several times",
    ],
  ]),
  ...mutantsOf("core/frontend", { test, filter: "has no effect" }, [
    [
      "shard ports: a command runs, and gets MOVED too",
      "dispatcher.ts",
      "this.runner.refuse(row, args, verdict);",
      "this.runner.refuse(row, args, verdict);\n" +
      'if (verdict.startsWith("MOVED")) session.link.run(session.unitOf([args]), () => {});',
      "the client repeats a write that has taken effect",
    ],
    [
      "shard ports: the rest of a pipeline runs behind a MOVED",
      "topology/redirects.ts",
      "this.#movedUntil = this.pipeline.receivedBytes;",
      "",
      "a later command overtakes one that the client must send again",
    ],
  ]),
  ...mutantsOf("core/frontend", { test, filter: "ioredis is moved" }, [
    [
      "shard ports: own commands keep ioredis from ever being moved",
      "topology/redirects.ts",
      "strayingMs >= STRAYING_MS_MAX",
      "false",
      "under a steady load, ioredis never finds a lost master again",
    ],
    [
      "shard ports: a busy ioredis is served at any port",
      "topology/redirects.ts",
      "return shard === this.session.shard || !traitsOf(this.session).pipelinesByShard;",
      "return true;",
      "ioredis never finds a lost master again, and its scans of all masters miss a shard",
    ],
  ]),
  ...mutantsOf("core/frontend", { test, filter: "about to stop" }, [
    [
      "shard ports: a stopping front end keeps its clients",
      "topology/shards.ts",
      "this.isLeaving = true;",
      "",
      "go-redis calls a stopped machine for up to a minute",
    ],
  ]),
  ...mutantsOf("core/frontend", { test, filter: "back and forth" }, [
    [
      "shard ports: a former master sends its clients away at once",
      "topology/shards.ts",
      "if (master?.isSelf) this.#servedUntilMs[shard] = untilMs;",
      "",
      "two front ends send a client to each other until it gives up",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARES, filter: "reports its subscribers" }, [
    [
      "shares: replicas report subscribers too",
      "shares.ts",
      "isMaster && session.isShown(name)",
      "session.isShown(name)",
      "Socket.IO waits for servers that do not exist",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARES, filter: "figures in INFO" }, [
    [
      "shares: each port reports all commands",
      "shares.ts",
      "new SummedStats([stats])",
      "server.stats.total",
      "a dashboard's sums are multiples",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARES, filter: "own clients" }, [
    [
      "shares: each port lists all clients",
      "shares.ts",
      "asker.shard === undefined || asker.shard === shard",
      "true",
      "BullMQ counts a worker several times",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARES, filter: "snapshot" }, [
    [
      "shares: each port's snapshot has all keys",
      "commands/sync.ts",
      "session.isShown(readBinary(key))",
      "true",
      "a cluster backup has each key several times",
    ],
  ]),
  ...mutantsOf("core/frontend", { test: SHARES, filter: "share a save" }, [
    [
      "shares: a late BGSAVE gets the running save's file",
      "saving/saves.ts",
      "while (served < shards.size)",
      "while (served === 0)",
      "the file lacks writes that were acknowledged before BGSAVE",
    ],
  ]),
  ...mutantsOf("core/router", { test, filter: "same change of the libraries" }, [
    [
      "shares: each shard changes the libraries itself",
      "routes.ts",
      "changesSharedRows ? KEYLESS_SLOT : shard",
      "shard",
      "FUNCTION LOAD at all masters takes seconds",
    ],
  ]),
];
