/** Serves unary gRPC calls on single keys. */

import { keyOfTransaction, type OwnKeys } from "../../cluster/key_calls.ts";
import type { Command, WriteCommand } from "../../keyspace/native/command.ts";
import { COMMANDS, conditionFrom } from "../../keyspace/native/table.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Call, Caller, Clock } from "../../platform/ports.ts";
import { NO_IDENTITY, type WriteIdentity } from "../../replication/write.ts";
import { asKvError, errorToDetail } from "../../rpc/errors.ts";
import type { Executor } from "./executor.ts";
import type { Counted, OperationMetrics } from "../operation_metrics.ts";
import type {
  AddReply,
  AddRequest,
  DeleteRequest,
  GetReply,
  GetRequest,
  PutRequest,
  TxnReply,
  TxnRequest,
  WriteId,
  WriteReply,
} from "../../../proto/gen/kv/v1/kv.ts";

const EMPTY = new Uint8Array(0);

/** Turns each call into a command for the executor. */
export class UnaryCalls implements OwnKeys {
  constructor(
    private readonly executor: Executor,
    private readonly metrics: OperationMetrics,
    private readonly clock: Clock,
  ) {}

  get({ key }: GetRequest, call: Call): Promise<GetReply> {
    return this.#run<GetReply>(
      COMMANDS.get,
      call,
      (resolve, failed, untilMs) =>
        this.executor.read(COMMANDS.get, key, {
          found: (value, version, ttlMs) => resolve({ found: true, value, version, ttlMs }),
          notFound: () => resolve({ found: false, value: EMPTY, version: 0, ttlMs: 0 }),
          failed,
          resume: (read) => read(),
          untilMs,
        }),
    );
  }

  put(request: PutRequest, call: Call): Promise<WriteReply> {
    return this.#write(COMMANDS.put, request, call);
  }

  delete(request: DeleteRequest, call: Call): Promise<WriteReply> {
    return this.#write(COMMANDS.delete, { ...request, value: EMPTY, ttlMs: 0 }, call);
  }

  async add({ by, ...request }: AddRequest, call: Call): Promise<AddReply> {
    const operand = { value: bytesFromBinary(String(by)), condition: undefined };
    const { value, version } = await this.#write(COMMANDS.add, { ...request, ...operand }, call);
    // Deduplication compares only hashes of requests, so it can return the result of a put.
    if (value === undefined) {
      throw new KvError("invalid", "another write has used this write ID; nothing was done");
    }
    return { sum: Number(readBinary(value)), version };
  }

  txn(request: TxnRequest, call: Call, caller: Caller): Promise<TxnReply> {
    const command = request.writes.length > 0 ? COMMANDS.transaction : COMMANDS["read-transaction"];
    return this.#run<TxnReply>(command, call, (resolve, failed, untilMs) =>
      this.executor.transact({
        key: keyOfTransaction(request),
        request,
        identity: identityOf(request.writeId),
        caller,
        untilMs,
        isAbandoned: () => call.timeLeftMs() <= 0,
      }).then(resolve, failed));
  }

  #write(
    command: WriteCommand,
    { key, value, ttlMs, condition, writeId }: PutRequest,
    call: Call,
  ): Promise<WriteReply> {
    const identity = identityOf(writeId);
    return this.#run<WriteReply>(command, call, (resolve, failed, untilMs) =>
      this.executor.write(
        { command, key, value, ttlMs, condition: conditionFrom(condition), ...identity },
        {
          done: (outcome, version, epoch, value) => resolve({ outcome, version, epoch, value }),
          failed,
          untilMs,
        },
      ));
  }

  /** Starts the command, and counts its result. */
  async #run<A extends Partial<Counted>>(
    { code }: Command,
    call: Call,
    start: (resolve: (reply: A) => void, failed: (error: unknown) => void, untilMs: number) => void,
  ): Promise<A> {
    const arrivedMs = this.clock.monotonicMs();
    const count = (reply: Partial<Counted>) =>
      this.metrics.add(
        code,
        { error: undefined, outcome: 0, found: false, ...reply },
        arrivedMs,
        this.clock.monotonicMs(),
      );
    try {
      const reply = await new Promise<A>((resolve, reject) =>
        start(resolve, reject, arrivedMs + call.timeLeftMs())
      );
      count(reply);
      return reply;
    } catch (error) {
      count({ error: errorToDetail(asKvError(error)) });
      throw error;
    }
  }
}

function identityOf(writeId: WriteId | undefined): WriteIdentity {
  return writeId === undefined ? NO_IDENTITY : { ...writeId, clientId: readBinary(writeId.clientId) };
}
