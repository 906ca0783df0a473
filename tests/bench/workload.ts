/** A client process that measures a cluster: keys of 16 bytes, values of 100. */

import type { Client } from "../../core/client/api.ts";
import { createClient } from "../../core/client/client.ts";
import type { Transport } from "../../core/platform/ports.ts";
import { stderrLog, systemClock, systemRandom } from "../../core/platform/system.ts";
import { grpcTransport } from "../../core/rpc/transport.ts";
import { type Figures, figuresLine, measure } from "./load.ts";
import { usedLine, usedUs, type Watched } from "./cpu_time.ts";

const KEYS = 100_000;
const FILLED_AT_ONCE = 1000;
/** A busy machine makes a benchmark slow. It should not make it fail. */
const TIMEOUT_MS = 60_000;
const encoder = new TextEncoder();
export const keyOf = (index: number) => encoder.encode(`key-${String(index).padStart(12, "0")}`);
const keys = Array.from({ length: KEYS }, (_, i) => keyOf(i));
const value = new Uint8Array(100).fill(0x76);

export class Workload implements Disposable {
  readonly client: Client;
  readonly transport: Transport & { close(): void };

  /** `watched`: processes whose CPU time is reported too. */
  constructor(
    masters: readonly string[],
    private readonly seconds: number,
    private readonly watched: readonly Watched[] = [],
  ) {
    const log = stderrLog("warn", "bench");
    const ports = { clock: systemClock, random: systemRandom, log };
    this.transport = grpcTransport(ports);
    this.client = createClient({ masters, transport: this.transport, timeoutMs: TIMEOUT_MS, ...ports });
  }

  /** Gives a value to every key that is measured with, or to more or fewer. */
  async fill(count = KEYS, valueBytes = value.length): Promise<void> {
    const filling = new Uint8Array(valueBytes).fill(0x76);
    let next = 0;
    const lane = async () => {
      while (next < count) {
        const length = Math.min(FILLED_AT_ONCE, count - next);
        await this.client.putMany(Array.from({ length }, () => [keyOf(next++), filling]));
      }
    };
    // The client prepares one batch while the server writes the other.
    await Promise.all([lane(), lane()]);
  }

  /** Puts and gets, many and one at a time. */
  async putsAndGets(): Promise<void> {
    const put = (key: Uint8Array) => this.client.put(key, value);
    const get = (key: Uint8Array) => this.client.get(key);
    await this.show("durable puts, 256 in flight", 256, put);
    await this.show("gets, 256 in flight", 256, get);
    await this.show("durable put, 1 in flight", 1, put);
    await this.show("get, 1 in flight", 1, get);
  }

  /** Measures an operation on one key after the other, and prints a line. */
  async show(
    name: string,
    inFlight: number,
    operate: (key: Uint8Array) => Promise<unknown>,
  ): Promise<Figures> {
    // A prime stride spreads consecutive operations over the keys.
    const operateAt = (index: number) => operate(keys[(index * 7919) % KEYS]!);
    let before: number[] = [];
    const figures = await measure(inFlight, this.seconds, operateAt, () => before = usedUs(this.watched));
    console.log(figuresLine(name, figures));
    if (this.watched.length > 0) console.log(usedLine(this.watched, before, figures.operations));
    return figures;
  }

  [Symbol.dispose](): void {
    this.client.close();
    this.transport.close();
  }
}
