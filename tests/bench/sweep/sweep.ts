/** `bench stores --sweep`: the servers' CPU time for each of many shapes of commands. */

import { usedUs } from "../cpu_time.ts";
import { percentile } from "../failover/figures.ts";
import { markdownTable, rounded } from "../report.ts";
import { DATA } from "./data.ts";
import { StandaloneServer, type Store } from "./standalone_server.ts";
import { encode, Pipeline } from "./pipeline.ts";
import { CHANNEL, SETUP, type Shape, SHAPES } from "./shapes.ts";

/** Times are those of kv's turns. Redis needs no warm-up, and does several times as much in a turn. */
export interface SweepTimes {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmSeconds: number;
}

const REDIS_TURN_SHARE = 0.4;
const FILLED_AT_ONCE = 20;
/** Without this, the first shapes would pay for compiling the code that all commands share. */
const FIRST_WARM_UP = { shapes: SHAPES.filter(({ name }) => ["GET", "SET"].includes(name)), factor: 5 };

/** Of one operation. */
interface Cost {
  readonly us: number;
  readonly writtenBytes: number;
}

function median(values: readonly number[]): number {
  return percentile(values, 50);
}

class SweptServer extends StandaloneServer {
  readonly #filled = new Set<string>();
  #operations = 0;

  async warm(shape: Shape, seconds: number): Promise<void> {
    await this.#fill(shape);
    await this.turn(shape, this.store.isKv ? seconds : 0);
  }

  /** Loads the data that the shape names. */
  async #fill({ operation }: Shape): Promise<void> {
    using client = new Pipeline(this.port);
    const words = operation(0, 0).flatMap((each) => typeof each === "string" ? each.split(" ") : each);
    for (const [prefix, [count, commands]] of Object.entries(DATA)) {
      const isNamed = words.some((word) => typeof word === "string" && word.startsWith(prefix));
      if (!isNamed || this.#filled.has(prefix)) continue;
      this.#filled.add(prefix);
      for (let from = 0; from < count; from += FILLED_AT_ONCE) {
        const length = Math.min(FILLED_AT_ONCE, count - from);
        await client.call(...Array.from({ length }, (_, i) => commands(from + i)).flat());
      }
    }
  }

  async turn({ operation, clients, depth, subscribers = 0 }: Shape, seconds: number): Promise<Cost> {
    using stack = new DisposableStack();
    const open = (length: number) => Array.from({ length }, () => stack.use(new Pipeline(this.port)));
    const senders = open(clients);
    await Promise.all(open(subscribers).map((each) => each.call(`SUBSCRIBE ${CHANNEL}`)));
    await Promise.all(senders.map((each) => each.call("PING")));
    const before = { us: usedUs([this])[0]!, writtenBytes: this.writtenBytes };
    const untilMs = performance.now() + 1000 * seconds;
    let done = 0;
    await Promise.all(senders.map(async (sender, client) => {
      do {
        await sender.send(
          encode(Array.from({ length: depth }, () => operation(++this.#operations, client)).flat()),
        );
        done += depth;
      } while (performance.now() < untilMs);
    }));
    return {
      us: (usedUs([this])[0]! - before.us) / done,
      writtenBytes: (this.writtenBytes - before.writtenBytes) / done,
    };
  }
}

/** The median cost for each server. They take turns, so that a change in the machine's speed affects both. */
async function measure(servers: readonly SweptServer[], shape: Shape, times: SweepTimes): Promise<Cost[]> {
  const turns = servers.map((): Cost[] => []);
  for (const server of servers) await server.warm(shape, times.warmSeconds);
  for (let round = 0; round < times.rounds; round++) {
    for (const [i, server] of servers.entries()) {
      turns[i]!.push(await server.turn(shape, times.seconds * (server.store.isKv ? 1 : REDIS_TURN_SHARE)));
    }
  }
  return turns.map((costs) => ({
    us: median(costs.map(({ us }) => us)),
    writtenBytes: median(costs.map(({ writtenBytes }) => writtenBytes)),
  }));
}

/** Returns the table of the shapes whose names match, the costliest first. `parts` ends the servers. */
export async function sweep(
  parts: AsyncDisposableStack,
  stores: readonly Store[],
  names: RegExp,
  times: SweepTimes,
): Promise<string> {
  const shapes = SHAPES.filter(({ name }) => names.test(name));
  if (shapes.length === 0) {
    throw new Error(`no shape matches ${names}; tests/bench/sweep/shapes.ts has their names`);
  }
  const servers = stores.map((store) => parts.use(new SweptServer(store)));
  for (const server of servers) {
    await server.start();
    using client = new Pipeline(server.port);
    await client.call(...SETUP);
    for (const shape of FIRST_WARM_UP.shapes) {
      await server.warm(shape, FIRST_WARM_UP.factor * times.warmSeconds);
    }
  }
  const rows = [];
  for (const shape of shapes) {
    console.error(`${rows.length + 1} of ${shapes.length}: ${shape.name}`);
    const [own, other] = await measure(servers, shape, times) as [Cost, Cost];
    const ratio = own.us / other.us;
    rows.push({
      ratio,
      cells: [shape.name, ...[own.us, other.us, ratio, Math.round(own.writtenBytes)].map(rounded)],
    });
  }
  const ratios = rows.sort((a, b) => b.ratio - a.ratio).map(({ ratio }) => ratio);
  const head = ["shape", ...stores.map(({ title }) => `${title}, µs`), "ratio", "kv, bytes written"];
  const summary = `${rows.length} shapes. The median ratio is ${rounded(median(ratios))}, and ${
    ratios.filter((ratio) => ratio > 10).length
  } are over 10.`;
  return `${markdownTable(head, rows.map(({ cells }) => cells))}\n\n${summary}`;
}
