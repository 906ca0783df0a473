/** A node restarts with less data than it had, on a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import type { DataNode } from "../../../core/node/data_node.ts";
import { routing } from "../../../core/rpc/messages.ts";
import type { Machine } from "../../sim/machine.ts";
import { copiesWaitMs } from "../../sim/plan.ts";
import { differences } from "../../sim/run.ts";
import { Stage } from "../../sim/stories/stage.ts";

const KEYS = Array.from({ length: 20 }, (_, i) => `key${i}`);

/**
 * Two replicas had "second" in all keys, or had deleted all keys, and were killed. The data node restarts with
 * "first", and the standby is late.
 */
class LateCopy {
  readonly stage: Stage;
  readonly #machines = new Map<string, Machine<DataNode>>();

  constructor() {
    const script = () => Promise.resolve();
    this.stage = new Stage({ name: "late", about: "", masters: 1, dataNodes: 1, standbys: 2, script });
    for (const machine of this.stage.cluster.nodes) {
      this.#machines.set(machine.name, machine as Machine<DataNode>);
    }
  }

  /** `wasOut`: the standby had left the in-sync set before. */
  static async happened({ wasOut = false, deleted = false } = {}): Promise<LateCopy> {
    const late = new LateCopy();
    for (const name of ["client1", "master1", "data1", "standby1"]) await late.start(name);
    await late.put("first");
    await late.stage.until("all is in its place", () => differences(late.stage.cluster).length === 0, 90_000);
    const older = late.data.disk!.copy();
    if (deleted) { for (const key of KEYS) await late.stage.delete(key); }
    else await late.put("second");
    if (deleted) {
      // Its checkpoint then covers everything, and no log is left.
      await late.stage.pass(5000);
      late.standby.restartAfterMs = 3_600_000;
      void late.standby.program!.stop();
      await late.stage.until("the standby has stopped", () => !late.standby.alive);
    }
    late.standby.kill("process");
    if (wasOut) await late.inSync(1);
    late.data.kill("process");
    late.data.disk!.putBack(older);
    late.data.start();
    return late;
  }

  get data(): Machine<DataNode> {
    return this.#machines.get("data1")!;
  }

  get standby(): Machine<DataNode> {
    return this.#machines.get("standby1")!;
  }

  async start(name: string): Promise<void> {
    this.stage.start(name);
    await this.stage.until(`${name} is ready`, () => this.stage.machine(name).ready);
  }

  async put(value: string): Promise<void> {
    for (const key of KEYS) await this.stage.put(key, value);
  }

  async serves(): Promise<void> {
    const { stage, data } = this;
    await stage.until("it serves", () => data.program?.replica(0)?.owner?.canServe === true, 60_000);
  }

  async inSync(copies: number): Promise<void> {
    const { stage } = this;
    const each = () => KEYS.every((key) => stage.inSync(stage.cluster.slotOf(key)).length === copies);
    await stage.until(`${copies} replicas are in sync`, each, 90_000);
  }

  /** The standby logs that it has quarantined its replicas of all these slots. */
  async isTold(): Promise<void> {
    const { stage, standby } = this;
    const { transport } = stage.cluster.clients[0]!.program!.world;
    let told: readonly number[] | undefined;
    void transport.call(standby.program!.address, routing.status, {}, 1000).then(({ aside }) => told = aside);
    await stage.until("it tells its status", () => told !== undefined);
    const slots = new Set(KEYS.map((key) => stage.cluster.slotOf(key)));
    assertEquals(told, [...slots].toSorted((a, b) => a - b));
  }

  /** Everything that only the standby had is in its aside/ directory. */
  async isKept(): Promise<void> {
    await this.isTold();
    const disk = this.standby.disk!.copy();
    const kept = disk.paths().filter((path) => path.includes("/aside/")).map((path) =>
      new TextDecoder().decode(disk.content(path))
    );
    for (const key of KEYS) {
      assert(kept.some((text) => text.includes(`"key":"${key}","value":"second"`)), key);
    }
  }
}

Deno.test("returns: writes that only a late replica has are not overwritten: it quarantines and reports them", async () => {
  const late = await LateCopy.happened();
  const { cluster } = late.stage;
  const waitsUntilMs = cluster.scheduler.nowMs + copiesWaitMs(cluster.plan);
  await late.serves();
  assert(cluster.scheduler.nowMs >= waitsUntilMs, "it has waited for the other copy");
  const found = await late.stage.get(KEYS[0]!);
  assertEquals(
    found.kind === "value" && found.value,
    "first",
    "that is the limit: no other replica came back in time",
  );
  await late.put("third");
  await late.start("standby1");
  await late.inSync(2);
  await late.isKept();
});

Deno.test("returns: the same if the late replica has no keys: deletes were lost", async () => {
  const late = await LateCopy.happened({ deleted: true });
  await late.serves();
  await late.start("standby1");
  await late.inSync(2);
  await late.isTold();
});

Deno.test("returns: the same if the ring still has the late replica in sync, because no master was there", async () => {
  const late = await LateCopy.happened();
  const { stage } = late;
  const { cluster } = stage;
  const { incarnation } = cluster.rings.ring!.nodes[0]!.ref;
  const isListed = () => cluster.rings.ring!.nodes[0]!.ref.incarnation > incarnation;
  await stage.until("the data node is listed again", isListed, 20_000);
  stage.machine("master1").kill("process");
  await stage.pass(copiesWaitMs(cluster.plan) + 5000);
  stage.machine("master1").start();
  const isAlone = () => cluster.rings.ring!.slots.some(({ alone }) => alone !== undefined);
  await stage.until("the ring says that the data node begins alone", isAlone);
  late.standby.start();
  await late.serves();
  await late.inSync(2);
  await late.isKept();
});

Deno.test("returns: the same if the owner restarted after its unclean election, and another replica came and went", async () => {
  const late = await LateCopy.happened();
  await late.serves();
  late.data.kill("process");
  late.data.start();
  await late.serves();
  await late.start("standby2");
  await late.inSync(2);
  late.stage.machine("standby2").kill("process");
  await late.inSync(1);
  await late.start("standby1");
  await late.inSync(2);
  await late.isKept();
});

Deno.test("returns: the same if the late replica had left the in-sync set, and the owner was started twice", async () => {
  const late = await LateCopy.happened({ wasOut: true });
  await late.serves();
  late.data.kill("process");
  late.data.start();
  await late.serves();
  await late.start("standby1");
  await late.inSync(2);
  await late.isKept();
});
