/** Begins a generation: collects what the participants have, starts an ensemble of one, and writes the first ring. */

import { firstRing, type Holder } from "./first_ring.ts";
import { hasData, numberAfter, present, type Survey } from "./greetings.ts";
import type { LocalServer } from "./local_server.ts";
import type { LocalState, PeerOptions } from "./local_state.ts";
import { createRingUnlessPresent, pathsBelow } from "../cluster/registry.ts";
import { known } from "../platform/assert.ts";
import { ringFromMessage, ringToJson } from "../ring/document.ts";
import { clusterSettingsOf, createRing, type Ring } from "../ring/ring.ts";
import { peers } from "../rpc/server_messages.ts";
import { type Generation, type Holdings, Origin } from "../../proto/gen/kv/v1/peers.ts";

/**
 * The timeout for the call `Report`, in which a machine tells the founder of an ensemble where its logs end. It is
 * long, because the machine first fsyncs its log.
 */
const REPORT_TIMEOUT_MS = 5000;

export class Founder {
  /**
   * The first ring of the new ensemble, while it waits for ZooKeeper to start. It is not saved: after a crash, the
   * machines are asked for their logs again.
   */
  #pending: { readonly generationId: string; readonly ring: Ring } | undefined;

  constructor(
    private readonly options: PeerOptions,
    private readonly state: LocalState,
    private readonly server: LocalServer,
  ) {}

  /**
   * Creates the record of a new generation of the ZooKeeper ensemble, with this machine as its founder. All machines
   * that have answered take part.
   */
  newGeneration(survey: Survey, origin: Origin, recoveredBy = ""): Generation {
    const { world: { clock, random }, zooKeeper, listedVoters, address } = this.options;
    const machines = present(survey);
    const numbers = machines.map(({ generation, aloneSince }) => aloneSince ?? generation?.number ?? 0);
    const isUpgrade = origin === Origin.UPGRADE;
    return {
      id: random.uuid(),
      number: numberAfter(Math.max(...numbers), clock),
      clusterId: machines.find(hasData)?.clusterId ?? random.uuid(),
      origin,
      founder: survey.own.nodeId,
      participants: machines.map(({ nodeId, address }) => ({ nodeId, address })),
      isOpen: isUpgrade,
      firstVoters: listedVoters.filter((voter) => isUpgrade || voter.address === address),
      ...zooKeeper.newCertificate(),
      recoveredBy,
    };
  }

  /**
   * Takes the next possible step of founding the generation: collects the machines' reports, starts ZooKeeper, or
   * writes the first ring. No other machine starts its ZooKeeper before that ring is written.
   */
  async advance(generation: Generation, survey: Survey): Promise<void> {
    const { zooKeeper, config } = this.options;
    if (this.#pending?.generationId !== generation.id || !zooKeeper.isRunning) {
      const committed = present(survey).filter((machine) => machine.generation?.id === generation.id);
      const hasCommitted = (id: string) => committed.some(({ nodeId }) => nodeId === id);
      if (!generation.participants.every(({ nodeId }) => hasCommitted(nodeId))) return;
      if (!await this.server.mayFound()) return;
      const ring = await this.#ringOf(generation, await this.#collect(generation));
      await this.server.found(survey);
      this.#pending = { generationId: generation.id, ring };
    }
    this.server.connect();
    const { session } = this.server;
    if (session === undefined) return;
    await createRingUnlessPresent(session, pathsBelow(config.root), ringToJson(this.#pending.ring));
    this.state.save({ ...generation, isOpen: true });
    this.#pending = undefined;
  }

  #collect({ id: generationId, participants }: Generation): Promise<Holdings[]> {
    const { world: { transport }, address: self } = this.options;
    return Promise.all(participants.map(({ nodeId, address }) => {
      const request = { generationId, nodeId };
      if (address === self) return this.state.report(request);
      return transport.call(address, peers.report, request, REPORT_TIMEOUT_MS);
    }));
  }

  async #ringOf({ origin, clusterId, recoveredBy }: Generation, reports: readonly Holdings[]): Promise<Ring> {
    const { world: { clock, random }, config, masterAddress: writer } = this.options;
    const nonce = random.uuid();
    if (origin === Origin.NEW_CLUSTER) {
      const loading = await this.options.checkFounding?.();
      return {
        ...createRing(clusterSettingsOf(config), clusterId, writer, nonce, config),
        ...loading && { loading },
      };
    }
    return firstRing(reports.filter(({ replicas }) => replicas.length > 0).map(holderOf), {
      writer,
      nonce,
      nowMs: clock.wallMs(),
      recoveredBy: origin === Origin.RECOVERY ? recoveredBy : undefined,
    });
  }
}

function holderOf({ node, ring, ...others }: Holdings): Holder {
  return { ...others, ref: known(node, "the node that reports"), ring: ring && ringFromMessage(ring) };
}
