/** The placeholders of one front end's stream, by which its closed connections keep the place of their writes. */

import { rowName } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { KEY_BYTES_MAX } from "../../platform/limits.ts";
import type { Caller } from "../../platform/ports.ts";
import { checkDatabase } from "../../platform/spaces.ts";
import type { Batch } from "../../txn/batch.ts";
import type { Placeholder } from "../../txn/placeholder.ts";
import type { Transactions } from "../../txn/transactions.ts";
import type { PlaceholderRequest } from "../../../proto/gen/kv/v1/redis.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/** The memory limit for the placeholders of one stream. Each counts {@link ENTRY_BYTES}, and so does each key. */
const BYTES_MAX = 64 << 20;
const ENTRY_BYTES = 256;

export class Placeholders {
  /** The batches that have a record, and wait for its commit, with their results. */
  readonly committing = new Map<Batch, readonly CommandResult[]>();
  /** The placeholders by slot and connection. One that is used or lost stays until the front end ends it. */
  readonly #entries = new Map<string, { readonly placeholder: Placeholder; bytes: number }>();
  /** The sum of the entries' bytes. */
  #bytes = 0;

  constructor(
    private readonly transactions: Pick<Transactions, "keepPlace">,
    private readonly caller: Caller,
  ) {}

  find(slot: number, connection: number): Placeholder | undefined {
    return this.#entries.size === 0 ? undefined : this.#entries.get(idOf(slot, connection))?.placeholder;
  }

  /**
   * Begins, renews or ends a placeholder, and returns its age. That is 0 if there is none, since none is needed any
   * more. Throws KvError if this node cannot keep the place.
   */
  update(request: PlaceholderRequest): number {
    const { slot, connection, isRenewal, age, isWide, givesWay } = request;
    const id = idOf(slot, connection);
    if (request.isOver || (!isRenewal && request.areAllSent && this.#haveRun(connection))) {
      this.#remove(id);
      return 0;
    }
    let entry = this.#entries.get(id);
    if (isRenewal && entry?.placeholder.isLost !== false) {
      throw new KvError("unavailable", `slot ${slot} has not kept the place of the connection's writes`);
    }
    for (const { db } of request.keys) checkDatabase(db);
    const keys = request.keys.filter(({ key }) =>
      key.length <= KEY_BYTES_MAX && this.caller.refusal("write", key) === undefined
    );
    const bytes = keys.reduce((sum, { key }) => sum + key.length + ENTRY_BYTES, entry ? 0 : ENTRY_BYTES);
    if (this.#bytes + bytes > BYTES_MAX) {
      throw new KvError("too-large", `the keys of this user's closed connections exceed ${BYTES_MAX} bytes`);
    }
    const terms = { caller: this.caller, isWide, givesWay };
    entry ??= { placeholder: this.transactions.keepPlace(slot, terms), bytes: 0 };
    this.#entries.set(id, entry);
    entry.bytes += bytes;
    this.#bytes += bytes;
    entry.placeholder.renew(keys.map(({ db, key }) => rowName(db, readBinary(key))), age);
    return entry.placeholder.placeholderAge;
  }

  /** Whether the connection's batch in flight has logged all its units. Pins would then only delay other writers. */
  #haveRun(connection: number): boolean {
    for (const [{ units }, results] of this.committing) {
      const own = results.filter((_, i) => units[i]!.connection === connection);
      if (own.length > 0) return own.every(({ result }) => result?.$case !== "notDone");
    }
    return false;
  }

  #remove(id: string): void {
    const entry = this.#entries.get(id);
    entry?.placeholder.end("lost");
    this.#bytes -= entry?.bytes ?? 0;
    this.#entries.delete(id);
  }

  close(): void {
    for (const id of this.#entries.keys()) this.#remove(id);
  }
}

function idOf(slot: number, connection: number): string {
  return `${slot} ${connection}`;
}
