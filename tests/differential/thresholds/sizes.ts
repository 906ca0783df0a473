/** Finds the input with which a command reaches a threshold, by measuring a small one on a simulated cluster. */

import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { RunFuel } from "../../../core/txn/execution/run_fuel.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { world } from "../../unit/router/world.ts";
import { observe } from "../../unit/txn/spies.ts";
import { type Commands, elementsOf, type Input, type TrialOf } from "./families.ts";
import type { Quantity } from "./list.ts";

/** The largest input that is tried. */
const INPUT = { elementsMax: 400_000, bytesMax: 100 << 20 };
/** The size of the input that is measured. */
const SAMPLE = { elementsMax: 1000, bytesMax: 1 << 20 };
/** The share by which an input lies below or above a threshold that it reaches only by an estimate. */
const MARGIN = 0.04;
/** A command whose quantity is no more than this for the whole sample does not grow with its input. */
const CONSTANT_MAX = 4;
/** The large input for a threshold of an element's size has this many elements, within this many bytes. */
const MANY_ELEMENTS = { count: 20, bytes: 6 << 20 };
/** More than an element's page or request adds to it. */
const OVERHEAD_BYTES = 48;
/** Handling an element costs about as much as handling this many bytes. */
const ELEMENT_WEIGHT = 300;

/** Whether a trial has small or large elements, or else few or many of a given size. */
export type Scale = "small" | "large";

type Quantities = Record<Exclude<Quantity, "elementBytes">, number>;

/** Returns the inputs whose elements are just below, at and above this size, with their overhead in a page or without. */
export function inputsOfElementBytes(bytes: number, scale: Scale): Input[] {
  const count = scale === "small"
    ? 1
    : Math.min(MANY_ELEMENTS.count, Math.floor(MANY_ELEMENTS.bytes / bytes));
  return [bytes - OVERHEAD_BYTES, bytes, bytes + 1].map((elementBytes) => ({ count, elementBytes }));
}

/** Estimates what a trial with this input costs, in bytes. */
export function weightOf({ count, elementBytes }: Input): number {
  return count * (elementBytes + ELEMENT_WEIGHT);
}

export class Sizes {
  readonly #samples = new Map<TrialOf, Map<number, Quantities>>();

  private constructor(private readonly cluster: Awaited<ReturnType<typeof world>>) {}

  static async start(): Promise<Sizes> {
    // Simulated time would pass while Lua loads.
    await resetScripting();
    return new Sizes(await world({ msn: 1 }));
  }

  /**
   * Returns the inputs with which the trial lies just below, at and above a threshold. Returns undefined if it takes too
   * large an input to get there, or if one element already lies beyond it.
   */
  async inputsAround(
    trialOf: TrialOf,
    elementBytes: number,
    quantity: keyof Quantities,
    threshold: number,
  ): Promise<Input[] | undefined> {
    const sample = await this.#sample(trialOf, elementBytes);
    if (sample[quantity] <= CONSTANT_MAX) return undefined;
    const count = Math.round(threshold * sample.elements / sample[quantity]);
    const isExact = sample[quantity] === sample.elements;
    const margin = isExact ? 1 : Math.ceil(MARGIN * count);
    const most = count + margin;
    if (count - margin < 1 || most > INPUT.elementsMax || most * elementBytes > INPUT.bytesMax) {
      return undefined;
    }
    return [count - margin, count, most].map((count) => ({ count, elementBytes }));
  }

  /** Whether the trial's commands change anything, so that a Redis passes them on to its replicas. */
  async writes(trialOf: TrialOf): Promise<boolean> {
    const [known] = this.#samples.get(trialOf)?.values() ?? [];
    return (known ?? await this.#measure(trialOf, { count: 20, elementBytes: 16 })).changedRows > 0;
  }

  async #sample(trialOf: TrialOf, elementBytes: number): Promise<Quantities> {
    const samples = this.#samples.get(trialOf) ?? new Map<number, Quantities>();
    this.#samples.set(trialOf, samples);
    const count = Math.min(SAMPLE.elementsMax, Math.floor(SAMPLE.bytesMax / elementBytes));
    if (!samples.has(elementBytes)) {
      samples.set(elementBytes, await this.#measure(trialOf, { count, elementBytes }));
    }
    return samples.get(elementBytes)!;
  }

  /** Measures the trial with this input, or with a smaller one if that is too much for an ordinary run. */
  async #measure(trialOf: TrialOf, { count, elementBytes }: Input): Promise<Quantities> {
    const { before = [], commands } = trialOf(elementsOf({ count, elementBytes }));
    await this.#send([["flushall"]]);
    if (before.length > 0) await this.#send(before);
    let last: { run?: Run; fuel?: RunFuel } = {};
    using _runs = observe(Run.prototype, "execute", (run) => last = { ...last, run });
    using _fuel = observe(RunFuel.prototype, "beginUnit", (fuel) => last = { ...last, fuel });
    await this.#send(commands.filter(([name]) => name !== "multi" && name !== "exec"));
    const { rows, messages, results: [{ result } = {}] } = last.run!;
    if (result?.$case !== "done") {
      if (count === 1) throw new Error(`no sample of ${commands[0]![0]} is an ordinary run`);
      return await this.#measure(trialOf, { count: count >> 1, elementBytes });
    }
    return {
      elements: count,
      keys: rows.claims.length,
      requestBytes: commands.flat().reduce((sum, { length }) => sum + length, 0),
      replyBytes: result.done.length,
      changedRows: rows.overlay.size,
      changedBytes: rows.overlay.bytes,
      publishedBytes: messages.publishedBytes,
      fuel: last.fuel!.ofUnit,
    };
  }

  #send(calls: Commands): Promise<string> {
    return this.cluster.run(this.cluster.connect().send("", { calls, multi: calls.length > 1 }));
  }
}
