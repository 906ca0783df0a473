/** A machine whose disk, network and processor can be made slow. */

import type { Host } from "../../e2e/harness/network.ts";
import type { Place } from "../../e2e/harness/peers.ts";
import { eventually } from "../../e2e/harness/process.ts";
import { run } from "../../e2e/harness/system.ts";
import { FSYNC_DELAY_MS } from "../stores/machines.ts";
import { startServer } from "../stores/store.ts";

const DEVICE = "late";
/** The period of a container's CPU quota. */
const PERIOD_MS = 100;

/** Compiles the programs that machines need into this directory. */
export function buildTools(directory: string): void {
  run("cc", "-shared", "-fPIC", "-o", `${directory}/disk.so`, `${import.meta.dirname}/disk.c`);
  run("cc", "-o", `${directory}/delay`, `${import.meta.dirname}/delay.c`);
}

export class Machine implements Place {
  readonly name: string;
  readonly address: string;
  readonly enter: readonly string[];
  readonly #delayFile: string;

  /** @param tools the directory of {@link buildTools} */
  constructor(readonly host: Host, private readonly tools: string) {
    this.name = host.name;
    this.address = host.address;
    this.#delayFile = `${tools}/${host.name}.delay`;
    this.enter = [...host.enter, "env", `LD_PRELOAD=${tools}/disk.so`, `FSYNC_DELAY_FILE=${this.#delayFile}`];
    Deno.writeFileSync(this.#delayFile, new Uint8Array(FSYNC_DELAY_MS));
  }

  /** Adds this time to each fsync, until disposal. */
  slowDisk(ms: number): Disposable {
    Deno.truncateSync(this.#delayFile, ms);
    return { [Symbol.dispose]: () => Deno.truncateSync(this.#delayFile, FSYNC_DELAY_MS) };
  }

  /** Delays all packets to the other machines, until disposal. */
  async slowNetwork(ms: number): Promise<AsyncDisposable> {
    const { host, address } = this;
    const [program, ...args] = host.enter;
    // Packets now arrive by another device than their replies leave by.
    run(program!, ...args, "sh", "-c", "echo 2 > /proc/sys/net/ipv4/conf/all/rp_filter");
    const relay = startServer(program!, [...args, `${this.tools}/delay`, DEVICE, `${ms}`]);
    await eventually("the delay has its TUN device", () => {
      host.configure("link", "set", DEVICE, "up");
      return true;
    });
    host.configure("route", "add", address.replace(/\d+$/, "0/24"), "dev", DEVICE, "src", address);
    return relay;
  }

  /** Lets the machine's processes run only for this share of each period, until disposal. */
  slowProcessor(share: number): AsyncDisposable {
    const pids = this.host.pids.join(" ");
    const sleep = (part: number) => `sleep ${part * PERIOD_MS / 1000}`;
    const cycle = `kill -STOP ${pids}; ${sleep(1 - share)}; kill -CONT ${pids}; ${sleep(share)}`;
    return startServer("sh", ["-c", `trap 'ended=1' TERM INT; until [ "$ended" ]; do ${cycle}; done`]);
  }
}
