/** What a large holder has from one grantor: names, parts that it has yet to deliver, and the exchanges that carry both. */

import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { TextSet } from "../../platform/text_map.ts";
import type { Ring } from "../../ring/ring.ts";
import { NAME_BYTES_MAX } from "../delegation/holding.ts";
import { commonPrefixes, type GrantScope, isPrefix, NameMap } from "../delegation/names.ts";
import { quarantineRefused } from "../delegation/refused.ts";
import { compareMarks, type MessageBody, NO_MARK, type SlotParts, STUCK_MS } from "../slot.ts";
import type { Part, Staged } from "./parts.ts";
import type { Exchange, ExchangeReply } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * The delay before an unanswered exchange is first sent again. With a backoff it doubles each time, up to
 * `RESEND_MS_MAX`.
 */
const RESEND_MS_MIN = 200;
const RESEND_MS_MAX = 1600;
/** An exchange counts as large, and is resent with a backoff, if it has this many names or any part. */
const MANY_NAMES = 32;
/** A refused ask is sent again after this time, unless an offer comes first. The grantor must not forget it meanwhile. */
const ASK_AGAIN_MS = 30;
/**
 * The most prefixes that a large unit asks of one grantor before it merges them. The grantor compares each key that is
 * used with all prefixes that it has granted.
 */
const PREFIXES_MAX = 16;
/** The interval at which the holder answers recalls of a name that it keeps, to show that it is alive. */
const KEEP_ALIVE_MS = 100;
/** A large unit is held up once pins have kept it from its names for this long. */
const PINNED_MS_MAX = 2 * STUCK_MS;

interface InFlight {
  readonly exchange: Exchange;
  /** The size of the parts that the exchange carries, where a full part counts 1. */
  readonly weight: number;
  /**
   * Whether the large unit has given up all its names since this exchange was sent. If so, the grants in the reply are
   * ignored.
   */
  isOutdated: boolean;
  /** The ring under which the resend delay has grown. A new ring resets that delay. */
  ring: Ring | undefined;
  resendMs: number;
  sentMs: number;
}

/**
 * The names that a large unit has from one grantor, and the parts that it has yet to deliver there. This state is in
 * memory only. Names are gained one by one, and end together.
 */
export class StagingHolding {
  /** The grantor's last reply to an exchange. */
  reply: ExchangeReply | undefined;
  /** Whether the grantor has lost data since the names were last released. */
  isLost = false;
  /** Whether parts that the grantor has refused are being saved to quarantine, so that they must not be deleted yet. */
  isQuarantining = false;
  /** The names that the unit holds. Each is in the grantor's committed row for this holder, under this epoch. */
  readonly #held = new NameMap<true>();
  readonly #asks = new NameMap<true>();
  /** The total size of the names that are held or asked for. */
  #nameBytes = 0;
  #priority = Infinity;
  #isRefused = false;
  /**
   * Since when the grantor has refused all asks, although neither a large unit nor a silent slot has the names. It is
   * Infinity otherwise.
   */
  #pinnedSinceMs = Infinity;
  #askAtMs = 0;
  /**
   * The parts that the grantor has yet to apply, in log order. While there are any, a committed commit row covers them,
   * and no name is held or asked for.
   */
  #undelivered: readonly Part[] = [];
  /**
   * Whether an exchange is due that ends all of this holder's grants at the grantor. It must ask for no names, since an
   * ask would inherit a released name ahead of older waiters.
   */
  #isDue = false;
  #inFlight: InFlight | undefined;
  #keptAliveMs = -Infinity;
  /** Whether resends back off, which they do once a large exchange has been sent. */
  #backsOff = false;

  constructor(
    private readonly parts: SlotParts,
    private readonly staged: Staged,
    readonly grantor: number,
  ) {}

  get isQuiet(): boolean {
    return this.#inFlight === undefined && !this.#isDue && !this.isQuarantining;
  }

  get isDelivered(): boolean {
    return this.#undelivered.length === 0;
  }

  /** Whether the grantor has refused a name, because another unit has it. */
  get isRefused(): boolean {
    return this.#isRefused;
  }

  /** Returns whether the name is held, and asks for it if not. */
  acquire(name: GrantScope, priority: number): boolean {
    assert(this.isDelivered, "a holder number serves one unit at a time");
    if (this.#held.covers(name)) return true;
    if (this.#asks.covers(name)) return false;
    this.#priority = priority;
    this.#asks.set(name, true);
    this.#nameBytes += name.length;
    const prefixes = this.#held.prefixes.size + this.#asks.prefixes.size;
    if (this.#nameBytes > NAME_BYTES_MAX || (isPrefix(name) && prefixes > PREFIXES_MAX)) this.#widen();
    return false;
  }

  /**
   * Replaces the pending asks for single names by asks for key prefixes that cover all names held or asked for. Each
   * exchange lists all names, so there must not be too many.
   */
  #widen(): void {
    const lengthMax = this.#nameBytes > 2 * NAME_BYTES_MAX ? 0 : Infinity;
    const prefixes = commonPrefixes([...this.#held.keys(), ...this.#asks.keys()], lengthMax);
    this.#asks.clear();
    for (const name of prefixes) if (!this.#held.covers(name)) this.#asks.set(name, true);
  }

  holds(name: GrantScope): boolean {
    return this.#held.has(name);
  }

  /** Gives up all names. The grants end once these parts have been delivered to the grantor. */
  release(parts: readonly Part[]): void {
    this.#isDue ||= this.#nameBytes + parts.length > 0;
    this.#undelivered = parts;
    this.#held.clear();
    this.#asks.clear();
    this.#nameBytes = this.#askAtMs = 0;
    this.#isRefused = this.isLost = false;
    this.#pinnedSinceMs = Infinity;
    if (this.#inFlight !== undefined) this.#inFlight.isOutdated = true;
  }

  /** Makes an exchange due, only to get a fresh reply from the grantor. */
  refresh(): void {
    this.#isDue = true;
  }

  recalled(name: GrantScope, nowMs: number): void {
    if (!this.#held.has(name) && this.isDelivered) {
      // A former owner of the slot held the name. Any complete exchange ends that grant.
      this.#isDue ||= this.#inFlight === undefined;
    } else if (nowMs - this.#keptAliveMs >= KEEP_ALIVE_MS && !this.#isSilent(nowMs)) {
      this.#keptAliveMs = nowMs;
      this.send({ $case: "keepAlive", keepAlive: {} });
    }
  }

  offered(): void {
    this.#askAtMs = 0;
  }

  /** Whether the unit waits for a grantor, or for a name's present holder, that does not reply. */
  isStuck(nowMs: number): boolean {
    return this.#isSilent(nowMs) || (this.#isRefused && this.reply!.overdue.length > 0);
  }

  /** Whether the pins of older units have kept the unit from its names for long. */
  isHeldUp(nowMs: number): boolean {
    return nowMs - this.#pinnedSinceMs >= this.parts.latency.scale(PINNED_MS_MAX) && !this.#isSilent(nowMs);
  }

  #isSilent(nowMs: number): boolean {
    return nowMs - (this.#inFlight?.exchange.sentMs ?? nowMs) >= this.parts.latency.scale(STUCK_MS);
  }

  /**
   * Returns the size of the parts in flight, where a full part counts 1. It is 0 if the grantor does not reply, which
   * must not hold up the others.
   */
  weightInFlight(nowMs: number): number {
    return this.#inFlight === undefined || this.#isSilent(nowMs) ? 0 : this.#inFlight.weight;
  }

  /**
   * Resends the exchange in flight if its reply is overdue, or starts one that is due. Returns the size of the parts
   * that a new exchange carries, where a full part counts 1.
   */
  flush(nowMs: number, maySendParts: boolean): number {
    if (this.#inFlight !== undefined) {
      this.#resendIfDue(this.#inFlight, nowMs);
      return 0;
    }
    if (this.#isDue ? !this.isDelivered && !maySendParts : this.#asks.size === 0 || nowMs < this.#askAtMs) {
      return 0;
    }
    const { records, weight } = this.staged.read(this.#undelivered);
    if (records.length === 0 && !this.isDelivered) return 0;
    const asked = this.#isDue ? [] : [...this.#asks.keys()];
    const exchange: Exchange = {
      id: { epoch: this.parts.owner.epoch, number: this.parts.nextExchange() },
      base: this.reply?.grant?.id ?? NO_MARK,
      records,
      more: records.length < this.#undelivered.length,
      keep: [...this.#held.keys()].map(bytesFromBinary),
      asks: asked.map((name) => ({ name: bytesFromBinary(name), priority: this.#priority })),
      sentMs: nowMs,
    };
    this.#isDue = exchange.more;
    this.#backsOff ||= records.length > 0 || exchange.keep.length + asked.length >= MANY_NAMES;
    const { ring } = this.parts.ownership;
    this.#inFlight = { exchange, weight, isOutdated: false, ring, resendMs: RESEND_MS_MIN, sentMs: nowMs };
    this.#transmit(this.#inFlight, nowMs);
    return weight;
  }

  /**
   * Sends the exchange in flight again if its reply is overdue. Large exchanges back off, since their duplicates can
   * keep a starved grantor from renewing its lease, so that it never replies. While all are small there is no backoff,
   * because a grantor whose lease comes and goes drops many of them.
   *
   * A new ring resets the delay, since it may bring a new grantor that has not seen the exchange.
   */
  #resendIfDue(inFlight: InFlight, nowMs: number): void {
    const { latency, ownership: { ring } } = this.parts;
    if (ring !== inFlight.ring) {
      inFlight.ring = ring;
      inFlight.resendMs = RESEND_MS_MIN;
    }
    if (nowMs - inFlight.sentMs < latency.stretch(inFlight.resendMs)) return;
    if (this.#backsOff) inFlight.resendMs = Math.min(RESEND_MS_MAX, 2 * inFlight.resendMs);
    this.#transmit(inFlight, nowMs);
  }

  replied(reply: ExchangeReply, nowMs: number): void {
    const inFlight = this.#inFlight;
    const { grant } = reply;
    if (inFlight === undefined || grant === undefined || compareMarks(reply.id, inFlight.exchange.id) !== 0) {
      return;
    }
    this.#inFlight = undefined;
    this.reply = reply;
    if (grant.lost) return this.#lose(reply);
    // A former owner of the slot may have delivered more parts.
    this.#undelivered = this.#undelivered.filter(({ position }) => compareMarks(position, grant.through) > 0);
    if (inFlight.isOutdated || inFlight.exchange.asks.length === 0) return;
    const granted = new TextSet(grant.names.map((name) => readBinary(name)));
    const asked = inFlight.exchange.asks.map(({ name }) => readBinary(name));
    for (const name of asked.filter((name) => granted.has(name))) {
      this.#asks.delete(name);
      this.#held.set(name, true);
    }
    this.#isRefused = asked.some((name) => !granted.has(name));
    if (this.#isRefused) this.#askAtMs = nowMs + ASK_AGAIN_MS;
    const isPinned = !asked.some((name) => granted.has(name)) && !reply.isBehindLarge &&
      reply.overdue.length === 0;
    this.#pinnedSinceMs = isPinned ? Math.min(this.#pinnedSinceMs, nowMs) : Infinity;
  }

  send(body: MessageBody): void {
    this.parts.send(this.staged.holder, this.grantor, body);
  }

  /**
   * Drops all names and quarantines the undelivered parts, because the grantor has lost data by a forced owner or an
   * unclean election.
   */
  #lose({ offsetMs }: ExchangeReply): void {
    const refused = this.#undelivered;
    const hadNames = this.#held.size > 0;
    this.release([]);
    this.isLost = hadNames;
    if (refused.length === 0) return;
    const { grantor, parts, staged } = this;
    const writes = { grantor, holder: staged.holder, offsetMs, records: staged.readAll(refused) };
    const saved = quarantineRefused(parts, writes, () => staged.someKeys(refused));
    this.isQuarantining = true;
    void saved.then(() => {
      this.isQuarantining = false;
      parts.wake();
    });
  }

  #transmit(inFlight: InFlight, nowMs: number): void {
    inFlight.sentMs = nowMs;
    this.send({ $case: "exchange", exchange: inFlight.exchange });
  }
}
