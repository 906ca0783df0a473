/** Measures a data node and its standby, and another client, while one program asks for ten times as much as fits. */

import { startPair } from "./mixed.ts";
import { percentile } from "../failover/figures.ts";
import { measure } from "../load.ts";
import type { Client } from "../../../core/client/api.ts";
import { connect } from "../../../core/client/connect.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { pause } from "../../e2e/harness/process.ts";

export interface OverloadFigures {
  /** Puts per second with 256 under way: as much as fits. */
  readonly bestPerSecond: number;
  /** Less than ten times as much if the program that asks is too slow. */
  readonly askedPerSecond: number;
  /** Puts answered while nobody else asks, in per cent of the best rate. */
  readonly answeredPercent: number;
  readonly p99Ms: number;
  /** Puts that failed, by the code of the error. */
  readonly errors: Readonly<Record<string, number>>;
  /** From the end of the load until nothing is under way. */
  readonly quietAfterMs: number;
  /** The mean time of another program's put beside the load, divided by that without. That program is modest. */
  readonly slowdown: number;
  /** The same if it sends each put as soon as the one before is answered. */
  readonly restlessSlowdown: number;
}

const TIMES = 10;
const IN_FLIGHT = 256;
const KEYS = 100_000;
/** Between two puts of a modest program. */
const MODEST_REST_MS = 10;
const TICK_MS = 2;
/** After a longer stop the load leaves out what it could not ask for. */
const BEHIND_MS_MAX = 10;
const VALUE = new Uint8Array(100).fill(0x76);

/** The greedy program is a process of its own: the two share the servers and the processors, and nothing else. */
export async function measureOverload(seconds = 12): Promise<OverloadFigures> {
  await using parts = new AsyncDisposableStack();
  const { cluster, observer } = await startPair(parts);
  const put = (index: number) => observer.client.put(`modest-${index % KEYS}`, VALUE);
  const meansMs = async () => ({
    restless: await meanMs(put, seconds / 4, 0),
    modest: await meanMs(put, seconds / 4, MODEST_REST_MS),
  });
  await meansMs(); // warms up
  const alone = await meansMs();
  const program = new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--quiet",
      "--no-check",
      "--allow-all",
      import.meta.url,
      ...cluster.masterAddresses,
      `${seconds}`,
    ],
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const lines = program.stdout.pipeThrough(new TextDecoderStream()).getReader();
  await lines.read(); // half of its load is over
  const beside = await meansMs();
  const { value = "" } = await lines.read();
  await program.status;
  const [slowdown, restlessSlowdown] = [beside.modest / alone.modest, beside.restless / alone.restless];
  return { ...JSON.parse(value), slowdown, restlessSlowdown };
}

/** How long a put takes, if one follows the other after a rest. */
async function meanMs(
  put: (index: number) => Promise<unknown>,
  seconds: number,
  restMs: number,
): Promise<number> {
  let [puts, sumMs] = [0, 0];
  for (const untilMs = performance.now() + seconds * 1000; performance.now() < untilMs;) {
    const startMs = performance.now();
    await put(puts++);
    sumMs += performance.now() - startMs;
    if (restMs > 0) await pause(restMs);
  }
  return sumMs / puts;
}

/**
 * Asks at a given rate, and does not wait for answers. It shares the processors with the servers, so it does little
 * itself: to `await` a refusal would throw, which costs more than the call.
 */
class OpenLoad {
  readonly tookMs: number[] = [];
  readonly errors: Record<string, number> = {};
  asked = 0;
  underWay = 0;
  readonly #keys = Array.from({ length: KEYS }, (_, index) => `greedy-${index}`);

  constructor(private readonly client: Client, private readonly perSecond: number) {}

  async run(seconds: number): Promise<void> {
    const untilMs = performance.now() + seconds * 1000;
    for (let lastMs = performance.now(); lastMs < untilMs;) {
      await pause(TICK_MS);
      const nowMs = performance.now();
      const due = this.perSecond * Math.min(nowMs - lastMs, BEHIND_MS_MAX) / 1000;
      const answered = () => {
        this.underWay--;
        this.tookMs.push(performance.now() - nowMs);
      };
      for (let i = 0; i < due; i++, this.underWay++) {
        this.client.put(this.#keys[this.asked++ % KEYS]!, VALUE).then(answered, this.#failed);
      }
      lastMs = nowMs;
    }
  }

  readonly #failed = (error: unknown): void => {
    this.underWay--;
    const code = error instanceof KvError ? error.code : "internal";
    this.errors[code] = (this.errors[code] ?? 0) + 1;
  };
}

async function askForTooMuch(
  master: string,
  seconds: number,
): Promise<Omit<OverloadFigures, "slowdown" | "restlessSlowdown">> {
  const client = connect(master);
  const put = (index: number) => client.put(`greedy-${index % KEYS}`, VALUE);
  const { perSecond: bestPerSecond } = await measure(IN_FLIGHT, seconds / 2, put);
  const load = new OpenLoad(client, TIMES * bestPerSecond);
  await load.run(seconds / 2);
  const answeredPercent = 100 * load.tookMs.length / (seconds / 2) / bestPerSecond;
  console.log("half");
  await load.run(seconds / 2);
  const endMs = performance.now();
  while (load.underWay > 0) await pause(TICK_MS);
  const quietAfterMs = performance.now() - endMs;
  client.close();
  const { asked, errors, tookMs } = load;
  const askedPerSecond = asked / seconds;
  return {
    bestPerSecond,
    askedPerSecond,
    answeredPercent,
    p99Ms: percentile(tookMs, 99),
    errors,
    quietAfterMs,
  };
}

if (import.meta.main) {
  const [master = "", seconds] = Deno.args;
  console.log(JSON.stringify(await askForTooMuch(master, Number(seconds))));
}
