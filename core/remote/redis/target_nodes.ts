/** Finds the masters of an export's target, also when the node in its URL has been lost. */

import { onAbort } from "../../client/abort.ts";
import { systemClock } from "../../platform/system.ts";
import { RedisConnection } from "./connection.ts";
import { type ClusterNode, clusterNodes, modeOf, serverFacts, type Shard, shardsOf } from "./layout.ts";
import { addressOf, type Endpoint, type HostPort } from "../endpoint.ts";
import { KvError } from "../../platform/errors.ts";

/** If a node has been silent for this long, the next one is asked too. */
const HEAD_START_MS = 500;

/** The nodes of a target. One object serves all attempts of an export. */
export class TargetNodes {
  /** The nodes that the target had when it last answered. It is empty unless the target is a cluster. */
  #seen: readonly ClusterNode[] = [];

  constructor(private readonly endpoint: Endpoint, private readonly timeoutMs: number) {}

  /**
   * Resolves with the masters of the target's shards, or with undefined if the server in the URL has all keys. The first
   * node that answers decides. If none does, it rejects with the error of the one in the URL.
   */
  async shards(signal?: AbortSignal): Promise<Shard[] | undefined> {
    const { endpoint } = this;
    const ended = new AbortController();
    using cleanup = new DisposableStack();
    cleanup.defer(() => ended.abort());
    cleanup.defer(onAbort(signal, () => ended.abort()));
    const answers: Promise<Shard[] | undefined>[] = [];
    for (const place of [endpoint, ...this.#seen.filter((node) => addressOf(node) !== addressOf(endpoint))]) {
      const answer = this.#ask(place, ended.signal);
      answers.push(answer);
      const hasAnswered = await new Promise<boolean>((resolve) => {
        cleanup.defer(systemClock.after(HEAD_START_MS, () => resolve(false)));
        answer.catch(() => resolve(false));
        Promise.any(answers).then(() => resolve(true), () => {});
      });
      if (hasAnswered || ended.signal.aborted) break;
    }
    return await Promise.any(answers).catch(() => answers[0]!);
  }

  async #ask(place: HostPort, signal: AbortSignal): Promise<Shard[] | undefined> {
    using seed = await RedisConnection.open(this.endpoint, place, this.timeoutMs, signal);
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
