/** `deno task sim NAME` runs a simulator. Exit code 1 means that a run violated a guarantee. */

import { drive } from "../runner/driver.ts";

await drive("sim", {
  cluster: {
    about: "a whole cluster under random faults; it runs if no name is given",
    run: () => import("./seeds.ts"),
  },
  peers: {
    about: "the machines of kv server --peers lose disks, move, join, leave, and meet other clusters",
    run: () => import("./peers/main.ts"),
  },
  archive: {
    about: "every moment of an archive is restored, after faults of the cluster and the store",
    run: () => import("./archive/main.ts"),
  },
  following: {
    about: "a cluster follows a Redis, while links break and both sides restart",
    run: () => import("./following/main.ts"),
  },
  partitions: {
    about: "every user is served in time while a partition lasts",
    run: () => import("./partitions/main.ts"),
  },
  slow: {
    about: "every user is served in time while a link, a disk or a process stays slow",
    run: () => import("./slow/main.ts"),
  },
  hangs: {
    about:
      "a machine returns from a pause or a partition, and no write that a client has abandoned lands late",
    run: () => import("./hangs/main.ts"),
  },
  verdict: {
    about: "the verdict of kv status agrees with a probe of every slot, while faults last",
    run: () => import("./verdict/main.ts"),
  },
  transfers: {
    about: "each server is killed, paused or cut off at each step of a slot's transfer",
    run: () => import("./transfers/main.ts"),
  },
  many: {
    about: "many data nodes join at once, and all but one leave",
    run: () => import("./many.ts"),
  },
  scale: {
    about: "messages, bytes and fsyncs for each operation, in clusters of several sizes",
    run: () => import("./scale/main.ts"),
  },
  stories: {
    about: "scripted failures are compared with their recorded traces",
    run: () => import("./stories/main.ts"),
  },
  mutants: {
    about: "bugs are planted in a copy of the source, and a test or a seed must find each",
    run: () => import("./mutants/main.ts"),
  },
}, "cluster");
