/**
 * A server with one handler of each kind, for the tests of the transport. Run as a program it serves until killed.
 */

import { systemIo } from "../../../commands/framework/io.ts";
import { assert } from "../../../core/platform/assert.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type {
  Address,
  Cancel,
  Clock,
  Listener,
  Log,
  Outgoing,
  Services,
  Transport,
} from "../../../core/platform/ports.ts";
import { systemClock } from "../../../core/platform/system.ts";
import type { TransportOptions } from "../../../core/rpc/options.ts";
import { CliTransport } from "../../../core/rpc/cli_transport.ts";
import { kv, routing } from "../../../core/rpc/messages.ts";
import { grpcTransport } from "../../../core/rpc/transport.ts";
import { endAtBugs } from "../../../main.ts";
import type { OperationBatch, ReplyBatch } from "../../../proto/gen/kv/v1/kv.ts";
import { Ring } from "../../../proto/gen/kv/v1/ring.ts";
import { messageWith } from "./messages.ts";

const encoder = new TextEncoder();

const STEP_MS = 100;

/** Its timers run in steps, so a stall of the machine counts as one step, and does not use up a transport's short deadlines. */
export const patientClock: Clock = {
  ...systemClock,
  after(delayMs, fire) {
    const wait = (leftMs: number): Cancel =>
      systemClock.after(
        Math.min(leftMs, STEP_MS),
        () => leftMs > STEP_MS ? cancel = wait(leftMs - STEP_MS) : fire(),
      );
    let cancel = wait(delayMs);
    return () => cancel();
  },
};

export function newTransport(options: Partial<TransportOptions> = {}): Transport {
  return grpcTransport({ clock: patientClock, log: () => {}, ...options });
}

/** Makes the test fail, when its stack is disposed, if an error was not caught. It would otherwise end all tests of the file. */
export function forbidUncaught(stack: AsyncDisposableStack): void {
  const errors: unknown[] = [];
  const note = (event: ErrorEvent) => {
    event.preventDefault();
    errors.push(event.error);
  };
  addEventListener("error", note);
  stack.defer(() => {
    removeEventListener("error", note);
    if (errors.length > 0) throw errors[0];
  });
}

/** The transport of short commands. */
export function newCliTransport(clock = patientClock): Transport {
  return new CliTransport(clock);
}

export interface Noticed {
  readonly closed: (Error | undefined)[];
  /** Resolves when `Operate` has been closed. Its client may see the end earlier. */
  readonly ended: PromiseWithResolvers<void>;
  drained: number;
  /** Called when `Get` of "wait" has come; it answers once that has been awaited. */
  waiting?: () => Promise<void>;
  /** Called instead of sending more pages. */
  whenDrained?: (replies: Outgoing<Ring>) => void;
  /** Resolves when `Operate` has paused. */
  readonly paused: PromiseWithResolvers<void>;
  /** Resumes it. */
  resume: () => void;
}

/** The key tells `Get` how to answer. */
export function key(text: string): { key: Uint8Array } {
  return { key: encoder.encode(text) };
}

export function page(bytes: number): Ring {
  return messageWith(Ring, { clusterId: "x".repeat(bytes) });
}

export function batch(id: number): OperationBatch {
  return { operations: [], clientId: new Uint8Array(), lowestUnfinished: id };
}

function reply(id: number): ReplyBatch {
  const value = new Uint8Array();
  return {
    replies: [{ id, outcome: 0, found: false, value, version: 0, epoch: 0, error: undefined, ttlMs: 0 }],
    nodeId: "",
  };
}

/** Sends `count` pages as fast as the stream takes them, then ends. */
function pump(replies: Outgoing<Ring>, count: number): () => void {
  return () => {
    while (count > 0) {
      count--;
      if (!replies.send(page(50_000))) return;
    }
    replies.end();
  };
}

/**
 * `Get` answers with the key, fails, or never answers, as the key says. `Operate` answers each batch with its number.
 * At number 97 it has a bug, at 98 it pauses, at 99 it fails. `WatchRing` sends as many messages as it is told.
 */
export function bindFixture(services: Services, noticed: Noticed): void {
  services.unary(kv.get, async ({ key }) => {
    const text = new TextDecoder().decode(key);
    if (text === "wrong") {
      throw new KvError("wrong-owner", "not here, söh", { slot: 34, ringVersion: 2 ** 40 });
    }
    if (text === "bug") throw new TypeError("a bug");
    if (text === "wait") await noticed.waiting?.();
    if (text === "never") return new Promise(() => {});
    return { found: true, value: key, version: 1, ttlMs: 0 };
  });
  services.stream(kv.operate, (replies) => ({
    message({ lowestUnfinished }) {
      assert(lowestUnfinished !== 97, "nobody sends 97");
      if (lowestUnfinished === 98) {
        replies.pause();
        noticed.resume = () => replies.resume();
        noticed.paused.resolve();
      }
      if (lowestUnfinished === 99) throw new KvError("refused", "no more", { slot: 1 });
      replies.send(reply(lowestUnfinished));
    },
    ended: () => replies.end(),
    closed(error) {
      noticed.closed.push(error);
      noticed.ended.resolve();
    },
  }));
  services.stream(routing.watchRing, (replies) => {
    let more = () => {};
    return {
      message({ aboveVersion }) {
        more = pump(replies, aboveVersion);
        more();
      },
      drained() {
        noticed.drained++;
        if (noticed.whenDrained !== undefined) noticed.whenDrained(replies);
        else more();
      },
      closed: (error) => void noticed.closed.push(error),
    };
  });
}

export function newNoticed(): Noticed {
  return {
    closed: [],
    ended: Promise.withResolvers(),
    drained: 0,
    paused: Promise.withResolvers(),
    resume: () => {},
  };
}

/** A listening fixture and a client for it; both are closed at the end of the test. */
export async function withServer(
  test: (
    use: { address: Address; client: Transport; server: Listener; noticed: Noticed; logged: string[] },
  ) => Promise<void>,
  client = newTransport(),
  serverOptions: Partial<TransportOptions> = {},
): Promise<void> {
  const logged: string[] = [];
  const log: Log = (level, message) => void logged.push(`${level} ${message}`);
  const noticed = newNoticed();
  const server = await newTransport({ log, ...serverOptions }).listen(
    "127.0.0.1:0",
    (services) => bindFixture(services, noticed),
  );
  try {
    await test({ address: server.address, client, server, noticed, logged });
  } finally {
    client.close();
    await server.close();
  }
}

if (import.meta.main) {
  endAtBugs(systemIo());
  const bind = (services: Services) => bindFixture(services, newNoticed());
  console.log((await newTransport().listen("127.0.0.1:0", bind)).address);
}
