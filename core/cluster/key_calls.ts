/** Unary calls on keys, for clients that know no ring: any server takes them, and forwards them to the owner. */

import type { RingKeeper } from "./rings.ts";
import { type ErrorCode, KvError, UnreachableError } from "../platform/errors.ts";
import type { Call, Caller, Cancel, Method, Services, World } from "../platform/ports.ts";
import { UNSERVED_WAIT_MS } from "../platform/timing.ts";
import { slotOfBytes } from "../ring/keys.ts";
import { ownerAddress, type Ring } from "../ring/ring.ts";
import { asKvError } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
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
} from "../../proto/gen/kv/v1/kv.ts";

/** A server tries to reach the owner for this long, or until the caller's deadline. */
const FORWARD_MS_MAX = 5000;
const BACKOFF_MS = 50;
/**
 * How long a forwarded call still waits for an owner that has been replaced. One that has handed its slot over replies
 * within this time, which keeps the outcome of a write known.
 */
const FORMER_OWNER_MS = 2 * UNSERVED_WAIT_MS;
/** The error codes after which a forwarded call is retried: the owner, or its successor, may still succeed. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set(["wrong-owner", "unavailable", "unreachable"]);

/** Runs a call on this server; rejects with `wrong-owner` if another one owns the key. */
type Local<Q, A> = (request: Q, call: Call, caller: Caller) => Promise<A>;

/** The operations on this server's own keys. */
export interface OwnKeys {
  readonly get: Local<GetRequest, GetReply>;
  readonly put: Local<PutRequest, WriteReply>;
  readonly delete: Local<DeleteRequest, WriteReply>;
  readonly add: Local<AddRequest, AddReply>;
  readonly txn: Local<TxnRequest, TxnReply>;
}

/** What is needed to route a call. It goes to the owner of `key`. */
interface Route {
  readonly key: Uint8Array;
  readonly isWrite: boolean;
  readonly call: Call;
  readonly caller: Caller;
}

interface KeyRequest {
  readonly passedOn?: boolean | undefined;
  readonly writeId?: WriteId | undefined;
  readonly atMostOnce?: boolean | undefined;
}

type Ports = Pick<World, "clock" | "transport">;

/**
 * Serves the unary gRPC calls on keys, such as Get and Put, and forwards each to its key's owner if that is another
 * server. `own` is undefined for a master, which owns no keys.
 */
export function bindKeyCalls(services: Services, rings: RingKeeper, ports: Ports, own?: OwnKeys): void {
  const router = new Router(rings, ports);
  const bind = <Q extends KeyRequest & { readonly key: Uint8Array }, A>(
    method: Method<Q, A>,
    access: "read" | "write",
    local?: Local<Q, A>,
  ) =>
    services.unary(method, (request, caller, call) => {
      const refusal = caller.refusal(access, request.key);
      if (refusal !== undefined) throw refusal;
      const route = { key: request.key, isWrite: access === "write", call, caller };
      return router.route(method, request, route, local?.bind(own));
    });
  bind(kv.get, "read", own?.get);
  bind(kv.put, "write", own?.put);
  bind(kv.delete, "write", own?.delete);
  bind(kv.add, "write", own?.add);
  services.unary(kv.txn, (request, caller, call) => {
    const route = { key: keyOfTransaction(request), isWrite: request.writes.length > 0, call, caller };
    const allowed = checkedRights(request, caller);
    return router.route(kv.txn, allowed, route, own?.txn.bind(own));
  });
}

/** The key at whose slot the call `Txn` runs. Throws KvError `invalid` if the request has none. */
export function keyOfTransaction({ writes, reads, conditions }: TxnRequest): Uint8Array {
  const key = writes[0]?.key ?? reads[0] ?? conditions[0]?.key;
  if (key === undefined) throw new KvError("invalid", "the transaction has no condition, write or read");
  return key;
}

/**
 * Checks the caller's rights to the keys, and returns the request to forward. The owner cannot check them, because it
 * sees a forwarded request as a server's.
 */
function checkedRights(request: TxnRequest, caller: Caller): TxnRequest {
  const check = (access: "read" | "write", key: Uint8Array) => {
    const refusal = caller.refusal(access, key);
    if (refusal !== undefined) throw refusal;
  };
  const read = [...request.reads, ...request.conditions.map(({ key }) => key)];
  for (const key of read) check("read", key);
  for (const { key } of request.writes) check("write", key);
  const mayReserve = request.reserve && read.every((key) => caller.refusal("write", key) === undefined);
  return { ...request, reserve: mayReserve };
}

/**
 * Checks that a write has a write ID, unless it opts out with `atMostOnce: false`. An empty ID counts as none, because
 * it deduplicates nothing.
 */
function withCheckedId<Q extends KeyRequest>(request: Q): Q {
  const { writeId, atMostOnce } = request;
  if (writeId !== undefined && (writeId.clientId.length > 0 || writeId.sequence > 0)) return request;
  if (atMostOnce === false) return { ...request, writeId: undefined };
  const way = "send one, or at_most_once: false if repeating the write is harmless";
  throw new KvError("invalid", `the write has no write_id, without which a retry could repeat it: ${way}`);
}

class Router {
  constructor(private readonly rings: RingKeeper, private readonly ports: Ports) {}

  /** Runs the call here if this server owns the key. Otherwise forwards it, unless it has been forwarded before. */
  async route<Q extends KeyRequest, A>(
    method: Method<Q, A>,
    given: Q,
    route: Route,
    local?: Local<Q, A>,
  ): Promise<A> {
    const request = route.isWrite ? withCheckedId(given) : given;
    if (local !== undefined) {
      try {
        return await local(request, route.call, route.caller);
      } catch (error) {
        if (request.passedOn || asKvError(error).code !== "wrong-owner") throw error;
      }
    }
    if (request.passedOn) throw new KvError("wrong-owner", "a master owns no keys");
    return await this.#forward(method, { ...request, passedOn: true }, route);
  }

  /**
   * Forwards the call, and retries until the owner replies. No attempt starts after the caller has cancelled or its
   * deadline has passed.
   */
  async #forward<Q extends KeyRequest, A>(method: Method<Q, A>, first: Q, route: Route): Promise<A> {
    const { key, isWrite, call } = route;
    const { clock } = this.ports;
    const untilMs = clock.monotonicMs() + FORWARD_MS_MAX;
    const timeLeftMs = () => Math.min(untilMs - clock.monotonicMs(), call.timeLeftMs());
    let request = first;
    let error = new KvError(
      "unavailable",
      "the deadline passed before the call was forwarded; nothing was done",
    );
    /** Whether an attempt of a write got no reply, so that the owner may have applied it. */
    let mayBeApplied = false;
    for (; timeLeftMs() > 0; await clock.sleep(BACKOFF_MS)) {
      try {
        return await this.#callOwner(key, method, request, Math.max(1, timeLeftMs()));
      } catch (cause) {
        error = asKvError(cause);
      }
      mayBeApplied ||= error instanceof UnreachableError && error.absence === undefined &&
        isWrite;
      const { writeId } = request;
      if (!TRANSIENT.has(error.code) || (mayBeApplied && writeId === undefined)) break;
      if (mayBeApplied && writeId !== undefined) {
        request = { ...request, writeId: { ...writeId, retry: true } };
      }
    }
    if (!mayBeApplied) throw error;
    throw new KvError("outcome-unknown", `the write may have taken effect, or still may: ${error.message}`);
  }

  /**
   * Calls the key's owner once. It stops waiting soon after the ring names another owner, since a silent one would use
   * up all the time.
   */
  async #callOwner<Q, A>(key: Uint8Array, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const owner = this.#ownerOf(key);
    const replaced = Promise.withResolvers<never>();
    let cancelWait: Cancel | undefined;
    const giveUp = () => replaced.reject(new UnreachableError(`${owner} does not answer, and was replaced`));
    const stopListening = this.rings.onRing((ring) => {
      if (ownerOfKey(ring, key) !== owner) cancelWait ??= this.ports.clock.after(FORMER_OWNER_MS, giveUp);
    });
    try {
      return await Promise.race([
        this.ports.transport.call(owner, method, request, timeoutMs),
        replaced.promise,
      ]);
    } finally {
      stopListening();
      cancelWait?.();
    }
  }

  #ownerOf(key: Uint8Array): string {
    const { ring } = this.rings;
    const address = ring && ownerOfKey(ring, key);
    if (address === undefined) throw new KvError("unavailable", "no data node has joined the cluster yet");
    return address;
  }
}

function ownerOfKey(ring: Ring, key: Uint8Array): string | undefined {
  return ownerAddress(ring, slotOfBytes(ring.settings, key));
}
