/** Finds the input with which a command reaches a threshold, by measuring a small one on a simulated cluster. */

import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { RunFuel } from "../../../core/txn/execution/run_fuel.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { world } from "../../unit/router/world.ts";
import { observe } from "../../unit/txn/spies.ts";
import type { Commands, TrialOf } from "./families.ts";
import type { Quantity } from "./list.ts";

/** The largest input that is tried. */
const INPUT = { elementsMax: 400_000, bytesMax: 300 << 20 };
/** The size of the input that is measured. */
const SAMPLE = { elementsMax: 1000, bytesMax: 2 << 20 };
/** The share by which an input lies below or above a threshold that it reaches only by an estimate. */
const MARGIN = 0.04;
/** A command whose quantity is no more than this for the whole sample does not grow with its input. */
const CONSTANT_MAX = 4;

export interface Input {
  readonly count: number;
  readonly elementBytes: number;
}

type Quantities = Record<Exclude<Quantity, "elementBytes">, number>;

/** Returns distinct elements, in an order that is not their own. */
export function elementsOf({ count, elementBytes }: Input): string[] {
  return Array.from({ length: count }, (_, i) => `${i * 7919 % 1_000_003}:`.padEnd(elementBytes, "x"));
}

/** Returns the inputs whose elements are just below, at and above this size. */
export function inputsOfElementBytes(bytes: number, count: number): Input[] {
  return [bytes - 1, bytes, bytes + 1].map((elementBytes) => ({ count, elementBytes }));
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
    const { rows, results: [{ result } = {}] } = last.run!;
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
      fuel: last.fuel!.ofUnit,
    };
  }

  #send(calls: Commands): Promise<string> {
    return this.cluster.run(this.cluster.connect().send("", { calls, multi: calls.length > 1 }));
  }
}
