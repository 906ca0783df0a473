/** A simulated single-slot cluster of three nodes, whose disks and coordinator can be rolled back. */

import { healthOf } from "../../../core/health/health.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { NodeRef, Ring } from "../../../core/ring/ring.ts";
import { overwriteRing } from "../../sim/faults/rollback.ts";
import type { Machine } from "../../sim/machine.ts";
import { differences } from "../../sim/run.ts";
import { cluster } from "./cluster.ts";

export type Node = Machine<DataNode>;

export class ThreeReplicas {
  /** The first one owns the slot at the start. */
  readonly nodes: readonly [Node, Node, Node];

  private constructor(private readonly world: Awaited<ReturnType<typeof cluster>>) {
    const [a, b, c] = world.stage.cluster.nodes;
    this.nodes = [a!, b!, c!];
  }

  /** All three have the key "early" in their checkpoints or logs. */
  static async start(config: Partial<Config> = {}): Promise<ThreeReplicas> {
    const three = new ThreeReplicas(await cluster({ msn: 1, waitForCopiesMs: 2000, ...config }));
    await three.stage.put("early", "1");
    await three.stage.pass(2000);
    return three;
  }

  get stage() {
    return this.world.stage;
  }

  get ring(): Ring {
    return this.stage.cluster.rings.ring!;
  }

  get #client() {
    return this.stage.cluster.clients[0]!.program!.client;
  }

  /** The node that serves reads. */
  get owner(): Node | undefined {
    return this.nodes.find(({ program }) => program?.replica(0)?.owner?.canServe);
  }

  served(): Promise<void> {
    return this.stage.until("the slot is served", () => this.owner !== undefined);
  }

  inSync(count: number): Promise<void> {
    return this.stage.until(`${count} replicas are in sync`, () => this.ring.slots[0]!.isr.length === count);
  }

  /** Starts the nodes that are down, and waits until all three have the same state. */
  async reunite(): Promise<void> {
    for (const node of this.nodes) node.start();
    const isWhole = () => this.owner !== undefined && differences(this.stage.cluster).length === 0;
    await this.stage.until("all replicas are equal", isWhole, 60_000);
    // The slot may still be handed back.
    await this.stage.pass(3000);
  }

  async valueOf(key: string): Promise<string | undefined> {
    const answer = await this.stage.get(key);
    return answer.kind === "value" ? answer.value : undefined;
  }

  async stop(node: Node): Promise<void> {
    node.restartAfterMs = 3_600_000;
    await this.world.run(node.program!.stop());
    await this.stage.until(`${node.name} has stopped`, () => !node.alive);
  }

  async restart(machine: Node): Promise<void> {
    machine.kill("process");
    machine.start();
    await this.stage.until(`${machine.name} is ready`, () => machine.ready);
  }

  /** Kills everything, and starts the master and the client with an old ring, under a version that no node doubts. */
  async rollCoordinatorBack(old: Ring): Promise<void> {
    const { cluster } = this.stage;
    const version = this.ring.version + 10;
    for (const machine of cluster.machines) machine.kill("process");
    cluster.forgetHistory();
    await this.world.run(overwriteRing(cluster, { ...old, version }));
    this.stage.start("master1", "client1");
  }

  /** @param ownerIsDead as `--owner-is-dead` */
  force({ program }: Node, ownerIsDead = false): Promise<unknown> {
    const { epoch, isrSeq } = this.ring.slots[0]!;
    const request = { slots: [{ slot: 0, epoch, isrSeq }], node: program!.self, by: "a test" };
    return this.world.run(this.#client.admin.forceOwner({ ...request, ownerIsDead, acceptEmpty: false }));
  }

  drain(ref: NodeRef): Promise<unknown> {
    return this.world.run(this.#client.admin.drain(ref));
  }

  /** What `kv status` says, one line for each problem. */
  async problems(): Promise<string> {
    const { servers } = await this.world.run(this.#client.status());
    return healthOf(this.ring, servers).problems.map(({ what, todo }) => `${what}: ${todo}`).join("\n");
  }
}

/** The content of the node's quarantine files. */
export function asideOf({ disk }: Node): string {
  const files = disk!.copy();
  const paths = files.paths().filter((path) => path.includes("/aside/"));
  return paths.map((path) => new TextDecoder().decode(files.content(path))).join("");
}
