/** Runs a `TxnRequest` for the stream and for the unary call: validates it, and hands it to the transaction layer. */

import { COMMANDS, conditionFrom } from "../../keyspace/native/table.ts";
import { rowName } from "../../keyspace/rows.ts";
import { runTransaction, type Transaction } from "../../keyspace/native/transaction.ts";
import { readBinary } from "../../platform/bytes.ts";
import { crc32 } from "../../platform/checksum.ts";
import { KvError } from "../../platform/errors.ts";
import { type KeyLayout, TRANSACTION_KEYS_MAX } from "../../platform/limits.ts";
import type { Caller, Clock } from "../../platform/ports.ts";
import { NO_IDENTITY, type WriteIdentity, type WriteRequest } from "../../replication/write.ts";
import { slotOfBytes } from "../../ring/keys.ts";
import { errorFromDetail } from "../../rpc/errors.ts";
import { mix } from "../../storage/entries/sessions.ts";
import type { Batch, BatchReply, RunnableUnit } from "../../txn/batch.ts";
import { CONTENDED_MS_MAX } from "../../txn/slot.ts";
import type { Transactions } from "../../txn/transactions.ts";
import { Outcome, TxnReply, TxnRequest } from "../../../proto/gen/kv/v1/kv.ts";

/** The memory limit for all transactions in progress at a node, including the values that they have read. */
const HELD_BYTES_MAX = 128 << 20;
/** The memory of a condition, write or read, beside its key and value. */
const ENTRY_BYTES = 256;
/** The pause before a read-only transaction is retried that did not get the keys of other slots in time. */
const READ_PAUSE_MS = 10;
/** A transaction stops waiting this long before its deadline, so that its caller still learns that nothing was done. */
const REPLY_MS = 100;

const COMMITTED = new Uint8Array(0);

/**
 * A native transaction's request, with its caller, write ID and deadline. No field of `request` or `identity` is
 * trusted.
 */
export interface IncomingTransaction extends Pick<Batch, "untilMs" | "isAbandoned"> {
  /** The database of all its keys. Default: 0. */
  readonly db?: number;
  /** The transaction runs at the slot of this key. */
  readonly key: Uint8Array;
  readonly request: TxnRequest;
  readonly identity: WriteIdentity;
  readonly caller: Caller;
}

/**
 * Checks the key and value of a native read or write against the limits. A transaction applies these checks to each of
 * its keys.
 */
export interface Validator {
  readFault(key: Uint8Array, db: number): KvError | undefined;
  writeFault(write: Omit<WriteRequest, "key" | "hash"> & { readonly key: Uint8Array }): KvError | undefined;
}

/** Validates and runs the native transactions of one node, within a memory limit. */
export class NativeTransactions {
  /** The memory of the transactions in progress. It is at most HELD_BYTES_MAX. */
  #heldBytes = 0;

  constructor(
    private readonly transactions: Pick<Transactions, "run">,
    private readonly validator: Validator,
    private readonly layout: KeyLayout,
    private readonly clock: Clock,
  ) {}

  /** Runs the transaction, and resolves with its reply. Rejects with KvError. */
  async run(incoming: IncomingTransaction): Promise<TxnReply> {
    const transaction = this.#checked(incoming);
    const { db, conditions, writes, reads } = transaction;
    const keys = [...writes.map(({ key }) => key), ...reads, ...conditions.map(({ key }) => key)];
    const requestBytes = sum(keys, (key) => key.length + ENTRY_BYTES) +
      sum(writes, ({ value }) => value.length);
    let heldBytes = 0;
    const hold = (replyBytes: number) => {
      const more = requestBytes + replyBytes - heldBytes;
      if (this.#heldBytes + more > HELD_BYTES_MAX) {
        throw new KvError("unavailable", "the node has too many transactions in progress; nothing was done");
      }
      this.#heldBytes += more;
      heldBytes += more;
    };
    try {
      hold(0);
      return await this.#complete(incoming, {
        keys: keys.map((key) => rowName(db, readBinary(key))),
        connection: 0,
        age: incoming.request.age,
        stay: true,
        run: (context) => {
          const { failed, values } = runTransaction(context, transaction);
          if (writes.length > 0 && failed.length === 0) return COMMITTED;
          hold(sum(values, ({ value }) => value.length));
          const outcome = failed.length === 0 ? Outcome.DONE : Outcome.CONDITION_FAILED;
          return TxnReply.encode({ outcome, failed, values, age: 0 }).finish();
        },
      });
    } finally {
      this.#heldBytes -= heldBytes;
    }
  }

  /** Submits the transaction until it has a result. Only a batch of the kind `read` may come back without one. */
  async #complete(incoming: IncomingTransaction, first: RunnableUnit): Promise<TxnReply> {
    const { db = 0, key, request, caller, isAbandoned } = incoming;
    const nowMs = this.clock.monotonicMs();
    const untilMs = incoming.untilMs - Math.min(REPLY_MS, (incoming.untilMs - nowMs) / 2);
    const isWrite = request.writes.length > 0;
    const batch: Omit<Batch, "units"> = {
      kind: isWrite ? "transaction" : request.reserve ? "reserve" : "read",
      slot: slotOfBytes(this.layout, key),
      caller,
      identity: isWrite ? incoming.identity : NO_IDENTITY,
      requestHash: isWrite ? requestHash(request, db) : 1,
      untilMs,
      isAbandoned,
    };
    const giveUpMs = Math.min(untilMs, nowMs + CONTENDED_MS_MAX) - 2 * READ_PAUSE_MS;
    for (let unit = first;; await this.clock.sleep(READ_PAUSE_MS)) {
      const { outcome, results, age } = await new Promise<BatchReply>((done, failed) =>
        this.transactions.run({ ...batch, units: [unit] }, { done, failed })
      );
      const result = results[0]?.result;
      if (result?.$case === "refused") throw errorFromDetail(result.refused);
      // A retry gets the logged outcome, and nothing else.
      if (result === undefined || result.$case === "done") {
        const details = TxnReply.decode(result?.done ?? COMMITTED);
        return { ...details, outcome: isWrite ? outcome : details.outcome, age };
      }
      if (isWrite || this.clock.monotonicMs() >= giveUpMs) {
        const message =
          "a key is in use by older commands, or is at a slot that does not reply; nothing was done";
        throw new KvError("unavailable", message, { slot: batch.slot });
      }
      unit = { ...unit, age: result.notDone.age };
    }
  }

  /**
   * Validates the request, and returns its transaction. All limits and rights are checked first, so that the error does
   * not depend on whether the conditions hold.
   */
  #checked({ db = 0, key, request, identity, caller }: IncomingTransaction): Transaction {
    const { conditions, writes, reads } = request;
    checkShape(request);
    for (const each of [key, ...reads, ...conditions.map(({ key }) => key)]) {
      const fault = this.validator.readFault(each, db) ?? caller.refusal("read", each);
      if (fault !== undefined) throw fault;
    }
    for (const { key, value, ttlMs, delete: isDelete } of writes) {
      if (isDelete && (value.length > 0 || ttlMs > 0)) throw invalid("a delete takes no value and no TTL");
      const command = isDelete ? COMMANDS.delete : COMMANDS.put;
      const fault = caller.refusal("write", key) ??
        this.validator.writeFault({ command, db, key, value, ttlMs, condition: undefined, ...identity });
      if (fault !== undefined) throw fault;
    }
    const required = conditions.map(({ key, condition }) => {
      if (condition === undefined) throw invalid("a condition has neither a version nor absent: true");
      return { key, condition: conditionFrom(condition) };
    });
    return { db, conditions: required, writes, reads };
  }
}

function checkShape({ conditions, writes, reads, reserve }: TxnRequest): void {
  for (const [name, { length }] of Object.entries({ conditions, writes, reads })) {
    if (length <= TRANSACTION_KEYS_MAX) continue;
    const message = `the transaction has ${length} ${name}, over the limit of ${TRANSACTION_KEYS_MAX}`;
    throw new KvError("too-large", `${message}; nothing was done`);
  }
  if (writes.length > 0 && (reads.length > 0 || reserve)) {
    throw invalid(
      "a transaction with writes cannot read or reserve: read first, and send the versions as conditions",
    );
  }
}

/**
 * The hash that tells a retry from another request under the same write ID. It is stored with the outcome, so its
 * formula must never change.
 */
function requestHash({ conditions, writes }: TxnRequest, db: number): number {
  const bytes = TxnRequest.encode({
    conditions,
    writes,
    reads: [],
    writeId: undefined,
    age: 0,
    reserve: false,
  });
  return mix(crc32(bytes.finish(), db), COMMANDS.transaction.code) || 1;
}

function sum<T>(items: readonly T[], numberOf: (item: T) => number): number {
  return items.reduce((total, item) => total + numberOf(item), 0);
}

function invalid(message: string): KvError {
  return new KvError("invalid", `${message}; nothing was done`);
}
