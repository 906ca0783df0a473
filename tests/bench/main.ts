/** `deno task bench NAME` runs a benchmark. commands/manual/benchmarks.md has the method and the figures. */

import { drive } from "../runner/driver.ts";
import { chooseProgram } from "./binary.ts";

chooseProgram();
await drive("bench", {
  stores: {
    about: "kv beside Redis, Valkey, Kvrocks and etcd",
    run: () => import("./stores.ts"),
  },
  applications: {
    about: "a forum, a spam filter and a queue's bulk operations, beside Redis, cold and warm",
    run: () => import("./applications.ts"),
  },
  width: {
    about: "the CPU time of idle servers, connections, streams, scans, the native client and the shell",
    run: () => import("./width.ts"),
  },
  meter: {
    about: "the instructions or the CPU time of a command, finely enough to see 1 %",
    run: () => import("./meter/main.ts"),
  },
  server: {
    about: "start, idle cost and failover of kv server; the cost and the lag of its archive",
    run: () => import("./server.ts"),
  },
  failover: {
    about: "how long failures of separate servers affect clients",
    run: () => import("./failover.ts"),
  },
  steady: {
    about: "sustained load, overload, many clients, and a soak test",
    run: () => import("./steady.ts"),
  },
  pressure: {
    about: "slow machines and overload, beside Redis with Sentinel",
    run: () => import("./pressure.ts"),
  },
  reads: {
    about: "what reads at followers gain and cost on three machines, beside a Redis primary",
    run: () => import("./reads.ts"),
  },
  confirmations: {
    about: "what confirmed reads cost on three machines, beside leased ones",
    run: () => import("./confirmations.ts"),
  },
  coordination: {
    about: "locks, elections and sessions of the native client, beside etcd",
    run: () => import("./coordination.ts"),
  },
  growth: {
    about: "what ten times the keys, members, bytes or connections cost",
    run: () => import("./growth.ts"),
  },
  cliffs: {
    about: "every command with a large input: its CPU time beside Redis', and how long it delays others",
    run: () => import("./cliffs.ts"),
  },
  doubling: {
    about: "each family of commands with twice the input, again and again: the CPU time of each step",
    run: () => import("./doubling.ts"),
  },
  search: {
    about: "building indexes, searches and indexed writes, and other clients' waits",
    run: () => import("./search.ts"),
  },
  vectors: {
    about: "approximate vector search, beside the exact one and hnswlib",
    run: () => import("./vectors.ts"),
  },
  cache: {
    about: "hit rates under maxmemory, beside Redis",
    run: () => import("./cache.ts"),
  },
  follow: {
    about: "a move from a Redis under writes",
    run: () => import("./follow.ts"),
  },
  "follow-cluster": {
    about: "a move from a Redis Cluster under writes",
    run: () => import("./follow_cluster.ts"),
  },
  join: {
    about: "replicas join a large single slot under writes",
    run: () => import("./join.ts"),
  },
  backup: {
    about: "backup and restore of a large slot under writes",
    run: () => import("./backup.ts"),
  },
  copies: {
    about: "the CPU time of export, compare, backup, SAVE and restore",
    run: () => import("./copies.ts"),
  },
  restore: {
    about: "a restore from an archive",
    run: () => import("./restore.ts"),
  },
});
