/** Finds the masters of a followed Redis Cluster, and how far their streams are. Any node may be lost or out of date. */

import type { NodeView, SourceNodes } from "../ports.ts";
import { addressOf, type HostPort } from "../../endpoint.ts";
import { type ClusterNode, mastersAmong } from "../../redis/layout.ts";
import { KvError } from "../../../platform/errors.ts";
import { sha1Hex } from "../../../platform/sha1.ts";

const DIGEST_LENGTH = 16;

export interface SourceMaster extends ClusterNode {
  /** A digest of the master's hash slots. It names the shard, and so outlasts a failover. */
  readonly shard: string;
  /** What the master says of itself, unless it does not answer. */
  readonly view: NodeView | undefined;
}

export interface Survey {
  /** The masters in the newest view, in the order of their hash slots. Together they have all of those. */
  readonly masters: readonly SourceMaster[];
  /** The IDs of all nodes, replicas included. */
  readonly nodeIds: readonly string[];
  /** Whether a node is importing or migrating a hash slot. */
  readonly isMoving: boolean;
  /** Why these may not be the masters. It is undefined if they all answer, and agree. */
  readonly doubt: KvError | undefined;
}

interface Answer extends NodeView {
  readonly own: ClusterNode;
  readonly masters: readonly ClusterNode[];
}

export class Surveyor {
  /** The newest view of the last survey that has succeeded. */
  #last: Answer | undefined;

  constructor(readonly nodes: SourceNodes, private readonly seed: HostPort) {}

  /** Asks the masters, and all other nodes too if one fails. Rejects if no node knows a master for each hash slot. */
  async survey(): Promise<Survey> {
    const asked = new Map<string, Promise<Answer | KvError>>();
    const askAll = (places: readonly HostPort[]) =>
      Promise.all(places.map((place) => {
        const address = addressOf(place);
        if (!asked.has(address)) asked.set(address, this.#ask(place));
        return asked.get(address)!;
      }));
    const results = await askAll(this.#last?.masters ?? [this.seed]);
    if (!results.every(isAnswer)) results.push(...await askAll([this.seed, ...this.#last?.nodes ?? []]));
    const [newest] = results.filter(isAnswer).sort((a, b) => epochOf(b) - epochOf(a));
    if (newest === undefined) throw results[0];
    this.#last = newest;
    const answers = await askAll(newest.masters);
    return {
      masters: newest.masters.map((node, i) => ({
        ...node,
        shard: shardOf(node),
        view: isAnswer(answers[i]!) ? answers[i] : undefined,
      })),
      nodeIds: newest.nodes.map(({ id }) => id),
      isMoving: answers.filter(isAnswer).some(({ own }) => own.slots.some(isInMigration)),
      doubt: newest.masters.map((node, i) => doubtOf(node, answers[i]!, newest)).find(Boolean),
    };
  }

  /** Rejects unless the server at the master's address is that node, and a master. */
  async checkMaster(master: ClusterNode): Promise<void> {
    const answer = await this.#ask(master);
    if (!isAnswer(answer)) throw answer;
    if (answer.own.id === master.id && answer.own.flags.includes("master")) return;
    throw new KvError("unavailable", `${addressOf(master)} is no longer the master of its hash slots`);
  }

  async #ask({ host, port }: HostPort): Promise<Answer | KvError> {
    if (host === "") return new KvError("unavailable", "a node of the Redis Cluster has no address");
    const address = addressOf({ host, port });
    try {
      const view = await this.nodes.viewOf({ host, port });
      // A node learns its own address from the others.
      const nodes = view.nodes.length === 1 ? [{ ...view.nodes[0]!, host, port }] : view.nodes;
      const own = nodes.find(({ flags }) => flags.includes("myself"));
      const isKnown = this.#last?.nodes.some(({ id }) => nodes.some((node) => node.id === id)) ?? true;
      if (own === undefined || !isKnown) {
        return new KvError("unavailable", `${address} is no longer a node of the Redis Cluster`);
      }
      const masters = mastersAmong(nodes, address).filter(({ slots }) => !slots.every(isInMigration));
      masters.sort((a, b) => parseInt(a.slots[0]!) - parseInt(b.slots[0]!));
      return { ...view, nodes, own, masters };
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      return error;
    }
  }
}

/** Returns a text that is equal for equal divisions of the hash slots, whichever nodes are the masters. */
export function divisionOf(shards: readonly { readonly shard: string }[]): string {
  return shards.map(({ shard }) => shard).join();
}

/**
 * Returns a digest of who has the hash slots, with which epochs and streams. A master that takes a hash slot from one with
 * a higher epoch raises its own. So this also changes if a hash slot moves away and back.
 */
export function layoutOf(masters: readonly SourceMaster[]): string {
  const texts = masters.map(({ id, shard, view }) => {
    const own = view?.nodes.find((node) => node.id === id);
    return [id, shard, own?.epoch, view?.replicationId].join(" ");
  });
  return sha1Hex(texts.join()).slice(0, DIGEST_LENGTH);
}

function isAnswer(result: Answer | KvError): result is Answer {
  return !(result instanceof KvError);
}

function isInMigration(slots: string): boolean {
  return slots.startsWith("[");
}

function shardOf({ slots }: ClusterNode): string {
  return sha1Hex(slots.filter((each) => !isInMigration(each)).join()).slice(0, DIGEST_LENGTH);
}

function epochOf({ masters }: Answer): number {
  return Math.max(...masters.map(({ epoch }) => epoch));
}

function doubtOf(master: ClusterNode, answer: Answer | KvError, newest: Answer): KvError | undefined {
  if (!isAnswer(answer)) return answer;
  const textOf = ({ masters }: Answer) => masters.map(({ identity }) => identity.split(" [")[0]).join();
  if (answer.own.id === master.id && textOf(answer) === textOf(newest)) return undefined;
  return new KvError(
    "unavailable",
    `${addressOf(master)} disagrees with other nodes on who has the hash slots`,
  );
}
