/** The master's failure detector. */

import type { Registered } from "../cluster/registry.ts";
import { hasSpareMemory, isMemoryFull } from "./memory.ts";
import { NO_PROBES } from "./stragglers/stragglers.ts";
import { type Inspection, type Inspections, type Loss, newestById } from "./view.ts";
import { isAbsence } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { AdaptiveTimeout, type OwnTime, timeoutAfter } from "../platform/own_time.ts";
import type { Address, Cancel, World } from "../platform/ports.ts";
import type { Silences } from "../platform/silences.ts";
import type { RingMark } from "../ring/document.ts";
import { keyOf, membersOf, type NodeRef, type Ring } from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";

const WATCH_PERIOD_MS = 250;
/** A node in the master's own process is inspected only once in this many ticks of the failure detector. */
const ALONE_TICKS = 8;
/**
 * While all processes are well, one that owns no slot is inspected only once in this many ticks of the failure
 * detector. No failover waits for it.
 */
const FOLLOWER_TICKS = 3;
/**
 * How long the master waits for a node's reply to `Inspect` before it decides without it: `min` for a node that usually
 * replies quickly, and up to `max` for a busy one.
 */
const DEADLINE_MS = { min: 400, max: 2000 };
/**
 * The timeout of an inspection's call. A reply that misses its deadline still shows that the process lives, and how
 * busy it is.
 */
const LATE_REPLY_MS = 5000;
/** A master that cannot reach most registered ring members for this long is itself partitioned. */
const CUT_OFF_MS = 3000;
/**
 * A new master waits this long for processes that it has never reached. Each newly reached process restarts the
 * wait.
 */
const FIRST_CONTACT_MS = 5000;
/**
 * The longest that a new master waits for processes that it has never reached, counted from the first one that it
 * reached.
 */
const GATHERING_MS = 30_000;
/** How long the master takes into account a node's report that another process has stopped replying to it. */
const SUSPICION_MS = 1000;
/** A suspected process that used to reply quickly is dead after this much silence. */
const SILENCE_MS = 400;
/** The grace period for the successor of a lost owner, because all of that owner's clients arrive at once. */
const SUCCESSOR_GRACE_MS = 10_000;
/**
 * The shorter grace period for a lost owner's successor whose replies have stayed prompt. Its clients have arrived by
 * then.
 */
const PROMPT_SUCCESSOR_GRACE_MS = 4000;
/**
 * If a silent process replies again, and was paused for less than this share of its silence, the master blames a
 * network outage instead of load.
 */
const OUTAGE_PAUSED_SHARE = 0.25;

export interface NodeWatchOptions extends Pick<World, "clock" | "transport" | "log" | "isAlone"> {
  readonly time: OwnTime;
  /** Returns what the node in the master's process knows of the silence of others, if there is such a node. */
  readonly silences?: (() => Pick<Silences, "silentMs" | "sinceArrivalMs"> | undefined) | undefined;
  /** Called when an input of the master's decisions has changed. */
  readonly changed: () => void;
}

/** A process, and the newest ring that it has reported. */
export interface Met {
  readonly ref: NodeRef;
  readonly address: Address;
  readonly ring: RingMark;
}

/**
 * Inspects the ring's members and the registered processes, collects suspicions, and decides which are lost. A wrong
 * decision costs a short pause but no data, thanks to leases and epochs.
 */
export class NodeWatch {
  readonly #time: OwnTime;
  readonly #stopTicking: Cancel;
  readonly #tickListeners = new Listeners<[]>();
  #watched = new Map<string, Watched>();
  #ring: Ring | undefined;
  /** Until this time, a process that has never replied is not lost. A cluster that starts all at once needs a while. */
  #gatheredMs: number;
  #firstArrivalMs: number | undefined;
  #cutOffSinceMs: number | undefined;
  /** The state of all processes at the last call of `changed`. */
  #notifiedState = "";
  #ticks = 0;
  /** The measurements that inspections ask for. */
  probes = NO_PROBES;

  constructor(private readonly options: NodeWatchOptions) {
    this.#time = options.time;
    this.#gatheredMs = this.#time.nowMs() + FIRST_CONTACT_MS;
    this.#stopTicking = options.clock.every(WATCH_PERIOD_MS, () => this.#tick());
  }

  stop(): void {
    this.#stopTicking();
  }

  /** Calls the listener before each round of inspections. */
  onTick(listener: () => void): Cancel {
    return this.#tickListeners.add(listener);
  }

  /** Sets the processes to watch: the ring's members and the registered ones. */
  follow(ring: Ring, registered: readonly Registered[]): void {
    const before = this.#watched;
    this.#watched = new Map();
    // This includes a node whose data directory was cloned, although the clone has the newer registration.
    const registrations = new Set(registered.map(({ ref }) => keyOf(ref)));
    const watch = (ref: NodeRef, address: Address, inRing: boolean): Watched => {
      const key = keyOf(ref);
      const seen = before.get(key) ?? this.#watched.get(key) ?? new Watched(ref);
      this.#watched.set(key, seen);
      return Object.assign(seen, { address, inRing, registered: registrations.has(key) });
    };
    for (const { ref, address } of newestById(registered).values()) watch(ref, address, false);
    for (const { ref, address, standIn = false } of membersOf(ring)) {
      const seen = watch(ref, address, true);
      // The previous master may have died right after the failover.
      if (standIn && this.#ring === undefined) seen.successorSinceMs = this.#time.nowMs();
    }
    this.#noteSuccessors(ring, before);
    this.#ring = ring;
  }

  #noteSuccessors({ slots }: Ring, before: ReadonlyMap<string, Watched>): void {
    for (const [slot, { owner }] of slots.entries()) {
      const former = this.#ring?.slots[slot]?.owner;
      if (owner === undefined || former === undefined || owner.id === former.id) continue;
      const successor = this.#watched.get(keyOf(owner));
      const wasLost = before.get(keyOf(former))?.loss !== undefined;
      if (successor !== undefined && wasLost) successor.successorSinceMs = this.#time.nowMs();
    }
  }

  /** The ring members that are lost, by node ID. */
  lost(): Map<string, Loss> {
    const nowMs = this.#time.nowMs();
    const lost = new Map<string, Loss>();
    for (const seen of this.#watched.values()) {
      if (!seen.inRing) continue;
      const gatheredMs = this.#hasWaitedBefore(seen.ref) ? nowMs : this.#gatheredMs;
      const loss = seen.judge(nowMs, gatheredMs, () => this.#leavesOneReplica(seen.ref));
      if (loss !== undefined) lost.set(seen.ref.id, loss);
      if (loss !== undefined && loss !== seen.loss) {
        const { ref, address } = seen;
        this.options.log("info", "a process is lost", { node: ref.id, address, why: seen.why(loss) });
      }
      seen.loss = loss;
    }
    return lost;
  }

  /** Whether the node beside this master has already waited for a process as long as a new master would. */
  #hasWaitedBefore({ id }: NodeRef): boolean {
    const silences = this.options.silences?.();
    if (silences === undefined) return false;
    const silentMs = silences.silentMs(id);
    return Math.min(silentMs, silences.sinceArrivalMs) >= FIRST_CONTACT_MS || silentMs >= GATHERING_MS;
  }

  /** Whether a slot of this owner should have three replicas or more, and a failover may leave it with one. */
  #leavesOneReplica({ id }: NodeRef): boolean {
    const ring = this.#ring;
    if (ring === undefined || Math.min(ring.copies, membersOf(ring).length) < 3) return false;
    const survives = (ref: NodeRef) =>
      ref.id !== id && this.#watched.get(keyOf(ref))?.failingSinceMs === undefined;
    return ring.slots.some(({ owner, isr }) => owner?.id === id && isr.filter(survives).length < 2);
  }

  /**
   * Returns the watched processes at whose address nothing listens, or another process does. Each is given as its node
   * ID and incarnation (`keyOf`).
   */
  ended(): Set<string> {
    return new Set([...this.#watched].flatMap(([key, { gone }]) => gone ? [key] : []));
  }

  /** How long each dead ring member has not replied, by node ID. */
  silentMs(): Map<string, number> {
    const nowMs = this.#time.nowMs();
    const dead = [...this.#watched.values()].filter(({ inRing, loss }) => inRing && loss === "dead");
    return new Map(dead.map(({ ref, failingSinceMs = nowMs }) => [ref.id, nowMs - failingSinceMs]));
  }

  /** The replies of the processes whose last inspection succeeded. */
  known(): Inspections {
    return new Map(
      [...this.#watched.values()].flatMap(({ ref, answer, failingSinceMs }) =>
        failingSinceMs !== undefined || answer === undefined ? [] : [[keyOf(ref), answer]]
      ),
    );
  }

  /** The last replies of the processes whose next ones have missed their deadlines, but may still come. */
  overdue(): Inspections {
    const nowMs = this.#time.nowMs();
    return new Map(
      [...this.#watched].flatMap(([key, { answer, gone, failingSinceMs = -Infinity }]) =>
        answer !== undefined && !gone && nowMs - failingSinceMs < LATE_REPLY_MS ? [[key, answer]] : []
      ),
    );
  }

  /** The newest ring of each process that has reported one. */
  met(): Met[] {
    return [...this.#watched.values()].flatMap(({ ref, address, answer }) =>
      answer?.ring === undefined ? [] : [{ ref, address, ring: answer.ring }]
    );
  }

  /** Whether most registered ring members have been unreachable for a while. */
  get cutOff(): boolean {
    const since = this.#cutOffSinceMs;
    return since !== undefined && this.#time.nowMs() - since >= CUT_OFF_MS;
  }

  /**
   * Returns the restarted processes of present or former members that the ring does not list yet, and that have been
   * silent for `forMs`. They are named by `keyOf`.
   */
  unreachedRestarts(forMs: number): string[] {
    const nowMs = this.#time.nowMs();
    const ring = this.#ring;
    if (ring === undefined) return [];
    const isKnown = ({ id }: NodeRef) =>
      membersOf(ring).some(({ ref }) => ref.id === id) || ring.departed?.some((each) => each.id === id);
    return [...this.#watched].flatMap(([key, { ref, inRing, failingSinceMs = nowMs }]) =>
      !inRing && nowMs - failingSinceMs >= forMs && isKnown(ref) ? [key] : []
    );
  }

  /** Inspects every watched process once. */
  async askAll(): Promise<void> {
    await Promise.all([...this.#watched.values()].map((each) => this.#inspect(each)));
  }

  /**
   * Returns fresh replies from these processes. One that is known to be silent is skipped, because its timeout would
   * delay the decision. The periodic inspection notices when it is back.
   */
  async ask(refs: readonly NodeRef[]): Promise<Inspections> {
    const asked = new Set(refs.map((ref) => this.#watched.get(keyOf(ref))));
    const answers = await Promise.all(
      [...asked].map((seen) =>
        seen === undefined || (seen.failingSinceMs !== undefined && !seen.gone)
          ? undefined
          : this.#inspect(seen)
      ),
    );
    return new Map(answers.flatMap((answer) => answer === undefined ? [] : [[keyOf(answer.ref), answer]]));
  }

  /** Inspects a process at once, because a node has reported it as silent. */
  async suspect(ref: NodeRef): Promise<void> {
    const seen = this.#watched.get(keyOf(ref));
    if (seen === undefined) return;
    seen.suspectedMs = this.#time.nowMs();
    seen.metAlive = true;
    await this.#inspect(seen);
    this.#notify();
  }

  #tick(): void {
    const all = [...this.#watched.values()];
    const isSettled = this.options.isAlone && all.every(({ metAlive, inRing }) => metAlive && inRing);
    this.#ticks++;
    if (isSettled && this.#ticks % ALONE_TICKS !== 0) return;
    this.#tickListeners.emit();
    for (const seen of isSettled ? all : this.#due(all)) if (!seen.asking) void this.#inspectInTurn(seen);
    // After a restart the ring still lists the earlier incarnations. A new ring lists no node.
    const listed = new Set(all.filter(({ inRing }) => inRing).map(({ ref }) => ref.id));
    const counts = ({ registered, ref }: Watched) => registered && (listed.size === 0 || listed.has(ref.id));
    const registered = all.filter(counts);
    const failing = registered.filter(({ failingSinceMs }) => failingSinceMs !== undefined);
    if (failing.length * 2 <= registered.length) this.#cutOffSinceMs = undefined;
    else this.#cutOffSinceMs ??= this.#time.nowMs();
    this.#notify();
  }

  /**
   * Returns the processes to send `Inspect` in this tick of the failure detector. While all are healthy, those that own
   * no slot are mostly skipped.
   */
  #due(all: readonly Watched[]): readonly Watched[] {
    const nowMs = this.#time.nowMs();
    const isCalm = !this.probes.isComparing &&
      all.every((seen) => seen.inRing && !seen.asking && seen.isWell(nowMs));
    if (!isCalm || this.#ticks % FOLLOWER_TICKS === 0) return all;
    return all.filter(({ ref }) => this.#ring?.slots.some(({ owner }) => owner?.id === ref.id));
  }

  async #inspectInTurn(seen: Watched): Promise<void> {
    seen.asking = true;
    await this.#inspect(seen);
    seen.asking = false;
    this.#notify();
  }

  /** Inspects a process. Resolves with the reply, or with undefined if none has come by the deadline. */
  #inspect(seen: Watched): Promise<Inspection | undefined> {
    const startMs = this.#time.nowMs();
    const deadlineMs = Math.min(seen.patience.ms(DEADLINE_MS.min, startMs), DEADLINE_MS.max);
    return new Promise((resolve, reject) => {
      const cancel = this.options.clock.after(deadlineMs, () => {
        seen.failed(startMs, false);
        resolve(undefined);
      });
      this.#call(seen, startMs).finally(cancel).then(resolve, reject);
    });
  }

  async #call(seen: Watched, startMs: number, isSecond = false): Promise<Inspection | undefined> {
    const { ref, address } = seen;
    const request = { node: ref, probeDisk: this.probes.isComparing, probeCpu: this.probes.cpus.has(ref.id) };
    try {
      const reply = await this.options.transport.call(address, cluster.inspect, request, LATE_REPLY_MS);
      const { stuck, ringVersion: version, ringNonce: nonce, clusterId } = reply;
      const ring = clusterId === "" ? {} : { ring: { clusterId, version, nonce } };
      const unusable = new Set(reply.unusable);
      const { withLostValues } = reply;
      const answer = {
        ref,
        succession: reply.succession,
        stuck,
        unusable,
        disk: reply.disk,
        cpu: reply.cpu,
        delays: reply.delays,
        memoryShare: reply.memoryShare,
        unbuilt: reply.unbuilt?.slots,
        pausedMs: reply.pausedMs,
        withLostValues,
        unconfirmed: new Set(reply.unconfirmed),
        unreached: reply.links?.broken.flatMap(({ to }) => to ?? []) ?? [],
        ...ring,
      };
      if (!seen.metAlive) this.#arrived();
      const nowMs = this.#time.nowMs();
      const hasFilled = answer.disk?.isFull && !seen.answer?.disk?.isFull;
      // Disks often fill together, and slots must not move to one that only had room some time ago.
      if (hasFilled) this.#watched.forEach((other) => other.forgetDiskBefore(startMs));
      const hasRunOut = isMemoryFull(answer) && !isMemoryFull(seen.answer);
      if (hasRunOut) this.#watched.forEach((other) => other.forgetMemoryBefore(startMs));
      seen.replied(answer, startMs, nowMs);
      for (const other of this.#watched.values()) {
        if (other !== seen && !seen.wasCutOffAt(startMs)) other.anotherReplied(nowMs - startMs);
      }
      return answer;
    } catch (error) {
      seen.failed(startMs, isAbsence(error));
      // A connection also breaks when a busy process misses a keepalive. A second attempt shows whether it still
      // listens.
      const hasBroken = !seen.gone && this.#time.nowMs() - startMs < DEADLINE_MS.min / 2;
      return hasBroken && !isSecond ? await this.#call(seen, startMs, true) : undefined;
    }
  }

  #arrived(): void {
    const nowMs = this.#time.nowMs();
    this.#firstArrivalMs ??= nowMs;
    this.#gatheredMs = Math.min(nowMs + FIRST_CONTACT_MS, this.#firstArrivalMs + GATHERING_MS);
  }

  #notify(): void {
    const lost = [...this.lost()].map(([id, loss]) => `${id} ${loss}`);
    const answering = [...this.#watched.values()].map(({ ref, failingSinceMs, answer }) =>
      failingSinceMs === undefined && answer !== undefined
        ? `${keyOf(ref)} ${[...answer.unusable].join()} ${answer.disk?.isFull} ${isMemoryFull(answer)} ${
          answer.unreached?.map(keyOf)
        }`
        : ""
    );
    const later = [...this.#watched.values()].map(({ answer }) => answer?.succession?.later.length);
    const now = [...lost, ...answering, ...later, ...this.ended(), this.cutOff].join(";");
    if (now === this.#notifiedState) return;
    this.#notifiedState = now;
    this.options.changed();
  }
}

/** What the master knows about one process. All times are {@link OwnTime}. */
export class Watched {
  address: Address = "";
  registered = false;
  inRing = false;
  asking = false;
  /** Why the process is lost, by the latest result of {@link judge}, or undefined if it is not. */
  loss: Loss | undefined;
  /** Whether the process has replied to this master, or a node has reported that it was alive. */
  metAlive = false;
  answer: Inspection | undefined;
  /** When the current run of failed inspections began. */
  failingSinceMs: number | undefined;
  /** Whether the last call found no listener at the process's address, or another process. */
  gone = false;
  readonly patience = new AdaptiveTimeout();
  /** When a node last reported the process as silent. */
  suspectedMs: number | undefined;
  /** When the process took over slots from a lost owner. */
  successorSinceMs = -Infinity;
  /**
   * The start of the latest inspection that got a reply, or found the process gone. The results of inspections that
   * began earlier are ignored.
   */
  #settledMs = -Infinity;
  #repliedMs = -Infinity;
  /**
   * When the process last came back from an outage of the network. Calls from before then say nothing about its load.
   */
  #reconnectedMs = -Infinity;
  /** The slowest reply of another process since this one's last reply. */
  #othersSlowestMs = 0;

  constructor(readonly ref: NodeRef) {}

  /** Records the reply to the inspection that began at `startMs`. */
  replied(answer: Inspection, startMs: number, nowMs: number): void {
    if (startMs < this.#settledMs) return;
    // The calls before this one may have ended with their connection, but the process kept them waiting too.
    const wasSilent = this.answer !== undefined && !this.gone;
    const sinceMs = wasSilent ? Math.min(startMs, this.failingSinceMs ?? startMs) : startMs;
    if (this.loss === "dead" && this.#hasRunFor(answer, nowMs - sinceMs)) this.#reconnectedMs = nowMs;
    if (!this.wasCutOffAt(sinceMs)) this.patience.answered(nowMs - sinceMs, nowMs);
    this.#settledMs = startMs;
    this.#repliedMs = nowMs;
    this.#othersSlowestMs = 0;
    Object.assign(this, { answer, metAlive: true, failingSinceMs: undefined, gone: false });
  }

  /**
   * Whether the process kept running during a silence of `silentMs`, by the pauses that its new reply reports. If so,
   * it was cut off, and not busy.
   */
  #hasRunFor({ pausedMs }: Inspection, silentMs: number): boolean {
    const beforeMs = this.answer?.pausedMs;
    return pausedMs !== undefined && beforeMs !== undefined &&
      pausedMs - beforeMs < OUTAGE_PAUSED_SHARE * silentMs;
  }

  /**
   * Forgets the process's report that its disk has room, if that inspection began before `atMs`. Disks often fill
   * together.
   */
  forgetDiskBefore(atMs: number): void {
    if (this.answer?.disk?.hasRoom && this.#settledMs < atMs) {
      this.answer = { ...this.answer, disk: undefined };
    }
  }

  /**
   * Forgets the process's report that it has spare memory, if that inspection began before `atMs`. Replicas fill at the
   * same rate.
   */
  forgetMemoryBefore(atMs: number): void {
    if (this.answer !== undefined && hasSpareMemory(this.answer) && this.#settledMs < atMs) {
      this.answer = { ...this.answer, memoryShare: undefined };
    }
  }

  wasCutOffAt(atMs: number): boolean {
    return atMs < this.#reconnectedMs;
  }

  /** Whether the process answers, reports nothing amiss, and has not been slow lately. */
  isWell(nowMs: number): boolean {
    const { answer } = this;
    if (answer === undefined || this.failingSinceMs !== undefined || this.#hasBeenSlow(nowMs)) return false;
    return !answer.stuck && !answer.disk?.isFull && !isMemoryFull(answer) && !answer.unreached?.length;
  }

  #hasBeenSlow(nowMs: number): boolean {
    return this.patience.ms(SILENCE_MS, nowMs) > SILENCE_MS;
  }

  /**
   * Notes how long another process took to reply. A sudden load slows all processes, and the busiest one is the last to
   * show that by a reply of its own.
   */
  anotherReplied(tookMs: number): void {
    if (this.loss === undefined) this.#othersSlowestMs = Math.max(this.#othersSlowestMs, tookMs);
  }

  /** Records that the inspection that began at `startMs` has failed, or is overdue. */
  failed(startMs: number, gone: boolean): void {
    if (startMs < this.#settledMs) return;
    if (gone) this.#settledMs = startMs;
    this.failingSinceMs ??= Math.max(startMs, this.#repliedMs);
    this.gone = gone;
  }

  /**
   * Returns why the process counts as lost, or undefined if it does not. Missing replies alone prove little: another
   * node must report the silence too, or it must last longer.
   */
  judge(nowMs: number, gatheredMs: number, leavesOneReplica: () => boolean): Loss | undefined {
    if (this.failingSinceMs === undefined) return this.answer?.stuck ? "stuck" : undefined;
    if (!this.metAlive && nowMs < gatheredMs) return undefined;
    if (this.gone) return "dead";
    // A silence that begins while its clients arrive may be their doing.
    const isProven = this.failingSinceMs - this.successorSinceMs >= PROMPT_SUCCESSOR_GRACE_MS &&
      !this.#hasBeenSlow(nowMs);
    const hasGrace = !isProven && nowMs - this.successorSinceMs < SUCCESSOR_GRACE_MS;
    if (this.answer !== undefined && hasGrace) return undefined;
    const suspected = this.suspectedMs !== undefined && nowMs - this.suspectedMs <= SUSPICION_MS;
    const allowedMs = suspected && !leavesOneReplica()
      ? Math.max(this.patience.ms(SILENCE_MS, nowMs), timeoutAfter(this.#othersSlowestMs))
      : this.patience.extendedMs(SILENCE_MS, nowMs);
    return nowMs - this.failingSinceMs >= allowedMs ? "dead" : undefined;
  }

  why(loss: Loss): string {
    if (loss === "stuck") return "its disk accepts no writes";
    return this.gone ? "nothing listens at its address" : "it does not answer";
  }
}
