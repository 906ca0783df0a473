/** Bugs by which a lasting fault stays out of the verdict, or a look at a server fails. */

import { type Mutant, mutantsOf, type Row } from "./mutant.ts";

function foundBy(test: string, filter: string, ...rows: Row[]): Mutant[] {
  return mutantsOf("core", { test: `tests/unit/${test}_test.ts`, filter }, rows);
}

export const TROUBLE_MUTANTS: readonly Mutant[] = [
  ...foundBy("health/troubles", "can be scraped", [
    "troubles: the metrics of a master need its ring",
    "master/leader.ts",
    "if (!this.inCharge || this.#stored === undefined) return undefined;\n    return slotStates({ ring: this.#stored.ring,",
    "if (!this.inCharge) return undefined;\n    return slotStates({ ring: this.#current.ring,",
    "a scrape fails after a failed write of the ring",
  ]),
  ...foundBy("health/troubles", "a founder whose", [
    "troubles: a founder starts ZooKeeper again in silence",
    "membership/founder.ts",
    "if (!await this.server.mayFound()) return;",
    "",
    "a new cluster never forms, and nothing says why",
  ]),
  ...foundBy("replication/replicator", "is a trouble meanwhile", [
    "troubles: a follower's refusals outlast its recovery",
    "replication/heartbeats.ts",
    "this.troubles.review();",
    "",
    "a healthy cluster is called degraded",
  ]),
  ...foundBy("node/displaced", "is a trouble until", [
    "troubles: a refusal outlasts the node's joining",
    "master/leader.ts",
    "this.#refusedNodes.review(ring, this.#registered.all);",
    "",
    "the status names a fault that is over",
  ]),
  ...foundBy("storage/file_watch", "writes are refused", [
    "troubles: records go into a deleted log",
    "storage/engine.ts",
    "this.#upkeep.fileWatch.admit();\n    const bytes",
    "const bytes",
    "acknowledged writes are gone after a restart",
  ]),
  ...foundBy("storage/file_watch", "checkpoints that fail", [
    "troubles: failed checkpoints are not reported",
    "storage/checkpoint.ts",
    "if (!this.#isStopped) this.#trouble.report(error.cause ?? error);",
    "",
    "the verdict stays healthy while the log grows",
  ]),
];
