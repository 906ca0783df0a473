/** The two places where a large unit runs: a thread, and the event loop if the unit is brief or the world has no threads. */

import { loadForLargeUnits, scriptMemoryBytes } from "../../keyspace/redis/scripting/runtime.ts";
import { youngBytesMax } from "../../platform/memory/sizes.ts";
import { Pacer, SLICE_MS } from "../../platform/pacer.ts";
import type { Clock, Thread } from "../../platform/ports.ts";
import type { Parent } from "../../platform/threads.ts";
import { Allowance } from "./allowance.ts";
import { Execution, Interrupted } from "./execution.ts";
import type { Output } from "./port.ts";
import type { Ask, FromRun, Parse, ToRun } from "./protocol.ts";

/**
 * The main loop of a worker thread: it runs the large units that the node sends. A request to the node blocks the
 * thread until the response arrives.
 */
export async function serve(parent: Parent<ToRun, FromRun>, parse: Parse): Promise<void> {
  // A run must begin again for each library that it finds missing, and most large units are scripts.
  await loadForLargeUnits();
  const resting = parent.heap(Infinity);
  resting.collect("all");
  const restingBytes = resting.usedBytes();
  for (let message; (message = parent.receive()) !== undefined;) {
    if (message.kind !== "run") continue;
    const loading = runInThread(parent, parse, message, restingBytes);
    if (loading === undefined) continue;
    await loading;
    parent.post({ id: message.id, kind: "loaded" });
  }
}

/**
 * Runs one large unit in this thread, and sends its result; the node then sends a `drop` message. If the run was
 * interrupted because it needs a module that the thread has not imported yet, this returns the promise of that import.
 */
function runInThread(
  parent: Parent<ToRun, FromRun>,
  parse: Parse,
  { id, task }: ToRun & { kind: "run" },
  restingBytes: number,
): Promise<unknown> | undefined {
  const ask: Ask = (name, ...args) => {
    parent.post({ id, kind: "request", name, args });
    const response = parent.receive();
    if (response?.kind !== "response") throw new Interrupted();
    return response.value as never;
  };
  const heap = parent.heap(youngBytesMax(task.memory));
  const heldBytes = () => heap.usedBytes() + scriptMemoryBytes() - restingBytes;
  const allowance = task.memory && new Allowance(heap, heldBytes, task.memory.grantedBytes, ask);
  const execution = new Execution(task, ask, parent.hasMessage, allowance);
  const conclusion = execution.run(parse);
  if (conclusion instanceof Interrupted) return conclusion.ready;
  parent.post({ id, kind: "concluded", conclusion });
  const outputs = execution.outputs();
  while (parent.receive()?.kind === "next") parent.post({ id, kind: "output", output: outputs.next().value });
  return undefined;
}

/**
 * An imitation of a worker thread, which runs a large unit on the event loop. It cannot block, so each new request to
 * the node, as for rows, aborts the run. The response starts the run again, with all earlier responses replayed.
 */
export class InlineThread implements Thread<ToRun> {
  #run: ToRun & { kind: "run" } | undefined;
  #responses: unknown[] = [];
  #outputs: Iterator<Output, undefined> | undefined;
  readonly #pacer: Pacer;

  constructor(
    clock: Clock,
    private readonly parse: Parse,
    private readonly send: (message: FromRun) => void,
  ) {
    this.#pacer = new Pacer(clock, SLICE_MS);
  }

  post(message: ToRun): void {
    if (message.kind === "drop") return void this.close();
    if (message.kind === "run") this.#run = message;
    if (message.kind === "response") this.#responses.push(message.value);
    const run = this.#run!;
    this.#pacer.afterTurn(() => {
      if (run !== this.#run) return;
      if (message.kind !== "next") this.#replay(run);
      else this.send({ id: run.id, kind: "output", output: this.#outputs!.next().value });
    });
  }

  close(): Promise<void> {
    this.#run = this.#outputs = undefined;
    this.#responses = [];
    return Promise.resolve();
  }

  #replay(run: ToRun & { kind: "run" }): void {
    let asked = 0;
    let request: FromRun | undefined;
    const ask: Ask = (name, ...args) => {
      if (asked < this.#responses.length) return this.#responses[asked++] as never;
      request ??= { id: run.id, kind: "request", name, args };
      throw new Interrupted();
    };
    const execution = new Execution(run.task, ask, () => false);
    const conclusion = execution.run(this.parse);
    this.#outputs = execution.outputs();
    if (request !== undefined) this.send(request);
    else if (conclusion instanceof Interrupted) {
      conclusion.ready?.then(() => run === this.#run && this.post(run));
    } else this.send({ id: run.id, kind: "concluded", conclusion });
  }
}
