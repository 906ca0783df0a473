/** Calls on single keys, for clients that know no ring: any server takes them, and passes them on to the key's owner. */

import type { RingKeeper } from "./rings.ts";
import { type ErrorCode, KvError, UnreachableError } from "../platform/errors.ts";
import type { Method, Services, World } from "../platform/ports.ts";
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

/** For so long it is tried to reach the owner. */
const WITHIN_MS = 5000;
const PAUSE_MS = 50;

/** The operations on keys that this server owns; they reject with `wrong-owner` for others. */
export interface OwnKeys {
  get(request: GetRequest): Promise<GetReply>;
  put(request: PutRequest): Promise<WriteReply>;
  delete(request: DeleteRequest): Promise<WriteReply>;
  add(request: AddRequest): Promise<AddReply>;
}

interface KeyRequest {
  readonly key: Uint8Array;
  readonly passedOn?: boolean | undefined;
}

interface WriteRequest extends KeyRequest {
  readonly writeId?: WriteId | undefined;
  readonly atMostOnce?: boolean | undefined;
}

type Ports = Pick<World, "clock" | "transport">;

/** Takes the calls; `own` is undefined for a master, which owns no keys. */
export function bindKeyCalls(services: Services, rings: RingKeeper, ports: Ports, own?: OwnKeys): void {
  const passed = new PassedOn(rings, ports);
  services.unary(kv.get, (request, caller) => {
    check(caller.refusal("read", request.key));
    return passed.call(kv.get, request, own && ((asked) => own.get(asked)));
  });
  const write = <Q extends WriteRequest, A>(method: Method<Q, A>, carryOut?: (request: Q) => Promise<A>) =>
    services.unary(method, (request, caller) => {
      check(caller.refusal("write", request.key));
      return passed.write(method, request, carryOut);
    });
  write(kv.put, own && ((asked) => own.put(asked)));
  write(kv.delete, own && ((asked) => own.delete(asked)));
  write(kv.add, own && ((asked) => own.add(asked)));
}

function check(refusal: KvError | undefined): void {
  if (refusal !== undefined) throw refusal;
}

class PassedOn {
  constructor(private readonly rings: RingKeeper, private readonly ports: Ports) {}

  async write<Q extends WriteRequest, A>(
    method: Method<Q, A>,
    request: Q,
    own?: (request: Q) => Promise<A>,
  ): Promise<A> {
    // An empty ID deduplicates nothing, so the write must not be retried as if it had one.
    const { writeId } = request;
    if (writeId?.clientId.length === 0 && writeId.sequence === 0) {
      request = { ...request, writeId: undefined };
    }
    if (request.writeId === undefined && request.atMostOnce !== false) {
      const way = "give one, or say at_most_once: false if it does no harm to repeat the write";
      throw new KvError(
        "invalid",
        `the write has no write_id, without which a retry could repeat it: ${way}`,
      );
    }
    return await this.call(method, request, own);
  }

  async call<Q extends WriteRequest, A>(
    method: Method<Q, A>,
    request: Q,
    own?: (request: Q) => Promise<A>,
  ): Promise<A> {
    if (own !== undefined) {
      try {
        return await own(request);
      } catch (error) {
        if (request.passedOn || asKvError(error).code !== "wrong-owner") throw error;
      }
    }
    if (request.passedOn) throw new KvError("wrong-owner", "a master owns no keys");
    return await this.#passOn(method, { ...request, passedOn: true });
  }

  async #passOn<Q extends WriteRequest, A>(method: Method<Q, A>, first: Q): Promise<A> {
    const { clock, transport } = this.ports;
    const untilMs = clock.monotonicMs() + WITHIN_MS;
    let request = first;
    /** The owner may have carried it out, though there was no answer. */
    let mayBeDone = false;
    for (;;) {
      try {
        const leftMs = Math.max(1, untilMs - clock.monotonicMs());
        return await transport.call(this.#ownerOf(request.key), method, request, leftMs);
      } catch (cause) {
        const error = asKvError(cause);
        const isOver = clock.monotonicMs() >= untilMs || !PASSING.has(error.code);
        mayBeDone ||= error instanceof UnreachableError && error.absence === undefined &&
          method.path !== kv.get.path;
        if (mayBeDone && (isOver || request.writeId === undefined)) throw outcomeUnknown(error);
        if (isOver) throw error;
      }
      const { writeId } = request;
      if (mayBeDone && writeId !== undefined) request = { ...request, writeId: { ...writeId, retry: true } };
      await clock.sleep(PAUSE_MS);
    }
  }

  #ownerOf(key: Uint8Array): string {
    const { ring } = this.rings;
    const owner = ring?.slots[slotOf(fnv1a32(key), ring.settings.msn)]?.owner;
    const address = ring && owner && addressOf(ring, owner);
    if (address === undefined) throw new KvError("unavailable", "no data node has joined the cluster yet");
    return address;
  }
}

/** After these errors the owner, or the next one, may answer otherwise. */
const PASSING: ReadonlySet<ErrorCode> = new Set(["wrong-owner", "unavailable", "unreachable"]);

function outcomeUnknown({ message }: KvError): KvError {
  return new KvError("outcome-unknown", `the write may have taken effect, or still may: ${message}`);
}
