/** Deletes orphaned replicas: those that the ring no longer assigns to this node. */

import { KvError, messageOf } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import type { Ownership } from "./ownership.ts";
import { sharedLsn } from "./history.ts";
import { surplusOf } from "./quarantine.ts";
import type { Replica } from "./replica.ts";
import type { SlotOwner } from "./slot_owner.ts";
import { hasUseFor, placementOf } from "../ring/placement.ts";
import {
  addressOf,
  checkMeant,
  isAheadOf,
  keyOf,
  type NodeRef,
  type Ring,
  type SlotEntry,
  slotRuns,
} from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Engine, SlotView } from "../storage/engine.ts";
import { hasTerms } from "../storage/log/terms.ts";
import type {
  MayDeleteReply,
  MayDeleteRequest,
  OldCopy,
  SlotHistory,
  SlotPosition,
} from "../../proto/gen/kv/v1/cluster.ts";

const SCAN_PERIOD_MS = 3000;
const ASK_AGAIN_MS = 200;
/**
 * The most replicas that one periodic search for unneeded replicas deletes. Each costs an fsync, and the time to remove
 * its keys from memory.
 */
const DELETED_PER_SCAN_MAX = 32;
/**
 * The most slot histories that one reply carries, so that it fits into a message. The other replicas are answered at
 * the next scan.
 */
const HISTORIES_MAX = 32;
/**
 * The reason for keeping a replica that may be ahead of its owner. The ring does not always show this: an owner without
 * followers records no unclean election.
 */
const AHEAD = "it may have writes that the owner lacks";

interface OrphansParts extends Pick<World, "clock" | "log" | "transport"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly ownership: Ownership;
  readonly replica: Replica;
}

/** An orphaned replica, with the slot's owner and the ring entry that orphans it. */
interface Orphan {
  readonly slot: number;
  readonly owner: NodeRef;
  readonly entry: SlotEntry;
}

/**
 * Deletes replicas of slots that this node neither owns nor should follow, once each slot's owner has agreed. As an
 * owner, it answers the same request from other nodes.
 */
export class Orphans {
  readonly #cancel: Cancel;
  /**
   * For each replica that the last periodic scan found this node no longer needs, the slot's entry in the ring at that
   * time. The slot's owner is asked for permission to delete it when two scans in a row find the same entry.
   */
  #before = new Map<number, SlotEntry>();
  #busy = false;
  #stopped = false;

  constructor(private readonly parts: OrphansParts) {
    this.#cancel = parts.clock.every(SCAN_PERIOD_MS, () => void this.#scan());
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  /**
   * Cleans up after this node has left the cluster: deletes the replicas that their owners allow, without a second
   * scan, and stops. Replicas that are not deleted `withinMs` stay in the directory.
   */
  async settle(withinMs: number): Promise<void> {
    const { clock, engine, log, ownership } = this.parts;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = clock.after(withinMs, resolve);
    await Promise.race([this.#deleteAll().then(() => engine.compacted()), promise]);
    cancel();
    this.stop();
    const kept = ownership.ring === undefined ? [] : this.#found(ownership.ring);
    if (kept.length === 0) return;
    const message = "replicas stay in the directory, because their owners still need them or did not reply";
    log("info", message, { slots: slotRuns(kept.map(({ slot }) => slot)) });
  }

  /** Tells another node which of its orphaned replicas of this node's slots it may delete. */
  answer({ from, to, copies }: MayDeleteRequest): MayDeleteReply {
    const { self, log, ownership: { owners } } = this.parts;
    checkMeant(to, self);
    if (from === undefined) throw new KvError("invalid", "the request does not say who asks");
    const slots: number[] = [];
    const ahead: number[] = [];
    const histories: SlotHistory[] = [];
    for (const copy of copies) {
      const slot = copy.position?.slot ?? -1;
      const reason = whyKept(owners.get(slot), from, copy);
      const isByHistory = reason === AHEAD && listsTerms(copy.position);
      if (isByHistory && histories.length === HISTORIES_MAX) continue;
      if (isByHistory) histories.push({ slot, history: owners.get(slot)!.historyFrom(0) });
      if (reason === AHEAD) ahead.push(slot);
      if (reason === undefined) slots.push(slot);
      else log("debug", "an orphaned replica must be kept", { slot, node: from.id, reason });
    }
    return { slots, ahead, histories };
  }

  async #deleteAll(): Promise<void> {
    const { clock, engine, ownership } = this.parts;
    while (ownership.ring !== undefined && !this.#stopped) {
      const found = this.#found(ownership.ring);
      // A replica that is being quarantined is found again afterwards.
      const isBusy = ownership.ring.slots.some((_, slot) => engine.slot(slot).busy !== undefined);
      if (found.length === 0 && !isBusy) return;
      await this.#deleteAgreed(ownership.ring, found);
      await clock.sleep(ASK_AGAIN_MS);
    }
  }

  async #scan(): Promise<void> {
    const { self, ownership: { ring } } = this.parts;
    // A node that is not listed is about to join, and will need its replicas.
    if (ring === undefined || addressOf(ring, self) === undefined) return this.#before.clear();
    const found = this.#found(ring);
    const lasting = found.filter(({ slot, entry }) => isSame(this.#before.get(slot), entry));
    this.#before = new Map(found.map(({ slot, entry }) => [slot, entry]));
    if (lasting.length > 0) await this.#deleteAgreed(ring, lasting);
  }

  #found(ring: Ring): Orphan[] {
    const { self, engine } = this.parts;
    const placement = placementOf(ring);
    return ring.slots.flatMap((entry, slot) => {
      const { owner } = entry;
      if (owner === undefined || !isHeld(engine.slot(slot))) return [];
      return hasUseFor(ring, slot, self.id, placement) ? [] : [{ slot, owner, entry }];
    });
  }

  async #deleteAgreed(ring: Ring, orphans: readonly Orphan[]): Promise<void> {
    if (this.#busy) return;
    this.#busy = true;
    try {
      const byOwner = Map.groupBy(orphans, ({ owner }) => keyOf(owner));
      const agreed = await Promise.all([...byOwner.values()].map((each) => this.#ask(ring, each)));
      await this.#delete(ring, agreed.flat().slice(0, DELETED_PER_SCAN_MAX));
    } catch (error) {
      this.parts.log("debug", "orphaned replicas are not deleted yet", { error: messageOf(error) });
    }
    this.#busy = false;
  }

  /** Asks the owner of these slots, and returns the replicas that may be deleted. */
  async #ask(ring: Ring, orphans: readonly Orphan[]): Promise<readonly Orphan[]> {
    const { self, transport, replica, ownership, log } = this.parts;
    const to = orphans[0]!.owner;
    const address = addressOf(ring, to);
    if (address === undefined) return [];
    const copies = orphans.map(({ slot, entry }): OldCopy => (
      { position: replica.offer(slot, entry.epoch), isrSeq: entry.isrSeq, aside: this.#isSaved(slot, entry) }
    ));
    for (const orphan of orphans) this.#quarantineByRing(orphan);
    const request = { from: self, to, copies };
    try {
      const reply = await transport.call(address, cluster.mayDelete, request, RPC_TIMEOUT_MS);
      if (this.#stopped || ownership.ring !== ring) return [];
      return orphans.filter((orphan) =>
        reply.slots.includes(orphan.slot) || this.#settleAhead(orphan, reply)
      );
    } catch (error) {
      const fields = { node: to.id, error: messageOf(error) };
      log("debug", "an owner did not reply whether replicas may be deleted", fields);
      return [];
    }
  }

  /**
   * Quarantines an unneeded replica whose log has no terms, if the ring says that it may have writes that the owner
   * lacks. Without terms, its log cannot be compared with the owner's.
   */
  #quarantineByRing({ slot, entry }: Orphan): void {
    const { engine, replica } = this.parts;
    const log = engine.slot(slot);
    const surplus = hasTerms(log) ? undefined : surplusOf(log, entry);
    if (surplus !== undefined) replica.quarantineOffered(slot, surplus);
  }

  /**
   * Quarantines an unneeded replica that, by its owner's reply, may have writes which the owner lacks. Returns true if
   * it may be deleted after all, because the owner's history shows that nothing would be lost.
   */
  #settleAhead({ slot, entry }: Orphan, { ahead, histories }: MayDeleteReply): boolean {
    if (!ahead.includes(slot)) return false;
    const { engine, replica } = this.parts;
    const history = histories.find((each) => each.slot === slot)?.history;
    const surplus = history === undefined ? {} : surplusOf(engine.slot(slot), entry, history);
    if (surplus !== undefined) replica.quarantineOffered(slot, surplus);
    return surplus === undefined;
  }

  /**
   * Whether this node's replica of the slot may be deleted without losing writes: either it is quarantined in `aside/`,
   * or it predates a forced owner, has no terms in its log, and has nothing to save.
   */
  #isSaved(slot: number, entry: SlotEntry): boolean {
    const { engine } = this.parts;
    const log = engine.slot(slot);
    const isEmpty = log.committedEpoch < (entry.lineage ?? 0) && !hasTerms(log) &&
      surplusOf(log, entry) === undefined;
    return isEmpty || engine.rescue.isQuarantined(slot);
  }

  /**
   * Deletes the replicas that their owners have agreed to. A newer ring voids the agreement, and the next scan starts
   * over.
   */
  async #delete(asked: Ring, agreed: readonly Orphan[]): Promise<void> {
    const { engine, replica, ownership } = this.parts;
    if (this.#stopped || ownership.ring !== asked) return;
    let keys = 0;
    const deletions = agreed.flatMap(({ slot, entry }) => {
      const held = engine.slot(slot).keys;
      const deletion = replica.deleteOffered(slot, entry.epoch);
      if (deletion === undefined) return [];
      keys += held;
      return [deletion.then(() => slot)];
    });
    if (deletions.length > 0) this.#tellDeleted(await Promise.all(deletions), keys);
  }

  #tellDeleted(deleted: readonly number[], keys: number): void {
    const slots = slotRuns(deleted.toSorted((a, b) => a - b));
    const message = "orphaned replicas are deleted";
    this.parts.log(keys > 0 ? "info" : "debug", message, { slots, keys });
  }
}

/**
 * Whether this node has a replica of the slot that could be deleted. A corrupt replica stays, because its content is
 * unknown.
 */
function isHeld({ lastLsn, keys, damage, busy }: SlotView): boolean {
  const hasContent = lastLsn > 0 || keys > 0;
  return damage === undefined && busy === undefined && hasContent;
}

function listsTerms(position: SlotPosition | undefined): boolean {
  return (position?.history?.terms.length ?? 0) > 0;
}

function isSame(a: SlotEntry | undefined, b: SlotEntry): boolean {
  return a?.epoch === b.epoch && a.isrSeq === b.isrSeq;
}

/**
 * Why the replica must be kept; undefined: it may be deleted.
 *
 * - Any future ring has only members of the effective in-sync set in sync. A node that follows later is first asked
 *   what it has.
 * - Until all intended followers are in sync, this may be the only replica besides the owner's.
 * - A replica that may have acknowledged writes which the slot's history lacks must be quarantined in aside/ first.
 *   If it has terms, its node decides that by the owner's history.
 * - Without terms, an uncommitted record of an earlier epoch is in the history, or was never acknowledged. The owner
 *   need not know which, and often cannot: it keeps only recent records.
 */
export function whyKept(
  owner: SlotOwner | undefined,
  { id }: NodeRef,
  { position, isrSeq, aside }: OldCopy,
): string | undefined {
  const lastLsn = position?.runLsns.at(-1);
  if (position === undefined || lastLsn === undefined) return "the request lacks its position";
  if (owner?.epoch !== position.epoch || !owner.hasLease) return "the slot is not served here in that epoch";
  const { inSync } = owner;
  if (inSync.isrSeq !== isrSeq) return "the ring is another one here";
  if (inSync.followers.some(({ ref }) => ref.id === id)) return "it is in sync, or is to be";
  if (position.damaged) return "it is corrupt, so its content is unknown";
  if (lastLsn === 0) return undefined;
  if (inSync.followers.some(({ inRing }) => !inRing)) return "others are to have it first";
  if (aside) return undefined;
  const unlessUncommitted = lastLsn > owner.committedLsn
    ? "its last records are not known to be in the slot's history"
    : undefined;
  if (listsTerms(position)) {
    return sharedLsn(owner.historyFrom(lastLsn), position.history!) === lastLsn ? unlessUncommitted : AHEAD;
  }
  if (position.runEpochs[0]! < owner.lineage) return "it is of an earlier lineage";
  if (isAheadOf(owner.alone, position.runEpochs.at(-1)!, position.runLsns.at(-1)!)) {
    return AHEAD;
  }
  if (position.runEpochs.at(-1)! < owner.epoch) {
    return position.committedLsn >= owner.startLsn ? AHEAD : undefined;
  }
  return unlessUncommitted;
}
