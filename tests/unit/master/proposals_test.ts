import { assert, assertEquals, assertMatch } from "@std/assert";
import { withHigherVersions } from "../../../core/master/operator.ts";
import { applyProposals, toAskForProposals } from "../../../core/master/proposals.ts";
import { newestById } from "../../../core/master/view.ts";
import type { NodeRef } from "../../../core/ring/ring.ts";
import {
  type Proposal,
  ProposalKind,
  RefusalReason,
  type RefusedProposal,
} from "../../../proto/gen/kv/v1/cluster.ts";
import { cluster, World } from "./world.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const { ADD, REMOVE, HAND_OVER } = ProposalKind;

function proposal(world: World, slot: number, kind: ProposalKind, id: string): Proposal {
  const { epoch, isrSeq } = world.entry(slot);
  return {
    slot,
    epoch,
    isrSeq,
    kind,
    node: world.living.get(id)?.ref ?? { id, incarnation: 1 },
    alone: undefined,
  };
}

/** Returns why each was refused. */
function propose(world: World, owner: string | NodeRef, ...proposals: Proposal[]): string[] {
  const { ring, view, answers } = world;
  const registered = newestById(view.registered);
  const ref = typeof owner === "string"
    ? world.living.get(owner)?.ref ?? { id: owner, incarnation: 1 }
    : owner;
  const refused: RefusedProposal[] = [];
  const next = applyProposals({ ring, registered, answers }, { owner: ref, proposals }, refused);
  if (next !== ring) world.become({ ...next, version: ring.version + 1 });
  return refused.map(({ reason }) => RefusalReason[reason]);
}

function withStandby(): World {
  const world = cluster(["a", "b"]);
  world.start("s", "standby");
  return world.settle();
}

const members = (world: World, slot: number): string[] => world.entry(slot).isr.map(({ id }) => id);

Deno.test("proposals: a follower is added and removed, and stale proposals change nothing", () => {
  const world = withStandby();
  const add = proposal(world, 3, ADD, "s");
  assertEquals(propose(world, "a", add), []);
  assertEquals([members(world, 3), world.entry(3).isrSeq, world.entry(3).epoch], [["a", "s"], 2, 1]);
  assertEquals(propose(world, "a", add), ["STALE"]);
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "s")), ["STALE"]);
  const remove = proposal(world, 3, REMOVE, "s");
  assertEquals(propose(world, "a", remove), []);
  assertEquals(members(world, 3), ["a"]);
  assertEquals(propose(world, "a", remove, add), ["STALE", "STALE"]);
});

Deno.test("proposals: only the owner may propose, and it must reply and be able to write", () => {
  const world = withStandby();
  assertEquals(propose(world, "b", proposal(world, 3, ADD, "s")), ["STALE"]);
  assertEquals(propose(world, { id: "a", incarnation: 2 }, proposal(world, 3, ADD, "s")), ["STALE"]);
  assertEquals(propose(world, "a", proposal(world, 3, REMOVE, "a")), ["STALE"]);
  assertEquals(propose(world, "a", { ...proposal(world, 3, ADD, "s"), slot: 9999 }), ["STALE"]);
  world.living.get("a")!.stuck = true;
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "s")), ["OWNER_STUCK"]);
  const late = proposal(world, 3, ADD, "s");
  world.kill("a");
  assertEquals(propose(world, "a", late), ["OWNER_STUCK"]);
});

Deno.test("proposals: a node is not added if it is dead, restarted or unlisted, or its replica is corrupt", () => {
  const world = withStandby();
  const add = proposal(world, 3, ADD, "s");
  const standby = world.living.get("s")!;
  standby.unusable.add(3);
  assertEquals(propose(world, "a", add), ["COPY_NOT_USABLE"]);
  standby.unusable.clear();
  world.start("s", "standby", 2);
  assertEquals(propose(world, "a", add), ["COPY_NOT_REGISTERED"]);
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "s")), ["COPY_NOT_REGISTERED"]);
  world.settle();
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "s")), []);
  assertEquals(propose(world, "a", proposal(world, 4, ADD, "x")), ["COPY_NOT_REGISTERED"]);
});

Deno.test("proposals: a listed node that answers is added, although it has lost the coordinator", () => {
  const world = withStandby();
  world.living.get("s")!.registered = false;
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "s")), []);
});

Deno.test("proposals: a hand-over goes to an in-sync member, and the old owner stays in sync", () => {
  const world = withStandby();
  assertEquals(propose(world, "a", proposal(world, 3, HAND_OVER, "b")), ["CANNOT_OWN"]);
  assertEquals(propose(world, "a", proposal(world, 3, ADD, "b"), proposal(world, 4, ADD, "s")), []);
  assertEquals(propose(world, "a", proposal(world, 4, HAND_OVER, "s")), []);
  assertEquals(world.entry(4).owner?.id, "s");
  const over = proposal(world, 3, HAND_OVER, "b");
  assertEquals(propose(world, "a", over), []);
  assertEquals([world.entry(3).owner?.id, members(world, 3), world.entry(3).epoch], ["b", ["a", "b"], 2]);
  assertEquals(propose(world, "a", over), ["STALE"]);
  assertEquals(propose(world, "b", proposal(world, 3, REMOVE, "a")), []);
  assertEquals(members(world, 3), ["b"]);
});

Deno.test("proposals: a leaving node can get a slot, because its replica may be the only complete one", () => {
  const world = withStandby();
  assertEquals(propose(world, "a", proposal(world, 4, ADD, "s")), []);
  const standbys = world.ring.standbys.map((standby) => ({ ...standby, leaving: true }));
  world.ring = { ...world.ring, standbys };
  assertEquals(propose(world, "a", proposal(world, 4, HAND_OVER, "s")), []);
  assertEquals(world.entry(4).owner?.id, "s");
});

Deno.test("proposals: random proposals keep the ring's invariants, and move slots only to members", () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = new SeededRandom(seed);
    const world = withStandby();
    world.start("t", "standby");
    world.settle();
    let before = world.ring;
    for (let i = 0; i < 60; i++) {
      const slot = random.below(4);
      const kind = random.pick([ADD, ADD, REMOVE, HAND_OVER]);
      const right = proposal(world, slot, kind, random.pick(["a", "b", "s", "t", "x"]));
      const wrong = {
        ...right,
        epoch: right.epoch + random.below(2),
        isrSeq: right.isrSeq - random.below(2),
      };
      const { owner } = world.entry(slot);
      if (random.below(20) === 0) world.start("t", "standby", world.living.get("t")!.ref.incarnation + 1);
      const accepted = propose(world, random.below(8) > 0 ? owner! : "b", wrong).length === 0;
      if (wrong.epoch !== right.epoch || wrong.isrSeq !== right.isrSeq) assert(!accepted, `seed ${seed}`);
      const now = world.entry(slot).owner!;
      assert(before.slots[slot]!.isr.some(({ id }) => id === now.id), `seed ${seed}: slot ${slot}`);
      before = world.ring;
    }
  }
});

Deno.test("raise: versions continue far above a backup's, and all slots keep their owners and replicas", () => {
  const world = cluster(["a", "b"], ["s"]);
  world.sync(["s"]);
  const raised = withHigherVersions(world.ring, 5e9 + 7);
  assert(typeof raised === "object");
  assertEquals(raised, { ...world.ring, versionsAbove: 6e9 + 7 });
  assert(withHigherVersions(raised, 5e9) === raised, "what lies there already stays");
  assertMatch(String(withHigherVersions(raised, Number.MAX_SAFE_INTEGER)), /the limit is 4503599627370496$/);
});

Deno.test("an empty request makes the master inspect nobody, so a slow node cannot hold it up", () => {
  assertEquals(toAskForProposals([{ owner: { id: "a", incarnation: 1 }, proposals: [] }]), []);
});
