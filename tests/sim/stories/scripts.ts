/** The stories: scripted failures whose protocol traces are kept as text files. */

import type { Stage, Story } from "./stage.ts";

/** Its slot, 4, is one of those that the second data node gets. */
const KEY = "b";

/** Starts the masters, the data nodes in order, and the standbys, and writes the key once. */
async function standing(stage: Stage): Promise<void> {
  const { masters, dataNodes, standbys, rings } = stage.cluster;
  stage.scene("the cluster starts");
  for (const { name } of masters) {
    stage.start(name);
    await stage.until(`${name} runs`, () => stage.machine(name).ready);
    await stage.pass(500);
  }
  for (const { name } of dataNodes) {
    stage.start(name);
    await stage.until(`${name} is ready`, () => stage.machine(name).ready);
  }
  await stage.put(KEY, "1");
  for (const { name } of standbys) {
    stage.start(name);
    await stage.until(
      `${name} is in sync everywhere`,
      () => rings.ring?.slots.every((_, slot) => stage.inSync(slot).includes(name)) ?? false,
    );
  }
  await stage.pass(1000);
}

const joinOfAStandby: Story = {
  name: "join_of_a_standby",
  about: "A standby joins a cluster with data and catches up. From then on, a write waits for it.",
  standbys: 1,
  script: async (stage) => {
    await standing(stage);
    stage.scene("a write, which both replicas have before it is acknowledged");
    await stage.put(KEY, "2");
    await stage.pass(500);
  },
};

const ownerKilled: Story = {
  name: "owner_killed",
  about: "A data node dies; the standby takes its slots and its label, and has every acknowledged write.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene(`${owner.name}, the owner, is killed`);
    owner.kill("process");
    await stage.get(KEY);
    await stage.put(KEY, "2");
    await stage.pass(3000);
  },
};

const zombieWrite: Story = {
  name: "owner_paused_and_zombie_write",
  about:
    "An owner is paused until another node has its slots, and resumes with a write that it had received before.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene(`${owner.name}, the owner, is paused with a write in flight to it`);
    void stage.ask(KEY, { kind: "put", value: "2" });
    owner.pause();
    await stage.until("another owns the slot", () => stage.ownerOf(KEY) !== owner);
    stage.scene("a read from the new owner");
    await stage.get(KEY);
    stage.scene(`${owner.name} resumes`);
    owner.resume();
    await stage.pass(3000);
    await stage.get(KEY);
  },
};

const masterChanged: Story = {
  name: "master_changed_in_a_promotion",
  about: "The active master dies right after it has written a promotion, before it can notify any node.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    const { rings, masters, scheduler } = stage.cluster;
    const slot = stage.cluster.slotOf(KEY);
    const end = rings.onWrite((ring, before) => {
      if (before?.slots[slot]?.epoch === ring.slots[slot]?.epoch) return;
      end();
      const writer = masters.find(({ program }) => program?.active)!;
      // Deferred, because the current event belongs to the process that is killed.
      scheduler.after(0, () => {
        stage.scene(`${writer.name}, which wrote ring ${ring.version}, is killed at once`);
        writer.kill("process");
      });
    });
    stage.scene(`${owner.name}, the owner, is killed`);
    owner.kill("process");
    await stage.put(KEY, "2");
    await stage.pass(6000);
  },
};

const slowStandby: Story = {
  name: "standby_slow",
  about: "A standby that does not acknowledge delays writes by at most a second, and rejoins by itself.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene("a partition drops all messages to standby1");
    for (const { name } of stage.cluster.nodes) {
      if (name !== "standby1") stage.cluster.network.cut(name, "standby1");
    }
    await stage.put(KEY, "2");
    await stage.pass(2000);
    stage.scene("the partition heals");
    stage.cluster.network.healAll();
    await stage.until(
      "standby1 is back in sync",
      () => stage.inSync(stage.cluster.slotOf(KEY)).includes("standby1"),
    );
    await stage.put(KEY, "3");
    await stage.pass(500);
    stage.recorder.write(`still the owner: ${stage.ownerOf(KEY) === owner}`);
  },
};

const ownerBack: Story = {
  name: "owner_back",
  about: "A data node whose slots were reassigned restarts with a write that only its own log has.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene(`${owner.name}, the owner, appends a write that it cannot replicate, and is killed`);
    for (const { name } of stage.cluster.nodes) {
      if (name !== owner.name) stage.cluster.network.cut(owner.name, name);
    }
    void stage.ask(KEY, { kind: "put", value: "2" });
    await stage.pass(100);
    owner.kill("power");
    stage.cluster.network.healAll();
    await stage.until("another owns the slot", () => {
      const id = stage.cluster.rings.ring?.slots[stage.cluster.slotOf(KEY)]?.owner?.id;
      return stage.cluster.machineOf(id)?.alive ?? false;
    });
    await stage.get(KEY);
    stage.scene(`${owner.name} restarts`);
    owner.start();
    await stage.pass(6000);
    await stage.get(KEY);
  },
};

const restart: Story = {
  name: "owner_restarted",
  about: "An owner restarts before the master notices: its slots are listed again, in higher epochs.",
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene(
      `${owner.name}, the owner, is killed and started again, while the masters are briefly paused`,
    );
    for (const master of stage.cluster.masters) master.pause();
    owner.kill("process");
    owner.start();
    await stage.pass(100);
    for (const master of stage.cluster.masters) master.resume();
    await stage.put(KEY, "2");
    await stage.pass(3000);
  },
};

const ownerForced: Story = {
  name: "owner_forced",
  about:
    "The only node with a write is lost; an operator forces an owner that lacks it. Then the node returns.",
  masters: 1,
  standbys: 1,
  script: async (stage) => {
    await standing(stage);
    const owner = stage.ownerOf(KEY);
    stage.scene("a write that the partitioned standby does not get");
    stage.cluster.network.cut(owner.name, "standby1");
    stage.cluster.network.cut("standby1", owner.name);
    await stage.put(KEY, "2");
    stage.scene(`${owner.name}, the owner, loses power`);
    owner.kill("power");
    stage.cluster.network.healAll();
    await stage.pass(5000);
    stage.scene("an operator forces standby1 as the owner of its slots");
    await stage.force("standby1");
    await stage.get(KEY);
    await stage.put(KEY, "3");
    stage.scene(`${owner.name} restarts`);
    owner.start();
    await stage.until(
      `${owner.name} has its slots back`,
      () =>
        stage.cluster.rings.ring?.slots.every(({ owner: { id } = { id: "" } }) =>
          stage.cluster.machineOf(id) === owner
        ) ?? false,
    );
    await stage.get(KEY);
    await stage.pass(3000);
  },
};

export const STORIES: readonly Story[] = [
  joinOfAStandby,
  ownerKilled,
  zombieWrite,
  masterChanged,
  slowStandby,
  ownerBack,
  ownerForced,
  restart,
];
