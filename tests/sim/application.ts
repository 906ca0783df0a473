/** An application that uses the npm package's client on simulated ports, as a user whose rights can be revoked. */

import { createClient } from "../../core/client/client.ts";
import { ConnectedKv } from "../../core/client/package/kv.ts";
import { KvError, UnreachableError } from "../../core/platform/errors.ts";
import type { Address, Incoming, Method, Outgoing, Transport, World } from "../../core/platform/ports.ts";
import { kv } from "../../core/rpc/messages.ts";
import type { Operation, OperationBatch } from "../../proto/gen/kv/v1/kv.ts";

type Ports = Pick<World, "clock" | "random" | "transport" | "log"> & { readonly db?: number };

export class Application {
  readonly kv: ConnectedKv;
  /** The UUID that the client drew last. Right after a call of `lock`, it is that call's holder. */
  lastUuid = "";
  /** Called for each attempt of an operation. */
  onSend: (operation: Operation) => void = () => {};
  /** The paths of the open streams. */
  readonly streams = new Map<Outgoing<never>, string>();
  #isRevoked = false;

  constructor(private readonly ports: Ports, masters: readonly Address[], prefix = "") {
    const { clock, log, db = 0, random: source } = ports;
    const random = {
      number: () => source.number(),
      below: (bound: number) => source.below(bound),
      bytes: (length: number) => source.bytes(length),
      uuid: () => this.lastUuid = source.uuid(),
    };
    const transport: Transport = {
      call: (...args) => this.#isRevoked ? Promise.reject(forbidden()) : ports.transport.call(...args),
      stream: (...args) => this.#stream(...args),
      listen: () => Promise.reject(new Error("a client does not listen")),
      close: () => {},
    };
    this.kv = new ConnectedKv(
      () => createClient({ masters, clock, random, transport, log, db }),
      prefix,
      ports,
    );
  }

  get isRevoked(): boolean {
    return this.#isRevoked;
  }

  /** Simulated servers know no users. This does what a real one does: it ends the user's streams, and refuses new ones. */
  set isRevoked(isRevoked: boolean) {
    this.#isRevoked = isRevoked;
    for (const stream of this.streams.keys()) {
      stream.cancel(new UnreachableError("the user's rights changed"));
    }
  }

  #stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    if (this.#isRevoked) {
      this.ports.clock.after(1, () => replies.closed(forbidden()));
      return { send: () => true, end: () => {}, cancel: () => {} };
    }
    const stream = this.ports.transport.stream(to, method, {
      ...replies,
      closed: (error) => {
        this.streams.delete(stream);
        replies.closed(error);
      },
    });
    this.streams.set(stream, method.path);
    if (method.path !== kv.operate.path) return stream;
    const send = (batch: Q) => {
      for (const operation of (batch as OperationBatch).operations) this.onSend(operation);
      return stream.send(batch);
    };
    return { ...stream, send };
  }
}

function forbidden(): KvError {
  return new KvError("forbidden", "the user may not do this");
}
