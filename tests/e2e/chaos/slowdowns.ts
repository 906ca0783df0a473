/** The ways in which chaos makes a host slow. */

import { type Host, signalEach } from "../harness/network.ts";
import { pause } from "../harness/process.ts";

export interface Slowdown {
  readonly description: string;
  /** The host is slow until the result is disposed of. */
  readonly begin: (host: Host) => AsyncDisposable | Disposable;
}

/** A starved host runs for this long at a time. Its stops are too short to look like a failure. */
const RUN_MS = 15;
const STOPPED_MS = 135;
const KILOBITS_PER_SECOND = 500;

export const SLOWDOWNS = {
  cpu: { description: "runs a tenth of the time", begin: starve },
  network: { description: `receives only ${KILOBITS_PER_SECOND} kbit/s`, begin: throttle },
} as const satisfies Record<string, Slowdown>;

/** Stops and continues the host's present processes, as a CPU quota does. Signals need no cgroup. */
function starve({ pids }: Host): AsyncDisposable {
  let isOver = false;
  const cycles = (async () => {
    while (!isOver) {
      signalEach(pids, "SIGSTOP");
      await pause(STOPPED_MS);
      signalEach(pids, "SIGCONT");
      await pause(RUN_MS);
    }
  })();
  return {
    [Symbol.asyncDispose]() {
      isOver = true;
      return cycles;
    },
  };
}

function throttle(host: Host): Disposable {
  host.limitBandwidth(KILOBITS_PER_SECOND);
  return { [Symbol.dispose]: () => host.limitBandwidth(undefined) };
}
