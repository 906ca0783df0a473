/** Measures a data node, its standby and a second client while one client offers ten times the capacity. */

import { startPair } from "./mixed.ts";
import { percentile } from "../failover/figures.ts";
import { measure } from "../load.ts";
import type { Client } from "../../../core/client/api.ts";
import { connect } from "../../../core/client/connect.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { pause } from "../../e2e/harness/process.ts";

export interface OverloadFigures {
  /** The capacity: puts per second with 256 in flight. */
  readonly bestPerSecond: number;
  /** Below ten times the capacity if the load generator is too slow. */
  readonly askedPerSecond: number;
  /** Acknowledged puts without a second client, in per cent of the capacity. */
  readonly answeredPercent: number;
  readonly p99Ms: number;
  /** Puts that failed, by the code of the error. */
  readonly errors: Readonly<Record<string, number>>;
  /** From the end of the load until nothing is in flight. */
  readonly quietAfterMs: number;
  /** The mean latency of a light client's puts under the overload, divided by that without it. */
  readonly slowdown: number;
  /** The same for a client that sends its puts back to back. */
  readonly backToBackSlowdown: number;
}

const TIMES = 10;
const IN_FLIGHT = 256;
const KEYS = 100_000;
/** The pause between two puts of the light client. */
const LIGHT_PAUSE_MS = 10;
const TICK_MS = 2;
/** After a longer stall, the load skips the operations that it missed. */
const BEHIND_MS_MAX = 10;
const VALUE = new Uint8Array(100).fill(0x76);

/** The overloading client is a separate process, so the two clients share only the servers and the cores. */
export async function measureOverload(seconds = 12): Promise<OverloadFigures> {
  await using parts = new AsyncDisposableStack();
  const { cluster, observer } = await startPair(parts);
  const put = (index: number) => observer.client.put(`modest-${index % KEYS}`, VALUE);
  const meansMs = async () => ({
    restless: await meanMs(put, seconds / 4, 0),
    modest: await meanMs(put, seconds / 4, LIGHT_PAUSE_MS),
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
  const slowdown = beside.modest / alone.modest;
  const backToBackSlowdown = beside.restless / alone.restless;
  return { ...JSON.parse(value), slowdown, backToBackSlowdown };
}

/** The mean latency of sequential puts, with a pause between them. */
async function meanMs(
  put: (index: number) => Promise<unknown>,
  seconds: number,
  restMs: number,
): Promise<number> {
  let puts = 0;
  let sumMs = 0;
  for (const untilMs = performance.now() + seconds * 1000; performance.now() < untilMs;) {
    const startMs = performance.now();
    await put(puts++);
    sumMs += performance.now() - startMs;
    if (restMs > 0) await pause(restMs);
  }
  return sumMs / puts;
}

/**
 * An open-loop load at a fixed rate. It shares the cores with the servers, so it avoids `await`: a thrown refusal
 * costs more than the call.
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
): Promise<Omit<OverloadFigures, "slowdown" | "backToBackSlowdown">> {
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
