/** The front ends of three machines, whose nodes answer as the test says. Machine N has the host 10.0.0.N. */

import { FrontWorld, PeriodicClock, settled, TestClient } from "./front_world.ts";
import { ParameterStore } from "../../../core/frontend/config/store.ts";
import { discoverNodes } from "../../../core/frontend/topology/discovery.ts";
import { FrontEnd } from "../../../core/frontend/front_end.ts";
import { listsReplicas } from "../../../core/frontend/topology/roles.ts";
import { startSentinelPort } from "../../../core/frontend/sentinel_port.ts";
import type { Address, Transport } from "../../../core/platform/ports.ts";
import type { Sockets } from "../../../core/platform/sockets.ts";
import { ringToMessage } from "../../../core/ring/document.ts";
import { createRing, type Ring } from "../../../core/ring/ring.ts";
import { routing } from "../../../core/rpc/messages.ts";

const NUMBERS = [1, 2, 3];
const STEP_MS = 50;

/** Only `advance` moves it. */
class ManualClock extends PeriodicClock {
  override sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }
}

class Client extends TestClient {
  constructor(readonly isEncrypted: boolean) {
    super("10.0.1.1:50000");
  }
}

/** A port in memory. */
class Port {
  #accept!: Parameters<Sockets["listen"]>[1];
  readonly sockets = {
    listen: (address, accept) => {
      this.#accept = accept;
      return Promise.resolve({ address, close: () => Promise.resolve() });
    },
  } as Sockets;

  connect(isEncrypted = false): TestClient {
    const client = new Client(isEncrypted);
    client.receiver = this.#accept(client);
    return client;
  }
}

interface Options {
  readonly name?: string;
  readonly sentinelPort?: number;
  readonly announcesReplicas?: boolean;
  readonly isCluster?: boolean;
  readonly hasUsers?: boolean;
  /** False for a front end that, like `kv redis`, is the only one that its clients know. */
  readonly hasOthers?: boolean;
}

export class Machines {
  readonly clock = new ManualClock();
  owner = 1;
  inSync = NUMBERS;
  /** As in the ring. */
  formerPrimary: string | undefined;
  following: Ring["following"];
  /** How long each node takes to answer. Infinity: it hangs. */
  readonly delaysMs = new Map<number, number>();

  constructor(private readonly options: Options) {}

  /** Starts the ports of one machine. */
  async start(n: number): Promise<{ redis: Port; sentinel: Port; frontEnd: FrontEnd }> {
    const { sentinelPort, isCluster = false, hasUsers = false, hasOthers = true } = this.options;
    const redis = new Port();
    const sentinel = new Port();
    const transport = { call: this.#call.bind(this) } as unknown as Transport;
    const { world } = (await FrontWorld.start({}, hasUsers)).frontEnd;
    Object.assign(world.accounts.anonymous?.client ?? {}, { ring: () => Promise.resolve(this.ring()) });
    const parameters = new ParameterStore({
      "cluster-enabled": isCluster ? "yes" : "no",
      "replica-announced": this.options.announcesReplicas === false ? "no" : "yes",
    });
    const frontEnd = await FrontEnd.start({
      ...world,
      clock: this.clock,
      sockets: redis.sockets,
      placement: hasOthers ? undefined : "proxy",
      parameters,
      sentinel: {
        name: this.options.name ?? "mymaster",
        discover: discoverNodes(`10.0.0.${n}:9666`, transport, this.clock),
        identity: sentinelPort === undefined ? "both" : "redis",
        announcesReplicas: listsReplicas(parameters, { hasSentinelPort: Boolean(sentinelPort), hasOthers }),
        hasOthers,
        needsPrimary: isCluster,
      },
    });
    if (sentinelPort) await startSentinelPort(frontEnd, sentinel.sockets, `10.0.0.${n}:${sentinelPort}`);
    await this.pass(STEP_MS);
    return { redis, sentinel, frontEnd };
  }

  async pass(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += STEP_MS) {
      this.clock.advance(STEP_MS);
      await settled();
    }
  }

  /** The replies that arrive within 300 ms, without the lengths of bulk strings. */
  async ask(client: TestClient, ...lines: string[]): Promise<string> {
    const atOnce = await client.ask(...lines);
    await this.pass(300);
    return `${atOnce} ${await client.ask()}`.replaceAll(/\$\d+ /g, "").trim();
  }

  /** The primary hangs, and the next machine takes over. */
  failOver(): void {
    this.delaysMs.set(this.owner, Infinity);
    this.inSync = this.inSync.filter((n) => n !== this.owner);
    this.formerPrimary = `10.0.0.${this.owner}:9666`;
    this.owner++;
  }

  async #call(to: Address, method: unknown, _: unknown, timeoutMs: number): Promise<unknown> {
    if (method === routing.getRing) return ringToMessage(this.ring());
    const n = Number(/\.(\d):/.exec(to)![1]);
    const delayMs = this.delaysMs.get(n) ?? 0;
    if (delayMs > 0) await this.clock.sleep(Math.min(delayMs, timeoutMs));
    if (delayMs > timeoutMs) throw new Error("no answer");
    const { sentinelPort, isCluster } = this.options;
    const data = { host: `10.0.0.${n}`, hostname: "", port: 6379, tlsPort: 6380 };
    const cluster = isCluster ? { ...data, host: `192.0.2.${n}` } : undefined;
    return {
      node: refOf(n),
      slots: [{ serving: n === this.owner }],
      redis: "0.0.0.0:6379",
      announcement: { data, cluster, sentinelPort },
    };
  }

  ring() {
    const empty = createRing({ msn: 1, hash: "fnv1a32", levels: 1 }, "cluster", "master", "nonce");
    const members = NUMBERS.map((n) => ({ ref: refOf(n), address: `10.0.0.${n}:9666`, leaving: false }));
    return {
      ...empty,
      formerPrimary: this.formerPrimary,
      following: this.following,
      nodes: [{ ...members[0]!, label: 0 }],
      standbys: members.slice(1),
      slots: [{ ...empty.slots[0]!, epoch: 1, owner: refOf(this.owner), isr: this.inSync.map(refOf) }],
    };
  }
}

function refOf(n: number) {
  return { id: `node-${n}`, incarnation: 1 };
}
