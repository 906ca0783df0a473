/** A running ensemble changes to a new certificate and secret, and keeps its data: at an upgrade, and at a rotation. */

import { ensembleOf, present, type Survey } from "./greetings.ts";
import { generationMates, newestVoters } from "./voters.ts";
import type { QuorumCertificate } from "./zookeeper.ts";
import { protectTree } from "../cluster/registry.ts";
import type { Secrets } from "../cluster/secrets.ts";
import type { Session } from "../coordination/coordinator.ts";
import { hashOfToken } from "../tls/certificates.ts";
import { known } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { type Generation, type Greeting, Origin } from "../../proto/gen/kv/v1/peers.ts";

/**
 * Derives the secret by which the machines authenticate to each other and to their ZooKeepers from the private key of
 * the ensemble's certificate. It is as sensitive as that key.
 */
export function secretOf({ key }: Pick<QuorumCertificate, "key">): string {
  return hashOfToken(`kv secret ${key}`);
}

/**
 * Whether the generation continues a running ZooKeeper ensemble, after an upgrade or a change of the secret, instead of
 * beginning with an empty one.
 */
export function isSwitched({ origin }: Generation): boolean {
  return origin === Origin.UPGRADE || origin === Origin.ROTATION;
}

/** Returns why not every member could follow a change of the secret at once, or undefined if all can. */
export function obstacleToRotation(survey: Survey): string | undefined {
  const { generation, ringMembers, serves } = survey.own;
  const mates = generationMates(survey);
  if (generation === undefined) {
    return "ZooKeeper has no certificate yet. Start all machines with the same --peers";
  }
  if (!serves) return "ZooKeeper does not serve on this machine. See kv status";
  const missing = ringMembers.find(({ nodeId }) => !mates.some((mate) => mate.nodeId === nodeId));
  if (missing !== undefined) {
    return `${missing.address} does not answer. Start it, or remove it with kv admin drain`;
  }
  return mates.some(({ isSwitching }) => isSwitching) ? "it is changing already. Try again later" : undefined;
}

/**
 * Whether this machine should replace a secret that anybody could fetch. The first machine that serves does so, once no
 * machine would give the next secret away too.
 */
export function mustReplaceExposed(survey: Survey): boolean {
  const mates = generationMates(survey);
  return mates.some(({ generation }) => generation?.isExposed) &&
    !mates.some(({ admitsAnybody }) => admitsAnybody) && mates.find(({ serves }) => serves) === survey.own;
}

/**
 * Returns the generation for a change of the secret. It has the certificate of `fresh`, and keeps the data and the
 * voters of the present ZooKeeper ensemble.
 *
 * @throws KvError `refused` unless every member can follow at once
 */
export function rotationOf(survey: Survey, fresh: Generation): Generation {
  const obstacle = obstacleToRotation(survey);
  if (obstacle !== undefined) throw new KvError("refused", `the secret cannot change now: ${obstacle}`);
  return {
    ...fresh,
    isOpen: true,
    ensembleId: ensembleOf(known(survey.own.generation, "the generation before a rotation")),
    participants: generationMates(survey).map(({ nodeId, address }) => ({ nodeId, address })),
    firstVoters: [...newestVoters(survey).voters],
  };
}

/**
 * Whether a change of the secret is complete: each machine that takes part is in the new generation and accepts no
 * former secret, and each voter's ZooKeeper serves again.
 */
export function isRotated(survey: Survey, { id, participants }: Generation): boolean {
  const { voters } = newestVoters(survey);
  const servesIfVoter = ({ serves, address }: Greeting) =>
    serves || !voters.some((voter) => voter.address === address);
  const isDone = (greeting: Greeting) =>
    greeting.generation?.id === id && !greeting.isSwitching && servesIfVoter(greeting);
  return participants.every(({ nodeId }) =>
    present(survey).some((each) => each.nodeId === nodeId && isDone(each))
  );
}

/**
 * Finishes a change of the secret by which the machines authenticate to each other: this machine stops accepting the
 * former secrets once no member needs them.
 */
export class SecretSwitch {
  /** The nodes that have been seen in a generation. Each entry is the generation's ID followed by the node's. */
  readonly #seen = new Set<string>();

  /** `root` is the path of kv's tree in ZooKeeper. */
  constructor(private readonly secrets: Secrets, private readonly root: string) {}

  /**
   * Retires the former secrets if no member needs them any more. Call it in each round. `session` is undefined unless
   * this machine's ZooKeeper serves.
   */
  async advance(survey: Survey, session: Session | undefined): Promise<void> {
    const { own } = survey;
    const { generation } = own;
    if (!this.secrets.isSwitching || generation?.isOpen !== true) return;
    // Any other generation opens only after all its participants have saved it.
    if (isSwitched(generation) && generation.participants.some(({ nodeId }) => nodeId === own.nodeId)) {
      if (!this.#haveAllSwitched(survey, generation) || session === undefined) return;
      await protectTree(session, this.root);
    }
    this.secrets.retireFormer();
    this.#seen.clear();
  }

  #haveAllSwitched(survey: Survey, { id, participants }: Generation): boolean {
    for (const { nodeId } of generationMates(survey)) this.#seen.add(`${id} ${nodeId}`);
    const isMember = (nodeId: string) => survey.own.ringMembers.some((member) => member.nodeId === nodeId);
    return participants.every(({ nodeId }) => this.#seen.has(`${id} ${nodeId}`) || !isMember(nodeId));
  }
}
