/** The call `Dump`: streams the strings in database 0 of this node's slots, each slot as it was at one moment. */

import { Pacer } from "../platform/pacer.ts";
import { flattened, Superseded } from "./paged_strings.ts";
import type { Settle } from "./settle.ts";
import { RowType } from "../keyspace/rows.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { Caller, Incoming, Outgoing, Services } from "../platform/ports.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { checkWholeCopy } from "../ring/following.ts";
import { checkSlots } from "../ring/keys.ts";
import { asKvError } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import { type FrozenEntry, FrozenSlot } from "../storage/entries/frozen_slot.ts";
import { tagOf } from "../storage/log/tags.ts";
import type { DumpEntry, DumpPage, DumpRequest } from "../../proto/gen/kv/v1/kv.ts";

/**
 * One reply of the `Dump` stream ends with the key that brings the bytes read to this size. That also bounds the work
 * of one turn.
 */
const PAGE_BYTES = 256 << 10;
/** An upper bound for an entry's bytes besides its key and value. */
const ENTRY_OVERHEAD_BYTES = 32;
/** The longest that a dump works in one turn. Reading values from the disk blocks the event loop. */
const TURN_MS = 8;
/**
 * How many bytes of long strings, which are stored in pages, a dump reads in the turn in which it captures a slot's
 * state. It reads the others later.
 */
const PAGED_AT_ONCE_BYTES = 8 << 20;
const EMPTY = new Uint8Array(0);

/** The part of `Ownership` that a dump needs. */
type DumpedSlots = Pick<Ownership, "owned"> & Partial<Pick<Ownership, "ring">> & {
  ownerAt(slot: number): Pick<SlotOwner, "checkServing" | "confirm">;
};

/** Serves `Dump` for the slots that this node owns. */
export function bindDump(services: Services, engine: Engine, slots: DumpedSlots, settle: Settle): void {
  services.stream(kv.dump, (pages, caller) => new DumpStream(engine, slots, pages, caller, settle));
}

/** One dump. It sends only while the client reads, and leaves out the keys that the caller may not read. */
export class DumpStream implements Incoming<DumpRequest> {
  #hasRequest = false;
  #isClosed = false;
  /** Ends the wait for a slow client. */
  #resume: () => void = () => {};

  constructor(
    private readonly engine: Engine,
    private readonly slots: DumpedSlots,
    private readonly pages: Outgoing<DumpPage>,
    private readonly caller: Caller,
    private readonly settle: Settle,
  ) {}

  message(request: DumpRequest): void {
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    this.#run(request).then(
      () => this.#isClosed || this.pages.end(),
      (error) => this.#isClosed || this.pages.cancel(asKvError(error)),
    );
  }

  drained(): void {
    this.#resume();
  }

  closed(): void {
    this.#isClosed = true;
    this.#resume();
  }

  async #run({ slots, keysOnly }: DumpRequest): Promise<void> {
    const { clock, settings } = this.engine.options;
    checkSlots(slots, settings.msn);
    let entries: DumpEntry[] = [];
    let bytes = 0;
    const pacer = new Pacer(clock, TURN_MS);
    for (const slot of slots.length > 0 ? slots : [...this.slots.owned]) {
      checkWholeCopy(this.slots.ring);
      using stack = new DisposableStack();
      for (const { key, value, version } of await this.#freeze(slot, stack)) {
        if (key.length > 0 && this.caller.refusal("read", key) === undefined) {
          entries.push({ key, value: keysOnly ? EMPTY : value, version, slot });
        }
        bytes += key.length + value.length + ENTRY_OVERHEAD_BYTES;
        if (bytes < PAGE_BYTES && !pacer.isDue) continue;
        await this.#send(entries);
        await pacer.pause();
        if (this.#isClosed) return;
        entries = [];
        bytes = 0;
      }
    }
    await this.#send(entries);
  }

  /** Captures the slot's strings as they are at one moment. As for a get, the ownership is confirmed first. */
  async #freeze(slot: number, stack: DisposableStack): Promise<Iterable<FrozenEntry>> {
    const owner = () => this.slots.ownerAt(slot);
    await this.settle(slot, { space: 0 }, () => !this.#isClosed);
    await new Promise<void>((resolve, failed) => owner().confirm({ failed }, resolve));
    if (this.#isClosed) return [];
    const { entries, slots } = this.engine.recovered;
    const frozen = stack.use(new FrozenSlot(entries, slots[slot]!));
    const paged = frozenPagedStrings(this.engine, slot);
    owner().checkServing();
    return [...paged, frozen].values().flatMap((part) => part);
  }

  /** Resolves when the client can take another page, or has gone. */
  async #send(entries: DumpEntry[]): Promise<void> {
    if (entries.length === 0 || this.#isClosed) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#resume = resolve;
    if (!this.pages.send({ entries })) await promise;
  }
}

/**
 * Captures the slot's long strings, which are stored in pages, for a dump. The most recently written are read at once,
 * since they tend to change again. The others are read during the iteration, which throws if one has changed meanwhile.
 */
function frozenPagedStrings(engine: Engine, slot: number): Iterable<FrozenEntry>[] {
  const { places } = engine.recovered.entries;
  const state = engine.recovered.slots[slot]!;
  if (state.collections === 0) return [];
  const tag = tagOf(0, RowType.PagedString);
  const rows = places.rowsWhere((row) =>
    places.tag(row) === tag && places.isOf(row, slot) && !state.isFlushed(row)
  );
  const noted = Array.from(rows, (row) => ({ key: places.key(row), version: places.version(row) }));
  const read = ({ key, version }: typeof noted[number]): FrozenEntry[] => {
    const row = engine.readUncached(slot, key, 0);
    if (row?.version !== version) throw new Superseded(slot, key);
    const { type, value } = flattened(engine, { slot, space: 0, key }, row);
    return type === RowType.String ? [{ key: bytesFromBinary(key), value, version }] : [];
  };
  noted.sort((a, b) => a.version - b.version);
  const parts: FrozenEntry[][] = [];
  for (let bytes = 0; noted.length > 0 && bytes < PAGED_AT_ONCE_BYTES;) {
    parts.push(read(noted.pop()!));
    bytes += parts.at(-1)![0]?.value.length ?? 0;
  }
  return [...parts, noted.reverse().values().flatMap(read)];
}
