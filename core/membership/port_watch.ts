/**
 * Finds firewalls between the ZooKeepers of the voters. Two followers do not talk to each other, so otherwise nothing
 * would show the fault until their leader dies.
 */

import type { Survey } from "./greetings.ts";
import { generationMates, newestVoters } from "./voters.ts";
import type { LocalZooKeeper } from "./zookeeper.ts";
import type { Address, Clock } from "../platform/ports.ts";
import type { MachineProblem } from "../../proto/gen/kv/v1/kv.ts";
import type { Voter } from "../../proto/gen/kv/v1/peers.ts";

/** The pause after a probe that has passed, and after one that has failed. */
const PERIOD_MS = 5000;
const RETRY_MS = 1000;
/** Fewer failures in a row may come from a lost packet, or from a ZooKeeper that is just restarting. */
const FAILURES_MIN = 3;

interface Probed {
  /** Infinity while a probe is under way. */
  dueMs: number;
  failures: number;
  ports: readonly number[];
}

/** Probes only voters that answer and serve. The status reports any other voter already. */
export class PortWatch {
  #probed = new Map<Address, Probed>();

  constructor(private readonly clock: Clock, private readonly zooKeeper: LocalZooKeeper) {}

  get blocked(): Address[] {
    return [...this.#probed].flatMap(([address, { failures }]) => failures >= FAILURES_MIN ? [address] : []);
  }

  problemAt(own: Address): MachineProblem | undefined {
    const [other] = this.blocked;
    if (other === undefined) return undefined;
    const { ports } = this.#probed.get(other)!;
    return {
      what: `${own} cannot reach port ${ports.join(" or ")} of the machine ${other}, so a failover may fail`,
      todo: "open the firewall between all machines for these ports, in both directions",
      isWaiting: false,
    };
  }

  /** Starts the probes that are due. */
  advance(survey: Survey): void {
    const serving = generationMates(survey).filter((machine) => machine.serves && machine !== survey.own);
    const before = this.#probed;
    this.#probed = new Map();
    for (const voter of newestVoters(survey).voters) {
      if (!serving.some(({ address }) => address === voter.address)) continue;
      const probed = before.get(voter.address) ?? { dueMs: -Infinity, failures: 0, ports: [] };
      this.#probed.set(voter.address, probed);
      if (probed.dueMs <= this.clock.monotonicMs()) void this.#probe(voter, probed);
    }
  }

  async #probe(voter: Voter, probed: Probed): Promise<void> {
    probed.dueMs = Infinity;
    probed.ports = await this.zooKeeper.blockedPorts(voter);
    probed.failures = probed.ports.length === 0 ? 0 : probed.failures + 1;
    probed.dueMs = this.clock.monotonicMs() + (probed.failures === 0 ? PERIOD_MS : RETRY_MS);
  }
}
