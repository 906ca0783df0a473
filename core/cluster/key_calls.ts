/** Unary calls on single keys, for clients that know no ring: any server takes them, and forwards them to the owner. */

import type { RingKeeper } from "./rings.ts";
import { type ErrorCode, KvError, UnreachableError } from "../platform/errors.ts";
import type { Call, Method, Services, World } from "../platform/ports.ts";
import { fnv1a32, slotOf } from "../ring/keys.ts";
import { addressOf } from "../ring/ring.ts";
import { asKvError } from "../rpc/errors.ts";
import { kv } from "../rpc/messages.ts";
import type {
  AddReply,
  AddRequest,
  DeleteRequest,
  GetReply,
  GetRequest,
  PutRequest,
  WriteId,
  WriteReply,
} from "../../proto/gen/kv/v1/kv.ts";

/** A server tries to reach the owner for this long, or until the caller's deadline. */
const FORWARD_MS_MAX = 5000;
const BACKOFF_MS = 50;
/** After these errors the owner, or its successor, may still succeed. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set(["wrong-owner", "unavailable", "unreachable"]);

/** Runs a call on this server; rejects with `wrong-owner` if another one owns the key. */
type Local<Q, A> = (request: Q, call: Call) => Promise<A>;

/** The operations on this server's own keys. */
export interface OwnKeys {
  readonly get: Local<GetRequest, GetReply>;
  readonly put: Local<PutRequest, WriteReply>;
  readonly delete: Local<DeleteRequest, WriteReply>;
  readonly add: Local<AddRequest, AddReply>;
}

interface KeyRequest {
  readonly key: Uint8Array;
  readonly passedOn?: boolean | undefined;
  readonly writeId?: WriteId | undefined;
  readonly atMostOnce?: boolean | undefined;
}

type Ports = Pick<World, "clock" | "transport">;

/** Binds the calls. `own` is undefined for a master, which owns no keys. */
export function bindKeyCalls(services: Services, rings: RingKeeper, ports: Ports, own?: OwnKeys): void {
  const router = new Router(rings, ports);
  const bind = <Q extends KeyRequest, A>(
    method: Method<Q, A>,
    access: "read" | "write",
    local?: Local<Q, A>,
  ) =>
    services.unary(method, (request, caller, call) => {
      const refusal = caller.refusal(access, request.key);
      if (refusal !== undefined) throw refusal;
      return router.route(
        method,
        access === "write" ? withCheckedId(request) : request,
        call,
        local?.bind(own),
      );
    });
  bind(kv.get, "read", own?.get);
  bind(kv.put, "write", own?.put);
  bind(kv.delete, "write", own?.delete);
  bind(kv.add, "write", own?.add);
}

/** An empty ID deduplicates nothing, so it counts as none: such a write must not be retried. */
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
    request: Q,
    call: Call,
    local?: Local<Q, A>,
  ): Promise<A> {
    if (local !== undefined) {
      try {
        return await local(request, call);
      } catch (error) {
        if (request.passedOn || asKvError(error).code !== "wrong-owner") throw error;
      }
    }
    if (request.passedOn) throw new KvError("wrong-owner", "a master owns no keys");
    return await this.#forward(method, { ...request, passedOn: true }, call);
  }

  /** Retries until the owner replies. No attempt starts after the caller has cancelled or its deadline has passed. */
  async #forward<Q extends KeyRequest, A>(method: Method<Q, A>, first: Q, call: Call): Promise<A> {
    const { clock, transport } = this.ports;
    const untilMs = clock.monotonicMs() + FORWARD_MS_MAX;
    const timeLeftMs = () => Math.min(untilMs - clock.monotonicMs(), call.timeLeftMs());
    let request = first;
    let error = new KvError(
      "unavailable",
      "the deadline passed before the call was forwarded; nothing was done",
    );
    /** An attempt of a write got no reply, so the owner may have applied it. */
    let mayBeApplied = false;
    for (; timeLeftMs() > 0; await clock.sleep(BACKOFF_MS)) {
      try {
        return await transport.call(this.#ownerOf(request.key), method, request, Math.max(1, timeLeftMs()));
      } catch (cause) {
        error = asKvError(cause);
      }
      mayBeApplied ||= error instanceof UnreachableError && error.absence === undefined &&
        method.path !== kv.get.path;
      const { writeId } = request;
      if (!TRANSIENT.has(error.code) || mayBeApplied && writeId === undefined) break;
      if (mayBeApplied && writeId !== undefined) {
        request = { ...request, writeId: { ...writeId, retry: true } };
      }
    }
    if (!mayBeApplied) throw error;
    throw new KvError("outcome-unknown", `the write may have taken effect, or still may: ${error.message}`);
  }

  #ownerOf(key: Uint8Array): string {
    const { ring } = this.rings;
    const owner = ring?.slots[slotOf(fnv1a32(key), ring.settings.msn)]?.owner;
    const address = ring && owner && addressOf(ring, owner);
    if (address === undefined) throw new KvError("unavailable", "no data node has joined the cluster yet");
    return address;
  }
}
