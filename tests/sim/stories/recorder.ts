/** Renders the messages, ring changes and logs of a story as text. */

import { type NodeRef, type Ring, sameRef, type SlotEntry } from "../../../core/ring/ring.ts";
import {
  type InspectReply,
  ProposalKind,
  type ProposeReply,
  type ProposeRequest,
  RefusalReason,
  type ReplicateBatch,
  type ReplicateReply,
  type SuspectRequest,
} from "../../../proto/gen/kv/v1/cluster.ts";
import type { Cluster } from "../cluster.ts";
import type { Sent } from "../world/network.ts";

const RELEASED = "has released its ownership";

/** Records the order of events but not their times, which would change with every small edit. */
export class Recorder {
  readonly names: Names;
  readonly #lines: { readonly text: string; readonly slots: Set<number> }[] = [];
  /** Each heartbeat repeats the released slots. They are recorded once. */
  readonly #released = new Set<string>();

  constructor(readonly cluster: Cluster) {
    this.names = new Names((id) => cluster.invariants.liveNode(id)?.name);
    cluster.rings.onWrite((ring, before) => {
      const writer = cluster.masters.find(({ program }) => program?.address === ring.writer)?.name;
      for (const line of ringLines(before, ring, writer ?? ring.writer, this.names)) this.write(line);
    });
    cluster.network.onMessage = (sent) => {
      // A stream to an address without a listener ends on the sending machine.
      if (sent.from === sent.to) return;
      for (const [text, slot] of messageLines(sent, this.names)) this.write(text, slot);
    };
    cluster.listeners.owner = (machine, slot, what) => this.write(`${machine} ${what}`, slot);
    cluster.listeners.said = (machine, level, text) => {
      if (level !== "debug") this.write(`${machine} logs: ${this.names.inText(text)}`);
    };
  }

  /** Adds a line, unless the last one has the same text: then the slot is added to that. */
  write(text: string, slot?: number): void {
    if (text.endsWith(RELEASED)) {
      const released = `${text}, slot ${slot}`;
      if (this.#released.has(released)) return;
      this.#released.add(released);
    }
    const last = this.#lines.at(-1);
    const line = last?.text === text ? last : { text, slots: new Set<number>() };
    if (slot !== undefined) line.slots.add(slot);
    if (line !== last) this.#lines.push(line);
  }

  text(): string {
    const lines = this.#lines.map(({ text, slots }) => {
      if (slots.size === 0) return text;
      return `${text}, ${slots.size === 1 ? "slot" : "slots"} ${ranges([...slots].sort((a, b) => a - b))}`;
    });
    return lines.join("\n") + "\n";
  }
}

/** A line about a slot, to be merged with others of the same text. `slot` is undefined for other lines. */
type Line = readonly [text: string, slot: number | undefined];

/** Renders a message between servers, unless it is routine. */
function messageLines({ from, to, path, reply, message }: Sent, names: Names): Line[] {
  const method = path.slice(path.lastIndexOf("/") + 1);
  const about = `${from} -> ${to}: `;
  const lines: readonly Line[] = method === "Replicate"
    ? reply ? replyLines(message as ReplicateReply) : batchLines(message as ReplicateBatch, names)
    : method === "Propose"
    ? reply ? refused(message as ProposeReply) : proposals(message as ProposeRequest, names)
    : method === "Suspect" && !reply
    ? [[`suspects ${names.of((message as SuspectRequest).suspect)}`, undefined]]
    : method === "Inspect" && reply
    ? inspected(message as InspectReply)
    : [];
  return lines.map(([text, slot]) => [about + text, slot]);
}

function proposals({ proposals }: ProposeRequest, names: Names): Line[] {
  return proposals.map(({ slot, epoch, kind, node }) => {
    const verb = kind === ProposalKind.ADD ? "add" : kind === ProposalKind.REMOVE ? "remove" : "hand over to";
    return [`proposes to ${verb} ${names.of(node)}, epoch ${epoch}`, slot];
  });
}

function refused({ refused }: ProposeReply): Line[] {
  return refused.map(({ slot, reason }) => [`REFUSES the proposal: ${RefusalReason[reason]}`, slot]);
}

function batchLines({ from, to, queries, begins, part }: ReplicateBatch, names: Names): Line[] {
  const lines: Line[] = [];
  if (from !== undefined) {
    lines.push([`opens a replication stream from ${names.of(from)} to ${names.of(to)}`, undefined]);
  }
  for (const { slot, epoch } of queries) lines.push([`queries log positions, epoch ${epoch}`, slot]);
  for (const { slot, epoch, prevEpoch, prevLsn } of begins) {
    lines.push([`sends the log after LSN ${prevLsn} of epoch ${prevEpoch}, in epoch ${epoch}`, slot]);
  }
  if (part?.begin !== undefined) lines.push([`sends a snapshot, in epoch ${part.epoch}`, part.slot]);
  return lines;
}

function replyLines({ heartbeat, positions, refusals }: ReplicateReply): Line[] {
  const lines: Line[] = [];
  for (const { slot, epoch, committedLsn, damaged, runEpochs, runLsns } of positions) {
    const runs = runEpochs.map((run, i) => `${runLsns[i]} of epoch ${run}`).join(", ");
    const state = damaged ? ", corrupt" : "";
    const log = `committed ${committedLsn}, log through ${runs || "nothing"}${state}`;
    lines.push([`log position, queried in epoch ${epoch}: ${log}`, slot]);
  }
  heartbeat?.refusedSlots.forEach((slot, i) =>
    lines.push([`grants no lease, knows epoch ${heartbeat.refusedEpochs[i]}`, slot])
  );
  for (const slot of heartbeat?.releasedSlots ?? []) lines.push([RELEASED, slot]);
  for (const { slot, epoch, reason } of refusals) {
    lines.push([`REFUSES the slot, knows epoch ${epoch}: ${reason}`, slot]);
  }
  return lines;
}

/** Omits healthy nodes, because the master polls all the time. */
function inspected({ stuck, unusable }: InspectReply): Line[] {
  const parts = [
    stuck ? "stuck" : "",
    unusable.length > 0 ? `no usable replica of slots ${ranges(unusable)}` : "",
  ].filter((part) => part !== "");
  return parts.length === 0 ? [] : [[`inspected: ${parts.join(", ")}`, undefined]];
}

/** Renders the changes of a ring write. */
function ringLines(before: Ring | undefined, after: Ring, writer: string, names: Names): string[] {
  const lines = [`ring ${after.version} by ${writer}`];
  const labels = (ring: Ring | undefined) =>
    (ring?.nodes ?? []).map((node) =>
      `${names.of(node.ref)} at ${node.label}${node.leaving ? ", leaving" : ""}`
    );
  const standbys = (ring: Ring | undefined) => (ring?.standbys ?? []).map(({ ref }) => names.of(ref));
  lines.push(...listChanges("labels", labels(before), labels(after)));
  lines.push(...listChanges("standbys", standbys(before), standbys(after)));
  const changes = after.slots.flatMap((entry, slot): [number, string][] => {
    const text = entryChange(before?.slots[slot], entry, names);
    return text === undefined ? [] : [[slot, text]];
  });
  for (const [text, slots] of grouped(changes)) lines.push(`  slots ${slots}: ${text}`);
  return lines;
}

function listChanges(what: string, before: readonly string[], after: readonly string[]): string[] {
  return before.join() === after.join() ? [] : [`  ${what}: ${after.join("; ") || "none"}`];
}

function entryChange(before: SlotEntry | undefined, after: SlotEntry, names: Names): string | undefined {
  if (before !== undefined && before.epoch === after.epoch && before.isrSeq === after.isrSeq) {
    return undefined;
  }
  const owner = sameRef(before?.owner, after.owner) ? "" : `owner ${names.of(after.owner)}, `;
  const epoch = before?.epoch === after.epoch ? "" : `epoch ${after.epoch}, `;
  const lineage = before?.lineage === after.lineage ? "" : "by force, ";
  return `${owner}${epoch}${lineage}in sync: ${names.all(after.isr)}`;
}

/** Readable names for the random node IDs. */
class Names {
  readonly #byId = new Map<string, string>();
  /** By id: the processes of the node, in the order in which they were named. */
  readonly #starts = new Map<string, number[]>();

  constructor(readonly nameOf: (id: string) => string | undefined) {}

  /** `data1`, and `data1/2` for its second process start. */
  of(ref: NodeRef | undefined): string {
    if (ref === undefined) return "none";
    const name = this.#byId.get(ref.id) ?? this.nameOf(ref.id) ?? ref.id;
    this.#byId.set(ref.id, name);
    const starts = this.#starts.get(ref.id) ?? [];
    this.#starts.set(ref.id, starts);
    if (!starts.includes(ref.incarnation)) starts.push(ref.incarnation);
    const start = starts.indexOf(ref.incarnation) + 1;
    return start === 1 ? name : `${name}/${start}`;
  }

  all(refs: readonly NodeRef[]): string {
    return refs.map((ref) => this.of(ref)).sort().join(" ");
  }

  /** The text without ids. */
  inText(text: string): string {
    let named = text;
    for (const [id, name] of this.#byId) named = named.replaceAll(id, name);
    return named.replaceAll(/[0-9a-f]{8}-[0-9a-f-]{27}/g, "<id>");
  }
}

/** `0-6 9`: numbers in ascending order, with neighbours as ranges. */
function ranges(numbers: readonly number[]): string {
  const parts: [number, number][] = [];
  for (const number of numbers) {
    const last = parts.at(-1);
    if (last !== undefined && last[1] === number - 1) last[1] = number;
    else parts.push([number, number]);
  }
  return parts.map(([first, last]) => first === last ? `${first}` : `${first}-${last}`).join(" ");
}

/** Joins the slots of equal texts. Texts come in the order of their first slot. */
function grouped(
  texts: Iterable<readonly [slot: number, text: string]>,
): [text: string, slots: string][] {
  const slots = new Map<string, number[]>();
  for (const [slot, text] of texts) {
    const known = slots.get(text);
    if (known === undefined) slots.set(text, [slot]);
    else known.push(slot);
  }
  return [...slots].map(([text, found]) => [text, ranges(found)]);
}
