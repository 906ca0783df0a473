/** Real threads. Node's module is loaded at the first use, which keeps it out of a server's start. */

import type { MessagePort, Worker, WorkerOptions } from "node:worker_threads";
import { loadModule, reportUnloadable, requireSpareDescriptors } from "./descriptors.ts";
import { KvError, messageOf } from "./errors.ts";
import { type Heap, systemHeap } from "./memory/heap.ts";
import type { Threads } from "./ports.ts";
import { stderrLog, systemClock } from "./system.ts";
import { Trouble } from "./troubles.ts";

interface Shared {
  readonly inbox: MessagePort;
  /** One number: how many messages the thread has been sent. */
  readonly sent: Int32Array;
}

/** A thread's side of a `Thread`. */
export interface Parent<In, Out> {
  post(message: Out): void;
  /** Blocks until the next message, and returns it. Returns undefined when the thread must end. */
  receive(): In | undefined;
  /** Whether a message is waiting. Deno cannot terminate a busy thread, so long work must poll this. */
  hasMessage(): boolean;
  /** The thread's own heap. */
  heap(youngBytesMax: number): Heap;
}

const nodeThreads = () => globalThis.process.getBuiltinModule("node:worker_threads");

/**
 * Wraps a message in a Map, into which Deno does not look. Otherwise it searches each message for ports, even byte by
 * byte, at 200 ms per MiB.
 */
const seal = <T>(message: T) => new Map([[0, message]]);
const unseal = <T>(sealed: Map<number, T>) => sealed.get(0)!;

/** The threads of the machine. */
export const systemThreads: Threads = {
  start(entry, heapBytesMax, listener) {
    const { MessageChannel } = nodeThreads();
    const { port1, port2: inbox } = new MessageChannel();
    const sent = new Int32Array(new SharedArrayBuffer(4));
    let isClosed = false;
    const died = (error: Error & { code?: string }) => {
      if (/Module not found/.test(error.message)) reportUnloadable(error);
      if (!isClosed) listener.died(error, error.code === "ERR_WORKER_OUT_OF_MEMORY");
    };
    const started = loadModule(entry).then((url) => {
      const resourceLimits = { maxOldGenerationSizeMb: Math.ceil(heapBytesMax / 2 ** 20), stackSizeMb: 4 };
      const workerData: Shared = { inbox, sent };
      return newWorker(url, { env: {}, workerData, transferList: [inbox], resourceLimits })
        .on("message", (sealed) => listener.message(unseal(sealed)))
        .on("error", died)
        .on("exit", () => died(new Error("it has exited")));
    }).catch(died);
    const post = (message: unknown) => {
      port1.postMessage(seal(message));
      Atomics.add(sent, 0, 1);
      Atomics.notify(sent, 0);
    };
    const close = async () => {
      isClosed = true;
      post(undefined);
      await (await started)?.terminate();
      port1.close();
    };
    return { post, close };
  },
};

const noThreads = new Trouble({ clock: systemClock, log: stderrLog("error", "server") }, "threads");

/** Starts a worker thread. Throws KvError `unavailable` if the system has no room for one. */
function newWorker(url: string, options: WorkerOptions): Worker {
  requireSpareDescriptors();
  try {
    requireAddressSpace();
    const worker = new (nodeThreads().Worker)(new URL(url), options);
    noThreads.resolve();
    return worker;
  } catch (cause) {
    noThreads.report(cause);
    const way = "Check its limits of memory and of threads, such as ulimit -u and TasksMax";
    throw new KvError(
      "unavailable",
      `the server cannot start a thread: ${messageOf(cause)}. ${way}`,
      {},
      { cause },
    );
  }
}

/**
 * The address space that a new thread needs. V8 maps 512 MiB for its code, and a little more, but touches hardly any of
 * it.
 */
const THREAD_MAPPING_BYTES = 640 << 20;

/** Throws if a `ulimit`, or strict overcommit, has no room for a thread. V8 itself would end the process then. */
function requireAddressSpace(): void {
  const trial = new ArrayBuffer(0, { maxByteLength: THREAD_MAPPING_BYTES });
  try {
    trial.resize(THREAD_MAPPING_BYTES);
  } finally {
    // Shrinking it would write to every page.
    trial.transferToFixedLength(0);
  }
}

/** Returns this thread's link to its parent, or undefined in the main thread. */
export function parentOfThread<In, Out>(): Parent<In, Out> | undefined {
  const { parentPort, workerData, receiveMessageOnPort } = nodeThreads();
  if (!parentPort || !workerData) return undefined;
  const { inbox, sent } = workerData as Shared;
  let received = 0;
  let hasEnded = false;
  const hasMessage = () => Atomics.load(sent, 0) !== received;
  const receive = () => {
    if (hasEnded) return undefined;
    while (!hasMessage()) Atomics.wait(sent, 0, received);
    received = received + 1 | 0;
    const message: In | undefined = unseal(receiveMessageOnPort(inbox)?.message ?? seal(undefined));
    hasEnded = message === undefined;
    return message;
  };
  return { post: (message) => parentPort.postMessage(seal(message)), receive, hasMessage, heap: systemHeap };
}
