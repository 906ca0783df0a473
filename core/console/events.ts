/** Derives events, such as failovers, joins and moves, from the layouts that the ring has had. */

import type { ClusterEvent } from "./api.ts";
import { countOf } from "../platform/quantities.ts";
import type { DatedLayout } from "../cluster/history.ts";
import type { LayoutMember } from "../../proto/gen/kv/v1/history.ts";

/** Changes that are at most this far apart belong together: the steps of one move, or a failover and its aftermath. */
const EPISODE_MS = 30_000;

type NameOf = (member: LayoutMember) => string;

/** Slots that have passed from one node to another. */
interface Move {
  readonly from: LayoutMember;
  readonly to: LayoutMember;
  slots: number;
}

/** What the events call a slot. Users of shards would take "slot" for a hash slot. */
type SlotNoun = "slot" | "shard";

const idOf = ({ ref }: LayoutMember) => ref?.id ?? "";

/**
 * Derives events such as failovers and joins, oldest first, from successive states of the ring's members and slot
 * owners. With `isMachines` it leaves out masters and standbys, which an operator of `kv server` never sees.
 */
export function eventsOf(
  layouts: readonly DatedLayout[],
  nameOf: NameOf,
  isMachines = false,
  slotNoun: SlotNoun = "slot",
): ClusterEvent[] {
  const story = new Story(nameOf, isMachines, slotNoun);
  for (const [i, layout] of layouts.entries()) if (i > 0) story.add(layouts[i - 1]!, layout);
  return story.events;
}

class Story {
  readonly events: ClusterEvent[] = [];
  /** The latest move of slots between each pair of nodes, with its index in `events`. */
  readonly #moves = new Map<
    string,
    { readonly at: number; readonly slots: number; readonly lastMs: number }
  >();
  /**
   * When each node last joined, restarted or failed, by node ID. The changes of role that follow soon after are not
   * reported.
   */
  readonly #toldMs = new Map<string, number>();
  /** The nodes that are known to have no in-sync replica left. */
  readonly #fallen = new Set<string>();
  #atMs = 0;
  /** Whether the cluster has a single slot, whose owner is the primary. */
  #isSingleSlot = false;

  constructor(
    private readonly nameOf: NameOf,
    private readonly isMachines: boolean,
    private readonly slotNoun: SlotNoun,
  ) {}

  add(before: DatedLayout, after: DatedLayout): void {
    this.#atMs = after.atMs;
    this.#isSingleSlot = this.isMachines && after.owners.length === 1;
    if (!this.isMachines && before.writer !== after.writer && before.writer !== "") {
      this.#tell("failover", `Master ${after.writer} took over from ${before.writer}`);
    }
    const formers = new Map(before.members.map((member) => [idOf(member), member]));
    for (const member of after.members) this.#arrival(formers.get(idOf(member)), member);
    const moves = movesOf(before, after);
    for (const [id, ofNode] of Map.groupBy(moves, ({ from }) => idOf(from))) {
      if (after.lost.includes(id)) this.#failover(ofNode, after);
      else for (const move of ofNode) this.#move(move);
    }
    for (const member of after.members) {
      const former = formers.get(idOf(member));
      if (former !== undefined) this.#change(former, member);
      formers.delete(idOf(member));
    }
    for (const gone of formers.values()) {
      this.#tell("leave", `${this.nameOf(gone)} ${gone.leaving ? "left" : "was removed from"} the cluster`);
    }
  }

  #tell(kind: ClusterEvent["kind"], text: string, ...about: LayoutMember[]): void {
    this.events.push({ atMs: this.#atMs, kind, text });
    for (const member of about) this.#toldMs.set(idOf(member), this.#atMs);
  }

  #arrival(former: LayoutMember | undefined, member: LayoutMember): void {
    const name = this.nameOf(member);
    if (former === undefined) this.#tell("join", `${name} joined`, member);
    else if (former.ref?.incarnation !== member.ref?.incarnation) {
      this.#tell("restart", `${name} restarted`, member);
    }
  }

  #failover(moves: readonly Move[], after: DatedLayout): void {
    const { from } = moves[0]!;
    const heirs = moves.map(({ to, slots }) =>
      `${this.nameOf(to)} took over ${this.#isSingleSlot ? "as the primary" : countOf(slots, this.slotNoun)}`
    );
    this.#tell("failover", `${this.nameOf(from)} failed: ${heirs.join(", ")}`, ...after.members, from);
    this.#fallen.add(idOf(from));
  }

  #move({ from, to, slots: added }: Move): void {
    const way = `${idOf(from)} ${idOf(to)}`;
    const latest = this.#moves.get(way);
    const earlier = latest !== undefined && this.#atMs - latest.lastMs <= EPISODE_MS ? latest : undefined;
    const at = earlier?.at ?? this.events.length;
    const slots = (earlier?.slots ?? 0) + added;
    const moved = this.#isSingleSlot ? "The primary" : countOf(slots, this.slotNoun);
    const text = `${moved} moved from ${this.nameOf(from)} to ${this.nameOf(to)}`;
    this.events[at] = { atMs: this.events[at]?.atMs ?? this.#atMs, kind: "move", text };
    this.#moves.set(way, { at, slots, lastMs: this.#atMs });
  }

  #change(former: LayoutMember, member: LayoutMember): void {
    const id = idOf(member);
    const name = this.nameOf(member);
    if (!former.leaving && member.leaving) this.#tell("leave", `${name} began to drain`, member);
    const hasNewRole = !this.isMachines && former.standby !== member.standby;
    if (hasNewRole && this.#atMs - (this.#toldMs.get(id) ?? -Infinity) > EPISODE_MS) {
      this.#tell("move", `${name} now runs as a ${member.standby ? "standby" : "data node"}`);
    }
    if (former.inSync && !member.inSync && !member.leaving && !this.#fallen.has(id)) {
      this.#tell("down", `${name} has no in-sync replica left`);
      this.#fallen.add(id);
    }
    if (!former.inSync && member.inSync && this.#fallen.delete(id)) {
      this.#tell("up", `${name} has in-sync replicas again`);
    }
  }
}

function movesOf(before: DatedLayout, after: DatedLayout): Move[] {
  const moves = new Map<string, Move>();
  for (const [slot, place] of after.owners.entries()) {
    const from = before.members[(before.owners[slot] ?? 0) - 1];
    const to = after.members[place - 1];
    if (from === undefined || to === undefined || idOf(from) === idOf(to)) continue;
    const way = `${idOf(from)} ${idOf(to)}`;
    const move = moves.get(way) ?? { from, to, slots: 0 };
    move.slots++;
    moves.set(way, move);
  }
  return [...moves.values()];
}
