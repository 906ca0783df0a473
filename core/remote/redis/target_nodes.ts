/** Finds the masters of an export's target, also when the node in its URL has been lost. */

import { RedisConnection } from "./connection.ts";
import { type ClusterNode, clusterNodes, modeOf, serverFacts, type Shard, shardsOf } from "./layout.ts";
import { addressOf, type Endpoint, type HostPort } from "../endpoint.ts";
import { KvError } from "../../platform/errors.ts";

/** The nodes of a target. One object serves all attempts of an export. */
export class TargetNodes {
  /** The nodes that the target had when it last answered. It is empty unless the target is a cluster. */
  #seen: readonly ClusterNode[] = [];

  constructor(private readonly endpoint: Endpoint, private readonly timeoutMs: number) {}

  /** Resolves with the masters of the target's shards, or with undefined if the server in the URL has all keys. */
  async shards(): Promise<Shard[] | undefined> {
    const { endpoint } = this;
    let failure: KvError | undefined;
    for (const place of [endpoint, ...this.#seen.filter((node) => addressOf(node) !== addressOf(endpoint))]) {
      try {
        return await this.#ask(place);
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        failure ??= error;
      }
    }
    throw failure;
  }

  async #ask(place: HostPort): Promise<Shard[] | undefined> {
    using seed = await RedisConnection.open(this.endpoint, place, this.timeoutMs);
    const facts = await serverFacts(seed);
    if (modeOf(facts) === "sentinel") {
      throw new KvError("invalid", `${seed.address} is a Redis Sentinel. Name its master`);
    }
    const shards = await shardsOf(seed, place, facts);
    const nodes = shards === undefined ? [] : await clusterNodes(seed);
    // Another server may have got the address of a node, and must not lose its keys.
    if (place !== this.endpoint && !nodes.some(({ id }) => this.#seen.some((node) => node.id === id))) {
      throw new KvError("unavailable", `${seed.address} is no longer a node of the target`);
    }
    this.#seen = nodes.filter(({ host }) => host !== "");
    return shards;
  }
}
